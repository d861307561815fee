//! Whether a payload could be stopped here now. A lease that is lost helps nobody if the API server refuses the deletes: so
//! they are tried while nothing has happened yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_types::Purpose;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, Preconditions};
use kube::core::{ApiResource, ObjectMeta};

use crate::client::cluster::{Cluster, concurrently};
use crate::delete::deletion::{Deletion, Look};
use crate::delete::operated::Operated;
use crate::delete::tracked::Tracked;
use crate::delete::workloads::Chain;
use crate::inventory::entries::Inventory;
use crate::inventory::progress::scratch_tracker;
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::model::owner::Owner;

/// Labels that only number the revisions and replicas of one workload. A StatefulSet's pods have stable identities that a
/// policy may name, so their labels are not among these.
const INSTANCE_LABELS: [&str; 2] = ["pod-template-hash", "batch.kubernetes.io/job-completion-index"];

/// An object whose deletion is tried.
struct Target {
    resource: ApiResource,
    id: ObjectId,
    uid: String,
    labels: BTreeMap<String, String>,
}

/// A delete that was tried, as webhook configurations select it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TriedDelete {
    /// The object's kind.
    pub resource: ApiResource,
    /// Empty for a cluster-scoped object.
    pub namespace: String,
    /// The object's labels.
    pub labels: BTreeMap<String, String>,
}

impl TriedDelete {
    /// From its fields.
    pub fn new(resource: ApiResource, namespace: String, labels: BTreeMap<String, String>) -> Self {
        Self { resource, namespace, labels }
    }
}

/// A stop that was tried.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TriedStop {
    /// One delete for each set of identical replicas.
    pub deletes: Vec<TriedDelete>,
    /// How many objects a real stop would delete before its deadline.
    pub objects: usize,
    /// Why something could not be tried.
    pub untried: Option<String>,
}

impl Cluster {
    /// [`Self::dry_run_stop`] for the MultiCluster whose label the inventory's objects carry.
    ///
    /// # Errors
    /// As [`Self::dry_run_stop`].
    pub async fn try_stop(
        &self,
        inventory: &Inventory,
        patience: Duration,
    ) -> Result<Option<String>, ApiError> {
        let catalog = self.catalog().await?;
        let mut untried = None;
        for (id, entry) in inventory.iter() {
            let api = self.api(&resource_of(&catalog, id, &entry.version), &id.namespace);
            let Some(live) = self.find(id, || api.get_metadata_opt(&id.name)).await? else { continue };
            if let Some((namespace, name)) =
                live.labels().get(MULTICLUSTER_LABEL).and_then(|label| label.split_once('.'))
            {
                let owner = Owner { namespace: namespace.into(), name: name.into() };
                return self.dry_run_stop(&owner, inventory, patience).await;
            }
            untried = Some(format!("{id} has no label that identifies its MultiCluster"));
        }
        Ok(untried)
    }

    /// Dry-runs the deletes of [`Self::halt`]: of every workload and custom resource, and of their dependents. One replica
    /// stands for its identical siblings. Returns why something could not be tried, if that is so.
    ///
    /// # Errors
    /// A delete was refused, or not answered within `patience`: one that takes longer comes too late after a lost lease.
    pub async fn dry_run_stop(
        &self,
        owner: &Owner,
        inventory: &Inventory,
        patience: Duration,
    ) -> Result<Option<String>, ApiError> {
        Ok(self.dry_run_deletes(owner, inventory, patience).await?.untried)
    }

    /// [`Self::dry_run_stop`], and what it has tried.
    ///
    /// # Errors
    /// As [`Self::dry_run_stop`].
    pub async fn dry_run_deletes(
        &self,
        owner: &Owner,
        inventory: &Inventory,
        patience: Duration,
    ) -> Result<TriedStop, ApiError> {
        let catalog = self.catalog().await?;
        let mut classes = BTreeSet::new();
        let mut targets = Vec::new();
        let found = Box::pin(self.deleted_by_stop(owner, inventory)).await?;
        let objects = found.len();
        for (id, live) in found {
            let entry = inventory.get(&id);
            if live.deletion_timestamp.is_none()
                && (entry.is_some() || classes.insert(admission_class(&id, &live)))
            {
                let resource = resource_of(&catalog, &id, entry.map_or("v1", |entry| &entry.version));
                targets.push(Target {
                    resource,
                    id,
                    uid: live.uid.unwrap_or_default(),
                    labels: live.labels.unwrap_or_default(),
                });
            }
        }
        let tries =
            concurrently(targets.iter().map(|target| self.try_delete(target, patience)).collect()).await;
        // Always the same of several, as people are shown it.
        let (mut untried, mut refused) = (BTreeSet::new(), BTreeMap::new());
        for tried in tries {
            match tried {
                Ok(why) => untried.extend(why),
                Err(error) => drop(refused.insert(error.to_string(), error)),
            }
        }
        match refused.into_values().next() {
            Some(error) => Err(error),
            None => {
                let tried =
                    |target: Target| TriedDelete::new(target.resource, target.id.namespace, target.labels);
                let deletes = targets.into_iter().map(tried).collect();
                Ok(TriedStop { deletes, objects, untried: untried.into_iter().next() })
            }
        }
    }

    /// The objects that [`Self::halt`] would delete now, found by the same searches.
    pub(crate) async fn deleted_by_stop(
        &self,
        owner: &Owner,
        inventory: &Inventory,
    ) -> Result<Vec<(ObjectId, ObjectMeta)>, ApiError> {
        let tracker = &scratch_tracker(inventory.clone());
        let deletion = Deletion::read_only(self, Purpose::Delete, tracker);
        Tracked::new(&deletion, owner).search().await?;
        let (workloads, resources) = deletion.running();
        let resources = Vec::from_iter(&resources);
        let operated = Operated::new(&resources, &tracker.borrow().inventory, owner);
        let mut found = Chain::list(&deletion, &Vec::from_iter(&workloads), operated, owner).await?;
        for (id, look) in deletion.look_at_all(&resources, owner).await? {
            if let Look::Live(live) = look
                && !live.is_noted
            {
                found.push((id.clone(), live.metadata));
            }
        }
        Ok(found)
    }

    async fn try_delete(
        &self,
        Target { resource, id, uid, .. }: &Target,
        patience: Duration,
    ) -> Result<Option<String>, ApiError> {
        let api = self.api(resource, &id.namespace);
        let preconditions = Preconditions { uid: Some(uid.clone()), resource_version: None };
        let params =
            DeleteParams { dry_run: true, ..DeleteParams::background().preconditions(preconditions) };
        let request = || api.delete(&id.name, &params);
        match self.ask_within(patience, Verb::DryRun, format!("the deletion of {id}"), request).await {
            Ok(_) => Ok(None),
            // It went, or another one has its name: that is no refusal.
            Err(error) if matches!(error.code(), 404 | 409) => Ok(None),
            // A webhook with side effects is not asked in a dry run.
            Err(error) if error.code() == 400 => Ok(Some(error.to_string())),
            Err(error) => Err(error),
        }
    }
}

/// Equal for siblings that admission is not expected to tell apart. Annotation values are left out: network plugins write
/// each pod's address there.
fn admission_class(id: &ObjectId, live: &ObjectMeta) -> impl Ord + use<> {
    let owners: Vec<String> = live.owner_references.iter().flatten().map(|owner| owner.uid.clone()).collect();
    let mut labels = live.labels.clone().unwrap_or_default();
    labels.retain(|key, _| !INSTANCE_LABELS.contains(&key.as_str()));
    let annotations: Vec<String> = live.annotations.iter().flat_map(BTreeMap::keys).cloned().collect();
    let is_replica = !owners.is_empty() && matches!(id.kind.as_str(), "Pod" | "ReplicaSet");
    (id.kind.clone(), (!is_replica).then(|| id.clone()), owners, labels, annotations)
}
