//! The volumes that operators create for custom resources. The tests play the operators.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flagship_payload::{
    CALL_TIMEOUT, Cluster, DeleteError, PodGrace, Progress, Severity, Tracker, VolumeAccess,
};
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use crate::bench::{Bench, Open, TIMEOUT, definition, owned_by, until};

const GROUP: &str = "data.example.org/v1";
const PVC: &str = "PersistentVolumeClaim";

async fn bench(client: &kube::Client, namespace: &str) -> Bench {
    let kinds = definition("data.example.org", "Store") + &definition("data.example.org", "Shard");
    Bench::new(client, "pt-store-kinds")
        .await
        .run(&(kinds + &definition("helm.toolkit.fluxcd.io", "HelmRelease")), 1)
        .await;
    Bench::new(client, namespace).await
}

fn pvc(metadata: Value) -> Value {
    let spec = json!({"storageClassName": "", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let mut pvc = json!({"apiVersion": "v1", "kind": PVC, "spec": spec});
    pvc["metadata"] = metadata;
    pvc
}

/// Creates a PVC, and waits until it is bound to the volume NAMESPACE-NAME, which is created too unless it exists.
async fn bound(bench: &Bench, manager: &str, metadata: Value) -> DynamicObject {
    let (namespace, name) = (&bench.owner.namespace, metadata["name"].as_str().unwrap().to_owned());
    let volumes: Api<PersistentVolume> = Api::all(bench.client.clone());
    let volume = json!({"metadata": {"name": format!("{namespace}-{name}")}, "spec": {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "persistentVolumeReclaimPolicy": "Delete",
        "csi": {"driver": "example.org", "volumeHandle": name}, "claimRef": {"namespace": namespace, "name": name}}});
    drop(volumes.create(&PostParams::default(), &serde_json::from_value(volume).unwrap()).await);
    bench.write_as(manager, pvc(metadata)).await;
    let api = bench.objects("v1", PVC);
    until("it is bound", async || api.get(&name).await.unwrap().data["status"]["phase"] == "Bound").await;
    api.get(&name).await.unwrap()
}

async fn restore(bench: &Bench) {
    let restore = async || bench.cluster.restore_volumes(&bench.owner, &Open::new(1), &bench.tracker).await;
    until("the volumes are restored", async || restore().await == Ok(false)).await;
}

pub(crate) async fn pvcs_at_any_depth_survive_both_stops_and_find_their_owner_again(client: &kube::Client) {
    let bench = bench(client, "pt-depth").await;
    let yaml = "{apiVersion: data.example.org/v1, kind: Store, metadata: {name: db}}";
    let (stores, pvcs) = (bench.objects(GROUP, "Store"), bench.objects("v1", PVC));
    let live = async |name: &str| pvcs.get_opt(name).await.unwrap().map(|pvc| pvc.metadata);
    let mut uids = Vec::new();
    for is_urgent in [false, true] {
        bench.run(yaml, 1).await;
        let store = stores.get("db").await.unwrap();
        let shard = json!({"apiVersion": GROUP, "kind": "Shard", "metadata": {"name": "a", "ownerReferences": owned_by(&store)}});
        let shard = bench.write_as("operator", shard).await;
        let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet",
            "metadata": {"name": "set", "ownerReferences": owned_by(&shard)},
            "spec": {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}, "selector": {"matchLabels": {"a": "b"}},
                "template": {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "db", "image": "db:1"}]}},
                "volumeClaimTemplates": [pvc(json!({"name": "data"}))]}});
        bench.write_as("operator", set).await;
        let own = |name: &str, owner: &DynamicObject| {
            pvc(json!({"name": name, "ownerReferences": owned_by(owner)}))
        };
        if is_urgent {
            restore(&bench).await;
            for (name, owner) in [("direct", &store), ("nested", &shard)] {
                assert_eq!(json!(live(name).await.unwrap().owner_references), owned_by(owner), "{name}");
            }
        } else {
            bench.write_as("operator", own("direct", &store)).await;
            bench.write_as("operator", own("nested", &shard)).await;
        }
        let mut cache = own("cache", &store);
        cache["metadata"]["annotations"] = json!({"kube-vip.io/deletion": "delete"});
        bench.write_as("operator", cache).await;
        let is_owned = async || live("data-set-0").await.is_some_and(|pvc| pvc.owner_references.is_some());
        until("the StatefulSet owns its PVC", is_owned).await;
        if is_urgent {
            let pods = PodGrace::within(Duration::from_secs(10), None);
            bench.cluster.halt(&bench.owner, &Open::new(1), pods, &bench.tracker).await.unwrap();
        }
        bench.delete_all().await.unwrap();
        until("the garbage collector has done its work", async || {
            let sets = bench.objects("apps/v1", "StatefulSet").list(&ListParams::default()).await.unwrap();
            sets.items.is_empty() && live("cache").await.is_none()
        })
        .await;
        assert_eq!(bench.names(PVC).await, ["data-set-0", "direct", "nested"]);
        uids.push(
            pvcs.list(&ListParams::default())
                .await
                .unwrap()
                .into_iter()
                .map(|pvc| pvc.metadata.uid)
                .collect::<Vec<_>>(),
        );
    }
    assert_eq!(uids[0], uids[1]);
    bench.run(yaml, 1).await;
    for pvc in pvcs.list(&ListParams::default()).await.unwrap() {
        assert_eq!(pvc.metadata.owner_references, None, "some operators adopt only a PVC without owners");
    }
}

pub(crate) async fn a_volume_whose_pvc_is_deleted_is_bound_again(client: &kube::Client) {
    let bench = bench(client, "pt-rebind").await;
    let yaml = "{apiVersion: data.example.org/v1, kind: Store, metadata: {name: db, finalizers: [data.example.org/wipe]}}";
    let metadata = || json!({"name": "data", "labels": {"data.example.org/store": "db"}});
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let policy = async |name: &str| {
        volumes.get(name).await.unwrap().spec.unwrap().persistent_volume_reclaim_policy.unwrap()
    };
    bench.run(yaml, 1).await;
    bound(&bench, "operator", metadata()).await;
    bound(&bench, "kubectl-create", json!({"name": "stranger"})).await;
    let operator = async {
        let stores = bench.objects(GROUP, "Store");
        until("it is being deleted", async || {
            stores.get("db").await.unwrap().metadata.deletion_timestamp.is_some()
        })
        .await;
        assert_eq!(
            (policy("pt-rebind-data").await, policy("pt-rebind-stranger").await),
            ("Retain".into(), "Delete".into())
        );
        bench.objects("v1", PVC).delete("data", &DeleteParams::default()).await.unwrap();
        until("the PVC is gone", async || bench.objects("v1", PVC).get_opt("data").await.unwrap().is_none())
            .await;
        let done =
            json!({"apiVersion": GROUP, "kind": "Store", "metadata": {"name": "db", "finalizers": null}});
        bench.write_as("operator", done).await;
    };
    tokio::join!(bench.delete_all(), operator).0.unwrap();
    bench.run(yaml, 2).await;
    assert_eq!(bound(&bench, "operator", metadata()).await.data["spec"]["volumeName"], "pt-rebind-data");
    restore(&bench).await;
    assert_eq!(policy("pt-rebind-data").await, "Delete");
}

pub(crate) async fn a_loss_that_cannot_be_prevented_is_an_obstacle(client: &kube::Client) {
    let bench = bench(client, "pt-loss").await;
    let yaml = "
{apiVersion: helm.toolkit.fluxcd.io/v1, kind: HelmRelease, metadata: {name: chart}}
---
{apiVersion: data.example.org/v1, kind: Store, metadata: {name: db}}";
    bench.run(yaml, 1).await;
    let labels =
        json!({"helm.toolkit.fluxcd.io/name": "chart", "helm.toolkit.fluxcd.io/namespace": "pt-loss"});
    let keep = json!({"helm.sh/resource-policy": "keep"});
    bound(&bench, "helm-controller", json!({"name": "kept", "labels": labels, "annotations": keep})).await;
    bound(&bench, "helm-controller", json!({"name": "unmarked", "labels": labels})).await;
    // An uninstall does not look at the live object.
    bench
        .write_as(
            "kubectl-annotate",
            json!({"apiVersion": "v1", "kind": PVC, "metadata": {"name": "unmarked", "annotations": keep}}),
        )
        .await;
    let owners = owned_by(&bench.objects(GROUP, "Store").get("db").await.unwrap());
    bound(&bench, "operator", json!({"name": "db-x7k2p", "generateName": "db-", "ownerReferences": owners}))
        .await;
    bound(&bench, "operator", json!({"name": "db-1", "ownerReferences": owners})).await;

    let inventory = bench.tracker.borrow().inventory.clone();
    let refused = |found: Vec<flagship_payload::Obstacle>| -> Vec<String> {
        assert!(found.iter().all(|one| one.severity == Severity::Fatal), "{found:?}");
        let pvc = |cause: &str| {
            cause.split([' ', ',']).find(|word| word.starts_with("pt-loss/")).map(str::to_owned)
        };
        found.iter().map(|one| pvc(&one.cause).unwrap()).collect()
    };
    let confined =
        bench.cluster.volumes_at_risk(&bench.owner, &inventory, VolumeAccess::MayRetain(false)).await;
    assert_eq!(refused(confined.unwrap()), ["pt-loss/db-x7k2p", "pt-loss/unmarked"]);
    let found = bench.cluster.preflight_stop(&bench.owner, None, &inventory).await;
    assert_eq!(refused(found.unwrap()), ["pt-loss/db-x7k2p"]);
    let named = bench.cluster.claims_at_risk(inventory.ids()).await;
    assert_eq!(
        named.iter().map(|(pvc, parent)| (pvc.as_str(), parent.name.as_str())).collect::<Vec<_>>(),
        [("unmarked", "chart")]
    );
}

/// The identity has permissions in one namespace only, none for Shards, and at first may not patch PVCs.
pub(crate) async fn pvcs_below_unreadable_cluster_scoped_and_owning_parents_are_protected(
    client: &kube::Client,
) {
    let admin = bench(client, "pt-hidden").await;
    let kinds = definition("kustomize.toolkit.fluxcd.io", "Kustomization")
        + &definition("kro.run", "App")
        + &definition("data.example.org", "Pool").replace("Namespaced", "Cluster");
    Bench::new(client, "pt-hidden-kinds").await.run(&kinds, 1).await;
    let allow = async |pvc_verbs: &[&str]| {
        let rules = json!([
            {"apiGroups": ["kustomize.toolkit.fluxcd.io", "kro.run", "apps", "batch"], "resources": ["*"], "verbs": ["*"]},
            {"apiGroups": [""], "resources": ["pods", "replicationcontrollers", "namespaces"], "verbs": ["get", "list"]},
            {"apiGroups": [""], "resources": ["persistentvolumeclaims"], "verbs": pvc_verbs}]);
        let rbac = |kind: &str| json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": kind, "metadata": {"name": "daemon"}});
        let (mut role, mut binding) = (rbac("Role"), rbac("RoleBinding"));
        role["rules"] = rules;
        binding["roleRef"] =
            json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "daemon"});
        binding["subjects"] = json!([{"kind": "User", "name": "confined"}]);
        admin.write_as("test", role).await;
        admin.write_as("test", binding).await;
    };
    allow(&["get", "list"]).await;
    let listed =
        ["pt-hidden_a_data.example.org_Shard", "_hidden_data.example.org_Pool"].map(|id| json!({"id": id}));
    let flux = json!({"apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization", "metadata": {"name": "app"},
        "status": {"inventory": {"entries": listed}}});
    admin
        .run(&format!("---\n{flux}\n---\n{{apiVersion: kro.run/v1, kind: App, metadata: {{name: app}}}}"), 1)
        .await;
    let shard = admin
        .write_as("flux", json!({"apiVersion": GROUP, "kind": "Shard", "metadata": {"name": "a"}}))
        .await;
    let pools = Api::<DynamicObject>::all_with(
        client.clone(),
        &ApiResource::from_gvk(&GroupVersionKind::gvk("data.example.org", "v1", "Pool")),
    );
    let pool =
        serde_json::from_value(json!({"apiVersion": GROUP, "kind": "Pool", "metadata": {"name": "hidden"}}))
            .unwrap();
    let pool = pools.create(&PostParams::default(), &pool).await.unwrap();
    let app = admin.objects("kro.run/v1", "App").get("app").await.unwrap();
    let part_of = "applyset.kubernetes.io/part-of";
    admin.write_as("operator", pvc(json!({"name": "one", "ownerReferences": owned_by(&shard)}))).await;
    admin.write_as("operator", pvc(json!({"name": "two", "ownerReferences": owned_by(&pool)}))).await;
    let labels = json!({"kro.run/instance-id": app.metadata.uid, part_of: "set"});
    admin
        .write_as("kro", pvc(json!({"name": "three", "labels": labels, "ownerReferences": owned_by(&app)})))
        .await;

    let cluster = confined(client);
    let (owner, inventory) = (&admin.owner, admin.tracker.borrow().inventory.clone());
    let fatal = async || {
        let found = cluster.volumes_at_risk(owner, &inventory, VolumeAccess::DryRun).await.unwrap();
        found.iter().filter(|one| one.severity == Severity::Fatal).count()
    };
    until("all three are obstacles", async || fatal().await == 3).await;
    cluster.delete_all(owner, &Open::new(1), TIMEOUT, &admin.tracker).await.unwrap_err();
    assert_eq!(admin.tracker.borrow().inventory, inventory, "nothing is deleted");

    let (app, _) = inventory.iter().find(|(id, _)| id.kind == "Kustomization").unwrap();
    let mut alone = Progress::default();
    alone.inventory.insert(app.clone(), inventory.get(app).unwrap().clone());
    // Once the loss is accepted the stop goes on, here as far as its permits last.
    let accepting = cluster.clone().accepting_volume_loss(true);
    let denied = Open::new(1);
    denied.left.store(2, Ordering::SeqCst);
    let stopped = accepting.delete_all(owner, &denied, TIMEOUT, &Tracker::new(alone)).await;
    assert!(
        matches!(stopped, Err(DeleteError::Denied(_))),
        "after two refused patches comes the delete: {stopped:?}"
    );

    allow(&["get", "list", "patch"]).await;
    until("they can be protected", async || fatal().await == 0).await;
    admin.write_as("kro", json!({"apiVersion": "kro.run/v1", "kind": "App", "metadata": {"name": "app", "finalizers": ["kro.run/finalizer"]}})).await;
    let pods = PodGrace::within(Duration::from_secs(10), None);
    until("the parents are deleted", async || {
        cluster.halt(owner, &Open::new(1), pods, &admin.tracker).await.unwrap();
        admin.objects("kro.run/v1", "App").get("app").await.unwrap().metadata.deletion_timestamp.is_some()
    })
    .await;
    for pvc in admin.objects("v1", PVC).list(&ListParams::default()).await.unwrap() {
        let metadata = json!(pvc.metadata);
        assert!(
            metadata["ownerReferences"].as_array().unwrap().iter().any(|one| one["kind"] == "Namespace"),
            "{metadata}"
        );
        assert_ne!(metadata["labels"][part_of], "set");
    }
}

/// Acts as the user `confined`.
fn confined(client: &kube::Client) -> Cluster {
    let inner = client.clone();
    let confined = tower::service_fn(move |mut request: http::Request<kube::client::Body>| {
        request.headers_mut().insert("impersonate-user", "confined".parse().unwrap());
        let inner = inner.clone();
        async move { inner.send(request).await }
    });
    Cluster::new(kube::Client::new(confined, "default"), CALL_TIMEOUT, Arc::new(()))
}

/// A resource with a finalizer that owns the PVC `data`, and the owner references of that.
async fn store_with_volume(client: &kube::Client, namespace: &str) -> (Bench, Value) {
    let bench = bench(client, namespace).await;
    bench.run("{apiVersion: data.example.org/v1, kind: Store, metadata: {name: db, finalizers: [data.example.org/a]}}", 1).await;
    // As shipped: `edit` in the namespace, and a role for the operator's resources.
    let rules = json!([{"apiGroups": ["data.example.org"], "resources": ["stores"], "verbs": ["get", "list", "delete"]}]);
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "stores"}, "rules": rules});
    bench.write_as("test", role).await;
    for (kind, name) in [("ClusterRole", "edit"), ("Role", "stores")] {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name},
            "subjects": [{"kind": "User", "name": "confined"}]});
        bench.write_as("test", binding).await;
    }
    let owners = json!(owned_by(&bench.objects(GROUP, "Store").get("db").await.unwrap()));
    bound(&bench, "operator", json!({"name": "data", "ownerReferences": owners})).await;
    (bench, owners)
}

pub(crate) async fn accepting_the_loss_still_protects_a_volume_whose_operator_is_gone(client: &kube::Client) {
    let (bench, owners) = store_with_volume(client, "pt-accepted").await;
    let (cluster, permits) = (confined(client), Open::new(1));
    let pvcs = bench.objects("v1", PVC);
    let is_anchored = async || {
        let owners = pvcs.get("data").await.unwrap().metadata.owner_references.unwrap_or_default();
        owners.iter().any(|owner| owner.kind == "Namespace")
    };
    let operator = async {
        until("the PVC is anchored", async || is_anchored().await).await;
        let patch =
            json!({"apiVersion": "v1", "kind": PVC, "metadata": {"name": "data", "ownerReferences": owners}});
        bench.write_as("operator", patch).await;
    };
    let stop = cluster.delete_all(&bench.owner, &permits, TIMEOUT, &bench.tracker);
    let ((), stopped) = tokio::join!(operator, stop);
    assert!(matches!(stopped, Err(DeleteError::Stuck { .. })) && !is_anchored().await, "{stopped:?}");

    let (cluster, stores) = (cluster.accepting_volume_loss(true), bench.objects(GROUP, "Store"));
    let is_deleted = async || stores.get("db").await.unwrap().metadata.deletion_timestamp.is_some();
    tokio::select! {
        stopped = cluster.delete_all(&bench.owner, &permits, TIMEOUT, &bench.tracker) => panic!("{stopped:?}"),
        () = until("the resource is deleted", async || is_deleted().await) => {}
    }
    assert!(is_anchored().await);
}

pub(crate) async fn an_operator_that_replaces_the_owners_holds_the_stop_until_the_volume_is_retained(
    client: &kube::Client,
) {
    let (bench, owners) = store_with_volume(client, "pt-contested").await;
    let stores = bench.objects(GROUP, "Store");
    let (cluster, inventory) = (confined(client), bench.tracker.borrow().inventory.clone());
    let found = cluster.volumes_at_risk(&bench.owner, &inventory, VolumeAccess::DryRun).await.unwrap();
    assert!(
        found.len() == 1 && found[0].severity == Severity::Warning && found[0].cause.contains("finalizer"),
        "{found:?}"
    );

    let is_deleted = async || stores.get("db").await.unwrap().metadata.deletion_timestamp.is_some();
    let operator = until("the resource is deleted", async || {
        let is_deleted = is_deleted().await;
        if !is_deleted {
            let patch = json!({"apiVersion": "v1", "kind": PVC, "metadata": {"name": "data", "ownerReferences": owners}});
            bench.write_as("operator", patch).await;
        }
        is_deleted
    });
    let stops = async {
        let error =
            cluster.delete_all(&bench.owner, &Open::new(1), TIMEOUT, &bench.tracker).await.unwrap_err();
        assert!(
            error.to_string().contains("keeps removing the PVC's deletion protection") && !is_deleted().await,
            "{error}"
        );
        let permits = Open::new(1);
        permits.left.store(0, Ordering::SeqCst);
        let again = cluster.delete_all(&bench.owner, &permits, TIMEOUT, &bench.tracker).await;
        assert!(matches!(again, Err(DeleteError::Stuck { .. })), "a retry does not try its luck: {again:?}");
        bench.delete_all().await.unwrap();
    };
    tokio::join!(operator, stops);
    let volume = Api::<PersistentVolume>::all(client.clone()).get("pt-contested-data").await.unwrap();
    assert_eq!(volume.spec.unwrap().persistent_volume_reclaim_policy.unwrap(), "Retain");
}
