//! The objects that a payload refers to and does not contain: Secrets, ConfigMaps, PVCs and classes. The API server accepts
//! the payload without them.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::model::pod_template::{pod_template, runs_something};
use crate::plan::Plan;

/// Why an object is needed, the most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Usage {
    /// The referring object does not work without it.
    Required,
    /// The kubelet starts pods without it if the image is public or cached, or the node has credentials.
    ImagePull,
    /// Pods run without it, and many ingress controllers fall back to a default certificate.
    Tls,
}

/// A reference from one object to another. References sort by target, then by usage.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub(crate) to: ObjectId,
    pub(crate) usage: Usage,
    pub(crate) by: ObjectId,
}

/// The references in the payload's manifests, including those that the payload satisfies itself.
pub(crate) fn references(plan: &Plan) -> BTreeSet<Reference> {
    let mut found = BTreeSet::new();
    for object in plan.objects() {
        let (id, body) = (&object.id, object.manifest());
        let mut add = |usage, targets: Vec<ObjectId>| {
            found.extend(targets.into_iter().map(|to| Reference { to, usage, by: id.clone() }));
        };
        if let Some(spec) = running_pod_spec(id, &body) {
            add(Usage::Required, named_by_pod(spec, &id.namespace));
            add(Usage::ImagePull, pull_secrets(spec, &id.namespace));
        }
        add(Usage::Required, classes(id, &body["spec"]));
        add(Usage::Tls, tls_secrets(id, &body["spec"]));
    }
    found
}

/// The spec of a workload's pods, unless it is suspended or scaled to zero.
pub(crate) fn running_pod_spec<'a>(id: &ObjectId, body: &'a Value) -> Option<&'a Value> {
    pod_template(id, body).filter(|_| runs_something(body)).map(|template| &template["spec"])
}

/// The ServiceAccount that these pods run as.
pub(crate) fn service_account(pod_spec: &Value, namespace: &str) -> ObjectId {
    let named = ["serviceAccountName", "serviceAccount"].map(|field| text(&pod_spec[field]));
    ObjectId::new(
        "",
        "ServiceAccount",
        namespace,
        named.into_iter().find(|name| !name.is_empty()).unwrap_or("default"),
    )
}

/// The `imagePullSecrets` of a pod spec or a ServiceAccount.
pub(crate) fn pull_secrets(holder: &Value, namespace: &str) -> Vec<ObjectId> {
    items(&holder["imagePullSecrets"])
        .filter_map(|secret| local("Secret", namespace, &secret["name"]))
        .collect()
}

/// The certificates of an Ingress, or of the listeners of the Gateway API.
pub(crate) fn tls_secrets(id: &ObjectId, spec: &Value) -> Vec<ObjectId> {
    match (id.group.as_str(), id.kind.as_str()) {
        ("networking.k8s.io", "Ingress") => {
            items(&spec["tls"]).filter_map(|tls| local("Secret", &id.namespace, &tls["secretName"])).collect()
        }
        ("gateway.networking.k8s.io", "Gateway" | "ListenerSet")
        | ("gateway.networking.x-k8s.io", "XListenerSet") => items(&spec["listeners"])
            .filter(|listener| listener["tls"]["mode"] != "Passthrough")
            .flat_map(|listener| items(&listener["tls"]["certificateRefs"]))
            .filter(|to| text(&to["group"]).is_empty() && matches!(text(&to["kind"]), "" | "Secret"))
            .filter_map(|to| {
                let namespace = to["namespace"].as_str().filter(|namespace| !namespace.is_empty());
                local("Secret", namespace.unwrap_or(&id.namespace), &to["name"])
            })
            .collect(),
        _ => Vec::new(),
    }
}

fn classes(id: &ObjectId, spec: &Value) -> Vec<ObjectId> {
    // A PVC that names its volume needs no provisioner.
    let storage_class = |pvc: &Value| {
        global("storage.k8s.io", "StorageClass", &pvc["storageClassName"])
            .filter(|_| text(&pvc["volumeName"]).is_empty())
    };
    match (id.group.as_str(), id.kind.as_str()) {
        ("apps", "StatefulSet") => {
            items(&spec["volumeClaimTemplates"]).filter_map(|pvc| storage_class(&pvc["spec"])).collect()
        }
        ("", "PersistentVolumeClaim") => Vec::from_iter(storage_class(spec)),
        ("networking.k8s.io", "Ingress") => {
            Vec::from_iter(global("networking.k8s.io", "IngressClass", &spec["ingressClassName"]))
        }
        _ => Vec::new(),
    }
}

/// What the kubelet waits for before it starts a pod.
pub(crate) fn named_by_pod(spec: &Value, namespace: &str) -> Vec<ObjectId> {
    let mut named = Vec::new();
    let mut name = |kind: &str, reference: &Value, key: &str| {
        let wanted = reference["optional"] != true;
        named.extend(local(kind, namespace, &reference[key]).filter(|_| wanted));
    };
    for volume in items(&spec["volumes"]) {
        name("Secret", &volume["secret"], "secretName");
        name("Secret", &volume["csi"]["nodePublishSecretRef"], "name");
        name("ConfigMap", &volume["configMap"], "name");
        name("PersistentVolumeClaim", &volume["persistentVolumeClaim"], "claimName");
        for source in items(&volume["projected"]["sources"]) {
            name("Secret", &source["secret"], "name");
            name("ConfigMap", &source["configMap"], "name");
        }
    }
    for container in items(&spec["containers"]).chain(items(&spec["initContainers"])) {
        for variable in items(&container["env"]) {
            name("Secret", &variable["valueFrom"]["secretKeyRef"], "name");
            name("ConfigMap", &variable["valueFrom"]["configMapKeyRef"], "name");
        }
        for source in items(&container["envFrom"]) {
            name("Secret", &source["secretRef"], "name");
            name("ConfigMap", &source["configMapRef"], "name");
        }
    }
    named
}

fn local(kind: &str, namespace: &str, name: &Value) -> Option<ObjectId> {
    name.as_str().filter(|name| !name.is_empty()).map(|name| ObjectId::new("", kind, namespace, name))
}

fn global(group: &str, kind: &str, name: &Value) -> Option<ObjectId> {
    local(kind, "", name).map(|id| ObjectId { group: group.into(), ..id })
}

#[cfg(test)]
#[path = "references_tests.rs"]
mod tests;
