//! What a leader remembers about whether its payload serves: `status.serving`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Annotation on a workload or custom resource of the payload: how many available pods it needs to serve, as a number or
/// a percentage of the desired ones. Default 1; 0 exempts it.
pub const MIN_AVAILABLE_ANNOTATION: &str = "kube-vip.io/min-available";

/// The payload's availability since this member became the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServingStatus {
    /// Applying: this leader has not applied the whole payload yet. Starting: the payload has not been
    /// steadily available yet. Settled: it has.
    #[serde(default)]
    pub phase: String,
    /// When the payload fails over unless it becomes available again. Absent if no failover is pending.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub move_at: Option<Time>,
    /// The member that handed over leadership because this revision did not become available there. Cleared
    /// by an edit, or once the payload is steadily available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_in: Option<String>,
    /// The long-running workloads and custom resources, at most 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub workloads: Vec<WorkloadStatus>,
}

/// Whether a workload has been available since its last edit.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadStatus {
    /// Kind, namespace and name.
    pub object: String,
    /// A hash that changes with each edit.
    #[serde(default)]
    pub revision: String,
    /// Edited: not available since its last edit. Unproven: available only briefly, or only with old pods.
    /// New: not known to have been available in any cluster. Proven: has been available, here or under an
    /// earlier leader.
    pub state: String,
}
