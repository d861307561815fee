//! The payload's workloads as the API server has them now, to cross-check a status that may be stale or incomplete.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{MIN_AVAILABLE_ANNOTATION, MULTICLUSTER_LABEL, ObjectState, owner_label};
use flagship_payload::Manifest;
use futures::{StreamExt as _, stream};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::{Api, ResourceExt as _};

use crate::cluster::{CALL_TIMEOUT, Cluster};
use crate::manifests;

/// The long-running kinds of the group `apps`, with the paths of their desired and ready pod counts.
const KINDS: [(&str, &str, &str); 3] = [
    ("Deployment", "/spec/replicas", "/status/readyReplicas"),
    ("StatefulSet", "/spec/replicas", "/status/readyReplicas"),
    ("DaemonSet", "/status/desiredNumberScheduled", "/status/numberReady"),
];
/// Members read concurrently, and workloads of each: far below an API server's default request limit.
const CONCURRENCY: usize = 8;
/// Shorter than the timeout of a request, so one that timed out does not count as progress.
const STALLED: Duration = CALL_TIMEOUT.saturating_sub(Duration::from_millis(100));

/// What was seen of one member's workloads. Empty if they could not be read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Workloads {
    /// Workloads with a ready pod.
    pub(crate) up: Vec<String>,
    /// Workloads that want pods and have no ready one, or were applied and are gone.
    pub(crate) down: Vec<String>,
}

impl Workloads {
    pub(crate) fn all_down(&self) -> bool {
        self.up.is_empty() && !self.down.is_empty()
    }
}

/// A workload that exists, with its pod counts.
pub(crate) struct Live {
    pub(crate) kind: String,
    pub(crate) ready: u64,
    pub(crate) desired: u64,
    pub(crate) object: DynamicObject,
}

/// The key of a member in the result of [`of_all`].
pub(crate) fn key(object: &MultiCluster) -> String {
    owner_label(&object.namespace().unwrap_or_default(), &object.name_any())
}

/// Reads the workloads of these members, unless the cluster stops answering.
pub(crate) async fn of_all(cluster: &Cluster, objects: Vec<&MultiCluster>) -> BTreeMap<String, Workloads> {
    let mut reads = Vec::new();
    for object in objects {
        reads.push(async move { (key(object), of(cluster, object).await.unwrap_or_default()) });
    }
    let (mut reads, mut seen) = (stream::iter(reads).buffer_unordered(CONCURRENCY), BTreeMap::new());
    while let Ok(Some((key, workloads))) = tokio::time::timeout(STALLED, reads.next()).await {
        seen.insert(key, workloads);
    }
    seen
}

async fn of(cluster: &Cluster, object: &MultiCluster) -> Option<Workloads> {
    if is_remote(object) {
        return None;
    }
    let home = object.namespace().unwrap_or_default();
    let payload = manifests::of(cluster, &home, &object.spec).await.unwrap_or_default();
    Some(read(cluster, object, payload).await?.0)
}

/// Whether the payload runs in another cluster than its MultiCluster.
pub(crate) fn is_remote(object: &MultiCluster) -> bool {
    object.spec.apply.destination().kube_config.is_some()
}

/// The workloads of a member with this payload, and the objects of those that exist.
pub(crate) async fn read(
    cluster: &Cluster,
    object: &MultiCluster,
    payload: Vec<Manifest>,
) -> Option<(Workloads, Vec<Live>)> {
    let mut reads = Vec::new();
    for (kind, namespace, name) in named(object, payload) {
        let Some(&(_, desired, ready)) = KINDS.iter().find(|(known, ..)| *known == kind) else { continue };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", &kind));
        let api = Api::<DynamicObject>::namespaced_with(cluster.client.clone(), &namespace, &resource);
        reads.push(async move {
            (cluster.call(api.get_opt(&name)).await, (kind, namespace, name), desired, ready)
        });
    }
    let (mut seen, mut objects) = (Workloads::default(), Vec::new());
    let mut reads = stream::iter(reads).buffered(CONCURRENCY);
    while let Some((live, id, desired, ready)) = reads.next().await {
        let name = format!("{} {}/{}", id.0, id.1, id.2);
        let Some(live) = live.ok()? else {
            seen.down.extend(applied(object).any(|applied| applied == id).then_some(name));
            continue;
        };
        if live.labels().get(MULTICLUSTER_LABEL).is_some_and(|owner| *owner != key(object)) {
            continue;
        }
        let count = |path: &str| live.data.pointer(path).and_then(serde_json::Value::as_u64).unwrap_or(0);
        let (ready, desired) = (count(ready), count(desired));
        let minimum = live.annotations().get(MIN_AVAILABLE_ANNOTATION);
        let is_exempt = minimum.is_some_and(|minimum| matches!(minimum.trim(), "0" | "0%"));
        if ready > 0 {
            seen.up.push(name);
        } else if desired > 0 && !is_exempt {
            seen.down.push(name);
        }
        objects.push(Live { kind: id.0, ready, desired, object: live });
    }
    Some((seen, objects))
}

/// Kind, namespace and name.
type Id = (String, String, String);

fn applied(object: &MultiCluster) -> impl Iterator<Item = Id> {
    (object.status.iter().flat_map(|status| &status.inventory))
        .filter(|entry| entry.group == "apps" && entry.state != ObjectState::Pending)
        .map(|entry| (entry.kind.clone(), entry.namespace.clone(), entry.name.clone()))
}

/// The objects in the payload or the inventory, except those that are meant to stay on a standby.
fn named(object: &MultiCluster, payload: Vec<Manifest>) -> BTreeSet<Id> {
    let home = object.namespace().unwrap_or_default();
    let mut ids: BTreeSet<Id> = (payload.into_iter())
        .filter(|manifest| manifest.group == "apps" && manifest.stays().is_none())
        .map(|manifest| (manifest.kind, manifest.namespace.unwrap_or_else(|| home.clone()), manifest.name))
        .chain(applied(object))
        .collect();
    for kept in object.status.iter().flat_map(|status| &status.kept).filter(|kept| kept.reason == "Marked") {
        ids.remove(&(kept.kind.clone(), kept.namespace.clone(), kept.name.clone()));
    }
    // The names become part of a URL.
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
    };
    ids.retain(|(_, namespace, name)| is_name(namespace) && is_name(name));
    ids
}
