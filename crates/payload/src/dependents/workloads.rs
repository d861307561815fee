//! The workloads and pods that controllers have created for the payload's custom resources.

use std::collections::BTreeMap;

use serde_json::Value;

use super::walk::{Kinds, Walk};
use crate::client::cluster::{Cluster, concurrently};
use crate::integrations::tracking;
use crate::inventory::entries::Inventory;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;

const LONG_RUNNING: Kinds = &[
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("apps", "ReplicaSet"),
    ("", "Pod"),
];

type Dependents = BTreeMap<ObjectId, Vec<(ObjectId, Value)>>;

/// The topmost workloads of each parent: a Deployment counts its own pods. Those that the daemon may not list are left out.
pub(crate) async fn find(
    cluster: &Cluster,
    parents: &[(&ObjectId, &Value)],
    inventory: &Inventory,
) -> Result<Dependents, ApiError> {
    let mut walk = Walk::of(LONG_RUNNING).including_kept();
    for (id, live) in parents {
        if let (Some(uid), Some(entry)) = (live["metadata"]["uid"].as_str(), inventory.get(id)) {
            walk.add(id, &entry.version, uid, tracking(id, live));
        }
    }
    walk.run(cluster).await;
    if let Some(error) = walk.trouble() {
        return Err(error.clone());
    }
    let mut reads = Vec::new();
    for object in walk.found().filter(|object| object.id.is_long_running_kind()) {
        let id = &object.id;
        let mut above = walk.lineage(object.uid()).skip(1);
        let parent = above.find(|node| !node.id.is_custom_resource() || inventory.get(&node.id).is_some());
        if let Some(parent) = parent.filter(|parent| parent.id.is_custom_resource())
            && inventory.get(id).is_none()
            && (id.kind == "Pod" || object.metadata.deletion_timestamp.is_none())
        {
            reads.push(async move { (&parent.id, cluster.whole(id, "v1").await, id) });
        }
    }
    let mut found = concurrently(reads).await;
    found.sort_by_key(|(.., id)| *id);
    let mut dependents = Dependents::new();
    for (parent, live, id) in found {
        dependents.entry(parent.clone()).or_default().extend(live?.map(|live| (id.clone(), live)));
    }
    Ok(dependents)
}
