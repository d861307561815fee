//! Reading Kubernetes objects that are held as JSON, and marking those that support a MultiCluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use flagship_payload::{Catalog, ObjectId, Owner};
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::exit::Stop;
use crate::install::objects::{Named, items};
use crate::payload::diff::unplanned;
use crate::style::printable;

/// Label on the objects that support a MultiCluster: the Secret with part of its payload, and its Role.
pub(crate) const SUPPORTS_LABEL: &str = "kube-vip.io/supports";
/// Annotation on those objects: the fleet, by which `unprotect` finds them once the MultiCluster is gone.
pub(crate) const FLEET_ANNOTATION: &str = "kube-vip.io/fleet";

/// The metadata of an object that supports this MultiCluster.
pub(crate) fn supporting(owner: &Owner, fleet: &str, name: &str) -> Value {
    json!({"name": name, "namespace": owner.namespace,
        "labels": {SUPPORTS_LABEL: owner.label()}, "annotations": {FLEET_ANNOTATION: fleet}})
}

pub(crate) fn metadata(object: &Value) -> ObjectMeta {
    serde_json::from_value(object["metadata"].clone()).unwrap_or_default()
}

/// `namespace` is for an object that names none.
pub(crate) fn id_of(object: &Value, namespace: &str) -> ObjectId {
    let name = Named::of_manifest(object);
    let namespace = if name.namespace.is_empty() { namespace.into() } else { name.namespace };
    ObjectId { group: name.kind.group, kind: name.kind.kind, namespace, name: name.name }
}

/// How to address an object in a cluster; `None` if its kind is not served there.
pub(crate) fn locate(catalog: &Catalog, id: &ObjectId) -> Option<Named> {
    let kind = catalog.preferred(&id.group_kind())?;
    Some(Named::new(kind.resource.clone(), if kind.namespaced { &id.namespace } else { "" }, &id.name))
}

/// The resource for which a controller maintains this object, as in `ExternalSecret db`.
pub(crate) fn controller(object: &Value) -> Option<String> {
    let owner = items(&object["metadata"]["ownerReferences"]).next();
    let owner =
        owner.and_then(|owner| Some(format!("{} {}", owner["kind"].as_str()?, owner["name"].as_str()?)));
    let certificate = object["metadata"]["annotations"]["cert-manager.io/certificate-name"].as_str();
    owner.or(certificate.map(|name| format!("cert-manager's Certificate {name}")))
}

pub(crate) async fn catalog(cluster: &Cluster) -> Result<Arc<Catalog>, Stop> {
    cluster.engine().catalog().await.map_err(|error| unplanned(&cluster.context, error.into()))
}

/// A set of objects as the value of an annotation: `GROUP/KIND/NAMESPACE/NAME`, parted by commas. Null if it is empty.
pub(crate) fn ids_to_annotation<'a>(ids: impl IntoIterator<Item = &'a ObjectId>) -> Value {
    let words: Vec<_> =
        ids.into_iter().map(|id| [&*id.group, &id.kind, &id.namespace, &id.name].join("/")).collect();
    if words.is_empty() { Value::Null } else { words.join(",").into() }
}

pub(crate) fn ids_in_annotation(object: &Value, key: &str) -> BTreeSet<ObjectId> {
    let id = |word: &str| {
        let [group, kind, namespace, name] =
            word.split('/').map(String::from).collect::<Vec<_>>().try_into().ok()?;
        Some(ObjectId { group, kind, namespace, name })
    };
    object["metadata"]["annotations"][key].as_str().unwrap_or_default().split(',').filter_map(id).collect()
}

/// `a, b, c`.
pub(crate) fn listed(all: impl IntoIterator<Item = impl ToString>) -> String {
    all.into_iter().map(|one| one.to_string()).collect::<Vec<_>>().join(", ")
}

/// Each on an indented line of its own, to follow a colon.
pub(crate) fn itemized<'a>(all: impl IntoIterator<Item = &'a String>) -> String {
    all.into_iter().map(|one| format!("\n  {}", printable(one))).collect()
}
