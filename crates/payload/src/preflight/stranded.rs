//! Pods of the payload on unreachable nodes. Only the kubelet confirms that a pod has ended, so a stop would delete the
//! healthy pods and then wait for these.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::node_filter::{has_taint, is_down};
use crate::client::cluster::Cluster;
use crate::inventory::entries::Inventory;
use crate::model::error::{ApiError, permitted};
use crate::model::guard::{GuardConfig, applications, is_wrapped};
use crate::model::json::{condition, is_finished, items, text};
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// With this taint Kubernetes deletes a node's terminating pods without its kubelet.
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

impl Cluster {
    /// One obstacle for each unreachable node: fatal if it has a pod of this inventory, otherwise a warning.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn stranded_pods(
        &self,
        owner: &Owner,
        inventory: &Inventory,
    ) -> Result<Vec<Obstacle>, ApiError> {
        let mut down: BTreeMap<String, Option<ObjectId>> = BTreeMap::new();
        let note = |node: Value| {
            if is_down(&node) && !has_taint(&node, OUT_OF_SERVICE) {
                down.insert(text(&node["metadata"]["name"]).to_owned(), None);
            }
        };
        let sees_nodes = permitted(self.for_each("Node", "", note).await)?.is_some();
        if sees_nodes && down.is_empty() {
            return Ok(Vec::new());
        }
        let pods = match Box::pin(self.deleted_by_stop(owner, inventory)).await {
            Ok(objects) => objects.into_iter().filter(|(id, _)| id.group.is_empty() && id.kind == "Pod"),
            Err(error) => return Ok(vec![Obstacle::skipped(Check::UnreachableNodes, error)?]),
        };
        let by_uid: BTreeMap<String, ObjectId> = pods.filter_map(|(id, pod)| Some((pod.uid?, id))).collect();
        let mut note = |pod: Value| {
            let Some(id) = by_uid.get(text(&pod["metadata"]["uid"])) else { return };
            let node = text(&pod["spec"]["nodeName"]);
            let is_stranded = if sees_nodes { down.contains_key(node) } else { has_lost_its_node(&pod) };
            if is_stranded && !is_finished(&pod) && !is_guarded_and_idle(&pod) {
                down.entry(node.to_owned()).or_default().get_or_insert_with(|| id.clone());
            }
        };
        for namespace in by_uid.values().map(|id| &id.namespace).collect::<BTreeSet<_>>() {
            permitted(self.for_each("Pod", namespace, &mut note).await)?;
        }
        Ok(down.iter().map(|(node, pod)| unreachable(node, pod.as_ref())).collect())
    }
}

/// Such a pod has no permit, so the daemon can delete it without its kubelet.
fn is_guarded_and_idle(pod: &Value) -> bool {
    GuardConfig::of(pod).is_some()
        && applications(pod).all(is_wrapped)
        && pod["status"]["containerStatuses"].is_null()
}

/// For an identity that may not list nodes. The node controller clears only `Ready`; a kubelet would also clear
/// `ContainersReady`, unless a readiness gate is closed.
pub(crate) fn has_lost_its_node(pod: &Value) -> bool {
    condition(pod, "Ready") == Some("False")
        && condition(pod, "ContainersReady") == Some("True")
        && items(&pod["spec"]["readinessGates"])
            .all(|gate| condition(pod, text(&gate["conditionType"])) == Some("True"))
}

fn unreachable(node: &str, pod: Option<&ObjectId>) -> Obstacle {
    let remedy = "recover the node, or make sure that it is powered off and then delete its Node object";
    let (consequence, severity) = match pod {
        Some(pod) => {
            (format!("so {pod} cannot terminate and the payload cannot be stopped"), Severity::Fatal)
        }
        None => ("but no pod of the payload was found on it".into(), Severity::Warning),
    };
    Obstacle::new(
        Check::UnreachableNodes,
        format!("node {node} is unreachable or not ready, {consequence}"),
        remedy,
    )
    .at_most(severity)
}
