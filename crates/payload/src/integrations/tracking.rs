//! Ties objects to a resource that stands for manifests but does not own them. People copy labels, so the resource's
//! inventory or its controller's field manager has to agree.

use std::collections::BTreeSet;

use kube::core::ObjectMeta;

use crate::model::object::{GroupKind, ObjectId, is_dns_label};
use crate::model::stage::Stage;

/// How to keep a resource's controller from deleting a PVC.
pub(crate) enum Protection {
    /// The controller leaves it alone, or leaves it to the garbage collector.
    Unneeded,
    Annotation(&'static str, String),
    /// The controller selects by this label, and does not take the PVC back while it has another value.
    Label(&'static str),
    Impossible,
}

/// How to find the objects of one resource.
#[derive(Debug, Clone)]
pub(crate) struct Tracking {
    /// The labels of each of its objects.
    pub(super) labels: Vec<(&'static str, String)>,
    /// A part of the name of its controller's field managers.
    pub(super) manager: &'static str,
    /// The objects that it lists, if it keeps a list.
    pub(super) inventory: Option<BTreeSet<ObjectId>>,
    /// An object that the inventory lacks may be new rather than released.
    pub(super) may_lag: bool,
    /// Its objects have an owner that is never listed.
    pub(super) is_indirect: bool,
    /// Whether an object names the resource, which comes first, by an annotation. `None`: the labels decide.
    pub(super) is_annotated: fn(&ObjectId, &ObjectId, &ObjectMeta) -> Option<bool>,
    pub(super) resource: ObjectId,
    /// Whether its objects are deleted with it.
    pub(crate) deletes: bool,
    pub(crate) protection: fn(&ObjectMeta) -> Protection,
    /// A name that its objects may have in theirs, and that its successor will not have.
    pub(crate) generated_name: Option<String>,
    /// Whether the controller leaves this object behind.
    pub(crate) keeps: fn(&ObjectMeta) -> bool,
    /// Where its workloads may be.
    pub(crate) namespaces: BTreeSet<String>,
    /// The kinds that it says it has created, each with a namespace.
    pub(crate) places: BTreeSet<(GroupKind, String)>,
}

impl Tracking {
    pub(super) fn new(id: &ObjectId, manager: &'static str, labels: Vec<(&'static str, String)>) -> Self {
        let tracking = Self {
            labels,
            manager,
            inventory: None,
            may_lag: true,
            is_indirect: false,
            is_annotated: |_, _, _| None,
            resource: id.clone(),
            deletes: true,
            protection: |_| Protection::Impossible,
            generated_name: None,
            keeps: |_| false,
            namespaces: BTreeSet::new(),
            places: BTreeSet::new(),
        };
        tracking.in_namespace(Some(&id.namespace))
    }

    pub(super) fn in_namespace(mut self, namespace: Option<&str>) -> Self {
        self.namespaces.extend(namespace.filter(|name| is_dns_label(name)).map(str::to_owned));
        self
    }

    pub(super) fn in_places(mut self, places: impl IntoIterator<Item = (GroupKind, String)>) -> Self {
        for (kind, namespace) in places.into_iter().filter(|(_, namespace)| is_dns_label(namespace)) {
            if Stage::of(&kind) == Stage::Workload {
                self.namespaces.insert(namespace.clone());
            }
            self.places.insert((kind, namespace));
        }
        self
    }

    /// With the list of its objects. PVCs are also searched in the Namespaces on it.
    pub(super) fn listing(self, objects: BTreeSet<ObjectId>) -> Self {
        let place = |id: &ObjectId| match id.is("", "Namespace") {
            true => (GroupKind::new("", "PersistentVolumeClaim"), id.name.clone()),
            false => (id.group_kind(), id.namespace.clone()),
        };
        let tracking = self.in_places(objects.iter().map(place));
        Self { inventory: Some(objects), ..tracking }
    }

    /// The objects that it lists.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &ObjectId> {
        self.inventory.iter().flatten()
    }

    /// Whether it says that it has created such an object, for one that cannot be read.
    pub(crate) fn may_list(&self, id: &ObjectId) -> bool {
        match &self.inventory {
            Some(inventory) => inventory.contains(id),
            None => self.places.iter().any(|(kind, _)| *kind == id.group_kind()),
        }
    }

    /// Whether this object is proven to be one of its, and nobody else's.
    pub(crate) fn leads_to(&self, id: &ObjectId, object: &ObjectMeta) -> bool {
        let is_anothers = !self.is_indirect && object.owner_references.iter().flatten().next().is_some();
        !is_anothers && self.has_applied(id, object)
    }

    /// Whether its controller has applied this object, whoever owns it.
    pub(crate) fn has_applied(&self, id: &ObjectId, object: &ObjectMeta) -> bool {
        let labels = object.labels.as_ref();
        let is_labelled =
            self.labels.iter().all(|(key, value)| labels.and_then(|labels| labels.get(*key)) == Some(value));
        let mut managers =
            object.managed_fields.iter().flatten().filter_map(|fields| fields.manager.as_ref());
        let is_written = managers.any(|manager| manager.contains(self.manager));
        let is_proven = match &self.inventory {
            Some(inventory) => {
                inventory.contains(id) || (self.may_lag && is_written && !(self.keeps)(object))
            }
            None => is_written,
        };
        (self.is_annotated)(&self.resource, id, object).unwrap_or(is_labelled) && is_proven
    }
}
