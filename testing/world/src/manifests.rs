//! The MultiCluster objects of a world, and their payload.

use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use serde_json::{Value, json};

use crate::api::{ENDS_IN_MS, LATE_BINDING_CLASS, MISSING_IMAGE, merge_patch};
use crate::net::{self, ClusterId};
use crate::plan::{Edit, Payload, Plan};
use crate::site::NAMES;

/// The Deployment that clients use.
pub(crate) const WEB: &str = "web";
const IMAGE: &str = "web:1";

/// The object of a member.
pub(crate) fn member(number: ClusterId, plan: &Plan) -> Value {
    let others = (0..plan.clusters).filter(|other| *other != number);
    let election = match plan.quorum {
        true if plan.payload.guarded => {
            json!({"mode": "Quorum", "voters": &NAMES[..plan.clusters], "guard": true})
        }
        true => json!({"mode": "Quorum", "voters": &NAMES[..plan.clusters]}),
        false => json!({}),
    };
    let mut spec = json!({
        "port": 9990, "callsign": "world", "rank": 10 + number, "ready": true,
        "serviceAddress": net::address(number).trim_end_matches(":9990"),
        "fleet": others.map(net::address).collect::<Vec<_>>(),
        "payload": payload(&plan.payload, &[]), "election": election,
    });
    if let Some(patch) = &plan.spec {
        merge_patch(&mut spec, patch);
    }
    json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {}, "spec": spec})
}

/// An object that a daemon takes the Leases of, and then leaves alone: its callsign is invalid.
pub(crate) fn idle_member() -> Value {
    let spec = json!({"port": 9990, "callsign": "not a name"});
    json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {}, "spec": spec})
}

/// How long the members let a payload be unhealthy before they move it.
pub(crate) fn promote_timeout(plan: &Plan) -> Option<Duration> {
    let member: MultiCluster = serde_json::from_value(member(0, plan)).ok()?;
    member.spec.settings().ok()?.health.promote_timeout
}

/// The payload's manifests as JSON, which is YAML.
pub(crate) fn payload(payload: &Payload, edits: &[Edit]) -> String {
    let image = if edits.contains(&Edit::BadImage) { MISSING_IMAGE } else { IMAGE };
    let mut objects = vec![config_map("settings"), workload("Deployment", WEB, image, payload)];
    objects.extend((0..payload.config_maps).map(|number| config_map(&format!("extra-{number}"))));
    if payload.stateful_set {
        objects.push(workload("StatefulSet", "cache", IMAGE, payload));
    }
    if edits.contains(&Edit::BadWorkload) {
        objects.push(workload("Deployment", "worker", MISSING_IMAGE, payload));
    }
    if edits.contains(&Edit::WaitingClaim) {
        objects.extend(nightly_dump(payload));
    }
    objects.iter().map(|object| format!("{object}\n")).collect::<Vec<_>>().join("---\n")
}

fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"colour": "blue"}})
}

fn container(name: &str, image: &str, payload: &Payload) -> Value {
    let mut container = json!({"name": name, "image": image});
    if payload.guarded {
        container["command"] = json!(["/serve"]);
    }
    container
}

fn workload(kind: &str, name: &str, image: &str, payload: &Payload) -> Value {
    let labels = json!({"app": name});
    json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name},
        "spec": {
            "replicas": payload.pods,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels, "annotations": {ENDS_IN_MS: payload.ends_in_ms.to_string()}},
                "spec": {
                    "terminationGracePeriodSeconds": payload.grace_seconds,
                    "containers": [container(name, image, payload)],
                },
            },
        },
    })
}

/// A late-binding PVC, and its only consumer, which is not due during a run.
fn nightly_dump(payload: &Payload) -> [Value; 2] {
    let claim = json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "dumps"},
        "spec": {
            "storageClassName": LATE_BINDING_CLASS, "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    });
    let pod = json!({
        "restartPolicy": "Never", "containers": [container("dump", IMAGE, payload)],
        "volumes": [{"name": "dumps", "persistentVolumeClaim": {"claimName": "dumps"}}],
    });
    let job = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "dump"},
        "spec": {"schedule": "0 2 * * *", "jobTemplate": {"spec": {"template": {"spec": pod}}}},
    });
    [claim, job]
}
