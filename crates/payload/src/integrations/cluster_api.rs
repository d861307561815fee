//! Cluster API: a Cluster as a health gate.

use serde_json::Value;

use super::integration::{Integration, Typed};
use crate::model::json::condition;

pub(super) struct ClusterApi;

impl Integration for ClusterApi {
    fn is_paused(&self, object: &Value) -> bool {
        object["metadata"]["annotations"]["cluster.x-k8s.io/paused"].is_string()
    }

    /// Since v1beta2 a Cluster has no condition `Ready`, so kstatus calls even a dead one ready.
    fn closes_gate(&self, (kind, cluster): Typed<'_>) -> Option<&'static str> {
        if !kind.is("cluster.x-k8s.io", "Cluster") {
            return None;
        }
        if cluster["spec"]["paused"] == true || self.is_paused(cluster) {
            return Some("is paused");
        }
        let is_up = ["Available", "Ready"].iter().any(|which| condition(cluster, which) == Some("True"));
        (!is_up).then_some("is not available")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::model::object::GroupKind;

    #[test]
    fn a_cluster_serves_while_it_is_available_and_not_paused() {
        let closes =
            |cluster| ClusterApi.closes_gate((&GroupKind::new("cluster.x-k8s.io", "Cluster"), &cluster));
        let cluster = |paused: bool, available: &str| {
            let conditions = json!([{"type": "Available", "status": available}]);
            json!({"spec": {"paused": paused}, "status": {"conditions": conditions}})
        };
        assert_eq!(closes(cluster(false, "True")), None);
        assert_eq!(closes(cluster(true, "True")), Some("is paused"));
        assert_eq!(closes(cluster(false, "Unknown")), Some("is not available"));
        assert_eq!(closes(json!({})), Some("is not available"));
    }
}
