//! kro: instances of a ResourceGraphDefinition. Each is the parent of an ApplySet.

use serde_json::Value;

use super::integration::{Integration, Typed};
use super::tracking::{Protection, Tracking};
use crate::model::json::{items, text};
use crate::model::object::{GroupKind, ObjectId};

const GROUP: &str = "kro.run";

pub(super) struct Kro;

impl Kro {
    /// People may choose another group, and then only the finalizer tells.
    fn is_instance(&self, (kind, object): Typed<'_>) -> bool {
        let has_finalizer = items(&object["metadata"]["finalizers"]).any(|one| one == "kro.run/finalizer");
        self.is_parent_kind(kind) || (kind.group != GROUP && has_finalizer)
    }
}

impl Integration for Kro {
    fn is_parent_kind(&self, kind: &GroupKind) -> bool {
        kind.group == GROUP && kind.kind != "ResourceGraphDefinition"
    }

    fn tracking(&self, id: &ObjectId, object: &Value) -> Option<Tracking> {
        let metadata = &object["metadata"];
        let uid = metadata["uid"].as_str().filter(|_| self.is_instance((&id.group_kind(), object)))?;
        let tracking = Tracking::new(id, "kro", vec![("kro.run/instance-id", uid.to_owned())]);
        let protection = |_: &_| Protection::Label("applyset.kubernetes.io/part-of");
        Some(Tracking { protection, ..tracking }.in_places(apply_set(id, metadata)))
    }

    /// Older versions have the second.
    fn ready_conditions(&self, object: Typed<'_>) -> &'static [&'static str] {
        if self.is_instance(object) { &["Ready", "InstanceSynced"] } else { &[] }
    }
}

fn apply_set(id: &ObjectId, metadata: &Value) -> Vec<(GroupKind, String)> {
    let list = |key: &str| text(&metadata["annotations"][key]).split_terminator(',');
    let mut places = Vec::new();
    for namespace in list("applyset.kubernetes.io/additional-namespaces").chain([id.namespace.as_str()]) {
        for kind in list("applyset.kubernetes.io/contains-group-kinds") {
            let (kind, group) = kind.split_once('.').unwrap_or((kind, ""));
            places.push((GroupKind::new(group, kind), namespace.to_owned()));
        }
    }
    places
}
