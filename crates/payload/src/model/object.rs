//! Objects of a payload and their identity.

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;
use serde_json::{Map, Value};

/// Which object: what Kubernetes itself tells objects apart by. The version is not part of it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ObjectId {
    /// API group; empty for the core group.
    pub group: String,
    /// Kind.
    pub kind: String,
    /// Namespace; empty for cluster-scoped objects.
    pub namespace: String,
    /// Name.
    pub name: String,
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind)?;
        if !self.group.is_empty() && self.group != "apps" && self.group != "batch" {
            write!(f, ".{}", self.group)?;
        }
        match self.namespace.as_str() {
            "" => write!(f, " {}", self.name),
            namespace => write!(f, " {namespace}/{}", self.name),
        }
    }
}

/// A group and a kind, as in `Deployment.apps`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupKind {
    /// API group; empty for the core group.
    pub group: String,
    /// Kind.
    pub kind: String,
}

impl GroupKind {
    /// The last two labels of its group: one operator may have several groups.
    pub(crate) fn domain(&self) -> &str {
        self.group.rmatch_indices('.').nth(1).map_or(&self.group, |(at, _)| &self.group[at + 1..])
    }

    pub(crate) fn new(group: &str, kind: &str) -> Self {
        Self { group: group.into(), kind: kind.into() }
    }

    pub(crate) fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }
}

impl ObjectId {
    pub(crate) fn new(group: &str, kind: &str, namespace: &str, name: &str) -> Self {
        Self { group: group.into(), kind: kind.into(), namespace: namespace.into(), name: name.into() }
    }

    pub(crate) fn is(&self, group: &str, kind: &str) -> bool {
        self.group == group && self.kind == kind
    }

    /// Group and kind alone.
    pub fn group_kind(&self) -> GroupKind {
        GroupKind { group: self.group.clone(), kind: self.kind.clone() }
    }
}

/// Where in which source an object stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    /// The source, as in `spec.payload`.
    pub origin: String,
    /// The document in it, from 1, empty ones counted.
    pub document: usize,
    /// The line on which the document begins, from 1.
    pub line: usize,
    /// The place within a `List`, from 1; `None` outside of one.
    pub item: Option<usize>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, document {} (line {})", self.origin, self.document, self.line)?;
        match self.item {
            None => Ok(()),
            Some(item) => write!(f, ", list item {item}"),
        }
    }
}

/// An object as the payload has it: it has an apiVersion, a kind and a name, and nothing is known of its cluster yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Manifest {
    /// API group; empty for the core group.
    pub group: String,
    /// API version without the group.
    pub version: String,
    /// Kind.
    pub kind: String,
    /// Namespace, if it names one.
    pub namespace: Option<String>,
    /// Name.
    pub name: String,
    /// The whole object.
    pub body: Map<String, Value>,
    /// Where it stands.
    pub place: Place,
}

/// The annotations that an object is written with.
pub(crate) fn annotations(body: &Map<String, Value>) -> BTreeMap<String, String> {
    texts(body, "annotations")
}

fn texts(body: &Map<String, Value>, field: &str) -> BTreeMap<String, String> {
    let all = body.get("metadata").and_then(|metadata| metadata[field].as_object());
    let texts = all.into_iter().flatten();
    texts.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned()))).collect()
}

impl Manifest {
    /// `apps/v1`, or `v1` for the core group.
    pub fn api_version(&self) -> String {
        match self.group.as_str() {
            "" => self.version.clone(),
            group => format!("{group}/{}", self.version),
        }
    }
}

pub(crate) fn pod_id(metadata: &ObjectMeta) -> ObjectId {
    let (name, namespace) =
        (metadata.name.clone().unwrap_or_default(), metadata.namespace.clone().unwrap_or_default());
    ObjectId { group: String::new(), kind: "Pod".into(), namespace, name }
}

/// Allows only DNS label characters: untrusted names go into URLs.
pub(crate) fn is_dns_label(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
}

pub(crate) fn is_dns_name(name: &str) -> bool {
    name.split('.').all(is_dns_label)
}

pub(crate) fn annotation<'a>(object: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    object.annotations.as_ref()?.get(key).map(String::as_str)
}

pub(crate) fn label<'a>(object: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    object.labels.as_ref()?.get(key).map(String::as_str)
}

/// The labels and annotations of a manifest.
pub(crate) fn marks(body: &Map<String, Value>) -> ObjectMeta {
    ObjectMeta {
        labels: Some(texts(body, "labels")),
        annotations: Some(annotations(body)),
        ..ObjectMeta::default()
    }
}

/// The object that a reference names, if it is in this namespace, and its version.
pub(crate) fn owner_id<'a>(owner: &'a OwnerReference, namespace: &str) -> (ObjectId, &'a str) {
    let (group, version) = owner.api_version.split_once('/').unwrap_or(("", &owner.api_version));
    (ObjectId::new(group, &owner.kind, namespace, &owner.name), version)
}

pub(crate) fn owner_reference(id: &ObjectId, version: &str, uid: &str) -> OwnerReference {
    let api_version = if id.group.is_empty() { version.into() } else { format!("{}/{version}", id.group) };
    OwnerReference {
        api_version,
        kind: id.kind.clone(),
        name: id.name.clone(),
        uid: uid.into(),
        ..Default::default()
    }
}

pub(crate) fn metadata_of(object: &Value) -> ObjectMeta {
    serde_json::from_value(object["metadata"].clone()).unwrap_or_default()
}
