//! What the daemon needs to know about a pod with a guard.

use flagship_k8s_api::GUARD_LABEL;
use serde_json::{Value, json};

use crate::model::guard::{applications, is_wrapped};
use crate::model::json::{hash, is_finished, items, text};
use crate::preflight::stranded::has_lost_its_node;

/// Annotation on a pod that gets no more permits, from any replica of the daemon.
pub(super) const REVOKED: &str = "kube-vip.io/guard-revoked";
/// Annotation on a pod that has passed the gate: the comma-separated lost nodes that its affinity excludes.
pub(super) const AVOIDS: &str = "kube-vip.io/guard-avoids";

/// A pod with the guard's label.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GuardedPod {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// Its resource version.
    pub version: String,
    /// Its node, once it is scheduled.
    pub node: Option<String>,
    /// Every container is guarded or exempt.
    pub is_covered: bool,
    /// The kubelet has reported on its containers.
    pub is_reported: bool,
    /// The kubelet last reported a guarded container as running.
    pub is_running: bool,
    /// The kubelet has reported its end.
    pub has_ended: bool,
    /// It ends by itself when its work is done, as in a Job.
    pub may_complete: bool,
    /// The node controller has marked it as not ready.
    pub is_on_unready_node: bool,
    /// It never had the gate, as in a DaemonSet, so a replacement would get the same node.
    pub is_pinned: bool,
    /// It gets no more permits.
    pub is_revoked: bool,
    /// Its grace period in seconds, if it is being deleted.
    pub terminating: Option<u64>,
    /// Changes when it is scheduled, and when a container starts or ends.
    pub report: u64,
    /// The names of its PVCs.
    pub claims: Vec<String>,
    /// The lost nodes that it cannot be scheduled on.
    pub avoids: Vec<String>,
    /// Its scheduling gates and affinity, while it waits at the guard's gate.
    pub gated: Option<Value>,
}

impl GuardedPod {
    /// Of a pod as the API server returns it.
    pub fn of(pod: &Value) -> Self {
        let (metadata, spec, status) = (&pod["metadata"], &pod["spec"], &pod["status"]);
        let statuses = || items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
        let is_running = statuses()
            .filter(|one| one["state"]["running"].is_object())
            .any(|one| applications(pod).any(|container| container["name"] == one["name"]));
        let states: Vec<_> = statuses().map(|one| (&one["state"], &one["restartCount"])).collect();
        let claims =
            items(&spec["volumes"]).filter_map(|one| one["persistentVolumeClaim"]["claimName"].as_str());
        Self {
            namespace: text(&metadata["namespace"]).into(),
            name: text(&metadata["name"]).into(),
            uid: text(&metadata["uid"]).into(),
            version: text(&metadata["resourceVersion"]).into(),
            node: spec["nodeName"].as_str().map(Into::into),
            is_covered: applications(pod).all(is_wrapped),
            is_reported: !states.is_empty(),
            is_running,
            // The garbage collector fails the pods of a deleted Node, but leaves their containers' states alone.
            has_ended: is_finished(pod) && !is_running,
            may_complete: matches!(text(&spec["restartPolicy"]), "Never" | "OnFailure"),
            is_on_unready_node: has_lost_its_node(pod),
            is_pinned: metadata["annotations"][AVOIDS].is_null(),
            is_revoked: metadata["annotations"][REVOKED] == metadata["uid"],
            terminating: metadata["deletionTimestamp"]
                .is_string()
                .then(|| metadata["deletionGracePeriodSeconds"].as_u64().unwrap_or_default()),
            report: hash(&(&spec["nodeName"], states)),
            claims: claims.map(Into::into).collect(),
            avoids: text(&metadata["annotations"][AVOIDS]).split_terminator(',').map(Into::into).collect(),
            gated: items(&spec["schedulingGates"])
                .any(|gate| gate["name"] == GUARD_LABEL)
                .then(|| json!({"schedulingGates": spec["schedulingGates"], "affinity": spec["affinity"]})),
        }
    }
}
