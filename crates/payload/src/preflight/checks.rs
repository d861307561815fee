//! Runs the checks for a start, a restart and a stop.

use crate::apply::check::{Action, Checked};
use crate::client::cluster::{CALL_TIMEOUT, Cluster};
use crate::inventory::entries::Inventory;
use crate::model::error::ApiError;
use crate::model::owner::Owner;
use crate::model::stage::Stage;
use crate::plan::Plan;
use crate::preflight::capacity::CapacityShare;
use crate::preflight::obstacle::{Check, Obstacle, Severity};
use crate::preflight::volumes::VolumeAccess;

impl Cluster {
    /// Checks admission, quota and nodes for a payload whose objects passed [`Cluster::check`].
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn preflight_start(&self, plan: &Plan, checked: &Checked) -> Result<Vec<Obstacle>, ApiError> {
        Box::pin(self.preflight_start_among(plan, checked, None)).await
    }

    /// The same, with a warning if the nodes could not take the daemon's other standby payloads as well.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn preflight_start_among(
        &self,
        plan: &Plan,
        checked: &Checked,
        share: Option<&CapacityShare>,
    ) -> Result<Vec<Obstacle>, ApiError> {
        let (hindrances, mut demands) = self.try_admission(plan).await?;
        let actions = || plan.objects().iter().zip(checked.actions());
        // The pods of a retained workload already count as used quota and capacity.
        for (retained, _) in actions().filter(|(_, action)| matches!(action, Action::Keep { .. })) {
            demands.retain(|demand| demand.of != retained.id);
        }
        let created: Vec<_> =
            actions().filter(|(_, action)| **action == Action::Create).map(|(object, _)| object).collect();
        let mut found: Vec<Obstacle> = hindrances.into_iter().map(Into::into).collect();
        found.extend(Box::pin(self.check_references(plan)).await?.into_obstacles());
        let nodes = self.check_nodes(&mut demands, share).await?;
        found.extend(self.check_quotas(plan, &created, &demands).await?);
        found.extend(nodes);
        Ok(found)
    }

    /// Checks that nodes would take the pods of a running payload again after a stop, for example despite a cordon.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn preflight_restart(&self, plan: &Plan) -> Result<Vec<Obstacle>, ApiError> {
        let (_, mut demands) = self.try_admission(plan).await?;
        // The stop frees the capacity that they need.
        demands.iter_mut().for_each(|demand| demand.requests.0.clear());
        self.check_nodes(&mut demands, None).await
    }

    /// Checks that a planned stop would finish and leave nothing running. `plan` is `None` while the payload is invalid.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn preflight_stop(
        &self,
        owner: &Owner,
        plan: Option<&Plan>,
        inventory: &Inventory,
    ) -> Result<Vec<Obstacle>, ApiError> {
        let mut found = self.stranded_pods(owner, inventory).await?;
        if let Some(plan) = plan {
            found.extend(self.unmanaged_workloads(plan).await?);
            found.extend(self.paused_with_pods(plan).await?);
        }
        found.extend(self.volumes_at_risk(owner, inventory, VolumeAccess::DryRun).await?);
        found.extend(self.refused_delete(owner, inventory).await);
        Ok(found)
    }

    async fn refused_delete(&self, owner: &Owner, inventory: &Inventory) -> Option<Obstacle> {
        let (mut workloads, mut resources) = (Inventory::default(), Inventory::default());
        for (id, entry) in inventory.iter() {
            match Stage::of(&id.group_kind()) {
                Stage::Workload => workloads.insert(id.clone(), entry.clone()),
                // A real stop removes the payload's webhooks first, so their refusal of a dry run proves nothing.
                Stage::Webhook => return None,
                _ if id.is_custom_resource() => resources.insert(id.clone(), entry.clone()),
                _ => {}
            }
        }
        let mut all = workloads.clone();
        all.unite(&resources);
        let error = self.dry_run_stop(owner, &all, CALL_TIMEOUT).await.err()?;
        // A policy may keep one custom resource until another is gone, which only a real stop shows.
        let is_denied = !error.is_transient() && !error.to_string().contains("cannot delete resource");
        let may_pass = is_denied
            && resources.len() > 1
            && self.dry_run_stop(owner, &workloads, CALL_TIMEOUT).await.is_ok();
        let remedy = if error.code() == 0 {
            "check that the API server and its admission webhooks respond"
        } else {
            "fix the webhook, policy or RBAC rule that blocks the deletion"
        };
        let obstacle = Obstacle::new(Check::Deletes, error.to_string(), remedy);
        Some(obstacle.at_most(if may_pass { Severity::Warning } else { Severity::Fatal }))
    }
}
