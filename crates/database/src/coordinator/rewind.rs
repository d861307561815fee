//! The automatic rewind of a former primary whose extra records were never acknowledged (E166).

use std::time::Duration;

use flagship_types::{DatabaseDuty, DatabaseRole, DatabaseView, Durability, Instant};

use super::timer::Timer;
use super::{Action, Coordinator, DIVERGED_AFTER, peer_report, peer_role};
use crate::observation::{Observation, Probe, Settings};

const RETRY: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Stage {
    #[default]
    Idle,
    Checking,
    /// The primary still has the log that the copy will need.
    Checked,
    Rewinding,
    Done,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Rewind {
    stage: Stage,
    has_failed: bool,
    /// The data may be partly rewritten.
    is_incomplete: bool,
    /// This process has read the object before.
    has_observed: bool,
    since_failure: Timer,
}

impl Rewind {
    pub(super) fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    pub(super) fn is_done(&self) -> bool {
        self.stage == Stage::Done
    }

    pub(super) fn finish(&mut self, succeeded: bool) {
        self.is_incomplete &= !succeeded;
        self.has_failed = !succeeded;
        self.stage = match self.stage {
            Stage::Checking if succeeded => Stage::Checked,
            Stage::Rewinding if succeeded => Stage::Done,
            _ => Stage::Idle,
        };
    }

    fn is_running(&self) -> bool {
        matches!(self.stage, Stage::Checking | Stage::Rewinding)
    }
}

impl Coordinator {
    pub(super) fn track_rewind(&mut self, seen: &Observation, now: Instant) {
        let state = &mut self.rewind;
        if seen.is_read() && !seen.record.rewindable && !state.is_running() {
            *state = Rewind::default();
        }
        // An earlier process may have begun the command.
        state.is_incomplete |= seen.record.rewinding && !state.has_observed;
        state.has_observed |= seen.is_read();
        state.since_failure.track(state.has_failed, now);
        state.has_failed &= !state.since_failure.fires(RETRY);
    }

    /// Whether this copy is rewound without a command if it has diverged. Both copies must have a record that allows it.
    pub fn may_rewind(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_successor = |(peer, report): &(_, _)| {
            view.in_sync.as_ref().is_some_and(|set| {
                set.primary.is(peer, *report)
                    && set.standby.is_none()
                    && set.successor.is_none()
                    && set.fork != 0
            })
        };
        self.policy.auto_rewind
            && self.policy.durability != Durability::Asynchronous
            && view.duty == DatabaseDuty::Follow
            && seen.record.rewindable
            && view.peer.as_ref().is_some_and(is_successor)
            && peer_report(view)
                .is_some_and(|report| report.role == DatabaseRole::Primary && report.replaced == seen.id)
    }

    /// Whether a follower's halt is that of a rewind. The copy stays halted if the primary is lost meanwhile, or if its data may
    /// be partly rewritten.
    pub(super) fn is_halted_for_rewind(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_called_off = !self.may_rewind(view, seen)
            && (self.policy.release
                || (peer_role(view) == Some(DatabaseRole::Primary) && !self.rewind.is_incomplete))
            && !self.rewind.is_running();
        seen.record.rewinding && !self.rewind.is_done() && !is_called_off
    }

    /// The next step for a follower, if there is one.
    pub(super) fn next_rewind_step(&mut self, view: &DatabaseView, seen: &Observation) -> Option<Action> {
        if !self.may_rewind(view, seen) || self.rewind.has_failed {
            return None;
        }
        let has_diverged = self.timers.diverged.exceeds(DIVERGED_AFTER);
        let (stage, action) = match self.rewind.stage {
            Stage::Idle | Stage::Checked if seen.record.rewinding => {
                let is_stopped = seen.settings.halt && seen.probe == Probe::Stopped { primary: false };
                self.rewind.is_incomplete |= is_stopped;
                is_stopped.then_some((Stage::Rewinding, Action::Rewind))?
            }
            Stage::Idle if has_diverged => (Stage::Checking, Action::CheckRewind),
            Stage::Checked if has_diverged => {
                (Stage::Checked, Action::Patch(Settings { halt: true, ..self.following() }))
            }
            _ => return None,
        };
        self.rewind.stage = stage;
        Some(action)
    }

    /// Whether a follower's halt that is written now is that of a rewind.
    pub(super) fn halts_for_rewind(&self, seen: &Observation) -> bool {
        seen.record.rewinding || self.rewind.stage == Stage::Checked
    }
}
