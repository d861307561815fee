//! Payloads made with `kubectl get -o yaml`, here from objects of the test's own cluster.

use flagship_k8s_api::{FIELD_MANAGER, MULTICLUSTER_LABEL, ObjectState};
use flagship_payload::{Entry, ObjectId};
use kube::api::{DynamicObject, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::bench::{Bench, until};

const APPLICATION: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: web}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: report}
spec: {suspend: true, template: {spec: {restartPolicy: Never, containers: [{name: report, image: report}]}}}
";

const KINDS: [(&str, &str); 6] = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    ("v1", "Pod"),
    ("v1", "Service"),
    ("batch/v1", "Job"),
    ("discovery.k8s.io/v1", "EndpointSlice"),
];

/// What `kubectl get all -o json` prints.
async fn export(bench: &Bench) -> Vec<Value> {
    let mut all = Vec::new();
    for (api_version, kind) in KINDS {
        for object in bench.objects(api_version, kind).list(&ListParams::default()).await.unwrap() {
            let mut object = json!(object);
            (object["apiVersion"], object["kind"]) = (api_version.into(), kind.into());
            object["metadata"].as_object_mut().unwrap().remove("managedFields");
            all.push(object);
        }
    }
    all
}

async fn running(client: &kube::Client, namespace: &str) -> (Bench, Vec<Value>) {
    let bench = Bench::new(client, namespace).await;
    bench.run(APPLICATION, 1).await;
    until("the controllers have created their objects", async || {
        let all = export(&bench).await;
        all.len() == KINDS.len()
            && all[0]["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "1"
    })
    .await;
    let all = export(&bench).await;
    (bench, all)
}

fn list(items: &[Value]) -> String {
    json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string()
}

/// The other namespace stands in for another cluster: the UIDs differ, and the cluster IP is taken.
pub(crate) async fn an_export_runs_elsewhere(client: &kube::Client) {
    let (source, mut exported) = running(client, "pt-export-from").await;
    exported.iter_mut().for_each(|object| object["metadata"]["namespace"] = "pt-export-to".into());
    exported[0]["metadata"]["annotations"]["deployment.kubernetes.io/revision"] = "7".into();
    let target = Bench::new(client, "pt-export-to").await;
    assert_eq!(target.run(&list(&exported), 1).await, (3, 0, 0));
    until("the Deployment has its first revision", async || {
        export(&target).await[0]["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "1"
    })
    .await;
    assert_eq!(target.run(&list(&exported), 1).await, (0, 0, 3), "no drift to correct");
    source.delete_all().await.unwrap();
    target.delete_all().await.unwrap();
}

pub(crate) async fn an_upgrade_keeps_what_was_applied_from_an_export(client: &kube::Client) {
    let (bench, exported) = running(client, "pt-export-upgrade").await;
    // Earlier releases applied every object of an export, with all fields.
    for object in &exported {
        let (api_version, kind) = (object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
        let mut body: DynamicObject = serde_json::from_value(object.clone()).unwrap();
        (body.metadata.resource_version, body.metadata.creation_timestamp) = (None, None);
        body.metadata.labels.get_or_insert_default().insert(MULTICLUSTER_LABEL.into(), bench.owner.label());
        let (name, params) = (body.metadata.name.clone().unwrap(), PatchParams::apply(FIELD_MANAGER).force());
        let live =
            bench.objects(api_version, kind).patch(&name, &params, &Patch::Apply(&body)).await.unwrap();
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let id = ObjectId {
            group: group.into(),
            kind: kind.into(),
            namespace: bench.owner.namespace.clone(),
            name,
        };
        let (uid, generation) = (live.metadata.uid.unwrap(), live.metadata.generation.unwrap_or_default());
        let entry = Entry { version: version.into(), uid, generation, state: ObjectState::Applied };
        bench.tracker.send_modify(|progress| progress.inventory.insert(id, entry));
    }
    bench.run(&list(&exported), 1).await;
    let identity = |object: &Value| {
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        json!([metadata["uid"], metadata["deletionTimestamp"], spec["clusterIP"], spec["selector"]])
    };
    let after = export(&bench).await;
    assert_eq!(
        after.iter().map(identity).collect::<Vec<_>>(),
        exported.iter().map(identity).collect::<Vec<_>>()
    );
    assert_eq!(bench.tracker.borrow().inventory.len(), 3, "the controllers' objects are left to them");
    bench.delete_all().await.unwrap();
    assert_eq!(bench.pods().await, 0);
}
