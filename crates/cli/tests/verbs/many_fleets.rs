//! `pause --all`, `resume --all`, `status -A` and `check -A`.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::net::TcpListener;

use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::estate::{Estate, NEWYORK, SHEFFIELD, assert_says, callsign};
use crate::support::{flagship, text};

#[tokio::test]
async fn all_fleets_are_paused_and_resumed_although_one_refuses() {
    let estate = Estate::of(40).await;
    estate.world().pause(1, Some("an earlier reason"));
    estate.world().refusals.insert(2, "the lead is moving");
    let paused_for = |reason: &str| {
        estate
            .world()
            .having(NEWYORK, |one| one["status"]["configuration"]["pause"]["reason"] == reason)
            .len()
    };
    let said = estate.expect(Exit::Failure, "pause --all --reason work").await;
    assert_says(&said, &["app-001: already paused", "app-002: newyork refused to pause: the lead is moving"]);
    assert_eq!((paused_for("work"), paused_for("an earlier reason")), (38, 1));
    assert_says(&estate.expect(Exit::Success, "resume --all -n app-001").await, &["1 fleet resumed"]);
    assert_eq!((paused_for("work"), paused_for("an earlier reason")), (38, 0));
    assert_says(
        &estate.expect(Exit::Success, "resume --all").await,
        &["app-002: not paused", "38 fleets resumed, 2 not paused"],
    );
    assert_eq!(paused_for("work"), 0);
    estate.expect(Exit::NotFound, "resume --all -n other").await;
}

#[tokio::test]
async fn the_summary_has_a_line_for_each_of_a_thousand_fleets_and_problems_first() {
    let estate = Estate::of(1003).await;
    estate.world().pause(500, Some("work"));
    estate.world().fleets[7][NEWYORK]["status"]["members"][0]["state"] = json!("Down");
    estate.world().fleets[1002][NEWYORK]["status"] = json!({"role": "Standby", "leading": false});
    let said = estate.expect(Exit::Success, "status -A").await;
    let lines: Vec<String> =
        said.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    assert_eq!(lines.len(), 1005);
    let beginnings = [
        "FLEET NAMESPACE LEADER ALIVE PAYLOAD DRAINED PROBLEM",
        "app-1002 app-1002 - 2/2 - - THE PAYLOAD IS NOT RUNNING",
        "app-007 app-007 newyork 1/2 - - ",
        "app-500 app-500 newyork 2/2 - - PAUSED",
        "app-000 app-000 newyork 2/2 - - -",
    ];
    for (line, beginning) in lines.iter().zip(beginnings) {
        assert!(line.starts_with(beginning), "{line}");
    }
    assert_says(&lines[1004], &["1003 fleets, 3 with problems"]);
}

#[tokio::test]
async fn a_refused_copy_in_another_namespace_is_not_taken_for_a_member() {
    for (copy, original) in [(0, 1), (1, 0)] {
        let estate = Estate::of(2).await;
        for object in &mut estate.world().fleets[copy] {
            object["spec"]["callsign"] = json!(callsign(original));
            object["status"] = json!({"conditions": [{
                "type": "Stalled", "status": "True", "reason": "CallsignTaken", "message": "it is another's",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }]});
        }
        let (_, said) = estate.run("check -A").await;
        assert_says(&said, &["newyork: CallsignTaken"]);
        assert!(!said.contains("two members are named") && !said.contains("delete mc"), "{said}");
        let said = estate.expect(Exit::Success, "status -A").await;
        let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
        let healthy = format!("{0} {0} newyork 2/2 - - -", callsign(original));
        assert_says(&said, &[&healthy, "CallsignTaken", "2 fleets, 1 with problems"]);
    }
}

#[tokio::test]
async fn json_and_wide_are_not_summarized() {
    let estate = Estate::of(2).await;
    estate.world().pause(1, Some("work"));
    let view: Value = serde_json::from_str(&estate.expect(Exit::Success, "status -A -o json").await).unwrap();
    assert_eq!(view["fleets"][0]["callsign"], "app-000");
    assert_eq!(view["fleets"][0]["members"][0].get("drained"), None);
    assert_says(
        &estate.expect(Exit::Success, "status -A -o wide").await,
        &["Fleet app-000", "Fleet app-001"],
    );
}

/// Requests of `check -A` to one cluster whose path contains each of these.
async fn requests<const N: usize>(fleets: usize, paths: [&str; N]) -> [usize; N] {
    let estate = Estate::of(fleets).await;
    estate.world().restricted = vec!["deployments"];
    let (_, said) = estate.run("check -A").await;
    assert_says(&said, &["patch, delete deployments.apps in namespace app-000"]);
    assert!(
        !said.contains("deployments.apps in namespace app-001") && !said.contains("did not finish"),
        "{said}"
    );
    let world = estate.world();
    assert!(world.most_in_flight <= 96, "{} requests in flight", world.most_in_flight);
    paths.map(|part| world.requests.iter().filter(|one| one.0 == SHEFFIELD && one.2.contains(part)).count())
}

#[tokio::test]
async fn check_is_linear_in_the_number_of_fleets() {
    let paths = ["/", "/secrets/", "/subjectaccessreviews", "/nodes", "/api/v1/pods"];
    let ([few, ..], [all, secrets, reviews, nodes, pods]) =
        (requests(30, paths).await, requests(120, paths).await);
    assert!(all <= 4 * few, "{few} requests for 30 fleets, {all} for 120");
    assert_eq!((secrets, nodes, pods), (3 * 120 + 1, 1, 1));
    assert!(reviews < 7 * 120, "{reviews} reviews: only the 6 verbs of Deployments differ by namespace");
}

#[tokio::test]
async fn check_reads_every_certificate_and_dials_each_silent_address_once() {
    const FLEETS: usize = 100;
    let estate = Estate::of(FLEETS).await;
    let pki = estate.dir.path().join("pki");
    // The kernel accepts their connections, and nothing answers. newyork has one address for all fleets.
    let listeners: Vec<_> = (0..=FLEETS).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    for fleet in 0..FLEETS {
        let (callsign, out) = (callsign(fleet), pki.join(callsign(fleet)));
        let init = [
            "pki",
            "init",
            "--member=newyork",
            "--member=sheffield",
            "--fleet",
            &callsign,
            "--out",
            text(&out),
        ];
        flagship(&init).await.unwrap();
        for (cluster, listener) in [(NEWYORK, &listeners[FLEETS]), (SHEFFIELD, &listeners[fleet])] {
            let address = listener.local_addr().unwrap().to_string();
            estate.world().fleets[fleet][cluster]["spec"]["serviceAddress"] = json!(address);
        }
    }
    let said = estate.expect(Exit::Failure, &format!("check -A --tls-dir {}", text(&pki))).await;
    assert_eq!(said.matches("handshake timed out").count(), 2 * FLEETS, "{said}");
    assert!(!said.contains("no certificate found"), "{said}");
    listeners[FLEETS].set_nonblocking(true).unwrap();
    assert_eq!(listeners[FLEETS].incoming().map_while(Result::ok).count(), 1);
}

#[tokio::test]
async fn the_summary_names_a_refused_payload_before_the_alarm_that_it_causes() {
    let estate = Estate::of(2).await;
    estate.world().fleets[1][NEWYORK]["status"] = json!({"role": "Standby", "conditions": [{
        "type": "Stalled", "status": "True", "reason": "PayloadRefused", "message": "no",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }]});
    let said = estate.expect(Exit::Success, "status -A").await;
    assert_says(&said, &["newyork PayloadRefused; THE PAYLOAD IS NOT RUNNING"]);
}

#[tokio::test]
async fn check_begins_with_its_verdict_and_prints_a_shared_remedy_once() {
    let estate = Estate::of(5).await;
    (0..5).for_each(|fleet| estate.world().pause(fleet, Some("work")));
    let said = estate.expect(Exit::Failure, "check -A").await;
    assert!(said.starts_with("a failover may fail ("), "{said}");
    let counts =
        ["the fleet is paused", "resume it:", "flagship resume "].map(|part| said.matches(part).count());
    assert_eq!(counts, [5, 1, 5], "{said}");
}

#[tokio::test]
async fn check_asks_about_the_daemons_default_service_account() {
    let estate = Estate::of(1).await;
    estate.world().restricted = vec!["deployments", "serviceaccounts"];
    let denied = |name: &str| format!("ServiceAccount app-000:{name} lacks RBAC permission to get");
    let (_, said) = estate.run("check -A").await;
    assert!(!said.contains("app-000:deployer") && !said.contains("impersonate"), "{said}");
    estate.world().daemon_args = vec!["run", "--default-service-account=deployer"];
    assert_says(&estate.run("check -A").await.1, &[&denied("deployer"), "to impersonate serviceaccounts"]);
    assert_says(&estate.run("check -A --default-service-account other").await.1, &[&denied("other")]);
    estate.world().fleets[0][NEWYORK]["spec"]["apply"] = json!({"serviceAccountName": "own"});
    assert_says(&estate.run("check -A").await.1, &[&format!("newyork: {}", denied("own"))]);
}
