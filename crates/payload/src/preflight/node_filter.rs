//! Whether a node accepts a pod, capacity aside: selectors, required node affinity, cordons, readiness and taints.

use serde_json::{Value, json};

use super::demand::Demand;
use crate::model::json::{condition, items, text};

/// Why the node would not take these pods; `None` if it would.
pub(super) fn rejection(node: &Value, demand: &Demand) -> Option<String> {
    rejection_of(node, &demand.spec, demand.is_daemon_set())
}

/// Whether the node would take a pod with this spec.
pub(crate) fn accepts(node: &Value, spec: &Value) -> bool {
    rejection_of(node, spec, false).is_none()
}

fn rejection_of(node: &Value, spec: &Value, is_daemon_set: bool) -> Option<String> {
    if !is_selected(node, spec) {
        return Some("not matching the node selector or affinity".into());
    }
    if is_down(node) {
        return Some("not ready".into());
    }
    let repels = |taint: &&Value| {
        // A pod with a nodeName bypasses the scheduler, and only NoExecute evicts it.
        let applies = taint["effect"] == "NoExecute"
            || (taint["effect"] == "NoSchedule" && text(&spec["nodeName"]).is_empty());
        // The DaemonSet controller adds tolerations for cordons and node conditions.
        let is_implied = is_daemon_set && text(&taint["key"]).starts_with("node.kubernetes.io/");
        applies && !is_implied && !items(&spec["tolerations"]).any(|toleration| tolerates(toleration, taint))
    };
    if node["spec"]["unschedulable"] == true
        && repels(&&json!({"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}))
    {
        return Some("cordoned".into());
    }
    let taint = items(&node["spec"]["taints"]).find(repels)?;
    Some(format!("with the untolerated taint {}:{}", text(&taint["key"]), text(&taint["effect"])))
}

/// Whether its kubelet can neither start nor stop pods.
pub(crate) fn is_down(node: &Value) -> bool {
    condition(node, "Ready").is_some_and(|ready| ready != "True")
        || has_taint(node, "node.kubernetes.io/unreachable")
}

pub(super) fn has_taint(node: &Value, key: &str) -> bool {
    items(&node["spec"]["taints"]).any(|taint| taint["key"] == key)
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let covers = |field: &str| text(&toleration[field]).is_empty() || toleration[field] == taint[field];
    let value = match text(&toleration["operator"]) {
        "" | "Equal" => text(&toleration["value"]) == text(&taint["value"]),
        _ => true,
    };
    covers("key") && covers("effect") && value
}

pub(super) fn is_selected(node: &Value, spec: &Value) -> bool {
    let (name, labels) = (&node["metadata"]["name"], &node["metadata"]["labels"]);
    let matches_term = |term: &Value| {
        let by_label =
            items(&term["matchExpressions"]).map(|rule| satisfies(rule, labels[text(&rule["key"])].as_str()));
        let by_name = items(&term["matchFields"]).map(|rule| satisfies(rule, name.as_str()));
        // An empty term matches no node.
        by_label.chain(by_name).reduce(|a, b| a && b).unwrap_or(false)
    };
    let required = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    (text(&spec["nodeName"]).is_empty() || spec["nodeName"] == *name)
        && spec["nodeSelector"].as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
        && (required.is_null() || items(&required["nodeSelectorTerms"]).any(matches_term))
}

/// Evaluates a selector requirement. An unknown operator matches, so a newer Kubernetes causes no false refusal.
pub(super) fn satisfies(rule: &Value, value: Option<&str>) -> bool {
    let is_listed = value.is_some_and(|value| items(&rule["values"]).any(|listed| listed == value));
    let numbers = || Some((value?.parse::<i64>().ok()?, text(&rule["values"][0]).parse::<i64>().ok()?));
    match text(&rule["operator"]) {
        "In" => is_listed,
        "NotIn" => !is_listed,
        "Exists" => value.is_some(),
        "DoesNotExist" => value.is_none(),
        "Gt" => numbers().is_some_and(|(value, bound)| value > bound),
        "Lt" => numbers().is_some_and(|(value, bound)| value < bound),
        _ => true,
    }
}
