//! Which kinds a cluster serves: what discovery said, and what the payload's own CRDs will add.

use std::collections::{BTreeMap, BTreeSet};

use kube::core::ApiResource;
use kube::core::GroupVersionKind;
use kube::discovery::{Discovery, Scope};
use serde_json::Value;

use crate::model::object::{GroupKind, Manifest, ObjectId};

/// A served kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kind {
    /// How it is addressed.
    pub resource: ApiResource,
    /// Whether its objects live in namespaces.
    pub namespaced: bool,
}

/// All kinds of a cluster in all their versions, the preferred version of each first.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Catalog {
    kinds: BTreeMap<GroupKind, Vec<Kind>>,
    /// Kinds, with their versions, whose status is a field like any other: nobody else writes it.
    plain_status: BTreeSet<(GroupKind, String)>,
}

impl Catalog {
    /// From a finished discovery.
    pub fn from_discovery(discovery: &Discovery) -> Self {
        let mut catalog = Self::default();
        for group in discovery.groups() {
            let preferred = group.preferred_version_or_latest();
            let others = group.versions().filter(|version| *version != preferred);
            for version in std::iter::once(preferred).chain(others) {
                for (resource, capabilities) in group.versioned_resources(version) {
                    let mut subresources = capabilities.subresources.iter().map(|(below, _)| &below.plural);
                    if !subresources.any(|below| below.rsplit('/').next() == Some("status")) {
                        catalog.note_plain_status(&resource);
                    }
                    let namespaced = capabilities.scope == Scope::Namespaced;
                    catalog.add(Kind { resource, namespaced });
                }
            }
        }
        catalog
    }

    /// Adds a kind after those that are known.
    pub fn add(&mut self, kind: Kind) {
        let key = GroupKind { group: kind.resource.group.clone(), kind: kind.resource.kind.clone() };
        let versions = self.kinds.entry(key).or_default();
        if !versions.iter().any(|known| known.resource.version == kind.resource.version) {
            versions.push(kind);
        }
    }

    /// Adds the kinds that a manifest defines. Returns them; none if it is no CustomResourceDefinition.
    pub(crate) fn learn(&mut self, manifest: &Manifest) -> Vec<GroupKind> {
        let mut learnt = Vec::new();
        for (kind, plain_status) in defined_by(manifest) {
            if plain_status {
                self.note_plain_status(&kind.resource);
            }
            learnt.push(GroupKind { group: kind.resource.group.clone(), kind: kind.resource.kind.clone() });
            self.add(kind);
        }
        learnt
    }

    fn note_plain_status(&mut self, kind: &ApiResource) {
        let key = GroupKind { group: kind.group.clone(), kind: kind.kind.clone() };
        self.plain_status.insert((key, kind.version.clone()));
    }

    /// Whether the status of such an object is written with the rest of it.
    pub(crate) fn has_plain_status(&self, kind: &ApiResource) -> bool {
        let key = GroupKind { group: kind.group.clone(), kind: kind.kind.clone() };
        self.plain_status.contains(&(key, kind.version.clone()))
    }

    /// The kind in that version.
    pub fn get(&self, group: &str, version: &str, kind: &str) -> Option<&Kind> {
        self.versions(group, kind).iter().find(|known| known.resource.version == version)
    }

    /// The kind in the version the cluster prefers.
    pub fn preferred(&self, kind: &GroupKind) -> Option<&Kind> {
        self.versions(&kind.group, &kind.kind).first()
    }

    /// The preferred version of every kind.
    pub fn kinds(&self) -> impl Iterator<Item = &Kind> {
        self.kinds.values().filter_map(|versions| versions.first())
    }

    /// Every `apiVersion` that serves a kind of this name, whatever its group: for a hint.
    pub fn api_versions_of(&self, kind: &str) -> Vec<String> {
        let named = self.kinds.iter().filter(|(key, _)| key.kind == kind);
        named
            .flat_map(|(_, versions)| versions.iter().map(|known| known.resource.api_version.clone()))
            .collect()
    }

    fn versions(&self, group: &str, kind: &str) -> &[Kind] {
        let key = GroupKind { group: group.into(), kind: kind.into() };
        self.kinds.get(&key).map_or(&[], Vec::as_slice)
    }
}

/// The kinds that a manifest defines, each with whether its status is a field like any other; none if it is no CRD.
fn defined_by(crd: &Manifest) -> Vec<(Kind, bool)> {
    if crd.kind != "CustomResourceDefinition" || crd.group != "apiextensions.k8s.io" {
        return Vec::new();
    }
    let Some(spec) = crd.body.get("spec") else { return Vec::new() };
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let fields = (text(&spec["group"]), text(&spec["names"]["kind"]), text(&spec["names"]["plural"]));
    let (Some(group), Some(kind), Some(plural)) = fields else { return Vec::new() };
    let namespaced = spec["scope"] == "Namespaced";
    let versions = spec["versions"].as_array().into_iter().flatten();
    let served = versions
        .filter(|version| version["served"] == true)
        .filter_map(|version| Some((text(&version["name"])?, version["subresources"]["status"].is_null())));
    served
        .map(|(version, plain_status)| {
            let api_version = format!("{group}/{version}");
            let (group, kind, plural) = (group.clone(), kind.clone(), plural.clone());
            let resource = ApiResource { group, version, api_version, kind, plural };
            (Kind { resource, namespaced }, plain_status)
        })
        .collect()
}

/// How an object is addressed: in the version it was written in, else in the one the cluster prefers; for a kind
/// that is not served any more by the usual plural, so that the API server itself says that it is gone.
pub(crate) fn resource_of(catalog: &Catalog, id: &ObjectId, version: &str) -> ApiResource {
    let known = catalog.get(&id.group, version, &id.kind).or_else(|| catalog.preferred(&id.group_kind()));
    known.map(|known| known.resource.clone()).unwrap_or_else(|| {
        ApiResource::from_gvk(&GroupVersionKind {
            group: id.group.clone(),
            version: version.into(),
            kind: id.kind.clone(),
        })
    })
}
