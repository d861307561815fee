//! Fleets with a replicated database.

use flagship_node::{ElectionInput, Order, ResignReason};
use flagship_types::Durability::{Asynchronous, Strict, Synchronous};
use flagship_types::{Durability, Failback, FleetConfig, Mode, Pause, Term};
use sim::fleet::database::DatabaseFault::{
    CrashLoop, Disconnected, Down, LaggingReplicaPromoted, LocalFailover, Rebuilt, Released, RolledBack,
    SlowReplication,
};
use sim::fleet::database::{DatabaseFault, Databases, Setup};
use sim::fleet::fault::{Back, Fault, Network, Plan, Timed};
use sim::fleet::{Act, HostSpec, Record, World, secs};
use sim::hunt::{Hunt, hunt};
use sim::model::Model;

const A: usize = 0;
const B: usize = 1;
const WITNESS: usize = 2;
const DEFAULT: (Mode, Durability) = (Mode::Quorum, Synchronous);

/// A fleet that A leads. Each fault has its start and its duration in seconds, counted from the return.
fn fleet((mode, durability): (Mode, Durability), faults: &[(f64, f64, Fault)]) -> World {
    let mut hosts = vec![
        HostSpec::new("a", 2, true, &[]),
        HostSpec::new("b", 1, false, &["a"]),
        HostSpec { witness: true, ..HostSpec::new("c", 0, false, &["a", "b"]) },
    ];
    let voters = hosts.iter().map(HostSpec::member).filter(|_| mode == Mode::Quorum).collect();
    let config = FleetConfig { mode, voters, failback: Failback::Manual, ..FleetConfig::default() };
    for host in &mut hosts {
        host.config = config.clone();
    }
    let network = Network { one_way: secs(0.02), jitter: secs(0.005), lost_per_mille: 0 };
    let faults =
        faults.iter().cloned().map(|(at, lasts, fault)| Timed { at: secs(at), lasts: secs(lasts), fault });
    let mut plan = Plan::new("scenario", hosts, network, faults.collect());
    plan.database = Some(Setup { durability, old_witness: false, empty: true, auto_rewind: true });
    let record = Record { timeline: true, ..Record::default() };
    let mut world = World::of(&plan, 1, record);
    (A..=WITNESS).for_each(|host| world.start(host));
    await_primary(&mut world, A);
    world.run(secs(10.0));
    world.begin_plan();
    world
}

fn await_primary(world: &mut World, host: usize) {
    world.run_until("one primary, with its payload and its standby", secs(90.0), |world| {
        world.takes_writes(host) && world.holders() == [host] && world.is_database_in_sync()
    });
    assert_eq!(world.violations(), [], "{}", world.report());
}

fn commits(world: &World, host: usize) -> bool {
    world.last_commit().is_some_and(|(by, age)| by == host && age < secs(1.0))
}

fn restart(host: usize) -> Fault {
    Fault::Crash { host, reset: true, back: Some(Back::Whole) }
}

fn copy(host: usize, what: DatabaseFault) -> Fault {
    Fault::Database { host, what }
}

#[test]
fn a_bounded_hunt_finds_nothing() {
    let job = Hunt { seeds: 0..200, members: None, plan: None, threads: 2, stop_at_first: false };
    let bag = hunt(&Databases, &job, |_| true);
    let found: Vec<_> = bag.catches.values().map(|c| (c.seed, c.plan.name, &c.violation)).collect();
    assert!(found.is_empty(), "{found:#?}");
    assert_eq!(bag.runs(), 200);
}

#[test]
fn a_blip_or_a_daemon_restart_halts_nothing_and_keeps_the_set() {
    for host in A..=WITNESS {
        for (lasts, fault) in
            [(4.0, Fault::Split { side: vec![host] }), (2.0, restart(host)), (20.0, Fault::ApiDown { host })]
        {
            let mut world = fleet(DEFAULT, &[(0.0, lasts, fault)]);
            let set = world.stored_set(A).cloned();
            for _ in 0..400 {
                world.run(secs(0.1));
                assert!(world.takes_writes(A) && world.stored_set(A) == set.as_ref(), "{}", world.report());
            }
            await_primary(&mut world, A);
        }
    }
}

#[test]
fn a_restart_of_the_primary_moves_nothing_and_keeps_the_set() {
    for lasts in [1.0, 8.0, 35.0] {
        let restarts: Vec<_> =
            (0..5).map(|round| (f64::from(round) * (lasts + 20.0), lasts, copy(A, Down))).collect();
        let mut world = fleet(DEFAULT, &restarts);
        let set = world.stored_set(A).cloned();
        for _ in 0..300 {
            world.run(secs(1.0));
            assert!(world.leaders() == [A] && world.stored_set(A) == set.as_ref(), "{}", world.report());
        }
        await_primary(&mut world, A);
    }
}

#[test]
fn a_failed_primary_hands_over_and_so_does_its_successor_soon_after() {
    for what in [Down, CrashLoop] {
        let mut world = fleet(DEFAULT, &[(0.0, 80.0, copy(A, what)), (180.0, 900.0, copy(B, what))]);
        world.run(secs(30.0));
        assert_eq!(world.leaders(), [A]);
        world.run_until("B commits", secs(45.0), |world| commits(world, B));
        await_primary(&mut world, B);
        assert_eq!(world.machine(A).unwrap().election().lapse(), None, "A is a failover target again");
        world.run_until("B fails", secs(180.0), |world| !world.takes_writes(B));
        world.run_until("A commits", secs(75.0), |world| commits(world, A));
        assert_eq!(world.violations(), [], "{}", world.report());
    }
}

#[test]
fn a_paused_fleet_keeps_a_primary_that_is_down() {
    let mut world = fleet(DEFAULT, &[(2.0, 70.0, copy(A, Down))]);
    world.with_machine(A, |machine, now| {
        machine.order(Order::Pause(Some(Pause { since_ms: 0, reason: "restore".into() })), now).unwrap();
    });
    world.run(secs(72.0));
    assert_eq!(world.leaders(), [A]);
    await_primary(&mut world, A);
}

#[test]
fn a_slow_standby_leaves_the_set_once_and_returns_when_it_has_kept_up() {
    let mut world = fleet(DEFAULT, &[(0.0, 120.0, copy(B, SlowReplication))]);
    let is_alone = |world: &World| world.stored_set(A).is_some_and(|set| set.standby.is_none());
    world.run(secs(10.0));
    assert!(!is_alone(&world));
    world.run_until("B leaves", secs(8.0), is_alone);
    for _ in 0..125 {
        world.run(secs(1.0));
        assert!(is_alone(&world), "{}", world.report());
    }
    await_primary(&mut world, A);
}

#[test]
fn a_standby_that_is_ahead_takes_over_and_nothing_is_rewound_automatically() {
    for what in [RolledBack, LaggingReplicaPromoted] {
        // A daemon that restarts has only the standby's report to go by.
        for daemon in [None, Some((1.0, 2.0, restart(A)))] {
            let faults: Vec<_> = [(0.0, 8.0, copy(A, what))].into_iter().chain(daemon).collect();
            let mut world = fleet(DEFAULT, &faults);
            world.run(secs(8.0));
            world.run_until("B commits", secs(45.0), |world| commits(world, B));
            await_primary(&mut world, B);
            assert_eq!(world.automatic_rewinds(), 0);
        }
    }
}

#[test]
fn a_primary_that_has_lost_commits_waits_for_an_unreachable_standby() {
    let faults = [(0.0, 3.0, copy(A, RolledBack)), (0.5, 100.0, copy(B, Down)), (0.5, 100.0, restart(B))];
    let mut world = fleet(DEFAULT, &faults);
    world.run(secs(100.0));
    assert!(world.last_commit().is_some_and(|(_, age)| age > secs(99.0)), "{}", world.report());
    await_primary(&mut world, B);
}

/// The promoted replica lags by less than a probe sees, and the standby is down before the logs can be compared.
#[test]
fn a_local_failover_waits_for_a_standby_that_cannot_be_compared() {
    let plan = Databases.draw(1857, Some("lost-log"), None);
    assert_eq!(Databases.run(&plan, 1857, false).violations, []);
}

#[test]
fn the_old_primary_is_rewound_after_a_cut_but_not_after_force_lead() {
    let mut world = fleet(DEFAULT, &[(0.0, 40.0, Fault::Split { side: vec![A] })]);
    world.run(secs(40.0));
    await_primary(&mut world, B);
    assert_eq!(world.automatic_rewinds(), 1, "{}", world.report());

    // B is in sync here too, but without a majority only force-lead promotes it.
    let lost = [(0.0, 60.0, Fault::Split { side: vec![A] }), (0.0, 60.0, restart(WITNESS))];
    let mut world = fleet(DEFAULT, &lost);
    world.run(secs(30.0));
    let stopped = vec![world.stored_set(B).unwrap().primary.member.clone()];
    world.with_machine(B, |machine, now| {
        machine.order(Order::ForceLead { above: Term(10), stopped }, now).unwrap();
    });
    world.run_until("B commits", secs(60.0), |world| commits(world, B));
    world.run_until("the administrator rewinds A", secs(150.0), World::is_database_in_sync);
    assert_eq!(world.automatic_rewinds(), 0, "{}", world.report());
}

#[test]
fn a_switchover_finishes_whenever_a_daemon_is_killed() {
    for setup in
        [DEFAULT, (Mode::Quorum, Strict), (Mode::Quorum, Asynchronous), (Mode::Availability, Asynchronous)]
    {
        for (host, step) in (0..16).flat_map(|step| [(A, step), (B, step)]) {
            let at = 0.2 + 0.5 * f64::from(step);
            let mut world =
                fleet(setup, &[(0.0, 0.0, Fault::Switchover { to: Some(B) }), (at, 2.0, restart(host))]);
            world.run(secs(at + 2.0));
            await_primary(&mut world, B);
        }
    }
}

#[test]
fn an_asynchronous_move_survives_a_local_failover_at_the_successor() {
    let faults = [(0.0, 0.0, Fault::Switchover { to: Some(B) }), (1.0, 0.0, copy(B, LocalFailover))];
    await_primary(&mut fleet((Mode::Availability, Asynchronous), &faults), B);
}

#[test]
fn a_demoted_primary_takes_the_lead_back_from_a_rebuilt_successor() {
    let faults = [(0.0, 0.0, copy(B, Rebuilt)), (0.001, 0.0, Fault::Switchover { to: Some(B) })];
    let mut world = fleet((Mode::Availability, Asynchronous), &faults);
    world.run_until("A is demoted", secs(20.0), |world| !world.takes_writes(A));
    await_primary(&mut world, A);
}

#[test]
fn only_force_lead_promotes_a_stale_standby_and_it_loses_commits() {
    for stale in [(0.0, 20.0, copy(B, Disconnected)), (20.1, 0.0, copy(B, LocalFailover))] {
        let mut world = fleet(DEFAULT, &[(20.0, 900.0, copy(A, Down)), (20.0, 900.0, restart(A)), stale]);
        world.run(secs(120.0));
        assert!(world.leaders().is_empty() && !world.takes_writes(B), "{}", world.report());
        assert_eq!(world.violations(), []);

        let stopped = vec![world.stored_set(B).unwrap().primary.member.clone()];
        world.with_machine(B, |machine, now| {
            machine.order(Order::ForceLead { above: Term(10), stopped }, now).unwrap();
        });
        world.run_until("B commits", secs(60.0), |world| commits(world, B));
        let set = world.stored_set(B).unwrap();
        assert_eq!((set.primary.member.as_str(), &set.standby), ("b", &None));
        assert!(world.violations().iter().any(|found| found.invariant == 18));
    }
}

#[test]
fn removing_the_last_leader_leaves_its_primary_running() {
    let mut world = fleet(DEFAULT, &[(0.0, 900.0, copy(B, Down)), (0.0, 900.0, restart(B))]);
    world.run(secs(20.0));
    world.with_machine(A, |machine, now| machine.tell(ElectionInput::Retire(ResignReason::Removal), now));
    for _ in 0..30 {
        world.run(secs(1.0));
        assert!(commits(&world, A), "{}", world.report());
    }
    assert!(world.holders().is_empty() && world.leaders().is_empty());
}

#[test]
fn a_member_without_a_record_that_stopped_its_payload_regains_its_vote() {
    let blank = Fault::Crash { host: A, reset: true, back: Some(Back::Blank) };
    let mut world = fleet(
        DEFAULT,
        &[(0.0, 40.0, restart(WITNESS)), (0.0, 1.0, blank), (0.0, 0.0, copy(B, LocalFailover))],
    );
    world.run_until("the payload stops", secs(39.0), |world| world.holders().is_empty());
    await_primary(&mut world, A);
}

#[test]
fn a_release_finishes_although_the_leader_is_cut_off_before_it_tells_anyone() {
    let mut world = fleet(DEFAULT, &[(0.0, 0.0, copy(A, Released)), (0.0, 0.0, copy(B, Released))]);
    world.run_until("A removes the set", secs(20.0), |world| {
        world.machine(A).unwrap().election().config().in_sync.is_none()
    });
    world.act(&Act::Cut(A, B));
    world.act(&Act::Cut(A, WITNESS));
    world.run(secs(30.0));
    assert!(world.stored_set(B).is_some() && world.leaders().is_empty(), "{}", world.report());
    world.act(&Act::Heal(A, B));
    world.act(&Act::Heal(A, WITNESS));
    await_primary(&mut world, A);
}

/// An admission's patch is under way (83), the leader's copy is stale (688), an older witness hid the set (1153).
#[test]
fn a_release_leaves_a_working_primary() {
    for seed in [83, 688, 1153] {
        let plan = Databases.draw(seed, Some("release"), None);
        assert_eq!(Databases.run(&plan, seed, false).violations, [], "seed {seed}");
    }
}

#[cfg(feature = "planted-bugs")]
#[test]
fn planted_bugs_are_caught() {
    use sim::bugs::{Buggy, catch};

    let missed: Vec<_> =
        Databases::PLANTED.iter().filter(|planted| catch(&Databases, planted, 0..600).is_none()).collect();
    assert!(missed.is_empty(), "{missed:?}");
}
