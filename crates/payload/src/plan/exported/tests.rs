use serde_json::{Value, json};

use crate::manifest::{SourceText, parse};
use crate::model::catalog::Catalog;
use crate::model::owner::{Owner, Reach};
use crate::plan::Plan;

fn plan(objects: &[Value]) -> Plan {
    let text = json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string();
    let manifests = parse(&[SourceText { origin: "spec.payload".into(), text }]).unwrap();
    let owner = Owner { namespace: "shop".into(), name: "east".into() };
    Plan::build(manifests, &Catalog::builtin(), owner, Reach { cross_namespace: true }).unwrap()
}

/// The object as it is applied, and its warnings.
fn planned(object: Value) -> (Value, String) {
    let plan = plan(&[object]);
    (plan.objects()[0].manifest(), plan.warnings().iter().map(|warning| warning.message.clone()).collect())
}

fn object(api_version: &str, kind: &str, name: &str, mut rest: Value) -> Value {
    (rest["apiVersion"], rest["kind"], rest["metadata"]["name"]) =
        (api_version.into(), kind.into(), name.into());
    rest
}

fn owned(api_version: &str, kind: &str, name: &str, (owner_kind, owner): (&str, &str)) -> Value {
    let owner =
        json!({"apiVersion": "apps/v1", "kind": owner_kind, "name": owner, "uid": "1", "controller": true});
    object(api_version, kind, name, json!({"metadata": {"ownerReferences": [owner]}}))
}

#[test]
fn controller_state_is_dropped_without_a_warning() {
    let annotations = json!({
        "deployment.kubernetes.io/revision": "2", "kubectl.kubernetes.io/last-applied-configuration": "{}",
        "kube-vip.io/applied-from-outside": "true", "kube-vip.io/deletion": "delete", "team": "a",
    });
    let (body, warnings) =
        planned(object("apps/v1", "Deployment", "web", json!({"metadata": {"annotations": annotations}})));
    let keys: Vec<_> = body["metadata"]["annotations"].as_object().unwrap().keys().collect();
    assert_eq!(keys, ["kube-vip.io/applied-hash", "kube-vip.io/deletion", "team"]);
    assert_eq!(warnings, "");
}

#[test]
fn a_pvc_loses_its_binding_state_and_keeps_what_people_write() {
    let pvc = |annotations: Value| {
        let metadata =
            json!({"annotations": annotations, "finalizers": ["kubernetes.io/pvc-protection", "a.b/c"]});
        planned(object(
            "v1",
            "PersistentVolumeClaim",
            "data",
            json!({"metadata": metadata, "spec": {"volumeName": "v"}}),
        ))
    };
    let (node, class) = ("volume.kubernetes.io/selected-node", "volume.beta.kubernetes.io/storage-class");
    let (body, warnings) = pvc(json!({"pv.kubernetes.io/bind-completed": "yes", node: "n", class: "fast"}));
    assert!(warnings.contains("bind-completed") && warnings.contains(node), "{warnings}");
    assert_eq!(body["metadata"]["annotations"][node], Value::Null);
    assert_eq!(body["metadata"]["annotations"][class], "fast");
    assert_eq!(
        (&body["metadata"]["finalizers"], &body["spec"]["volumeName"]),
        (&json!(["a.b/c"]), &json!("v"))
    );
    assert_eq!(pvc(json!({node: "n"})).0["metadata"]["annotations"][node], "n");
}

#[test]
fn a_cluster_ip_is_dropped_only_if_it_was_allocated() {
    let full = |ip: &str| json!({"clusterIP": ip, "clusterIPs": [ip], "sessionAffinity": "None"});
    let authored = |spec: Value| json!({"annotations": {"kubectl.kubernetes.io/last-applied-configuration": json!({"spec": spec}).to_string()}});
    let ip = "10.0.0.9";
    for (rest, is_kept, warning) in [
        (json!({"spec": full(ip), "status": {}}), false, "without spec.clusterIP, spec.clusterIPs"),
        (json!({"spec": full(ip), "metadata": authored(json!({}))}), false, "without spec.clusterIP"),
        (json!({"spec": full(ip), "status": {}, "metadata": authored(json!({"clusterIP": ip}))}), true, ""),
        (json!({"spec": full("None"), "status": {}}), true, ""),
        (json!({"spec": full(ip)}), true, "pins spec.clusterIP"),
        (json!({"spec": {"clusterIP": ip}, "status": {"loadBalancer": {}}}), true, ""),
    ] {
        let (body, warnings) = planned(object("v1", "Service", "web", rest.clone()));
        assert_eq!(body["spec"]["clusterIP"].is_string(), is_kept, "{rest}");
        assert!(
            warnings.contains(warning) && warning.is_empty() == warnings.is_empty(),
            "{rest}: {warnings}"
        );
    }
}

#[test]
fn pinned_nodes_selectors_and_tokens_are_kept() {
    let selector = json!({"matchLabels": {"controller-uid": "1"}});
    let token = json!({"type": "kubernetes.io/service-account-token", "data": {"token": "YQ=="}});
    for (api_version, kind, pinned, field, export) in [
        (
            "v1",
            "Pod",
            json!({"spec": {"nodeName": "n"}}),
            "/spec/nodeName",
            ("status", json!({"phase": "Running"})),
        ),
        (
            "batch/v1",
            "Job",
            json!({"spec": {"selector": selector, "manualSelector": true}}),
            "/spec/selector",
            ("spec", json!({"selector": selector})),
        ),
        (
            "v1",
            "Secret",
            token,
            "/data/token",
            ("metadata", json!({"annotations": {"kubernetes.io/service-account.uid": "1"}})),
        ),
    ] {
        let (body, warnings) = planned(object(api_version, kind, "a", pinned.clone()));
        assert!(body.pointer(field).is_some() && warnings.is_empty(), "{kind}: {warnings}");
        let mut exported = pinned;
        exported[export.0] = export.1;
        let (body, warnings) = planned(object(api_version, kind, "a", exported));
        assert!(
            body.pointer(field).is_none() && warnings.contains("is applied without"),
            "{kind}: {warnings}"
        );
    }
}

#[test]
fn objects_of_controllers_are_skipped_but_no_data() {
    let api_server = json!({"metadata": {"labels": {"component": "apiserver", "provider": "kubernetes"}}});
    let plan = plan(&[
        object("apps/v1", "Deployment", "web", json!({})),
        owned("apps/v1", "ReplicaSet", "web-1", ("Deployment", "web")),
        owned("v1", "Pod", "web-1-a", ("ReplicaSet", "web-1")),
        owned("v1", "Pod", "web-2-a", ("ReplicaSet", "web-2")),
        owned("v1", "Pod", "orphan", ("ReplicaSet", "other-1")),
        owned("v1", "PersistentVolumeClaim", "data", ("Deployment", "web")),
        owned("v1", "Secret", "key", ("Deployment", "web")),
        object("v1", "Service", "front", json!({"spec": {"selector": {"a": "b"}}})),
        object("v1", "Endpoints", "front", json!({})),
        object("v1", "Service", "external", json!({})),
        object("v1", "Endpoints", "external", json!({})),
        object("v1", "Service", "kubernetes", api_server),
        object("v1", "ConfigMap", "kube-root-ca.crt", json!({"data": {"ca.crt": ""}})),
        object("v1", "ServiceAccount", "default", json!({})),
    ]);
    let mut names: Vec<_> = plan.objects().iter().map(|object| object.id.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["data", "external", "external", "front", "key", "orphan", "web"]);
    assert!(plan.objects().iter().all(|object| object.manifest()["metadata"]["ownerReferences"].is_null()));
    let warning = &plan.warnings()[0].message;
    assert!(
        warning.starts_with("ReplicaSet shop/web-1 is skipped because Deployment web creates it"),
        "{warning}"
    );
}

/// The hash decides whether a Job has run and whether a correction may force.
#[test]
fn dropping_fields_does_not_change_the_hash() {
    let revision = |revision: &str| {
        let metadata = json!({"annotations": {"deployment.kubernetes.io/revision": revision}});
        plan(&[object("apps/v1", "Deployment", "web", json!({"metadata": metadata}))]).objects()[0]
            .hash()
            .to_owned()
    };
    assert_eq!(revision("2"), "808a3813cdc7ac07");
}
