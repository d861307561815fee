//! One member's payload: its revision, its workloads and their failing pods. No manifest's text is kept.

use std::time::Duration;

use flagship_k8s_api::short_hash;
use flagship_payload::{GroupKind, Manifest, PodReason, Readiness, assess};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use serde::Serialize;
use serde_json::Value;

use super::poll::Object;
use crate::cluster::Cluster;
use crate::install::objects::selector;
use crate::liveness::Renewal;
use crate::manifests;
use crate::workloads::{self, Live, Workloads};

/// How often a payload is read while its status is current and all is well, after an error, and while it changes or fails.
const AT_REST: Duration = Duration::from_secs(30);
const AFTER_ERROR: Duration = Duration::from_secs(10);
const IN_TROUBLE: Duration = Duration::from_secs(2);
/// An older inspection is not shown.
pub(super) const MAX_AGE: Duration = Duration::from_secs(90);
/// Pods listed for one workload, as the daemon does.
const MAX_LISTED: u32 = 100;
/// Pods shown for one workload. Replicas mostly fail alike.
const MAX_SHOWN: usize = 5;
/// Hexadecimal digits of a revision, as of a short Git hash.
const DIGITS: usize = 7;

/// What the API server had of one member's payload.
pub(super) struct Inspection {
    pub(super) at: Timestamp,
    /// The [`Object::version`] that it was read for.
    pub(super) version: u64,
    /// `None` if the payload is empty or cannot be read.
    pub(super) revision: Option<String>,
    /// `None` if the workloads cannot be read.
    pub(super) summary: Option<Workloads>,
    pub(super) workloads: Vec<Workload>,
    /// Roughly how many requests it took.
    pub(super) requests: usize,
}

impl Inspection {
    /// How long after this inspection the next one is due.
    pub(super) fn period(&self, one: &Object) -> Duration {
        let leads = one.object.status.as_ref().is_some_and(|status| status.leading);
        let is_unverified = !matches!(one.renewal, Renewal::Recent | Renewal::Unknown);
        let is_suspect = |workload: &Workload| workload.problem.is_some() || !leads || is_unverified;
        match &self.summary {
            _ if self.version != one.version => Duration::ZERO,
            None => AFTER_ERROR,
            Some(summary) if !summary.down.is_empty() || self.workloads.iter().any(is_suspect) => IN_TROUBLE,
            Some(_) => AT_REST,
        }
    }
}

/// A Deployment, StatefulSet or DaemonSet that exists.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Workload {
    pub(super) kind: String,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) ready: u64,
    pub(super) desired: u64,
    images: Vec<String>,
    /// Why it is not ready.
    problem: Option<String>,
    /// Pods that are not ready, failures first.
    pub(super) pods: Vec<UnreadyPod>,
    /// How many more there are.
    more_pods: usize,
    /// Why its pods could not be listed.
    pods_error: Option<String>,
}

#[derive(Clone, Serialize)]
pub(super) struct UnreadyPod {
    name: String,
    node: Option<String>,
    restarts: i32,
    reason: String,
    /// False if it may only be starting.
    pub(super) failed: bool,
}

pub(super) async fn inspect(cluster: &Cluster, one: &Object) -> Inspection {
    let (at, object) = (Timestamp::now(), &one.object);
    let namespace = object.namespace().unwrap_or_default();
    // The error may quote the payload. The daemon reports it in a condition.
    let payload = manifests::of(cluster, &namespace, &object.spec).await.unwrap_or_default();
    let revision = revision(&payload);
    let named = payload.iter().filter(|manifest| manifest.group == "apps").count();
    let (summary, live) = match workloads::is_remote(object) {
        true => (Some(Workloads::default()), None),
        false => workloads::read(cluster, object, payload).await.unzip(),
    };
    let mut workloads = Vec::new();
    for live in live.into_iter().flatten() {
        workloads.push(workload(cluster, live).await);
    }
    let pod_lists = workloads.iter().filter(|workload| workload.problem.is_some()).count();
    let requests = object.spec.payload_from.len() + named.max(workloads.len()) + pod_lists;
    Inspection { at, version: one.version, revision, summary, workloads, requests }
}

/// A hash of the manifests, whatever their order and formatting. It leaves out Secrets' values, which it would help to guess.
fn revision(payload: &[Manifest]) -> Option<String> {
    let canonical = |manifest: &Manifest| {
        let mut body = manifest.body.clone();
        if manifest.group.is_empty() && manifest.kind == "Secret" {
            body.retain(|field, _| field == "type");
        }
        let mut body = Value::Object(body);
        body.sort_all_objects();
        format!("{} {:?} {} {body}", manifest.kind, manifest.namespace, manifest.name)
    };
    let mut texts: Vec<String> = payload.iter().map(canonical).collect();
    texts.sort();
    (!texts.is_empty()).then(|| short_hash(&texts.join("\n")).chars().take(DIGITS).collect())
}

async fn workload(cluster: &Cluster, Live { kind, ready, desired, object }: Live) -> Workload {
    let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
    let live = serde_json::to_value(object).unwrap_or_default();
    let problem = match assess(&GroupKind { group: "apps".into(), kind: kind.clone() }, &live) {
        Readiness::Ready => None,
        Readiness::InProgress(why) | Readiness::Failed(why) => Some(why),
    };
    let (mut pods, pods_error) = match problem {
        Some(_) => match unready_pods(cluster, &namespace, &live).await {
            Ok(pods) => (pods, None),
            Err(error) => (Vec::new(), Some(error)),
        },
        None => (Vec::new(), None),
    };
    let more_pods = pods.len().saturating_sub(MAX_SHOWN);
    pods.truncate(MAX_SHOWN);
    let containers = live["spec"]["template"]["spec"]["containers"].as_array().into_iter().flatten();
    let images = containers.filter_map(|container| Some(container["image"].as_str()?.to_owned())).collect();
    Workload { kind, namespace, name, ready, desired, images, problem, pods, more_pods, pods_error }
}

async fn unready_pods(cluster: &Cluster, namespace: &str, live: &Value) -> Result<Vec<UnreadyPod>, String> {
    let selector = selector(&live["spec"]["selector"]);
    let Some(selector) = selector.filter(|selector| !selector.selects_all()) else { return Ok(Vec::new()) };
    let params = ListParams::default().labels_from(&selector).limit(MAX_LISTED);
    let api = Api::<Pod>::namespaced(cluster.client.clone(), namespace);
    let pods = cluster.call(api.list(&params)).await.map_err(|error| error.what)?;
    let unready = |pod: &Pod| {
        let json = serde_json::to_value(pod).ok().filter(|pod| !flagship_payload::GuardTrial::is_pod(pod))?;
        let (reason, name) = (PodReason::of(&json)?, pod.name_any());
        let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        Some(UnreadyPod {
            node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
            restarts: containers.map(|container| container.restart_count).fold(0, i32::saturating_add),
            reason: reason.text.strip_prefix(&format!("pod {name}: ")).unwrap_or(&reason.text).to_owned(),
            failed: reason.is_failure,
            name,
        })
    };
    let mut pods: Vec<_> = pods.iter().filter_map(unready).collect();
    pods.sort_by_key(|pod| !pod.failed);
    Ok(pods)
}
