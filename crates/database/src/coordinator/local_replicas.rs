//! When the operator is set to leave out the primary's local replicas that do not stream (E167).

use std::time::Duration;

use flagship_types::Instant;

use super::Coordinator;
use super::timer::Timer;
use crate::observation::Observation;

const MAX_WAIT: Duration = Duration::from_secs(3);
/// Without a primary no replica streams, and the operator needs one for its own failover.
const MAX_SILENCE: Duration = Duration::from_secs(5);
/// Longer than the operator takes to notice a replica that does not stream.
const RECOVERED_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default)]
pub(super) struct LocalReplicas {
    silent: Timer,
    recovered: Timer,
}

impl Coordinator {
    pub(super) fn track_local_replicas(&mut self, seen: &Observation, now: Instant) {
        let is_recovered = seen.record.excludes_replicas && seen.healthy && !self.waits_for_replica();
        self.local_replicas.silent.track(!seen.takes_writes(), now);
        self.local_replicas.recovered.track(is_recovered, now);
    }

    pub(super) fn excludes_replicas(&self, seen: &Observation) -> bool {
        let LocalReplicas { silent, recovered } = &self.local_replicas;
        let is_kept = seen.record.excludes_replicas && !recovered.exceeds(RECOVERED_AFTER);
        (is_kept || self.waits_for_replica()) && !silent.exceeds(MAX_SILENCE)
    }

    fn waits_for_replica(&self) -> bool {
        self.replica_backlog.wait() >= MAX_WAIT
    }
}
