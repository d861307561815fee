//! Single decisions in states that the simulator rarely reaches.

use flagship_database::{Action, Coordinator, Observation, Policy, Probe, Settings};
use flagship_types::{DatabaseCopy, DatabaseDuty, DatabaseView, InSyncSet, Instant};

/// The first step of a new process whose running primary is alone in the stored set.
fn first_step(duty: DatabaseDuty, wait: bool, has_standby_left: bool) -> Option<Action> {
    let own = DatabaseCopy { member: "a".parse().expect("a valid name"), id: 1 };
    let (mut view, mut seen, mut policy) =
        (DatabaseView::default(), Observation::default(), Policy::default());
    (view.duty, view.has_standby_left) = (duty, has_standby_left);
    view.in_sync = Some(InSyncSet::new(own.clone(), None));
    (seen.id, seen.writes, seen.probe) = (1, 1, Probe::Primary(None));
    seen.settings = Settings { primary: true, wait, ..Settings::default() };
    policy.may_demote = true;
    Coordinator::new(own.member).step(&view, &seen, policy, Instant::default())
}

#[test]
fn a_former_leader_halts_its_primary_unless_the_standbys_removal_was_committed() {
    assert!(matches!(first_step(DatabaseDuty::Follow, true, false), Some(Action::Halt(_))));
    assert_eq!(first_step(DatabaseDuty::Follow, false, false), None);
}

#[test]
fn a_primary_is_not_demoted_for_a_member_that_has_left() {
    assert!(matches!(first_step(DatabaseDuty::Demote, false, false), Some(Action::Patch(_))));
    assert_eq!(first_step(DatabaseDuty::Demote, false, true), None);
}
