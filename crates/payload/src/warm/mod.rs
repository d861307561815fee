//! Has the nodes of a cluster pull a payload's images before it comes: a failover does not wait for a registry then, and does
//! not need one. One pod for each node names all images with a command that none of them has. So each is pulled, and nothing
//! runs.

mod pod_quota;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::{ContainerStatus, Node, Pod};
use kube::Api;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::observer::Verb;
use crate::model::owner::Owner;
use crate::model::pod_template::{pod_template, runs_something};
use crate::plan::Plan;

/// On the pods that pull, with whose they are: not the payload's own label, as they are no part of it.
const WARMS_LABEL: &str = "kube-vip.io/warms";
/// Which images such a pod has pulled.
const IMAGES_LABEL: &str = "kube-vip.io/images";
/// Images that one pod may name.
const MAX_IMAGES: usize = 64;
/// Pods that pull at once: a registry serves all nodes.
const MAX_PULLING: usize = 5;
/// A node may remove what nobody uses when its disk fills up, so that it is asked again.
const LASTS: Duration = Duration::from_secs(6 * 3600);

/// A node that could not pull is left alone for so long.
const AFTER_FAILURE: Duration = Duration::from_secs(600);

/// An image that has not come by then does not come soon.
const MAX_PULL: Duration = Duration::from_secs(3600);

/// What this process knows of the nodes.
#[derive(Debug, Default)]
pub struct Warmth {
    /// Which images each was asked to pull, and until when it is left alone.
    rests: BTreeMap<String, (String, Instant)>,
    /// Which are pulling, and since when.
    pulling: BTreeMap<String, Instant>,
}

impl Warmth {
    /// Whether a node is left alone as far as these images go.
    fn has(&self, node: &str, images: &str) -> bool {
        self.rests.get(node).is_some_and(|(known, until)| known == images && Instant::now() < *until)
    }
}

/// The images of a payload, and what their pods need to pull them.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Images {
    images: BTreeSet<String>,
    secrets: BTreeSet<String>,
}

impl Images {
    fn of(plan: &Plan) -> Self {
        let (mut images, mut secrets) = (BTreeSet::new(), BTreeSet::new());
        let text = |value: &Value| value.as_str().filter(|text| !text.is_empty()).map(str::to_owned);
        // Secrets are read in the pod's own namespace.
        let near = plan.objects().iter().filter(|object| object.id.namespace == plan.owner().namespace);
        for object in near {
            let body = object.manifest();
            let Some(template) = pod_template(&object.id, &body).filter(|_| runs_something(&body)) else {
                continue;
            };
            let spec = &template["spec"];
            let each = |field: &str| spec[field].as_array().cloned().unwrap_or_default();
            let containers = each("containers").into_iter().chain(each("initContainers"));
            images.extend(containers.filter_map(|container| text(&container["image"])));
            secrets.extend(each("imagePullSecrets").iter().filter_map(|secret| text(&secret["name"])));
        }
        Self { images: images.into_iter().take(MAX_IMAGES).collect(), secrets }
    }

    fn hash(&self) -> String {
        let all = self.images.iter().cloned().collect::<Vec<_>>().join("\n");
        Sha256::digest(all).iter().take(4).map(|byte| format!("{byte:02x}")).collect()
    }

    /// The pod that has a node pull them. It ends by itself, and goes with the MultiCluster at the latest.
    fn pod(&self, node: &str, owner: &Owner, uid: &str) -> Value {
        let container = |(at, image): (usize, &String)| {
            json!({
                "name": format!("image-{at}"),
                "image": image,
                "imagePullPolicy": "IfNotPresent",
                "command": ["/flagship-only-pulls-this-image"],
                "resources": {"requests": {"cpu": "1m", "memory": "1Mi"}, "limits": {"cpu": "10m", "memory": "16Mi"}},
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]},
                    "runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
            })
        };
        json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "generateName": "flagship-warms-",
                "namespace": owner.namespace,
                "labels": {WARMS_LABEL: owner.label(), IMAGES_LABEL: self.hash()},
                "ownerReferences": [{"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "name": owner.name, "uid": uid}],
            },
            "spec": {
                "nodeName": node,
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "terminationGracePeriodSeconds": 1,
                "tolerations": [{"operator": "Exists", "effect": "NoSchedule"}],
                "imagePullSecrets": self.secrets.iter().map(|name| json!({"name": name})).collect::<Vec<_>>(),
                "containers": self.images.iter().enumerate().map(container).collect::<Vec<_>>(),
            },
        })
    }
}

/// How far a node is that pulls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pull {
    UnderWay,
    Done,
    /// The node did not take the pod, or an image cannot be had.
    Failed,
}

impl Pull {
    fn of(pod: &Pod) -> Self {
        let Some(status) = &pod.status else { return Self::UnderWay };
        let named = pod.spec.as_ref().map_or(0, |spec| spec.containers.len());
        let containers = || status.container_statuses.iter().flatten();
        fn waits_for(container: &ContainerStatus) -> Option<&str> {
            container.state.as_ref()?.waiting.as_ref()?.reason.as_deref()
        }
        // What runs has its image, whatever it says of it. So has what only could not be made or started: runtimes differ in
        // when they look for the command.
        let got_past_it = |container: &ContainerStatus| {
            let runs = container.state.as_ref().is_some_and(|state| state.running.is_some());
            let after = ["CreateContainerError", "CreateContainerConfigError", "RunContainerError"];
            runs || waits_for(container).is_some_and(|reason| after.contains(&reason))
        };
        let has_image =
            |container: &&ContainerStatus| !container.image_id.is_empty() || got_past_it(container);
        let cannot = |container: &ContainerStatus| {
            matches!(waits_for(container), Some("ImagePullBackOff" | "InvalidImageName"))
        };
        if containers().filter(has_image).count() == named {
            Self::Done
        } else if matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) || containers().any(cannot)
        {
            Self::Failed
        } else {
            Self::UnderWay
        }
    }
}

impl Cluster {
    /// One round: removes the pods whose work is done, and has the next nodes pull. `plan`: the payload whose images are
    /// wanted; `None`: none are. Returns whether a node is pulling.
    ///
    /// # Errors
    /// The API server refused something, or did not answer.
    pub async fn keep_warm(
        &self,
        owner: &Owner,
        uid: &str,
        plan: Option<&Plan>,
        warmth: &mut Warmth,
    ) -> Result<bool, ApiError> {
        // Where the MultiCluster is not, its pods would be collected as they come.
        if !self.has_owners {
            return Ok(false);
        }
        let pods: Api<Pod> = self.typed(&owner.namespace);
        let images = plan.map(Images::of).filter(|images| !images.images.is_empty());
        let hash = images.as_ref().map(Images::hash).unwrap_or_default();
        let selector = ListParams::default().labels(&format!("{WARMS_LABEL}={}", owner.label()));
        let there = self.ask(Verb::List, "pods that pull images", || pods.list(&selector)).await?.items;
        let mut pulling = BTreeSet::new();
        for pod in there.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
            let pulls = pod.metadata.labels.as_ref().and_then(|labels| labels.get(IMAGES_LABEL));
            let since = *warmth.pulling.entry(node.clone()).or_insert_with(Instant::now);
            let rests = match Pull::of(&pod) {
                // Others are wanted by now, or none.
                _ if pulls != Some(&hash) => None,
                Pull::Done => Some(LASTS),
                Pull::UnderWay if since.elapsed() < MAX_PULL => {
                    pulling.insert(node);
                    continue;
                }
                Pull::UnderWay | Pull::Failed => Some(AFTER_FAILURE),
            };
            self.remove(&pods, pod).await?;
            warmth.pulling.remove(&node);
            if let Some(time) = rests {
                warmth.rests.insert(node, (hash.clone(), Instant::now() + time));
            }
        }
        if let (Some(images), Some(plan)) = (images, plan) {
            let nodes = self.nodes_that_take_pods().await?;
            let all = nodes.len() as u64;
            let is_cold = |node: &String| !pulling.contains(node) && !warmth.has(node, &hash);
            let cold: Vec<String> = nodes.into_iter().filter(is_cold).collect();
            let room = if cold.is_empty() { None } else { self.spare_pods(plan, all).await? };
            let spare = room.map_or(MAX_PULLING, |room| usize::try_from(room).unwrap_or(MAX_PULLING));
            for node in cold.into_iter().take(spare.min(MAX_PULLING.saturating_sub(pulling.len()))) {
                let Ok(pod) = serde_json::from_value(images.pod(&node, owner, uid)) else { break };
                let params = PostParams::default();
                let request = pods.create(&params, &pod);
                self.call(Verb::Apply, format!("a pod that pulls images on {node}"), request).await?;
                warmth.pulling.insert(node.clone(), Instant::now());
                pulling.insert(node);
            }
        }
        Ok(!pulling.is_empty())
    }

    async fn nodes_that_take_pods(&self) -> Result<Vec<String>, ApiError> {
        let is_ready = |node: &Node| {
            let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
            conditions.any(|one| one.type_ == "Ready" && one.status == "True")
        };
        let nodes = self.schedulable_nodes().await?;
        Ok(nodes.into_iter().filter(is_ready).filter_map(|node| node.metadata.name).collect())
    }

    async fn remove(&self, pods: &Api<Pod>, pod: Pod) -> Result<(), ApiError> {
        let (name, uid) = (pod.metadata.name.unwrap_or_default(), pod.metadata.uid);
        let params = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
        match self.call(Verb::Delete, format!("Pod {name}"), pods.delete(&name, &params)).await {
            Err(error) if !matches!(error.code(), 404 | 409) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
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
        assert_eq!(pull("Failed", ["", ""]), Pull::Failed, "the node did not take it");
        let waits = |reason: &str| {
            let mut pod = pod("Pending", ["", "sha256:2"]);
            let container = &mut pod.status.as_mut().unwrap().container_statuses.as_mut().unwrap()[0];
            container.state = serde_json::from_value(json!({"waiting": {"reason": reason}})).unwrap();
            Pull::of(&pod)
        };
        assert_eq!(waits("ContainerCreating"), Pull::UnderWay);
        assert_eq!(waits("ImagePullBackOff"), Pull::Failed);
        assert_eq!(
            waits("CreateContainerError"),
            Pull::Done,
            "some runtimes look for the command before they start it"
        );
    }

    #[test]
    fn nothing_of_an_image_runs_and_its_pod_may_be_made_under_the_strictest_policy() {
        let images =
            Images { images: ["a:1", "b:2"].map(String::from).into(), secrets: ["pull".to_owned()].into() };
        let owner = Owner { namespace: "shop".into(), name: "newyork".into() };
        let pod = images.pod("n1", &owner, "u-1");
        for container in pod["spec"]["containers"].as_array().unwrap() {
            assert_eq!(container["command"], json!(["/flagship-only-pulls-this-image"]));
            assert_eq!(container["securityContext"]["runAsNonRoot"], true);
        }
        assert_eq!(
            (&pod["spec"]["nodeName"], &pod["spec"]["imagePullSecrets"][0]["name"]),
            (&json!("n1"), &json!("pull"))
        );
        assert!(pod["metadata"]["labels"].get("kube-vip.io/multicluster").is_none(), "it is no payload");
        assert!(serde_json::from_value::<Pod>(pod).is_ok());
    }
}
