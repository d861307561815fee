//! A member gives up in order: first the lead, then the payload, then its name (E58). Here is decided when that is
//! over; the node and the payload worker carry it out.

use std::time::Duration;

use flagship_k8s_api::Durability;
use flagship_node::{Directive, Snapshot, State, Unfit};
use flagship_types::Role;
use tokio::time::Instant;

use crate::payload::progress::Progress;

/// How long a daemon that was asked to hand over before it ends waits for that: below the 30 s that Kubernetes
/// gives a pod.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(25);
/// A planned stop is hurried when no more time is left than the stop grace, but never earlier than this.
const LATEST_HURRY: Duration = Duration::from_secs(20);
/// After it released the lead, a member stays this long so that a successor hears of it. If it stayed longer, it would
/// claim the lead again.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(3);
/// A member that is to be removed while nobody can say who leads waits this long, then deletes what runs here: it
/// will not be there to lead anyway.
const HOLD_PATIENCE: Duration = Duration::from_secs(60);
/// How long a removal waits for a move of the database.
const PROMOTION_WAIT: Duration = Duration::from_secs(180);
/// How long it waits for the standby to become ready, or to leave the in-sync set.
const STANDBY_WAIT: Duration = Duration::from_secs(30);
/// If both MultiClusters are deleted at once, the leader learns within this time that the other member leaves too.
const JOINT_REMOVAL: Duration = Duration::from_secs(3);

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
    hurried: bool,
}

impl Departure {
    pub(crate) fn new(why: Why, role: Role, now: Instant) -> Self {
        let was_leader = matches!(role, Role::Leader | Role::Stopping);
        Self { why, since: now, was_leader, meets_heirs: false, stopped_at: None, hurried: false }
    }

    /// Of a daemon that ends and whose payload was stopped already: all that is left is to say so.
    pub(crate) fn of_stopped(now: Instant) -> Self {
        Self { meets_heirs: true, ..Self::new(Why::Shutdown, Role::Stopping, now) }
    }

    /// Whether the planned stop has to end the payload at once from now on. In mode Quorum it has to when no more than
    /// the stop grace is left until the daemon ends: nobody renews the lease after that (E57). True only once.
    pub(crate) fn has_to_hurry(&mut self, snapshot: &Snapshot, now: Instant) -> bool {
        let is_stopping = matches!(snapshot.directive, Directive::Stop { .. });
        let left = HANDOVER_TIMEOUT.saturating_sub(now.duration_since(self.since));
        let has_to = self.why == Why::Shutdown
            && snapshot.quorum
            && is_stopping
            && left <= snapshot.stop_grace.min(LATEST_HURRY);
        has_to && !std::mem::replace(&mut self.hurried, true)
    }

    /// Whether the node may end now.
    pub(crate) fn is_over(&mut self, snapshot: &Snapshot, progress: &Progress, now: Instant) -> bool {
        let waited = now.duration_since(self.since);
        let leads = matches!(snapshot.role, Role::Leader | Role::Stopping);
        let clean =
            snapshot.directive == Directive::Absent && progress.settled && progress.inventory.is_empty();
        if leads || !clean {
            return match self.why {
                Why::Shutdown => waited >= HANDOVER_TIMEOUT,
                Why::Removal | Why::OtherFleet => {
                    snapshot.directive == Directive::Hold && waited >= HOLD_PATIENCE
                }
            };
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

/// Whether a member has to stay for its database, this long after it saw the deletion of its MultiCluster.
pub(crate) fn stays_for_database(snapshot: &Snapshot, progress: &Progress, waited: Duration) -> bool {
    let Some(set) = &snapshot.config.in_sync else { return false };
    // The other copy is being demoted for this one. Neither would be the primary.
    let next = set.successor.as_ref().or(set.token.as_ref().map(|_| &set.primary));
    let owes_promotion = next.is_some_and(|copy| copy.member == snapshot.member);
    // Nobody would remove the synchronous setting when the other copy goes away.
    let has_successor = snapshot.members.iter().any(|other| {
        set.standby.as_ref().is_some_and(|copy| copy.member == other.name)
            && other.linked
            && other.unfit.is_none()
    });
    let may_wait = progress.database.as_ref().is_some_and(|status| {
        status.durability != Durability::Strict && (progress.commits_wait || status.members.is_empty())
    });
    let could_hang = may_wait
        && match snapshot.role {
            Role::Leader => !has_successor || waited < JOINT_REMOVAL,
            Role::Joining => set.primary.member == snapshot.member,
            _ => false,
        };
    (owes_promotion && waited < PROMOTION_WAIT) || (could_hang && waited < STANDBY_WAIT)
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
        let stop = Directive::Stop { term: Term(7), reason: flagship_node::ResignReason::Operator };
        let mut stopping = Snapshot { role: Role::Stopping, directive: stop, ..snapshot() };
        let late = now + HANDOVER_TIMEOUT - stopping.stop_grace;
        let mut departure = Departure::new(Why::Shutdown, Role::Leader, now);
        assert!(!departure.has_to_hurry(&stopping, late), "in Availability it may run on");
        stopping.quorum = true;
        assert!(
            !departure.has_to_hurry(&stopping, late - Duration::from_millis(1)),
            "its pods have their time"
        );
        assert!(!departure.has_to_hurry(&Snapshot { config: stopping.config.clone(), ..standby() }, late));
        assert!(departure.has_to_hurry(&stopping, late));
        assert!(!departure.has_to_hurry(&stopping, late), "it was told");
        stopping.stop_grace = Duration::from_secs(3600);
        let mut removal = Departure::new(Why::Removal, Role::Leader, now);
        assert!(!removal.has_to_hurry(&stopping, late), "the daemon stays");
        let mut patient = Departure::new(Why::Shutdown, Role::Leader, now);
        assert!(!patient.has_to_hurry(&stopping, now), "not before it has begun");
    }

    #[test]
    fn a_removal_waits_for_a_move_of_the_database_but_not_for_ever() {
        let mut snapshot = standby();
        let copy = |member| flagship_types::DatabaseCopy { member, id: 1 };
        let mut set = flagship_types::InSyncSet::new(
            copy("other".parse().unwrap()),
            Some(copy(snapshot.member.clone())),
        );
        snapshot.config.in_sync = Some(Box::new(set.clone()));
        assert!(!stays_for_database(&snapshot, &done(), Duration::ZERO));
        set.successor.clone_from(&set.standby);
        snapshot.config.in_sync = Some(Box::new(set));
        assert!(stays_for_database(&snapshot, &done(), Duration::ZERO));
        assert!(!stays_for_database(&snapshot, &done(), PROMOTION_WAIT));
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

    #[test]
    fn a_leader_without_a_successor_stays_until_commits_no_longer_wait() {
        let copy = |member: &str| flagship_types::DatabaseCopy { member: member.parse().unwrap(), id: 1 };
        let mut snapshot =
            Snapshot { role: Role::Leader, members: vec![peer("sheffield", State::Alive)], ..standby() };
        let set = flagship_types::InSyncSet::new(copy("newyork"), Some(copy("sheffield")));
        snapshot.config.in_sync = Some(Box::new(set));
        let stays = |snapshot: &Snapshot, commits_wait, age| {
            let status = flagship_k8s_api::internal::DatabaseStatus {
                members: vec![Default::default()],
                ..Default::default()
            };
            let progress = Progress { database: Some(Box::new(status)), commits_wait, ..done() };
            stays_for_database(snapshot, &progress, age)
        };
        assert!(stays(&snapshot, true, Duration::ZERO) && !stays(&snapshot, true, JOINT_REMOVAL));
        assert!(stays(&Snapshot { role: Role::Joining, ..snapshot.clone() }, true, JOINT_REMOVAL));
        snapshot.members[0].unfit = Some(Unfit::NoCandidate);
        assert!(stays(&snapshot, true, JOINT_REMOVAL));
        assert!(!stays(&snapshot, false, Duration::ZERO));
        assert!(!stays(&snapshot, true, STANDBY_WAIT * 2));
    }
}
