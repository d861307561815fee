//! Reads the nodes, the pods that occupy them, and the signs of a node autoscaler.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1 as core;
use serde_json::{Value, json};

use super::demand::Demand;
use super::placement::{self, Node};
use crate::client::cluster::Cluster;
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
    pub(super) async fn check_nodes(&self, demands: &mut [Demand]) -> Result<Vec<Obstacle>, ApiError> {
        if demands.is_empty() {
            return Ok(Vec::new());
        }
        let nodes = match self.occupied_nodes(demands).await {
            Ok(nodes) => nodes,
            Err(error) => return Ok(vec![Obstacle::skipped(Check::Nodes, error)?]),
        };
        for demand in demands.iter_mut().filter(|demand| demand.is_daemon_set()) {
            demand.replicas = placement::eligible(&nodes, demand).len() as u64;
        }
        let mut found = placement::obstacles(&nodes, demands);
        if !found.is_empty() && self.has_autoscaler(&nodes).await? {
            for obstacle in &mut found {
                obstacle.severity = Severity::Warning;
                obstacle.remedy = "the node autoscaler has to add nodes first".into();
            }
        }
        Ok(found)
    }

    /// The capacity part of the check, as [`Cluster::would_run`] reports it.
    pub(crate) async fn capacity_hindrance(&self, demands: &[Demand]) -> Option<Hindrance> {
        let nodes = self.occupied_nodes(demands).await.ok()?;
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

    async fn occupied_nodes(&self, demands: &[Demand]) -> Result<Vec<Node>, ApiError> {
        let mut nodes = BTreeMap::new();
        self.for_each("Node", "", |mut node| {
            if let Some(status) = node.get_mut("status").and_then(Value::as_object_mut) {
                status.remove("images");
            }
            nodes.insert(text(&node["metadata"]["name"]).to_owned(), Node::new(node));
        })
        .await?;
        if nodes.len() > MAX_NODES || demands.iter().all(|demand| demand.requests.0.is_empty()) {
            return Ok(nodes.into_values().collect());
        }
        let priority = |spec: &Value| spec["priority"].as_i64().unwrap_or_default();
        let preempting = demands.iter().filter(|demand| demand.spec["preemptionPolicy"] != "Never");
        let preempts_below = preempting.map(|demand| priority(&demand.spec)).max().unwrap_or(i64::MIN);
        let mut occupy = |pod: Value| {
            let remains = !is_finished(&pod)
                && pod["metadata"]["deletionTimestamp"].is_null()
                && priority(&pod["spec"]) >= preempts_below;
            if let Some(node) = nodes.get_mut(text(&pod["spec"]["nodeName"])).filter(|_| remains) {
                node.occupy(&pod["spec"]);
            }
        };
        if permitted(self.for_each("Pod", "", &mut occupy).await)?.is_none() {
            let namespaces: BTreeSet<_> = demands.iter().map(|demand| &demand.of.namespace).collect();
            for namespace in namespaces {
                permitted(self.for_each("Pod", namespace, &mut occupy).await)?;
            }
        }
        Ok(nodes.into_values().collect())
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

fn is_autoscaled(node: &Value) -> bool {
    let marks = ["labels", "annotations"].into_iter().filter_map(|field| node["metadata"][field].as_object());
    marks.flatten().any(|(key, _)| {
        key.starts_with("karpenter.sh/") || key.starts_with("cluster-autoscaler.kubernetes.io/")
    }) || items(&node["spec"]["taints"]).any(|taint| text(&taint["key"]).ends_with("ClusterAutoscaler"))
}
