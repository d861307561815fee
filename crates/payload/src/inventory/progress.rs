//! How far the work for a payload is, and what of it is remembered.

use std::collections::BTreeMap;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{JobRun, KeptObject};
use flagship_types::Term;
use tokio::sync::watch;

use crate::inventory::entries::Inventory;
use crate::inventory::grace::Endings;
use crate::model::object::ObjectId;
use crate::model::retention::Stay;

/// How far the work is: the inventory, and what is being waited for. Kept current while apply and delete run, so that
/// it can be written to the status meanwhile.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Progress {
    /// What was applied and is not known to be gone.
    pub inventory: Inventory,
    /// What stayed when the rest was deleted, and why. It is in the inventory no more, as nothing is left to be done about
    /// it; the next apply takes it up again.
    pub stayed: BTreeMap<ObjectId, Stay>,
    /// The hash of each Job that the cluster removes when it is done, as it was applied under this lead.
    pub job_runs: BTreeMap<ObjectId, String>,
    /// What is being waited for, as a sentence.
    pub waiting_for: Option<String>,
    /// Pods that had to end at once, should have by now, and that their nodes have not said to be gone.
    pub unconfirmed: Vec<String>,
    /// Pods that had to end at once, and that an operator outside of the payload starts again and again.
    pub restarted: Vec<String>,
    /// Of the pods that have to end at once: when they do.
    pub endings: Endings,
}

impl Progress {
    /// What is remembered of an earlier process: the status, and what was found in the cluster.
    #[allow(clippy::disallowed_types, reason = "released signature")]
    pub fn restored(status: &flagship_k8s_api::MultiClusterStatus, inventory: Inventory) -> Self {
        let stayed = status.kept.iter().map(|kept| {
            let KeptObject { group, kind, namespace, name, reason } = kept.clone();
            (ObjectId { group, kind, namespace, name }, Stay::from_word(&reason))
        });
        let job_runs = status.job_runs.iter().map(|run| {
            let JobRun { namespace, name, hash } = run.clone();
            (ObjectId { group: "batch".into(), kind: "Job".into(), namespace, name }, hash)
        });
        Self { inventory, stayed: stayed.collect(), job_runs: job_runs.collect(), ..Self::default() }
    }

    /// What stayed, for the status.
    pub fn kept_objects(&self) -> Vec<KeptObject> {
        let kept = self.stayed.iter().map(|(id, why)| {
            let ObjectId { group, kind, namespace, name } = id.clone();
            KeptObject { group, kind, namespace, name, reason: why.as_str().into() }
        });
        kept.take(MultiClusterStatus::MAX_INVENTORY).collect()
    }

    /// The Jobs that remove themselves, for the status.
    pub fn jobs_that_ran(&self) -> Vec<JobRun> {
        let runs = self.job_runs.iter().map(|(id, hash)| JobRun {
            namespace: id.namespace.clone(),
            name: id.name.clone(),
            hash: hash.clone(),
        });
        runs.collect()
    }

    /// Takes in all that was found in the cluster. Returns whether it is news.
    pub fn take_in(&mut self, found: &Found) -> bool {
        let before = (self.inventory.clone(), self.stayed.clone());
        self.inventory.unite(&found.leftovers);
        self.stayed.retain(|id, why| *why == Stay::Held && found.leftovers.get(id).is_some());
        self.stayed.extend(found.stayed.clone());
        before != (self.inventory.clone(), self.stayed.clone())
    }
}

/// Where progress is kept. One worker at a time.
pub type Tracker = watch::Sender<Progress>;

/// A tracker apart from the worker's, for work that must not show as the payload's progress.
pub(crate) fn scratch_tracker(inventory: Inventory) -> Tracker {
    Tracker::new(Progress { inventory, ..Progress::default() })
}

/// What of a payload was found in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Found {
    /// What goes when the payload goes.
    pub leftovers: Inventory,
    /// What stays then, and why.
    pub stayed: BTreeMap<ObjectId, Stay>,
    /// The newest term under which any of the former was written.
    pub term: Term,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_remembered_survives_the_status() {
        let id = |group: &str, kind: &str| ObjectId {
            group: group.into(),
            kind: kind.into(),
            namespace: "default".into(),
            name: "one".into(),
        };
        let known = Progress {
            stayed: [(id("", "PersistentVolumeClaim"), Stay::Data), (id("a.b", "C"), Stay::Held)].into(),
            job_runs: [(id("batch", "Job"), "0123".to_owned())].into(),
            ..Default::default()
        };
        let (kept, job_runs) = (known.kept_objects(), known.jobs_that_ran());
        let status = MultiClusterStatus { kept, job_runs, ..Default::default() };
        assert_eq!(Progress::restored(&status.into(), Inventory::default()), known);
    }
}
