//! Objects in an export that a controller or the control plane creates in every cluster.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::json::{items, text};
use crate::model::object::{GroupKind, Manifest};
use crate::model::retention::holds_data;

/// The manifests of a payload by namespace, kind and name.
pub(crate) struct Index<'a> {
    manifests: BTreeMap<(&'a str, &'a str, &'a str), &'a Manifest>,
    default_namespace: &'a str,
}

impl<'a> Index<'a> {
    pub(crate) fn new(manifests: &'a [Manifest], default_namespace: &'a str) -> Self {
        let entry = |manifest: &'a Manifest| {
            let namespace = manifest.namespace.as_deref().unwrap_or(default_namespace);
            ((namespace, manifest.kind.as_str(), manifest.name.as_str()), manifest)
        };
        Self { manifests: manifests.iter().map(entry).collect(), default_namespace }
    }

    /// Who creates this object, if applying it would only duplicate that work.
    pub(crate) fn creator(&self, manifest: &Manifest) -> Option<String> {
        if is_from_control_plane(manifest) {
            return Some("the control plane".into());
        }
        let creator = self.controller(manifest).or_else(|| self.service_of_endpoints(manifest));
        creator.or_else(|| is_from_daemon(manifest).then(|| "Flagship".into()))
    }

    fn next_to(&self, manifest: &Manifest, kind: &str, name: &str) -> Option<&'a Manifest> {
        let namespace = manifest.namespace.as_deref().unwrap_or(self.default_namespace);
        self.manifests.get(&(namespace, kind, name)).copied()
    }

    fn controller(&self, manifest: &Manifest) -> Option<String> {
        // A controller would not recreate their content.
        let kind = GroupKind { group: manifest.group.clone(), kind: manifest.kind.clone() };
        if holds_data(&kind) || (kind.group.is_empty() && matches!(&*kind.kind, "Secret" | "ConfigMap")) {
            return None;
        }
        let owner = owners(manifest).find(|owner| owner["controller"] == true)?;
        let (kind, name) = (text(&owner["kind"]), text(&owner["name"]));
        // `kubectl get deployments,pods` leaves out the ReplicaSet in between, whose name has one more part.
        let above = || {
            let kind = match kind {
                "ReplicaSet" => "Deployment",
                "Job" => "CronJob",
                _ => return None,
            };
            self.next_to(manifest, kind, name.rsplit_once('-')?.0)
        };
        let owner = self.next_to(manifest, kind, name).or_else(above)?;
        Some(format!("{} {}", owner.kind, owner.name))
    }

    /// Endpoints have no owner reference.
    fn service_of_endpoints(&self, manifest: &Manifest) -> Option<String> {
        if !manifest.group.is_empty() || manifest.kind != "Endpoints" {
            return None;
        }
        let service = self.next_to(manifest, "Service", &manifest.name)?;
        let selector = field(service, "spec")["selector"].as_object()?;
        (!selector.is_empty()).then(|| format!("Service {}", service.name))
    }
}

fn field<'a>(manifest: &'a Manifest, name: &str) -> &'a Value {
    manifest.body.get(name).unwrap_or(&Value::Null)
}

fn owners(manifest: &Manifest) -> impl Iterator<Item = &Value> {
    items(&field(manifest, "metadata")["ownerReferences"])
}

/// The EndpointSlices of `spec.follow` and the workloads of `spec.health.warm`.
fn is_from_daemon(manifest: &Manifest) -> bool {
    let is_member = |owner: &Value| {
        owner["kind"] == "MultiCluster" && text(&owner["apiVersion"]).starts_with("kube-vip.io/")
    };
    matches!(&*manifest.kind, "EndpointSlice" | "DaemonSet" | "Pod") && owners(manifest).any(is_member)
}

fn is_from_control_plane(manifest: &Manifest) -> bool {
    let metadata = field(manifest, "metadata");
    let labels = &metadata["labels"];
    match (&*manifest.group, &*manifest.kind, &*manifest.name) {
        ("", "ConfigMap", "kube-root-ca.crt") => field(manifest, "data")["ca.crt"].is_string(),
        ("", "ConfigMap", "openshift-service-ca.crt") => {
            field(manifest, "data")["service-ca.crt"].is_string()
        }
        ("", "Service", "kubernetes") => {
            labels["component"] == "apiserver" && labels["provider"] == "kubernetes"
        }
        ("", "Endpoints", "kubernetes") => labels["endpointslice.kubernetes.io/skip-mirror"] == "true",
        ("discovery.k8s.io", "EndpointSlice", "kubernetes") => {
            labels["kubernetes.io/service-name"] == "kubernetes"
        }
        // Only if it configures nothing.
        ("", "ServiceAccount", "default") => {
            manifest.body.keys().all(|key| matches!(&**key, "apiVersion" | "kind" | "metadata"))
                && labels.is_null()
                && metadata["annotations"].is_null()
        }
        ("", "Event", _) => field(manifest, "involvedObject")["uid"].is_string(),
        ("events.k8s.io", "Event", _) => field(manifest, "regarding")["uid"].is_string(),
        _ => false,
    }
}
