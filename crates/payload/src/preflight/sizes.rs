//! Chooses the sizes at which autoscaled workloads are created after a move. It never refuses anything.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::check::{Action, Checked};
use crate::client::cluster::{Cluster, concurrently};
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::preflight::demand::Demand;
use crate::preflight::obstacle::{Obstacle, Severity};

/// How long a slow API server may delay a promotion in each of the two steps. They usually take a few requests.
const BUDGET: Duration = Duration::from_secs(2);
/// Replicas above the minimum are given up in this many steps.
const STEPS: u32 = 4;

/// A workload that is about to be created.
struct Wanted<'a> {
    object: &'a PlannedObject,
    min: u32,
    replicas: u32,
}

impl Wanted<'_> {
    fn after(&self, steps: u32) -> u32 {
        let surplus = u64::from(self.replicas - self.min) * u64::from(STEPS - steps) / u64::from(STEPS);
        self.min.saturating_add(surplus.try_into().unwrap_or(0))
    }
}

impl Cluster {
    /// Makes an apply create autoscaled workloads with these replicas, which are keyed by [`crate::Owner::key_of`],
    /// within the bounds of their autoscalers here. They get fewer if their pods would take the quota or capacity that
    /// the rest of the payload needs. `None`: no such workload has to be created.
    pub async fn with_initial_sizes(
        &self,
        plan: &Plan,
        checked: &Checked,
        replicas: &BTreeMap<u64, u32>,
    ) -> Option<Checked> {
        let is_new = |action: &Action| !matches!(action, Action::Keep { .. } | Action::Update { .. });
        let new: Vec<_> =
            plan.objects().iter().zip(checked.actions()).filter(|(_, action)| is_new(action)).collect();
        let wanted = new.iter().filter_map(|(object, _)| {
            let replicas = *replicas.get(&plan.owner().key_of(&object.id))?;
            Some(self.bounded(plan, object, replicas))
        });
        let wanted: Vec<_> = concurrently(wanted.collect()).await.into_iter().flatten().collect();
        if wanted.is_empty() {
            return None;
        }
        let mut steps = 0;
        if wanted.iter().any(|one| one.replicas > one.min) {
            let new: Vec<_> = new.iter().map(|(object, _)| *object).collect();
            // After an error or a timeout, the largest sizes count that are not known to be too large.
            let _ =
                tokio::time::timeout(BUDGET, Box::pin(self.shrink(plan, &new, &wanted, &mut steps))).await;
        }
        let mut sized = checked.clone();
        sized.initial_sizes = wanted.iter().map(|one| (one.object.id.clone(), one.after(steps))).collect();
        Some(sized)
    }

    async fn bounded<'a>(&self, plan: &Plan, object: &'a PlannedObject, replicas: u32) -> Option<Wanted<'a>> {
        let bounds = tokio::time::timeout(BUDGET, self.replica_bounds(plan, &object.id)).await.ok()??;
        // `replicas: 0` in the manifest switches an HPA off. KEDA scales up from there.
        if object.replicas() == Some(0) && (replicas == 0 || *bounds.start() > 0) {
            return None;
        }
        let replicas = replicas.clamp(*bounds.start(), *bounds.end());
        Some(Wanted { object, min: (*bounds.start()).max(1).min(replicas), replicas })
    }

    /// Counts `steps` up until the sizes cause no shortage that the smallest ones would not cause too.
    async fn shrink(
        &self,
        plan: &Plan,
        new: &[&PlannedObject],
        wanted: &[Wanted<'_>],
        steps: &mut u32,
    ) -> Result<(), ApiError> {
        let (_, mut demands) = self.try_admission(plan).await?;
        demands.retain(|demand| new.iter().any(|object| object.id == demand.of));
        let sizes = |steps| wanted.iter().map(|one| (&one.object.id, one.after(steps))).collect();
        let mut found = self.shortages(plan, new, &mut demands, &sizes(0)).await?;
        if found.is_empty() {
            return Ok(());
        }
        let unavoidable = self.shortages(plan, new, &mut demands, &sizes(STEPS)).await?;
        while *steps < STEPS && found.iter().any(|shortage| !unavoidable.contains(shortage)) {
            *steps += 1;
            found = self.shortages(plan, new, &mut demands, &sizes(*steps)).await?;
        }
        Ok(())
    }

    async fn shortages(
        &self,
        plan: &Plan,
        new: &[&PlannedObject],
        demands: &mut [Demand],
        sizes: &BTreeMap<&ObjectId, u32>,
    ) -> Result<Vec<Obstacle>, ApiError> {
        for demand in &mut *demands {
            demand.replicas = sizes.get(&demand.of).map_or(demand.replicas, |size| u64::from(*size));
        }
        let mut found = self.check_nodes(demands, None).await?;
        found.extend(self.check_quotas(plan, new, demands).await?);
        found.retain(|obstacle| obstacle.severity > Severity::Warning);
        Ok(found)
    }
}
