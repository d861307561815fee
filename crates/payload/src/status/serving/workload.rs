//! Judges from an object's status whether it serves.

use flagship_k8s_api::APPLIED_ANNOTATION;
use serde_json::{Value, json};

use crate::integrations;
use crate::model::json::hex_hash;
use crate::model::object::ObjectId;
use crate::plan::threshold::Threshold;
use crate::status::idle::{is_paused, is_scaled_to_zero};
use crate::status::readiness::{Readiness, assess};

/// Whether a workload serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Availability {
    /// It has enough available pods, and at least one is of the current revision.
    Current,
    /// It has enough available pods, but none is known to be of the current revision.
    OldPods,
    /// It has too few.
    Unavailable,
    /// It is suspended, paused or scaled to zero.
    Idle,
    /// It is exempt, or other workloads decide for it.
    Ignored,
}

/// A long-running workload or a custom resource, as it was observed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workload {
    /// Which.
    pub id: ObjectId,
    /// Changes with each edit; `None` while the object does not exist.
    pub revision: Option<String>,
    /// Whether it serves.
    pub availability: Availability,
    /// Available pods.
    pub pods: u64,
    /// Whether its rollout has finished.
    pub ready: bool,
    /// Whether it reports that its rollout has failed.
    pub failed: bool,
    /// Whether it was created for a custom resource of the payload.
    pub dependent: bool,
    /// Why it does not serve or is not ready.
    pub detail: String,
    /// It is not known to want pods, so it counts only in a payload without other workloads.
    uncertain: bool,
    /// The object whose pods explain a failure.
    pub(super) pods_of: Option<ObjectId>,
}

impl Workload {
    /// One that does not exist.
    pub fn missing(id: ObjectId) -> Self {
        Self {
            uncertain: !id.is_long_running_kind(),
            id,
            revision: None,
            availability: Availability::Unavailable,
            pods: 0,
            ready: false,
            failed: false,
            dependent: false,
            detail: "it does not exist".into(),
            pods_of: None,
        }
    }

    /// Judged by readiness alone.
    fn found(id: &ObjectId, live: &Value, configs: &[&Value]) -> Self {
        let applied = &live["metadata"]["annotations"][APPLIED_ANNOTATION];
        let revision = Some(hex_hash(&json!([applied, live["spec"]["template"], configs])));
        let found = Self { revision, ..Self::missing(id.clone()) };
        match assess(&id.group_kind(), live) {
            Readiness::Ready => {
                Self { availability: Availability::Current, ready: true, detail: String::new(), ..found }
            }
            Readiness::InProgress(detail) => Self { detail, ..found },
            Readiness::Failed(detail) => Self { detail, failed: true, ..found },
        }
    }

    fn count(&mut self, Pods { desired, available, is_current }: Pods, threshold: Option<Threshold>) {
        let required = threshold.unwrap_or(Threshold::Pods(1)).required(desired);
        (self.pods, self.uncertain) = (available, false);
        self.availability = match () {
            () if desired == 0 => Availability::Idle,
            () if available < required => Availability::Unavailable,
            () if is_current => Availability::Current,
            () => Availability::OldPods,
        };
        if available < required {
            self.detail = format!("{available} of {desired} pods are available, {required} required");
        }
    }

    fn excuse(&mut self, is_idle: bool, threshold: Option<Threshold>) {
        if is_idle {
            (self.ready, self.failed) = (true, false);
        }
        if threshold == Some(Threshold::Exempt) {
            (self.availability, self.pods) = (Availability::Ignored, 0);
        } else if is_idle && self.availability == Availability::Unavailable {
            self.availability = Availability::Idle;
        }
    }
}

#[derive(Clone, Copy)]
struct Pods {
    desired: u64,
    available: u64,
    /// At least one available pod is of the current revision.
    is_current: bool,
}

impl Pods {
    fn of(id: &ObjectId, live: &Value) -> Self {
        let status = &live["status"];
        let count = |field: &str| status[field].as_u64().unwrap_or(0);
        let old = |all, updated| count(all).saturating_sub(count(updated));
        let replicas = live["spec"]["replicas"].as_u64().unwrap_or(1);
        let (desired, available, old) = match id.kind.as_str() {
            "Pod" => {
                let is_ready = assess(&id.group_kind(), live) == Readiness::Ready;
                (1, u64::from(is_ready && status["phase"] == "Running"), 0)
            }
            "DaemonSet" if status["observedGeneration"].is_null() => (1, 0, 0),
            "DaemonSet" => (
                count("desiredNumberScheduled"),
                count("numberAvailable"),
                old("currentNumberScheduled", "updatedNumberScheduled"),
            ),
            "Deployment" | "StatefulSet" => {
                (replicas, count("availableReplicas"), old("replicas", "updatedReplicas"))
            }
            _ => (replicas, count("availableReplicas"), 0),
        };
        let generation = live["metadata"]["generation"].as_i64();
        let is_stale = status["observedGeneration"].as_i64().is_some_and(|seen| Some(seen) < generation);
        Self { desired, available, is_current: available > old && !is_stale }
    }
}

/// A Pod that runs to completion counts no more than a Job does, unless it is annotated.
fn is_long_running(live: &Value) -> bool {
    live["spec"]["restartPolicy"].as_str().is_none_or(|policy| policy == "Always")
        || Threshold::of(live).is_some()
}

/// Judges a built-in workload; `None` if it is not long-running.
pub(super) fn builtin(
    id: &ObjectId,
    live: &Value,
    parent: Option<&Value>,
    configs: &[&Value],
) -> Option<Workload> {
    if live.is_null() {
        return Some(Workload::missing(id.clone()));
    }
    let threshold = Threshold::of(live).or(parent.and_then(Threshold::of));
    let found = Workload::found(id, live, configs);
    let mut workload = Workload { dependent: parent.is_some(), pods_of: Some(id.clone()), ..found };
    workload.count(Pods::of(id, live), threshold);
    if id.kind == "DaemonSet" && workload.availability == Availability::Idle {
        // Either by design, or because every node is tainted as lost.
        (workload.availability, workload.uncertain) = (Availability::Unavailable, threshold.is_none());
        workload.detail = "no node is eligible for its pods".into();
    }
    workload.excuse(is_paused(live) || is_scaled_to_zero(live), threshold);
    if parent.is_some_and(is_paused) && workload.availability == Availability::Unavailable {
        // Another cluster would not create it at all. It stays unready, so it is reported.
        workload.availability = Availability::Idle;
    }
    is_long_running(live).then_some(workload)
}

/// Judges a custom resource by the workloads and pods created for it, and by its readiness if there are none.
pub(super) fn custom(id: &ObjectId, live: &Value, dependents: &[(ObjectId, Value)]) -> Vec<Workload> {
    if live.is_null() {
        return vec![Workload::missing(id.clone())];
    }
    let threshold = Threshold::of(live);
    let (terminating, running): (Vec<_>, Vec<_>) = dependents
        .iter()
        .filter(|(_, dependent)| is_long_running(dependent))
        .partition(|(_, dependent)| !dependent["metadata"]["deletionTimestamp"].is_null());
    // Evicted pods that nothing replaced count as down: the resource's own status is stale if its operator died too.
    let counted = if running.is_empty() { terminating } else { running };
    // An operator's own Pods and ReplicaSets are replicas of one workload.
    let (replicas, separate): (Vec<_>, Vec<_>) =
        counted.into_iter().partition(|(id, _)| matches!(id.kind.as_str(), "Pod" | "ReplicaSet"));
    let mut parent = Workload::found(id, live, &[]);
    if !replicas.is_empty() {
        let mut all = Pods { desired: 0, available: 0, is_current: parent.ready };
        for (id, replica) in replicas {
            let pods = Pods::of(id, replica);
            all.desired = all.desired.saturating_add(pods.desired);
            all.available = all.available.saturating_add(pods.available);
            if pods.available < pods.desired {
                parent.pods_of.get_or_insert_with(|| id.clone());
            }
        }
        parent.count(all, threshold);
    } else if !separate.is_empty() {
        parent.availability = Availability::Ignored;
    } else if let Some(pods) = reported_pods(live, parent.ready) {
        parent.count(pods, threshold);
    } else if live["status"].is_null() && wants_pods(&live["spec"]) {
        parent.count(Pods { desired: 1, available: 0, is_current: false }, threshold);
        parent.detail = "it has no pods and no status: check that its operator is running".into();
    } else {
        let awaits_install = integrations::all().any(|one| one.awaits_install((&id.group_kind(), live)));
        let lacks_pods = !parent.ready && (wants_pods(&live["spec"]) || awaits_install);
        parent.uncertain = threshold.is_none() && !lacks_pods;
    }
    parent.excuse(is_paused(live) || is_scaled_to_zero(live), threshold);
    let separate = separate.into_iter().filter_map(|(id, dependent)| builtin(id, dependent, Some(live), &[]));
    separate.chain([parent]).collect()
}

/// The counts of a custom resource that is modelled on a Deployment.
fn reported_pods(live: &Value, is_current: bool) -> Option<Pods> {
    let (spec, status) = (&live["spec"], &live["status"]);
    let is_unreconciled = status.is_null() && spec["template"]["spec"]["containers"].is_array();
    let available = status["availableReplicas"].as_u64().or(status["readyReplicas"].as_u64());
    let available = available.or(is_unreconciled.then_some(0))?;
    Some(Pods { desired: spec["replicas"].as_u64()?, available, is_current })
}

/// The `replicas` of a topic, which also has `partitions`, are not pods.
fn wants_pods(spec: &Value) -> bool {
    let count = spec["instances"].as_u64().or(spec["replicas"].as_u64());
    count.is_some_and(|count| count > 0) && spec["partitions"].is_null()
}

/// Ignores objects that may not want pods if any other does: a Certificate that is not ready must not stop a Deployment.
pub(super) fn decisive(mut workloads: Vec<Workload>) -> Vec<Workload> {
    if workloads.iter().any(|workload| !workload.uncertain) {
        for workload in workloads.iter_mut().filter(|workload| workload.uncertain) {
            workload.availability = Availability::Ignored;
        }
    }
    workloads
}
