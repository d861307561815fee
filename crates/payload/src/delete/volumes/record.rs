//! What a stop writes on the PVCs and PersistentVolumes that it protects, so any later process can undo it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::model::object::annotation;

/// Its value is a [`Record`] as JSON.
pub(crate) const RECORD_ANNOTATION: &str = "kube-vip.io/protected";
/// On a retained PersistentVolume: the label of the MultiCluster that retained it.
pub(crate) const RETAINED_LABEL: &str = "kube-vip.io/retained-by";
/// The value of a label by which a controller would otherwise select the PVC.
pub(crate) const DETACHED: &str = "detached-by-flagship";

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Record {
    /// The label of the MultiCluster.
    pub(crate) by: String,
    /// The protection stays while one of these is being deleted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) parents: Vec<OwnerReference>,
    /// Custom resources that owned the PVC. Their successors of the same name get it back.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) owners: Vec<OwnerReference>,
    /// The volume's reclaim policy before it was retained.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reclaim_policy: Option<String>,
}

impl Record {
    pub(crate) fn of(object: &ObjectMeta, label: &str) -> Option<Self> {
        let record: Self = serde_json::from_str(annotation(object, RECORD_ANNOTATION)?).ok()?;
        (record.by == label).then_some(record)
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Adds references, each in place of one to an earlier object of its name.
pub(crate) fn unite<'a>(all: &mut Vec<OwnerReference>, more: impl IntoIterator<Item = &'a OwnerReference>) {
    for new in more {
        all.retain(|old| (&old.kind, &old.name) != (&new.kind, &new.name));
        all.push(new.clone());
    }
}

pub(crate) fn is_anchor(owner: &OwnerReference) -> bool {
    owner.api_version == "v1" && owner.kind == "Namespace"
}
