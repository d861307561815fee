//! A member gives up in order: first the lead, then the payload, then its name (E58). Here is decided when that is
//! over; the node and the payload worker carry it out.

use std::time::Duration;

use flagship_node::{Directive, ResignReason, Snapshot, State, Unfit};
use flagship_types::Role;
use tokio::time::Instant;

use crate::member::database::{self, Handover};
use crate::payload::progress::Progress;

/// How long a daemon that was asked to hand over before it ends waits for that: below the 30 s that Kubernetes
/// gives a pod.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(25);
/// A planned stop is hurried when no more time is left than the stop grace, but never earlier than this.
const EARLIEST_HURRY: Duration = Duration::from_secs(5);
/// How long it waits for a demotion that has begun, after which there is little left to do.
const DEMOTION_TIMEOUT: Duration = Duration::from_secs(28);
/// A demotion that began later might not finish in that time.
const LATEST_DEMOTION: Duration = Duration::from_secs(18);
/// After it released the lead, a member stays this long so that a successor hears of it. If it stayed longer, it would
/// claim the lead again.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(3);
/// A member that is to be removed while nobody can say who leads waits this long, then deletes what runs here: it
/// will not be there to lead anyway.
const HOLD_PATIENCE: Duration = Duration::from_secs(60);

/// Why a member gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Why {
    /// Its object is being deleted.
    Removal,
    /// Its callsign was edited.
    OtherFleet,
    /// The daemon ends, and was configured to hand over first or must not leave its payload running.
    Shutdown,
}

/// A membership that is being given up.
#[derive(Debug)]
pub(crate) struct Departure {
    pub why: Why,
    since: Instant,
    was_leader: bool,
    /// Its node has only just joined: there are no links to the others yet.
    meets_heirs: bool,
    stopped_at: Option<Instant>,
    hurried: Option<ResignReason>,
    pub has_standby_replica: bool,
}

impl Departure {
    pub(crate) fn new(why: Why, role: Role, now: Instant) -> Self {
        let was_leader = matches!(role, Role::Leader | Role::Stopping);
        Self {
            why,
            since: now,
            was_leader,
            meets_heirs: false,
            stopped_at: None,
            hurried: None,
            has_standby_replica: false,
        }
    }

    /// Of a daemon that ends and whose payload was stopped already: all that is left is to say so.
    pub(crate) fn of_stopped(now: Instant) -> Self {
        Self { meets_heirs: true, ..Self::new(Why::Shutdown, Role::Stopping, now) }
    }

    /// The reason with which the planned stop has to end the payload at once from now on; each is returned only once. In
    /// mode Quorum it has to when no more than the stop grace is left until the daemon ends: nobody renews the lease after
    /// that (E57).
    pub(crate) fn hurry(
        &mut self,
        snapshot: &Snapshot,
        progress: &Progress,
        now: Instant,
    ) -> Option<ResignReason> {
        if self.why != Why::Shutdown
            || !snapshot.quorum
            || !matches!(snapshot.directive, Directive::Stop { .. })
        {
            return None;
        }
        let waited = now.duration_since(self.since);
        let is_due = |end: Duration| waited >= end.saturating_sub(snapshot.stop_grace).max(EARLIEST_HURRY);
        let reason = match database::handover(snapshot, progress) {
            None => is_due(HANDOVER_TIMEOUT).then_some(ResignReason::LeaseLost),
            Some(Handover::Demoting) => None,
            Some(Handover::StoppingPayload) if waited >= LATEST_DEMOTION => Some(ResignReason::LeaseLost),
            // As fast as a lost lease, which would halt the primary instead of demoting it.
            Some(Handover::StoppingPayload) => is_due(LATEST_DEMOTION).then_some(ResignReason::Unfinished),
        }?;
        (self.hurried.replace(reason) != Some(reason)).then_some(reason)
    }

    /// Whether a shutdown has used up its time.
    fn is_late(&self, snapshot: &Snapshot, progress: &Progress, waited: Duration) -> bool {
        match database::handover(snapshot, progress) {
            Some(Handover::Demoting) => waited >= DEMOTION_TIMEOUT,
            // The primary keeps running, and the next process continues the move.
            Some(Handover::StoppingPayload) if !snapshot.quorum || self.has_standby_replica => {
                waited >= LATEST_DEMOTION
            }
            _ => waited >= HANDOVER_TIMEOUT,
        }
    }

    /// Whether it retired as a standby, for the removal of its MultiCluster.
    pub(crate) fn removes_standby(&self) -> bool {
        self.why == Why::Removal && !self.was_leader
    }

    /// Whether the node may end now.
    pub(crate) fn is_over(&mut self, snapshot: &Snapshot, progress: &Progress, now: Instant) -> bool {
        let waited = now.duration_since(self.since);
        let leads = matches!(snapshot.role, Role::Leader | Role::Stopping);
        let clean =
            snapshot.directive == Directive::Absent && progress.settled && progress.inventory.is_empty();
        if leads || !clean {
            return match self.why {
                Why::Shutdown => self.is_late(snapshot, progress, waited),
                Why::Removal | Why::OtherFleet => {
                    snapshot.directive == Directive::Hold && waited >= HOLD_PATIENCE
                }
            };
        }
        if self.removes_standby() && database::may_be_successor(snapshot, progress, waited) {
            return false;
        }
        let stopped_at = *self.stopped_at.get_or_insert(now);
        !self.was_leader
            || !(self.meets_heirs || has_heirs(snapshot))
            || snapshot.leader.as_ref().is_some_and(|leader| *leader != snapshot.member)
            || now.duration_since(stopped_at) >= SUCCESSOR_WAIT
    }
}

fn has_heirs(snapshot: &Snapshot) -> bool {
    snapshot
        .members
        .iter()
        .any(|member| member.name != snapshot.member && member.linked && member.state == State::Alive)
}

/// Whether somebody could take over right now.
pub(crate) fn can_hand_over(snapshot: &Snapshot) -> bool {
    let fit = |member: &flagship_node::MemberSnapshot| {
        member.health.is_fit() && !matches!(member.unfit, Some(Unfit::NotInSync | Unfit::DatabaseNotReady))
    };
    let heirs = snapshot.members.iter().filter(|member| member.name != snapshot.member);
    heirs.into_iter().any(|member| member.linked && member.state == State::Alive && fit(member))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{peer, snapshot};
    use flagship_types::Term;

    fn done() -> Progress {
        Progress { settled: true, ..Default::default() }
    }

    fn hurries(departure: &mut Departure, snapshot: &Snapshot, now: Instant) -> bool {
        departure.hurry(snapshot, &done(), now).is_some()
    }

    fn standby() -> Snapshot {
        Snapshot { role: Role::Standby, directive: Directive::Absent, leader: None, ..snapshot() }
    }

    #[tokio::test(start_paused = true)]
    async fn a_standby_leaves_at_once() {
        let now = Instant::now();
        let mut departure = Departure::new(Why::Removal, Role::Standby, now);
        assert!(departure.is_over(&standby(), &done(), now));
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_stays_until_its_payload_is_gone_and_somebody_follows() {
        let now = Instant::now();
        let mut departure = Departure::new(Why::Removal, Role::Leader, now);
        let hour = now + Duration::from_secs(3600);
        assert!(!departure.is_over(&snapshot(), &done(), hour), "it still leads");
        let mut after = standby();
        assert!(
            !departure.is_over(&after, &Progress::default(), hour),
            "its payload is not known to be gone"
        );
        after.members.push(peer("sheffield", State::Alive));
        assert!(!departure.is_over(&after, &done(), hour), "nobody has heard of the release yet");
        assert!(departure.is_over(&after, &done(), hour + SUCCESSOR_WAIT), "nobody wants it");
        after.leader = Some("sheffield".parse().unwrap());
        assert!(departure.is_over(&after, &done(), hour));
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_waits_for_the_unsettled_for_ever() {
        let now = Instant::now();
        let unsettled = Snapshot { role: Role::Joining, directive: Directive::Hold, ..snapshot() };
        let mut removal = Departure::new(Why::Removal, Role::Joining, now);
        assert!(!removal.is_over(&unsettled, &Progress::default(), now));
        assert!(removal.is_over(&unsettled, &Progress::default(), now + HOLD_PATIENCE));
        let mut shutdown = Departure::new(Why::Shutdown, Role::Leader, now);
        assert!(shutdown.is_over(&snapshot(), &Progress::default(), now + HANDOVER_TIMEOUT));
    }

    #[tokio::test(start_paused = true)]
    async fn in_quorum_a_planned_stop_hurries_before_the_daemon_ends() {
        let now = Instant::now();
        let stop = Directive::Stop { term: Term(7), reason: ResignReason::Operator };
        let mut stopping = Snapshot { role: Role::Stopping, directive: stop, ..snapshot() };
        let late = now + HANDOVER_TIMEOUT - stopping.stop_grace;
        let mut departure = Departure::new(Why::Shutdown, Role::Leader, now);
        assert!(!hurries(&mut departure, &stopping, late), "in Availability it may run on");
        stopping.quorum = true;
        assert!(
            !hurries(&mut departure, &stopping, late - Duration::from_millis(1)),
            "its pods have their time"
        );
        assert!(!hurries(&mut departure, &Snapshot { config: stopping.config.clone(), ..standby() }, late));
        assert!(hurries(&mut departure, &stopping, late));
        assert!(!hurries(&mut departure, &stopping, late), "it was told");
        stopping.stop_grace = Duration::from_secs(3600);
        let mut removal = Departure::new(Why::Removal, Role::Leader, now);
        assert!(!hurries(&mut removal, &stopping, late), "the daemon stays");
        let mut patient = Departure::new(Why::Shutdown, Role::Leader, now);
        assert!(!hurries(&mut patient, &stopping, now), "not before it has begun");
    }

    #[test]
    fn an_unfit_standby_is_no_heir() {
        let mut snapshot = snapshot();
        assert!(!can_hand_over(&snapshot));
        let mut other = peer("sheffield", State::Alive);
        other.health = flagship_types::Health {
            api: true,
            payload_valid: false,
            payload_ready: false,
            gates: true,
            failed: false,
        };
        snapshot.members.push(other.clone());
        assert!(!can_hand_over(&snapshot));
        other.health.payload_valid = true;
        snapshot.members.push(other);
        assert!(can_hand_over(&snapshot));
    }
}
