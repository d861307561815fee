//! The preflight's start checks against real admission, nodes and quotas.

use flagship_payload::{Capacity, Check, Owner, Severity};
use flagship_types::Term;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DeleteParams, PostParams};
use serde_json::{Value, json};

use crate::bench::{Bench, until};

async fn create(bench: &Bench, kind: &str, name: &str, spec: Value) {
    let object = serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec})).unwrap();
    bench.objects("v1", kind).create(&PostParams::default(), &object).await.unwrap();
}

async fn obstacles(bench: &Bench, manifest: &Value) -> Vec<(Check, Severity)> {
    // As in most charts, the pods' ServiceAccount comes with the payload.
    let mut manifest = manifest.clone();
    manifest["spec"]["template"]["spec"]["serviceAccountName"] = json!("own");
    let yaml = format!("apiVersion: v1\nkind: ServiceAccount\nmetadata: {{name: own}}\n---\n{manifest}");
    let plan = bench.plan(&yaml, false).await.unwrap();
    let checked = bench.cluster.check(&plan, Term(1), false).await.unwrap();
    let found = bench.cluster.preflight_start(&plan, &checked).await.unwrap();
    found.iter().map(|obstacle| (obstacle.check, obstacle.severity)).collect()
}

pub(crate) async fn counts_default_requests_foreign_pods_and_retained_volumes(client: &kube::Client) {
    let bench = Bench::new(client, "pt-preflight").await;
    let pod = json!({"containers": [{"name": "c", "image": "i"}]});
    let volume = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let set = |replicas: u32| {
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
            "replicas": replicas, "selector": {"matchLabels": {"app": "db"}},
            "template": {"metadata": {"labels": {"app": "db"}}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": volume}]}})
    };
    create(&bench, "PersistentVolumeClaim", "data-db-0", volume.clone()).await;
    create(&bench, "ResourceQuota", "disk", json!({"hard": {"requests.storage": "2Gi"}})).await;
    until("a third volume exceeds the quota", async || {
        obstacles(&bench, &set(3)).await == [(Check::Quota, Severity::Degraded)]
    })
    .await;
    assert_eq!(obstacles(&bench, &set(2)).await, []);

    // kwok's node has 1,000 CPUs.
    create(
        &bench,
        "LimitRange",
        "large",
        json!({"limits": [{"type": "Container", "defaultRequest": {"cpu": "600"}}]}),
    )
    .await;
    until("only one pod fits", async || {
        obstacles(&bench, &set(2)).await == [(Check::Nodes, Severity::Degraded)]
    })
    .await;
    create(&bench, "Pod", "foreign", pod.clone()).await;
    until("none fits", async || obstacles(&bench, &set(2)).await == [(Check::Nodes, Severity::Fatal)]).await;
}

pub(crate) async fn warns_if_the_standby_payloads_fit_one_by_one_but_not_together(client: &kube::Client) {
    let bench = Bench::new(client, "pt-together").await;
    // A node of its own, so that the pods of other cases do not count.
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "together", "labels": {"pool": "together"}},
        "spec": {"taints": [{"key": "together", "effect": "NoSchedule"}]},
        "status": {"allocatable": {"cpu": "3"}, "conditions": [{"type": "Ready", "status": "True"}]}});
    let nodes: Api<Node> = Api::all(client.clone());
    nodes.create(&PostParams::default(), &serde_json::from_value(node).unwrap()).await.unwrap();
    let pod = json!({"nodeSelector": {"pool": "together"}, "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "2"}}}]});
    let workload = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}, "spec": pod}}});
    let plan = bench.plan(&workload.to_string(), false).await.unwrap();
    let checked = bench.cluster.check(&plan, Term(1), false).await.unwrap();
    let capacity = Capacity::default();
    let [shop, blog] =
        ["shop", "blog"].map(|team| capacity.share(&Owner { namespace: team.into(), name: "west".into() }));
    let found = async |share| {
        let found = bench.cluster.preflight_start_among(&plan, &checked, Some(share)).await.unwrap();
        found.iter().map(|obstacle| (obstacle.check, obstacle.severity)).collect::<Vec<_>>()
    };
    assert_eq!((found(&shop).await, found(&shop).await), (vec![], vec![]));
    assert_eq!(found(&blog).await, [(Check::SharedCapacity, Severity::Warning)]);
    shop.withdraw();
    assert_eq!(found(&blog).await, []);
    nodes.delete("together", &DeleteParams::default()).await.unwrap();
}
