//! Two applications that use the same name: for an object of their payloads, or for their MultiClusters.

use flagship_k8s_api::{Destination, KubeConfigRef};
use flagship_payload::{Owner, Progress, Tracker};
use kube::api::{DeleteParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::bench::{Bench, config_map};

const API_VERSION: &str = "kube-vip.io/v1alpha1";

async fn create_multicluster(bench: &Bench) {
    let object = json!({"apiVersion": API_VERSION, "kind": "MultiCluster", "metadata": {"name": bench.owner.name},
        "spec": {"callsign": "shop"}});
    bench.write_as("kubectl", object).await;
}

/// Another MultiCluster of the same namespace.
fn neighbour(of: &Bench) -> Bench {
    Bench {
        client: of.client.clone(),
        cluster: of.cluster.clone(),
        owner: Owner { name: "blog".into(), ..of.owner.clone() },
        tracker: Tracker::new(Progress::default()),
    }
}

/// Forces the ConfigMap `one`, is refused, and is deleted.
async fn is_refused(second: &Bench) {
    let before = second.config_maps().get("one").await.unwrap();
    let payload = config_map("one", "blog") + &config_map("own", "blog");
    let refused = second.apply(&payload, true).await.unwrap_err().to_string();
    assert!(refused.contains("belongs to MultiCluster") && !refused.contains("set spec"), "{refused}");
    assert_eq!(second.delete_all().await, Ok(1));
    assert_eq!(second.config_maps().get("one").await.unwrap(), before);
}

pub(crate) async fn force_leaves_the_objects_of_a_live_multicluster_alone(client: &kube::Client) {
    // In the last two the owner label is cut off, within the name and within the namespace.
    let (long_name, long_namespace) = ("n".repeat(60), format!("pt-{}", "t".repeat(57)));
    for (namespace, name) in [("pt-tenants", "shop"), ("pt-tenants", &long_name), (&long_namespace, "shop")] {
        let mut first = Bench::new(client, namespace).await;
        first.owner.name = name.into();
        create_multicluster(&first).await;
        first.run(&config_map("one", "shop"), 1).await;
        let second = neighbour(&first);
        is_refused(&second).await;

        first.objects(API_VERSION, "MultiCluster").delete(name, &DeleteParams::default()).await.unwrap();
        second.apply(&config_map("one", "blog"), true).await.unwrap();
        assert_eq!(second.delete_all().await, Ok(1), "an orphan is adopted");
    }
}

pub(crate) async fn force_leaves_restored_and_remote_objects_to_their_owner(client: &kube::Client) {
    let first = Bench::new(client, "pt-tenants-restored").await;
    create_multicluster(&first).await;
    let metadata = json!({"name": "one", "labels": {"kube-vip.io/multicluster": first.owner.label()},
        "annotations": {"kube-vip.io/term": "3"}});
    first
        .write_as("velero-server", json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}))
        .await;
    is_refused(&neighbour(&first)).await;

    let remote = Destination { kube_config: Some(KubeConfigRef::default()), ..Destination::default() };
    let mut first = Bench::new(client, "pt-tenants-remote").await;
    first.cluster = first.cluster.serving(&remote).with_owners_in(client.clone());
    create_multicluster(&first).await;
    first.run(&config_map("one", "shop"), 1).await;
    is_refused(&neighbour(&first)).await;
}

pub(crate) async fn a_second_application_cannot_replace_the_first(client: &kube::Client) {
    let bench = Bench::new(client, "pt-tenants-name").await;
    create_multicluster(&bench).await;
    let (api, name, params) =
        (bench.objects(API_VERSION, "MultiCluster"), &bench.owner.name, PatchParams::default());
    let edit = async |spec: Value| api.patch(name, &params, &Patch::Merge(json!({"spec": spec}))).await;
    let report = async |status: Value| {
        api.patch_status(name, &params, &Patch::Merge(json!({"status": status}))).await.unwrap();
    };
    edit(json!({"callsign": "shpo", "payload": "a"})).await.unwrap();
    report(json!({"callsign": "shpo", "term": 0})).await;
    edit(json!({"callsign": "shop", "payload": "b"})).await.expect("it never had a leader");

    report(json!({"callsign": "shop", "term": 3})).await;
    let from = |name: &str| json!([{"configMapKeyRef": {"name": name, "key": "all"}}]);
    edit(json!({"payload": "c", "payloadFrom": from("shop")})).await.expect("a new version");
    for second in [
        json!({"callsign": "blog", "payload": "d"}),
        json!({"callsign": "blog", "payloadFrom": from("blog")}),
        json!({"callsign": "blog", "payloadFrom": null}),
        json!({"callsign": null, "payload": "d"}),
    ] {
        let refused = edit(second).await.unwrap_err().to_string();
        assert!(refused.contains("Give a second application its own name"), "{refused}");
    }
    edit(json!({"callsign": "store", "rank": 7})).await.expect("the same application in another fleet");
    edit(json!({"payload": "d"})).await.expect("one change after the other");
    edit(json!({"callsign": "shop", "payload": "c"})).await.expect("back to its fleet");
}
