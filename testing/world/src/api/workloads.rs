//! The controllers of Deployments, ReplicaSets, StatefulSets and CRDs.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::api::apply::timestamp;
use crate::api::deletion;
use crate::api::server::{DEFINITIONS, Server};
use crate::api::store::Key;

const MANAGER: &str = "kube-controller-manager";
const DEPLOYMENTS: &str = "deployments.apps";
const REPLICA_SETS: &str = "replicasets.apps";
const STATEFUL_SETS: &str = "statefulsets.apps";
/// The default `progressDeadlineSeconds`.
const PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_secs(600);

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn count(value: &Value, default: u64) -> u64 {
    value.as_u64().unwrap_or(default)
}

fn is_going(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// What an object of this kind owns, by key.
fn owned(server: &Server, owner: &Value, resource: &str, namespace: &str) -> Vec<(Key, Arc<Value>)> {
    let uid = text(&owner["metadata"]["uid"]);
    let is_owned = |object: &Value| {
        let owners = object["metadata"]["ownerReferences"].as_array().into_iter().flatten();
        owners.into_iter().any(|one| one["uid"] == uid)
    };
    let objects = server.store.list(resource, namespace).filter(|(_, object)| is_owned(object));
    objects.map(|(key, object)| (key.clone(), Arc::clone(object))).collect()
}

fn owner_of(object: &Value) -> Value {
    json!([{
        "apiVersion": object["apiVersion"], "kind": object["kind"], "name": object["metadata"]["name"],
        "uid": object["metadata"]["uid"], "controller": true, "blockOwnerDeletion": true,
    }])
}

fn all(server: &Server, resource: &str) -> Vec<(Key, Arc<Value>)> {
    let objects = server.store.list(resource, "").filter(|(_, object)| !is_going(object));
    objects.map(|(key, object)| (key.clone(), Arc::clone(object))).collect()
}

/// The names of a definition are free, and its kind is served.
fn establish(definition: &mut Value) {
    definition["status"] = json!({
        "acceptedNames": definition["spec"]["names"],
        "conditions": [
            {"type": "NamesAccepted", "status": "True", "reason": "NoConflicts", "message": "no conflicts found"},
            {"type": "Established", "status": "True", "reason": "InitialNamesAccepted", "message": "the initial names have been accepted"},
        ],
    });
}

/// One round of all controllers.
pub(crate) fn reconcile(server: &mut Server) {
    for (key, _) in
        all(server, DEFINITIONS).iter().filter(|(_, known)| known["status"]["conditions"].is_null())
    {
        server.change(key, "kube-apiserver", "status", establish);
    }
    for (key, deployment) in all(server, DEPLOYMENTS) {
        deploy(server, &key, &deployment);
    }
    for (key, set) in all(server, REPLICA_SETS) {
        replicate(server, &key, &set);
    }
    for (key, set) in all(server, STATEFUL_SETS) {
        run_in_order(server, &key, &set);
    }
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    !is_going(pod) && conditions.any(|one| one["type"] == "Ready" && one["status"] == "True")
}

fn create_pod(server: &mut Server, key: &Key, owner: &Value) {
    let mut pod = owner["spec"]["template"].clone();
    pod["metadata"]["ownerReferences"] = owner_of(owner);
    if owner["kind"] == "ReplicaSet"
        && let Some((_, hash)) = text(&owner["metadata"]["name"]).rsplit_once('-')
    {
        pod["metadata"]["labels"]["pod-template-hash"] = json!(hash);
    }
    server.make(key, MANAGER, &pod);
}

/// The workload's name with a hash of its pod template.
fn revision(key: &Key, workload: &Value) -> String {
    let mut hasher = DefaultHasher::new();
    workload["spec"]["template"].to_string().hash(&mut hasher);
    format!("{}-{:08x}", key.name, hasher.finish() >> 32)
}

/// A rolling update with `maxSurge: 1` and `maxUnavailable: 0`, which is the default for up to three replicas.
fn deploy(server: &mut Server, key: &Key, deployment: &Value) {
    let spec = &deployment["spec"];
    let current = Key::new(REPLICA_SETS, &key.namespace, &revision(key, deployment));
    let wanted = count(&spec["replicas"], 1);
    let sets = owned(server, deployment, REPLICA_SETS, &key.namespace);
    let (new, old): (Vec<_>, Vec<_>) = sets.iter().cloned().partition(|(set, _)| *set == current);
    let sum = |sets: &[(Key, Arc<Value>)], part: &str, field: &str| -> u64 {
        sets.iter().map(|(_, set)| count(&set[part][field], 0)).sum()
    };
    let surged = wanted.min((wanted + 1).saturating_sub(sum(&old, "spec", "replicas")));
    let mut still_needed = wanted.saturating_sub(sum(&new, "status", "readyReplicas"));
    for (set, object) in &sets {
        let mut replicas = surged;
        if *set != current {
            replicas = count(&object["spec"]["replicas"], 0).min(still_needed);
            still_needed -= replicas.min(count(&object["status"]["readyReplicas"], 0));
        }
        if object["spec"]["replicas"] != replicas {
            server.change(set, MANAGER, "", |set| set["spec"]["replicas"] = json!(replicas));
        }
    }
    if new.is_empty() {
        let set = json!({
            "metadata": {"ownerReferences": owner_of(deployment), "labels": spec["template"]["metadata"]["labels"]},
            "spec": {"replicas": surged, "selector": spec["selector"], "template": spec["template"]},
        });
        server.make(&current, MANAGER, &set);
    }
    let pods = Pods {
        all: sum(&sets, "status", "replicas"),
        updated: sum(&new, "status", "replicas"),
        ready: sum(&sets, "status", "readyReplicas"),
    };
    let mut status = pods.status(deployment);
    status["conditions"] = pods.conditions(deployment, wanted);
    if deployment["status"] != status {
        server.change(key, MANAGER, "status", |deployment| deployment["status"] = status);
    }
}

/// A workload's pod counts.
struct Pods {
    all: u64,
    updated: u64,
    ready: u64,
}

impl Pods {
    fn status(&self, workload: &Value) -> Value {
        let mut status = json!({"observedGeneration": workload["metadata"]["generation"]});
        let counts = [
            ("replicas", self.all),
            ("updatedReplicas", self.updated),
            ("readyReplicas", self.ready),
            ("availableReplicas", self.ready),
        ];
        counts.iter().filter(|(_, pods)| *pods > 0).for_each(|(field, pods)| status[*field] = json!(pods));
        status
    }

    /// A Deployment's conditions. A rollout that has completed stays complete when a pod fails.
    fn conditions(&self, deployment: &Value, wanted: u64) -> Value {
        let before = &deployment["status"]["conditions"];
        let available = match self.ready >= wanted {
            true => ("True", "MinimumReplicasAvailable"),
            false => ("False", "MinimumReplicasUnavailable"),
        };
        let is_overdue = text(&before[1]["lastUpdateTime"])
            .parse()
            .is_ok_and(|at: Timestamp| Timestamp::now() > at + PROGRESS_DEADLINE);
        let progressing = match text(&before[1]["reason"]) {
            reason
                if self.all == self.updated
                    && (self.ready >= wanted || reason == "NewReplicaSetAvailable") =>
            {
                ("True", "NewReplicaSetAvailable")
            }
            "ReplicaSetUpdated" if is_overdue => ("False", "ProgressDeadlineExceeded"),
            "ProgressDeadlineExceeded" => ("False", "ProgressDeadlineExceeded"),
            _ => ("True", "ReplicaSetUpdated"),
        };
        json!([
            condition(&before[0], "Available", available),
            condition(&before[1], "Progressing", progressing)
        ])
    }
}

fn condition(before: &Value, kind: &str, (status, reason): (&str, &str)) -> Value {
    if before["reason"] == reason {
        return before.clone();
    }
    let now = json!(timestamp());
    let since = if before["status"] == status { &before["lastTransitionTime"] } else { &now };
    json!({"type": kind, "status": status, "reason": reason, "lastUpdateTime": now, "lastTransitionTime": since})
}

/// A StatefulSet creates its pods in order, and replaces one only when it is gone. It updates them from the last.
fn run_in_order(server: &mut Server, key: &Key, set: &Value) {
    for ordinal in 0..count(&set["spec"]["replicas"], 1) {
        let pod = Key::new("pods", &key.namespace, &format!("{}-{ordinal}", key.name));
        if server.store.get(&pod).is_none() {
            create_pod(server, &pod, set);
        }
        if !server.store.get(&pod).is_some_and(|pod| is_ready(pod)) {
            break;
        }
    }
    let pods = owned(server, set, "pods", &key.namespace);
    let (all, ready) = (pods.len() as u64, pods.iter().filter(|(_, pod)| is_ready(pod)).count() as u64);
    let containers = &set["spec"]["template"]["spec"]["containers"];
    let outdated: Vec<_> = pods.iter().filter(|(_, pod)| pod["spec"]["containers"] != *containers).collect();
    if let Some((pod, _)) = outdated.last().filter(|_| ready == all) {
        deletion::delete(server, pod, None, false);
    }
    let mut status = Pods { all, updated: all - outdated.len() as u64, ready }.status(set);
    status["currentReplicas"] = json!(all);
    status["currentRevision"] = json!(revision(key, set));
    status["updateRevision"] = status["currentRevision"].clone();
    if set["status"] != status {
        server.change(key, MANAGER, "status", |set| set["status"] = status);
    }
}

/// A ReplicaSet has as many pods as it says.
fn replicate(server: &mut Server, key: &Key, set: &Value) {
    let wanted = usize::try_from(count(&set["spec"]["replicas"], 1)).unwrap_or(usize::MAX);
    let mut pods = owned(server, set, "pods", &key.namespace);
    pods.retain(|(_, pod)| !is_going(pod));
    let ready = pods.iter().filter(|(_, pod)| is_ready(pod)).count();
    for _ in pods.len()..wanted {
        let name = server.new_name(&format!("{}-", key.name));
        create_pod(server, &Key::new("pods", &key.namespace, &name), set);
    }
    for (pod, _) in pods.iter().skip(wanted) {
        deletion::delete(server, pod, None, false);
    }
    let mut status =
        json!({"replicas": pods.len().min(wanted), "observedGeneration": set["metadata"]["generation"]});
    if ready > 0 {
        status["readyReplicas"] = json!(ready.min(wanted));
        status["availableReplicas"] = json!(ready.min(wanted));
    }
    if set["status"] != status {
        server.change(key, MANAGER, "status", |set| set["status"] = status);
    }
}
