//! How long the guarded pods of this member may run (E140).

use std::time::Duration;

use flagship_types::quorum::{has_majority, pod_notice, pod_permit, self_stop_after};
use flagship_types::{Instant, MemberName};

use crate::election::Election;
use crate::io::ResignReason;
use crate::state::stage::Stage;

/// The basis of the permits for guarded pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodLease {
    /// No permit may last longer.
    pub until: Instant,
    /// How long before that the application gets SIGTERM.
    pub notice: Duration,
    /// So many voters have answered this process that no earlier one of this member can renew the lease (E145).
    pub is_exclusive: bool,
}

impl Election {
    /// `None`: guarded pods get no permit now.
    pub fn pod_lease(&self, now: Instant) -> Option<PodLease> {
        let may_run = match &self.stage {
            Stage::Leader(lead) => lead.waits_until.is_none(),
            Stage::Stopping(stopping) => {
                !stopping.stopped && (stopping.is_by_choice() || stopping.reason == ResignReason::Removal)
            }
            Stage::Joining(joining) => joining.held.is_some_and(|held| held.recorded),
            Stage::Standby | Stage::Candidate(_) => false,
        };
        if !may_run {
            return None;
        }
        let grace = self.stop_grace();
        let (longest, notice) = (now + pod_permit(self.config().lease, grace), pod_notice(grace));
        let Some(config) = self.quorum() else {
            // The fleet has left Quorum, and the rollout that removes the guard may not have finished.
            return Some(PodLease { until: longest, notice, is_exclusive: false });
        };
        let stops_at = self.majority_until(self_stop_after, |renewal| self.lease.is_fresh(renewal))?;
        let may_back_another =
            |voter: &MemberName| *voter == self.me || self.lease.promise_of(voter).is_none();
        (stops_at > now).then(|| PodLease {
            until: longest.min(stops_at + pod_permit(Duration::ZERO, grace)),
            notice,
            is_exclusive: !has_majority(&config.voters, may_back_another),
        })
    }
}
