use serde_json::json;

use super::*;
use crate::manifest::{SourceText, parse};
use crate::model::catalog::{Catalog, Kind};
use crate::model::owner::{Owner, Reach};

fn plan(yaml: &str) -> Plan {
    let mut catalog = Catalog::default();
    for (group, kind) in
        [("apps", "Deployment"), ("autoscaling", "HorizontalPodAutoscaler"), ("", "PersistentVolumeClaim")]
    {
        let resource =
            kube::core::ApiResource::from_gvk(&kube::core::GroupVersionKind::gvk(group, "v1", kind));
        catalog.add(Kind { resource, namespaced: true });
    }
    let manifests = parse(&[SourceText { origin: "spec.payload".into(), text: yaml.into() }]).unwrap();
    let owner = Owner { namespace: "default".into(), name: "newyork".into() };
    Plan::build(manifests, &catalog, owner, Reach::default()).unwrap()
}

/// What would be written of the first object, and whether anything was ignored.
fn ignored(yaml: &str, live: Value, scaled: bool) -> (Value, bool) {
    let plan = plan(yaml);
    let object = &plan.objects()[0];
    let mut body = object.body(flagship_types::Term(1));
    let live: DynamicObject = serde_json::from_value(live).unwrap();
    let ignored = ignore_fields(object, &live, &mut body, scaled);
    (body, ignored)
}

const DEPLOYMENT: &str =
    "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {replicas: 2}}";

#[test]
fn an_autoscaler_decides_how_many_replicas_there_are() {
    let live = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 5}});
    let (body, yes) = ignored(DEPLOYMENT, live.clone(), false);
    assert_eq!((&body["spec"]["replicas"], yes), (&json!(2), false), "somebody's edit is taken back");
    let (body, yes) = ignored(DEPLOYMENT, live, true);
    assert_eq!((&body["spec"]["replicas"], yes), (&json!(5), true));
    let of_the_payload = format!(
        "{DEPLOYMENT}\n---\n{{apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {{name: web}}, \
         spec: {{scaleTargetRef: {{kind: Deployment, name: web}}}}}}"
    );
    let plan = plan(&of_the_payload);
    let scaled: Vec<bool> = plan.objects().iter().map(|object| plan.autoscales(&object.id)).collect();
    assert_eq!(scaled, [false, true], "the autoscaler is applied first");
}

#[test]
fn a_claim_that_grew_stays_as_large() {
    let claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {resources: {requests: {storage: 1Gi}}}}";
    let size = |size: &str| {
        let live = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
            "spec": {"resources": {"requests": {"storage": size}}}});
        ignored(claim, live, false).0["spec"]["resources"]["requests"]["storage"].clone()
    };
    assert_eq!(size("2Gi"), "2Gi");
    assert_eq!(size("1500M"), "1500M");
    assert_eq!(size("1000Mi"), "1Gi", "the payload lets it grow");
}

#[test]
fn an_authority_that_was_filled_in_is_left() {
    let authority = "x".repeat(200);
    let live = json!({"webhooks": [{"clientConfig": {"caBundle": authority}}]});
    let mut body = json!({"webhooks": [{"clientConfig": {"caBundle": "Cg=="}}]});
    assert!(ignore_ca_bundles(&live, &mut body));
    assert_eq!(body, live);
    let mut own = json!({"webhooks": [{"clientConfig": {"caBundle": "y".repeat(200)}}]});
    assert!(!ignore_ca_bundles(&live, &mut own), "the payload has one of its own");
}
