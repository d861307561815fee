//! Which PVCs would be deleted with some objects, and by whom. Only reads.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;
use serde_json::Value;

use crate::client::cluster::concurrently;
use crate::delete::deletion::{Deletion, Look};
use crate::delete::volumes::record::DETACHED;
use crate::dependents::running::Parent;
use crate::dependents::walk::{Kinds, Node, Object, Walk, is_worth_retrying};
use crate::integrations;
use crate::integrations::tracking::Protection;
use crate::model::error::ApiError;
use crate::model::json::items;
use crate::model::object::{ObjectId, label, metadata_of, owner_id, owner_reference};
use crate::model::owner::Owner;
use crate::model::retention::holds_data;
use crate::plan::retention::retention;

const PVCS: Kinds = &[("", "PersistentVolumeClaim")];
/// A StatefulSet's PVCs have no owner by default, and only their names tell.
const PVCS_AND_SETS: Kinds = &[("", "PersistentVolumeClaim"), ("apps", "StatefulSet")];

/// A PVC that belongs to an object which is about to be deleted.
pub(crate) struct Volume {
    pub(crate) id: ObjectId,
    pub(crate) metadata: ObjectMeta,
    /// The objects of the inventory above it, upwards; at least one.
    pub(crate) roots: Vec<ObjectId>,
    /// Everything above it.
    pub(crate) parents: Vec<OwnerReference>,
    /// Its references to owners that go.
    pub(crate) owners: Vec<OwnerReference>,
    /// Whether the garbage collector may delete it.
    pub(crate) is_collected: bool,
    /// Whether a controller deletes it without `annotations`; otherwise they are a precaution.
    pub(crate) needs_annotation: bool,
    /// Annotations and a label that it lacks.
    pub(crate) annotations: BTreeMap<&'static str, String>,
    pub(crate) label: Option<&'static str>,
    /// The resource or Namespace that takes it along however it is marked.
    pub(crate) deleted_with: Option<ObjectId>,
    /// A resource above it whose operator has a finalizer, and may delete it there.
    pub(crate) finalized_by: Option<ObjectId>,
    /// Its successor would have another name.
    pub(crate) has_generated_name: bool,
}

impl Volume {
    pub(crate) fn is_of_custom_resource(&self) -> bool {
        self.roots.iter().any(ObjectId::is_custom_resource)
    }
}

pub(crate) struct Survey {
    pub(crate) volumes: Vec<Volume>,
    /// Every PVC that was seen, related or not.
    pub(crate) pvcs: Vec<Object>,
    /// Why some PVCs cannot be listed at all.
    pub(crate) refusal: Option<ApiError>,
}

/// The walk, and what was read beside it.
struct Scene<'a> {
    walk: Walk,
    ids: &'a [&'a ObjectId],
    /// The custom resources among `ids`.
    resources: Vec<(&'a ObjectId, ObjectMeta)>,
    refusal: Option<ApiError>,
}

impl Deletion<'_> {
    /// For these objects of the inventory.
    pub(crate) async fn survey(&self, ids: &[&ObjectId], owner: &Owner) -> Result<Survey, ApiError> {
        let scene = self.scene(ids, owner).await?;
        let walk = &scene.walk;
        let pvcs: Vec<Object> =
            walk.seen().filter(|one| one.id.is("", "PersistentVolumeClaim")).cloned().collect();
        // One that a pod owns is ephemeral, or is being scaled away.
        let holds_data = |pvc: &&Object| {
            pvc.metadata.deletion_timestamp.is_none()
                && retention(&pvc.id.group_kind(), &pvc.metadata).is_some()
                && !pvc.owners().iter().any(|owner| owner.kind == "Pod")
        };
        let namespaces: BTreeSet<&String> =
            pvcs.iter().filter(holds_data).map(|pvc| &pvc.id.namespace).collect();
        let mut doomed = BTreeMap::new();
        for namespace in namespaces {
            doomed.insert(namespace, self.deletes_namespace(walk, namespace).await?);
        }
        let mut volumes = Vec::new();
        let (mut specs, mut goes) = (BTreeMap::new(), BTreeMap::new());
        for pvc in pvcs.iter().filter(holds_data) {
            let set = self.stateful_set_of(walk, pvc, &mut specs).await?;
            let namespace = doomed.get(&pvc.id.namespace).and_then(Option::as_ref);
            let Some(volume) = scene.judge(pvc, set, namespace) else { continue };
            let mut any_goes = false;
            for root in &volume.roots {
                if !goes.contains_key(root) {
                    goes.insert(
                        root.clone(),
                        matches!(self.look(root, owner).await?, Look::Live(_) | Look::Gone),
                    );
                }
                any_goes |= goes.get(root) == Some(&true);
            }
            volumes.extend(any_goes.then_some(volume));
        }
        volumes.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(Survey { volumes, refusal: walk.error().or(scene.refusal.as_ref()).cloned(), pvcs })
    }

    async fn scene<'a>(&self, ids: &'a [&'a ObjectId], owner: &Owner) -> Result<Scene<'a>, ApiError> {
        let inventory = self.tracker.borrow().inventory.clone();
        let entries = ids.iter().filter(|id| !holds_data(&id.group_kind()));
        let (custom, builtin): (Vec<_>, Vec<_>) = entries
            .filter_map(|id| Some((*id, inventory.get(id)?)))
            .partition(|(id, _)| id.is_custom_resource());
        let mut walk = Walk::of(if custom.is_empty() { PVCS } else { PVCS_AND_SETS })
            .including_kept()
            .including_cluster_scoped();
        let mut refusal = None;
        // Its PVCs could be anywhere.
        if custom.iter().any(|(id, _)| id.namespace.is_empty()) {
            walk =
                walk.in_namespaces(inventory.iter().map(|(id, _)| &id.namespace).chain([&owner.namespace]));
            match self.cluster.claims("").await {
                Ok(all) => {
                    let owned = all.iter().filter(|pvc| pvc.owner_references.is_some());
                    walk = walk.in_namespaces(owned.filter_map(|pvc| pvc.namespace.as_ref()));
                }
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => refusal = Some(error),
            }
        }
        for (id, entry) in builtin.iter().chain(&custom).filter(|(_, entry)| !entry.uid.is_empty()) {
            walk.add(id, &entry.version, &entry.uid, None);
        }
        let reads = custom.iter().map(|(id, entry)| async move {
            (*id, &entry.version, self.cluster.whole(id, &entry.version).await)
        });
        let mut resources = Vec::new();
        for (id, version, live) in concurrently(reads.collect()).await {
            let live = match live {
                Err(error) if is_worth_retrying(&id.group_kind(), &error) => return Err(error),
                Ok(Some(live)) => live,
                Ok(None) | Err(_) => continue,
            };
            let metadata = metadata_of(&live);
            walk.add(
                id,
                version,
                metadata.uid.as_deref().unwrap_or_default(),
                integrations::tracking(id, &live),
            );
            resources.push((id, metadata));
        }
        walk.run(self.cluster).await;
        walk.trouble().cloned().map_or(Ok(Scene { walk, ids, resources, refusal }), Err)
    }

    /// The uid of the resource whose controller would delete this Namespace, and a reference to the Namespace.
    async fn deletes_namespace(
        &self,
        walk: &Walk,
        name: &str,
    ) -> Result<Option<(String, OwnerReference)>, ApiError> {
        let mut deleting =
            walk.nodes().filter_map(|node| Some((node, node.tracking.as_ref().filter(|one| one.deletes)?)));
        let id = ObjectId::new("", "Namespace", "", name);
        let Some(first) = deleting.next() else { return Ok(None) };
        let live = match self.cluster.whole(&id, "v1").await {
            Err(error) if error.is_transient() => return Err(error),
            live => live.ok().flatten().map(|live| metadata_of(&live)),
        };
        let found = std::iter::once(first).chain(deleting).find(|(_, tracking)| match &live {
            Some(live) => tracking.leads_to(&id, live) && !(tracking.keeps)(live),
            None => tracking.listed().any(|listed| *listed == id),
        });
        let uid = live.as_ref().and_then(|live| live.uid.as_deref()).unwrap_or_default();
        Ok(found.map(|(node, _)| (node.uid.clone(), owner_reference(&id, "v1", uid))))
    }

    /// The uid of the known StatefulSet from whose templates this PVC was created.
    async fn stateful_set_of<'w>(
        &self,
        walk: &'w Walk,
        pvc: &Object,
        specs: &mut BTreeMap<&'w str, Value>,
    ) -> Result<Option<&'w str>, ApiError> {
        let numbered = pvc.id.name.rsplit_once('-').filter(|(_, ordinal)| ordinal.parse::<u32>().is_ok());
        let Some((stem, _)) = numbered else { return Ok(None) };
        for set in walk
            .nodes()
            .filter(|node| node.id.is("apps", "StatefulSet") && node.id.namespace == pvc.id.namespace)
        {
            let Some(template) = stem.strip_suffix(&set.id.name).and_then(|rest| rest.strip_suffix('-'))
            else {
                continue;
            };
            if !specs.contains_key(set.uid.as_str()) {
                let live = self.cluster.whole(&set.id, "v1").await?.unwrap_or_default();
                specs.insert(&set.uid, live["spec"]["volumeClaimTemplates"].clone());
            }
            if specs
                .get(set.uid.as_str())
                .into_iter()
                .flat_map(items)
                .any(|one| one["metadata"]["name"] == template)
            {
                return Ok(Some(&set.uid));
            }
        }
        Ok(None)
    }
}

impl Scene<'_> {
    fn judge(
        &self,
        pvc: &Object,
        set: Option<&str>,
        namespace: Option<&(String, OwnerReference)>,
    ) -> Option<Volume> {
        let walk = &self.walk;
        // A controller that applied the PVC deletes it by itself, whoever owns it.
        let tracked = walk.nodes().find_map(|node| {
            Some((node, node.tracking.as_ref().filter(|one| one.has_applied(&pvc.id, &pvc.metadata))?))
        });
        let parent = walk.lineage(pvc.uid()).nth(1).or(tracked.map(|(node, _)| node));
        let guess = self.listing_an_owner(pvc).or_else(|| self.guess(pvc)).filter(|_| parent.is_none());
        let above = parent.map(|node| node.uid.as_str()).or(set).or(guess);
        let with_namespace = namespace.into_iter().flat_map(|(uid, _)| walk.lineage(uid));
        let lineage: Vec<&Node> =
            above.into_iter().flat_map(|uid| walk.lineage(uid)).chain(with_namespace).collect();
        let roots: Vec<_> =
            lineage.iter().map(|node| &node.id).filter(|id| self.ids.contains(id)).cloned().collect();
        if roots.is_empty() {
            return None;
        }
        let owners = pvc.owners().iter().filter(|owner| walk.node(&owner.uid).is_some());
        let parents = lineage.iter().map(|node| owner_reference(&node.id, &node.version, &node.uid));
        let mut volume = Volume {
            id: pvc.id.clone(),
            metadata: pvc.metadata.clone(),
            roots,
            parents: parents.chain(namespace.map(|(_, namespace)| namespace.clone())).collect(),
            owners: owners.cloned().collect(),
            is_collected: !pvc.owners().is_empty() && (parent.is_some() || guess.is_some()),
            annotations: integrations::all().filter_map(|one| one.prune_protection(&pvc.metadata)).collect(),
            needs_annotation: false,
            finalized_by: lineage.iter().find(|node| self.has_finalizer(node)).map(|node| node.id.clone()),
            label: None,
            deleted_with: namespace.map(|(_, namespace)| owner_id(namespace, "").0),
            has_generated_name: parent.is_some() && pvc.metadata.generate_name.is_some()
                || lineage.iter().any(|node| self.has_generated(node, &pvc.id.name)),
        };
        if let Some((node, tracking)) = tracked.filter(|(_, tracking)| tracking.deletes) {
            match (tracking.protection)(&pvc.metadata) {
                Protection::Unneeded => {}
                Protection::Annotation(key, value) => {
                    volume.needs_annotation = true;
                    volume.annotations.insert(key, value);
                }
                Protection::Label(key) => {
                    volume.label = Some(key).filter(|key| label(&pvc.metadata, key) != Some(DETACHED));
                }
                Protection::Impossible => volume.deleted_with = Some(node.id.clone()),
            }
        }
        Some(volume)
    }

    /// The uid of a resource that lists an owner of this PVC which the daemon may not read.
    fn listing_an_owner(&self, pvc: &Object) -> Option<&str> {
        let owners = self.walk.with_owners(pvc).into_iter().flat_map(Object::owners);
        let unreadable = owners.filter(|owner| self.walk.unread(owner).flatten().is_some());
        let ids: Vec<_> = unreadable
            .flat_map(|owner| [&pvc.id.namespace, ""].map(|namespace| owner_id(owner, namespace).0))
            .collect();
        let lists =
            |node: &&Node| node.tracking.as_ref().is_some_and(|one| ids.iter().any(|id| one.may_list(id)));
        self.walk.nodes().find(lists).map(|node| node.uid.as_str())
    }

    /// The uid of a resource that may be above a PVC although nothing proves it: an owner in between cannot be read, or its
    /// operator may delete the PVC in a finalizer.
    fn guess(&self, pvc: &Object) -> Option<&str> {
        let may_be_its = |parent: &Parent<'_>| {
            let hides = |below: &Object| {
                let unreadable =
                    below.owners().iter().filter(|owner| self.walk.unread(owner).flatten().is_some());
                unreadable
                    .map(|owner| owner_id(owner, "").0)
                    .any(|id| !parent.is_unrelated(&id, &below.metadata))
            };
            let has_finalizer = parent.metadata.finalizers.iter().flatten().next().is_some();
            let is_tracked = parent
                .metadata
                .uid
                .iter()
                .filter_map(|uid| self.walk.node(uid))
                .any(|node| node.tracking.is_some());
            self.walk.with_owners(pvc).into_iter().any(hides)
                || (has_finalizer
                    && !is_tracked
                    && pvc.owners().is_empty()
                    && parent.is_referenced_by(&pvc.metadata))
        };
        let near = self.resources.iter().filter(|(id, _)| id.namespace == pvc.id.namespace);
        near.map(|(id, metadata)| Parent { id, metadata }).find(may_be_its)?.metadata.uid.as_deref()
    }

    /// What the finalizer of a tracked resource does is known.
    fn has_finalizer(&self, node: &Node) -> bool {
        let root = self.resources.iter().find(|(id, _)| **id == node.id).map(|(_, metadata)| metadata);
        let metadata = root.or(self.walk.object(&node.uid).map(|object| &object.metadata));
        let is_composite = self.walk.lineage(&node.uid).nth(1).is_some_and(|above| above.tracking.is_some())
            && node.id.namespace.is_empty();
        node.id.is_custom_resource()
            && node.tracking.is_none()
            && !is_composite
            && metadata.is_some_and(|metadata| metadata.finalizers.iter().flatten().next().is_some())
    }

    /// Whether a name contains something of this node that its successor will not have.
    fn has_generated(&self, node: &Node, name: &str) -> bool {
        let is_generated =
            self.walk.object(&node.uid).is_some_and(|object| object.metadata.generate_name.is_some());
        let hidden = node.tracking.as_ref().and_then(|tracking| tracking.generated_name.as_deref());
        [Some(node.uid.as_str()), hidden, is_generated.then_some(node.id.name.as_str())]
            .into_iter()
            .flatten()
            .any(|part| name.contains(part))
    }
}
