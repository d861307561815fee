//! Reads the nodes, the pods that occupy them, and the signs of a node autoscaler.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1 as core;
use kube::api::ListParams;
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use super::demand::Demand;
use super::placement::{self, Node};
use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::json::{condition, is_finished, items, text};
use crate::model::object::GroupKind;
use crate::model::observer::Verb;
use crate::preflight::hindrance::Hindrance;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// Objects per page: a large cluster has thousands of pods.
const PAGE: u32 = 250;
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

    /// Lists a kind of the core group page by page; an empty namespace means all.
    pub(super) async fn for_each(
        &self,
        kind: &str,
        namespace: &str,
        mut visit: impl FnMut(Value),
    ) -> Result<(), ApiError> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind));
        let api = self.api(&resource, namespace);
        let mut params = ListParams::default().limit(PAGE);
        loop {
            let page = self.ask(Verb::List, &resource.plural, || api.list(&params)).await?;
            for mut object in page.items {
                object.metadata.managed_fields = None;
                visit(serde_json::to_value(object).unwrap_or_default());
            }
            match page.metadata.continue_.filter(|next| !next.is_empty()) {
                Some(next) => params = params.continue_token(&next),
                None => return Ok(()),
            }
        }
    }
}

/// `None` for a read that was refused for good.
pub(crate) fn permitted<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Err(error) if error.is_transient() => Err(error),
        other => Ok(other.ok()),
    }
}

fn is_autoscaled(node: &Value) -> bool {
    let marks = ["labels", "annotations"].into_iter().filter_map(|field| node["metadata"][field].as_object());
    marks.flatten().any(|(key, _)| {
        key.starts_with("karpenter.sh/") || key.starts_with("cluster-autoscaler.kubernetes.io/")
    }) || items(&node["spec"]["taints"]).any(|taint| text(&taint["key"]).ends_with("ClusterAutoscaler"))
}
