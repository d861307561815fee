//! What the commands read about the guard, in a status and in a cluster.

use std::fmt;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, conditions};
use flagship_payload::{ApiError, Cluster, Plan};
use serde::Serialize;

/// The payload's pods in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct GuardCount {
    pub(crate) pods: i64,
    guarded_pods: i64,
}

impl GuardCount {
    /// `None`: the guard is not in use.
    pub(crate) fn of(status: &MultiClusterStatus) -> Option<Self> {
        status.guard.as_ref().map(|guard| Self { pods: guard.pods, guarded_pods: guard.guarded_pods })
    }
}

impl fmt::Display for GuardCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} pods are guarded", self.guarded_pods, self.pods)
    }
}

/// Whether the guard alone prevents a second payload. A daemon does not report this while a lost leader's pods may run.
pub(crate) fn protects(status: &MultiClusterStatus) -> bool {
    conditions::get(&status.conditions, ConditionType::SplitBrainProtected)
        .is_some_and(|condition| condition.status == "True" && condition.reason == "Guarded")
}

/// The plan with the guards that the daemon has added, for comparing it with live objects.
pub(crate) async fn as_applied(
    cluster: &Cluster,
    plan: Plan,
    status: Option<&MultiClusterStatus>,
) -> Result<Plan, ApiError> {
    let is_in_use = status.is_some_and(|status| status.guard.is_some());
    // A finished Job keeps its guard after that was turned off.
    let workloads = plan.workloads_to_guard().filter(|one| is_in_use || one.id.has_fixed_guard()).collect();
    let live = cluster.live_guards(plan.owner(), workloads).await?;
    let plan =
        plan.with_guards(&live.into_iter().filter_map(|(id, live)| Some((id, live.config?))).collect());
    Ok(if is_in_use { plan.allowing_permits() } else { plan })
}
