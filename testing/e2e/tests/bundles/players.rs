//! Who is missing in clusters without containers: a provisioner of volumes and load balancers, an application that generates
//! its key, and the operator of the bundle `operator`, which lives as long as a pod of its Deployment.

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, Pod};
use kube::api::{Api, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::look::{self, Kind};

/// How often they look: each look is a small list.
const LOOK: Duration = Duration::from_millis(250);
/// The class of claims that name none.
const CLASS: &str = "standard";
const FINALIZER: &str = "broker.example.org/drain";
const OPERATOR: &str = "queue-operator";

/// On a Secret: the key that its application generates.
pub(crate) const GENERATE: &str = "example.org/generate";

/// Lets them play in a cluster until the set is dropped.
pub(crate) fn play(tasks: &mut JoinSet<()>, client: &Client) {
    let (volumes, queues, others) = (client.clone(), client.clone(), client.clone());
    tasks.spawn(async move {
        loop {
            let _ = generate(&others).await;
            tokio::time::sleep(LOOK * 2).await;
        }
    });
    tasks.spawn(async move {
        loop {
            // An API server that is busy is asked again.
            let _ = provision(&volumes).await;
            tokio::time::sleep(LOOK).await;
        }
    });
    tasks.spawn(async move {
        loop {
            let _ = operate(&queues).await;
            tokio::time::sleep(LOOK).await;
        }
    });
}

/// What claims without a class get, as in most clusters.
pub(crate) fn storage_class() -> Value {
    json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": CLASS, "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        "provisioner": "example.org/by-hand",
    })
}

/// Makes a volume for each claim that waits for one, which goes with the claim, as provisioners do.
async fn provision(client: &Client) -> Result<()> {
    let claims: Api<PersistentVolumeClaim> = Api::all(client.clone());
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    for claim in claims.list(&ListParams::default()).await? {
        let waits = |spec: &&PersistentVolumeClaimSpec| {
            spec.volume_name.is_none() && spec.storage_class_name.as_deref() == Some(CLASS)
        };
        let Some(spec) = claim.spec.as_ref().filter(waits) else { continue };
        let uid = claim.uid().unwrap_or_default();
        let volume = json!({
            "metadata": {"name": format!("pvc-{uid}")},
            "spec": {
                "storageClassName": CLASS,
                "capacity": spec.resources.as_ref().and_then(|resources| resources.requests.clone()),
                "accessModes": spec.access_modes,
                "persistentVolumeReclaimPolicy": "Delete",
                "hostPath": {"path": format!("/srv/{uid}")},
                "claimRef": {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "uid": uid,
                    "namespace": claim.namespace(), "name": claim.name_any()},
            }
        });
        // It may be there already, and not be bound yet.
        let _ = volumes.create(&PostParams::default(), &serde_json::from_value(volume)?).await;
    }
    Ok(())
}

/// Gives each load balancer an address and each marked Secret its key. Both differ once the object is recreated.
async fn generate(client: &Client) -> Result<()> {
    let params = PatchParams { field_manager: Some("generator".to_owned()), ..PatchParams::default() };
    for kind in ["Service", "Secret"] {
        for (id, object) in look::list(client, &Kind::new("v1", kind), "").await? {
            let (api, uid) = (look::api(client, &id.kind, &id.namespace), &object["metadata"]["uid"]);
            if object["spec"]["type"] == "LoadBalancer"
                && object["status"]["loadBalancer"]["ingress"].is_null()
            {
                let status = json!({"status": {"loadBalancer": {"ingress": [{"hostname": uid}]}}});
                api.patch_status(&id.name, &params, &Patch::Merge(status)).await?;
            }
            if let Some(key) =
                object["metadata"]["annotations"][GENERATE].as_str().filter(|_| object["data"].is_null())
            {
                api.patch(&id.name, &params, &Patch::Merge(json!({"stringData": {key: uid}}))).await?;
            }
        }
    }
    Ok(())
}

/// Gives each Queue a finalizer and a PVC that it owns, and releases one that is being deleted.
async fn operate(client: &Client) -> Result<()> {
    let queues = look::list(client, &Kind::new("broker.example.org/v1", "Queue"), "").await?;
    if queues.is_empty() || !operator_runs(client).await? {
        return Ok(());
    }
    for (id, queue) in queues {
        let metadata = &queue["metadata"];
        let finalizers: &[Value] = metadata["finalizers"].as_array().map_or(&[], Vec::as_slice);
        let (held, going) =
            (finalizers.contains(&json!(FINALIZER)), metadata["deletionTimestamp"].is_string());
        if !going {
            let owner = json!({"apiVersion": id.kind.api_version, "kind": "Queue", "name": id.name, "uid": metadata["uid"], "controller": true});
            let pvc = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": id.name, "ownerReferences": [owner]},
                "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
            let pvcs = Api::<PersistentVolumeClaim>::namespaced(client.clone(), &id.namespace);
            pvcs.patch(&id.name, &PatchParams::apply(OPERATOR), &Patch::Apply(pvc)).await?;
        }
        if held != going {
            continue;
        }
        let mut left: Vec<Value> = finalizers.iter().filter(|one| **one != FINALIZER).cloned().collect();
        left.extend((!going).then(|| json!(FINALIZER)));
        let patch = json!({"metadata": {"finalizers": left, "resourceVersion": metadata["resourceVersion"]}});
        let params = PatchParams { field_manager: Some(OPERATOR.to_owned()), ..PatchParams::default() };
        let api = look::api(client, &id.kind, &id.namespace);
        api.patch(&id.name, &params, &Patch::Merge(patch)).await?;
    }
    Ok(())
}

/// Whether a pod of the operator is there that nobody has told to end.
pub(crate) async fn operator_runs(client: &Client) -> Result<bool> {
    let pods: Api<Pod> = Api::all(client.clone());
    let its = ListParams::default().labels(&format!("app.kubernetes.io/name={OPERATOR}"));
    let runs = |pod: &Pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        pod.metadata.deletion_timestamp.is_none() && phase == Some("Running")
    };
    Ok(pods.list(&its).await?.iter().any(runs))
}
