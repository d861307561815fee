//! What cannot be recreated from the manifests survives moves, edits and adoption.

use flagship_payload::Reach;
use flagship_types::Term;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use crate::bench::{Bench, OPTIONS, Open, TIMEOUT, config_map, until};

pub(crate) async fn keys_that_others_wrote_are_kept(client: &kube::Client) {
    let bench = Bench::new(client, "pt-keys").await;
    let yaml = "
{apiVersion: v1, kind: Secret, metadata: {name: generated}, data: {key: ''}}
---
{apiVersion: v1, kind: Secret, metadata: {name: patched}, stringData: {user: shop}}
---
{apiVersion: v1, kind: Secret, metadata: {name: only-labelled}, stringData: {user: shop}}
---
{apiVersion: v1, kind: Secret, metadata: {name: by-label, labels: {kustomize.toolkit.fluxcd.io/prune: disabled}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: scratch, annotations: {kube-vip.io/deletion: delete}}}
"
    .to_owned()
        + &config_map("state", "1")
        + &config_map("plain", "1");
    bench.run(&yaml, 1).await;
    let keys = [
        ("app", "Secret", "generated"),
        ("kubectl-patch", "Secret", "patched"),
        ("app", "ConfigMap", "state"),
    ];
    for (manager, kind, name) in keys.into_iter().chain([("app", "Secret", "scratch")]) {
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, "data": {"key": "c2VjcmV0"}});
        bench.write_as(manager, object).await;
    }
    let labelled = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "only-labelled", "labels": {"a": "b"}}});
    bench.write_as("backup", labelled).await;
    bench.run(&yaml, 1).await;
    bench.delete_all().await.unwrap();
    assert_eq!(bench.names("Secret").await, ["by-label", "generated", "patched"]);
    assert_eq!(bench.names("ConfigMap").await, ["state"]);

    bench.apply(&yaml, true).await.unwrap();
    bench.run(&config_map("plain", "1"), 2).await;
    for (_, kind, name) in keys {
        let live = bench.objects("v1", kind).get(name).await.unwrap();
        assert_eq!(live.data["data"]["key"], "c2VjcmV0", "{name}, after a forced return and a prune");
    }
}

pub(crate) async fn an_assigned_address_is_kept_unless_it_would_draw_traffic(client: &kube::Client) {
    let bench = Bench::new(client, "pt-address").await;
    let service = |(name, annotations): &(&str, Value)| {
        let spec = json!({"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80}]});
        let metadata = json!({"name": name, "annotations": annotations});
        format!(
            "---\n{}\n",
            json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
        )
    };
    let services = [
        ("assigned", json!({})),
        ("dropped-later", json!({})),
        ("floating", json!({"kube-vip.io/loadbalancerIPs": "192.0.2.7"})),
        ("published", json!({"external-dns.alpha.kubernetes.io/hostname": "shop.example.org"})),
        ("pending", json!({})),
    ];
    let yaml: String = services.iter().map(service).collect();
    bench.run(&yaml, 1).await;
    let api = bench.objects("v1", "Service");
    let address = Patch::Merge(json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}}));
    for (name, _) in &services[..4] {
        api.patch_status(name, &PatchParams::default(), &address).await.unwrap();
    }
    let before = api.get("assigned").await.unwrap();
    let inventory = bench.tracker.borrow().inventory.clone();
    let effects = bench.cluster.move_effects(&bench.owner, &inventory).await.unwrap();
    assert_eq!((effects.kept.len(), effects.deleted.len()), (2, 2), "{effects:?}");
    assert!(effects.deleted[0].contains("floating with address 192.0.2.7"), "{effects:?}");

    bench.delete_all().await.unwrap();
    assert_eq!(bench.names("Service").await, ["assigned", "dropped-later"]);
    let found = bench.cluster.discover(&bench.owner, Reach::default(), &inventory.kinds()).await.unwrap();
    assert!(found.leftovers.is_empty() && found.stayed.len() == 2, "a standby has no payload: {found:?}");

    let kept = |annotations: Value| service(&services[0]) + &service(&("dropped-later", annotations));
    for (yaml, left) in [(kept(json!({})), 2), (kept(services[3].1.clone()), 1)] {
        let plan = bench.plan(&yaml, false).await.unwrap();
        bench.cluster.prune_kept_services(&plan, true, &Open::new(1), TIMEOUT, &bench.tracker).await.unwrap();
        assert_eq!(bench.names("Service").await.len(), left, "on a standby");
    }
    bench.run(&kept(json!({})), 2).await;
    api.patch_status("dropped-later", &PatchParams::default(), &address).await.unwrap();
    bench.delete_all().await.unwrap();
    bench.run(&service(&services[0]), 2).await;
    assert_eq!(bench.names("Service").await, ["assigned"]);
    let after = api.get("assigned").await.unwrap();
    assert_eq!((after.metadata.uid, &after.data["status"]), (before.metadata.uid, &before.data["status"]));

    bench.delete_all().await.unwrap();
    bench.cluster.delete_kept_services(&bench.owner, Reach::default(), &Open::new(2), TIMEOUT).await.unwrap();
    assert_eq!(bench.names("Service").await, [""; 0]);
}

fn web(pod: &Value) -> Value {
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod}}})
}

pub(crate) async fn configuration_is_pruned_after_its_last_pod(client: &kube::Client) {
    let bench = Bench::new(client, "pt-needed").await;
    let release = |settings: &str, gates: Value| {
        let container =
            json!({"name": "web", "image": "web:1", "envFrom": [{"configMapRef": {"name": settings}}]});
        format!(
            "{}---\n{}\n",
            config_map(settings, "1"),
            web(&json!({"containers": [container], "schedulingGates": gates}))
        )
    };
    bench.run(&(release("first", json!([])) + &config_map("unused", "1")), 1).await;
    until("it is ready", async || bench.cluster.observe(&bench.tracker).await.unwrap().is_ready()).await;
    bench.run(&release("second", json!([{"name": "example.org/stuck"}])), 1).await;
    assert_eq!(bench.names("ConfigMap").await, ["first", "second"], "the old pod serves on");
    until("the finished rollout is pruned", async || {
        bench.run(&release("second", json!([])), 1).await;
        bench.names("ConfigMap").await == ["second"]
    })
    .await;
    bench.run(&config_map("other", "1"), 1).await;
    assert_eq!(bench.names("ConfigMap").await, ["other"], "configuration goes with its workload");
}

pub(crate) async fn a_rollout_restart_survives_adoption_and_force(client: &kube::Client) {
    let bench = Bench::new(client, "pt-restart").await;
    let key = "kubectl.kubernetes.io/restartedAt";
    let mut manifest = web(&json!({"containers": [{"name": "web", "image": "web:1"}]}));
    bench.write_as("kubectl-client-side-apply", manifest.clone()).await;
    let restarts = [("kubectl-rollout", "2026-01-01T00:00:00Z"), ("argocd-server", "2026-01-02T00:00:00Z")];
    for (at, (manager, time)) in
        restarts.into_iter().chain([("kubectl-rollout", "2026-01-03T00:00:00Z")]).enumerate()
    {
        let spec = json!({"template": {"metadata": {"annotations": {key: time}}}});
        let restart =
            json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": spec});
        let restarted = bench.write_as(manager, restart).await;
        if at == 2 {
            // As in an export.
            manifest["spec"]["template"]["metadata"]["annotations"] = json!({key: restarts[0].1});
        }
        for _ in 0..2 {
            bench.apply(&manifest.to_string(), true).await.unwrap();
        }
        let live = bench.objects("apps/v1", "Deployment").get("web").await.unwrap();
        assert_eq!(live.data["spec"]["template"], restarted.data["spec"]["template"], "{manager} at {time}");
    }
    bench.delete_all().await.unwrap();
}

pub(crate) async fn a_carried_size_outlives_its_autoscaler(client: &kube::Client) {
    let bench = Bench::new(client, "pt-size").await;
    let web = |image: &str| web(&json!({"containers": [{"name": "web", "image": image}]}));
    let hpa = json!({"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": {"name": "web"},
        "spec": {"maxReplicas": 5, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}}});
    let plan = bench.plan(&format!("{}\n{hpa}", web("web:1")), false).await.unwrap();
    let checked = bench.cluster.check(&plan, Term(1), false).await.unwrap();
    let sizes = plan.objects().iter().map(|object| (bench.owner.key_of(&object.id), 3)).collect();
    let sized = bench.cluster.with_initial_sizes(&plan, &checked, &sizes).await.unwrap();
    bench.cluster.apply(&plan, &sized, &Open::new(1), Term(1), OPTIONS, &bench.tracker).await.unwrap();
    for image in ["web:1", "web:2"] {
        bench.run(&web(image).to_string(), 1).await;
        let live = bench.objects("apps/v1", "Deployment").get("web").await.unwrap();
        assert_eq!(live.data["spec"]["replicas"], 3, "{image}");
    }
    bench.delete_all().await.unwrap();
}
