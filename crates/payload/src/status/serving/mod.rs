//! Whether the payload's workloads serve. Readiness asks whether a rollout has finished; this asks whether there are
//! enough available pods, of any revision.

mod pod_reason;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::{APPLIED_ANNOTATION, ObjectState};
use serde_json::Value;

use crate::client::cluster::{Cluster, concurrently};
use crate::inventory::entries::{Entry, Inventory};
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::pod_template::configs_of;

pub use pod_reason::PodReason;
pub use workload::{Availability, Workload};

/// Reads the workloads of one payload, and caches each object until it is reported to have changed.
#[derive(Debug, Default)]
pub struct WorkloadCache {
    /// `Null` for an object that does not exist.
    objects: BTreeMap<ObjectId, Value>,
}

impl WorkloadCache {
    /// Has these objects read again; `None`: all.
    pub fn invalidate(&mut self, changed: Option<&BTreeSet<ObjectId>>) {
        self.objects.retain(|id, _| changed.is_some_and(|changed| !changed.contains(id)));
    }

    /// Whether the payload has custom resources, whose dependents no watch reports.
    pub fn has_custom_resources(&self) -> bool {
        self.objects.keys().any(ObjectId::is_custom_resource)
    }

    /// `spec.replicas` of the objects that were read last.
    pub fn replicas(&self) -> impl Iterator<Item = (&ObjectId, u32)> {
        let live = self.objects.iter().filter(|(_, live)| live["metadata"]["deletionTimestamp"].is_null());
        live.filter_map(|(id, live)| Some((id, live["spec"]["replicas"].as_u64()?.try_into().ok()?)))
    }

    /// The long-running workloads and custom resources of an inventory, and the workloads created for the latter.
    pub async fn read(
        &mut self,
        cluster: &Cluster,
        inventory: &Inventory,
    ) -> Result<Vec<Workload>, ApiError> {
        self.objects.retain(|id, live| {
            inventory.get(id).is_some_and(|entry| entry.state != ObjectState::Deleting && !live.is_null())
        });
        self.fetch(cluster, inventory, |id| id.is_long_running_kind() || id.is_custom_resource()).await?;
        let configs: BTreeSet<ObjectId> =
            self.objects.iter().flat_map(|(id, live)| configs_of(id, live)).collect();
        self.fetch(cluster, inventory, |id| configs.contains(id)).await?;

        let mut workloads = Vec::new();
        for (id, live) in self.objects.iter().filter(|(id, _)| id.is_long_running_kind()) {
            workloads.extend(workload::builtin(id, live, None, &self.config_versions(id, live)));
        }
        let parents: Vec<_> = self.objects.iter().filter(|(id, _)| id.is_custom_resource()).collect();
        let mut dependents = crate::dependents::workloads::find(cluster, &parents, inventory).await?;
        for (id, live) in parents {
            workloads.extend(workload::custom(id, live, &dependents.remove(id).unwrap_or_default()));
        }
        Ok(workload::decisive(workloads))
    }

    async fn fetch(
        &mut self,
        cluster: &Cluster,
        inventory: &Inventory,
        is_wanted: impl Fn(&ObjectId) -> bool,
    ) -> Result<(), ApiError> {
        let missing = inventory.iter().filter(|(id, entry)| {
            entry.state != ObjectState::Deleting && is_wanted(id) && !self.objects.contains_key(id)
        });
        let reads = missing.map(|(id, entry)| fetch_one(cluster, id, entry)).collect();
        // Successful reads are kept, so a retry repeats only the failed ones.
        let mut result = Ok(());
        for read in concurrently(reads).await {
            match read {
                Ok((id, live)) => drop(self.objects.insert(id, live)),
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Editing a ConfigMap or Secret of the payload is a release of the workloads that use it.
    fn config_versions(&self, id: &ObjectId, live: &Value) -> Vec<&Value> {
        configs_of(id, live).iter().filter_map(|config| self.objects.get(config)).collect()
    }
}

async fn fetch_one(cluster: &Cluster, id: &ObjectId, entry: &Entry) -> Result<(ObjectId, Value), ApiError> {
    let mut live = match cluster.whole(id, &entry.version).await {
        // Never created, for lack of the same permission.
        Err(error) if entry.uid.is_empty() && !error.is_transient() => Value::Null,
        read => read?.unwrap_or_default(),
    };
    if let Some(metadata) = live.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.remove("managedFields");
    }
    let cached = match (id.group.as_str(), id.kind.as_str()) {
        ("", "ConfigMap") => live["metadata"]["annotations"][APPLIED_ANNOTATION].clone(),
        // Not its hash: readers of the status could use that to guess the content.
        ("", "Secret") => live["metadata"]["resourceVersion"].clone(),
        _ => live,
    };
    Ok((id.clone(), cached))
}

#[cfg(test)]
mod tests;
