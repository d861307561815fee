//! Workloads that the payload names, but that run here without belonging to it. No stop ends them, so they would run
//! beside another leader's copy.

use serde_json::Value;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::ownership::was_put_back;
use crate::dependents::running::Parent;
use crate::model::error::{ApiError, permitted};
use crate::model::json::{condition, is_finished};
use crate::model::pod_template::runs_something;
use crate::model::stage::{Stage, is_custom_resource};
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::preflight::obstacle::{Check, Obstacle};

impl Cluster {
    /// Finds the unmanaged copies of the plan's workloads, and of its custom resources that have pods.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn unmanaged_workloads(&self, plan: &Plan) -> Result<Vec<Obstacle>, ApiError> {
        let label = plan.owner().label();
        let checks: Vec<_> =
            plan.objects().iter().map(|object| self.unmanaged_copy(object, &label)).collect();
        let mut found: Vec<_> =
            concurrently(checks).await.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
        found.sort_by(|a, b| a.cause.cmp(&b.cause));
        Ok(found)
    }

    async fn unmanaged_copy(
        &self,
        object: &PlannedObject,
        label: &str,
    ) -> Result<Option<Obstacle>, ApiError> {
        let (id, kind) = (&object.id, object.id.group_kind());
        let is_workload = Stage::of(&kind) == Stage::Workload;
        let may_run = is_workload || (is_custom_resource(&kind) && !id.namespace.is_empty());
        // A retained workload is meant to run in several clusters.
        if !may_run || object.retention().is_some() {
            return Ok(None);
        }
        let Some(live) = permitted(self.read(object).await)?.flatten() else { return Ok(None) };
        let metadata = &live.metadata;
        if self.made(metadata, label) || was_put_back(metadata, label) {
            return Ok(None);
        }
        let runs = match is_workload {
            true => is_active(&live.data),
            false => self.runs_below(&Parent { id, metadata }).await.is_some(),
        };
        let (cause, remedy) = match self.other_owner(metadata, label) {
            Some(other) => (
                format!(
                    "{id} is in this payload but belongs to {other}. This member never stops it, so it runs \
                     twice whenever another member leads"
                ),
                "use another name or namespace in one of the two payloads",
            ),
            None => (
                format!(
                    "{id} is in the payload but already runs here unmanaged. Flagship never stops it, so it \
                     runs twice whenever another member leads"
                ),
                "set spec.apply.force to adopt it while this member leads, or back up its data and delete it",
            ),
        };
        Ok(runs.then(|| Obstacle::new(Check::Unmanaged, cause, remedy)))
    }
}

fn is_active(workload: &Value) -> bool {
    let is_done = is_finished(workload)
        || ["Complete", "Failed"].iter().any(|kind| condition(workload, kind) == Some("True"));
    runs_something(workload) && !is_done
}
