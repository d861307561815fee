//! Whether pods run for a custom resource, found out from the pods' side: what is between them only its controller knows.

use std::collections::BTreeSet;

use flagship_k8s_api::{FIELD_MANAGER, MULTICLUSTER_LABEL};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ManagedFieldsEntry, OwnerReference};
use kube::core::{ApiResource, GroupVersionKind, ObjectMeta};

use crate::client::cluster::Cluster;
use crate::client::ownership::{is_tool, manages};
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::{ObjectId, pod_id};
use crate::model::stage::is_custom_resource;

/// Owners above a pod that are followed: people's operators have three or four.
const MAX_DEPTH: usize = 10;

/// A custom resource that is being deleted.
pub(crate) struct Parent<'a> {
    pub(crate) id: &'a ObjectId,
    pub(crate) metadata: &'a ObjectMeta,
}

impl Cluster {
    /// Why pods may still run for a custom resource, as a clause. `None`: none do.
    pub(crate) async fn runs_below(&self, parent: &Parent<'_>) -> Option<String> {
        if parent.id.namespace.is_empty() {
            return Some("it is cluster-scoped, so its pods could be anywhere".into());
        }
        match self.running_dependent(parent).await {
            Ok(dependent) => dependent.map(|id| format!("{id} may run for it")),
            Err(error) => Some(format!("cannot look for its pods: {error}")),
        }
    }

    /// Walks up from the namespace's pods to an object that belongs to the parent, or may.
    async fn running_dependent(&self, parent: &Parent<'_>) -> Result<Option<ObjectId>, ApiError> {
        let namespace = &parent.id.namespace;
        let pods = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod"));
        let pods = self.list_metadata(&pods, namespace, None).await?;
        let mut level: Vec<_> = pods.into_iter().map(|pod| (pod_id(&pod.metadata), pod.metadata)).collect();
        let catalog = self.catalog().await?;
        let mut seen = BTreeSet::new();
        for _ in 0..MAX_DEPTH {
            for (id, object) in std::mem::take(&mut level) {
                let owners = object.owner_references.as_deref().unwrap_or_default();
                let is_owned = owners.iter().any(|owner| Some(&owner.uid) == parent.metadata.uid.as_ref());
                if is_owned || (owners.is_empty() && parent.may_have_created(&object)) {
                    return Ok(Some(id));
                }
                for owner in owners.iter().filter(|owner| seen.insert(owner.uid.clone())) {
                    let (above, version) = owner_id(owner, namespace);
                    // Nodes own their static pods, and have no owner.
                    if catalog.preferred(&above.group_kind()).is_some_and(|kind| !kind.namespaced) {
                        continue;
                    }
                    let api = self.api(&resource_of(&catalog, &above, version), namespace);
                    match self.find(&above, || api.get_metadata_opt(&above.name)).await {
                        Ok(Some(found)) if found.metadata.uid.as_ref() == Some(&owner.uid) => {
                            level.push((above, found.metadata));
                        }
                        // The owner went before its pods did.
                        Ok(_) => return Ok(Some(id)),
                        Err(error) if error.code() == 403 && parent.is_unrelated(&above, &object) => {}
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok(level.pop().map(|(id, _)| id))
    }
}

fn owner_id<'a>(owner: &'a OwnerReference, namespace: &str) -> (ObjectId, &'a str) {
    let (group, version) = owner.api_version.split_once('/').unwrap_or(("", &owner.api_version));
    let (kind, name) = (owner.kind.clone(), owner.name.clone());
    (ObjectId { group: group.into(), kind, namespace: namespace.into(), name }, version)
}

impl Parent<'_> {
    /// Some operators set no owner reference. A younger object without one therefore counts, unless its field managers
    /// show that somebody else deployed it.
    fn may_have_created(&self, object: &ObjectMeta) -> bool {
        let created = object.creation_timestamp.as_ref().zip(self.metadata.creation_timestamp.as_ref());
        if manages(object) || created.is_some_and(|(own, parents)| own.0 < parents.0) {
            return false;
        }
        let authors: Vec<_> = writers(object).filter(|entry| entry.subresource.is_none()).collect();
        if authors.is_empty() || self.is_referenced_by(object) {
            return true;
        }
        let is_by_another_program = self.operators().next().is_some() && !self.is_in_name_of(object);
        !(authors.into_iter().all(is_tool) || is_by_another_program)
    }

    /// Whether an owner that cannot be read is another operator's resource, judging by its kind and its dependent.
    fn is_unrelated(&self, owner: &ObjectId, dependent: &ObjectMeta) -> bool {
        is_custom_resource(&owner.group_kind())
            && domain(&owner.group) != domain(&self.id.group)
            && !self.is_referenced_by(dependent)
            && !self.is_in_name_of(dependent)
    }

    fn is_in_name_of(&self, object: &ObjectMeta) -> bool {
        object.name.as_ref().is_some_and(|name| name.contains(&self.id.name))
    }

    /// Whether the parent's operator wrote the object, or a label or annotation points to the parent.
    fn is_referenced_by(&self, object: &ObjectMeta) -> bool {
        let points_here = |(key, value): (&String, &String)| {
            key == MULTICLUSTER_LABEL
                || key.split_once('/').is_some_and(|(prefix, _)| prefix.ends_with(&self.id.group))
                || *value == self.id.name
                || Some(value) == self.metadata.uid.as_ref()
        };
        object.labels.iter().chain(&object.annotations).flatten().any(points_here)
            || writers(object)
                .any(|entry| self.operators().any(|name| entry.manager.as_deref() == Some(name)))
    }

    /// The field managers that wrote the parent's finalizers or status.
    fn operators(&self) -> impl Iterator<Item = &str> {
        let names = writers(self.metadata).filter_map(|entry| entry.manager.as_deref());
        names.filter(|name| !name.starts_with("kubectl"))
    }
}

/// The field managers that say something about an object's origin.
fn writers(object: &ObjectMeta) -> impl Iterator<Item = &ManagedFieldsEntry> {
    let entries = object.managed_fields.iter().flatten();
    entries
        .filter(|entry| !matches!(entry.manager.as_deref(), Some(FIELD_MANAGER | "kube-controller-manager")))
}

/// The last two labels of an API group: one operator may have several groups.
fn domain(group: &str) -> &str {
    group.rmatch_indices('.').nth(1).map_or(group, |(at, _)| &group[at + 1..])
}
