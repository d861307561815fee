//! The pods that pull a payload's images, and how far they are.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde_json::{Value, json};

use crate::client::cluster::{Cluster, concurrently};
use crate::model::error::{ApiError, permitted};
use crate::model::json::{hex_hash, items, text};
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::plan::references::{pull_secrets, running_pod_spec, service_account};

/// Names the MultiCluster of a pulling pod. The payload's own label would make it a part of the payload.
pub(super) const WARMS_LABEL: &str = "kube-vip.io/warms";
/// Holds [`Puller::hash`].
pub(super) const IMAGES_LABEL: &str = "kube-vip.io/images";
/// The `generateName` of these pods.
pub(super) const NAME_PREFIX: &str = "flagship-warms-";
/// Images per pod.
const MAX_IMAGES: usize = 64;
/// A kubelet's message ends up in a condition, beside others.
const MAX_MESSAGE_CHARS: usize = 200;

/// Images whose workloads have the same credentials and placement.
#[derive(Debug)]
pub(super) struct Puller {
    /// The fields of a pod spec that hold the credentials and the placement.
    pub(super) spec: Value,
    images: Vec<String>,
    /// Identifies all of the above.
    pub(super) hash: String,
}

impl Puller {
    fn new(spec: Value, images: Vec<String>) -> Self {
        Self { hash: hex_hash(&json!([spec, images])), spec, images }
    }

    /// A pull Secret of these images that a standby may lack because it is only applied at promotion.
    pub(super) fn secret_in(&self, plan: &Plan) -> Option<String> {
        let secrets = pull_secrets(&self.spec, &plan.owner().namespace);
        secrets.into_iter().find(|secret| plan.contains(secret)).map(|secret| secret.name)
    }

    /// The pod for one node. It bypasses the scheduler, so it neither preempts pods nor triggers an autoscaler.
    pub(super) fn pod(&self, node: &str, owner: &Owner, uid: &str) -> Value {
        let container = |(at, image): (usize, &String)| {
            json!({
                "name": format!("image-{at}"),
                "image": image,
                "imagePullPolicy": "IfNotPresent",
                "command": ["/flagship-only-pulls-this-image"],
                "resources": {"requests": {"cpu": "1m", "memory": "1Mi"}, "limits": {"cpu": "10m", "memory": "16Mi"}},
                // No runAsUser, which OpenShift would reject. The kubelet pulls a root image before it refuses to run it.
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
                    "runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            })
        };
        let mut spec = self.spec.clone();
        spec["nodeName"] = node.into();
        spec["restartPolicy"] = "Never".into();
        spec["automountServiceAccountToken"] = false.into();
        spec["terminationGracePeriodSeconds"] = 1.into();
        spec["containers"] = self.images.iter().enumerate().map(container).collect();
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "generateName": NAME_PREFIX,
                "namespace": owner.namespace,
                "labels": {WARMS_LABEL: owner.label(), IMAGES_LABEL: self.hash},
                "ownerReferences": [{"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "name": owner.name, "uid": uid}],
            },
            "spec": spec,
        })
    }
}

impl Cluster {
    /// Covers the workloads in the MultiCluster's namespace: only there can it own a pod.
    pub(super) async fn pullers(&self, plan: &Plan) -> Result<Vec<Puller>, ApiError> {
        let near = plan.objects().iter().filter(|object| object.id.namespace == plan.owner().namespace);
        let mut groups: BTreeMap<String, (Value, BTreeSet<String>)> = BTreeMap::new();
        for found in concurrently(near.map(|object| self.pull_spec(plan, object)).collect()).await {
            if let Some((spec, images)) = found? {
                groups.entry(spec.to_string()).or_insert((spec, BTreeSet::new())).1.extend(images);
            }
        }
        let mut pullers = Vec::new();
        for (spec, images) in groups.into_values() {
            let images = Vec::from_iter(images);
            pullers
                .extend(images.chunks(MAX_IMAGES).map(|images| Puller::new(spec.clone(), images.to_vec())));
        }
        Ok(pullers)
    }

    /// A workload's credentials and placement, and its images.
    async fn pull_spec(
        &self,
        plan: &Plan,
        object: &PlannedObject,
    ) -> Result<Option<(Value, Vec<String>)>, ApiError> {
        let (body, namespace) = (object.manifest(), &object.id.namespace);
        let Some(spec) = running_pod_spec(&object.id, &body) else { return Ok(None) };
        // Admission adds the selectors and tolerations of the namespace and the RuntimeClass.
        let admitted = permitted(self.try_pod(plan, object).await)?.flatten();
        let mut pull_spec = placement(admitted.as_ref().unwrap_or(spec));

        let mut account = service_account(spec, namespace);
        let mut secrets = pull_secrets(spec, namespace);
        if let Some(planned) = plan.objects().iter().find(|object| object.id == account) {
            if secrets.is_empty() {
                secrets = pull_secrets(&planned.manifest(), namespace);
            }
            // The payload's own account is only created at promotion, so the default one stands in.
            if permitted(self.exists(&account).await)? != Some(true) {
                account = ObjectId::new("", "ServiceAccount", namespace, "default");
            }
        }
        pull_spec["serviceAccountName"] = account.name.into();
        pull_spec["imagePullSecrets"] = secrets.iter().map(|secret| json!({"name": secret.name})).collect();

        let containers = items(&spec["containers"]).chain(items(&spec["initContainers"]));
        let pulled = containers.filter(|container| container["imagePullPolicy"] != "Never");
        let images = pulled.map(|container| text(&container["image"])).filter(|image| !image.is_empty());
        Ok(Some((pull_spec, images.map(str::to_owned).collect())))
    }
}

/// The fields that restrict a pod to certain nodes. Pod affinity depends on pods that do not run on a standby.
fn placement(spec: &Value) -> Value {
    const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
    let mut placement = json!({"nodeName": spec["nodeName"], "nodeSelector": spec["nodeSelector"], "tolerations": spec["tolerations"]});
    let required = &spec["affinity"]["nodeAffinity"][REQUIRED];
    if !required.is_null() {
        placement["affinity"] = json!({"nodeAffinity": {REQUIRED: required}});
    }
    placement
}

/// The state of a pulling pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Pull {
    UnderWay,
    /// An attempt failed with this error, and the kubelet tries again.
    Retrying(String),
    Done,
    /// The node rejected the pod, or an image cannot be pulled.
    Failed(String),
}

impl Pull {
    pub(super) fn of(pod: &Pod) -> Self {
        let Some(status) = &pod.status else { return Self::UnderWay };
        let named = pod.spec.as_ref().map_or(0, |spec| spec.containers.len());
        let containers = || status.container_statuses.iter().flatten();
        // A container that runs has its image, and so has one that could not be created or started: runtimes differ in when
        // they look for the command.
        let has_image = |container: &&ContainerStatus| {
            let after_pull = ["CreateContainerError", "CreateContainerConfigError", "RunContainerError"];
            !container.image_id.is_empty()
                || container.state.as_ref().is_some_and(|state| state.running.is_some())
                || error_of(container, &after_pull).is_some()
        };
        let error = |reasons: &[&str]| containers().find_map(|container| error_of(container, reasons));
        if containers().filter(has_image).count() == named {
            Self::Done
        } else if let Some(error) = error(&["ImagePullBackOff", "InvalidImageName"]) {
            Self::Failed(error)
        } else if matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) {
            let reason = status.reason.as_deref().unwrap_or("the pod ended early");
            Self::Failed(format!("images ({})", explained(reason, status.message.as_deref())))
        } else {
            let errors =
                ["ErrImagePull", "ImageInspectError", "RegistryUnavailable", "SignatureValidationFailed"];
            error(&errors).map_or(Self::UnderWay, Self::Retrying)
        }
    }
}

/// The container's image and error, if it waits for one of these reasons.
fn error_of(container: &ContainerStatus, reasons: &[&str]) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let reason = waiting.reason.as_deref().filter(|reason| reasons.contains(reason))?;
    Some(format!("{} ({})", container.image, explained(reason, waiting.message.as_deref())))
}

fn explained(reason: &str, message: Option<&str>) -> String {
    message.map_or_else(|| reason.into(), |message| format!("{reason}: {message:.MAX_MESSAGE_CHARS$}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(phase: &str, images: [&str; 2]) -> Pod {
        let status =
            |id: &str| json!({"name": "a", "image": "i", "imageID": id, "ready": false, "restartCount": 0});
        let containers = json!([{"name": "a", "image": "i"}, {"name": "b", "image": "j"}]);
        let value = json!({"spec": {"containers": containers}, "status": {"phase": phase,
            "containerStatuses": images.map(status)}});
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn a_node_is_warm_once_it_has_every_image() {
        let pull = |phase, images| Pull::of(&pod(phase, images));
        assert_eq!(pull("Pending", ["", ""]), Pull::UnderWay);
        assert_eq!(pull("Pending", ["sha256:1", ""]), Pull::UnderWay, "the second one is on its way");
        assert_eq!(pull("Pending", ["sha256:1", "sha256:2"]), Pull::Done);
        assert_eq!(pull("Failed", ["sha256:1", "sha256:2"]), Pull::Done, "as it has to end");
        assert!(matches!(pull("Failed", ["", ""]), Pull::Failed(_)), "the node rejected it");
        let waits = |reason: &str| {
            let mut pod = pod("Pending", ["", "sha256:2"]);
            let container = &mut pod.status.as_mut().unwrap().container_statuses.as_mut().unwrap()[0];
            container.state =
                serde_json::from_value(json!({"waiting": {"reason": reason, "message": "401"}})).unwrap();
            Pull::of(&pod)
        };
        assert_eq!(waits("ContainerCreating"), Pull::UnderWay);
        assert_eq!(waits("ErrImagePull"), Pull::Retrying("i (ErrImagePull: 401)".into()));
        assert_eq!(waits("ImagePullBackOff"), Pull::Failed("i (ImagePullBackOff: 401)".into()));
        assert_eq!(waits("CreateContainerError"), Pull::Done, "some runtimes look for the command first");
        assert_eq!(waits("CreateContainerConfigError"), Pull::Done, "the image would run as root");
    }

    #[test]
    fn the_pod_runs_nothing_and_passes_the_restricted_policy() {
        let puller = Puller::new(placement(&json!({})), vec!["a:1".into(), "b:2".into()]);
        let pod = puller.pod("n1", &Owner { namespace: "shop".into(), name: "newyork".into() }, "u-1");
        for container in pod["spec"]["containers"].as_array().unwrap() {
            assert_eq!(container["command"], json!(["/flagship-only-pulls-this-image"]));
            assert_eq!(container["securityContext"]["runAsNonRoot"], true);
            assert!(container["securityContext"]["runAsUser"].is_null(), "OpenShift assigns the user");
        }
        assert_eq!(pod["spec"]["automountServiceAccountToken"], false);
        assert!(pod["metadata"]["labels"].get("kube-vip.io/multicluster").is_none(), "it is no payload");
        assert!(serde_json::from_value::<Pod>(pod).is_ok());
    }
}
