//! Whether the leader's payload serves, and whether a move would help if it does not. This is observed beside the steps
//! that apply the payload, so it stays current while an edit is refused or a write hangs.

mod ledger;
pub(crate) mod monitor;

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, ServingStatus, conditions};
use flagship_node::Diagnosis;
use flagship_payload::{Failures, ObjectId, Plan, Stage};
use flagship_types::Term;
use k8s_openapi::Resource;
use k8s_openapi::api::core::v1::Service;
use tokio::sync::Notify;

/// The reason of the Ready condition once the payload has been unready for the promote timeout.
pub(crate) const NOT_READY_IN_TIME: &str = "NotReadyInTime";

/// The last observation.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Report {
    /// False before the first observation and after a failed one; the other fields then keep their last values.
    pub observed: bool,
    /// Every long-running workload has enough available pods.
    pub available: bool,
    /// The payload has served steadily under this lead.
    pub settled: bool,
    /// It has been unready for the promote timeout, or a rollout has exceeded its own deadline.
    pub overdue: bool,
    pub diagnosis: Diagnosis,
    /// The workload that is unavailable or not ready, with its pod's reason; or why nothing could be observed.
    pub cause: Option<String>,
    /// The pod's reason, if the workload is unavailable and the pod is not merely starting.
    pub pod_failure: Option<String>,
    /// An edited workload that serves with old pods only.
    pub untried: Option<ObjectId>,
    /// What the next process needs.
    pub status: Option<ServingStatus>,
}

impl Report {
    pub(crate) fn stored(status: &MultiClusterStatus) -> Self {
        let ready = conditions::get(&status.conditions, ConditionType::Ready);
        let overdue = ready.is_some_and(|ready| ready.reason == NOT_READY_IN_TIME);
        Self { status: status.serving.clone(), overdue, ..Self::default() }
    }

    /// Whether the payload is known to serve now.
    pub(crate) fn serves(&self) -> bool {
        self.observed && self.available
    }
}

/// Passes what the payload's steps and watches see on to the monitor.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// `None`: anything may have changed.
    objects: Mutex<Option<BTreeSet<ObjectId>>>,
    wake: Notify,
    /// The term under which everything essential was applied, though other objects were refused.
    partly_applied: Mutex<Option<Term>>,
}

impl Changes {
    pub(crate) fn add(&self, changed: Option<&BTreeSet<ObjectId>>) {
        match (&mut *self.lock(), changed) {
            (Some(known), Some(changed)) => known.extend(changed.iter().cloned()),
            (known, _) => *known = None,
        }
        self.wake.notify_one();
    }

    /// Notes an apply that left objects out. A refused ServiceMonitor must not cost the pods that serve.
    pub(crate) fn applied_except(&self, plan: &Plan, refused: &Failures, term: Term) {
        let is_workload =
            |id: &ObjectId| id.is_long_running_kind() || id.group.ends_with(".toolkit.fluxcd.io");
        let may_run =
            |id: &ObjectId| Stage::of(&id.group_kind()) == Stage::Workload || id.is_custom_resource();
        let is_refused = |id: &ObjectId| refused.0.iter().any(|failure| failure.id == *id);
        // A refused custom resource counts as missing, and the workloads' observation decides whether that matters.
        if plan.objects().iter().any(|object| may_run(&object.id) && !is_refused(&object.id))
            && !refused.0.iter().any(|failure| is_workload(&failure.id) || failure.id.kind == Service::KIND)
        {
            *self.partly_applied.lock().unwrap_or_else(PoisonError::into_inner) = Some(term);
        }
    }

    fn is_partly_applied(&self, term: Term) -> bool {
        self.partly_applied.lock().is_ok_and(|applied| *applied == Some(term))
    }

    fn take(&self) -> Option<BTreeSet<ObjectId>> {
        self.lock().replace(BTreeSet::new())
    }

    fn lock(&self) -> MutexGuard<'_, Option<BTreeSet<ObjectId>>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
