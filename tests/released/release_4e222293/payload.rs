//! A guarded payload is not rolled by an upgrade, and protected volumes are restored.

use std::collections::BTreeMap;
use std::sync::Arc;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_payload::{
    CALL_TIMEOUT, Cluster, Denied, GuardConfig, Inventory, Owner, Permits, Progress, Purpose, Reach,
    SourceText, Tracker, WritePermit,
};
use flagship_types::{Instant, Term};
use serde_json::{Value, json};

use super::sample;
use crate::cluster::{api_server, begun_in};

const PROTECTED: &str = "kube-vip.io/protected";

fn owner() -> Owner {
    Owner { namespace: "default".into(), name: "web".into() }
}

/// The leader's MultiCluster, and what it had applied.
fn running() -> Vec<Value> {
    [
        "multicluster/guarded-leader",
        "payload/configmap-settings",
        "payload/deployment-web",
        "payload/store-files",
    ]
    .map(sample)
    .into()
}

fn status() -> MultiClusterStatus {
    serde_json::from_value(sample("multicluster/guarded-leader")["status"].take()).unwrap()
}

#[tokio::test]
async fn the_running_payload_is_found_even_without_a_status() {
    let mut objects = running();
    objects[0]["status"] = json!({});
    assert_eq!(begun_in(Some("sheffield"), objects).await.restored.found_running, Some(Term(1)));
}

#[tokio::test]
async fn a_guarded_payload_is_not_written_again() {
    let objects = running();
    let text = objects[0]["spec"]["payload"].as_str().unwrap().to_owned();
    let cluster = Cluster::new(api_server(objects, |_| {}), CALL_TIMEOUT, Arc::new(()));
    let sources = [SourceText { origin: "spec.payload".into(), text }];
    let plan = cluster.plan(&sources, &owner(), Reach::default()).await.unwrap();
    assert!(
        !cluster.check(&plan, Term(2), false).await.unwrap().is_clean(),
        "a plan without the guard must differ"
    );

    let live = cluster.live_guards(&owner(), plan.workloads_to_guard().collect()).await.unwrap();
    let guards: BTreeMap<_, _> = live.into_iter().map(|(id, live)| (id, live.config.unwrap())).collect();
    let stored = status().guard.unwrap().operators.unwrap();
    let stored = GuardConfig { image: stored.image, address: stored.address, key: stored.key };
    assert_eq!(guards.values().collect::<Vec<_>>(), [&stored]);
    let checked = cluster.check(&plan.with_guards(&guards), Term(2), false).await.unwrap();
    assert!(checked.is_clean() && checked.actions().len() == 3, "{:?}", checked.actions());
}

struct Leading;

#[async_trait::async_trait]
impl Permits for Leading {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        Ok(WritePermit { term: Term(3), not_after: self.now() })
    }

    fn now(&self) -> Instant {
        Instant::ZERO
    }
}

#[tokio::test]
async fn protected_volumes_are_restored_when_the_payload_returns() {
    let [mut store, files, mut volume] =
        ["payload/store-files", "volumes/persistentvolumeclaim-files", "volumes/persistentvolume-scratch"]
            .map(sample);
    // The Store was created again, and its operator's new PVC is bound to the retained volume.
    store["metadata"]["uid"] = "new-store".into();
    store["metadata"]["creationTimestamp"] = "2020-01-01T00:00:00Z".into();
    let mut scratch = files.clone();
    scratch["metadata"] = json!({"name": "scratch", "namespace": "default", "uid": "new-pvc"});
    volume["spec"]["claimRef"]["uid"] = "new-pvc".into();
    let client = api_server(vec![store, files, scratch, volume], |_| {});

    let cluster = Cluster::new(client.clone(), CALL_TIMEOUT, Arc::new(()));
    let mut inventory = status().inventory;
    inventory.retain(|entry| entry.kind == "Store");
    let tracker =
        Tracker::new(Progress { inventory: Inventory::from_status(&inventory), ..Progress::default() });
    assert_eq!(cluster.restore_volumes(&owner(), &Leading, &tracker).await, Ok(false));

    let get = async |path: &str| -> Value {
        client.request(http::Request::get(format!("/api/v1/{path}")).body(Vec::new()).unwrap()).await.unwrap()
    };
    let files = get("namespaces/default/persistentvolumeclaims/files").await;
    let parent = json!({"apiVersion": "data.example.org/v1", "kind": "Store", "name": "files", "uid": "new-store",
        "controller": true});
    assert_eq!(files["metadata"]["ownerReferences"], json!([parent]));
    let volume = get("persistentvolumes/scratch").await;
    assert_eq!(volume["spec"]["persistentVolumeReclaimPolicy"], "Delete");
    assert_eq!(volume["metadata"]["labels"], json!({}));
    for object in [files, volume] {
        assert_eq!(object["metadata"]["annotations"][PROTECTED], Value::Null);
    }
}
