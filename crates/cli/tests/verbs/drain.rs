//! `flagship drain` and `undrain`.

use std::time::Duration;

use axum::http::Method;
use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::estate::{Estate, NEWYORK, SHEFFIELD, assert_says};

#[tokio::test]
async fn every_lead_moves_and_at_most_so_many_at_a_time() {
    let estate = Estate::of(10).await;
    estate.world().lead(9, SHEFFIELD, false);
    let text = estate.expect(Exit::Success, "drain newyork --parallel 3 --reason racks").await;
    assert_says(
        &text,
        &[
            "10 members and leads 9 fleets",
            "app-000: sheffield passed the checks",
            "[9/9]",
            "newyork is drained",
        ],
    );
    assert_says(&text, &["app-008: Warning: in sheffield, a node is cordoned"]);
    {
        let mut world = estate.world();
        assert_eq!((world.led_by(NEWYORK), world.moves, world.most_moving), (vec![], 9, 3));
        assert_eq!((world.drained(NEWYORK).len(), world.drained(SHEFFIELD).len()), (10, 0));
        world.requests.clear();
    }
    estate.expect(Exit::Success, "drain newyork").await;
    assert!(estate.world().requests.iter().all(|(_, method, _)| method == Method::GET));

    let text = estate.expect(Exit::Success, "status -n app-001 --fail-on-trouble").await;
    assert_says(&text, &["newyork is drained (racks)"]);
    estate.world().fleets[1][SHEFFIELD]["status"]["members"][0]["unfit"] =
        json!("newyork is not eligible to lead");
    let text = estate.expect(Exit::Success, "explain -n app-001").await;
    assert_says(&text, &["newyork would take over, although it is drained"]);
}

#[tokio::test]
async fn fleets_that_cannot_move_stay_and_are_named() {
    let estate = Estate::of(5).await;
    estate.world().refusals =
        [(1, "preflight failed in sheffield: no quota"), (2, "no other member is eligible to lead")].into();
    estate.world().pause(3, Some("network work"));
    let causes = [
        "app-001: newyork remains the leader: preflight failed in sheffield: no quota",
        "app-002: newyork remains the leader: no other member is eligible to lead",
        "app-003: newyork remains the leader: the fleet is paused (network work)",
        "-A --fleet app-003",
    ];
    let text = estate.expect(Exit::Failure, "drain newyork --dry-run").await;
    assert_says(
        &text,
        &[
            &causes[..],
            &["app-004: sheffield passed the checks for taking over, and would become the leader"],
        ]
        .concat(),
    );
    assert_eq!(estate.world().moves, 0);
    assert!(estate.world().drained(NEWYORK).is_empty());

    assert_says(&estate.expect(Exit::Failure, "drain newyork").await, &causes);
    assert_eq!(estate.world().led_by(NEWYORK), [1, 2, 3]);
    let text = estate.expect(Exit::Failure, "status -n app-001 --fail-on-trouble").await;
    assert_says(&text, &["newyork is drained but still leads"]);

    estate.world().refusals.clear();
    estate.world().pause(3, None);
    estate.expect(Exit::Success, "drain newyork").await;
    assert_eq!(estate.world().moves, 5);
}

#[tokio::test]
async fn an_interrupted_drain_waits_for_its_moves_before_it_begins_more() {
    let estate = Estate::of(4).await;
    estate.world().stuck = true;
    let until_moves = async |moves| {
        while estate.world().moves < moves {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        (_, text) = estate.run("drain newyork --parallel 2") => panic!("it did not wait: {text}"),
        () = until_moves(2) => {}
    }
    estate.world().stuck = false;
    estate.world().requests.clear();
    let becomes_ready = async {
        let polls = || estate.world().requests.iter().filter(|one| one.2.ends_with("/sheffield")).count();
        while polls() < 6 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        estate.world().fleets.iter_mut().for_each(|fleet| fleet[SHEFFIELD]["status"]["ready"] = json!(true));
    };
    tokio::join!(estate.expect(Exit::Success, "drain newyork --parallel 2"), becomes_ready);
    let world = estate.world();
    assert_eq!((world.moves, world.most_moving), (4, 2));
}

#[tokio::test]
async fn a_daemon_that_ignores_the_drain_is_no_success() {
    let estate = Estate::of(2).await;
    estate.world().outdated.insert(1);
    let text = estate.expect(Exit::Failure, "drain newyork").await;
    assert_says(&text, &["app-001: newyork did not confirm the drain"]);
    assert!(!text.contains("app-000: newyork did not"), "{text}");
}

#[tokio::test]
async fn undrain_removes_only_the_pins_of_the_drain() {
    let estate = Estate::of(3).await;
    // Fleet 1 is switched over before the drain, and fleet 2 again during it.
    estate.world().lead(1, SHEFFIELD, true);
    estate.expect(Exit::Success, "drain newyork").await;
    estate.world().lead(2, SHEFFIELD, true);

    let text = estate.expect(Exit::Failure, "undrain newyork --context newyork").await;
    assert_says(&text, &["app-000: newyork is still drained", "--context"]);
    assert_eq!(estate.world().drained(NEWYORK), [0, 2]);

    let text = estate.expect(Exit::Success, "undrain newyork").await;
    assert_says(&text, &["app-002: sheffield remains the leader", "2 members undrained"]);
    let has = |field: &'static str| move |member: &Value| member["status"][field] == true;
    assert_eq!(estate.world().having(SHEFFIELD, has("chosen")), [1, 2]);
    assert_eq!(estate.world().having(NEWYORK, has("askedByRank")), [0, 2]);
    assert_says(&estate.expect(Exit::Success, "undrain newyork").await, &["newyork is not drained"]);
}

#[tokio::test]
async fn the_cluster_and_the_namespace_select_what_is_drained() {
    let estate = Estate::of(2).await;
    assert_says(&estate.expect(Exit::Unreachable, "drain paris").await, &["context paris not found"]);
    estate.expect(Exit::NotFound, "drain newyork -n other").await;
    estate.expect(Exit::Success, "drain newyork -n app-001 --context sheffield").await;
    assert_eq!(estate.world().drained(NEWYORK), [1]);
}

#[tokio::test]
async fn a_refused_switchover_names_the_drain_and_its_cause_once() {
    const REFUSAL: &str = "sheffield is not a candidate";
    let estate = Estate::of(1).await;
    estate.expect(Exit::Success, "drain sheffield --reason racks").await;
    estate.world().refusals.insert(0, REFUSAL);
    estate.world().fleets[0][NEWYORK]["status"]["members"][0]["unfit"] = json!(REFUSAL);
    let text = estate.expect(Exit::Failure, "switchover -A --to sheffield").await;
    assert_eq!(text.matches(REFUSAL).count(), 1, "{text}");
    assert_says(&text, &["sheffield is drained (racks)", "flagship undrain sheffield"]);
}
