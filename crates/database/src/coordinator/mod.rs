//! The next change to a member's copy or to the in-sync set. A restart repeats its timeouts, and loses nothing of its [`Record`].

mod admission;
mod backlog;
pub(crate) mod continuity;
mod demotion;
mod local_replicas;
mod obstacle;
pub(crate) mod outage;
mod promotion;
mod replication;
mod rewind;
mod timer;

use std::time::Duration;

use flagship_types::{
    DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, Durability, InSyncSet, Instant,
    MemberName,
};

use self::admission::Admission;
use self::backlog::Backlog;
use self::continuity::Continuity;
use self::local_replicas::LocalReplicas;
use self::outage::Outage;
use self::promotion::{Replaced, Settling};
use self::replication::HoldDown;
use self::rewind::Rewind;
use self::timer::Timer;
use crate::observation::{Observation, Probe, Replication, Settings};
use crate::planted::PlantedBug;
use crate::record::Record;

/// After a planned move, the old primary is past the recorded position too, until it has connected.
const DIVERGED_AFTER: Duration = Duration::from_secs(20);

/// What the member's spec and its payload allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Policy {
    /// Asynchronous while the database is being released.
    pub durability: Durability,
    /// The spec no longer has the database.
    pub release: bool,
    /// The payload is about to start: its `beforePromote` hook has run.
    pub may_promote: bool,
    /// The payload has stopped.
    pub may_demote: bool,
    /// How long the leader's copy may be unable to commit before the lead moves; `None`: without limit.
    pub down_timeout: Option<Duration>,
    /// A former primary may be rewound without a command.
    pub auto_rewind: bool,
    /// Seconds of Unix time. It is only shown to people.
    pub wall: u64,
}

/// What the caller of a [`Coordinator`] has to do. Where a variant says so, it passes the outcome to [`Coordinator::finished`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Write these settings with [`Coordinator::record`], and increment the counter, under a permit and only if the counter
    /// is still the observed one.
    Patch(Settings),
    /// Delete the database's pods and patch. Neither depends on the other. Report the outcome.
    Halt(Settings),
    /// Have the operator create a new database.
    Found,
    /// Restore what [`Self::Found`] changed in the object.
    FinishFounding,
    /// Propose this set, or its removal, with the version of the view.
    Propose(Option<InSyncSet>),
    /// Move the lead. No longer returned: the election acts on [`DatabaseReport::hands_over`].
    HandOver,
    /// Run the preset's check before a rewind, and report the outcome.
    CheckRewind,
    /// Run the preset's rewind command, and report the outcome.
    Rewind,
}

/// One member's side of the database.
#[derive(Debug, Clone)]
pub struct Coordinator {
    me: MemberName,
    policy: Policy,
    /// The stream at the previous step.
    previous: Option<Replication>,
    /// A standby's position at the previous step.
    position: Option<u64>,
    admission: Option<Admission>,
    /// A halt has begun, and is repeated until it holds.
    is_halting: bool,
    /// The last halt may have left a pod.
    has_halt_failed: bool,
    /// The object's counter when the release began.
    writes_at_release: Option<u64>,
    /// What the standby, a local replica, and this copy's replay have yet to reach.
    standby_backlog: Backlog,
    replica_backlog: Backlog,
    replay_backlog: Backlog,
    hold_down: HoldDown,
    local_replicas: LocalReplicas,
    continuity: Continuity,
    outage: Outage,
    replaced: Replaced,
    settling: Settling,
    rewind: Rewind,
    timers: Timers,
    bug: Option<PlantedBug>,
}

#[derive(Debug, Clone, Default)]
struct Timers {
    stalled: Timer,
    lagging: Timer,
    restart_pending: Timer,
    unpromoted: Timer,
    token: Timer,
    demoting: Timer,
    halting: Timer,
    undemoted: Timer,
    diverged: Timer,
}

impl Coordinator {
    /// For a process that starts.
    pub fn new(me: MemberName) -> Self {
        let (policy, timers) = Default::default();
        Self {
            me,
            policy,
            previous: None,
            position: None,
            admission: None,
            is_halting: false,
            has_halt_failed: false,
            writes_at_release: None,
            standby_backlog: Backlog::default(),
            replica_backlog: Backlog::default(),
            replay_backlog: Backlog::default(),
            hold_down: HoldDown::default(),
            local_replicas: LocalReplicas::default(),
            continuity: Continuity::default(),
            outage: Outage::default(),
            replaced: Replaced::default(),
            settling: Settling::default(),
            rewind: Rewind::default(),
            timers,
            bug: None,
        }
    }

    /// For the simulator's tests of its own checkers.
    #[cfg(feature = "planted-bugs")]
    pub fn with_bug(self, bug: Option<PlantedBug>) -> Self {
        Self { bug, ..self }
    }

    /// Call this at least once a second, with a view that was taken after the observation, and before the other methods.
    pub fn step(
        &mut self,
        view: &DatabaseView,
        seen: &Observation,
        policy: Policy,
        now: Instant,
    ) -> Option<Action> {
        self.policy = policy;
        self.writes_at_release.take_if(|_| !policy.release);
        self.track_replication(view, seen, now);
        self.track_local_replicas(seen, now);
        self.track_continuity(view, seen, now);
        self.track_hold_down(view, seen, now);
        self.track_promotion(view, seen, now);
        self.track_outage(view, seen, now);
        self.track_demotion(view, seen, now);
        self.track_replay(seen, now);
        self.track_rewind(seen, now);
        // Any step that does not continue an admission ends it.
        let admission = self.admission.take();
        let action = match (view.duty, &view.in_sync) {
            (DatabaseDuty::Lead { .. }, None) => self.adopt(view, seen),
            (DatabaseDuty::Lead { .. }, Some(set)) if self.is_settled(set, seen) => {
                self.replicate(view, set, seen, admission, now)
            }
            (DatabaseDuty::Lead { .. }, Some(set)) => self.promote(view, set, seen),
            _ if !self.may_write(view, seen) => None,
            (DatabaseDuty::Follow, _) => self.follow(view, seen),
            (DatabaseDuty::Demote, _) if self.is_move_abandoned(view, seen) => None,
            (DatabaseDuty::Demote, Some(set)) => self.demote(set, seen),
            (DatabaseDuty::Halt, Some(_)) => self.halt(seen),
            _ => None,
        };
        self.previous = seen.replication();
        if self.bug == Some(PlantedBug::OldPrimaryStopsWaiting) && matches!(action, Some(Action::Halt(_))) {
            return self.patch(view, seen, Settings { wait: false, ..seen.settings });
        }
        action
    }

    /// The outcome of an action that asks for it.
    pub fn finished(&mut self, action: &Action, succeeded: bool) {
        match action {
            Action::Halt(_) => self.has_halt_failed = !succeeded,
            Action::CheckRewind | Action::Rewind => self.rewind.finish(succeeded),
            _ => {}
        }
    }

    /// What to store together with these settings.
    pub fn record(&self, view: &DatabaseView, seen: &Observation, settings: Settings) -> Record {
        let behind = self.continuity.is_behind();
        if settings.primary {
            let is_alone = view.in_sync.as_ref().is_some_and(|set| set.standby.is_none());
            let uncompared =
                self.continuity.uncompared().filter(|_| is_alone).map(|end| (end.timeline, end.offset));
            return Record {
                behind,
                uncompared,
                replaced: self.replaced.id(view, seen),
                excludes_replicas: !settings.halt && self.excludes_replicas(seen),
                ..Record::default()
            };
        }
        let rewindable = match seen.settings.primary {
            true => seen.settings.wait && !behind,
            false => seen.record.rewindable && !self.rewind.is_done(),
        };
        Record {
            behind,
            rewindable,
            rewinding: rewindable && settings.halt && self.halts_for_rewind(seen),
            ..Record::default()
        }
    }

    /// What to tell the election.
    pub fn report(&self, view: &DatabaseView, seen: &Observation) -> DatabaseReport {
        let role = match seen.probe {
            _ if view.in_sync.as_ref().is_some_and(|set| is_unrelated(set, seen)) => DatabaseRole::Unrelated,
            Probe::Empty => DatabaseRole::Empty,
            // `force-lead` refuses this role.
            _ if self.rewind.is_incomplete() => DatabaseRole::Unknown,
            // A restart.
            Probe::Stopped { .. } if !seen.fenced && !seen.settings.halt => DatabaseRole::Unknown,
            Probe::Stopped { .. } => DatabaseRole::Halted,
            Probe::Primary(_) if seen.settings.primary || seen.writes == 0 => DatabaseRole::Primary,
            // It has written other records at the same positions, which a stream may not notice.
            Probe::Standby { .. } if seen.record.behind && !seen.settings.primary => DatabaseRole::Diverged,
            Probe::Standby { .. } if self.timers.diverged.exceeds(DIVERGED_AFTER) => DatabaseRole::Diverged,
            Probe::Standby { .. } if !seen.settings.primary => DatabaseRole::Standby,
            _ => DatabaseRole::Unknown,
        };
        let can_move = match (role, &view.in_sync) {
            (DatabaseRole::Standby, _) => seen.settings == self.following() && !seen.outdated,
            (DatabaseRole::Primary, Some(set)) => {
                self.is_settled(set, seen) && self.is_standby_current(set, seen)
            }
            _ => false,
        };
        let may_change = seen.writable && !seen.changing;
        let mut report =
            DatabaseReport::new(seen.id, seen.instance, role, can_move && seen.fit && may_change);
        report.promotable = role == DatabaseRole::Standby && may_change;
        report.disconnected_at = seen.log.filter(|_| seen.disconnected && role != DatabaseRole::Unrelated);
        report.obstacle = self.obstacle(role, view, seen);
        report.hands_over = self.outage.hands_over;
        report.behind = self.needs_standby(view);
        if role == DatabaseRole::Primary {
            (report.limits, report.replaced) = (seen.limits, seen.record.replaced);
        }
        report
    }

    /// Whether the payload may start.
    pub fn is_serving(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_chosen = view
            .in_sync
            .as_ref()
            .is_none_or(|set| self.is_own(&set.primary, set, seen) && seen.settings.primary);
        is_chosen && seen.takes_writes() && !seen.settings.halt && !self.awaits_restart(seen)
    }

    /// Whether nothing is left to do for a database that the spec no longer has.
    pub fn is_released(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_known = matches!(view.duty, DatabaseDuty::Follow | DatabaseDuty::Lead { .. });
        self.policy.release
            && is_known
            && view.in_sync.is_none()
            && (seen.settings.primary || !seen.settings.wait)
    }

    fn is_own(&self, copy: &DatabaseCopy, set: &InSyncSet, seen: &Observation) -> bool {
        copy.member == self.me && [seen.id, seen.instance].contains(&copy.id) && !is_unrelated(set, seen)
    }

    /// A wrong name in a spec must not stop somebody else's database (E155).
    fn may_write(&self, view: &DatabaseView, seen: &Observation) -> bool {
        let is_replica = !seen.settings.primary && !seen.takes_writes();
        let is_new_replica = is_replica && seen.adoptable && !self.policy.release;
        seen.id != 0
            && match &view.in_sync {
                None => is_new_replica || (is_replica && seen.writes > 0),
                Some(set) if is_unrelated(set, seen) => false,
                Some(set) => {
                    seen.writes > 0 || is_new_replica || set.copies().any(|copy| self.is_own(copy, set, seen))
                }
            }
    }

    fn following(&self) -> Settings {
        let wait = self.policy.durability != Durability::Asynchronous
            && self.bug != Some(PlantedBug::StandbyDoesNotWait);
        Settings { wait, ..Settings::default() }
    }

    /// Writes `wanted`, unless the object has it, with the current record.
    fn patch(&self, view: &DatabaseView, seen: &Observation, wanted: Settings) -> Option<Action> {
        let is_stored = seen.settings == wanted && seen.record == self.record(view, seen, wanted);
        (!is_stored || seen.outdated).then_some(Action::Patch(wanted))
    }

    fn copy(&self, id: u64) -> DatabaseCopy {
        DatabaseCopy { member: self.me.clone(), id }
    }

    fn without_standby(&self, set: &InSyncSet) -> InSyncSet {
        let mut next = set.clone();
        if next.standby.take().is_some() {
            next.alone_since = self.policy.wall;
        }
        next
    }
}

fn is_unrelated(set: &InSyncSet, seen: &Observation) -> bool {
    set.identity != 0 && seen.identity != 0 && set.identity != seen.identity
}

fn is_committed(view: &DatabaseView) -> bool {
    view.duty == DatabaseDuty::Lead { is_committed: true }
}

fn has_standby(view: &DatabaseView) -> bool {
    view.in_sync.as_ref().is_some_and(|set| set.standby.is_some())
}

fn waits_for_standby(seen: &Observation) -> bool {
    seen.settings.wait && seen.replication().is_none_or(|stream| stream.synchronous)
}

fn peer_report(view: &DatabaseView) -> Option<DatabaseReport> {
    view.peer.as_ref().map(|(_, report)| *report)
}

fn peer_role(view: &DatabaseView) -> Option<DatabaseRole> {
    peer_report(view).map(|report| report.role)
}

/// Proposes `set` with a change, unless that changes nothing.
fn propose(set: &InSyncSet, change: impl FnOnce(&mut InSyncSet)) -> Option<Action> {
    let mut next = set.clone();
    change(&mut next);
    (next != *set).then_some(Action::Propose(Some(next)))
}
