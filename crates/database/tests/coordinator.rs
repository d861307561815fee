//! Single decisions in states that the simulator rarely reaches.

use std::time::Duration;

use flagship_database::internal::Cause;
use flagship_database::{Action, Coordinator, Observation, Policy, Probe, Record, Replication, Settings};
use flagship_types::{
    DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, InSyncSet, Instant, LogPosition,
    MoveObstacle,
};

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

/// The leader `a`, whose standby `b` is in sync and streams.
struct Leader {
    coordinator: Coordinator,
    view: DatabaseView,
    seen: Observation,
    now: Instant,
}

impl Leader {
    fn new() -> Self {
        let copy = |member: &str, id| DatabaseCopy { member: member.parse().expect("a valid name"), id };
        let (mut view, mut seen) = (DatabaseView::default(), Observation::default());
        let mut set = InSyncSet::new(copy("a", 1), Some(copy("b", 2)));
        set.identity = 7;
        (view.duty, view.quorum, view.in_sync) = (DatabaseDuty::Lead { is_committed: true }, true, Some(set));
        view.peer = Some((copy("b", 2).member, DatabaseReport::new(2, 2, DatabaseRole::Standby, true)));
        (seen.id, seen.writes, seen.identity, seen.fit, seen.writable) = (1, 1, 7, true, true);
        seen.settings = Settings { primary: true, wait: true, ..Settings::default() };
        let mut leader =
            Self { coordinator: Coordinator::new(copy("a", 1).member), view, seen, now: Instant::default() };
        leader.answer(100, Some(100));
        assert_eq!(leader.run(20), None);
        leader
    }

    fn answer(&mut self, written: u64, flushed: Option<u64>) {
        self.seen.probe =
            Probe::Primary(flushed.map(|flushed| Replication { written, flushed, synchronous: true }));
        self.seen.log = Some(LogPosition::new(1, written));
    }

    /// One step a second, until the first action.
    fn run(&mut self, seconds: u32) -> Option<Action> {
        let mut policy = Policy::default();
        (policy.down_timeout, policy.wall) = (Some(Duration::from_secs(45)), 1);
        (0..seconds).find_map(|_| {
            self.now = self.now + Duration::from_secs(1);
            self.coordinator.step(&self.view, &self.seen, policy, self.now)
        })
    }

    /// Carries out the next action, which must be a patch.
    fn stores_within(&mut self, seconds: u32) -> Record {
        let Some(Action::Patch(settings)) = self.run(seconds) else { panic!("nothing was stored") };
        (self.seen.record, self.seen.settings) =
            (self.coordinator.record(&self.view, &self.seen, settings), settings);
        self.seen.record
    }

    fn report(&self) -> DatabaseReport {
        self.coordinator.report(&self.view, &self.seen)
    }
}

#[test]
fn a_local_replica_that_delays_commits_does_not_cost_the_standby_its_place() {
    let mut leader = Leader::new();
    leader.seen.replica_flushed = Some(0);
    assert!(leader.stores_within(4).excludes_replicas);
    assert_eq!(leader.run(36), None);
    assert_eq!(leader.coordinator.stopped().map(|stopped| stopped.cause), Some(Cause::WaitingForReplica));
    assert!(!leader.report().hands_over);
    assert_eq!(leader.run(8), None);
    assert!(leader.report().hands_over);
}

#[test]
fn local_replicas_are_excluded_until_all_stream_or_the_primary_stops_answering() {
    type Change = fn(&mut Observation);
    let changes: [(Change, u32); 2] =
        [(|seen| seen.healthy = true, 62), (|seen| (seen.probe, seen.log) = (Probe::Unknown, None), 7)];
    for (change, seconds) in changes {
        let mut leader = Leader::new();
        leader.seen.replica_flushed = Some(0);
        assert!(leader.stores_within(4).excludes_replicas);
        // Commits now wait for the other replica.
        leader.seen.replica_flushed = Some(100);
        assert_eq!(leader.run(600), None);
        change(&mut leader.seen);
        assert_eq!(leader.run(seconds - 3), None);
        assert!(!leader.stores_within(3).excludes_replicas);
    }
}

#[test]
fn a_silent_primary_without_a_ready_instance_is_down_even_without_a_standby() {
    let mut leader = Leader::new();
    (leader.view.in_sync.as_mut().unwrap().standby, leader.seen.settings.wait) = (None, false);
    (leader.seen.probe, leader.seen.log, leader.seen.unready) = (Probe::Unknown, None, true);
    leader.run(2);
    assert_eq!(leader.coordinator.stopped().map(|stopped| stopped.cause), Some(Cause::PrimaryDown));
}

#[test]
fn a_standby_that_restarts_while_the_primary_is_down_still_takes_over() {
    let mut leader = Leader::new();
    (leader.seen.probe, leader.seen.log, leader.seen.unready) = (Probe::Unknown, None, true);
    for (role, hands_over) in [(DatabaseRole::Unknown, false), (DatabaseRole::Standby, true)] {
        leader.view.peer.as_mut().unwrap().1.role = role;
        assert_eq!((leader.run(25), leader.report().hands_over), (None, hands_over));
    }
}

#[test]
fn a_restart_is_no_rollback_because_the_standby_reports_an_outdated_timeline() {
    let mut leader = Leader::new();
    leader.seen.log = Some(LogPosition::new(2, 100));
    assert_eq!(leader.run(10), None);
    leader.answer(120, None);
    (leader.seen.session, leader.seen.log) = (1, Some(LogPosition::new(2, 120)));
    leader.view.peer.as_mut().unwrap().1.disconnected_at = Some(LogPosition::new(1, 100));
    assert!(matches!(leader.run(30), Some(Action::Propose(_))) && !leader.report().behind);
}

#[test]
fn a_copy_whose_rewind_may_have_begun_stays_halted_when_auto_rewind_is_off() {
    let mut member = Leader::new();
    member.coordinator = Coordinator::new("a".parse().unwrap());
    let set = member.view.in_sync.as_mut().unwrap();
    (set.primary, set.fork) = (set.standby.take().unwrap(), 50);
    (member.view.duty, member.view.peer.as_mut().unwrap().1.role) =
        (DatabaseDuty::Follow, DatabaseRole::Primary);
    member.seen.settings = Settings { wait: true, halt: true, ..Settings::default() };
    (member.seen.probe, member.seen.log) = (Probe::Stopped { primary: false }, None);
    (member.seen.record.rewindable, member.seen.record.rewinding) = (true, true);
    assert_eq!((member.run(300), member.report().role), (None, DatabaseRole::Unknown));
}

#[test]
fn a_local_failover_gets_more_time_once() {
    let mut leader = Leader::new();
    (leader.seen.probe, leader.seen.log) = (Probe::Down, None);
    for (instance, seconds, hands_over) in [(0, 40, false), (1, 15, false), (2, 7, true)] {
        leader.seen.local_instance = instance;
        assert_eq!((leader.run(seconds), leader.report().hands_over), (None, hands_over), "{instance}");
    }
}

#[test]
fn a_probe_that_is_merely_blocked_moves_nothing() {
    let mut leader = Leader::new();
    (leader.seen.probe, leader.seen.log) = (Probe::Unknown, None);
    assert_eq!(
        (leader.run(300), leader.coordinator.stopped(), leader.report().hands_over),
        (None, None, false)
    );
    // A local replica is down as well.
    (leader.seen.probe, leader.seen.detects_disconnect) = (Probe::Down, true);
    leader.view.peer.as_mut().unwrap().1.promotable = true;
    assert_eq!((leader.run(300), leader.report().hands_over), (None, false));
    leader.seen.probe = Probe::Unknown;
    leader.view.peer.as_mut().unwrap().1.disconnected_at = Some(LogPosition::new(1, 100));
    assert_eq!((leader.run(47), leader.report().hands_over), (None, true));
}

#[test]
fn a_standby_that_is_evicted_without_a_comparison_is_recorded_until_it_can_be_compared() {
    for (standby_end, is_ahead) in [(120, false), (121, true)] {
        let mut leader = Leader::new();
        let mut peer = leader.view.peer.take().unwrap();
        leader.seen.session = 1;
        leader.answer(120, None);
        let Some(Action::Propose(set)) = leader.run(7) else { panic!("the standby was not evicted") };
        leader.view.in_sync = set;
        let Some(Action::Patch(alone)) = leader.run(1) else { panic!("commits still wait") };
        (leader.seen.settings, leader.seen.record) =
            (alone, leader.coordinator.record(&leader.view, &leader.seen, alone));
        assert!(!alone.wait && leader.seen.record.standby_may_be_ahead());

        // By then the primary's log is longer, and its daemon is another process.
        leader.coordinator = Coordinator::new("a".parse().unwrap());
        leader.answer(500, None);
        peer.1.disconnected_at = Some(LogPosition::new(1, standby_end));
        leader.view.peer = Some(peer);
        assert_eq!(leader.run(1), Some(Action::Patch(alone)));
        assert_eq!(
            leader.coordinator.record(&leader.view, &leader.seen, alone).standby_may_be_ahead(),
            is_ahead
        );
        assert!(!leader.report().hands_over);
    }
}

/// Another local instance has become the primary, and the standby has not connected to it.
fn after_a_local_failover() -> Leader {
    let mut leader = Leader::new();
    leader.answer(120, None);
    (leader.seen.local_instance, leader.seen.log) = (1, Some(LogPosition::new(2, 120)));
    assert_eq!(leader.run(1), None);
    leader
}

#[test]
fn after_a_local_failover_the_standby_stays_in_the_set_until_it_is_compared() {
    type Change = fn(&mut Leader);
    let changes: [Change; 3] = [
        |leader| leader.view.peer = None,
        |leader| (leader.seen.probe, leader.seen.log) = (Probe::Unreadable, None),
        |leader| {
            leader.view.peer.as_mut().unwrap().1 = DatabaseReport::new(3, 4, DatabaseRole::Unknown, false);
        },
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut leader = after_a_local_failover();
        change(&mut leader);
        assert_eq!(leader.run(120), None, "change {index}");
    }
}

#[test]
fn waiting_for_a_comparison_is_not_downtime_of_the_primary() {
    let mut leader = after_a_local_failover();
    let peer = leader.view.peer.take();
    assert_eq!(leader.run(120), None);
    (leader.view.peer, leader.seen.probe, leader.seen.log) = (peer, Probe::Down, None);
    assert_eq!((leader.run(5), leader.report().hands_over), (None, false));
}

#[test]
fn a_leader_whose_object_was_deleted_hands_over_only_to_a_standby_in_the_set() {
    for is_in_set in [true, false] {
        let mut leader = Leader::new();
        leader.view.in_sync.as_mut().unwrap().standby.take_if(|_| !is_in_set);
        leader.seen = Observation::default();
        leader.seen.probe = Probe::Missing;
        assert_eq!((leader.run(14), leader.report().hands_over), (None, false));
        let left = leader.coordinator.stopped().and_then(|stopped| stopped.failover_in);
        assert_eq!(left, is_in_set.then_some(Duration::from_secs(2)));
        assert_eq!((leader.run(4), leader.report().hands_over), (None, is_in_set));
    }
}

#[test]
fn a_halt_is_repeated_until_its_pod_deletion_has_succeeded() {
    let mut leader = Leader::new();
    leader.view.duty = DatabaseDuty::Halt;
    let halt = leader.run(1).unwrap();
    (leader.seen.settings.halt, leader.seen.probe) = (true, Probe::Unknown);
    for (succeeded, next) in [(false, Some(halt.clone())), (true, None)] {
        leader.coordinator.finished(&halt, succeeded);
        assert_eq!(leader.run(1), next);
    }
}

#[test]
fn a_standby_says_why_it_cannot_be_promoted_promptly_and_stays_promotable() {
    type Change = fn(&mut Observation);
    let cases: [(Change, _); 4] = [
        (|_| {}, None),
        (|seen| seen.replay_paused = true, Some(MoveObstacle::ReplayPaused)),
        (|seen| seen.limits[1] = 63, Some(MoveObstacle::ParametersTooLow)),
        (|seen| seen.replayed = Some(99), Some(MoveObstacle::ReplayBehind)),
    ];
    for (change, obstacle) in cases {
        let mut member = Leader::new();
        let primary = &mut member.view.peer.as_mut().unwrap().1;
        (primary.role, primary.limits[1]) = (DatabaseRole::Primary, 64);
        (member.view.duty, member.view.in_sync, member.seen.settings.primary) =
            (DatabaseDuty::Follow, None, false);
        (member.seen.probe, member.seen.replayed, member.seen.limits[1]) =
            (Probe::Standby { position: 100 }, Some(100), 64);
        change(&mut member.seen);
        assert_eq!(
            (member.run(12), member.report().obstacle, member.report().promotable),
            (None, obstacle, true)
        );
    }
}

#[test]
fn a_promotion_is_not_over_before_its_restart() {
    let mut leader = Leader::new();
    leader.seen.settings.primary = false;
    leader.run(1);
    leader.seen.settings.primary = true;
    let stopped = Probe::Stopped { primary: true };
    let running = leader.seen.probe;
    for (probe, is_pending, seconds, is_expected) in [
        (running, false, 5, true),
        (running, true, 20, true),
        (stopped, false, 3, true),
        (running, false, 1, false),
    ] {
        (leader.seen.probe, leader.seen.restart_pending) = (probe, is_pending);
        leader.run(seconds);
        assert_eq!(
            leader.coordinator.is_restart_expected(&leader.seen),
            is_expected,
            "{probe:?} {is_pending}"
        );
    }
}

#[test]
fn a_recommended_setting_blocks_only_the_adoption() {
    let mut leader = Leader::new();
    leader.seen.lacks_recommended = true;
    assert!(leader.run(5).is_none() && leader.report().ready);
    (leader.view.in_sync, leader.seen.adoptable) = (None, true);
    assert_eq!(leader.run(5), None);
    leader.seen.lacks_recommended = false;
    assert!(matches!(leader.run(1), Some(Action::Propose(Some(_)))));
}
