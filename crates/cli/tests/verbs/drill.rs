//! A drill: when it begins, and how it leaves the fleet.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::time::Duration;

use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::operator::answer;
use crate::support::{BOTH, Fleet, Shared, fleet, said};

fn edit(api: &Shared, change: impl FnOnce(&mut Value)) {
    change(&mut api.lock().unwrap().objects[0]);
}

fn status(api: &Shared) -> Value {
    api.lock().unwrap().objects[0]["status"].clone()
}

/// Agrees to everything, and releases the lead.
fn daemon(object: &mut Value, key: &str, order: &Value) {
    if key == "kube-vip.io/by-rank" {
        object["status"]["chosen"] = json!(false);
        return;
    }
    answer(object, order, true, "agreed", order["to"].as_str().or(Some("sheffield")));
    if order["dryRun"] != true {
        let status = &mut object["status"];
        (status["role"], status["leading"]) = (json!("Standby"), json!(false));
        status["releasedTerm"] = status["heldTerm"].take();
    }
}

/// Each member takes the lead that the other one released.
async fn elect(fleet: &Fleet) -> ! {
    loop {
        for (from, to) in [(&fleet.newyork, &fleet.sheffield), (&fleet.sheffield, &fleet.newyork)] {
            let released = from.lock().unwrap().objects[0]["status"]["releasedTerm"].take();
            let Some(term) = released.as_i64().map(|term| term + 1) else { continue };
            edit(to, |object| {
                let status = &mut object["status"];
                (status["role"], status["leading"]) = (json!("Leader"), json!(true));
                (status["heldTerm"], status["chosen"]) = (json!(term), json!(true));
                status["history"] = json!([{"time": "2026-03-01T03:00:00Z", "type": "Elected", "term": term,
                    "message": "it leads", "phases": {"electedMs": 250, "payloadReadyMs": 1500}}]);
            });
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn sound_fleet() -> Fleet {
    let fleet = fleet().await;
    for api in [&fleet.newyork, &fleet.sheffield] {
        api.lock().unwrap().daemon = Some(daemon);
        edit(api, |object| object["status"]["ready"] = json!(true));
    }
    edit(&fleet.newyork, |object| object["status"]["heldTerm"] = json!(3));
    fleet
}

async fn drill(fleet: &Fleet, flags: &[&str]) -> (Exit, String) {
    let args = [&["drill", "--kubeconfig", &fleet.kubeconfig], BOTH.as_slice(), flags].concat();
    tokio::select! {
        said = Box::pin(said(&args)) => said,
        never = elect(fleet) => never,
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn report(text: &str) -> Value {
    serde_json::Deserializer::from_str(text).into_iter().next().unwrap().unwrap()
}

#[tokio::test]
async fn it_measures_both_moves_and_pins_the_lead_only_if_it_was_pinned() {
    for chosen in [false, true] {
        let fleet = sound_fleet().await;
        edit(&fleet.newyork, |object| object["status"]["chosen"] = json!(chosen));
        let (exit, text) = drill(&fleet, &["-o", "json"]).await;
        assert_eq!(exit, Exit::Success, "{text}");
        let report: Value = serde_json::from_str(&text).unwrap();
        assert_eq!([&report["moves"][0]["to"], &report["moves"][1]["to"]], ["sheffield", "newyork"]);
        assert_eq!(report["moves"][0]["phases"]["payloadReadyMs"], 1500);
        assert_eq!(status(&fleet.newyork)["heldTerm"], 5);
        assert_eq!(status(&fleet.newyork)["chosen"], chosen);
    }
}

#[tokio::test]
async fn a_target_of_higher_rank_may_ask_for_the_lead_afterwards() {
    let fleet = sound_fleet().await;
    edit(&fleet.sheffield, |object| object["spec"]["rank"] = json!(1000));
    let (exit, text) = drill(&fleet, &[]).await;
    assert_eq!(exit, Exit::Success, "{text}");
    assert_eq!(status(&fleet.sheffield)["chosen"], false, "its daemon was told");
}

#[tokio::test]
async fn a_payload_that_fails_while_it_is_held_is_moved_back_at_once() {
    let fleet = sound_fleet().await;
    let fails = async {
        let reads = || fleet.sheffield.lock().unwrap().reads;
        until(|| status(&fleet.sheffield)["leading"] == true).await;
        // The first of them finds the payload ready.
        let held = reads() + 2;
        until(|| reads() >= held).await;
        edit(&fleet.sheffield, |object| object["status"]["ready"] = json!(false));
    };
    let both = async { tokio::join!(drill(&fleet, &["--hold", "1h"]), fails) };
    let ((exit, text), ()) = tokio::time::timeout(Duration::from_secs(60), Box::pin(both)).await.unwrap();
    assert!(exit == Exit::Failure && text.contains("stopped being ready"), "{text}");
    assert_eq!(status(&fleet.newyork)["heldTerm"], 5);
}

#[tokio::test]
async fn a_dry_run_moves_nothing() {
    let fleet = sound_fleet().await;
    let (exit, text) = drill(&fleet, &["--dry-run"]).await;
    assert!(exit == Exit::Success && text.contains("sheffield would take over"), "{text}");
    assert_eq!(status(&fleet.newyork)["heldTerm"], 3);
}

#[tokio::test]
async fn it_does_not_begin_without_a_way_there_and_back() {
    type Spoil = fn(&mut Value);
    let cases: [(Spoil, &[&str], &str); 6] = [
        (|leader| leader["status"]["ready"] = json!(false), &[], "it is not ready"),
        (|leader| leader["spec"]["candidate"] = json!(false), &[], "candidate: false"),
        (|leader| leader["status"]["members"][0]["state"] = json!("Down"), &[], "no member would take over"),
        (
            |leader| {
                leader["spec"]["health"] =
                    json!({"gates": [{"apiVersion": "v1", "kind": "Pod", "name": "a"}]});
            },
            &[],
            "gates",
        ),
        (|_| {}, &["--to", "paris"], "add it to --context"),
        (|_| {}, &["--context", "dead"], "dead is unreachable"),
    ];
    for (spoil, flags, why) in cases {
        let fleet = sound_fleet().await;
        edit(&fleet.newyork, spoil);
        let (exit, text) = drill(&fleet, flags).await;
        assert!(exit != Exit::Success && text.contains("drill not started") && text.contains(why), "{text}");
        assert_eq!(status(&fleet.newyork)["heldTerm"], 3);
    }
}

#[tokio::test]
async fn a_payload_that_does_not_get_ready_is_moved_back() {
    let fleet = sound_fleet().await;
    edit(&fleet.sheffield, |object| object["status"]["ready"] = json!(false));
    let (exit, text) = drill(&fleet, &["--timeout", "3s", "-o", "json"]).await;
    assert_eq!(exit, Exit::Failure);
    assert!(report(&text)["passed"] == false && report(&text)["restored"] == true, "{text}");
    assert_eq!(status(&fleet.newyork)["heldTerm"], 5);
}

#[tokio::test]
async fn without_a_way_back_it_says_where_things_stand() {
    let fleet = sound_fleet().await;
    fleet.sheffield.lock().unwrap().daemon =
        Some(|object, _, order| answer(object, order, false, "newyork is Down", None));
    let (exit, text) = drill(&fleet, &["--timeout", "2s"]).await;
    assert_eq!(exit, Exit::Failure);
    for part in
        ["newyork is Down", "sheffield: Leader, ready", "flagship switchover --to newyork --kubeconfig"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[tokio::test]
async fn a_switchover_never_says_that_a_released_lead_was_kept() {
    for (held_term, expected) in [
        (json!(3), "remains the leader in term 3"),
        (json!(null), "the switchover continues"),
        (
            json!(4),
            "gave up leadership, but sheffield did not become or remain the leader. newyork leads now",
        ),
    ] {
        let fleet = sound_fleet().await;
        edit(&fleet.newyork, |object| object["status"]["heldTermAfter"] = held_term.clone());
        fleet.newyork.lock().unwrap().daemon = Some(|object, _, order| {
            answer(object, order, true, "agreed. Warning: few nodes", Some("sheffield"));
            let status = &mut object["status"];
            status["heldTerm"] = status["heldTermAfter"].take();
            status["history"] = json!([{"time": "2026-03-01T03:00:00Z", "type": "HandoverFailed", "term": 3,
                "message": "handover failed, so newyork remains the leader in term 3"}]);
        });
        let args =
            [&["switchover", "--timeout", "300ms", "--kubeconfig", &fleet.kubeconfig], BOTH.as_slice()]
                .concat();
        let (exit, text) = Box::pin(said(&args)).await;
        assert!(
            exit == Exit::Failure && text.contains(expected) && text.contains("Warning: few nodes"),
            "{text}"
        );
        assert_eq!(text.contains("remains the leader in term"), held_term == 3, "{text}");
    }
}
