//! What the commands say about stopped commits and a standby that is slow or ahead, and how long a move waits for its primary.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use std::time::Duration;

use flagship_cli::Exit;
use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::database::{self, Change, admit, expect, run, set, status};
use crate::operator::answer;
use crate::support::{Api, Fleet};

const LEASES: &str = "/apis/coordination.k8s.io/v1/leases";
const DOWN: &str = "the primary in newyork is down";

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": message,
        "lastTransitionTime": "2026-03-01T03:00:00Z"})
}

fn copy(api: &mut Api, at: usize) -> &mut Value {
    &mut status(api)["database"]["members"][at]
}

fn in_seconds(seconds: i64) -> Timestamp {
    Timestamp::now() + SignedDuration::from_secs(seconds)
}

/// The times are in seconds from now.
fn stop(api: &mut Api, reason: &str, since: i64, failover_at: Option<i64>) {
    status(api)["database"]["commitsStopped"] = json!({"reason": reason, "message": DOWN,
        "since": in_seconds(since), "failoverAt": failover_at.map(in_seconds)});
}

/// newyork has the primary, and sheffield is ready and in sync.
async fn fleet(change: impl FnOnce(&mut Api, &mut Api)) -> Fleet {
    database::fleet(|leader, standby| {
        for api in [&mut *leader, &mut *standby] {
            admit(api, 771);
            status(api)["ready"] = json!(true);
            status(api)["conditions"] = json!([condition("Ready", "True", "Ready", "it is ready")]);
            api.daemon = Some(|object, _, order| answer(object, order, false, "not now", None));
        }
        change(leader, standby);
    })
    .await
}

/// The JSON that the output starts with. An error message may follow it.
async fn json_of(fleet: &Fleet, line: &str) -> Value {
    let (_, said) = run(fleet, &format!("{line} -o json")).await;
    serde_json::Deserializer::from_str(&said).into_iter().next().unwrap().unwrap()
}

async fn stopped(fleet: &Fleet, flags: &str) -> Value {
    json_of(fleet, &format!("status{flags}")).await["fleets"][0]["database"]["commitsStopped"].clone()
}

#[tokio::test]
async fn every_command_opens_with_stopped_commits() {
    // From an hour on, durations are shown without seconds.
    let fleet = fleet(|leader, _| stop(leader, "PrimaryDown", -3600, Some(7259))).await;
    let sentence = format!("commits have been stopped for 1h0m: {DOWN}; sheffield takes over in about 2h0m");
    for (line, exit) in [
        ("status", Exit::Success),
        ("status --fail-on-trouble", Exit::Failure),
        ("explain", Exit::Failure),
        ("check", Exit::Failure),
        ("history", Exit::Success),
        ("switchover", Exit::Failure),
        ("drill", Exit::Failure),
        ("drain sheffield --dry-run", Exit::Success),
        ("undrain sheffield", Exit::Success),
        ("pause --reason x", Exit::Failure),
        ("pause --all --reason x", Exit::Failure),
        ("resume", Exit::Failure),
        ("fleet force-lead --above-term 3 --i-have-stopped --reason x", Exit::Usage),
    ] {
        let (got, said) = Box::pin(run(&fleet, line)).await;
        let opens = said.replacen("federation: ", "", 1).starts_with(&format!("!! {sentence}"));
        assert!(opens && got == exit, "{line}: {got:?}: {said}");
    }
    let status = stopped(&fleet, "").await;
    assert_eq!((&status["message"], &status["reason"]), (&json!(sentence), &json!("PrimaryDown")));
    let first = &json_of(&fleet, "check").await["findings"][0];
    assert_eq!((&first["topic"], &first["level"]), (&json!("commits"), &json!("fail")));
    assert_eq!(json_of(&fleet, "history").await, json!([]));
    assert_eq!(json_of(&fleet, "drill").await["error"], format!("drill not started: {sentence}"));

    // Among several fleets, it also takes the first row.
    let mut other = crate::support::object("newyork", 1, true);
    (other["metadata"]["name"], other["spec"]["callsign"]) = (json!("another"), json!("another"));
    fleet.newyork.lock().unwrap().objects.push(other);
    let (_, said) = run(&fleet, "status -A").await;
    assert!(said.starts_with(&format!("!! federation: {sentence} FLEET")), "{said}");
    assert!(said.contains("PROBLEM federation"), "{said}");
}

#[tokio::test]
async fn only_a_long_promotion_is_an_alarm() {
    for (since, exit, opening) in
        [(-3, Exit::Success, "commits have"), (-90, Exit::Failure, "!! commits have")]
    {
        let fleet = fleet(|leader, _| stop(leader, "Promoting", since, None)).await;
        let (got, said) = run(&fleet, "explain").await;
        assert!(got == exit && said.starts_with(opening), "{said}");
        expect(&fleet, "status --fail-on-trouble", exit, &["commits have been stopped"]).await;
    }
}

fn lose_lead(api: &mut Api) {
    let status = status(api);
    (status["leading"], status["role"], status["leader"]) = (json!(false), json!("Standby"), Value::Null);
}

fn renew_lease(api: &mut Api, at: Timestamp) {
    status(api)["holder"] = json!("pod");
    let lease = json!({"metadata": {"name": "flagship.default.newyork", "resourceVersion": at},
        "spec": {"holderIdentity": "pod", "renewTime": at}});
    api.others.insert(LEASES, json!({"metadata": {}, "items": [lease]}));
}

#[tokio::test]
async fn the_sentence_claims_only_what_is_known() {
    let cases: [(Change, &str, Option<&str>); 13] = [
        (|_, _| {}, "", None),
        (|a, _| stop(a, "PrimaryDown", -50, Some(-5)), "", Some("is down; sheffield is due to take over")),
        (
            |a, _| stop(a, "PrimaryDown", 3600, Some(3645)),
            "",
            Some("commits are stopped: the primary in newyork is down; sheffield takes over in about 4"),
        ),
        (
            |a, _| {
                stop(a, "PrimaryDown", -5, Some(40));
                renew_lease(a, Timestamp::UNIX_EPOCH);
            },
            "",
            Some("commits may be stopped: the stale status of newyork says that the primary"),
        ),
        // What an earlier leader left in its status.
        (|_, b| stop(b, "PrimaryDown", -5, Some(40)), "", None),
        // An older daemon.
        (
            |a, _| copy(a, 0)["role"] = json!("Halted"),
            "",
            Some("are stopped: the copy of the leader, newyork, has"),
        ),
        (|a, _| copy(a, 0)["role"] = json!("Unknown"), "", Some("may be stopped: the copy of the leader")),
        (
            |a, b| {
                copy(a, 0)["role"] = json!("Unknown");
                (*set(a), *set(b)) = (Value::Null, Value::Null);
            },
            "",
            None,
        ),
        (|_, _| {}, " --context=sheffield", None),
        (
            |_, b| copy(b, 0)["role"] = json!("Unknown"),
            " --context=sheffield",
            Some("may be stopped: the copy"),
        ),
        (|a, b| [a, b].into_iter().for_each(lose_lead), "", None),
        (
            |a, b| {
                copy(a, 0)["role"] = json!("Halted");
                [a, b].into_iter().for_each(lose_lead);
            },
            "",
            Some("commits are stopped: the fleet has no leader, and no copy is the primary"),
        ),
        (
            |_, b| {
                lose_lead(b);
                status(b)["members"][0]["state"] = json!("Down");
            },
            " --context=sheffield",
            Some("may be stopped: no leader is known, and the copy of newyork"),
        ),
    ];
    let check = async |(at, (change, flags, words)): (usize, (Change, &str, Option<&str>))| {
        let stopped = stopped(&fleet(change).await, flags).await;
        match words {
            Some(words) => {
                assert!(stopped.to_string().contains(words) && stopped["alarm"] == true, "{at}: {stopped}");
            }
            None => assert_eq!(stopped, Value::Null, "{at}"),
        }
    };
    join_all(cases.into_iter().enumerate().map(check)).await;
}

#[tokio::test]
async fn durations_are_measured_by_the_daemons_clock() {
    const SKEW: i64 = -86_400;
    let fleet = fleet(|leader, _| stop(leader, "PrimaryDown", SKEW - 3630, Some(SKEW + 7250))).await;
    let renewing = async {
        loop {
            renew_lease(&mut fleet.newyork.lock().unwrap(), in_seconds(SKEW));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::select! {
        biased;
        () = renewing => {}
        () = expect(&fleet, "explain", Exit::Failure, &["stopped for 1h0m", "takes over in about 2h0m"]) => {}
    }
}

fn block(leader: &mut Api, at: usize, reason: &str) {
    copy(leader, at)["moveBlocked"] = json!(reason);
    status(leader)["members"][0]["unfit"] = json!("sheffield cannot take over the database now");
}

#[tokio::test]
async fn a_standby_that_is_slow_to_promote_still_takes_over() {
    let slow =
        "sheffield has every acknowledged commit, but cannot be promoted promptly: one of its parameters";
    let fleet = fleet(|leader, _| {
        block(leader, 1, "ParametersTooLow");
        copy(leader, 1)["lagBytes"] = json!(45_548_104);
    })
    .await;
    expect(&fleet, "status --fail-on-trouble", Exit::Failure, &["yes, but slow to promote 43.4 MiB", slow])
        .await;
    expect(&fleet, "explain", Exit::Success, &[slow, "sheffield would take over, but not promptly"]).await;
    expect(&fleet, "explain --context=newyork", Exit::Failure, &["cannot tell whether sheffield"]).await;
    assert!(run(&fleet, "check").await.1.contains(&format!("warn federation: {slow}")));

    block(&mut fleet.newyork.lock().unwrap(), 0, "ArchiveFailing");
    copy(&mut fleet.newyork.lock().unwrap(), 1)["moveBlocked"] = Value::Null;
    expect(&fleet, "explain", Exit::Success, &["newyork cannot archive its log", "loses nothing"]).await;
}

#[tokio::test]
async fn explain_promises_no_failover_that_it_denies() {
    let changes: [Change; 4] = [
        |a, _| status(a)["members"][0]["unfit"] = json!("sheffield has no capacity"),
        |a, _| status(a)["members"][1]["state"] = json!("Down"),
        |a, _| {
            status(a)["configuration"]["version"] = json!(772);
            status(a)["configuration"]["pause"] = json!({"sinceMs": 1, "reason": "work"});
        },
        |a, b| {
            block(a, 1, "ReplayPaused");
            status(b)["conditions"][0]["status"] = json!("False");
        },
    ];
    for change in changes {
        let (exit, said) = run(&fleet(change).await, "explain").await;
        assert!(exit == Exit::Failure && said.contains("no member would take over"), "{said}");
        assert!(
            said.contains("has every acknowledged commit, but") && !said.contains("loses nothing"),
            "{said}"
        );
    }
}

#[tokio::test]
async fn no_command_advises_to_discard_a_copy_that_may_be_ahead() {
    const ADVICE: &str = "discard its changes with flagship database rewind";
    for is_ahead in [false, true] {
        let fleet = fleet(|leader, standby| {
            *copy(leader, 1) = json!({"name": "sheffield", "role": "Diverged", "mayBeAhead": is_ahead});
            status(standby)["warnings"] = json!([{"reason": "Diverged", "message": ADVICE}]);
            status(standby)["conditions"] = json!([
                condition("Ready", "True", "Standby", &format!("standing by. Warning: {ADVICE}")),
                condition("DatabaseInSync", "False", "Diverged", ADVICE),
            ]);
        })
        .await;
        for line in ["status --fail-on-trouble", "explain", "check"] {
            let (exit, said) = run(&fleet, line).await;
            assert_eq!(exit, Exit::Failure, "{said}");
            assert_eq!(
                said.contains("An administrator has to decide which copy to keep"),
                is_ahead,
                "{said}"
            );
            assert_eq!(said.contains("rewind"), !is_ahead, "{said}");
        }
        let force = "fleet force-lead --to newyork --above-term 3 --i-have-stopped --reason x";
        let (_, said) = run(&fleet, force).await;
        assert_eq!(said.contains("!! Database db: forcing this leader may lose commits"), is_ahead, "{said}");
    }
}

#[tokio::test]
async fn a_databases_warnings_are_no_trouble() {
    let fleet =
        fleet(|_, standby| status(standby)["database"]["warnings"] = json!(["x: helm delete it"])).await;
    let warning = r#"warning: the database in sheffield: x: "helm" delete it"#;
    expect(&fleet, "status --fail-on-trouble", Exit::Success, &[warning]).await;
    expect(&fleet, "explain", Exit::Success, &[warning]).await;
    let (_, said) = run(&fleet, "check").await;
    assert!(
        said.contains(r#"warn federation: the database in sheffield should be changed -> x: "helm""#),
        "{said}"
    );
}

/// Runs a switchover, in which sheffield leads with a ready payload at once. Its database then goes through `stages`,
/// each after it was read twice.
async fn switch_over(flags: &str, stages: &[Value]) -> (Exit, String) {
    let fleet = fleet(|leader, _| {
        leader.daemon = Some(|object, _, order| {
            answer(object, order, true, "agreed", Some("sheffield"));
            let status = &mut object["status"];
            (status["leading"], status["role"]) = (json!(false), json!("Standby"));
            status["leader"] = json!("sheffield");
        });
    })
    .await;
    let operator = async {
        while fleet.newyork.lock().unwrap().patches.is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        for stage in stages {
            let reads = {
                let api = &mut *fleet.sheffield.lock().unwrap();
                (status(api)["leading"], status(api)["role"]) = (json!(true), json!("Leader"));
                status(api)["database"] = stage.clone();
                api.reads
            };
            while fleet.sheffield.lock().unwrap().reads < reads + 2 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
        std::future::pending().await
    };
    let line = format!("switchover {flags}");
    tokio::select! {
        said = Box::pin(run(&fleet, &line)) => said,
        never = operator => never,
    }
}

#[tokio::test]
async fn a_switchover_succeeds_only_when_the_new_primary_will_stay_up() {
    let stage = |role: &str, restart_pending: bool, stopped: bool| {
        let stopped =
            stopped.then(|| json!({"reason": "WaitingForReplica", "message": "db-2 does not answer"}));
        json!({"name": "db", "members": [{"name": "sheffield", "role": role}], "restartPending": restart_pending,
            "commitsStopped": stopped})
    };
    let waits = [
        (stage("Standby", false, false), "waiting for the database in sheffield to run as the primary"),
        (stage("Primary", true, false), "waiting for the operator to restart the new primary in sheffield"),
        (stage("Primary", false, true), "waiting for the new primary in sheffield to accept commits"),
    ];
    let mut stages: Vec<Value> = waits.iter().map(|(stage, _)| stage.clone()).collect();
    let timeouts = waits.iter().map(async |(stage, wait)| {
        let (exit, said) = switch_over("--timeout 3s", std::slice::from_ref(stage)).await;
        assert!(exit == Exit::Failure && said.contains(&format!("timed out after 3s {wait}")), "{said}");
    });
    join_all(timeouts).await;
    // An older daemon has only the role.
    stages.push(json!({"name": "db", "members": [{"name": "sheffield", "role": "Primary"}]}));
    let (exit, said) = switch_over("--timeout 60s", &stages).await;
    assert!(exit == Exit::Success && waits.iter().all(|(_, wait)| said.matches(wait).count() == 1), "{said}");

    let (exit, said) = switch_over("--timeout 1s --context=newyork", &[]).await;
    assert!(exit == Exit::Failure && said.contains(waits[0].1), "{said}");
}
