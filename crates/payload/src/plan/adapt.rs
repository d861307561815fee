//! What is written differently from how people save it, because here it would do something else than they mean.

use flagship_k8s_api::DELETION_ANNOTATION;
use serde_json::{Map, Value, json};

use crate::integrations;
use crate::model::object::{GroupKind, marks};
use crate::plan::retention::retention;

/// Changes a manifest of this kind before it is written.
pub(crate) fn adapt(kind: &GroupKind, body: &mut Map<String, Value>) {
    protect_from_pruning(kind, body);
    integrations::all().for_each(|one| one.adapt(kind, body));
    match (kind.group.as_str(), kind.kind.as_str()) {
        // The control plane fills in the rules, and takes them back again and again.
        ("rbac.authorization.k8s.io", "ClusterRole")
            if body.get("aggregationRule").is_some_and(Value::is_object) =>
        {
            body.remove("rules");
        }
        ("", "Secret") => encode_strings(body),
        ("apps", "StatefulSet") => keep_claims(body),
        _ => {}
    }
}

/// A key that leaves `stringData` would stay in the Secret, as nobody owns what the API server made of it.
fn encode_strings(body: &mut Map<String, Value>) {
    let all_texts = |value: &Value| value.as_object().is_some_and(|map| map.values().all(Value::is_string));
    // What is wrong with the others the API server says.
    if !body.get("stringData").is_some_and(all_texts) {
        return;
    }
    let Some(Value::Object(strings)) = body.remove("stringData") else { return };
    let data = body.entry("data").or_insert(Value::Null);
    if data.is_null() {
        *data = json!({});
    }
    for (key, text) in strings {
        let bytes = k8s_openapi::ByteString(text.as_str().unwrap_or_default().as_bytes().to_vec());
        if let Some(data) = data.as_object_mut() {
            data.insert(key, serde_json::to_value(bytes).unwrap_or(Value::Null));
        }
    }
}

/// `whenDeleted: Delete` is meant for the end of the application. Here the StatefulSet is deleted whenever the lead
/// moves, and its data would go with it.
fn keep_claims(body: &mut Map<String, Value>) {
    if let Some(spec) = body.get_mut("spec").filter(|spec| gives_up_claims(spec)) {
        spec["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] = "Retain".into();
    }
}

/// Whether the claims of a StatefulSet would go with it although their templates do not say so.
pub(crate) fn gives_up_claims(spec: &Value) -> bool {
    let marked = |template: &Value| {
        let word = &template["metadata"]["annotations"][DELETION_ANNOTATION];
        word.as_str().is_some_and(|word| word.trim().eq_ignore_ascii_case("delete"))
    };
    let templates = spec["volumeClaimTemplates"].as_array();
    let may_go = templates.is_some_and(|templates| !templates.is_empty() && templates.iter().all(marked));
    spec["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Delete" && !may_go
}

/// Also for a StatefulSet: GitOps tools spare its PVCs for as long as it exists.
fn protect_from_pruning(kind: &GroupKind, body: &mut Map<String, Value>) {
    let marks = marks(body);
    if let Some(metadata) = body.get_mut("metadata")
        && (retention(kind, &marks).is_some() || kind.is("apps", "StatefulSet"))
        && matches!(metadata["annotations"], Value::Null | Value::Object(_))
    {
        for (key, value) in integrations::all().filter_map(|one| one.prune_protection(&marks)) {
            metadata["annotations"][key] = value.into();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn adapted(group: &str, kind: &str, body: Value) -> Value {
        let Value::Object(mut body) = body else { panic!("{body}") };
        adapt(&GroupKind { group: group.into(), kind: kind.into() }, &mut body);
        Value::Object(body)
    }

    #[test]
    fn data_is_protected_from_pruning_and_kept_for_the_same_reason() {
        use crate::model::retention::Stay;
        let (options, instance) = ("argocd.argoproj.io/sync-options", "app.kubernetes.io/instance");
        let written = |group, kind, label: &str, notes: Value| {
            let body =
                adapted(group, kind, json!({"metadata": {"labels": {label: "db"}, "annotations": notes}}));
            let kept = retention(&GroupKind::new(group, kind), &marks(body.as_object().unwrap()));
            (body["metadata"]["annotations"][options].clone(), kept)
        };
        let (pvc, ours) = ("PersistentVolumeClaim", "Prune=false,Delete=false,By=flagship");
        assert_eq!(written("", pvc, instance, Value::Null), (json!(ours), Some(Stay::Data)));
        assert_eq!(written("apps", "StatefulSet", instance, Value::Null), (json!(ours), None));
        assert_eq!(written("", pvc, "app", Value::Null), (Value::Null, Some(Stay::Data)));
        assert_eq!(written("", "Secret", instance, Value::Null), (Value::Null, None));
        let marked = written("", "Secret", instance, json!({options: "Delete=false"}));
        assert_eq!(marked, (json!(format!("{ours},Delete=false")), Some(Stay::Marked)));
    }

    #[test]
    fn rules_that_the_control_plane_fills_in_are_its_own() {
        let role = json!({"aggregationRule": {"clusterRoleSelectors": []}, "rules": []});
        let adapted_role = adapted("rbac.authorization.k8s.io", "ClusterRole", role);
        assert_eq!(adapted_role, json!({"aggregationRule": {"clusterRoleSelectors": []}}));
        let plain = json!({"rules": [{"verbs": ["get"]}]});
        assert_eq!(adapted("rbac.authorization.k8s.io", "ClusterRole", plain.clone()), plain);
    }

    #[test]
    fn strings_of_a_secret_become_data_that_is_owned() {
        let secret = json!({"data": {"a": "YQ==", "b": "YQ=="}, "stringData": {"b": "b"}});
        assert_eq!(adapted("", "Secret", secret), json!({"data": {"a": "YQ==", "b": "Yg=="}}));
        let wrong = json!({"stringData": {"port": 1}});
        assert_eq!(adapted("", "Secret", wrong.clone()), wrong, "the API server says what is wrong");
    }

    #[test]
    fn claims_outlive_their_stateful_set() {
        let set = |template: Value| {
            json!({"spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
                "volumeClaimTemplates": [template]}})
        };
        let policy = |template| {
            adapted("apps", "StatefulSet", set(template))["spec"]["persistentVolumeClaimRetentionPolicy"]
                .clone()
        };
        assert_eq!(policy(json!({})), json!({"whenDeleted": "Retain", "whenScaled": "Delete"}));
        let marked = json!({"metadata": {"annotations": {"kube-vip.io/deletion": "delete"}}});
        assert_eq!(policy(marked)["whenDeleted"], "Delete");
    }
}
