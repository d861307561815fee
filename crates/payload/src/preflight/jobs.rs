//! Finds the Jobs that a stop would cut short, and the CronJobs that would miss a run after a start.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::inventory::entries::Inventory;
use crate::model::error::ApiError;
use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::plan::Plan;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

impl Cluster {
    /// The unfinished Jobs that are in the inventory or that one of its objects owns.
    ///
    /// # Errors
    /// The Jobs could not be listed.
    pub async fn running_jobs(&self, inventory: &Inventory) -> Result<Vec<ObjectId>, ApiError> {
        let parents = || inventory.iter().filter(|(id, _)| id.group == "batch" || id.is_custom_resource());
        let uids: BTreeSet<&str> = parents().map(|(_, entry)| entry.uid.as_str()).collect();
        let namespaces: BTreeSet<&str> = parents().map(|(id, _)| id.namespace.as_str()).collect();
        let mut found = Vec::new();
        for namespace in namespaces.into_iter().filter(|namespace| !namespace.is_empty()) {
            self.for_each_in("batch", "Job", namespace, |job| {
                if is_running(&job) && belongs_to(&job, &uids) {
                    found.push(ObjectId::new("batch", "Job", namespace, text(&job["metadata"]["name"])));
                }
            })
            .await?;
        }
        Ok(found)
    }

    /// A warning if the payload's CronJobs cannot be given the time of their last run.
    pub async fn cron_job_permission(&self, plan: &Plan) -> Option<Obstacle> {
        let mut namespaces = BTreeSet::new();
        for id in plan.objects().iter().map(|object| &object.id) {
            if id.group == "batch"
                && id.kind == "CronJob"
                && namespaces.insert(&id.namespace)
                && self.may_not_set_last_schedule_time(id).await
            {
                let cause = format!(
                    "the daemon is not allowed to set status.lastScheduleTime of {id}, so that CronJob \
                     would skip a run that is due during a leader change"
                );
                let remedy = format!(
                    "grant the daemon the RBAC permission to patch cronjobs/status in namespace {}",
                    id.namespace
                );
                return Some(Obstacle::new(Check::Admission, cause, remedy).at_most(Severity::Warning));
            }
        }
        None
    }
}

fn is_running(job: &Value) -> bool {
    let has_ended = |condition: &Value| {
        matches!(text(&condition["type"]), "Complete" | "Failed") && condition["status"] == "True"
    };
    let is_idle = job["spec"]["suspend"] == true || job["spec"]["parallelism"] == 0;
    !is_idle
        && job["metadata"]["deletionTimestamp"].is_null()
        && !items(&job["status"]["conditions"]).any(has_ended)
}

fn belongs_to(job: &Value, uids: &BTreeSet<&str>) -> bool {
    let metadata = &job["metadata"];
    items(&metadata["ownerReferences"]).chain([metadata]).any(|one| uids.contains(text(&one["uid"])))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_unfinished_jobs_of_the_payload_count() {
        let ended = |kind, status| json!({"status": {"conditions": [{"type": kind, "status": status}]}});
        assert!(is_running(&json!({})) && is_running(&ended("Complete", "False")));
        for job in [ended("Complete", "True"), ended("Failed", "True"), json!({"spec": {"suspend": true}})] {
            assert!(!is_running(&job), "{job}");
        }
        let belongs = |metadata| belongs_to(&json!({"metadata": metadata}), &["a"].into());
        assert!(
            belongs(json!({"uid": "a"})) && belongs(json!({"uid": "b", "ownerReferences": [{"uid": "a"}]}))
        );
        assert!(!belongs(json!({"uid": "b", "ownerReferences": [{"uid": "c"}]})));
    }
}
