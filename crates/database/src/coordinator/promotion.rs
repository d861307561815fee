//! How a leader's copy becomes the primary: adoption and founding (E155), and promotion (E158).

use std::time::Duration;

use flagship_types::{
    DatabaseCopy, DatabaseDuty, DatabaseRole, DatabaseView, Durability, InSyncSet, Instant,
};

use super::timer::Timer;
use super::{Action, Coordinator, is_committed, peer_role, propose};
use crate::observation::{Observation, Probe, Settings};
use crate::planted::PlantedBug;

/// How long a leader that cannot begin its promotion keeps the lead from a member that could serve.
pub(super) const UNPROMOTED_TIMEOUT: Duration = Duration::from_secs(15);
/// A copy that was in sync waits this long for the end of the old primary's log, which only saves that one a rewind.
const TOKEN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long after a promotion the need for a restart may take to show.
const RESTART_ANNOUNCED: Duration = Duration::from_secs(10);
/// A restart that has not happened by then is waiting for a person.
const RESTART_EXPECTED: Duration = Duration::from_secs(60);

/// The takeover that this process proposed while it was in sync: the new primary, and the id of the old one.
#[derive(Debug, Clone, Default)]
pub(super) struct Replaced(Option<(DatabaseCopy, u64)>);

impl Replaced {
    /// See [`flagship_types::DatabaseReport::replaced`].
    pub(super) fn id(&self, view: &DatabaseView, seen: &Observation) -> u64 {
        // `force-lead` resets `alone_since`, and so does an admission.
        let Some(set) = view.in_sync.as_ref().filter(|set| set.alone_since != 0 && set.fork != 0) else {
            return 0;
        };
        match &self.0 {
            _ if seen.settings.primary => seen.record.replaced,
            Some((new, old)) if *new == set.primary => *old,
            _ => 0,
        }
    }
}

/// The operator ends a promotion with a restart.
#[derive(Debug, Clone, Default)]
pub(super) struct Settling {
    /// The copy was promoted, and has not been seen to need the restart yet.
    is_promoted: bool,
    /// The restart is needed, or has not finished.
    is_restarting: bool,
    promoted: Timer,
    restarting: Timer,
}

impl Settling {
    fn track(&mut self, seen: &Observation, now: Instant) {
        if seen.is_read() && !seen.settings.primary {
            *self = Self { is_promoted: true, ..Self::default() };
            return;
        }
        let is_up = seen.takes_writes() && !seen.unready;
        self.is_restarting = seen.restart_pending || (self.is_restarting && !is_up);
        self.restarting.track(self.is_restarting, now);
        self.promoted.track(self.is_promoted && (is_up || self.promoted.exceeds(Duration::ZERO)), now);
        let is_announced = seen.restart_pending && seen.takes_writes();
        self.is_promoted &= !is_announced && !self.promoted.exceeds(RESTART_ANNOUNCED);
    }
}

impl Coordinator {
    pub(super) fn track_promotion(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let led = view.in_sync.as_ref().filter(|_| matches!(view.duty, DatabaseDuty::Lead { .. }));
        let is_unpromoted = |set: &InSyncSet| match set.primary.member == self.me {
            true => seen.is_read() && !self.is_own(&set.primary, set, seen),
            false => self.policy.may_promote,
        };
        self.timers.unpromoted.track(led.is_some_and(is_unpromoted), now);
        self.timers.token.track(seen.settings.token, now);
        self.settling.track(seen, now);
    }

    pub(super) fn is_unpromoted(&self) -> bool {
        self.timers.unpromoted.exceeds(UNPROMOTED_TIMEOUT)
    }

    /// Whether the operator is about to restart this primary, or is restarting it.
    pub fn is_restart_expected(&self, seen: &Observation) -> bool {
        let Settling { is_promoted, is_restarting, restarting, .. } = self.settling;
        seen.settings.primary && (is_promoted || (is_restarting && !restarting.exceeds(RESTART_EXPECTED)))
    }

    /// The first set names the only primary, or one of two empty copies.
    pub(super) fn adopt(&self, view: &DatabaseView, seen: &Observation) -> Option<Action> {
        let is_unambiguous = match peer_role(view)? {
            DatabaseRole::Empty if seen.probe == Probe::Empty => true,
            DatabaseRole::Empty | DatabaseRole::Standby => {
                seen.settings.primary && seen.takes_writes() && seen.identity != 0
            }
            _ => false,
        };
        let mut set = InSyncSet::new(self.copy(seen.id), None);
        set.identity = seen.identity;
        (is_unambiguous && seen.adoptable && !seen.lacks_recommended && !self.policy.release)
            .then_some(Action::Propose(Some(set)))
    }

    /// Whether this copy has been promoted, and nothing of that is left to clean up.
    pub(super) fn is_settled(&self, set: &InSyncSet, seen: &Observation) -> bool {
        let is_recorded = set.primary.id == seen.id && set.identity != 0 && set.successor.is_none();
        is_recorded && self.is_own(&set.primary, set, seen) && seen.settings.primary && !seen.founding
    }

    pub(super) fn promote(
        &mut self,
        view: &DatabaseView,
        set: &InSyncSet,
        seen: &Observation,
    ) -> Option<Action> {
        if !set.eligible().any(|copy| self.is_own(copy, set, seen)) {
            // The other member's primary may be halted, and only the set lets it lead and start again.
            let is_needed = set.primary.member != self.me
                && view.peer.as_ref().is_none_or(|(peer, report)| set.primary.is(peer, *report));
            return (self.policy.release && seen.is_read() && !is_needed).then_some(Action::Propose(None));
        }
        let wait = self.policy.durability == Durability::Strict;
        let promoted = Settings { primary: true, wait, halt: false, token: set.token.is_some() };
        if seen.probe == Probe::Empty {
            let may_found =
                set.identity == 0 && is_committed(view) && peer_role(view) == Some(DatabaseRole::Empty);
            return may_found.then(|| self.patch(view, seen, promoted).unwrap_or(Action::Found));
        }
        let is_named = set.primary.member == self.me;
        let was_moving = set.successor.as_ref().is_some_and(|copy| copy.member != self.me);
        if is_named && was_moving && seen.settings.primary {
            return propose(set, |set| (set.successor, set.token) = (None, None));
        }
        if !is_named || was_moving || set.standby.is_some() {
            return self.take_over(set, seen);
        }
        if !is_committed(view)
            || !(seen.settings.primary || self.policy.may_promote || set.primary.id == seen.id)
        {
            return None;
        }
        if let Some(position) = seen.position().filter(|position| set.fork == 0 && *position > 0) {
            return propose(set, |set| set.fork = position);
        }
        if seen.founding && seen.identity != 0 {
            return Some(Action::FinishFounding);
        }
        if set.token.is_some() && set.successor.is_none() && self.timers.token.exceeds(TOKEN_TIMEOUT) {
            return propose(set, |set| set.token = None);
        }
        if seen.settings.primary && seen.takes_writes() && seen.identity != 0 {
            return propose(set, |set| {
                (set.primary.id, set.identity, set.successor, set.token) =
                    (seen.id, seen.identity, None, None);
            });
        }
        self.patch(view, seen, promoted)
    }

    /// Removes the other copy from the set. That one stays eligible for as long as this one could not be promoted.
    fn take_over(&mut self, set: &InSyncSet, seen: &Observation) -> Option<Action> {
        let runs = match seen.probe {
            Probe::Standby { .. } | Probe::Primary(_) => true,
            Probe::Stopped { .. } => seen.settings.halt,
            _ => false,
        };
        let was_primary = set.primary.member == self.me;
        if !runs
            || self.continuity.is_behind()
            || !seen.writable
            || seen.changing
            || !(was_primary || self.policy.may_promote)
        {
            return None;
        }
        if self.bug == Some(PlantedBug::PromotedBeforeRemoval) && !seen.settings.primary {
            return Some(Action::Patch(Settings { primary: true, ..Settings::default() }));
        }
        let mut next = self.without_standby(set);
        next.primary = self.copy(if was_primary { seen.id } else { seen.instance });
        next.fork = seen.position().unwrap_or_default();
        next.token.take_if(|_| was_primary);
        let was_in_sync = set.copies().any(|copy| self.is_own(copy, set, seen));
        next.successor = (!was_in_sync).then(|| next.primary.clone());
        let is_lossless = was_in_sync && !was_primary;
        self.replaced = Replaced(is_lossless.then(|| (next.primary.clone(), set.primary.id)));
        Some(Action::Propose(Some(next)))
    }
}
