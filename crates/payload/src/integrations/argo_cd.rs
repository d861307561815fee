//! Argo CD: Applications, ApplicationSets, hooks and sync options.

use std::collections::BTreeSet;

use kube::core::ObjectMeta;
use serde_json::{Map, Value};

use super::helm;
use super::integration::{Deployer, Integration, Typed};
use super::tracking::{Protection, Tracking};
use crate::model::json::{items, text};
use crate::model::object::{GroupKind, ObjectId, annotation, is_dns_label, is_dns_name, label};

const GROUP: &str = "argoproj.io";
const TRACKING_ID: &str = "argocd.argoproj.io/tracking-id";
/// With this finalizer, or one below it, an Application takes its objects along.
const CASCADE: &str = "resources-finalizer.argocd.argoproj.io";
const SKIPPED_HOOKS: [&str; 4] = ["PreDelete", "PostDelete", "SyncFail", "Skip"];
const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";
const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";
/// Argo CD ignores the last option. It tells ours from a person's, which also ask us to keep the object.
const PROTECTION: &str = "Prune=false,Delete=false,By=flagship";

pub(super) struct ArgoCd;

impl Integration for ArgoCd {
    fn deploys_as(&self) -> &'static [&'static str] {
        &["argocd"]
    }

    /// Its instance label proves nothing: charts set it too.
    fn deployer(&self, object: &ObjectMeta) -> Option<Deployer> {
        let mut managers = object.managed_fields.iter().flatten().filter_map(|entry| entry.manager.as_ref());
        let has_written = managers.any(|manager| manager.starts_with("argocd"));
        let name = match annotation(object, TRACKING_ID).and_then(|id| id.split(':').next()) {
            Some(name) => name,
            None => label(object, INSTANCE_LABEL).filter(|_| has_written)?,
        };
        let release = "delete the Argo CD Application without cascading, so that its objects stay, as in \
             docs/protect.md#argo-cd";
        Some(Deployer {
            name: format!("Argo CD Application {name}"),
            release,
            marks: &[TRACKING_ID, INSTANCE_LABEL],
        })
    }

    /// Argo CD asks a person about `confirm`, and here is none to ask.
    fn has_keep_mark(&self, _: &GroupKind, object: &ObjectMeta) -> bool {
        let options = annotation(object, SYNC_OPTIONS).unwrap_or_default();
        let options = options.strip_prefix(PROTECTION).unwrap_or(options);
        let marks = ["Prune=false", "Prune=confirm", "Delete=false", "Delete=confirm"];
        options.split(',').any(|option| marks.iter().any(|mark| option.trim().eq_ignore_ascii_case(mark)))
    }

    /// Where it tracks by label, it prunes every ownerless object whose label names an Application. Helm charts put that
    /// label on everything.
    fn prune_protection(&self, object: &ObjectMeta) -> Option<(&'static str, String)> {
        label(object, INSTANCE_LABEL).and_then(|_| protection(object))
    }

    fn skips(&self, object: &ObjectMeta) -> Option<String> {
        let hooks = annotation(object, "argocd.argoproj.io/hook")?;
        let is_skipped = hooks.split(',').all(|hook| SKIPPED_HOOKS.contains(&hook.trim()));
        is_skipped.then(|| format!("it is an Argo CD hook ({})", hooks.trim()))
    }

    /// An Application has no status subresource, so an exported status would be applied, and would claim health.
    fn adapt(&self, kind: &GroupKind, body: &mut Map<String, Value>) {
        if kind.is(GROUP, "Application") {
            body.remove("status");
        }
    }

    fn warnings(&self, id: &ObjectId, manifest: &Value) -> Vec<&'static str> {
        if !id.is(GROUP, "Application") {
            return Vec::new();
        }
        let (destination, automated) =
            (&manifest["spec"]["destination"], &manifest["spec"]["syncPolicy"]["automated"]);
        let surprises = [
            (
                !automated.is_object() || automated["enabled"] == false,
                "has no automated sync, so it deploys nothing on a new leader: set spec.syncPolicy.automated",
            ),
            (
                !is_local(manifest),
                "may deploy to another cluster, where a failover or switchover cannot stop its pods or wait \
                 for them: use the destination in-cluster",
            ),
            (
                destination["namespace"].as_str().is_some_and(|target| target != id.namespace),
                "runs its pods in another namespace. When the daemon stops the payload, it needs RBAC \
                 permissions there to wait for those pods: bind the daemon to the ClusterRole edit in that \
                 namespace too",
            ),
            (
                !cascades(manifest),
                "does not delete its objects when it is deleted, so they stay behind. On a failover or \
                 switchover, the daemon then has to delete the workloads itself, and gets stuck on any \
                 custom resource that runs pods: add the finalizer resources-finalizer.argocd.argoproj.io",
            ),
        ];
        surprises.into_iter().filter_map(|(holds, warning)| holds.then_some(warning)).collect()
    }

    fn is_parent_kind(&self, kind: &GroupKind) -> bool {
        kind.is(GROUP, "Application") || kind.is(GROUP, "ApplicationSet")
    }

    fn tracking(&self, id: &ObjectId, object: &Value) -> Option<Tracking> {
        if !self.is_parent_kind(&id.group_kind()) {
            return None;
        }
        let tracking = Tracking::new(id, "argocd", vec![(INSTANCE_LABEL, id.name.clone())]);
        if id.kind == "ApplicationSet" {
            // It owns its Applications, so the walk only has to list them.
            let applications = (GroupKind::new(GROUP, "Application"), id.namespace.clone());
            let tracking = Tracking { inventory: Some(BTreeSet::new()), may_lag: false, ..tracking };
            return Some(tracking.in_places([applications]));
        }
        let protection = |pvc: &ObjectMeta| match protection(pvc).filter(|_| !is_kept(pvc)) {
            Some((key, value)) => Protection::Annotation(key, value),
            None => Protection::Unneeded,
        };
        let is_annotated = if is_local(object) { is_annotated } else { is_annotated_from_afar };
        // Helm charts set the label too, so an unlisted object counts only if Argo CD wrote it during a sync.
        let may_lag = object["status"]["sync"]["status"] != "Synced";
        let tracking = Tracking {
            is_annotated,
            keeps: is_kept,
            protection,
            deletes: cascades(object),
            may_lag,
            ..tracking
        };
        Some(
            tracking
                .in_namespace(object["spec"]["destination"]["namespace"].as_str())
                .listing(resources(object)),
        )
    }

    fn readiness(&self, (kind, object): Typed<'_>) -> Option<Result<(), String>> {
        let status = &object["status"];
        let (health, sync) = (text(&status["health"]["status"]), text(&status["sync"]["status"]));
        // OutOfSync alone is an ordinary pending change, once a sync has succeeded.
        let was_synced = sync == "Synced" || status["operationState"]["phase"] == "Succeeded";
        let error = items(&status["conditions"]).find(|one| text(&one["type"]).ends_with("Error"));
        kind.is(GROUP, "Application").then(|| match (health, error) {
            ("Healthy" | "Suspended", _) if was_synced => Ok(()),
            (_, Some(error)) => Err(text(&error["message"]).to_owned()),
            ("", None) => Err("Argo CD has not reconciled it yet".into()),
            (_, None) => Err(format!("Argo CD reports health {health} and sync status {sync}")),
        })
    }

    fn awaits_install(&self, (kind, object): Typed<'_>) -> bool {
        let status = &object["status"];
        kind.is(GROUP, "Application") && status["sync"]["status"] != "Synced" && status["history"].is_null()
    }
}

/// Another name or URL may mean this cluster too.
fn is_local(application: &Value) -> bool {
    let destination = &application["spec"]["destination"];
    destination["name"] == "in-cluster"
        || text(&destination["server"]).starts_with("https://kubernetes.default.svc")
}

/// A local Helm release may have the name and the objects of an Application for another cluster.
fn is_annotated_from_afar(application: &ObjectId, id: &ObjectId, object: &ObjectMeta) -> Option<bool> {
    let mut managers = object.managed_fields.iter().flatten().filter_map(|entry| entry.manager.as_ref());
    is_annotated(application, id, object)
        .or((!managers.any(|name| name.starts_with("argocd"))).then_some(false))
}

fn cascades(application: &Value) -> bool {
    items(&application["metadata"]["finalizers"]).any(|finalizer| text(finalizer).starts_with(CASCADE))
}

/// Whether the deletion of its Application leaves the object.
fn is_kept(object: &ObjectMeta) -> bool {
    let mut options = annotation(object, SYNC_OPTIONS).unwrap_or_default().split(',');
    options.any(|option| option.trim() == "Delete=false")
        || annotation(object, helm::KEEP.0) == Some(helm::KEEP.1)
}

/// The tracking ID also names the object itself, so a copy does not count.
fn is_annotated(application: &ObjectId, id: &ObjectId, object: &ObjectMeta) -> Option<bool> {
    let (name, rest) = annotation(object, TRACKING_ID)?.split_once(':')?;
    let is_named =
        name == application.name || name == format!("{}_{}", application.namespace, application.name);
    Some(
        is_named
            && rest.starts_with(&format!("{}/{}:", id.group, id.kind))
            && rest.ends_with(&format!("/{}", id.name)),
    )
}

fn resources(application: &Value) -> BTreeSet<ObjectId> {
    let id = |one: &Value| {
        ObjectId::new(text(&one["group"]), text(&one["kind"]), text(&one["namespace"]), text(&one["name"]))
    };
    let is_valid =
        |id: &ObjectId| (id.namespace.is_empty() || is_dns_label(&id.namespace)) && is_dns_name(&id.name);
    items(&application["status"]["resources"]).map(id).filter(is_valid).collect()
}

/// Our options, followed by those that the object has. `None`: ours are there.
fn protection(object: &ObjectMeta) -> Option<(&'static str, String)> {
    match annotation(object, SYNC_OPTIONS) {
        None => Some((SYNC_OPTIONS, PROTECTION.into())),
        Some(options) if options.starts_with(PROTECTION) => None,
        Some(options) => Some((SYNC_OPTIONS, format!("{PROTECTION},{options}"))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn shop() -> ObjectId {
        ObjectId::new(GROUP, "Application", "argocd", "shop")
    }

    #[test]
    fn an_object_belongs_to_the_application_that_lists_it_and_that_it_names() {
        let leads = |name: &str, sync: &str, manager: &str, marks: Value| {
            let listed = json!({"group": "apps", "kind": "Deployment", "namespace": "shop", "name": "web"});
            let application = json!({"status": {"sync": {"status": sync}, "resources": [listed]}});
            let mut metadata = marks;
            metadata["managedFields"] = json!([{"manager": manager}]);
            let id = ObjectId::new("apps", "Deployment", "shop", name);
            ArgoCd
                .tracking(&shop(), &application)
                .unwrap()
                .leads_to(&id, &serde_json::from_value(metadata).unwrap())
        };
        let tracked = |id: &str| json!({"annotations": {TRACKING_ID: id}});
        let labelled = || json!({"labels": {INSTANCE_LABEL: "shop"}});
        assert!(leads("web", "Synced", "kubectl", tracked("shop:apps/Deployment:shop/web")));
        assert!(leads("web", "Synced", "argocd-controller", labelled()));
        assert!(!leads("web", "Synced", "helm", labelled()), "the destination may be another cluster");
        assert!(leads("new", "OutOfSync", "argocd-controller", tracked("shop:apps/Deployment:shop/new")));
        assert!(!leads("web", "Synced", "argocd-controller", tracked("bank:apps/Deployment:shop/web")));
        assert!(!leads("copy", "OutOfSync", "argocd-controller", tracked("shop:apps/Deployment:shop/web")));
        assert!(!leads("chart", "OutOfSync", "helm", labelled()));
        let anothers = json!({"labels": {INSTANCE_LABEL: "shop"}, "annotations": {TRACKING_ID: "bank:apps/Deployment:shop/x"}});
        assert!(!leads("x", "OutOfSync", "argocd-controller", anothers));
    }

    #[test]
    fn an_application_is_ready_once_it_is_synced_and_healthy() {
        let is_ready = |status: Value| {
            crate::assess(&shop().group_kind(), &json!({"status": status})) == crate::Readiness::Ready
        };
        let says = |health: &str, sync: &str| json!({"health": {"status": health}, "sync": {"status": sync}});
        assert!(is_ready(says("Healthy", "Synced")));
        for status in [
            Value::Null,
            says("Healthy", "Unknown"),
            says("Missing", "OutOfSync"),
            says("Degraded", "Synced"),
        ] {
            assert!(!is_ready(status.clone()), "{status}");
        }
    }

    #[test]
    fn only_surprising_settings_are_warned_of() {
        let sound = json!({"metadata": {"finalizers": [CASCADE]},
            "spec": {"destination": {"name": "in-cluster", "namespace": "argocd"}, "syncPolicy": {"automated": {}}}});
        assert_eq!(ArgoCd.warnings(&shop(), &sound), [""; 0]);
        let careless = json!({"spec": {"destination": {"name": "paris", "namespace": "shop"}}});
        assert_eq!(ArgoCd.warnings(&shop(), &careless).len(), 4);
    }
}
