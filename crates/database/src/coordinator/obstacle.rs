//! What would make a move slow or fail, although both copies run (E165).

use std::time::Duration;

use flagship_types::{DatabaseRole, DatabaseView, Instant, MoveObstacle};

use super::backlog::Backlog;
use super::{Coordinator, peer_report};
use crate::observation::Observation;

/// A promotion first applies the whole log, so this much replay lag prolongs the interruption.
const MAX_REPLAY_LAG: Duration = Duration::from_secs(10);

impl Coordinator {
    pub(super) fn track_replay(&mut self, seen: &Observation, now: Instant) {
        // The log of a disconnected standby may end within a record, which it can never apply.
        match seen.position().zip(seen.replayed).filter(|_| !seen.disconnected) {
            Some((received, replayed)) => self.replay_backlog.track(received, Some(replayed), now),
            None => self.replay_backlog = Backlog::default(),
        }
    }

    /// The settings of this copy that are lower than the primary's, each as its index and the primary's value.
    pub fn low_limits(view: &DatabaseView, seen: &Observation) -> Vec<(usize, u32)> {
        let Some(primary) = peer_report(view).filter(|report| report.role == DatabaseRole::Primary) else {
            return Vec::new();
        };
        let is_low = |(index, needed): &(usize, u32)| seen.limits[*index] < *needed;
        primary.limits.into_iter().enumerate().filter(is_low).collect()
    }

    pub(super) fn obstacle(
        &self,
        role: DatabaseRole,
        view: &DatabaseView,
        seen: &Observation,
    ) -> Option<MoveObstacle> {
        match role {
            DatabaseRole::Primary => seen.archive_failing.then_some(MoveObstacle::ArchiveFailing),
            DatabaseRole::Standby if seen.replay_paused => Some(MoveObstacle::ReplayPaused),
            DatabaseRole::Standby if !Self::low_limits(view, seen).is_empty() => {
                Some(MoveObstacle::ParametersTooLow)
            }
            DatabaseRole::Standby => {
                (self.replay_backlog.wait() >= MAX_REPLAY_LAG).then_some(MoveObstacle::ReplayBehind)
            }
            _ => None,
        }
    }
}
