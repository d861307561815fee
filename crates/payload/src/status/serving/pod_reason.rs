//! Why a workload's pods are not available, as Kubernetes reports it.

use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::ListParams;
use kube::core::Selector;
use serde_json::{Value, json};

use super::Workload;
use crate::client::cluster::Cluster;
use crate::model::json::items;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;

/// Pods or Events that are read for one message.
const MAX_LISTED: u32 = 100;
/// Leaves room in a condition's message for what happens next.
const MAX_CHARS: usize = 400;

/// Why a pod is not available.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodReason {
    /// The pod, the reason and its message.
    pub text: String,
    /// False for a pod that may only be starting.
    pub is_failure: bool,
}

impl PodReason {
    /// The reason of one Pod object; `None` if it is ready. Never includes a container's output.
    pub fn of(pod: &Value) -> Option<Self> {
        of_pod(pod)
    }

    fn new(subject: &str, state: &Value, is_failure: bool) -> Self {
        let parts = [Some(subject), state["reason"].as_str(), state["message"].as_str()];
        let text = Vec::from_iter(parts.into_iter().flatten()).join(": ");
        Self { text: text.trim_end_matches('.').chars().take(MAX_CHARS).collect(), is_failure }
    }
}

impl Cluster {
    /// The most telling reason among a workload's pods; `None` if there is none, or it cannot be read.
    pub async fn pod_reason(&self, workload: &Workload) -> Option<PodReason> {
        let id = workload.pods_of.as_ref()?;
        let live = self.whole(id, "v1").await.ok()??;
        if id.kind == "Pod" {
            return of_pod(&live);
        }
        if let Some(failure) = condition(&live, "ReplicaFailure", "True") {
            return Some(PodReason::new("ReplicaFailure", failure, true));
        }
        let params = ListParams::default().labels_from(&selector(id, &live)?).limit(MAX_LISTED);
        let api = self.typed::<Pod>(&id.namespace);
        let pods = self.ask(Verb::List, "pods", || api.list(&params)).await.ok()?;
        let reasons = pods.iter().filter_map(|pod| of_pod(&serde_json::to_value(pod).ok()?));
        match reasons.min_by_key(|reason| !reason.is_failure) {
            None if matches!(id.kind.as_str(), "StatefulSet" | "DaemonSet") => {
                self.failed_create(id, &live).await
            }
            reason => reason,
        }
    }

    /// StatefulSets and DaemonSets report a refused pod only in an Event.
    async fn failed_create(&self, id: &ObjectId, live: &Value) -> Option<PodReason> {
        let fields = format!("reason=FailedCreate,involvedObject.uid={}", live["metadata"]["uid"].as_str()?);
        let params = ListParams::default().fields(&fields).limit(MAX_LISTED);
        let api = self.typed::<Event>(&id.namespace);
        let events = self.ask(Verb::List, "events", || api.list(&params)).await.ok()?;
        let last = events.into_iter().max_by_key(|event| event.last_timestamp.clone())?;
        Some(PodReason::new("FailedCreate", &json!({"message": last.message}), true))
    }
}

fn selector(id: &ObjectId, live: &Value) -> Option<Selector> {
    let selector = match id.kind.as_str() {
        "ReplicationController" => json!({"matchLabels": live["spec"]["selector"]}),
        _ => live["spec"]["selector"].clone(),
    };
    serde_json::from_value::<LabelSelector>(selector).ok()?.try_into().ok()
}

fn condition<'a>(live: &'a Value, which: &str, status: &str) -> Option<&'a Value> {
    items(&live["status"]["conditions"]).find(|one| one["type"] == which && one["status"] == status)
}

pub(super) fn of_pod(pod: &Value) -> Option<PodReason> {
    if condition(pod, "Ready", "True").is_some() {
        return None;
    }
    let (name, status) = (format!("pod {}", pod["metadata"]["name"].as_str()?), &pod["status"]);
    if pod["metadata"]["deletionTimestamp"].is_string() {
        return Some(PodReason::new(&name, &json!({"reason": "Terminating"}), false));
    }
    if let Some(unscheduled) = condition(pod, "PodScheduled", "False") {
        return Some(PodReason::new(&name, unscheduled, unscheduled["reason"] != "SchedulingGated"));
    }
    let containers = items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
    let reasons = containers.filter_map(|container| {
        let (waiting, ended) = (&container["state"]["waiting"], &container["state"]["terminated"]);
        if let Some(code) = ended["exitCode"].as_i64().filter(|code| *code != 0) {
            // Not its message: that is the container's own output.
            let state = json!({"reason": ended["reason"], "message": format!("exit code {code}")});
            return Some(PodReason::new(&name, &state, true));
        }
        let is_starting = matches!(waiting["reason"].as_str()?, "ContainerCreating" | "PodInitializing");
        Some(PodReason::new(&name, waiting, !is_starting))
    });
    let evicted = status["reason"].is_string().then(|| PodReason::new(&name, status, true));
    evicted.or(reasons.min_by_key(|reason| !reason.is_failure)).or_else(|| {
        let node =
            pod["spec"]["nodeName"].as_str().map(|node| format!(" on node {node}")).unwrap_or_default();
        let unready = condition(pod, "Ready", "False").unwrap_or(&Value::Null);
        Some(PodReason::new(&format!("{name}{node} is not ready"), unready, false))
    })
}
