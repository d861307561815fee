//! Whose an object is, and taking it over from whoever made it.

use flagship_k8s_api::{FIELD_MANAGER, MULTICLUSTER_LABEL, OUTSIDE_ANNOTATION, TERM_ANNOTATION, owner_label};
use flagship_types::{Denied, Purpose, Term};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind, ObjectMeta};
use serde_json::{Map, Value, json};

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::integrations;
use crate::integrations::integration::Integration;
use crate::model::error::{ApiError, BELONGS_TO, ObjectError};
use crate::model::observer::Verb;
use crate::plan::object::PlannedObject;
use crate::plan::retention::KEY_FIELDS;

/// Whether this MultiCluster made it: its label and our field manager. Either alone proves nothing, as controllers
/// copy labels (of a Service to its EndpointSlices) and other MultiClusters use the same field manager.
fn is_ours(metadata: &ObjectMeta, label: &str) -> bool {
    owner(metadata).is_some_and(|value| value == label)
}

/// Whether its MultiCluster is an object of another cluster.
fn is_from_outside(metadata: &ObjectMeta) -> bool {
    metadata.annotations.as_ref().is_some_and(|notes| notes.contains_key(OUTSIDE_ANNOTATION))
}

/// The label of the MultiCluster that made it, if one did.
fn owner(metadata: &ObjectMeta) -> Option<&str> {
    let labelled = metadata.labels.as_ref().and_then(|labels| labels.get(MULTICLUSTER_LABEL));
    labelled.filter(|_| manages(metadata)).map(String::as_str)
}

/// Whether an object that is in this payload was applied once, and somebody else has made it since, such as a backup that was
/// restored: that keeps what we wrote on it, and not who wrote it. People copy objects with all of their marks, and give the
/// copy another name: so this says something only of one that has the name which the payload gives it.
pub(crate) fn was_put_back(metadata: &ObjectMeta, label: &str) -> bool {
    let is_labelled = metadata
        .labels
        .as_ref()
        .and_then(|labels| labels.get(MULTICLUSTER_LABEL))
        .is_some_and(|l| l == label);
    let is_marked = metadata.annotations.as_ref().is_some_and(|notes| notes.contains_key(TERM_ANNOTATION));
    let is_owned = metadata.owner_references.as_ref().is_some_and(|owners| !owners.is_empty());
    is_labelled && is_marked && !is_owned && !manages(metadata)
}

/// The label of the MultiCluster that applied the object, also if a backup restored it in that MultiCluster's namespace.
fn last_owner(metadata: &ObjectMeta) -> Option<&str> {
    let label = metadata.labels.as_ref()?.get(MULTICLUSTER_LABEL)?;
    let is_at_home = label.split('.').next() == metadata.namespace.as_deref();
    (manages(metadata) || (is_at_home && was_put_back(metadata, label))).then_some(label)
}

pub(crate) fn manages(metadata: &ObjectMeta) -> bool {
    managers(metadata).any(is_own)
}

fn managers(metadata: &ObjectMeta) -> impl Iterator<Item = &ManagedFieldsEntry> {
    metadata.managed_fields.iter().flatten()
}

pub(crate) fn is_own(entry: &ManagedFieldsEntry) -> bool {
    entry.manager.as_deref() == Some(FIELD_MANAGER) && entry.operation.as_deref() == Some("Apply")
}

/// An owner label as `NAMESPACE/NAME`. A namespace has no dot.
fn owner_name(label: &str) -> String {
    label.replacen('.', "/", 1)
}

/// The longest list of managers in a message.
const MAX_MANAGERS: usize = 3;

/// Who made an object that is not ours, with the words around it; empty if unknown.
fn who(metadata: &ObjectMeta) -> String {
    if let Some(other) = owner(metadata) {
        return format!(" (created by MultiCluster {})", owner_name(other));
    }
    let mut managers: Vec<&str> = managers(metadata).filter_map(|entry| entry.manager.as_deref()).collect();
    managers.sort_unstable();
    managers.dedup();
    managers.truncate(MAX_MANAGERS);
    match managers.is_empty() {
        true => String::new(),
        false => format!(" (managed by {})", managers.join(", ")),
    }
}

impl Cluster {
    /// As [`is_ours`], also where MultiClusters of other clusters apply payloads.
    pub(crate) fn made(&self, metadata: &ObjectMeta, label: &str) -> bool {
        is_ours(metadata, label) && is_from_outside(metadata) != self.has_owners
    }

    /// Whether another MultiCluster made it, or has taken it over.
    pub(crate) fn is_anothers(&self, metadata: &ObjectMeta, label: &str) -> bool {
        owner(metadata).is_some() && !self.made(metadata, label)
    }

    /// Names the other MultiCluster that owns it, if one does.
    pub(crate) fn other_owner(&self, metadata: &ObjectMeta, label: &str) -> Option<String> {
        let other = owner(metadata).filter(|_| self.is_anothers(metadata, label))?;
        let place = if is_from_outside(metadata) == self.has_owners { " of another cluster" } else { "" };
        Some(format!("MultiCluster {}{place}", owner_name(other)))
    }

    /// Whether the MultiCluster with this label may adopt an object that it did not create. What a deleted MultiCluster
    /// left behind is free, so a renamed one finds its data again. `force` takes everything but the objects of a
    /// MultiCluster that exists: deleting the adopter would delete them.
    pub(crate) async fn may_adopt(
        &self,
        metadata: &ObjectMeta,
        label: &str,
        force: bool,
    ) -> Result<(), ObjectError> {
        let is_outside = is_from_outside(metadata);
        // An object from outside with our own label is a namesake's, in a cluster that cannot be asked.
        if let Some(other) = last_owner(metadata).filter(|other| !(is_outside && *other == label)) {
            let home = self.owners_cluster().filter(|_| is_outside);
            let by = match home.as_ref().unwrap_or(self).has_multicluster(other).await {
                Ok(true) => format!("{BELONGS_TO}{})", owner_name(other)),
                Err(error) if error.is_transient() => return Err(error.into()),
                Err(error) => format!("{BELONGS_TO}{}, which may still exist: {error})", owner_name(other)),
                Ok(false) if force || (self.has_owners && !is_outside && manages(metadata)) => return Ok(()),
                Ok(false) => who(metadata),
            };
            return Err(ObjectError::NotOurs { by });
        }
        if force { Ok(()) } else { Err(ObjectError::NotOurs { by: who(metadata) }) }
    }

    /// Whether this cluster has the MultiCluster with this owner label.
    async fn has_multicluster(&self, label: &str) -> Result<bool, ApiError> {
        let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("kube-vip.io", "v1alpha1", "MultiCluster"));
        let (namespace, name) = label.split_once('.').unwrap_or_default();
        if !name.is_empty() && !name.contains('_') {
            let (api, what) = (self.api(&kind, namespace), format!("MultiCluster {namespace}/{name}"));
            return Ok(self.find(what, || api.get_metadata_opt(name)).await?.is_some());
        }
        // A label too long for both names ends in a hash, and may not even hold the whole namespace.
        match self.list_metadata(&kind, namespace, None).await {
            Ok(all) => Ok(all
                .iter()
                .any(|one| owner_label(&one.namespace().unwrap_or_default(), &one.name_any()) == label)),
            Err(error) if error.code() == 404 => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Has the fields that tools applied to an object counted as ours.
    pub(crate) async fn take_over_fields(
        &self,
        object: &PlannedObject,
        permits: &dyn Permits,
        term: Term,
    ) -> Result<Result<(), Denied>, ApiError> {
        /// Its controller may write to it at the same time.
        const TRIES: usize = 5;
        let api = self.api(&object.resource, &object.id.namespace);
        let mut last = None;
        for _ in 0..TRIES {
            let live = self.find(&object.id, || api.get_metadata_opt(&object.id.name)).await?;
            let Some(metadata) = live.map(|live| live.metadata) else { return Ok(Ok(())) };
            let Some(managers) = taken_over(&metadata) else { return Ok(Ok(())) };
            let version = metadata.resource_version;
            // With the term: the API server's own check goes by it.
            let patch = json!({ "metadata": {
                "managedFields": managers, "resourceVersion": version,
                "annotations": { TERM_ANNOTATION: term.to_string() },
            } });
            let (params, patch) = (PatchParams::default(), Patch::Merge(&patch));
            let permit = || Self::permitted(permits, Purpose::Apply, Some(term));
            let request = || api.patch_metadata(&object.id.name, &params, &patch);
            match self.retrying(permit, Verb::Apply, &object.id, request).await {
                Ok(Ok(_)) => return Ok(Ok(())),
                Ok(Err(error)) if error.code() == 409 => last = Some(error),
                Ok(Err(error)) => return Err(error),
                Err(denied) => return Ok(Err(denied)),
            }
        }
        last.map_or(Ok(Ok(())), Err)
    }
}

/// Prefixes of the field managers that deploy people's manifests, besides those of the integrations.
const TOOLS: [&str; 3] = ["kubectl", "before-first-apply", "terraform"];

/// Whether a tool wrote these fields for a person, and no controller.
pub fn is_tool(entry: &ManagedFieldsEntry) -> bool {
    let mut tools = TOOLS.iter().chain(integrations::all().flat_map(Integration::deploys_as));
    let name = entry.manager.as_deref().unwrap_or_default();
    entry.subresource.as_deref().unwrap_or_default().is_empty() && tools.any(|tool| name.starts_with(tool))
}

/// The managers of an object after what tools had applied to it is counted as applied by us, so that what leaves our
/// payload goes, too. Controllers keep what is theirs. `None`: there is nothing to take over.
pub(crate) fn taken_over(metadata: &ObjectMeta) -> Option<Vec<ManagedFieldsEntry>> {
    let (mut taken, mut left) = (Vec::new(), Vec::new());
    for mut entry in managers(metadata).cloned() {
        if !is_tool(&entry) {
            left.push(entry);
            continue;
        }
        left.extend(split_off_runtime_fields(&mut entry));
        taken.extend(entry.fields_v1.as_ref().is_none_or(|fields| has_fields(&fields.0)).then_some(entry));
    }
    let mut ours = taken.first()?.clone();
    let mut fields = json!({});
    let own = left.iter().position(is_own).map(|at| left.remove(at));
    for entry in taken.into_iter().chain(own) {
        if let Some(FieldsV1(more)) = entry.fields_v1 {
            unite(&mut fields, more);
        }
    }
    ours.manager = Some(FIELD_MANAGER.into());
    ours.operation = Some("Apply".into());
    ours.fields_v1 = Some(FieldsV1(fields));
    left.push(ours);
    Some(left)
}

/// Set by `kubectl rollout restart` and its likes. Removing it would restart the pods again.
pub(crate) const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";
/// Field managers of commands that change a live object. The keys that they write are in no manifest.
const IMPERATIVE: [&str; 4] = ["kubectl-patch", "kubectl-edit", "kubectl-replace", "kubectl-create"];

/// Takes the fields that no payload should own out of a tool's entry, and returns an entry with only those.
fn split_off_runtime_fields(entry: &mut ManagedFieldsEntry) -> Option<ManagedFieldsEntry> {
    let is_imperative = entry.manager.as_deref().is_some_and(|name| IMPERATIVE.contains(&name));
    let FieldsV1(fields) = entry.fields_v1.as_mut()?;
    let mut kept = json!({});
    let restarted = format!("f:{RESTARTED_AT}");
    let annotations =
        fields.pointer_mut("/f:spec/f:template/f:metadata/f:annotations").and_then(Value::as_object_mut);
    if let Some(annotations) = annotations
        && annotations.remove(&restarted).is_some()
    {
        kept["f:spec"] = json!({"f:template": {"f:metadata": {"f:annotations": {restarted: {}}}}});
        annotations.remove(".");
        drop_empty(fields, &["f:spec", "f:template", "f:metadata", "f:annotations"]);
    }
    for field in KEY_FIELDS.into_iter().filter(|_| is_imperative) {
        if let Some(keys) = fields.as_object_mut().and_then(|fields| fields.remove(field)) {
            kept[field] = keys;
        }
    }
    has_fields(&kept).then(|| ManagedFieldsEntry { fields_v1: Some(FieldsV1(kept)), ..entry.clone() })
}

/// Removes the maps along this path that have become empty: an empty one would mean the whole field.
fn drop_empty(fields: &mut Value, path: &[&str]) {
    let (Some(map), [first, rest @ ..]) = (fields.as_object_mut(), path) else { return };
    if let Some(below) = map.get_mut(*first) {
        drop_empty(below, rest);
        if !has_fields(below) {
            map.remove(*first);
        }
    }
}

fn has_fields(fields: &Value) -> bool {
    fields.as_object().is_some_and(|fields| !fields.is_empty())
}

/// Adds one set of fields to another. Both are trees whose leaves are empty maps.
fn unite(fields: &mut Value, more: Value) {
    let Value::Object(more) = more else { return };
    if !fields.is_object() {
        *fields = Value::Object(Map::new());
    }
    if let Some(fields) = fields.as_object_mut() {
        for (key, below) in more {
            unite(fields.entry(key).or_insert_with(|| json!({})), below);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata(value: Value) -> ObjectMeta {
        serde_json::from_value(value).unwrap()
    }

    #[tokio::test]
    async fn another_multicluster_is_named_as_the_owner() {
        let no_requests = tower::service_fn(|_: http::Request<kube::client::Body>| {
            std::future::pending::<Result<http::Response<kube::client::Body>, std::convert::Infallible>>()
        });
        let client = kube::Client::new(no_requests, "default");
        let cluster = Cluster::new(client, std::time::Duration::from_secs(1), std::sync::Arc::new(()));
        let owner = |label: &str, annotations: Value| {
            let object = json!({"labels": {MULTICLUSTER_LABEL: label}, "annotations": annotations,
                "managedFields": [{"manager": FIELD_MANAGER, "operation": "Apply"}]});
            cluster.other_owner(&serde_json::from_value(object).unwrap(), "shop.web")
        };
        assert_eq!(owner("shop.web", json!({})), None);
        assert_eq!(owner("blog.web.v2", json!({})).unwrap(), "MultiCluster blog/web.v2");
        let namesake = owner("shop.web", json!({OUTSIDE_ANNOTATION: "true"}));
        assert_eq!(namesake.unwrap(), "MultiCluster shop/web of another cluster");
    }

    #[test]
    fn ours_needs_the_label_and_the_manager() {
        let manager = |name: &str| json!([{"manager": name, "operation": "Apply"}]);
        let label = json!({"kube-vip.io/multicluster": "default.newyork"});
        let ours = |value| is_ours(&metadata(value), "default.newyork");
        assert!(ours(json!({"labels": label, "managedFields": manager("flagship")})));
        assert!(!ours(json!({"labels": label, "managedFields": manager("kubectl")})));
        assert!(!ours(json!({"managedFields": manager("flagship")})));
        let other =
            json!({"labels": {"kube-vip.io/multicluster": "a.b"}, "managedFields": manager("flagship")});
        assert!(!ours(other.clone()));
        assert_eq!(who(&metadata(other)), " (created by MultiCluster a/b)");
        assert_eq!(
            who(&metadata(json!({"managedFields": manager("kubectl-create")}))),
            " (managed by kubectl-create)"
        );
    }

    #[test]
    fn what_a_backup_brought_back_is_known_by_its_marks() {
        let restored = |owners: Value, manager: &str| {
            let value = json!({"labels": {"kube-vip.io/multicluster": "default.newyork"}, "annotations": {"kube-vip.io/term": "3"},
                "ownerReferences": owners, "managedFields": [{"manager": manager, "operation": "Apply"}]});
            was_put_back(&metadata(value), "default.newyork")
        };
        assert!(restored(json!([]), "velero-server"));
        assert!(!restored(json!([]), "flagship"), "nobody made it anew");
        // A Deployment's ReplicaSet has its annotations.
        assert!(!restored(
            json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "u"}]),
            "controller"
        ));
    }

    #[test]
    fn what_tools_applied_is_counted_as_ours_and_controllers_keep_theirs() {
        let entry = |manager: &str, operation: &str, fields: Value| json!({"manager": manager, "operation": operation, "apiVersion": "apps/v1", "fieldsType": "FieldsV1", "fieldsV1": fields});
        let mut scaled = entry("kubectl", "Update", json!({"f:spec": {"f:replicas": {}}}));
        scaled["subresource"] = json!("scale");
        let controller = entry("kube-controller-manager", "Update", json!({"f:status": {}}));
        let live = metadata(json!({"managedFields": [
            entry("kubectl-client-side-apply", "Update", json!({"f:metadata": {"f:labels": {"f:old": {}}}})),
            entry("flagship", "Apply", json!({"f:metadata": {"f:labels": {"f:a": {}}}})),
            controller,
            scaled,
        ]}));
        let after = taken_over(&live).unwrap();
        let names: Vec<_> = after.iter().map(|entry| entry.manager.as_deref().unwrap()).collect();
        assert_eq!(names, ["kube-controller-manager", "kubectl", "flagship"]);
        let ours = after.last().unwrap();
        assert!(is_own(ours));
        let fields = &ours.fields_v1.as_ref().unwrap().0;
        assert_eq!(*fields, json!({"f:metadata": {"f:labels": {"f:old": {}, "f:a": {}}}}));
        let once_more = ObjectMeta { managed_fields: Some(after), ..Default::default() };
        assert!(taken_over(&once_more).is_none(), "nothing is left to take over");
    }
}
