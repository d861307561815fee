//! Flux: Kustomizations and HelmReleases. Flux takes their deletion for the end of the application, but here it comes with
//! every move.

use flagship_k8s_api::DELETION_ANNOTATION;
use kube::core::ObjectMeta;
use serde_json::{Map, Value, json};

use super::helm;
use super::integration::{Deployer, Integration, Typed};
use super::tracking::{Protection, Tracking};
use crate::model::json::{condition, items};
use crate::model::object::{GroupKind, ObjectId, annotation, annotations, is_dns_label, is_dns_name, label};
use crate::model::retention::DATA;
use crate::model::stage::is_custom_resource;

const KEEP: (&str, &str) = ("kustomize.toolkit.fluxcd.io/prune", "disabled");
/// Flux does not prune an object with one of these either.
const IGNORED: [(&str, &str); 2] =
    [("kustomize.toolkit.fluxcd.io/reconcile", "disabled"), ("kustomize.toolkit.fluxcd.io/ssa", "Ignore")];

pub(super) struct Flux;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Kustomization,
    HelmRelease,
}

impl Kind {
    fn of(kind: &GroupKind) -> Option<Self> {
        match (kind.group.as_str(), kind.kind.as_str()) {
            ("kustomize.toolkit.fluxcd.io", "Kustomization") => Some(Self::Kustomization),
            ("helm.toolkit.fluxcd.io", "HelmRelease") => Some(Self::HelmRelease),
            _ => None,
        }
    }
}

impl Integration for Flux {
    fn deploys_as(&self) -> &'static [&'static str] {
        &["kustomize-controller"]
    }

    fn deployer(&self, object: &ObjectMeta) -> Option<Deployer> {
        let named = |kind, key| label(object, key).map(|name| format!("Flux {kind} {name}"));
        let name = named("Kustomization", "kustomize.toolkit.fluxcd.io/name")
            .or_else(|| named("HelmRelease", "helm.toolkit.fluxcd.io/name"))?;
        let release = "suspend that Flux resource, so that deleting it keeps the application's objects, \
             and then remove it from Git, as in docs/protect.md#flux";
        let marks = &[
            "kustomize.toolkit.fluxcd.io/name",
            "kustomize.toolkit.fluxcd.io/namespace",
            "helm.toolkit.fluxcd.io/name",
            "helm.toolkit.fluxcd.io/namespace",
            "meta.helm.sh/release-name",
            "meta.helm.sh/release-namespace",
        ];
        Some(Deployer { name, release, marks })
    }

    /// People have Flux ignore a custom resource while they edit it. That must not make it run in two clusters.
    fn has_keep_mark(&self, kind: &GroupKind, object: &ObjectMeta) -> bool {
        if is_custom_resource(kind) { has_mark(object, KEEP) } else { is_kept(object) }
    }

    /// Has Flux mark the data that it creates, so it leaves that behind.
    fn adapt(&self, kind: &GroupKind, body: &mut Map<String, Value>) {
        let opts_out = || {
            annotations(body)
                .get(DELETION_ANNOTATION)
                .is_some_and(|word| word.trim().eq_ignore_ascii_case("delete"))
        };
        let (list, addition) = match Kind::of(kind) {
            Some(Kind::Kustomization) => ("patches", mark(KEEP.0, KEEP.1)),
            // A new post-renderer makes Helm upgrade a running release.
            Some(Kind::HelmRelease) if !opts_out() => {
                ("postRenderers", json!({"kustomize": {"patches": [mark(helm::KEEP.0, helm::KEEP.1)]}}))
            }
            _ => return,
        };
        let Some(spec) = body.get_mut("spec").and_then(Value::as_object_mut) else { return };
        match spec.entry(list).or_insert(Value::Null) {
            Value::Array(list) if !list.contains(&addition) => list.push(addition),
            none @ Value::Null => *none = json!([addition]),
            _ => {}
        }
    }

    fn warnings(&self, id: &ObjectId, manifest: &Value) -> Vec<&'static str> {
        let Some(kind) = Kind::of(&id.group_kind()) else { return Vec::new() };
        let spec = &manifest["spec"];
        let surprises = [
            (
                spec["suspend"] == true,
                "is suspended, so it deploys nothing on a new leader: remove spec.suspend",
            ),
            (
                spec["kubeConfig"].is_object(),
                "deploys to another cluster, where a failover or switchover cannot stop its pods or wait \
                 for them: use the MultiCluster's spec.apply.kubeConfig instead",
            ),
            (
                spec["targetNamespace"].as_str().is_some_and(|target| target != id.namespace),
                "runs its pods in another namespace. When the daemon stops the payload, it needs RBAC \
                 permissions there to wait for those pods: bind the daemon to the ClusterRole edit in that \
                 namespace too",
            ),
            (
                orphans(spec),
                "does not delete its objects when it is deleted, so they stay behind. On a failover or \
                 switchover, the daemon then has to delete the workloads itself, and gets stuck on any \
                 custom resource that runs pods: set spec.deletionPolicy to Delete",
            ),
            (
                kind == Kind::Kustomization && spec["wait"] != true && spec["healthChecks"].is_null(),
                "reports Ready as soon as it is applied, even if its pods are not running: set spec.wait to true",
            ),
        ];
        surprises.into_iter().filter_map(|(holds, warning)| holds.then_some(warning)).collect()
    }

    fn is_parent_kind(&self, kind: &GroupKind) -> bool {
        Kind::of(kind).is_some()
    }

    fn tracking(&self, id: &ObjectId, object: &Value) -> Option<Tracking> {
        let (spec, status) = (&object["spec"], &object["status"]);
        let named = |name, namespace| vec![(name, id.name.clone()), (namespace, id.namespace.clone())];
        let tracking = match Kind::of(&id.group_kind()).filter(|_| !spec["kubeConfig"].is_object())? {
            Kind::Kustomization => {
                let labels =
                    named("kustomize.toolkit.fluxcd.io/name", "kustomize.toolkit.fluxcd.io/namespace");
                let protection = |pvc: &ObjectMeta| match is_kept(pvc) {
                    true => Protection::Unneeded,
                    false => Protection::Annotation(KEEP.0, KEEP.1.into()),
                };
                Tracking { keeps: is_kept, protection, ..Tracking::new(id, "kustomize-controller", labels) }
            }
            Kind::HelmRelease => {
                let labels = named("helm.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/namespace");
                Tracking {
                    keeps: helm::is_kept_by_release,
                    protection: helm::protection,
                    ..Tracking::new(id, "helm-controller", labels)
                }
            }
        };
        // An uninstall takes the inventory away.
        let has_inventory =
            status["inventory"].is_object() || object["metadata"]["deletionTimestamp"].is_string();
        // Flux writes the inventory only after it has applied everything.
        let may_lag = !status["inventory"].is_object()
            || (condition(object, "Ready") != Some("True") && spec["prune"] != false);
        let deletes = spec["suspend"] != true && !orphans(spec);
        let tracking =
            Tracking { may_lag, deletes, ..tracking }.in_namespace(spec["targetNamespace"].as_str());
        Some(if has_inventory { tracking.listing(inventory(object).collect()) } else { tracking })
    }

    fn awaits_install(&self, (kind, object): Typed<'_>) -> bool {
        let status = &object["status"];
        let was_deployed =
            |release: &Value| release["status"] == "deployed" || release["status"] == "superseded";
        match Kind::of(kind) {
            Some(Kind::Kustomization) => status["inventory"].is_null(),
            Some(Kind::HelmRelease) => !items(&status["history"]).any(was_deployed),
            None => false,
        }
    }
}

fn orphans(spec: &Value) -> bool {
    match spec["deletionPolicy"].as_str() {
        None | Some("MirrorPrune") => spec["prune"] == false,
        Some(policy) => policy == "Orphan",
    }
}

/// An entry reads `NAMESPACE_NAME_GROUP_KIND`; roles may have more underscores, and are skipped.
fn inventory(object: &Value) -> impl Iterator<Item = ObjectId> {
    items(&object["status"]["inventory"]["entries"]).filter_map(|entry| {
        let parts: Vec<&str> = entry["id"].as_str()?.split('_').collect();
        let [namespace, name, group, kind] = <[&str; 4]>::try_from(parts).ok()?;
        let is_valid = (namespace.is_empty() || is_dns_label(namespace)) && is_dns_name(name);
        is_valid.then(|| ObjectId::new(group, kind, namespace, name))
    })
}

/// A patch of kustomize, which ignores its kind and name if it has a target.
fn mark(key: &str, value: &str) -> Value {
    let patch =
        json!({"apiVersion": "v1", "kind": "Any", "metadata": {"name": "any", "annotations": {key: value}}});
    let kinds = DATA.map(|(_, kind)| kind).join("|");
    let target =
        json!({"kind": format!("({kinds})"), "annotationSelector": format!("{DELETION_ANNOTATION}!=delete")});
    json!({"patch": patch.to_string(), "target": target})
}

/// Flux takes each mark as a label or as an annotation.
fn has_mark(object: &ObjectMeta, (key, value): (&str, &str)) -> bool {
    [label(object, key), annotation(object, key)]
        .into_iter()
        .flatten()
        .any(|word| word.trim().eq_ignore_ascii_case(value))
}

fn is_kept(object: &ObjectMeta) -> bool {
    has_mark(object, KEEP) || IGNORED.into_iter().any(|mark| has_mark(object, mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_can_do_without_the_post_renderer() {
        let kind = GroupKind { group: "helm.toolkit.fluxcd.io".into(), kind: "HelmRelease".into() };
        let mut body = json!({"metadata": {"annotations": {DELETION_ANNOTATION: "delete"}}, "spec": {}});
        Flux.adapt(&kind, body.as_object_mut().unwrap());
        assert_eq!(body["spec"], json!({}));
    }

    #[test]
    fn data_is_marked_once_and_after_the_patches_of_people() {
        let kind = GroupKind { group: "kustomize.toolkit.fluxcd.io".into(), kind: "Kustomization".into() };
        let mut body = Map::from_iter([("spec".to_owned(), json!({"patches": [{"patch": "own"}]}))]);
        Flux.adapt(&kind, &mut body);
        Flux.adapt(&kind, &mut body);
        let ours = mark("kustomize.toolkit.fluxcd.io/prune", "disabled");
        assert_eq!(body["spec"]["patches"], json!([{"patch": "own"}, ours]));
    }

    #[test]
    fn workloads_are_looked_for_where_the_inventory_has_some() {
        let ids =
            ["shop_web_apps_Deployment", "notes_a__b__ConfigMap", "../x_web_apps_Deployment", "nonsense"];
        let object = json!({"status": {"inventory": {"entries": ids.map(|id| json!({"id": id}))}}});
        let id = ObjectId::new("kustomize.toolkit.fluxcd.io", "Kustomization", "default", "db");
        assert_eq!(Vec::from_iter(Flux.tracking(&id, &object).unwrap().namespaces), ["default", "shop"]);
    }
}
