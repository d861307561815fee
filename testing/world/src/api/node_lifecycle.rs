//! Node objects, and what the node lifecycle controller and `kubectl drain` do to them and their pods.

use std::time::Duration;

use serde_json::{Value, json};

use crate::api::apply::timestamp;
use crate::api::deletion;
use crate::api::server::Server;
use crate::api::store::Key;

/// Worker nodes of a cluster.
pub(crate) const NODES: usize = 3;
/// Kubernetes' default `--node-monitor-grace-period`.
pub(crate) const UNREACHABLE_AFTER: Duration = Duration::from_secs(50);
/// How long pods tolerate an unreachable node by default.
const TOLERATION: Duration = Duration::from_secs(300);
const MANAGER: &str = "kube-controller-manager";

pub(crate) fn name(node: usize) -> String {
    format!("node-{node}")
}

fn key(node: usize) -> Key {
    Key::new("nodes", "", &name(node))
}

fn conditions(is_reachable: bool) -> Value {
    let (status, reason) =
        if is_reachable { ("True", "KubeletReady") } else { ("Unknown", "NodeStatusUnknown") };
    json!([{"type": "Ready", "status": status, "reason": reason, "lastTransitionTime": timestamp()}])
}

/// Creates the Node objects.
pub(super) fn register(server: &mut Server) {
    let capacity = json!({"cpu": "4", "memory": "16Gi", "pods": "110"});
    for node in 0..NODES {
        let object = json!({
            "apiVersion": "v1", "kind": "Node",
            "metadata": {"labels": {"kubernetes.io/hostname": name(node), "kubernetes.io/os": "linux"}},
            "spec": {},
            "status": {"capacity": capacity, "allocatable": capacity, "conditions": conditions(true)},
        });
        server.place(&key(node), object);
    }
}

/// Updates a Node and its pods. `silent_for` is the time since its kubelet last reported.
pub(super) fn reconcile(server: &mut Server, node: usize, silent_for: Duration, is_drained: bool) {
    let (key, is_reachable) = (key(node), silent_for < UNREACHABLE_AFTER);
    let Some(object) = server.store.get(&key) else { return };
    let was_reachable = object["status"]["conditions"][0]["status"] == "True";
    if (was_reachable, object["spec"]["unschedulable"] == true) != (is_reachable, is_drained) {
        server.change(&key, MANAGER, "", |object| object["spec"] = spec(is_reachable, is_drained));
    }
    if was_reachable != is_reachable {
        server
            .change(&key, MANAGER, "status", |node| node["status"]["conditions"] = conditions(is_reachable));
    }
    if was_reachable && !is_reachable {
        for pod in pods_on(server, &key.name) {
            server.change(&pod, MANAGER, "status", |pod| {
                let mut conditions = super::nodes::pod_conditions(false);
                let before = pod["status"]["conditions"].as_array().into_iter().flatten();
                conditions.extend(before.filter(|one| one["type"] == "ContainersReady").cloned());
                pod["status"]["conditions"] = json!(conditions);
            });
        }
    }
    if is_drained || silent_for >= UNREACHABLE_AFTER + TOLERATION {
        for pod in pods_on(server, &key.name) {
            deletion::delete(server, &pod, None, false);
        }
    }
}

fn spec(is_reachable: bool, is_drained: bool) -> Value {
    let taints = [
        (!is_reachable, "node.kubernetes.io/unreachable", "NoSchedule"),
        (!is_reachable, "node.kubernetes.io/unreachable", "NoExecute"),
        (is_drained, "node.kubernetes.io/unschedulable", "NoSchedule"),
    ];
    let taints = taints.iter().filter(|(applies, ..)| *applies);
    let taints: Vec<_> = taints.map(|(_, key, effect)| json!({"key": key, "effect": effect})).collect();
    json!({"taints": taints, "unschedulable": is_drained.then_some(true)})
}

/// The pods of a node that are not terminating.
fn pods_on(server: &Server, node: &str) -> Vec<Key> {
    let is_on =
        |pod: &Value| pod["spec"]["nodeName"] == node && pod["metadata"]["deletionTimestamp"].is_null();
    server.store.list("pods", "").filter(|(_, pod)| is_on(pod)).map(|(key, _)| key.clone()).collect()
}
