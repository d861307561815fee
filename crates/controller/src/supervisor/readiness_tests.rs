use serde_json::Value;
use tokio::time::Instant;

use super::*;
use crate::daemon::ports::{JoinError, Joined, Joiner, MemberStart, Waiting};
use crate::fixtures::{api_server, context, no_kinds, refusal};
use crate::member::serve::tests::object;
use crate::replica::lease::ReplicaLease;

/// Has the certificate of one fleet.
struct Certified;

#[async_trait::async_trait]
impl Joiner for Certified {
    async fn join(&self, _: MemberStart) -> Result<Joined, JoinError> {
        unreachable!("a check starts nothing")
    }

    async fn wait_at(&self, _: Probe) -> Result<Waiting, JoinError> {
        unreachable!("a check starts nothing")
    }

    async fn probe(&self, probe: Probe) -> Result<(), JoinError> {
        (probe.callsign.as_str() == "federation")
            .then_some(())
            .ok_or(JoinError::NoCertificate("no tls.crt".into()))
    }
}

fn condition(name: &str, reason: &str) -> Value {
    json!({"type": name, "status": "True", "reason": reason, "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

fn inventory(namespace: &str) -> Value {
    json!([{"group": "", "version": "v1", "kind": "ConfigMap", "namespace": namespace, "name": "one", "uid": "u",
        "generation": 0, "state": "Ready"}])
}

/// One round over a leader that another replica serves, after an edit, with some paths forbidden.
async fn verdict(edit: &Value, forbidden: Option<&'static str>) -> Result<(), String> {
    let mut member = json!(*object(9990, 1));
    member["status"] = json!({"holder": "pod-0", "inventory": inventory("default"),
        "conditions": [condition("Joined", "Linked"), condition("Ready", "Leading")]});
    json_patch::merge(&mut member, edit);
    let client = api_server(move |_, path, _| match path {
        _ if forbidden.is_some_and(|part| path.contains(part)) => refusal(403, "Forbidden"),
        _ if path.contains("/leases/") => (200, json!({"spec": {"holderIdentity": "pod-0"}})),
        _ if path.contains("/frozen/") => refusal(422, "ValidatingAdmissionPolicy"),
        "/api" | "/apis" => no_kinds(path),
        _ if path.ends_with("/multiclusters") => (200, json!({"metadata": {}, "items": [member]})),
        _ if path.ends_with("/status") => (200, member.clone()),
        _ => refusal(404, "NotFound"),
    });
    let context = context(client, Arc::new(Certified));
    round(&context, &Caller::new(Arc::clone(&context.observer)), &mut BTreeSet::new()).await
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_could_not_take_over_is_not_ready() {
    assert_eq!(verdict(&json!({}), None).await, Ok(()));
    for path in ["/multiclusters", "/status", "/leases", "/configmaps"] {
        assert!(verdict(&json!({}), Some(path)).await.unwrap_err().contains("403"), "{path}");
    }
    let rolling = json!({"status": {"conditions": [condition("Joined", "Linked"), condition("Serving", "RollingOut")]}});
    assert!(
        verdict(&rolling, Some("/configmaps")).await.unwrap_err().contains("403"),
        "serves, but is not ready"
    );
    for (edit, cause) in [
        (json!({"spec": {"callsign": "other"}}), "default/newyork: no tls.crt"),
        (json!({"spec": {"port": -1}}), "spec.port"),
        (json!({"status": {"term": -1}}), "status."),
        (json!({"status": {"inventory": inventory("shop")}}), "--allow-cross-namespace"),
    ] {
        let why = verdict(&edit, None).await.unwrap_err();
        assert!(why.contains(cause), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_object_does_not_block_a_rollout() {
    let stalled =
        |reason| json!({"conditions": [condition("Joined", "Linked"), condition("Stalled", reason)]});
    let uncertified = json!({"callsign": "other"});
    for (spec, status) in [
        (&uncertified, Value::Null),
        (&uncertified, json!({"holder": "pod-1"})),
        (&uncertified, json!({"conditions": [condition("Joined", "NotStarted")]})),
        (&uncertified, stalled("NoCertificate")),
        (&json!({"port": -1}), stalled("InvalidSpec")),
        (&json!({}), stalled("PayloadRefused")),
    ] {
        let edit = json!({"spec": spec, "status": status});
        assert_eq!(verdict(&edit, Some("/configmaps")).await, Ok(()), "{edit}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_invalid_spec_blocks_a_rollout_only_if_the_leader_could_not_rejoin() {
    let status = json!({"term": 1, "heldTerm": 1,
        "configuration": {"version": 1, "mode": "Availability", "failback": "Manual", "failbackDelay": "1s",
            "restartGrace": "1s"},
        "conditions": [condition("Joined", "Linked"), condition("Stalled", "InvalidSpec")]});
    for (spec, is_ready) in [(json!({"fleet": ["not an address"]}), true), (json!({"port": -1}), false)] {
        let result = verdict(&json!({"spec": spec, "status": status}), None).await;
        assert_eq!(result.is_ok(), is_ready, "{spec}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_status_that_no_replica_can_write_does_not_block_a_rollout() {
    let frozen = json!({"metadata": {"namespace": "frozen"}, "status": {"inventory": []}});
    assert_eq!(verdict(&frozen, None).await, Ok(()));
    assert_eq!(verdict(&json!({"status": {"holder": "long-gone"}}), Some("/status")).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn an_unable_pod_takes_the_lease_last_even_after_outages() {
    let began = Instant::now();
    let client = api_server(move |method, _, _| match (method, began.elapsed().as_secs()) {
        (_, 5..10) | ("PUT", 15..25) => refusal(503, "ServiceUnavailable"),
        (_, 15..25) => (200, json!({"metadata": {"resourceVersion": "15"}})),
        (_, second) => (200, json!({"metadata": {"resourceVersion": second.min(30).to_string()}})),
    });
    let context = context(client, Arc::new(Certified));
    let (leases, name) = replica_lease(&context, &crate::fixtures::identity());
    ReplicaLease::new(leases, Caller::new(context.observer), name, "pod-1".into()).acquire_last().await;
    assert_eq!(began.elapsed(), Duration::from_millis(32_750));
}

#[tokio::test(start_paused = true)]
async fn a_pod_without_the_clusters_name_does_not_replace_one_that_has_it() {
    let scoped = json!({"spec": {"callsign": "./web"}, "status": {"member": "east"}});
    assert!(verdict(&scoped, None).await.unwrap_err().contains("without --cluster-name"));
}
