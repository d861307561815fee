//! What the manifests say about starting from scratch in another cluster.

use std::time::Duration;

use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::model::error::{ApiError, permitted};
use crate::model::json::items;
use crate::model::pod_template::pod_template;
use crate::plan::Plan;
use crate::preflight::obstacle::{Check, Obstacle};

impl Plan {
    /// The longest start that a workload declares with its probes and `minReadySeconds`.
    pub fn declared_startup(&self) -> Duration {
        let seconds = self.objects().iter().filter_map(|object| {
            let manifest = object.manifest();
            let pod = probe_seconds(&pod_template(&object.id, &manifest)?["spec"]);
            Some(pod.saturating_add(manifest["spec"]["minReadySeconds"].as_u64().unwrap_or_default()))
        });
        Duration::from_secs(seconds.max().unwrap_or_default())
    }
}

pub(super) fn probe_seconds(pod: &Value) -> u64 {
    let of = |container: &Value| {
        let field = |probe: &str, name: &str, default| container[probe][name].as_u64().unwrap_or(default);
        let attempts = if container["startupProbe"].is_object() {
            field("startupProbe", "failureThreshold", 3)
        } else {
            0
        };
        let probing = attempts.saturating_mul(field("startupProbe", "periodSeconds", 10));
        probing.saturating_add(field("startupProbe", "initialDelaySeconds", 0)).max(field(
            "readinessProbe",
            "initialDelaySeconds",
            0,
        ))
    };
    let slowest = items(&pod["containers"]).map(of).max().unwrap_or_default();
    items(&pod["initContainers"]).map(of).fold(slowest, u64::saturating_add)
}

impl Cluster {
    /// Deployments that were paused after they started: one that is created paused gets no pods.
    ///
    /// # Errors
    /// If a Deployment cannot be read.
    pub async fn paused_with_pods(&self, plan: &Plan) -> Result<Vec<Obstacle>, ApiError> {
        let mut found = Vec::new();
        for object in plan.objects() {
            if object.id.kind == "Deployment"
                && object.manifest()["spec"]["paused"] == true
                && let Some(live) = permitted(self.read(object).await)?.flatten()
                && live.data["status"]["availableReplicas"].as_u64() > Some(0)
            {
                let cause =
                    format!("{} is paused, so another cluster would create no pods for it", object.id);
                found.push(Obstacle::new(Check::Rollout, cause, "remove spec.paused from the payload"));
            }
        }
        Ok(found)
    }
}
