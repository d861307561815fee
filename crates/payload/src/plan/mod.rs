//! What to apply and in which order, decided from the manifests and the cluster's kinds alone.

pub(crate) mod adapt;
pub(crate) mod creators;
pub(crate) mod exported;
pub(crate) mod guard;
pub(crate) mod in_flight;
pub(crate) mod object;
pub(crate) mod outline;
pub(crate) mod references;
pub(crate) mod retention;
pub(crate) mod threshold;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use flagship_k8s_api::{APPLIED_ANNOTATION, MULTICLUSTER_LABEL};
use kube::core::ApiResource;
use serde_json::{Map, Value};

use crate::integrations;
use crate::manifest::ParseWarning;
use crate::model::catalog::Catalog;
use crate::model::error::ApiError;
use crate::model::guard::strip;
use crate::model::json::hex_hash;
use crate::model::object::{GroupKind, Manifest, ObjectId, Place, marks};
use crate::model::owner::{Owner, Reach};
use crate::model::pod_template::template_path;
use crate::model::stage::Stage;
use crate::plan::adapt::adapt;
use crate::plan::exported::fields::drop_assigned;
use crate::plan::exported::generated::Index;
use crate::plan::object::{Body, PlannedObject, put};
use crate::plan::retention::ambiguous;

/// Why an object cannot be part of the plan. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Objection {
    /// The cluster does not know it.
    #[error("{place}: this cluster has no kind {kind} in {api_version}: {hint}")]
    UnknownKind {
        /// Where.
        place: Place,
        /// The apiVersion asked for.
        api_version: String,
        /// The kind asked for.
        kind: String,
        /// What to do.
        hint: String,
    },
    /// It lives elsewhere than the MultiCluster.
    #[error(
        "{place}: {id} is not in the MultiCluster's namespace {own}: remove its metadata.namespace, or \
         start the daemon with --allow-cross-namespace"
    )]
    OtherNamespace {
        /// Where.
        place: Place,
        /// Which.
        id: ObjectId,
        /// The MultiCluster's namespace.
        own: String,
    },
    /// It lives in no namespace.
    #[error(
        "{place}: {id} is cluster-scoped, but the payload is limited to namespace {own}: start the daemon \
         with --allow-cross-namespace"
    )]
    ClusterScoped {
        /// Where.
        place: Place,
        /// Which.
        id: ObjectId,
        /// The MultiCluster's namespace.
        own: String,
    },
    /// It is there twice.
    #[error("{second}: {id} is already defined in {first}: remove one of them")]
    Duplicate {
        /// Which.
        id: ObjectId,
        /// Where first.
        first: Place,
        /// Where again.
        second: Place,
    },
    /// The MultiCluster would depend on its own payload.
    #[error(
        "{place}: the MultiCluster itself depends on {id}, so its payload cannot contain it: remove it from the payload"
    )]
    HoldsItself {
        /// Where.
        place: Place,
        /// Which.
        id: ObjectId,
    },
}

/// All objections to a payload; at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objections(pub Vec<Objection>);

/// Objections spelt out in one message.
const SHOWN: usize = 5;

impl fmt::Display for Objections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        crate::model::error::write_some(f, &self.0, SHOWN)
    }
}

impl std::error::Error for Objections {}

/// What to apply, in order.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    owner: Owner,
    reach: Reach,
    objects: Vec<PlannedObject>,
    made_kinds: BTreeSet<GroupKind>,
    /// The namespace, kind and name of each object that an autoscaler of the payload scales.
    autoscaled: BTreeSet<(String, String, String)>,
    /// Objects of the payload that are neither applied nor pruned, because a controller creates them.
    generated: BTreeSet<ObjectId>,
    warnings: Vec<ParseWarning>,
}

impl Plan {
    /// Decides. `catalog` holds the cluster's kinds; those of the payload's own CRDs are added here.
    pub fn build(
        manifests: Vec<Manifest>,
        catalog: &Catalog,
        owner: Owner,
        reach: Reach,
    ) -> Result<Self, Objections> {
        let (manifests, skipped) = without_skipped(manifests);
        let mut catalog = catalog.clone();
        let made_kinds: BTreeSet<GroupKind> =
            manifests.iter().flat_map(|manifest| catalog.learn(manifest)).collect();
        let mut objections = Vec::new();
        let mut places: BTreeMap<ObjectId, Place> = BTreeMap::new();
        let mut objects = Vec::new();
        let index = Index::new(&manifests, &owner.namespace);
        let creators: Vec<_> = manifests.iter().map(|manifest| index.creator(manifest)).collect();
        let (mut generated, mut exports) = (BTreeSet::new(), Vec::new());
        for (manifest, creator) in manifests.into_iter().zip(creators) {
            let object = match planned(manifest, &catalog, &owner) {
                Ok(object) => object,
                Err(objection) => {
                    objections.push(*objection);
                    continue;
                }
            };
            let (place, id) = (object.place.clone(), object.id.clone());
            exports.extend(exported::warnings(&id, &place, creator.as_deref(), &object.assigned));
            if creator.is_some() {
                generated.insert(id);
                continue;
            }
            objections.extend(out_of_reach(&object, &owner, reach));
            match places.get(&id).cloned() {
                Some(first) => objections.push(Objection::Duplicate { id, first, second: place }),
                None => {
                    places.insert(id, place);
                    objects.push(object);
                }
            }
        }
        for object in &mut objects {
            if made_kinds.contains(&object.id.group_kind()) {
                object.stage = Stage::Instance;
            }
        }
        if !objections.is_empty() {
            return Err(Objections(objections));
        }
        // Stable: within a stage the payload's own order stays.
        objects.sort_by_key(|object| object.stage);
        let autoscaled = objects.iter().filter_map(scale_target).collect();
        let warnings =
            objects.iter().filter_map(ambiguous).chain(objects.iter().flat_map(integration_warnings));
        let warnings = warnings
            .chain(objects.iter().filter_map(threshold::invalid))
            .chain(skipped)
            .chain(exports)
            .collect();
        generated.retain(|id| !places.contains_key(id));
        Ok(Self { owner, reach, objects, made_kinds, autoscaled, generated, warnings })
    }

    pub(crate) fn with_warnings(mut self, mut warnings: Vec<ParseWarning>) -> Self {
        self.warnings.append(&mut warnings);
        self
    }

    /// What was read, or will be done, otherwise than people may think.
    pub fn warnings(&self) -> &[ParseWarning] {
        &self.warnings
    }

    /// Whose it is.
    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// What it may reach.
    pub fn reach(&self) -> Reach {
        self.reach
    }

    /// All objects, in the order of applying.
    pub fn objects(&self) -> &[PlannedObject] {
        &self.objects
    }

    /// Whether the plan has this object.
    pub fn contains(&self, id: &ObjectId) -> bool {
        self.objects.iter().any(|object| object.id == *id)
    }

    /// The kinds of its objects.
    pub fn kinds(&self) -> BTreeSet<GroupKind> {
        self.objects.iter().map(|object| object.id.group_kind()).collect()
    }

    /// Whether the payload itself brings the kind of this object, or the namespace it lives in.
    pub(crate) fn makes_room_for(&self, id: &ObjectId) -> bool {
        let is_its_namespace = |other: &ObjectId| {
            other.group.is_empty()
                && other.kind == "Namespace"
                && !id.namespace.is_empty()
                && other.name == id.namespace
        };
        self.made_kinds.contains(&id.group_kind())
            || self.objects.iter().any(|object| is_its_namespace(&object.id))
    }

    /// Whether the payload brings that namespace.
    pub(crate) fn brings_namespace(&self, namespace: &str) -> bool {
        let is_it = |id: &ObjectId| id.group.is_empty() && id.kind == "Namespace" && id.name == namespace;
        !namespace.is_empty() && self.objects.iter().any(|object| is_it(&object.id))
    }

    /// Whether the payload itself changes what pods may be and take in that namespace.
    pub(crate) fn rules_over_pods(&self, namespace: &str) -> bool {
        let rules = |id: &ObjectId| {
            id.group.is_empty()
                && id.namespace == namespace
                && matches!(id.kind.as_str(), "LimitRange" | "ResourceQuota")
        };
        self.brings_namespace(namespace) || self.objects.iter().any(|object| rules(&object.id))
    }

    /// The same plan for some of its objects.
    pub fn only(&self, ids: &BTreeSet<ObjectId>) -> Self {
        let objects = self.objects.iter().filter(|object| ids.contains(&object.id)).cloned().collect();
        Self { objects, ..self.clone() }
    }

    /// Whether an object of the payload decides how many replicas this one has.
    pub(crate) fn autoscales(&self, id: &ObjectId) -> bool {
        self.autoscaled.contains(&(id.namespace.clone(), id.kind.clone(), id.name.clone()))
    }

    /// The objects of an export that a controller creates. An earlier release may have applied them.
    pub(crate) fn generated(&self) -> &BTreeSet<ObjectId> {
        &self.generated
    }

    /// Whether the API server refused an object only because something is missing that comes with the payload: its kind,
    /// its namespace, or an object that it names.
    pub(crate) fn brings_what_is_missing(&self, id: &ObjectId, error: &ApiError) -> bool {
        let ApiError::Refused { code, message, .. } = error else { return false };
        if *code == 404 && self.makes_room_for(id) {
            return true;
        }
        let message = message.to_lowercase();
        let is_missing = message.contains("not found") || message.contains("was found");
        // "default" comes with each namespace, a moment after it.
        let is_named = |group_kind: &str, name: &str| {
            message.contains(group_kind)
                && message
                    .split(|c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c))
                    .any(|word| word == name)
        };
        is_missing
            && (self
                .objects
                .iter()
                .any(|other| other.id != *id && is_named(&other.id.kind.to_lowercase(), &other.id.name))
                || (self.makes_room_for(id) && is_named("serviceaccount", "default")))
    }

    /// What to watch for drift and readiness: each kind, in each namespace it is used in (`None`:
    /// cluster-scoped). Watch with the selector `kube-vip.io/multicluster=<owner's label>`.
    pub fn watch_kinds(&self) -> Vec<(ApiResource, Option<String>)> {
        let mut seen = BTreeSet::new();
        let mut kinds = Vec::new();
        for object in &self.objects {
            let namespace = Some(object.id.namespace.clone()).filter(|_| object.namespaced);
            if seen.insert((object.id.group_kind(), namespace.clone())) {
                kinds.push((object.resource.clone(), namespace));
            }
        }
        kinds
    }
}

fn planned(manifest: Manifest, catalog: &Catalog, owner: &Owner) -> Result<PlannedObject, Box<Objection>> {
    let Some(known) = catalog.get(&manifest.group, &manifest.version, &manifest.kind) else {
        return Err(Box::new(unknown(manifest, catalog)));
    };
    let Manifest { group, kind, name, namespace, mut body, place, .. } = manifest;
    let namespace = match known.namespaced {
        true => namespace.unwrap_or_else(|| owner.namespace.clone()),
        false => String::new(),
    };
    let metadata = body.entry("metadata").or_insert_with(|| Value::Object(Map::new()));
    if let Some(metadata) = metadata.as_object_mut() {
        match known.namespaced {
            true => metadata.insert("namespace".into(), namespace.clone().into()),
            // kubectl ignores it, too.
            false => metadata.remove("namespace"),
        };
        put(metadata, "labels", MULTICLUSTER_LABEL, owner.label());
    }
    let status = if catalog.has_plain_status(&known.resource) { None } else { body.remove("status") };
    // Before fields are dropped, so that the hash is the same in every release.
    let hash = hex_hash(&body);
    let assigned = drop_assigned(&GroupKind { group: group.clone(), kind: kind.clone() }, &mut body, status);
    adapt(&GroupKind { group: group.clone(), kind: kind.clone() }, &mut body);
    if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
        put(metadata, "annotations", APPLIED_ANNOTATION, hash.clone());
    }
    let id = ObjectId { group, kind, namespace, name };
    let body = without_guard(&id, body);
    let stage = Stage::of(&id.group_kind());
    let (resource, namespaced) = (known.resource.clone(), known.namespaced);
    Ok(PlannedObject {
        id,
        resource,
        namespaced,
        stage,
        place,
        hash,
        body: Body::new(body),
        assigned: Arc::new(assigned),
    })
}

fn without_guard(id: &ObjectId, body: Map<String, Value>) -> Map<String, Value> {
    let mut body = Value::Object(body);
    if let Some(template) = template_path(id).and_then(|path| body.pointer_mut(path)) {
        strip(template);
    }
    body.as_object_mut().map(std::mem::take).unwrap_or_default()
}

fn unknown(manifest: Manifest, catalog: &Catalog) -> Objection {
    let elsewhere = catalog.api_versions_of(&manifest.kind);
    let hint = match elsewhere.is_empty() {
        false => format!("use apiVersion {}", elsewhere.join(" or ")),
        true => {
            "correct the kind and apiVersion, or install the CRD (which may be part of the payload)".into()
        }
    };
    Objection::UnknownKind {
        api_version: manifest.api_version(),
        kind: manifest.kind,
        place: manifest.place,
        hint,
    }
}

fn out_of_reach(object: &PlannedObject, owner: &Owner, reach: Reach) -> Option<Objection> {
    let (place, id, own) = (object.place.clone(), object.id.clone(), owner.namespace.clone());
    let its_crd = id.kind == "CustomResourceDefinition" && id.name == "multiclusters.kube-vip.io";
    let its_namespace = id.group.is_empty() && id.kind == "Namespace" && id.name == own;
    let itself = id.group == "kube-vip.io"
        && id.kind == "MultiCluster"
        && id.namespace == own
        && id.name == owner.name;
    match object.namespaced {
        _ if its_crd || its_namespace || itself => Some(Objection::HoldsItself { place, id }),
        _ if reach.cross_namespace => None,
        false => Some(Objection::ClusterScoped { place, id, own }),
        true if id.namespace != own => Some(Objection::OtherNamespace { place, id, own }),
        true => None,
    }
}

/// The namespace, kind and name of the object that this one scales, if it is an autoscaler.
pub(crate) fn scale_target(object: &PlannedObject) -> Option<(String, String, String)> {
    let id = &object.id;
    if !id.is("autoscaling", "HorizontalPodAutoscaler") && !id.is("keda.sh", "ScaledObject") {
        return None;
    }
    let target = &object.manifest()["spec"]["scaleTargetRef"];
    let kind = target["kind"].as_str().unwrap_or("Deployment");
    Some((id.namespace.clone(), kind.into(), target["name"].as_str()?.into()))
}

fn integration_warnings(object: &PlannedObject) -> Vec<ParseWarning> {
    if !object.id.is_custom_resource() {
        return Vec::new();
    }
    let (id, place, manifest) = (&object.id, &object.place, object.manifest());
    let warnings = integrations::all().flat_map(|one| one.warnings(id, &manifest));
    warnings
        .map(|what| ParseWarning { place: place.clone(), line: place.line, message: format!("{id} {what}") })
        .collect()
}

/// Takes out the manifests that their own tool would not install, and names each in a warning.
fn without_skipped(mut manifests: Vec<Manifest>) -> (Vec<Manifest>, Vec<ParseWarning>) {
    let mut warnings = Vec::new();
    manifests.retain(|Manifest { kind, name, body, place, .. }| {
        let marks = marks(body);
        let Some(why) = integrations::all().find_map(|one| one.skips(&marks)) else { return true };
        let message = format!("{kind} {name} is not applied: {why}");
        warnings.push(ParseWarning { place: place.clone(), line: place.line, message });
        false
    });
    (manifests, warnings)
}

#[cfg(test)]
mod tests;
