//! Two objects side by side: which of their fields count, and where they differ.

use serde_json::{Map, Value};

use crate::players::GENERATE;

/// Marks of the daemon on what it applies.
const OWN: &str = "kube-vip.io/";
/// Of the metadata, what a manifest may say.
const SAID: [&str; 5] = ["name", "namespace", "labels", "annotations", "finalizers"];
/// The places that an error names.
const SHOWN: usize = 3;

/// An object without what every cluster gives it in its own way: uids, times, addresses, ports, nodes, and its status.
pub(crate) fn comparable(object: &Value) -> Value {
    let mut object = object.clone();
    let Some(fields) = object.as_object_mut() else { return object };
    fields.remove("status");
    if fields.get("metadata").is_some_and(|metadata| metadata["annotations"][GENERATE].is_string()) {
        fields.remove("data");
    }
    if let Some(metadata) = fields.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|key, _| SAID.contains(&key.as_str()));
        for map in ["labels", "annotations"] {
            metadata.get_mut(map).and_then(Value::as_object_mut).into_iter().for_each(forget_own_marks);
        }
        metadata.values_mut().for_each(forget_what_is_given);
        metadata.retain(|_, value| !is_empty(value));
    }
    fields.get_mut("spec").into_iter().for_each(forget_what_is_given);
    // Applied as Retain whatever it says: the claims would go with every move.
    if let Some(policy) = object.pointer_mut("/spec/persistentVolumeClaimRetentionPolicy") {
        policy.as_object_mut().into_iter().for_each(|policy| drop(policy.remove("whenDeleted")));
    }
    object
}

fn forget_own_marks(map: &mut Map<String, Value>) {
    // The second is the protection from Argo CD's pruning.
    map.retain(|key, value| !key.starts_with(OWN) && value != "Prune=false,Delete=false,By=flagship");
}

fn is_empty(value: &Value) -> bool {
    value.as_object().is_some_and(Map::is_empty) || value.as_array().is_some_and(Vec::is_empty)
}

fn forget_what_is_given(value: &mut Value) {
    match value {
        Value::Object(map) => {
            map.retain(|key, value| !is_given(key, value));
            map.values_mut().for_each(forget_what_is_given);
        }
        Value::Array(all) => all.iter_mut().for_each(forget_what_is_given),
        // The volume with a pod's token has a name of its own in each pod.
        Value::String(text) if text.starts_with("kube-api-access-") => text.truncate("kube-api-access".len()),
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn is_given(key: &str, value: &Value) -> bool {
    match key {
        // Of a volume's claim, and what tells the pods of two Jobs apart.
        "uid" | "resourceVersion" | "controller-uid" | "batch.kubernetes.io/controller-uid" => true,
        // A Job without any label gets those of its pods. The daemon's mark is one.
        "job-name" | "batch.kubernetes.io/job-name" => true,
        "nodeName" | "nodePort" | "healthCheckNodePort" => true,
        "clusterIP" => value != "None",
        "clusterIPs" => value[0] != "None",
        "volumeName" => value.as_str().is_some_and(|name| name.starts_with("pvc-")),
        _ => false,
    }
}

/// Where `found` is not as `wanted`, as a sentence. `None`: nowhere.
pub(crate) fn difference(wanted: &Value, found: &Value) -> Option<String> {
    let mut places = Vec::new();
    collect("", wanted, found, &mut places);
    let more = places.len().saturating_sub(SHOWN);
    places.truncate(SHOWN);
    let rest = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!places.is_empty()).then(|| format!("{}{rest}", places.join(", ")))
}

fn collect(path: &str, wanted: &Value, found: &Value, places: &mut Vec<String>) {
    match (wanted, found) {
        (Value::Object(one), Value::Object(other)) => {
            let mut keys: Vec<&String> = one.keys().chain(other.keys()).collect();
            keys.sort();
            keys.dedup();
            for key in keys {
                collect(&format!("{path}.{key}"), &wanted[key], &found[key], places);
            }
        }
        (Value::Array(one), Value::Array(other)) if one.len() == other.len() => {
            for (at, (one, other)) in one.iter().zip(other).enumerate() {
                collect(&format!("{path}[{at}]"), one, other, places);
            }
        }
        _ if wanted == found => {}
        _ => places.push(format!("{path} is {found} and not {wanted}")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_a_manifest_says_counts_and_what_a_cluster_gives_does_not() {
        let service = |uid: &str, address: &str, term: &str, port: i64| {
            json!({
                "kind": "Service",
                "metadata": {"name": "a", "uid": uid, "resourceVersion": uid, "generation": 1, "managedFields": [uid],
                    "labels": {"kube-vip.io/multicluster": "x.y"}, "annotations": {"kube-vip.io/term": term, "b": "c"}},
                "spec": {"clusterIP": address, "clusterIPs": [address], "ports": [{"port": port, "nodePort": 30_001}]},
                "status": {"loadBalancer": {}},
            })
        };
        let one = comparable(&service("1", "10.96.0.7", "3", 80));
        assert_eq!(one["metadata"], json!({"name": "a", "annotations": {"b": "c"}}));
        assert_eq!(difference(&one, &comparable(&service("2", "10.96.0.8", "4", 80))), None);
        let other = difference(&one, &comparable(&service("2", "10.96.0.8", "4", 81)));
        assert_eq!(other.as_deref(), Some(".spec.ports[0].port is 81 and not 80"));
        let headless = difference(&one, &comparable(&service("2", "None", "4", 80))).unwrap();
        assert!(headless.contains(".spec.clusterIP is \"None\" and not null"), "{headless}");
    }

    #[test]
    fn data_is_compared_to_the_letter() {
        let map =
            |value: &str| json!({"kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"uid": value}});
        assert!(difference(&comparable(&map("1")), &comparable(&map("2"))).is_some());
        assert!(difference(&comparable(&map("1")), &Value::Null).is_some());
    }
}
