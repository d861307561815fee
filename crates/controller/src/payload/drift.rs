//! Watches the objects of a payload and says when one is not as it was applied, or says something new of itself.

use std::collections::{BTreeMap, BTreeSet};

use flagship_payload::{Cluster, Inventory, ObjectId, Plan};
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use kube::core::{ApiResource, ObjectMeta};
use kube::runtime::watcher::Event;
use tracing::debug;

use crate::daemon::context::Context;
use crate::payload::watches::{Object, watch_payload};

/// What a watched object showed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Sight {
    /// Nothing new.
    Nothing,
    /// These changed, but not in what was applied: their status, say.
    Changed(Vec<ObjectId>),
    /// These may not be as they were applied.
    Drifted(Vec<ObjectId>),
    /// These are not there any more.
    Lost(Vec<ObjectId>),
}

/// One event, without the object's body.
enum Seen {
    Object {
        id: ObjectId,
        uid: String,
        generation: Option<i64>,
        version: String,
        /// It is gone, or goes.
        deleted: bool,
        metadata: Box<ObjectMeta>,
    },
    /// All objects of one kind were listed anew.
    Listed {
        watch: usize,
    },
    Relisting {
        watch: usize,
    },
    Failed,
}

type Stream = SelectAll<BoxStream<'static, (usize, Seen)>>;

/// The watches on a payload's kinds. They go on while the payload is applied anew, so that nothing is missed.
pub(crate) struct Drift {
    /// The newest plan that was applied while these watches went on.
    plan: Plan,
    kinds: Vec<(ApiResource, Option<String>)>,
    events: Stream,
    /// The last version seen of each object: objects without a generation are judged by it. As many as the payload
    /// has objects, and what else carries its label.
    versions: BTreeMap<ObjectId, String>,
    /// What a list under way has shown so far, by watch.
    listing: BTreeMap<usize, BTreeSet<ObjectId>>,
    /// The watches that were refused or broke off, and did not come back yet.
    failed: BTreeSet<usize>,
}

impl Drift {
    /// Starts watching what a plan asks for.
    pub(crate) fn watch(context: &Context, cluster: &Cluster, plan: &Plan) -> Self {
        let kinds = plan.watch_kinds();
        let streams = kinds.iter().enumerate().map(|(watch, (resource, namespace))| {
            let events = watch_payload(context, cluster, plan.owner(), resource, namespace.as_deref());
            let resource = resource.clone();
            events.map(move |event| (watch, seen(watch, &resource, event))).boxed()
        });
        let events = futures::stream::select_all(streams.collect::<Vec<_>>());
        Self {
            plan: plan.clone(),
            kinds,
            events,
            versions: BTreeMap::new(),
            listing: BTreeMap::new(),
            failed: BTreeSet::new(),
        }
    }

    /// Whether these watches are the right ones for a plan. If so, it is theirs from now on.
    pub(crate) fn take_over(&mut self, plan: &Plan) -> bool {
        let fits = self.kinds == plan.watch_kinds();
        if fits {
            self.plan = plan.clone();
            // All was compared just now. A watch that is still broken says so again.
            self.failed.clear();
        }
        fits
    }

    /// Whether some of it cannot be watched now.
    pub(crate) fn is_blind(&self) -> bool {
        !self.failed.is_empty()
    }

    /// The plan whose objects are watched.
    pub(crate) fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The next sight. Never ends; cancel by dropping.
    pub(crate) async fn next(&mut self, inventory: &Inventory) -> Sight {
        // The objects of a list are all ready at once, so this would not yield otherwise.
        tokio::task::consume_budget().await;
        match self.events.next().await {
            Some((watch, seen)) => self.read(watch, seen, inventory),
            // A payload that is watched has at least one kind, and its watch never ends.
            None => std::future::pending().await,
        }
    }

    fn read(&mut self, watch: usize, seen: Seen, inventory: &Inventory) -> Sight {
        match seen {
            Seen::Failed => {
                self.failed.insert(watch);
                Sight::Nothing
            }
            Seen::Relisting { watch } => {
                self.listing.insert(watch, BTreeSet::new());
                Sight::Nothing
            }
            Seen::Listed { watch } => {
                self.failed.remove(&watch);
                self.missing(watch, inventory)
            }
            Seen::Object { id, uid, generation, version, deleted, metadata } => {
                if let Some(listing) = self.listing.get_mut(&watch) {
                    listing.insert(id.clone());
                }
                // Controllers copy the label to what they make, such as EndpointSlices: that is no part of the
                // payload.
                let Some(known) = inventory.get(&id) else { return Sight::Nothing };
                if deleted {
                    self.versions.remove(&id);
                    return Sight::Lost(vec![id]);
                }
                let old = self.versions.insert(id.clone(), version.clone());
                if old.as_ref() == Some(&version) {
                    return Sight::Nothing;
                }
                let settled = match generation {
                    Some(_) => {
                        inventory.is_settled(&id, &uid, generation, false) && self.marks(&id, &metadata)
                    }
                    // Its first sight is what was just applied.
                    None => old.is_none() && known.uid == uid,
                };
                if settled { Sight::Changed(vec![id]) } else { Sight::Drifted(vec![id]) }
            }
        }
    }

    fn marks(&self, id: &ObjectId, live: &ObjectMeta) -> bool {
        self.plan.objects().iter().find(|object| object.id == *id).is_none_or(|object| object.marks(live))
    }

    /// A list is complete: what it does not show was deleted while nobody watched.
    fn missing(&mut self, watch: usize, inventory: &Inventory) -> Sight {
        let (Some(listed), Some((resource, namespace))) =
            (self.listing.remove(&watch), self.kinds.get(watch))
        else {
            return Sight::Nothing;
        };
        let here = |id: &ObjectId| {
            let kind = id.group == resource.group && id.kind == resource.kind;
            kind && id.namespace == *namespace.as_deref().unwrap_or_default()
        };
        let lost = inventory.iter().map(|(id, _)| id).filter(|id| here(id) && !listed.contains(id));
        let lost: Vec<_> = lost.cloned().collect();
        if lost.is_empty() { Sight::Nothing } else { Sight::Lost(lost) }
    }
}

fn seen(watch: usize, resource: &ApiResource, event: Result<Event<Object>, String>) -> Seen {
    let (object, deleted) = match event {
        Ok(Event::Init) => return Seen::Relisting { watch },
        Ok(Event::InitDone) => return Seen::Listed { watch },
        Ok(Event::Apply(object) | Event::InitApply(object)) => (object, false),
        Ok(Event::Delete(object)) => (object, true),
        Err(error) => {
            debug!(kind = resource.kind, %error, "watch on payload objects interrupted; retrying");
            return Seen::Failed;
        }
    };
    let metadata = object.metadata;
    let id = ObjectId {
        group: resource.group.clone(),
        kind: resource.kind.clone(),
        namespace: metadata.namespace.clone().unwrap_or_default(),
        name: metadata.name.clone().unwrap_or_default(),
    };
    Seen::Object {
        id,
        uid: metadata.uid.clone().unwrap_or_default(),
        generation: metadata.generation,
        version: metadata.resource_version.clone().unwrap_or_default(),
        deleted: deleted || metadata.deletion_timestamp.is_some(),
        metadata: Box::new(metadata),
    }
}

#[cfg(test)]
mod tests {
    use flagship_k8s_api::ObjectState;
    use flagship_payload::{Catalog, Entry, Owner, Reach};

    use super::*;

    fn id(kind: &str) -> ObjectId {
        ObjectId { group: String::new(), kind: kind.into(), namespace: "default".into(), name: "one".into() }
    }

    fn drifted(kind: &str) -> Sight {
        Sight::Drifted(vec![id(kind)])
    }

    fn changed(kind: &str) -> Sight {
        Sight::Changed(vec![id(kind)])
    }

    fn inventory() -> Inventory {
        let mut inventory = Inventory::default();
        for (kind, generation) in [("ConfigMap", 0), ("Counted", 3)] {
            let entry =
                Entry { version: "v1".into(), uid: "u".into(), generation, state: ObjectState::Applied };
            inventory.insert(id(kind), entry);
        }
        inventory
    }

    fn drift() -> Drift {
        let gvk = kube::core::GroupVersionKind::gvk("", "v1", "ConfigMap");
        let kinds = vec![(ApiResource::from_gvk(&gvk), Some("default".into()))];
        let owner = Owner { namespace: "default".into(), name: "newyork".into() };
        let plan = Plan::build(Vec::new(), &Catalog::default(), owner, Reach::default()).unwrap();
        Drift {
            plan,
            kinds,
            events: SelectAll::new(),
            versions: BTreeMap::new(),
            listing: BTreeMap::new(),
            failed: BTreeSet::new(),
        }
    }

    fn object(kind: &str, uid: &str, generation: Option<i64>, version: &str, deleted: bool) -> Seen {
        Seen::Object {
            id: id(kind),
            uid: uid.into(),
            generation,
            version: version.into(),
            deleted,
            metadata: Box::default(),
        }
    }

    #[test]
    fn status_changes_are_no_drift_and_spec_changes_are() {
        let (mut drift, inventory) = (drift(), inventory());
        let mut read = |seen| drift.read(0, seen, &inventory);
        assert_eq!(read(object("Counted", "u", Some(3), "1", false)), changed("Counted"));
        assert_eq!(read(object("Counted", "u", Some(3), "2", false)), changed("Counted"));
        assert_eq!(read(object("Counted", "u", Some(3), "2", false)), Sight::Nothing, "seen already");
        assert_eq!(read(object("Counted", "u", Some(4), "3", false)), drifted("Counted"));
        assert_eq!(read(object("Counted", "v", Some(3), "4", false)), drifted("Counted"), "replaced");
        assert_eq!(
            read(object("Counted", "u", Some(3), "5", true)),
            Sight::Lost(vec![id("Counted")]),
            "deleted"
        );
    }

    #[test]
    fn objects_without_generation_drift_with_every_change() {
        let (mut drift, inventory) = (drift(), inventory());
        let mut read = |seen| drift.read(0, seen, &inventory);
        assert_eq!(read(object("ConfigMap", "u", None, "1", false)), changed("ConfigMap"));
        assert_eq!(read(object("ConfigMap", "u", None, "2", false)), drifted("ConfigMap"));
        assert_eq!(read(object("Secret", "u", None, "1", false)), Sight::Nothing, "not ours");
    }

    #[test]
    fn what_vanished_while_nobody_watched_is_missed() {
        let (mut drift, inventory) = (drift(), inventory());
        let mut read = |seen| drift.read(0, seen, &inventory);
        read(Seen::Relisting { watch: 0 });
        read(object("ConfigMap", "u", None, "1", false));
        assert_eq!(read(Seen::Listed { watch: 0 }), Sight::Nothing);
        read(Seen::Relisting { watch: 0 });
        assert_eq!(read(Seen::Listed { watch: 0 }), Sight::Lost(vec![id("ConfigMap")]));
    }
}
