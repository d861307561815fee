//! The pods that a built-in workload asks for.

use serde_json::Value;
use std::collections::BTreeSet;

use crate::model::json::items;
use crate::model::object::ObjectId;

/// Whether an object makes pods run at all as it stands.
pub(crate) fn runs_something(body: &Value) -> bool {
    let spec = &body["spec"];
    spec["replicas"] != 0 && spec["suspend"] != true
}

/// How many pods an object makes run, in a cluster of so many nodes.
pub(crate) fn pods_of(id: &ObjectId, body: &Value, nodes: u64) -> u64 {
    if pod_template(id, body).is_none() || !runs_something(body) {
        return 0;
    }
    let count = |field: &str| body["spec"][field].as_u64();
    match id.kind.as_str() {
        "DaemonSet" => nodes,
        _ => count("replicas").or_else(|| count("parallelism")).unwrap_or(1),
    }
}

/// The specification of the pods that an object makes run.
pub(crate) fn pod_template<'a>(id: &ObjectId, body: &'a Value) -> Option<&'a Value> {
    body.pointer(template_path(id)?).filter(|template| template["spec"].is_object())
}

/// The JSON pointer to the pod template in objects of this kind.
pub(crate) fn template_path(id: &ObjectId) -> Option<&'static str> {
    Some(match (id.group.as_str(), id.kind.as_str()) {
        ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet")
        | ("batch", "Job")
        | ("", "ReplicationController") => "/spec/template",
        ("batch", "CronJob") => "/spec/jobTemplate/spec/template",
        ("", "Pod") => "",
        _ => return None,
    })
}

/// The ConfigMaps and Secrets that a workload's pods use, optional ones included.
pub(crate) fn configs_of(id: &ObjectId, live: &Value) -> BTreeSet<ObjectId> {
    let mut configs = BTreeSet::new();
    let mut unread = Vec::from_iter(pod_template(id, live).map(|template| &template["spec"]));
    while let Some(value) = unread.pop() {
        unread.extend(items(value));
        for (key, field) in value.as_object().into_iter().flatten() {
            let kind = match key.as_str() {
                "configMap" | "configMapRef" | "configMapKeyRef" => "ConfigMap",
                "secret" | "secretRef" | "secretKeyRef" => "Secret",
                _ => {
                    unread.push(field);
                    continue;
                }
            };
            let name = field["name"].as_str().or(field["secretName"].as_str()).unwrap_or_default().into();
            configs.insert(ObjectId { group: String::new(), kind: kind.into(), name, ..id.clone() });
        }
    }
    configs
}
