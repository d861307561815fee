//! Objects that wait by design. They count against neither readiness nor serving.

use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::integrations;
use crate::model::error::ApiError;
use crate::model::object::{ObjectId, is_dns_name};

/// Set by the scheduler once a pod needs the volume.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

pub(crate) fn is_paused(live: &Value) -> bool {
    ["suspend", "suspended", "paused"].iter().any(|field| live["spec"][field] == true)
        || integrations::all().any(|one| one.is_paused(live))
}

pub(crate) fn is_scaled_to_zero(live: &Value) -> bool {
    let has_pods = live["status"]["replicas"].as_u64().is_some_and(|pods| pods > 0);
    (live["spec"]["replicas"] == 0 || live["spec"]["parallelism"] == 0) && !has_pods
}

impl Cluster {
    /// Whether an object that is not ready waits by design.
    pub(crate) async fn waits_by_design(&self, id: &ObjectId, live: &Value) -> Result<bool, ApiError> {
        if live["metadata"]["deletionTimestamp"].is_string() {
            return Ok(false);
        }
        match (id.group.as_str(), id.kind.as_str()) {
            ("", "PersistentVolumeClaim") => self.waits_for_consumer(live).await,
            _ => Ok(is_paused(live) || is_scaled_to_zero(live)),
        }
    }

    async fn waits_for_consumer(&self, pvc: &Value) -> Result<bool, ApiError> {
        let is_unused = pvc["status"]["phase"] == "Pending"
            && pvc["spec"]["volumeName"].is_null()
            && pvc["metadata"]["annotations"][SELECTED_NODE].is_null();
        let class = pvc["spec"]["storageClassName"].as_str();
        let Some(name) = class.filter(|name| is_unused && is_dns_name(name)) else {
            return Ok(false);
        };
        let (group, kind) = ("storage.k8s.io".into(), "StorageClass".into());
        match self.whole(&ObjectId { group, kind, namespace: String::new(), name: name.into() }, "v1").await {
            Ok(class) => Ok(class.is_some_and(|class| class["volumeBindingMode"] == "WaitForFirstConsumer")),
            Err(error) if error.is_transient() => Err(error),
            // The class may not be read. A pod that needs this PVC is not ready itself.
            Err(_) => Ok(true),
        }
    }
}
