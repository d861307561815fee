//! Aggregated ClusterRoles come back after their deletion: their controller fills in the rules by an apply, which makes the
//! object anew if it was deleted a moment before.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::DynamicObject;

use crate::delete::deletion::Deletion;
use crate::model::catalog::resource_of;
use crate::model::error::DeleteError;
use crate::model::object::ObjectId;

/// The controller's field manager.
const AGGREGATOR: &str = "clusterrole-aggregation-controller";
/// How far its watch may be behind.
const CONFIRM_AFTER: Duration = Duration::from_millis(100);
/// One that comes back more often is not waited for: it runs nothing.
const MAX_RETURNS: usize = 10;

/// Whether nobody but that controller ever wrote it. If it had no rules to fill in it is the manager of nothing, and the
/// role is as empty as nobody else can make one.
pub(crate) fn is_recreated_role(live: &DynamicObject) -> bool {
    let is_aggregator = |entry: &ManagedFieldsEntry| entry.manager.as_deref() == Some(AGGREGATOR);
    let metadata = &live.metadata;
    let managers = metadata.managed_fields.as_deref().unwrap_or_default();
    if !managers.is_empty() {
        return managers.iter().all(is_aggregator);
    }
    let is_role = live.types.as_ref().is_some_and(|types| types.kind == "ClusterRole");
    let is_bare = metadata.labels.is_none() && metadata.annotations.is_none();
    let has_rules = live.data["rules"].as_array().is_some_and(|rules| !rules.is_empty());
    is_role && is_bare && !has_rules && live.data["aggregationRule"].is_null()
}

impl Deletion<'_> {
    /// Looks once more whether ClusterRoles that are gone came back, and deletes what did.
    pub(crate) async fn delete_recreated_roles(&self, ids: &[ObjectId]) -> Result<(), DeleteError> {
        let stayed = self.tracker.borrow().stayed.clone();
        let roles = ids.iter().filter(|id| id.kind == "ClusterRole" && !stayed.contains_key(id));
        let roles: Vec<&ObjectId> = roles.collect();
        if roles.is_empty() {
            return Ok(());
        }
        let catalog = self.cluster.catalog().await?;
        for _ in 0..MAX_RETURNS {
            let mut came_back = false;
            tokio::time::sleep(CONFIRM_AFTER).await;
            for id in &roles {
                let api = self.cluster.api(&resource_of(&catalog, id, "v1"), "");
                let live = self.cluster.find(id, || api.get_opt(&id.name)).await?;
                if let Some(uid) = live.filter(is_recreated_role).and_then(|live| live.metadata.uid) {
                    let _ = self.ask(id, &uid, None).await?;
                    came_back = true;
                }
            }
            if !came_back {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_what_the_controller_alone_wrote_is_a_ghost() {
        let of = |managers: &[&str]| {
            let managers: Vec<_> = managers.iter().map(|name| json!({"manager": name})).collect();
            is_recreated_role(
                &serde_json::from_value(json!({"metadata": {"managedFields": managers}})).unwrap(),
            )
        };
        assert!(of(&[AGGREGATOR]));
        assert!(!of(&["flagship", AGGREGATOR]));
        assert!(!of(&[]), "nobody knows who wrote it");
    }

    #[test]
    fn a_role_without_rules_that_nobody_manages_is_one_too() {
        let of = |more: Value| {
            let mut role =
                json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {}});
            role.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            is_recreated_role(&serde_json::from_value(role).unwrap())
        };
        assert!(of(json!({"rules": null})));
        assert!(!of(json!({"rules": [{"verbs": ["get"]}]})));
        assert!(!of(json!({"metadata": {"labels": {"a": "b"}}})));
        assert!(!of(json!({"kind": "ConfigMap"})));
    }
}
