//! Automatic moves wait for a fresh preflight; failovers do not.

use flagship_election::{Event, Input, NoSwitchover, PreflightEvent, PreflightInput, ResignReason, Waiting};
use flagship_types::Rank;

use crate::fleet::pair::{created, settled};
use crate::fleet::{Fleet, ms, name, secs};

/// sheffield leads, and both members run preflights.
fn pair() -> Fleet {
    let mut f = crate::fleet::pair::pair();
    for node in ["newyork", "sheffield"] {
        f.change_spec(node, |s| s.promote_timeout = Some(secs(20)));
        f.input(&name(node), Input::Preflight(PreflightInput::Enable));
    }
    f
}

/// Runs until preflight `id` is needed, and returns its successor.
fn needed(f: &mut Fleet, id: u64) -> String {
    let find = |f: &Fleet| {
        f.events.iter().find_map(|(_, _, event)| match event {
            Event::Preflight(PreflightEvent::Needed { id: of, to, .. }) if *of == id => Some(to.to_string()),
            _ => None,
        })
    };
    f.until(secs(60), "a preflight is needed", |f| find(f).is_some());
    find(f).unwrap()
}

fn finish(f: &mut Fleet, id: u64, refusal: Option<&str>) {
    f.input(
        &name("sheffield"),
        Input::Preflight(PreflightInput::Done { id, refusal: refusal.map(Into::into) }),
    );
}

#[test]
fn every_automatic_move_waits_until_its_latest_preflight_passes() {
    let causes: [fn(&mut Fleet); 3] = [
        |f| f.change_spec("newyork", |s| s.rank = Rank(99)),
        |f| f.break_pods("sheffield", true),
        |f| f.change_spec("sheffield", |s| s.candidate = false),
    ];
    for cause in causes {
        let mut f = pair();
        let before = created(&f);
        cause(&mut f);
        needed(&mut f, 1);
        finish(&mut f, 1, Some("no node"));
        // The second one gets lost, and its result arrives too late.
        needed(&mut f, 3);
        finish(&mut f, 2, None);
        f.run(secs(10));
        assert_eq!((f.running(), created(&f)), (vec!["sheffield"], before));
        finish(&mut f, 3, None);
        f.run(secs(10));
        settled(&mut f, "newyork");
    }
}

#[test]
fn a_payload_that_recovers_during_the_preflight_stays_and_the_pass_is_not_reused() {
    for requested in [false, true] {
        let mut f = pair();
        let before = created(&f);
        f.break_pods("sheffield", true);
        if requested {
            f.input(&name("sheffield"), Input::Switchover { to: None, reason: ResignReason::Unhealthy });
        }
        needed(&mut f, 1);
        f.break_pods("sheffield", false);
        f.run(secs(5));
        finish(&mut f, 1, None);
        f.break_pods("sheffield", true);
        needed(&mut f, 2);
        assert_eq!((f.running(), created(&f)), (vec!["sheffield"], before));
    }
}

#[test]
fn the_next_best_member_is_tried_and_the_refusal_is_shown() {
    let mut f = pair();
    f.add("paris", Fleet::spec(1, false));
    f.run(secs(10));
    f.break_pods("sheffield", true);
    for (id, to) in [(1, "newyork"), (2, "paris"), (3, "newyork")] {
        assert_eq!(needed(&mut f, id), to);
        finish(&mut f, id, Some("no node"));
        f.run(ms(100));
    }
    let waiting = f.nodes[&name("sheffield")].core.as_ref().unwrap().waiting_for(f.now);
    assert_eq!(waiting, Some(Waiting::Unready(NoSwitchover::Preflight("no node".into()))));
    // Slower than the backoff of the better member.
    f.run(secs(20));
    finish(&mut f, 4, None);
    f.until(secs(10), "paris takes over", |f| f.running() == ["paris"]);
}

#[test]
fn a_postponed_failback_comes_up_again_without_backoff_and_blocks_no_other_move() {
    let mut f = pair();
    let before = created(&f);
    let postpone = |f: &mut Fleet, id| {
        f.input(&name("sheffield"), Input::Preflight(PreflightInput::Postponed { id }));
    };
    f.change_spec("newyork", |s| s.rank = Rank(99));
    needed(&mut f, 1);
    let began = f.now;
    for id in 1..10 {
        postpone(&mut f, id);
        needed(&mut f, id + 1);
    }
    assert!(f.now.since(began) < secs(10));
    assert_eq!((f.running(), created(&f)), (vec!["sheffield"], before));
    postpone(&mut f, 10);
    f.change_spec("sheffield", |s| s.candidate = false);
    needed(&mut f, 11);
    // A late answer to an earlier event cancels nothing.
    postpone(&mut f, 10);
    finish(&mut f, 11, None);
    f.run(secs(10));
    settled(&mut f, "newyork");
}

#[test]
fn a_failover_waits_for_no_preflight() {
    let mut f = pair();
    f.change_spec("newyork", |s| s.rank = Rank(99));
    needed(&mut f, 1);
    f.crash("sheffield");
    f.until(secs(10), "newyork takes over", |f| f.running().contains(&"newyork"));
}
