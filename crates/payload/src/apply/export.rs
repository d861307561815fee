//! From an object that runs to a manifest that adopts it unchanged and also applies in other clusters.

use std::collections::BTreeMap;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use crate::client::ownership::{is_own, is_tool};
use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::model::pod_template::{configs_of, pod_template};
use crate::plan::exported::fields::drop_assigned;
use crate::plan::references::{named_by_pod, pull_secrets, service_account, tls_secrets};

/// The metadata that people write.
const METADATA: [&str; 4] = ["name", "labels", "annotations", "finalizers"];
/// Fields of a spec that the cluster fills in unless the author has.
const ASSIGNED: [(&str, &[&str]); 2] = [
    ("Service", &["clusterIP", "clusterIPs", "healthCheckNodePort", "ipFamilies", "ipFamilyPolicy"]),
    ("PersistentVolumeClaim", &["volumeName", "storageClassName"]),
];

/// The manifest of a live object, which has to come with its `managedFields`.
///
/// An assigned field stays if its author set it: adoption takes over the author's fields, and removes those that the
/// manifest lacks.
pub fn export(id: &ObjectId, live: &Value) -> Value {
    let metadata: ObjectMeta = serde_json::from_value(live["metadata"].clone()).unwrap_or_default();
    let authored = metadata.managed_fields.iter().flatten().filter(|entry| is_tool(entry) || is_own(entry));
    let authored: Vec<&Value> = authored.filter_map(|entry| Some(&entry.fields_v1.as_ref()?.0)).collect();
    let is_authored = |path: &str| authored.iter().any(|fields| fields.pointer(path).is_some());

    let mut body = live.as_object().cloned().unwrap_or_default();
    let status = body.remove("status").filter(|_| !id.is("", "Service"));
    drop_assigned(&id.group_kind(), &mut body, status);
    let mut body = Value::Object(body);
    let by_controllers = fields_of_controllers(&metadata);
    for (parent, fields) in [
        ("/metadata/annotations", "/f:metadata/f:annotations"),
        ("/metadata/labels", "/f:metadata/f:labels"),
        ("/spec", "/f:spec"),
    ] {
        let is_assigned = |key: &str| {
            let path = format!("{fields}/f:{}", key.replace('~', "~0").replace('/', "~1"));
            (parent != "/spec" || key == "loadBalancerIP")
                && by_controllers.iter().any(|fields| fields.pointer(&path).is_some())
                && !is_authored(&path)
        };
        if let Some(map) =
            body.pointer_mut(parent).and_then(Value::as_object_mut).filter(|_| !authored.is_empty())
        {
            map.retain(|key, _| !is_assigned(key));
        }
    }
    if let Some(metadata) = body["metadata"].as_object_mut() {
        metadata.get_mut("labels").and_then(Value::as_object_mut).map(|all| all.remove(MULTICLUSTER_LABEL));
        // Another cluster may lack the controller that would remove them.
        metadata.retain(|key, _| key != "finalizers" || is_authored("/f:metadata/f:finalizers"));
        metadata.retain(|key, value| METADATA.contains(&key.as_str()) && *value != json!({}));
    }
    if let Some(spec) = body.get_mut("spec").and_then(Value::as_object_mut) {
        let assigned = ASSIGNED.iter().filter(|(kind, _)| id.is("", kind)).flat_map(|(_, keys)| *keys);
        let is_headless = spec.get("clusterIP").is_some_and(|address| address == "None");
        for key in assigned.filter(|key| !(is_headless && **key == "clusterIP")) {
            spec.retain(|field, _| field != key || is_authored(&format!("/f:spec/f:{key}")));
        }
        let ports = spec.get_mut("ports").and_then(Value::as_array_mut).filter(|_| id.is("", "Service"));
        for port in ports.into_iter().flatten().filter_map(Value::as_object_mut) {
            let key = json!({"port": port.get("port"), "protocol": port.get("protocol")});
            if !is_authored(&format!("/f:spec/f:ports/k:{key}/f:nodePort")) {
                port.remove("nodePort");
            }
        }
    }
    if let Some(account) = body.as_object_mut().filter(|_| id.is("", "ServiceAccount")) {
        // OpenShift and old clusters list the Secrets that they generate for it.
        for key in ["secrets", "imagePullSecrets"] {
            account.retain(|field, _| field != key || is_authored(&format!("/f:{key}")));
        }
    }
    body
}

/// The fields of those managers that are clearly controllers. Any other may be a person's editor, whose edits must be kept.
fn fields_of_controllers(metadata: &ObjectMeta) -> Vec<&Value> {
    let entries = || metadata.managed_fields.iter().flatten();
    let is_controller = |name: &str| {
        ["controller", "provider"].iter().any(|word| name.contains(word))
            || entries().any(|entry| {
                entry.manager.as_deref() == Some(name) && entry.subresource.as_deref() == Some("status")
            })
    };
    let of_controllers = entries().filter(|entry| entry.manager.as_deref().is_some_and(is_controller));
    of_controllers.filter_map(|entry| Some(&entry.fields_v1.as_ref()?.0)).collect()
}

/// The Secrets, ConfigMaps, PVCs and ServiceAccount that an object names, each with whether it cannot work without.
pub fn dependencies(id: &ObjectId, body: &Value) -> BTreeMap<ObjectId, bool> {
    let (namespace, spec) = (id.namespace.as_str(), &body["spec"]);
    let (mut optional, mut required) = (tls_secrets(id, spec), Vec::new());
    if let Some(pod) = pod_template(id, body).map(|template| &template["spec"]) {
        optional.extend(configs_of(id, body).into_iter().chain(pull_secrets(pod, namespace)));
        required = named_by_pod(pod, namespace);
        required.push(service_account(pod, namespace));
    }
    if id.is("", "ServiceAccount") {
        optional.extend(pull_secrets(body, namespace));
    }
    let all = optional.into_iter().map(|id| (id, false)).chain(required.into_iter().map(|id| (id, true)));
    // Kubernetes maintains it in every namespace.
    let is_builtin = |id: &ObjectId| id.kind == "ConfigMap" && id.name == "kube-root-ca.crt";
    all.filter(|(id, _)| !id.name.is_empty() && id.namespace == namespace && !is_builtin(id)).collect()
}

/// The labels of the pods that a built-in workload creates. `None`: it is no such workload.
pub fn pod_labels(id: &ObjectId, body: &Value) -> Option<BTreeMap<String, String>> {
    let labels = pod_template(id, body)?["metadata"]["labels"].as_object().into_iter().flatten();
    Some(labels.map(|(key, value)| (key.clone(), text(value).to_owned())).collect())
}

/// The names of the Services in its namespace to which an Ingress or a route sends traffic.
pub fn backends(id: &ObjectId, body: &Value) -> Vec<String> {
    let spec = &body["spec"];
    let rules = || items(&spec["rules"]);
    let references: Vec<&Value> = match (id.group.as_str(), id.kind.as_str()) {
        ("networking.k8s.io", "Ingress") => {
            let paths = rules().flat_map(|rule| items(&rule["http"]["paths"])).map(|path| &path["backend"]);
            paths.chain([&spec["defaultBackend"]]).map(|backend| &backend["service"]).collect()
        }
        ("gateway.networking.k8s.io", _) => rules().flat_map(|rule| items(&rule["backendRefs"])).collect(),
        ("route.openshift.io", "Route") => items(&spec["alternateBackends"]).chain([&spec["to"]]).collect(),
        _ => Vec::new(),
    };
    let is_local = |to: &&Value| {
        matches!(text(&to["kind"]), "" | "Service")
            && ["", id.namespace.as_str()].contains(&text(&to["namespace"]))
    };
    references.into_iter().filter(is_local).filter_map(|to| to["name"].as_str().map(Into::into)).collect()
}

#[cfg(test)]
#[path = "export_tests.rs"]
mod tests;
