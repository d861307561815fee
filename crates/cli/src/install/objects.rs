//! Objects of any kind in a cluster: read, listed, changed and deleted, where one that is not there is no error.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind, Selector};
use serde_json::Value;

use crate::cluster::{Cluster, ClusterError};
use crate::hints::quoted;
use crate::style::printable;

/// Objects in one answer, as kubectl asks for them.
const PAGE: u32 = 500;
/// Pages of one list: more objects of a kind than a cluster is made for.
const MAX_PAGES: usize = 400;

pub(crate) const RBAC: &str = "rbac.authorization.k8s.io/v1";

/// A kind whose plural follows from its name.
pub(crate) fn kind(api_version: &str, kind: &str) -> ApiResource {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
}

pub(crate) fn multiclusters() -> ApiResource {
    ApiResource::erase::<flagship_k8s_api::internal::MultiCluster>(&())
}

/// Names one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Named {
    pub(crate) kind: ApiResource,
    /// Empty outside of namespaces.
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Named {
    pub(crate) fn new(kind: ApiResource, namespace: &str, name: &str) -> Self {
        Self { kind, namespace: namespace.into(), name: name.into() }
    }

    pub(crate) fn of_manifest(manifest: &Value) -> Self {
        let text = |pointer| manifest.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        Self::new(
            kind(text("/apiVersion"), text("/kind")),
            text("/metadata/namespace"),
            text("/metadata/name"),
        )
    }

    pub(crate) fn api(&self, cluster: &Cluster) -> Api<DynamicObject> {
        api(cluster, &self.kind, &self.namespace)
    }

    pub(crate) async fn get(&self, cluster: &Cluster) -> Result<Option<DynamicObject>, ClusterError> {
        cluster.call(found(self.api(cluster).get(&self.name))).await
    }

    pub(crate) async fn merge(&self, cluster: &Cluster, patch: &Value) -> Result<(), ClusterError> {
        let (api, params, patch) = (self.api(cluster), PatchParams::default(), Patch::Merge(patch));
        cluster.call(found(api.patch(&self.name, &params, &patch))).await.map(drop)
    }

    pub(crate) async fn delete(&self, cluster: &Cluster) -> Result<(), ClusterError> {
        cluster.call(found(self.api(cluster).delete(&self.name, &DeleteParams::background()))).await.map(drop)
    }

    /// The command that does `verb` to it.
    pub(crate) fn kubectl(&self, cluster: &Cluster, verb: &str) -> String {
        let mut command = format!("{} {verb} {}", cluster.kubectl, self.kind.kind.to_lowercase());
        if !self.namespace.is_empty() {
            command = format!("{command} --namespace {}", quoted(&self.namespace));
        }
        printable(&format!("{command} {}", quoted(&self.name)))
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        f.write_str(&printable(&format!("{} {}{slash}{}", self.kind.kind, self.namespace, self.name)))
    }
}

/// The objects of a kind with these labels. An empty namespace or selector stands for all.
pub(crate) async fn list(
    cluster: &Cluster,
    kind: &ApiResource,
    namespace: &str,
    selector: &str,
) -> Result<Vec<(Named, DynamicObject)>, ClusterError> {
    let api = api(cluster, kind, namespace);
    let mut params = ListParams::default().labels(selector).limit(PAGE);
    let mut all = Vec::new();
    for _ in 0..MAX_PAGES {
        // A kind that is not served has no objects.
        let Some(page) = cluster.call(found(api.list(&params))).await? else { return Ok(all) };
        all.extend(page.items.into_iter().map(|object| {
            let (namespace, name) = (object.metadata.namespace.as_deref(), object.metadata.name.as_deref());
            (Named::new(kind.clone(), namespace.unwrap_or_default(), name.unwrap_or_default()), object)
        }));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(all);
        }
    }
    Err(ClusterError {
        what: format!("the API server returned too many pages of {}", kind.plural),
        next: format!("check with: {} get {} --all-namespaces", cluster.kubectl, kind.plural),
    })
}

/// Those of these objects that are there.
pub(crate) async fn existing(
    cluster: &Cluster,
    objects: impl IntoIterator<Item = Named>,
) -> Result<Vec<Named>, ClusterError> {
    let mut existing = Vec::new();
    for object in objects {
        if object.get(cluster).await?.is_some() {
            existing.push(object);
        }
    }
    Ok(existing)
}

/// A label selector in an object; `None` if it is missing or invalid.
pub(crate) fn selector(field: &Value) -> Option<Selector> {
    serde_json::from_value::<LabelSelector>(field.clone()).ok()?.try_into().ok()
}

/// The items of a list in an object; none if it is missing.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// An answer, or `None` for "not found".
pub(crate) async fn found<T>(call: impl Future<Output = kube::Result<T>>) -> kube::Result<Option<T>> {
    match call.await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
        answer => answer.map(Some),
    }
}

fn api(cluster: &Cluster, kind: &ApiResource, namespace: &str) -> Api<DynamicObject> {
    match namespace {
        "" => Api::all_with(cluster.client.clone(), kind),
        namespace => Api::namespaced_with(cluster.client.clone(), namespace, kind),
    }
}
