//! The questions that this crate asks about another project. Every method defaults to "not mine".

use kube::core::ObjectMeta;
use serde_json::{Map, Value};

use super::tracking::Tracking;
use crate::model::object::{GroupKind, ObjectId};

/// An object as JSON, with its kind.
pub(crate) type Typed<'a> = (&'a GroupKind, &'a Value);

/// A tool that manages an object, and would undo what others do to it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Deployer {
    /// The tool and its unit of deployment, as in `Helm release shop`.
    pub name: String,
    /// How to end its management and keep the objects running.
    pub release: &'static str,
    /// The keys of the labels and annotations by which it knows its objects.
    pub marks: &'static [&'static str],
}

#[allow(unused_variables, reason = "the defaults ignore their arguments")]
pub(crate) trait Integration: Sync {
    /// Prefixes of the field managers under which it deploys people's manifests.
    fn deploys_as(&self) -> &'static [&'static str] {
        &[]
    }

    /// Set if this tool manages the object.
    fn deployer(&self, object: &ObjectMeta) -> Option<Deployer> {
        None
    }

    /// Whether the object tells this tool never to delete it.
    fn has_keep_mark(&self, kind: &GroupKind, object: &ObjectMeta) -> bool {
        false
    }

    /// Why this tool would not apply the manifest when it installs the application.
    fn skips(&self, object: &ObjectMeta) -> Option<String> {
        None
    }

    /// Changes a manifest before it is applied.
    fn adapt(&self, kind: &GroupKind, body: &mut Map<String, Value>) {}

    /// The annotation that keeps this tool from pruning an object that holds data, if it needs one.
    fn prune_protection(&self, object: &ObjectMeta) -> Option<(&'static str, String)> {
        None
    }

    /// Settings with which a move does not go as people expect. Each continues a sentence that names the object.
    fn warnings(&self, id: &ObjectId, manifest: &Value) -> Vec<&'static str> {
        Vec::new()
    }

    /// Whether every object of this kind stands for manifests.
    fn is_parent_kind(&self, kind: &GroupKind) -> bool {
        false
    }

    /// How to find the objects of such a resource. `None`: it is none, or has created nothing in this cluster.
    fn tracking(&self, id: &ObjectId, object: &Value) -> Option<Tracking> {
        None
    }

    /// The cluster-scoped resource that recreates this one's dependents until it is deleted too.
    fn backing_resource(&self, id: &ObjectId, object: &Value) -> Option<ObjectId> {
        None
    }

    /// Whether a backing resource agrees: anybody may name it.
    fn backs(&self, backing: &Value, id: &ObjectId) -> bool {
        false
    }

    /// The conditions of which one will report readiness, the preferred one first. Empty: there may never be one.
    fn ready_conditions(&self, object: Typed<'_>) -> &'static [&'static str] {
        &[]
    }

    /// For a kind that reports its state without conditions: why it is not ready, or `Ok`.
    fn readiness(&self, object: Typed<'_>) -> Option<Result<(), String>> {
        None
    }

    /// Whether its workloads are missing because it has not been installed yet.
    fn awaits_install(&self, object: Typed<'_>) -> bool {
        false
    }

    fn is_paused(&self, object: &Value) -> bool {
        false
    }

    /// Why a health gate on this object is closed, whatever kstatus says.
    fn closes_gate(&self, object: Typed<'_>) -> Option<&'static str> {
        None
    }
}
