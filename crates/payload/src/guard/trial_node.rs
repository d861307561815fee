//! The nodes that trial pods run on.

use serde_json::{Value, json};

use crate::client::cluster::Cluster;
use crate::model::error::{ApiError, permitted};
use crate::model::json::{condition, items, text};
use crate::preflight::node_filter::{accepts, is_down};

/// A Linux node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrialNode {
    /// Its name.
    pub name: String,
    /// Its UID: another machine may get the same name.
    pub uid: String,
    /// Its kubelet can start a pod.
    pub is_ready: bool,
    /// Its name, labels and spec.
    object: Value,
}

impl TrialNode {
    /// Of a Node as the API server returns it.
    pub fn of(node: &Value) -> Self {
        let metadata = &node["metadata"];
        Self {
            name: text(&metadata["name"]).into(),
            uid: text(&metadata["uid"]).into(),
            is_ready: condition(node, "Ready") == Some("True") && !is_down(node),
            object: json!({"metadata": {"name": metadata["name"], "labels": metadata["labels"]}, "spec": node["spec"]}),
        }
    }

    /// All of a cluster; none without the permission to list them.
    pub async fn list(cluster: &Cluster) -> Result<Vec<Self>, ApiError> {
        let mut nodes = Vec::new();
        let visit = |node: Value| {
            if node["metadata"]["labels"]["kubernetes.io/os"] != "windows" {
                nodes.push(Self::of(&node));
            }
        };
        permitted(cluster.for_each("Node", "", visit).await)?;
        Ok(nodes)
    }

    /// Whether a pod with this spec may be scheduled here now.
    pub fn accepts(&self, spec: &Value) -> bool {
        self.is_ready && accepts(&self.object, spec)
    }

    /// The same, once the node is ready, uncordoned and free of pressure.
    pub fn may_accept(&self, spec: &Value) -> bool {
        let lasts = |taint: &&Value| !text(&taint["key"]).starts_with("node.kubernetes.io/");
        let taints = Vec::from_iter(items(&self.object["spec"]["taints"]).filter(lasts));
        accepts(&json!({"metadata": self.object["metadata"], "spec": {"taints": taints}}), spec)
    }
}
