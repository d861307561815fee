//! Whether commits are stopped, why, and when the leader gives up on its copy (E162).

use std::time::Duration;

use flagship_types::{DatabaseDuty, DatabaseView, Instant};

use super::promotion::UNPROMOTED_TIMEOUT;
use super::timer::Timer;
use super::{Coordinator, has_standby, peer_report, waits_for_standby};
use crate::observation::{Observation, Probe};
use crate::planted::PlantedBug;

/// Commits that wait this long count as stopped.
const STOPPED_AFTER: Duration = Duration::from_secs(3);
/// Downtime adds up until commits have worked for this long, so a crash loop counts as one outage.
const RECOVERED_AFTER: Duration = Duration::from_secs(10);
/// What the operator gets, once in an outage, if it begins a local failover.
const LOCAL_FAILOVER: Duration = Duration::from_secs(15);
/// A longer time between two steps is that of a frozen daemon, which has observed nothing.
const MAX_STEP: Duration = Duration::from_secs(10);

/// Why commits are stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// The primary does not run, or takes no connections.
    PrimaryDown,
    /// The primary has lost part of its log, or may have.
    PrimaryBehind,
    /// They wait for the other member's copy.
    WaitingForStandby,
    /// They wait for a replica in the primary's cluster.
    WaitingForReplica,
    /// The leader's copy is becoming the primary.
    Promoting,
}

impl Cause {
    /// Its reason in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::PrimaryDown => "PrimaryDown",
            Self::PrimaryBehind => "PrimaryBehind",
            Self::WaitingForStandby => "WaitingForStandby",
            Self::WaitingForReplica => "WaitingForReplica",
            Self::Promoting => "Promoting",
        }
    }

    /// Whether it is a fault in the leader's cluster, which a failover ends.
    pub fn is_local(self) -> bool {
        matches!(self, Self::PrimaryDown | Self::PrimaryBehind | Self::WaitingForReplica)
    }
}

/// The state of a leader whose database cannot commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stopped {
    /// Why.
    pub cause: Cause,
    /// For how long, without a break.
    pub lasted: Duration,
    /// When the leader asks to hand over, if it has an in-sync standby and a timeout.
    pub failover_in: Option<Duration>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Outage {
    stopped: Option<Stopped>,
    /// The leader asks for a failover. That lasts through the handover, so the copy is halted instead of demoted.
    pub hands_over: bool,
    stepped: Option<Instant>,
    downtime: Duration,
    /// The local instance before the outage.
    instance: Option<u64>,
    working: Timer,
}

impl Coordinator {
    /// `None` while commits work, and on a member that does not lead.
    #[doc(hidden)]
    pub fn stopped(&self) -> Option<Stopped> {
        self.outage.stopped
    }

    /// How long the leader's commits have been stopped, or the oldest one has waited.
    pub fn commit_wait(&self, seen: &Observation) -> Duration {
        let standby = if waits_for_standby(seen) { self.standby_backlog.wait() } else { Duration::ZERO };
        self.stopped().map_or_else(|| standby.max(self.replica_backlog.wait()), |stopped| stopped.lasted)
    }

    /// A standby in the set is a second witness: the probe may be blocked, and the operator is slow to notice a lost node.
    pub(super) fn is_down(view: &DatabaseView, seen: &Observation) -> bool {
        let standby = peer_report(view).filter(|_| has_standby(view));
        let is_disconnected = standby.is_some_and(|report| report.disconnected_at.is_some());
        // An older daemon reports neither.
        let is_connected =
            seen.detects_disconnect && !is_disconnected && standby.is_some_and(|report| report.promotable);
        match seen.probe {
            Probe::Stopped { .. } => true,
            // The operator also says so if only a local replica is down.
            Probe::Down => seen.unready || !is_connected,
            Probe::Primary(None) => seen.unready,
            Probe::Unknown => is_disconnected || seen.unready,
            _ => false,
        }
    }

    pub(super) fn track_outage(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let step = self.outage.stepped.replace(now).map_or(Duration::ZERO, |at| now.since(at).min(MAX_STEP));
        let set = match (view.duty, &view.in_sync) {
            (DatabaseDuty::Lead { .. }, Some(set)) => set,
            (DatabaseDuty::Hold | DatabaseDuty::Demote, Some(_)) => {
                let Outage { stopped, hands_over, .. } = &mut self.outage;
                *stopped =
                    stopped.filter(|_| *hands_over).map(|old| Stopped { lasted: old.lasted + step, ..old });
                return;
            }
            _ => return self.outage = Outage::default(),
        };
        let (cause, waited) = (self.cause(view, seen), self.commit_wait(seen));
        let state = &mut self.outage;
        state.working.track(cause.is_none(), now);
        if state.working.exceeds(RECOVERED_AFTER)
            || (self.bug == Some(PlantedBug::AnswerResetsDowntime) && seen.takes_writes())
        {
            (state.downtime, state.instance) = (Duration::ZERO, None);
        }
        let lasted = state.stopped.map_or(waited, |stopped| stopped.lasted + step);
        let counts = |cause: Cause| match cause {
            // The primary runs, and waits for a comparison or hands over at once.
            Cause::PrimaryBehind => false,
            // In a crash loop, the standby may never connect before the next crash.
            cause => cause.is_local() || self.continuity.is_reconnecting(),
        };
        if cause.is_some_and(counts) {
            state.downtime += state.stopped.map_or(waited, |_| step);
        }
        let is_failing_over = *state.instance.get_or_insert(seen.local_instance) != seen.local_instance;
        let extra = if is_failing_over { LOCAL_FAILOVER } else { Duration::ZERO };
        let has_successor =
            view.peer.as_ref().is_some_and(|(peer, report)| set.copies().any(|copy| copy.is(peer, *report)));
        let failover_in =
            self.policy.down_timeout.filter(|_| has_successor).and_then(|timeout| match cause? {
                Cause::PrimaryBehind => self.continuity.is_behind().then_some(Duration::ZERO),
                cause => cause.is_local().then(|| (timeout + extra).saturating_sub(state.downtime)),
            });
        let failover_in = failover_in.map(|left| match seen.probe {
            Probe::Missing => left.min(UNPROMOTED_TIMEOUT.saturating_sub(lasted)),
            _ => left,
        });
        state.stopped = cause.map(|cause| Stopped { cause, lasted, failover_in });
        let is_due = failover_in.is_some_and(|left| left.is_zero());
        self.outage.hands_over = is_due || (has_successor && self.is_unpromoted());
    }

    fn cause(&self, view: &DatabaseView, seen: &Observation) -> Option<Cause> {
        let waits = |backlog: Duration| backlog >= STOPPED_AFTER;
        let is_reconnecting = seen.takes_writes() && self.continuity.is_reconnecting();
        match seen.probe {
            _ if self.needs_standby(view) && (self.continuity.is_behind() || seen.takes_writes()) => {
                Some(Cause::PrimaryBehind)
            }
            Probe::Missing => Some(Cause::PrimaryDown),
            _ if Self::is_down(view, seen) => {
                Some(match !has_standby(view) && self.is_restart_expected(seen) {
                    true => Cause::Promoting,
                    false => Cause::PrimaryDown,
                })
            }
            Probe::Standby { .. } => Some(Cause::Promoting),
            _ if waits(self.replica_backlog.wait()) => Some(Cause::WaitingForReplica),
            _ if waits_for_standby(seen) && (waits(self.standby_backlog.wait()) || is_reconnecting) => {
                Some(Cause::WaitingForStandby)
            }
            _ => None,
        }
    }
}
