//! A working primary removes a lost standby from the set (E156), and admits one that is back (E157).

use std::time::Duration;

use flagship_types::{DatabaseCopy, DatabaseRole, DatabaseView, Durability, InSyncSet, Instant};

use super::admission::{Admission, Verdict};
use super::{Action, Coordinator, is_committed, patch, propose};
use crate::observation::{Observation, Probe, Settings};
use crate::planted::PlantedBug;

/// A standby that makes no progress for this long is lost.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A planned move does not begin if the standby has been behind for this long.
const LAG_TIMEOUT: Duration = Duration::from_secs(3);
/// A restart that has not happened by then is waiting for a person.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);
const ALONE: Settings = Settings { primary: true, wait: false, halt: false, token: false };
const WAITING: Settings = Settings { wait: true, ..ALONE };

impl Coordinator {
    pub(super) fn track_replication(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let is_stalled = match seen.probe {
            Probe::Primary(Some(stream)) => {
                stream.flushed < stream.written
                    && self.previous.is_none_or(|before| before.flushed >= stream.flushed)
            }
            Probe::Primary(None) | Probe::Unreadable => true,
            // The primary may be running behind a blocked probe, and the standby is not.
            Probe::Unknown
                if view
                    .peer
                    .as_ref()
                    .is_some_and(|(_, peer)| peer.id != 0 && peer.role != DatabaseRole::Standby) =>
            {
                true
            }
            // If it is the primary that fails, the standby is needed in the set.
            _ => view.peer.is_none(),
        };
        self.timers.stalled.track(is_stalled, now);
        self.timers.lagging.track(!self.has_caught_up(seen), now);
        self.timers.restart_pending.track(seen.restart_pending, now);
    }

    /// Whether the other copy is close enough for a planned move.
    pub(super) fn is_standby_current(&self, set: &InSyncSet, seen: &Observation) -> bool {
        let keeps_up =
            self.policy.durability == Durability::Asynchronous && !self.timers.lagging.exceeds(LAG_TIMEOUT);
        seen.replication().is_some() && (set.standby.is_some() || keeps_up)
    }

    pub(super) fn awaits_restart(&self, seen: &Observation) -> bool {
        seen.restart_pending && !self.timers.restart_pending.exceeds(RESTART_TIMEOUT)
    }

    pub(super) fn replicate(
        &mut self,
        view: &DatabaseView,
        set: &InSyncSet,
        seen: &Observation,
        admission: Option<Admission>,
        now: Instant,
    ) -> Option<Action> {
        match &set.standby {
            Some(standby) if !self.must_remove(standby, view, seen) => {
                patch(seen, WAITING).filter(|_| is_committed(view))
            }
            Some(_) if self.bug == Some(PlantedBug::AloneBeforeRemoval) && seen.settings.wait => {
                Some(Action::Patch(ALONE))
            }
            Some(_) => Some(Action::Propose(Some(self.without_standby(set)))),
            None if !is_committed(view) => None,
            None if self.policy.release => Some(self.release(seen)),
            None if set.fork != 0 && seen.replication().is_some() => propose(set, |set| set.fork = 0),
            None => self.admit(view, set, seen, admission, now),
        }
    }

    /// Writes at least once: an admission's patch may still be under way, and nobody would reverse it later.
    fn release(&mut self, seen: &Observation) -> Action {
        if *self.writes_at_release.get_or_insert(seen.writes) == seen.writes {
            return Action::Patch(ALONE);
        }
        patch(seen, ALONE).unwrap_or(Action::Propose(None))
    }

    fn has_caught_up(&self, seen: &Observation) -> bool {
        seen.replication().zip(self.previous).is_some_and(|(stream, before)| stream.flushed >= before.written)
    }

    fn is_standby_lost(&self) -> bool {
        self.policy.durability == Durability::Synchronous
            && self.timers.stalled.exceeds(STALL_TIMEOUT)
            && self.bug != Some(PlantedBug::StandbyNeverRemoved)
    }

    fn must_remove(&self, standby: &DatabaseCopy, view: &DatabaseView, seen: &Observation) -> bool {
        let is_replaced = view.peer.as_ref().is_some_and(|(peer, report)| {
            *peer == standby.member && report.id != 0 && !standby.is(peer, *report)
        });
        let waits = seen.settings.wait && seen.replication().is_none_or(|stream| stream.synchronous);
        let is_unwanted = self.policy.durability == Durability::Asynchronous || view.has_standby_left;
        is_replaced || !waits || is_unwanted || self.is_standby_lost()
    }

    /// The committed set has only this copy: lets commits continue, and adds the standby when it is back.
    fn admit(
        &mut self,
        view: &DatabaseView,
        set: &InSyncSet,
        seen: &Observation,
        admission: Option<Admission>,
        now: Instant,
    ) -> Option<Action> {
        let may_admit = view.quorum && seen.fit && self.policy.durability != Durability::Asynchronous;
        let standby = (view.peer.clone())
            .filter(|(_, report)| may_admit && report.role == DatabaseRole::Standby && report.ready)
            .map(|(member, report)| DatabaseCopy { member, id: report.instance });
        if let Some(mut admission) = admission
            && standby.as_ref() == Some(&admission.standby)
            && !self.is_standby_lost()
        {
            match admission.check(seen, now, self.bug) {
                Verdict::InSync => return propose(set, |set| (set.standby, set.alone_since) = (standby, 0)),
                Verdict::Pending => {
                    self.admission = Some(admission);
                    return None;
                }
                Verdict::Failed => {}
            }
        }
        let resting = if self.policy.durability == Durability::Strict { WAITING } else { ALONE };
        if let Some(patch) = patch(seen, resting) {
            return Some(patch);
        }
        // Commits would hang while the standby catches up, or reconnects after a restart.
        if seen.replication()?.synchronous != resting.wait
            || !self.has_caught_up(seen)
            || self.awaits_restart(seen)
        {
            return None;
        }
        self.admission = Some(Admission::new(standby?, seen.writes, now));
        Some(Action::Patch(WAITING))
    }
}
