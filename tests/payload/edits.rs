//! Edited payloads, and objects that somebody else made.

use flagship_payload::ApplyError;
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::json;

use crate::bench::{Bench, config_map, until};

fn web(labels: &str, annotations: &str) -> String {
    format!(
        "---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web, annotations: {{{annotations}}}}}
spec:
  selector: {{matchLabels: {{{labels}}}}}
  template:
    metadata: {{labels: {{{labels}}}}}
    spec: {{containers: [{{name: c, image: nginx}}]}}
"
    )
}

pub(crate) async fn a_field_that_cannot_change_has_a_way_out(client: &kube::Client) {
    let bench = Bench::new(client, "pt-immutable").await;
    bench.apply(&(web("app: web", "") + &config_map("other", "1")), false).await.unwrap();
    let edited = web("app: web, tier: front", "") + &config_map("other", "2");
    let refused = bench.apply(&edited, false).await.unwrap_err();
    let says = refused.to_string();
    eprintln!("{says}");
    assert!(says.contains("spec.selector") && says.contains("kube-vip.io/recreate"), "{says}");
    assert!(!refused.is_transient());
    let other = bench.config_maps().get("other").await.unwrap();
    assert_eq!(other.data.unwrap()["k"], "2", "what can be edited is");

    // The way out that the message names: the new one comes, not the old one.
    let deployments = bench.objects("apps/v1", "Deployment");
    let old = deployments.get("web").await.unwrap();
    deployments.delete("web", &DeleteParams::default()).await.unwrap();
    assert_eq!(bench.apply(&edited, false).await.unwrap().created, 1);
    let new = deployments.get("web").await.unwrap();
    assert_eq!(new.data["spec"]["selector"]["matchLabels"]["tier"], "front");
    assert_ne!(new.metadata.uid, old.metadata.uid);

    // The other one: it is done for the user.
    until("a pod of the old one runs", async || bench.pods().await == 1).await;
    let recreated = web("app: web, tier: back", "kube-vip.io/recreate: 'true'");
    assert_eq!(bench.apply(&recreated, false).await.unwrap().created, 1);
    let newest = deployments.get("web").await.unwrap();
    assert_eq!(newest.data["spec"]["selector"]["matchLabels"]["tier"], "back");

    // What could not be created either costs nothing: the old one runs on.
    let unfit = recreated.replacen("matchLabels: {app: web, tier: back}", "matchLabels: {app: other}", 1);
    let refused = bench.apply(&unfit, false).await.unwrap_err().to_string();
    eprintln!("{refused}");
    assert!(
        refused.contains("spec.template.metadata.labels") && !refused.contains("kube-vip.io/recreate"),
        "{refused}"
    );
    assert_eq!(deployments.get("web").await.unwrap().metadata.uid, newest.metadata.uid);
    bench.delete_all().await.unwrap();
}

/// As after `kubectl apply`, which writes under a manager of its own.
pub(crate) async fn what_leaves_an_adopted_object_goes(client: &kube::Client) {
    let bench = Bench::new(client, "pt-adopted").await;
    let legacy = |labels: serde_json::Value, env: serde_json::Value| {
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "legacy", "labels": labels}, "spec": {
            "selector": {"matchLabels": {"app": "legacy"}}, "template": {"metadata": {"labels": {"app": "legacy"}},
            "spec": {"containers": [{"name": "c", "image": "nginx", "env": env}]}}}})
    };
    let (a, old) = (json!({"name": "A", "value": "1"}), json!({"name": "OLD", "value": "1"}));
    let both = legacy(json!({"a": "1", "old": "1"}), json!([a, old]));
    let deployments = bench.objects("apps/v1", "Deployment");
    let kubectl = kube::api::PostParams {
        field_manager: Some("kubectl-client-side-apply".into()),
        ..Default::default()
    };
    deployments.create(&kubectl, &serde_json::from_value(both.clone()).unwrap()).await.unwrap();
    assert!(bench.apply(&both.to_string(), false).await.is_err(), "it is another's");
    bench.apply(&both.to_string(), true).await.unwrap();
    let without = legacy(json!({"a": "1"}), json!([a]));
    bench.apply(&without.to_string(), true).await.unwrap();
    let live = deployments.get("legacy").await.unwrap();
    assert!(!live.metadata.labels.unwrap().contains_key("old"));
    assert_eq!(live.data["spec"]["template"]["spec"]["containers"][0]["env"], json!([a]));

    let secret = |strings: &str| {
        format!("{{apiVersion: v1, kind: Secret, metadata: {{name: creds}}, stringData: {{{strings}}}}}")
    };
    bench.apply(&secret("user: a, old: b"), false).await.unwrap();
    bench.apply(&secret("user: a"), false).await.unwrap();
    let live = bench.objects("v1", "Secret").get("creds").await.unwrap();
    assert_eq!(live.data["data"], json!({"user": "YQ=="}));
    bench.delete_all().await.unwrap();
}

pub(crate) async fn one_refused_object_holds_up_nothing(client: &kube::Client) {
    let bench = Bench::new(client, "pt-refused").await;
    let wrong = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: wrong}, dta: {}}\n";
    let refused = bench.apply(&(config_map("one", "1") + wrong), false).await;
    assert!(matches!(&refused, Err(ApplyError::Objects(failures)) if failures.0.len() == 1), "{refused:?}");
    assert!(bench.config_maps().get_opt("one").await.unwrap().is_some());
    // Nor does it keep what runs from being put right.
    let other = PatchParams { field_manager: Some("somebody".into()), ..Default::default() };
    bench.config_maps().patch("one", &other, &Patch::Merge(json!({"data": {"k": "x"}}))).await.unwrap();
    assert!(bench.apply(&(config_map("one", "1") + wrong), false).await.is_err());
    assert_eq!(bench.config_maps().get("one").await.unwrap().data.unwrap()["k"], "1");
    bench.delete_all().await.unwrap();
}
