//! How a copy stops being the primary: in a planned move (E160), at a lost lease (E161), and on its return (E159).

use std::time::Duration;

use flagship_types::{DatabaseDuty, DatabaseRole, DatabaseView, InSyncSet, Instant};

use super::{Action, Coordinator, peer_role, propose};
use crate::observation::{Observation, Probe, Settings};

/// How long the operator may take to begin a demotion, and to finish it.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(20);
const FINISH_TIMEOUT: Duration = Duration::from_secs(120);
/// A pod on a lost node never confirms a halt. Its commits wait for the standby, so it cannot acknowledge any.
const HALT_TIMEOUT: Duration = Duration::from_secs(5);
/// A pod that started before the follower's role was written is deleted again after this time.
const RESTART_AGAIN: Duration = Duration::from_secs(20);

impl Coordinator {
    pub(super) fn track_demotion(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        self.timers.demoting.track(view.duty == DatabaseDuty::Demote && self.policy.may_demote, now);
        let set = view.in_sync.as_ref();
        // A demotion needs a working primary, and waits for its archive. A standby that is in sync needs no token.
        let skips_demotion = self.timers.demoting.exceeds(Duration::ZERO)
            && seen.settings.primary
            && (self.outage.hands_over || self.continuity.is_behind() || seen.archive_failing);
        self.is_halting = match view.duty {
            DatabaseDuty::Lead { .. } => false,
            DatabaseDuty::Halt => true,
            _ => {
                let must_halt = skips_demotion || self.has_demotion_failed(seen);
                self.is_halting || (must_halt && set.is_some_and(|set| set.standby.is_some()))
            }
        };
        self.has_halt_failed &= !matches!(view.duty, DatabaseDuty::Lead { .. });
        self.timers.halting.track(self.is_halting, now);
        let is_undemoted = !seen.settings.primary && seen.probe == Probe::Stopped { primary: true };
        self.timers.undemoted.track(is_undemoted && seen.settings.halt && !seen.changing, now);
        // A copy that catches up is past the fork too.
        let is_stuck = std::mem::replace(&mut self.position, seen.position()) == self.position;
        let is_past_fork = |set: &InSyncSet| {
            set.primary.member != self.me && set.fork != 0 && seen.position() > Some(set.fork)
        };
        self.timers.diverged.track(
            is_stuck && set.is_some_and(is_past_fork) && peer_role(view) == Some(DatabaseRole::Primary),
            now,
        );
    }

    /// Whether a leader that steps down may release the lead.
    pub fn has_stepped_down(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_halted = match seen.probe {
            Probe::Stopped { .. } => seen.settings.halt || !seen.settings.primary,
            Probe::Standby { .. } | Probe::Missing => !seen.settings.primary,
            _ => false,
        };
        let is_demoted =
            !seen.settings.primary && !seen.changing && seen.position().is_some() && seen.token.is_none();
        match (view.duty, &view.in_sync) {
            (DatabaseDuty::Leave, _) | (DatabaseDuty::Halt, None) => true,
            (DatabaseDuty::Halt | DatabaseDuty::Demote, _) if self.is_halting => {
                is_halted || self.timers.halting.exceeds(HALT_TIMEOUT)
            }
            (DatabaseDuty::Demote, Some(set)) => {
                set.token.is_some()
                    || is_demoted
                    || self.is_move_abandoned(view, seen)
                    || self.has_demotion_failed(seen)
            }
            _ => false,
        }
    }

    /// If both members are being removed, a demotion would leave no primary.
    pub(super) fn is_move_abandoned(&self, view: &DatabaseView, seen: &Observation) -> bool {
        view.has_standby_left && seen.settings.primary && !self.is_halting
    }

    fn has_demotion_failed(&self, seen: &Observation) -> bool {
        seen.token.is_none()
            && self.timers.demoting.exceeds(match seen.probe {
                Probe::Missing => Duration::ZERO,
                Probe::Down if seen.settings.primary => Duration::ZERO,
                _ if seen.changing => FINISH_TIMEOUT,
                _ => BEGIN_TIMEOUT,
            })
    }

    pub(super) fn demote(&self, set: &InSyncSet, seen: &Observation) -> Option<Action> {
        if self.is_halting {
            return self.halt(seen);
        }
        if !self.policy.may_demote || self.has_demotion_failed(seen) {
            return None;
        }
        if seen.settings.primary {
            return Some(Action::Patch(Settings { primary: false, token: false, ..seen.settings }));
        }
        let token = seen.token.clone()?;
        propose(set, |set| set.token = Some(token))
    }

    /// A primary is demoted only once the set names another.
    pub(super) fn follow(&mut self, view: &DatabaseView, seen: &Observation) -> Option<Action> {
        if let Some(set) = view.in_sync.as_ref().filter(|set| set.primary.member == self.me) {
            return self
                .halt(seen)
                .filter(|_| self.is_halting || seen.settings.may_be_replaced(set.standby.is_some()));
        }
        // A new pod demotes itself before the database starts. A running primary would first write a checkpoint, and diverge.
        if seen.settings.primary
            || seen.takes_writes()
            || self.has_halt_failed
            || self.timers.undemoted.fires(RESTART_AGAIN)
        {
            let wait = seen.settings.wait || self.following().wait;
            return Some(Action::Halt(Settings { halt: true, wait, ..Settings::default() }));
        }
        if let Some(action) = self.next_rewind_step(view, seen) {
            return Some(action);
        }
        let is_demoted =
            matches!(seen.probe, Probe::Stopped { primary: false } | Probe::Standby { .. } | Probe::Empty);
        let may_start = (is_demoted || !seen.settings.halt) && !self.is_halted_for_rewind(view, seen);
        self.patch(view, seen, self.following()).filter(|_| !seen.changing && may_start)
    }

    /// Keeps the role and the wait.
    pub(super) fn halt(&self, seen: &Observation) -> Option<Action> {
        let may_run =
            seen.takes_writes() || (seen.settings.primary && (!seen.settings.halt || self.has_halt_failed));
        may_run.then_some(Action::Halt(Settings { halt: true, ..seen.settings }))
    }
}
