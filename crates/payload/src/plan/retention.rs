//! What stays in the cluster when the payload goes: data, which cannot be made anew from the manifests, and what somebody
//! marked.

use std::collections::BTreeMap;

use flagship_k8s_api::DELETION_ANNOTATION;

use crate::integrations::argo_cd::{SHIELD, SYNC_OPTIONS};
use crate::manifest::ParseWarning;
use crate::model::object::{GroupKind, Manifest, annotations};
use crate::model::retention::{Stay, holds_data};
use crate::model::stage::{Stage, is_custom_resource};
use crate::plan::object::PlannedObject;

/// Whether an object stays when it would be deleted: because the lead moves, because it left the payload, because its
/// MultiCluster goes.
pub(crate) fn retention(kind: &GroupKind, annotations: &BTreeMap<String, String>) -> Option<Stay> {
    match annotations.get(DELETION_ANNOTATION).map(|word| word.trim().to_ascii_lowercase()).as_deref() {
        Some("delete") => None,
        // A word that we do not know may be a misspelt `keep`: what stays by mistake can still be deleted.
        Some(_) => Some(Stay::Marked),
        // Written for other tools, which never meant that it may run in two clusters.
        None if marked_for_others(annotations) && Stage::of(kind) != Stage::Workload => Some(Stay::Marked),
        None => holds_data(kind).then_some(Stay::Data),
    }
}

/// The words by which Helm, Flux and Argo CD are told to leave an object alone. Argo CD asks a person about `confirm`,
/// and here is none to ask.
fn marked_for_others(annotations: &BTreeMap<String, String>) -> bool {
    let says = |key: &str, words: &[&str]| {
        let value = annotations.get(key).map(String::as_str).unwrap_or_default();
        let value = value.strip_prefix(SHIELD).unwrap_or(value);
        value.split(',').any(|word| words.iter().any(|one| word.trim().eq_ignore_ascii_case(one)))
    };
    says("helm.sh/resource-policy", &["keep"])
        || says("kustomize.toolkit.fluxcd.io/prune", &["disabled"])
        || says(SYNC_OPTIONS, &["Prune=false", "Prune=confirm", "Delete=false", "Delete=confirm"])
}

/// A custom resource that other tools are told to leave: its operator may run something for it, and that would run on here
/// beside the next leader's.
pub(crate) fn ambiguous(object: &PlannedObject) -> Option<ParseWarning> {
    if !is_custom_resource(&object.id.group_kind()) {
        return None;
    }
    let annotations = object.annotations();
    if annotations.contains_key(DELETION_ANNOTATION) || !marked_for_others(&annotations) {
        return None;
    }
    let message = format!(
        "{} stays when the lead moves, as other tools are told to leave it, and so does what its operator runs for it: if it \
         runs anything, decide with {DELETION_ANNOTATION}: delete or keep",
        object.id
    );
    Some(ParseWarning { place: object.place.clone(), line: object.place.line, message })
}

impl Manifest {
    /// Whether it stays in a cluster when the payload leaves that.
    pub fn stays(&self) -> Option<Stay> {
        let kind = GroupKind { group: self.group.clone(), kind: self.kind.clone() };
        retention(&kind, &annotations(&self.body))
    }
}

#[cfg(test)]
#[path = "retention_tests.rs"]
mod tests;
