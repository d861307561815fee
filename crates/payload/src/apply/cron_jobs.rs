//! Tells a CronJob when it last ran in another cluster.
//!
//! The CronJob controller starts the latest run that is due after `status.lastScheduleTime`, or after the creation
//! timestamp if that is unset. So it decides about a missed run, with the time zone, deadline and concurrency policy.

use flagship_types::{Denied, Purpose, Term};
use k8s_openapi::api::batch::v1::CronJob;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;

impl Cluster {
    /// Sets `status.lastScheduleTime`, unless the CronJob has changed since this resource version.
    ///
    /// # Errors
    /// The outer one if there is no permit, the inner one if the request failed.
    pub async fn set_last_schedule_time(
        &self,
        id: &ObjectId,
        resource_version: &str,
        time: &Time,
        permits: &dyn Permits,
        term: Term,
    ) -> Result<Result<(), ApiError>, Denied> {
        let api = self.typed::<CronJob>(&id.namespace);
        let patch =
            json!({"metadata": {"resourceVersion": resource_version}, "status": {"lastScheduleTime": time}});
        let (patch, params) = (Patch::Merge(patch), PatchParams::default());
        let permit = || Self::permitted(permits, Purpose::Apply, Some(term));
        let what = format!("the status of {id}");
        let written =
            self.retrying(permit, Verb::Apply, what, || api.patch_status(&id.name, &params, &patch));
        Ok(written.await?.map(drop))
    }

    /// Whether RBAC forbids that. Authorization comes first, so the CronJob need not exist.
    pub(crate) async fn may_not_set_last_schedule_time(&self, id: &ObjectId) -> bool {
        let api = self.typed::<CronJob>(&id.namespace);
        let (patch, params) = (Patch::Merge(json!({})), PatchParams::default().dry_run());
        let tried = self.ask(Verb::DryRun, id, || api.patch_status(&id.name, &params, &patch)).await;
        tried.is_err_and(|error| error.code() == 403)
    }
}
