//! A server-side dry run of the daemon's pod. The API server accepts a Deployment whose pods admission control will reject.

use kube::api::{DynamicObject, PostParams};
use kube::core::Status;
use serde_json::{Value, json};

use crate::check::report::{Finding, Topic};
use crate::cluster::{Cluster, ClusterError};
use crate::hints::as_text;
use crate::install::objects::{Named, kind};
use crate::install::{DAEMON, SYSTEM, deployment};

/// Stands in for the daemon's namespace before the first installation. Cluster-wide policies apply there too.
const STAND_IN: &str = "default";
/// The uid of the pod's owner, which does not exist.
const NO_UID: &str = "00000000-0000-0000-0000-000000000000";

pub(super) async fn admission(cluster: &Cluster, manifests: &[Value]) -> Result<Finding, ClusterError> {
    let manifest = manifests.iter().find(|manifest| Named::of_manifest(manifest) == deployment());
    let mut pod = trial_pod(&manifest.unwrap_or(&Value::Null)["spec"]["template"]);
    let has_namespace = Named::new(kind("v1", "Namespace"), "", SYSTEM).get(cluster).await?.is_some();
    let namespace = if has_namespace { SYSTEM } else { STAND_IN };

    // Admission stops at a reference to an object that the installation has yet to create.
    let mut left_out = Vec::new();
    for (field, kind, namespace) in [
        ("serviceAccountName", kind("v1", "ServiceAccount"), SYSTEM),
        ("priorityClassName", kind("scheduling.k8s.io/v1", "PriorityClass"), ""),
    ] {
        let Some(name) = pod.data["spec"][field].as_str() else { continue };
        let object = Named::new(kind, namespace, name);
        if object.get(cluster).await?.is_none() {
            pod.data["spec"][field] = Value::Null;
            left_out.push(object.kind.kind);
        }
    }

    let api = Named::new(kind("v1", "Pod"), namespace, "").api(cluster);
    let params = PostParams { dry_run: true, ..PostParams::default() };
    let dry_run = async {
        match api.create(&params, &pod).await {
            Err(kube::Error::Api(status)) if is_rejection(&status) => Ok(Some(as_text(&status.message))),
            answer => answer.map(|_| None),
        }
    };
    let untested = format!("the daemon's pod was not tested in namespace {SYSTEM}, which does not exist yet");
    let remedy = "exempt the daemon from that policy, or adapt the pod with the Helm chart's values (docs/platforms.md)";
    Ok(match (cluster.call(dry_run).await?, has_namespace) {
        (None, true) if left_out.is_empty() => {
            Finding::ok(Topic::Objects, "the daemon's pod passed a dry run")
        }
        (None, true) => Finding::ok(
            Topic::Objects,
            format!(
                "the daemon's pod passed a dry run without its {} (not installed yet)",
                left_out.join(" and ")
            ),
        ),
        (None, false) => {
            Finding::ok(Topic::Objects, format!("{untested}; it passed a dry run in {STAND_IN}"))
        }
        // The running replicas count against the quota, so only a rollout is affected.
        (Some(cause), true)
            if cause.contains("exceeded quota") && deployment().get(cluster).await?.is_some() =>
        {
            Finding::warn(
                Topic::Objects,
                format!("an upgrade needs one more daemon pod, which would be rejected: {cause}"),
                format!("raise the ResourceQuota in namespace {SYSTEM}"),
            )
        }
        (Some(cause), true) => Finding::fail(
            Topic::Objects,
            format!("admission control rejects the daemon's pod: {cause}"),
            remedy,
        ),
        (Some(cause), false) => Finding::warn(
            Topic::Objects,
            format!("{untested}; admission control rejects it in {STAND_IN}: {cause}"),
            format!("create the namespace and check again: {} create namespace {SYSTEM}", cluster.kubectl),
        ),
    })
}

/// The pod as its ReplicaSet would create it.
fn trial_pod(template: &Value) -> DynamicObject {
    let mut pod = DynamicObject::new(&format!("{DAEMON}-dry-run"), &kind("v1", "Pod"));
    let texts = |field| serde_json::from_value(template["metadata"][field].clone()).ok();
    (pod.metadata.labels, pod.metadata.annotations) = (texts("labels"), texts("annotations"));
    // Otherwise OpenShift would admit the pod under any constraint that the administrator running this check may use.
    let annotations = pod.metadata.annotations.get_or_insert_default();
    annotations.insert("openshift.io/required-scc".into(), "restricted-v2".into());
    // Some policies reject pods without a controller.
    let owner = json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": DAEMON, "uid": NO_UID, "controller": true}]);
    pod.metadata.owner_references = serde_json::from_value(owner).ok();
    pod.data(json!({"spec": template["spec"]}))
}

/// Whether an error is about the pod, rather than about the caller's permissions or the dry run itself.
fn is_rejection(status: &Status) -> bool {
    let unrelated =
        ["cannot create resource", "does not support dry run", "error looking up service account"];
    matches!(status.code, 400 | 403 | 422) && !unrelated.iter().any(|text| status.message.contains(text))
}
