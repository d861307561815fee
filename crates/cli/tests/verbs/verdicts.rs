//! `status`, `explain` and `check` agree on whether a fleet is in trouble.

#![allow(clippy::unwrap_used, reason = "an unwrap in a test helper fails the test")]

use flagship_cli::Exit;
use serde_json::{Value, json};

use crate::estate::assert_says;
use crate::support::{Api, BOTH, Fleet, fleet, said};

const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/default/deployments/nginx";
const LEASES: &str = "/apis/coordination.k8s.io/v1/leases";

/// Changes the leader's and the standby's API server.
type Change = fn(&mut Api, &mut Api);

fn runs(api: &mut Api, desired: u32, ready: u32) {
    let deployment = json!({"metadata": {"name": "nginx"}, "spec": {"replicas": desired}, "status": {"readyReplicas": ready}});
    api.others.insert(DEPLOYMENT, deployment);
}

fn reports(api: &mut Api, kind: &str, status: &str, reason: &str) {
    let condition = json!({"type": kind, "status": status, "reason": reason, "message": "details", "lastTransitionTime": "2000-01-01T00:00:00Z"});
    api.objects[0]["status"]["conditions"].as_array_mut().unwrap().push(condition);
}

fn has_leases(api: &mut Api, items: &Value) {
    api.objects[0]["status"]["holder"] = json!("pod");
    api.others.insert(LEASES, json!({"metadata": {}, "items": items}));
}

fn has_expired_lease(api: &mut Api) {
    let spec = json!({"holderIdentity": "pod", "renewTime": "2000-01-01T00:00:00.000000Z"});
    has_leases(api, &json!([{"metadata": {"resourceVersion": "1"}, "spec": spec}]));
}

fn missed_an_edit(api: &mut Api) {
    api.objects[0]["metadata"]["generation"] = json!(2);
    api.objects[0]["status"]["observedGeneration"] = json!(1);
}

async fn after(change: Change) -> Fleet {
    let fleet = fleet().await;
    {
        let (mut leader, mut standby) = (fleet.newyork.lock().unwrap(), fleet.sheffield.lock().unwrap());
        for api in [&mut leader, &mut standby] {
            api.objects[0]["status"]["members"].as_array_mut().unwrap().truncate(1);
            api.objects[0]["status"]["conditions"] = json!([]);
        }
        runs(&mut leader, 2, 2);
        change(&mut leader, &mut standby);
    }
    fleet
}

async fn run(fleet: &Fleet, command: &[&str]) -> (Exit, String) {
    let (exit, text) = Box::pin(said(&[command, &BOTH, &["--kubeconfig", &fleet.kubeconfig]].concat())).await;
    (exit, text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn no_command_reports_all_well_in_trouble() {
    let cases: [(Change, &str); 9] = [
        (|_, standby| runs(standby, 2, 1), "IS RUNNING TWICE"),
        (|leader, _| runs(leader, 2, 0), "IS DOWN"),
        (|leader, _| reports(leader, "Serving", "False", "NotServing"), "IS PARTLY DOWN"),
        (|leader, _| reports(leader, "Serving", "Unknown", "NotObserved"), "MAY BE DOWN"),
        (|leader, _| missed_an_edit(leader), "the status of newyork is stale"),
        (|_, standby| missed_an_edit(standby), "the status of sheffield is stale"),
        (|leader, _| has_expired_lease(leader), "the status of newyork is stale"),
        (|_, standby| has_expired_lease(standby), "the status of sheffield is stale"),
        (|leader, _| has_leases(leader, &json!([])), "the status of newyork is stale"),
    ];
    // Together: each command waits seconds for a stale status.
    let check = async |(change, expected): (Change, &str)| {
        let fleet = after(change).await;
        for command in [&["status", "--fail-on-trouble"][..], &["explain"], &["check"]] {
            let (exit, text) = run(&fleet, command).await;
            assert!(
                exit == Exit::Failure && text.contains(expected),
                "{command:?}, {expected}: {exit:?} {text}"
            );
        }
        assert_eq!(run(&fleet, &["status"]).await.0, Exit::Success, "scripts rely on this");
    };
    futures::future::join_all(cases.map(check)).await;
}

#[tokio::test]
async fn ordinary_states_are_no_trouble() {
    let cases: [Change; 6] = [
        |_, _| {},
        |leader, _| runs(leader, 0, 0),
        |_, standby| runs(standby, 0, 0),
        |_, standby| reports(standby, "Serving", "False", "NotLeading"),
        |_, standby| {
            runs(standby, 2, 2);
            let kept = json!({"group": "apps", "kind": "Deployment", "namespace": "default", "name": "nginx", "reason": "Marked"});
            standby.objects[0]["status"]["kept"] = json!([kept]);
        },
        |_, standby| {
            runs(standby, 2, 2);
            let labels = json!({"kube-vip.io/multicluster": "default.another"});
            standby.others.get_mut(DEPLOYMENT).unwrap()["metadata"]["labels"] = labels;
        },
    ];
    for change in cases {
        let fleet = after(change).await;
        for command in [&["status", "--fail-on-trouble"][..], &["explain"]] {
            let (exit, text) = run(&fleet, command).await;
            assert_eq!(exit, Exit::Success, "{command:?}: {text}");
        }
    }
}

#[tokio::test]
async fn a_stuck_rollout_that_serves_is_not_called_an_outage() {
    let fleet = after(|leader, _| {
        reports(leader, "Serving", "True", "RolloutStuck");
        reports(leader, "Ready", "False", "NotReadyInTime");
    })
    .await;
    let (exit, text) = run(&fleet, &["status", "--fail-on-trouble"]).await;
    assert!(exit == Exit::Failure && !text.contains("THE PAYLOAD"), "{text}");
    let (exit, text) = run(&fleet, &["explain"]).await;
    assert!(exit == Exit::Failure && text.contains("might not survive a failover"), "{text}");
    assert!(text.contains("the status of newyork may be stale"), "no Lease can be read here: {text}");
}

#[tokio::test]
async fn an_incomplete_guard_is_reported() {
    let fleet = after(|leader, _| {
        leader.objects[0]["spec"]["election"] =
            json!({"mode": "Quorum", "voters": ["newyork"], "guard": true});
        leader.objects[0]["status"]["guard"] = json!({"pods": 3, "guardedPods": 2});
        leader.forbidden.push("pods");
        reports(leader, "Guarded", "False", "UnguardedPods");
    })
    .await;
    let (exit, text) = run(&fleet, &["status", "--fail-on-trouble"]).await;
    assert!(exit == Exit::Failure && text.contains("2 of 3 pods are guarded in newyork"), "{text}");
    assert_says(&run(&fleet, &["explain"]).await.1, &["newyork: details"]);
    assert_says(
        &run(&fleet, &["check"]).await.1,
        &[
            "warn federation: Guarded=False in newyork",
            "unguarded in sheffield",
            "watch, create, patch, delete pods",
        ],
    );
}

#[tokio::test]
async fn guarded_pods_need_no_api_server_to_stop() {
    let cases: [Change; 2] = [
        |_, standby| reports(standby, "SplitBrainProtected", "False", "LeaderCannotStop"),
        |leader, _| {
            let lost = json!({"name": "paris", "state": "Down", "role": "Leader"});
            leader.objects[0]["status"]["members"].as_array_mut().unwrap().push(lost);
        },
    ];
    for change in cases {
        let fleet = after(change).await;
        assert_eq!(run(&fleet, &["explain"]).await.0, Exit::Failure);
        reports(&mut fleet.newyork.lock().unwrap(), "SplitBrainProtected", "True", "Guarded");
        let (exit, text) = run(&fleet, &["explain"]).await;
        assert_eq!(exit, Exit::Success, "{text}");
    }
}
