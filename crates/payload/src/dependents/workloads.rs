//! Finds the workloads and pods that controllers have created for the payload's custom resources.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;
use serde_json::Value;

use crate::client::cluster::{Cluster, concurrently};
use crate::integrations::tracking::Tracking;
use crate::integrations::{is_parent_kind, tracking};
use crate::inventory::entries::Inventory;
use crate::model::error::ApiError;
use crate::model::object::{GroupKind, ObjectId, is_dns_label};

const KINDS: [(&str, &str); 5] = [
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("apps", "ReplicaSet"),
    ("", "Pod"),
];
/// Intermediate custom resources that one search reads. They are read one after the other.
const MAX_READS: usize = 50;
/// Levels of custom resources above a workload. Ends a cycle of owner references.
const MAX_DEPTH: usize = 5;

type Dependents = BTreeMap<ObjectId, Vec<(ObjectId, Value)>>;

struct Search<'a> {
    cluster: &'a Cluster,
    /// The payload's custom resources by uid.
    parents: BTreeMap<&'a str, &'a ObjectId>,
    trails: Vec<(Tracking, &'a ObjectId)>,
    intermediate: BTreeMap<ObjectId, Option<Value>>,
}

/// The dependents of each parent. Those that the daemon may not list are left out.
pub(crate) async fn find(
    cluster: &Cluster,
    parents: &[(&ObjectId, &Value)],
    inventory: &Inventory,
) -> Result<Dependents, ApiError> {
    let mut search =
        Search { cluster, parents: BTreeMap::new(), trails: Vec::new(), intermediate: BTreeMap::new() };
    let mut namespaces = BTreeSet::new();
    for (id, live) in parents {
        search.add_parent(id, live).await;
        namespaces.insert(id.namespace.clone());
    }
    namespaces.extend(search.trails.iter().flat_map(|(trail, _)| trail.namespaces.clone()));
    namespaces.remove("");
    let mut reads = Vec::new();
    for namespace in &namespaces {
        for (id, metadata) in list(cluster, namespace).await? {
            if inventory.get(&id).is_none()
                && let Some(parent) = search.parent_of(id.clone(), metadata).await
            {
                reads.push(async move { (parent, cluster.whole(&id, "v1").await, id) });
            }
        }
    }
    let mut found = concurrently(reads).await;
    found.sort_by(|a, b| a.2.cmp(&b.2));
    let mut dependents = Dependents::new();
    for (parent, live, id) in found {
        dependents.entry(parent.clone()).or_default().extend(live?.map(|live| (id, live)));
    }
    Ok(dependents)
}

async fn list(cluster: &Cluster, namespace: &str) -> Result<Vec<(ObjectId, ObjectMeta)>, ApiError> {
    let catalog = cluster.catalog().await?;
    let mut all = Vec::new();
    for (group, kind) in KINDS {
        let Some(served) = catalog.preferred(&GroupKind { group: group.into(), kind: kind.into() }) else {
            continue;
        };
        let items = match cluster.list_metadata(&served.resource, namespace, None).await {
            Err(error) if !error.is_transient() => continue,
            items => items?,
        };
        for item in
            items.into_iter().filter(|item| kind == "Pod" || item.metadata.deletion_timestamp.is_none())
        {
            let name = item.metadata.name.clone().unwrap_or_default();
            let id = ObjectId { group: group.into(), kind: kind.into(), namespace: namespace.into(), name };
            all.push((id, item.metadata));
        }
    }
    Ok(all)
}

impl<'a> Search<'a> {
    /// Notes a parent, and the Flux objects nested in it.
    async fn add_parent(&mut self, parent: &'a ObjectId, live: &'a Value) {
        let nested = |trail: &Tracking| -> Vec<ObjectId> {
            trail.listed().filter(|id| is_parent_kind(&id.group_kind())).cloned().collect()
        };
        self.parents.extend(live["metadata"]["uid"].as_str().map(|uid| (uid, parent)));
        let Some(trail) = tracking(parent, live) else { return };
        let mut unread = nested(&trail);
        self.trails.push((trail, parent));
        while let Some(id) = unread.pop() {
            if !self.intermediate.contains_key(&id)
                && let Some(live) = self.read(&id).await
                && let Some(trail) = tracking(&id, &live)
            {
                unread.extend(nested(&trail));
                self.trails.push((trail, parent));
            }
        }
    }

    /// Climbs through custom resources only: the Pods of a Deployment are counted by that Deployment.
    async fn parent_of(&mut self, mut id: ObjectId, mut metadata: ObjectMeta) -> Option<&'a ObjectId> {
        for _ in 0..MAX_DEPTH {
            let owners = metadata.owner_references.as_deref().unwrap_or_default();
            let owning = owners.iter().find_map(|owner| self.parents.get(owner.uid.as_str()));
            let custom = owners.iter().find_map(|owner| custom_owner(owner, &id.namespace));
            if !owners.is_empty() && custom.is_none() {
                return None;
            }
            let labelled = self.trails.iter().find(|(trail, _)| trail.leads_to(&id, &metadata));
            if let Some(parent) = owning.or(labelled.map(|(_, parent)| parent)) {
                return Some(parent);
            }
            id = custom?;
            metadata = serde_json::from_value(self.read(&id).await?.get_mut("metadata")?.take()).ok()?;
        }
        None
    }

    /// Errors are dropped: it may be a foreign resource whose conversion webhook is down.
    async fn read(&mut self, id: &ObjectId) -> Option<Value> {
        if !self.intermediate.contains_key(id) && self.intermediate.len() < MAX_READS {
            let catalog = self.cluster.catalog().await.ok()?;
            let served = catalog.preferred(&id.group_kind()).filter(|served| served.namespaced)?;
            let live = self.cluster.whole(id, &served.resource.version).await.ok().flatten();
            self.intermediate.insert(id.clone(), live);
        }
        self.intermediate.get(id)?.clone()
    }
}

fn custom_owner(owner: &OwnerReference, namespace: &str) -> Option<ObjectId> {
    let (group, _) = owner.api_version.split_once('/')?;
    let (kind, name) = (owner.kind.clone(), owner.name.clone());
    let id = ObjectId { group: group.into(), kind, namespace: namespace.into(), name };
    (id.is_custom_resource() && id.name.split('.').all(is_dns_label)).then_some(id)
}
