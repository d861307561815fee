//! One attempt to prove that a standby has every acknowledged commit, and will get all later ones (E157).

use std::time::Duration;

use flagship_types::{DatabaseCopy, Instant};

use crate::observation::Observation;
use crate::planted::PlantedBug;

const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long replication must stay synchronous after it was seen to change.
const SETTLE: Duration = Duration::from_secs(2);
/// If the change was not seen, an earlier write may have caused it, and the operator may still load that write's reversal.
const SETTLE_UNSEEN: Duration = Duration::from_secs(10);

pub(crate) enum Verdict {
    Pending,
    Failed,
    InSync,
}

#[derive(Debug, Clone)]
pub(crate) struct Admission {
    pub standby: DatabaseCopy,
    began: Instant,
    /// The object's counter before the write that makes commits wait.
    writes: u64,
    settle: Duration,
    synchronous_since: Option<Instant>,
    /// Every commit that did not wait is before this position.
    mark: Option<u64>,
}

impl Admission {
    pub(crate) fn new(standby: DatabaseCopy, writes: u64, now: Instant) -> Self {
        Self { standby, began: now, writes, settle: SETTLE_UNSEEN, synchronous_since: None, mark: None }
    }

    pub(crate) fn check(&mut self, seen: &Observation, now: Instant, bug: Option<PlantedBug>) -> Verdict {
        if seen.writes == self.writes && now < self.began + WRITE_TIMEOUT {
            return Verdict::Pending;
        }
        if seen.writes != self.writes.wrapping_add(1) || !seen.settings.wait {
            return Verdict::Failed;
        }
        if bug == Some(PlantedBug::AddedBeforeWaiting) {
            return Verdict::InSync;
        }
        let Some(stream) = seen.replication().filter(|stream| stream.synchronous) else {
            if seen.replication().is_some() {
                self.settle = SETTLE;
            }
            (self.synchronous_since, self.mark) = (None, None);
            return Verdict::Pending;
        };
        if now < *self.synchronous_since.get_or_insert(now) + self.settle {
            return Verdict::Pending;
        }
        let has_all = stream.flushed >= *self.mark.get_or_insert(stream.written);
        if has_all || bug == Some(PlantedBug::AddedWhileBehind) { Verdict::InSync } else { Verdict::Pending }
    }
}
