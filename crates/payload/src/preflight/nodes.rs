//! Reads the nodes, the pods that occupy them, and the signs of a node autoscaler.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::Destination;
use k8s_openapi::api::core::v1 as core;
use serde_json::{Value, json};

use super::capacity::{CapacityShare, MAX_AGE, PATIENCE, Picture, PlacedPod};
use super::demand::{Demand, Resources};
use super::placement::{self, Node};
use crate::client::cluster::Cluster;
use crate::client::queue::Urgency;
use crate::model::error::{ApiError, permitted};
use crate::model::json::{condition, is_finished, items, text};
use crate::model::object::GroupKind;
use crate::preflight::hindrance::Hindrance;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// With more nodes, listing every pod takes longer than a preflight may, so the nodes count as empty.
const MAX_NODES: usize = 500;
/// The ConfigMap in kube-system that Cluster Autoscaler maintains.
const AUTOSCALER_STATUS: &str = "cluster-autoscaler-status";

impl Cluster {
    /// Checks that nodes would take these pods, and sets the replicas of DaemonSets to their number of nodes.
    pub(super) async fn check_nodes(
        &self,
        demands: &mut [Demand],
        share: Option<&CapacityShare>,
    ) -> Result<Vec<Obstacle>, ApiError> {
        let others = share.map(|share| share.announce(demands)).unwrap_or_default();
        if demands.is_empty() {
            return Ok(Vec::new());
        }
        let is_periodic = Urgency::current() == Some(Urgency::Trial) && !others.is_empty();
        let mut age = if is_periodic { MAX_AGE } else { Duration::ZERO };
        // What the daemon may list, a tenant's ServiceAccount may not.
        let picture =
            share.map(|share| &*share.picture).filter(|_| *self.destination() == Destination::default());
        let (nodes, mut found) = loop {
            let nodes = match self.occupied_nodes(demands, picture, age).await {
                Ok(nodes) => nodes,
                Err(error) => return Ok(vec![Obstacle::skipped(Check::Nodes, error)?]),
            };
            let found = placement::obstacles(&nodes, demands);
            // An old picture is no reason to call a standby unfit.
            if found.is_empty() || std::mem::take(&mut age).is_zero() {
                break (nodes, found);
            }
        };
        for demand in demands.iter_mut().filter(|demand| demand.is_daemon_set()) {
            demand.replicas = placement::eligible(&nodes, demand).len() as u64;
        }
        let all = others.iter().flat_map(|demands| demands.iter()).chain(demands.iter());
        if found.is_empty() && !others.is_empty() && placement::lacks_capacity(&nodes, all).is_some() {
            let cause = "the nodes have capacity for this payload, but not for all standby payloads in \
                 this cluster if they fail over to it at the same time";
            found.push(
                Obstacle::new(
                    Check::SharedCapacity,
                    cause.into(),
                    "add nodes or lower the resource requests",
                )
                .at_most(Severity::Warning),
            );
        }
        if !found.is_empty() && self.has_autoscaler(&nodes).await? {
            for obstacle in &mut found {
                obstacle.severity = Severity::Warning;
                obstacle.remedy = "the pods would wait until the node autoscaler adds nodes".into();
            }
        }
        Ok(found)
    }

    /// The capacity part of the check, as [`Cluster::would_run`] reports it.
    pub(crate) async fn capacity_hindrance(&self, demands: &[Demand]) -> Option<Hindrance> {
        let nodes = self.occupied_nodes(demands, None, Duration::ZERO).await.ok()?;
        let (demand, _) = placement::lacks_capacity(&nodes, demands)?;
        Some(Hindrance::NoRoom { of: demand.of.clone(), asks: demand.describe_requests() })
    }

    /// The metadata and specs of the nodes that are ready.
    pub(crate) async fn ready_nodes(&self) -> Result<Vec<Value>, ApiError> {
        let mut nodes = Vec::new();
        self.for_each("Node", "", |node| {
            if condition(&node, "Ready") == Some("True") {
                nodes.push(json!({"metadata": node["metadata"], "spec": node["spec"]}));
            }
        })
        .await?;
        Ok(nodes)
    }

    async fn occupied_nodes(
        &self,
        demands: &[Demand],
        shared: Option<&Picture>,
        age: Duration,
    ) -> Result<Vec<Node>, ApiError> {
        let own = Picture::default();
        let picture = shared.unwrap_or(&own);
        let listed = picture.nodes.get(age, PATIENCE, Box::pin(self.list_nodes())).await?;
        let named =
            |node: &Arc<Value>| (text(&node["metadata"]["name"]).to_owned(), Node::new(Arc::clone(node)));
        let mut nodes: BTreeMap<_, _> = listed.iter().map(named).collect();
        if nodes.len() > MAX_NODES || demands.iter().all(|demand| demand.requests.0.is_empty()) {
            return Ok(nodes.into_values().collect());
        }
        let preempting = demands.iter().filter(|demand| demand.spec["preemptionPolicy"] != "Never");
        let preempts_below = preempting.map(|demand| priority(&demand.spec)).max().unwrap_or(i64::MIN);
        let mut occupy = |pods: &[PlacedPod]| {
            for pod in pods.iter().filter(|pod| pod.priority >= preempts_below) {
                if let Some(node) = nodes.get_mut(&pod.node) {
                    node.occupy(&pod.requests);
                }
            }
        };
        if let Some(pods) = permitted(picture.pods.get(age, PATIENCE, Box::pin(self.placed_pods(""))).await)?
        {
            occupy(&pods);
        } else {
            let namespaces: BTreeSet<_> = demands.iter().map(|demand| &demand.of.namespace).collect();
            for namespace in namespaces {
                occupy(&permitted(self.placed_pods(namespace).await)?.unwrap_or_default());
            }
        }
        Ok(nodes.into_values().collect())
    }

    async fn list_nodes(&self) -> Result<Vec<Arc<Value>>, ApiError> {
        let mut nodes = Vec::new();
        self.for_each("Node", "", |mut node| {
            for (part, bulk) in [("status", "images"), ("metadata", "managedFields")] {
                node.get_mut(part).and_then(Value::as_object_mut).map(|part| part.remove(bulk));
            }
            nodes.push(Arc::new(node));
        })
        .await?;
        Ok(nodes)
    }

    async fn placed_pods(&self, namespace: &str) -> Result<Vec<PlacedPod>, ApiError> {
        let mut pods = Vec::new();
        self.for_each("Pod", namespace, |pod| {
            let spec = &pod["spec"];
            if !is_finished(&pod) && pod["metadata"]["deletionTimestamp"].is_null() {
                let (node, requests) =
                    (text(&spec["nodeName"]).to_owned(), Resources::of_pod(spec, "requests"));
                pods.push(PlacedPod { node, priority: priority(spec), requests });
            }
        })
        .await?;
        Ok(pods)
    }

    async fn has_autoscaler(&self, nodes: &[Node]) -> Result<bool, ApiError> {
        let node_pool = GroupKind { group: "karpenter.sh".into(), kind: "NodePool".into() };
        if nodes.iter().any(|node| is_autoscaled(&node.object))
            || self.catalog().await?.preferred(&node_pool).is_some()
        {
            return Ok(true);
        }
        let maps = self.typed::<core::ConfigMap>("kube-system");
        let status = self.find(AUTOSCALER_STATUS, || maps.get_metadata_opt(AUTOSCALER_STATUS)).await;
        Ok(permitted(status)?.flatten().is_some())
    }
}

fn priority(pod_spec: &Value) -> i64 {
    pod_spec["priority"].as_i64().unwrap_or_default()
}

fn is_autoscaled(node: &Value) -> bool {
    let marks = ["labels", "annotations"].into_iter().filter_map(|field| node["metadata"][field].as_object());
    marks.flatten().any(|(key, _)| {
        key.starts_with("karpenter.sh/") || key.starts_with("cluster-autoscaler.kubernetes.io/")
    }) || items(&node["spec"]["taints"]).any(|taint| text(&taint["key"]).ends_with("ClusterAutoscaler"))
}
