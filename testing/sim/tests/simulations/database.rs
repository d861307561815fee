//! Fleets with a replicated database.

use sim::fleet::database::Databases;
use sim::hunt::{Hunt, hunt};
use sim::model::Model;

#[test]
fn a_bounded_hunt_finds_nothing() {
    let job = Hunt { seeds: 0..200, members: None, plan: None, threads: 2, stop_at_first: false };
    let bag = hunt(&Databases, &job, |_| true);
    let found: Vec<_> = bag.catches.values().map(|c| (c.seed, c.plan.name, &c.violation)).collect();
    assert!(found.is_empty(), "{found:#?}");
    assert_eq!(bag.runs(), 200);
}

/// In these, a leader meets an earlier leader's set that was never committed (E151).
#[test]
fn an_abandoned_set_is_not_adopted() {
    for seed in [861, 986, 1838] {
        assert_eq!(
            Databases.run(&Databases.draw(seed, None, None), seed, false).violations,
            [],
            "seed {seed}"
        );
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
