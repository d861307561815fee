//! What stays in the cluster when the payload goes: data, which cannot be recreated from the manifests, and what somebody
//! marked.

use std::collections::BTreeSet;

use flagship_k8s_api::{DELETION_ANNOTATION, FIELD_MANAGER};
use kube::core::ObjectMeta;

use crate::integrations::has_keep_mark;
use crate::manifest::ParseWarning;
use crate::model::object::{GroupKind, Manifest, annotation, marks};
use crate::model::retention::{Stay, holds_data};
use crate::model::stage::{Stage, is_custom_resource};
use crate::plan::object::PlannedObject;

/// Where managed fields name the keys of a Secret or ConfigMap.
pub(crate) const KEY_FIELDS: [&str; 3] = ["f:data", "f:binaryData", "f:stringData"];

/// Whether an object stays when it would be deleted: because the lead moves, because it left the payload, because its
/// MultiCluster goes.
pub(crate) fn retention(kind: &GroupKind, object: &ObjectMeta) -> Option<Stay> {
    match annotation(object, DELETION_ANNOTATION).map(|word| word.trim().to_ascii_lowercase()).as_deref() {
        Some("delete") => None,
        // A word that we do not know may be a misspelt `keep`: what stays by mistake can still be deleted.
        Some(_) => Some(Stay::Marked),
        // Written for other tools, which never meant that it may run in two clusters.
        None if has_keep_mark(kind, object) && Stage::of(kind) != Stage::Workload => Some(Stay::Marked),
        None => (holds_data(kind) || has_foreign_keys(kind, object)).then_some(Stay::Data),
    }
}

/// A custom resource that other tools are told to leave: its operator may run something for it, and that would run on here
/// beside the next leader's.
pub(crate) fn ambiguous(object: &PlannedObject) -> Option<ParseWarning> {
    if !is_custom_resource(&object.id.group_kind()) {
        return None;
    }
    let marks = marks(&object.body.head);
    if annotation(&marks, DELETION_ANNOTATION).is_some() || !has_keep_mark(&object.id.group_kind(), &marks) {
        return None;
    }
    let message = format!(
        "{} has another tool's annotation against deletion, so Flagship keeps it when the leader changes. \
         Any pods that its operator runs for it keep running on the old leader. If it has pods, set the \
         annotation {DELETION_ANNOTATION} to delete (to stop them) or keep (to accept this)",
        object.id
    );
    Some(ParseWarning { place: object.place.clone(), line: object.place.line, message })
}

impl Manifest {
    /// Whether it stays in a cluster when the payload leaves that.
    pub fn stays(&self) -> Option<Stay> {
        let kind = GroupKind { group: self.group.clone(), kind: self.kind.clone() };
        retention(&kind, &marks(&self.body))
    }
}

impl PlannedObject {
    pub(crate) fn retention(&self) -> Option<Stay> {
        retention(&self.id.group_kind(), &marks(&self.body.head))
    }
}

/// Whether a Secret or ConfigMap of the payload has keys that only somebody else wrote, such as a generated master key.
fn has_foreign_keys(kind: &GroupKind, object: &ObjectMeta) -> bool {
    let entries = || object.managed_fields.iter().flatten();
    let keys = |is_wanted: &dyn Fn(&str) -> bool| -> BTreeSet<&String> {
        let wanted = entries().filter(|entry| is_wanted(entry.manager.as_deref().unwrap_or_default()));
        let fields = wanted.filter_map(|entry| entry.fields_v1.as_ref());
        let maps =
            fields.flat_map(|fields| KEY_FIELDS.iter().filter_map(|field| fields.0[field].as_object()));
        maps.flat_map(|map| map.keys()).filter(|key| key.starts_with("f:")).collect()
    };
    // Kubernetes fills in the token of a ServiceAccount again.
    let is_foreign = |manager: &str| ![FIELD_MANAGER, "kube-controller-manager"].contains(&manager);
    (kind.is("", "Secret") || kind.is("", "ConfigMap"))
        && entries().any(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER))
        && !keys(&is_foreign).is_subset(&keys(&|manager| manager == FIELD_MANAGER))
}

#[cfg(test)]
#[path = "retention_tests.rs"]
mod tests;
