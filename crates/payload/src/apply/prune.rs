//! Deletes what has left the payload.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_types::Purpose;
use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::delete::kept::unverified;
use crate::inventory::progress::Tracker;
use crate::model::error::{ApiError, DeleteError, permitted};
use crate::model::json::{is_finished, text};
use crate::model::object::ObjectId;
use crate::model::pod_template::{configs_of, pod_template, runs_something};
use crate::model::stage::Stage;
use crate::plan::Plan;
use crate::plan::references::pull_secrets;

impl Cluster {
    /// Deletes what is in the tracker's inventory and not in the plan, and waits until it is gone. Data stays. Configuration
    /// that running pods need stays in the inventory, for a later call.
    pub async fn prune(
        &self,
        plan: &Plan,
        permits: &dyn Permits,
        timeout: Duration,
        tracker: &Tracker,
    ) -> Result<usize, DeleteError> {
        // A Service that was kept for its address may have left the payload meanwhile.
        tracker.send_if_modified(|progress| {
            let stale: Vec<_> = progress.kept_services().filter(|id| !plan.contains(id)).cloned().collect();
            stale.iter().for_each(|id| progress.inventory.insert(id.clone(), unverified()));
            !stale.is_empty()
        });
        let mut stale = tracker.borrow().inventory.not_in(plan);
        let mut gone = 0;
        if stale.iter().any(is_configuration) {
            // Their pods need nothing once they are gone.
            let runs =
                |id: &mut ObjectId| id.is_custom_resource() || Stage::of(&id.group_kind()) == Stage::Workload;
            let running: Vec<_> = stale.extract_if(.., runs).collect();
            gone += Box::pin(self.delete(&running, plan.owner(), permits, Purpose::Prune, timeout, tracker))
                .await?;
            let needed = self.in_use(&stale).await?;
            stale.retain(|id| !needed.contains(id));
        }
        Ok(gone
            + Box::pin(self.delete(&stale, plan.owner(), permits, Purpose::Prune, timeout, tracker)).await?)
    }

    /// What pods near these objects need to restart. During a rollout the old ReplicaSet also replaces evicted pods.
    async fn in_use(&self, ids: &[ObjectId]) -> Result<BTreeSet<ObjectId>, ApiError> {
        let namespaces: BTreeSet<_> =
            ids.iter().filter(|id| is_configuration(id)).map(|id| &id.namespace).collect();
        let mut needed = BTreeSet::new();
        for namespace in namespaces {
            for (group, kind) in [("", "Pod"), ("apps", "ReplicaSet")] {
                let user = ObjectId::new(group, kind, namespace, "");
                let note = |live: Value| {
                    if live["metadata"]["deletionTimestamp"].is_null()
                        && !is_finished(&live)
                        && runs_something(&live)
                    {
                        needed.extend(needed_by(&user, &live));
                    }
                };
                permitted(self.for_each_in(group, kind, namespace, note).await)?;
            }
        }
        Ok(needed)
    }
}

fn is_configuration(id: &ObjectId) -> bool {
    ["ConfigMap", "Secret", "ServiceAccount"].iter().any(|kind| id.is("", kind))
}

fn needed_by(id: &ObjectId, live: &Value) -> BTreeSet<ObjectId> {
    let mut needed = configs_of(id, live);
    if let Some(spec) = pod_template(id, live).map(|template| &template["spec"]) {
        needed.extend(pull_secrets(spec, &id.namespace));
        needed.insert(ObjectId::new("", "ServiceAccount", &id.namespace, text(&spec["serviceAccountName"])));
    }
    needed
}
