//! What a member's database still needs from it when its daemon shuts down (E57) or its MultiCluster is deleted (E58).

use std::time::Duration;

use flagship_k8s_api::Durability;
use flagship_node::{MemberSnapshot, Snapshot, State};
use flagship_types::{MemberName, Role};

use crate::payload::progress::Progress;

/// How long a removal waits for a move of the database.
const PROMOTION_WAIT: Duration = Duration::from_secs(180);
/// How long it waits for the standby to become ready or to leave the in-sync set, and again for commits to stop waiting.
const STANDBY_WAIT: Duration = Duration::from_secs(30);
/// If both MultiClusters are deleted at once, the leader learns within this time that the other member leaves too.
const JOINT_REMOVAL: Duration = Duration::from_secs(3);
/// A standby that retires learns within this time whether the leader has already begun to step down for it.
const CROSSING: Duration = Duration::from_secs(2);

/// The step of a move whose successor is not in sync. That one can lead only with the token from this member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Handover {
    StoppingPayload,
    Demoting,
}

/// How far this member is in such a move.
pub(crate) fn handover(snapshot: &Snapshot, progress: &Progress) -> Option<Handover> {
    let set = snapshot.config.in_sync.as_ref()?;
    let is_moving = snapshot.role == Role::Stopping
        && set.primary.member == snapshot.member
        && set.standby.is_none()
        && set.successor.as_ref().is_some_and(|copy| copy.member != snapshot.member);
    let step = if progress.inventory.is_empty() { Handover::Demoting } else { Handover::StoppingPayload };
    is_moving.then_some(step)
}

/// Whether a shutdown has to wait for this member's promotion. In Availability the old primary cannot take the lead
/// back (E160).
pub(crate) fn awaits_promotion(snapshot: &Snapshot, progress: &Progress) -> bool {
    let is_announced = other_primary(snapshot, progress).is_some_and(|one| one.role == Some(Role::Stopping));
    !snapshot.quorum && (is_announced || owes_promotion(snapshot, Duration::ZERO))
}

/// Whether the other copy is being demoted for this one, so that neither would be the primary without this member.
/// `waited` counts from the deletion.
pub(crate) fn owes_promotion(snapshot: &Snapshot, waited: Duration) -> bool {
    let Some(set) = &snapshot.config.in_sync else { return false };
    let next = set.successor.as_ref().or(set.token.as_ref().map(|_| &set.primary));
    next.is_some_and(|copy| copy.member == snapshot.member) && waited < PROMOTION_WAIT
}

/// Whether a standby that retired this long ago may still learn that it is the successor.
pub(crate) fn may_be_successor(snapshot: &Snapshot, progress: &Progress, waited: Duration) -> bool {
    match other_primary(snapshot, progress).and_then(|one| one.role) {
        Some(Role::Leader) => waited < CROSSING,
        Some(Role::Stopping) => waited < PROMOTION_WAIT,
        _ => false,
    }
}

/// The reachable member whose primary could move to this member's copy.
fn other_primary<'a>(snapshot: &'a Snapshot, progress: &Progress) -> Option<&'a MemberSnapshot> {
    let primary = &snapshot.config.in_sync.as_ref()?.primary.member;
    let has_standby = progress.database.is_some() && *primary != snapshot.member;
    snapshot.members.iter().find(|one| has_standby && one.name == *primary && one.linked)
}

/// Whether a deleted member may step down.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Leave {
    Now,
    /// Only while that member can take over. Otherwise nobody would remove the synchronous setting.
    For(MemberName),
    NotYet,
}

/// Decides that, this long after the member saw the deletion of its MultiCluster.
pub(crate) fn may_leave(snapshot: &Snapshot, progress: &Progress, waited: Duration) -> Leave {
    let Some(set) = &snapshot.config.in_sync else { return Leave::Now };
    if owes_promotion(snapshot, waited) {
        return Leave::NotYet;
    }
    let may_wait = progress.database.as_ref().is_some_and(|status| {
        status.durability != Durability::Strict && (progress.commits_wait || status.members.is_empty())
    });
    let standby =
        set.standby.as_ref().and_then(|copy| snapshot.members.iter().find(|one| one.name == copy.member));
    let is_standby_gone = set.standby.is_none() || standby.is_some_and(|one| one.state == State::Left);
    // A standby that retired at the last moment needs a few seconds to leave.
    let is_retiring = standby.is_some_and(|one| one.linked && !one.candidate);
    let limit = match (is_standby_gone, is_retiring) {
        (true, _) => STANDBY_WAIT * 2,
        (false, true) => STANDBY_WAIT + JOINT_REMOVAL,
        (false, false) => STANDBY_WAIT,
    };
    match snapshot.role {
        _ if !may_wait || waited >= limit => Leave::Now,
        Role::Leader => standby
            .filter(|one| one.linked && one.unfit.is_none() && waited >= JOINT_REMOVAL)
            .map_or(Leave::NotYet, |one| Leave::For(one.name.clone())),
        Role::Joining if set.primary.member == snapshot.member => Leave::NotYet,
        _ => Leave::Now,
    }
}

#[cfg(test)]
mod tests {
    use flagship_node::{Directive, Unfit};

    use super::*;
    use crate::fixtures::{peer, snapshot};

    fn done() -> Progress {
        Progress { settled: true, ..Default::default() }
    }

    fn standby() -> Snapshot {
        Snapshot { role: Role::Standby, directive: Directive::Absent, leader: None, ..snapshot() }
    }

    fn stays_for_database(snapshot: &Snapshot, progress: &Progress, waited: Duration) -> bool {
        may_leave(snapshot, progress, waited) == Leave::NotYet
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
