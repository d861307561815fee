//! A working primary removes a lost standby from the set (E156), and admits one that is back (E157).

use std::time::Duration;

use flagship_types::{DatabaseCopy, DatabaseRole, DatabaseView, Durability, InSyncSet, Instant};

use super::admission::{Admission, Verdict};
use super::backlog::Backlog;
use super::timer::Timer;
use super::{Action, Coordinator, has_standby, is_committed, propose, waits_for_standby};
use crate::observation::{Observation, Probe, Settings};
use crate::planted::PlantedBug;

/// An unreachable member's standby that makes no progress for this long is lost.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// So is any standby that delays a commit for this long. The commit may be a second older than the probe that saw it.
const MAX_DELAY: Duration = Duration::from_secs(9);
/// A standby that was too slow must keep up for this long before it is admitted again. The time doubles with each repeat.
const MIN_HOLD_DOWN: Duration = Duration::from_secs(30);
const MAX_HOLD_DOWN: Duration = Duration::from_secs(480);
/// After this long in the set, its earlier slowness is forgotten.
const FORGET_AFTER: Duration = Duration::from_secs(600);
/// A planned move does not begin if the standby has been behind for this long.
const LAG_TIMEOUT: Duration = Duration::from_secs(3);
/// A restart that has not happened by then is waiting for a person.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);
const ALONE: Settings = Settings { primary: true, wait: false, halt: false, token: false };
const WAITING: Settings = Settings { wait: true, ..ALONE };

/// Keeps a slow standby from flapping.
#[derive(Debug, Clone, Default)]
pub(super) struct HoldDown {
    /// How long it must keep up, if it has not been admitted since it was too slow.
    required: Option<Duration>,
    last: Duration,
    keeping_up: Timer,
    in_set: Timer,
}

impl Coordinator {
    pub(super) fn track_replication(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let is_stalled = match seen.probe {
            Probe::Primary(Some(stream)) => {
                stream.flushed < stream.written
                    && self.previous.is_none_or(|before| before.flushed >= stream.flushed)
            }
            Probe::Primary(None) | Probe::Unreadable => true,
            // The primary may be running behind a blocked probe, and the standby is not.
            Probe::Unknown if !seen.unready => {
                view.peer.as_ref().is_none_or(|(_, peer)| peer.id != 0 && peer.role != DatabaseRole::Standby)
            }
            // If it is the primary that fails, the standby is needed in the set.
            _ => false,
        };
        self.timers.stalled.track(is_stalled, now);
        match seen.log.filter(|_| seen.takes_writes()) {
            Some(end) => {
                // A standby that reconnects after the primary's restart has not caused the wait so far.
                if self.continuity.is_reconnecting()
                    && self.previous.is_none()
                    && seen.replication().is_some()
                {
                    self.standby_backlog = Backlog::default();
                }
                self.standby_backlog.track(end.offset, seen.replication().map(|stream| stream.flushed), now);
                let flushed = seen.replica_flushed.unwrap_or(u64::MAX);
                self.replica_backlog.track(end.offset, Some(flushed), now);
            }
            // A probe that is lost now and then must not hide a long wait.
            None if seen.probe == Probe::Unknown => {}
            None => (self.standby_backlog, self.replica_backlog) = (Backlog::default(), Backlog::default()),
        }
        self.timers.lagging.track(!self.has_caught_up(seen), now);
        self.timers.restart_pending.track(seen.restart_pending, now);
    }

    pub(super) fn track_hold_down(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let is_slow = seen.replication().is_some_and(|stream| stream.synchronous)
            && self.continuity.has_stable_stream()
            && self.is_standby_overdue(view);
        let keeps_up = seen.replication().is_some() && self.standby_backlog.wait() < LAG_TIMEOUT;
        let state = &mut self.hold_down;
        state.keeping_up.track(keeps_up, now);
        state.in_set.track(has_standby(view), now);
        if state.in_set.exceeds(FORGET_AFTER) {
            state.last = Duration::ZERO;
        }
        state.required.take_if(|required| state.keeping_up.exceeds(*required));
        if is_slow && state.required.is_none() && self.policy.durability == Durability::Synchronous {
            state.last = (state.last * 2).clamp(MIN_HOLD_DOWN, MAX_HOLD_DOWN);
            state.required = Some(state.last);
        }
    }

    /// Whether the standby has delayed commits for too long, and not because the primary has just restarted.
    pub(super) fn is_standby_overdue(&self, view: &DatabaseView) -> bool {
        let may_reconnect = self.continuity.is_reconnecting()
            && view.peer.is_some()
            && self.bug != Some(PlantedBug::EvictedAfterRestart);
        let limit = if self.bug == Some(PlantedBug::EvictedAfterRestart) { STALL_TIMEOUT } else { MAX_DELAY };
        self.standby_backlog.wait() >= limit && !may_reconnect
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
                self.patch(view, seen, WAITING).filter(|_| is_committed(view))
            }
            Some(_) if self.bug == Some(PlantedBug::AloneBeforeRemoval) && seen.settings.wait => {
                Some(Action::Patch(ALONE))
            }
            Some(_) => Some(Action::Propose(Some(self.without_standby(set)))),
            None if !is_committed(view) => None,
            None if self.policy.release => Some(self.release(view, seen)),
            None if set.fork != 0 && seen.replication().is_some() => propose(set, |set| set.fork = 0),
            None => self.admit(view, set, seen, admission, now),
        }
    }

    /// Writes at least once: an admission's patch may still be under way, and nobody would reverse it later.
    fn release(&mut self, view: &DatabaseView, seen: &Observation) -> Action {
        if *self.writes_at_release.get_or_insert(seen.writes) == seen.writes {
            return Action::Patch(ALONE);
        }
        self.patch(view, seen, ALONE).unwrap_or(Action::Propose(None))
    }

    fn has_caught_up(&self, seen: &Observation) -> bool {
        seen.replication().zip(self.previous).is_some_and(|(stream, before)| stream.flushed >= before.written)
    }

    fn is_standby_lost(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_stalled = self.timers.stalled.exceeds(STALL_TIMEOUT);
        let is_lost = match seen.takes_writes() {
            true => (is_stalled && view.peer.is_none()) || self.is_standby_overdue(view),
            false => is_stalled,
        };
        is_lost
            && self.policy.durability == Durability::Synchronous
            && self.bug != Some(PlantedBug::StandbyNeverRemoved)
    }

    fn must_remove(&self, standby: &DatabaseCopy, view: &DatabaseView, seen: &Observation) -> bool {
        let is_replaced = view.peer.as_ref().is_some_and(|(peer, report)| {
            *peer == standby.member && report.id != 0 && !standby.is(peer, *report)
        });
        let is_unwanted = self.policy.durability == Durability::Asynchronous || view.has_standby_left;
        let is_useless = is_replaced || self.is_standby_lost(view, seen);
        let may_be_ahead = self.continuity.is_behind() || self.continuity.awaits_comparison();
        !waits_for_standby(seen) || is_unwanted || (is_useless && !may_be_ahead)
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
            && !self.is_standby_lost(view, seen)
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
        if let Some(patch) = self.patch(view, seen, resting) {
            return Some(patch);
        }
        // Commits would hang while the standby catches up, or reconnects after a restart.
        if seen.replication()?.synchronous != resting.wait
            || !self.has_caught_up(seen)
            || self.awaits_restart(seen)
            || self.hold_down.required.is_some()
            || self.continuity.is_behind()
        {
            return None;
        }
        self.admission = Some(Admission::new(standby?, seen.writes, now));
        Some(Action::Patch(WAITING))
    }
}
