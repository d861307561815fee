//! What a member left in its cluster: found again by label, also if the status forgot it.

use std::collections::BTreeSet;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{FIELD_MANAGER, KeptObject, PayloadSource};
use flagship_payload::{
    ApiError, Cluster, Found, GroupKind, Inventory, ObjectId, Owner, Reach, Stay, parse_without_blocking,
};
use flagship_types::Term;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use tracing::debug;

use crate::api::request::{self, CallError, Caller};
use crate::daemon::context::Context;
use crate::payload::connection::home;

/// Where the kinds of the payload are noted on the object itself, so that a lost status does not hide them. The key
/// is that of kubectl's ApplySets.
const KINDS_ANNOTATION: &str = "applyset.kubernetes.io/contains-group-kinds";
/// Kinds that are believed from an annotation that anybody may have edited.
const MAX_NOTED_KINDS: usize = 100;

/// What payloads may reach.
pub(crate) fn reach(context: &Context) -> Reach {
    Reach { cross_namespace: context.options.allow_cross_namespace }
}

/// Finds what carries this MultiCluster's label, among the kinds of its inventory, of its payload and of its
/// annotation, with the newest term on it.
pub(crate) async fn discover(
    context: &Context,
    cluster: &Cluster,
    object: &MultiCluster,
    owner: &Owner,
    known: &Inventory,
) -> Result<(Inventory, Term), ApiError> {
    let (found, error) = search(context, cluster, object, owner, known).await;
    error.map_or(Ok((found.leftovers, found.term)), Err)
}

/// Like [`discover`], but returns a partial result along with the first error.
pub(crate) async fn search(
    context: &Context,
    cluster: &Cluster,
    object: &MultiCluster,
    owner: &Owner,
    known: &Inventory,
) -> (Found, Option<ApiError>) {
    let sources = object.spec.settings().map(|settings| settings.sources).unwrap_or_default();
    let planned = planned(&home(context), &sources, owner).await;
    let mut kinds = known.kinds();
    kinds.extend(planned.iter().map(ObjectId::group_kind));
    let visible = async |kinds: BTreeSet<GroupKind>| {
        let listed = cluster.discover_visible(owner, reach(context), &kinds, &planned).await;
        listed.unwrap_or_else(|error| (Found::default(), vec![error]))
    };
    let (former, has_kinds) = (&noted_kinds(object) - &kinds, !kinds.is_empty());
    let (mut found, mut errors) = visible(kinds).await;
    if !former.is_empty() {
        let (more, failed) = visible(former).await;
        found.leftovers.unite(&more.leftovers);
        found.term = found.term.max(more.term);
        // Kinds are noted before the first write, so also those that RBAC refused and that left the payload since.
        errors.extend(failed.into_iter().filter(|error| !(has_kinds && error.code() == 403)));
    }
    (found, errors.into_iter().next())
}

/// Adds the objects found to the stored inventory. Returns their term if they show that the payload is here.
pub(crate) fn merge(
    status: &MultiClusterStatus,
    mut found: Inventory,
    term: Term,
) -> (Inventory, Option<Term>) {
    // An object that only a finalizer holds runs nothing.
    for kept in status.kept.iter().filter(|kept| kept.reason == Stay::Held.as_str()) {
        let KeptObject { group, kind, namespace, name, .. } = kept.clone();
        found.remove(&ObjectId { group, kind, namespace, name });
    }
    let mut inventory = Inventory::from_status(&status.inventory);
    inventory.unite(&found);
    (inventory, (!found.is_empty()).then_some(term))
}

/// What the payload has now. If it cannot be read, nothing: the inventory and the annotation also name what was applied.
async fn planned(cluster: &Cluster, sources: &[PayloadSource], owner: &Owner) -> BTreeSet<ObjectId> {
    let Ok(texts) = cluster.read_sources(&owner.namespace, sources).await else { return BTreeSet::new() };
    let manifests = parse_without_blocking(&texts).await.into_iter().flat_map(|parsed| parsed.manifests);
    let ids = manifests.flat_map(|manifest| {
        // Whether its kind has namespaces only the cluster knows.
        let namespaces = match manifest.namespace {
            Some(namespace) => vec![namespace],
            None => vec![owner.namespace.clone(), String::new()],
        };
        let (group, kind, name) = (manifest.group, manifest.kind, manifest.name);
        let id = move |namespace| ObjectId {
            group: group.clone(),
            kind: kind.clone(),
            namespace,
            name: name.clone(),
        };
        namespaces.into_iter().map(id)
    });
    ids.collect()
}

/// The kinds noted on the object, as `ConfigMap,Deployment.apps`.
pub(crate) fn noted_kinds(object: &impl ResourceExt) -> BTreeSet<GroupKind> {
    let noted = object.annotations().get(KINDS_ANNOTATION).map(String::as_str).unwrap_or_default();
    let kind = |text: &str| {
        let (kind, group) = text.trim().split_once('.').unwrap_or((text.trim(), ""));
        (!kind.is_empty()).then(|| GroupKind { group: group.into(), kind: kind.into() })
    };
    noted.split(',').filter_map(kind).take(MAX_NOTED_KINDS).collect()
}

fn note(kinds: &BTreeSet<GroupKind>) -> String {
    let one = |kind: &GroupKind| match kind.group.as_str() {
        "" => kind.kind.clone(),
        group => format!("{}.{group}", kind.kind),
    };
    kinds.iter().map(one).collect::<Vec<_>>().join(",")
}

/// The kinds noted on the object as the API server has it now.
async fn read_noted(
    api: &Api<MultiCluster>,
    owner: &Owner,
    caller: &Caller,
) -> Result<BTreeSet<GroupKind>, CallError> {
    let object = caller.retrying(request::Verb::Get, || api.get_metadata(&owner.name)).await?;
    Ok(noted_kinds(&object))
}

/// The kinds of what may be here: those noted on the object, if the API server says them, and those of the payload.
pub(crate) async fn kinds_known(
    context: &Context,
    owner: &Owner,
    caller: &Caller,
    sources: &[PayloadSource],
) -> BTreeSet<GroupKind> {
    let api: Api<MultiCluster> = Api::namespaced(context.client.clone(), &owner.namespace);
    let mut kinds = read_noted(&api, owner, caller).await.unwrap_or_default();
    kinds.extend(planned(&home(context), sources, owner).await.iter().map(ObjectId::group_kind));
    kinds
}

/// Finds what carries this MultiCluster's label among the kinds noted on it: also what was created after the
/// inventory had become empty, by a write that arrived late. And what a restored backup brought into a cluster where the
/// payload never ran, so that none of its kinds is noted.
///
/// With what was found comes why some of it could not be looked for. A kind that this identity may not list is no reason: the
/// trial of the payload says so, and looking again does not help.
pub(crate) async fn sweep(
    context: &Context,
    cluster: &Cluster,
    owner: &Owner,
    caller: &Caller,
    sources: &[PayloadSource],
) -> (Found, Option<String>) {
    let api: Api<MultiCluster> = Api::namespaced(context.client.clone(), &owner.namespace);
    let mut kinds = match read_noted(&api, owner, caller).await {
        Ok(noted) => noted,
        // The object was moved away, and the member is still leaving.
        Err(error) if error.is_not_found() => BTreeSet::new(),
        Err(error) => return (Found::default(), Some(error.to_string())),
    };
    let planned = planned(&home(context), sources, owner).await;
    kinds.extend(planned.iter().map(ObjectId::group_kind));
    match cluster.discover_visible(owner, reach(context), &kinds, &planned).await {
        Ok((found, unseen)) => {
            let (refused, failed): (Vec<_>, Vec<_>) =
                unseen.into_iter().partition(|error| error.code() == 403);
            refused.iter().for_each(|error| debug!(%error, "no permission to list a kind while searching for leftover payload objects"));
            (found, failed.first().map(ToString::to_string))
        }
        Err(error) => (Found::default(), Some(error.to_string())),
    }
}

/// Notes kinds on the object before their first object is written. Kinds that are there stay: what was applied under
/// them may still be in the cluster.
pub(crate) async fn note_kinds(
    context: &Context,
    owner: &Owner,
    caller: &Caller,
    kinds: BTreeSet<GroupKind>,
) -> Result<(), CallError> {
    let api: Api<MultiCluster> = Api::namespaced(context.client.clone(), &owner.namespace);
    let mut all = read_noted(&api, owner, caller).await?;
    let before = all.len();
    all.extend(kinds);
    if all.len() == before {
        return Ok(());
    }
    let patch = serde_json::json!({ "metadata": { "annotations": { KINDS_ANNOTATION: note(&all) } } });
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..Default::default() };
    let patch = Patch::Merge(patch);
    caller
        .retrying(request::Verb::Patch, || api.patch_metadata(&owner.name, &params, &patch))
        .await
        .map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_noted_and_read_back() {
        let kind = |group: &str, kind: &str| GroupKind { group: group.into(), kind: kind.into() };
        let kinds = BTreeSet::from([kind("apps", "Deployment"), kind("", "ConfigMap"), kind("a.b.c", "D")]);
        let mut object = MultiCluster::default();
        object.annotations_mut().insert(KINDS_ANNOTATION.into(), note(&kinds));
        assert_eq!(noted_kinds(&object), kinds);
        assert!(note(&kinds).contains("Deployment.apps"));
    }

    #[test]
    fn nonsense_is_bounded() {
        let mut object = MultiCluster::default();
        assert!(noted_kinds(&object).is_empty());
        object.annotations_mut().insert(KINDS_ANNOTATION.into(), ",, .,".into());
        assert!(noted_kinds(&object).is_empty());
        let many = (0..5000).map(|n| format!("K{n}")).collect::<Vec<_>>().join(",");
        object.annotations_mut().insert(KINDS_ANNOTATION.into(), many);
        assert_eq!(noted_kinds(&object).len(), MAX_NOTED_KINDS);
    }
}
