//! Whether pods may run for a custom resource. Beyond what the walk proves, this counts what is only likely: its answer
//! delays a start elsewhere, and deletes nothing.

use flagship_k8s_api::{FIELD_MANAGER, MULTICLUSTER_LABEL};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::core::ObjectMeta;

use super::walk::{Answer, Object, PODS, Walk};
use crate::client::cluster::Cluster;
use crate::client::ownership::{is_tool, manages};
use crate::model::error::ApiError;
use crate::model::object::{ObjectId, owner_id};

/// A custom resource.
pub(crate) struct Parent<'a> {
    pub(crate) id: &'a ObjectId,
    pub(crate) metadata: &'a ObjectMeta,
}

impl Cluster {
    /// Why pods may still run for a custom resource, as a clause. `None`: none do.
    pub(crate) async fn runs_below(&self, parent: &Parent<'_>) -> Option<String> {
        if parent.id.namespace.is_empty() {
            return Some("it is cluster-scoped, so the daemon cannot tell whether it still has pods".into());
        }
        let mut walk = Walk::of(PODS);
        walk.add(parent.id, "", parent.metadata.uid.as_deref().unwrap_or_default(), None);
        let answer = walk.run(self).await;
        let is_pod = |object: &&Object| object.id.is("", "Pod");
        let dependent = match &answer {
            Answer::Found => {
                let lineage = walk.found().filter(is_pod).take(1).flat_map(|pod| walk.lineage(pod.uid()));
                Ok(lineage.map(|node| &node.id).filter(|id| *id != parent.id).last())
            }
            Answer::Unknown(error) => Err(error),
            Answer::None => {
                let mut objects = walk.seen().filter(is_pod).flat_map(|pod| walk.with_owners(pod));
                objects.find_map(|object| parent.likely_dependent(&walk, object).transpose()).transpose()
            }
        };
        match dependent {
            Ok(dependent) => dependent.map(|id| format!("it may still have pods: {id} may belong to it")),
            Err(error) => Some(format!("cannot list its pods: {error}")),
        }
    }
}

impl Parent<'_> {
    fn likely_dependent<'w>(
        &self,
        walk: &'w Walk,
        object: &'w Object,
    ) -> Result<Option<&'w ObjectId>, &'w ApiError> {
        for owner in object.owners() {
            match walk.unread(owner) {
                None => {}
                // The owner went before its pods did.
                Some(None) => return Ok(Some(&object.id)),
                Some(Some(error))
                    if error.code() == 403 && self.is_unrelated(&owner_id(owner, "").0, &object.metadata) => {
                }
                Some(Some(error)) => return Err(error),
            }
        }
        Ok((object.owners().is_empty() && self.may_have_created(&object.metadata)).then_some(&object.id))
    }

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
    pub(crate) fn is_unrelated(&self, owner: &ObjectId, dependent: &ObjectMeta) -> bool {
        owner.is_custom_resource()
            && owner.group_kind().domain() != self.id.group_kind().domain()
            && !self.is_referenced_by(dependent)
            && !self.is_in_name_of(dependent)
    }

    fn is_in_name_of(&self, object: &ObjectMeta) -> bool {
        object.name.as_ref().is_some_and(|name| name.contains(&self.id.name))
    }

    /// Whether the parent's operator wrote the object, or a label or annotation points to the parent.
    pub(crate) fn is_referenced_by(&self, object: &ObjectMeta) -> bool {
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
