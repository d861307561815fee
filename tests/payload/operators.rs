//! Custom resources and the operators that finish them.

use std::time::{Duration, Instant};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Api, DeleteParams, Patch, PatchParams};
use serde_json::json;

use crate::bench::{Bench, config_map, definition, owned_by, until};

const OPERATOR: &str = "
apiVersion: queue.example.org/v1
kind: Broker
metadata: {name: main, finalizers: [queue.example.org/drain]}
spec: {size: 3}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: broker-operator}
spec:
  selector: {matchLabels: {app: broker-operator}}
  template:
    metadata: {labels: {app: broker-operator}}
    spec: {containers: [{name: manager, image: 'broker-operator:1'}]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: brokers.queue.example.org}
spec:
  group: queue.example.org
  scope: Namespaced
  names: {kind: Broker, plural: brokers, singular: broker}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
";

/// Plays the operator for as long as it has a pod. If it were deleted first, its resource would stay for ever.
async fn operate(bench: &Bench) {
    let brokers = bench.objects("queue.example.org/v1", "Broker");
    loop {
        let main = brokers.get_opt("main").await.unwrap_or_default();
        let deleted = main.filter(|main| main.metadata.deletion_timestamp.is_some());
        if let Some(main) = deleted
            && bench.pods().await > 0
        {
            let done = json!({"metadata": {"uid": main.metadata.uid, "finalizers": null}});
            let _ = brokers.patch("main", &PatchParams::default(), &Patch::Merge(done)).await;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) async fn an_operator_outlives_its_resource(client: &kube::Client) {
    let bench = Bench::new(client, "pt-operator").await;
    assert_eq!(bench.run(OPERATOR, 1).await, (3, 0, 0));
    until("the operator runs", async || bench.pods().await > 0).await;
    let deleted = tokio::select! {
        deleted = bench.delete_all() => deleted,
        () = operate(&bench) => unreachable!(),
    };
    assert_eq!(deleted, Ok(3), "resource and operator, with its ReplicaSet");

    // An operator that does nothing does not keep the payload from starting elsewhere.
    assert_eq!(bench.run(OPERATOR, 2).await, (2, 0, 1));
    assert_eq!((bench.delete_all().await, bench.pods().await), (Ok(2), 0), "the operator alone");
    let stayed: Vec<String> = bench.tracker.borrow().stayed.keys().map(ToString::to_string).collect();
    assert!(stayed.contains(&"Broker.queue.example.org pt-operator/main".to_owned()), "{stayed:?}");

    // It comes back, and with it the operator, which finishes the old resource.
    let applied = tokio::select! {
        applied = bench.run(OPERATOR, 3) => applied,
        () = operate(&bench) => unreachable!(),
    };
    assert_eq!(applied, (2, 0, 1));
    let broker = bench.objects("queue.example.org/v1", "Broker").get("main").await.unwrap();
    assert!(broker.metadata.deletion_timestamp.is_none(), "it is a new one");
    tokio::select! {
        deleted = bench.delete_all() => assert_eq!(deleted, Ok(3)),
        () = operate(&bench) => unreachable!(),
    }
}

/// As with Helm, which installs definitions beforehand.
pub(crate) async fn an_operator_outlives_its_resource_of_a_kind_that_was_there_before(client: &kube::Client) {
    let bench = Bench::new(client, "pt-operator-2").await;
    let (payload, _definition) = OPERATOR.rsplit_once("---").unwrap();
    assert_eq!(bench.run(payload, 1).await, (2, 0, 0));
    until("the operator runs", async || bench.pods().await > 0).await;
    let deleted = tokio::select! {
        deleted = bench.delete_all() => deleted,
        () = operate(&bench) => unreachable!(),
    };
    assert_eq!(deleted, Ok(3), "resource and operator, with its ReplicaSet");
    assert!(bench.tracker.borrow().stayed.is_empty());
}

/// The garbage collector hears of a new kind half a minute later.
pub(crate) async fn a_young_kind_is_deleted_at_once(client: &kube::Client) {
    let bench = Bench::new(client, "pt-young").await;
    let yaml = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.net}
spec:
  group: example.net
  names: {kind: Widget, plural: widgets, singular: widget, listKind: WidgetList}
  scope: Namespaced
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
{apiVersion: example.net/v1, kind: Widget, metadata: {name: one}, status: {note: kept}}
";
    assert_eq!(bench.run(yaml, 1).await, (2, 0, 0));
    let widget = bench.objects("example.net/v1", "Widget").get("one").await.unwrap();
    assert_eq!(widget.data["status"]["note"], "kept", "no controller writes it");
    let begin = Instant::now();
    assert_eq!(bench.delete_all().await, Ok(1));
    eprintln!("an object of a new kind deleted in {:?}", begin.elapsed());
    assert!(begin.elapsed() < Duration::from_secs(10), "the garbage collector was not waited for");
    let definitions: Api<CustomResourceDefinition> = Api::all(client.clone());
    definitions.delete("widgets.example.net", &DeleteParams::default()).await.unwrap();
}

/// The group ends like those of Kubernetes itself, as Gateway API's does.
pub(crate) async fn a_planned_stop_ends_labelled_pods_and_those_that_outlive_their_resource(
    client: &kube::Client,
) {
    let bench = Bench::new(client, "pt-labelled").await;
    let yaml = definition("proxy.example.k8s.io", "Relay")
        + &config_map("settings", "1")
        + "---
{apiVersion: proxy.example.k8s.io/v1, kind: Relay, metadata: {name: goes}}
---
{apiVersion: proxy.example.k8s.io/v1, kind: Relay, metadata: {name: stays, annotations: {kube-vip.io/deletion: keep}}}";
    bench.run(&yaml, 1).await;
    until("pods are admitted", async || !bench.names("ServiceAccount").await.is_empty()).await;
    let relays = bench.objects("proxy.example.k8s.io/v1", "Relay");
    let ours = json!({"kube-vip.io/multicluster": "pt-labelled.newyork"});
    for (name, labels, owners) in [
        ("labelled", &ours, json!([])),
        ("owned", &json!({}), owned_by(&relays.get("goes").await.unwrap())),
        ("of-the-kept", &ours, owned_by(&relays.get("stays").await.unwrap())),
        ("stranger", &json!({"kube-vip.io/multicluster": "pt-labelled.paris"}), json!([])),
    ] {
        let manager = if name == "stranger" { "kubectl-run" } else { "operator" };
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "main", "image": "a:1"}]},
            "metadata": {"name": name, "labels": labels, "ownerReferences": owners}});
        bench.write_as(manager, pod).await;
    }
    bench.delete_all().await.unwrap();
    assert_eq!(
        (bench.names("Pod").await, bench.pods().await),
        (vec!["of-the-kept".into(), "stranger".into()], 2)
    );
}
