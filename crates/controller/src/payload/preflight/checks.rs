//! Runs this member's side of a preflight. A standby's periodic trial runs the same start checks.

use std::sync::Arc;

use flagship_k8s_api::HookPoint;
use flagship_node::{Diagnosis, NodeHandle, Verdict, wall_ms};
use flagship_payload::{CapacityShare, Check, Cluster, Obstacle, Owner, Plan, PlanError, Severity, Tracker};
use tokio::sync::{Notify, watch};

use super::findings::Findings;
use crate::api::request::Caller;
use crate::daemon::context::Context;
use crate::daemon::tasks::amend;
use crate::payload::connection::home;
use crate::payload::discovery;
use crate::payload::hooks::keys::unusable;
use crate::payload::progress::{Progress, Target, Validity};
use crate::payload::step::reason;
use crate::payload::working_state::record::Record;

/// Why the start checks did not get as far as the pods.
pub(crate) enum Aborted {
    /// The payload cannot be applied here: the condition's reason and message. There is no override.
    Invalid(&'static str, String),
    /// A request failed; retrying may help.
    Transient(String),
}

impl From<PlanError> for Aborted {
    fn from(error: PlanError) -> Self {
        match error.is_transient() {
            true => Self::Transient(error.to_string()),
            false => Self::Invalid(reason(&error), error.to_string()),
        }
    }
}

pub(crate) struct Checks {
    pub context: Arc<Context>,
    pub caller: Caller,
    pub cluster: Cluster,
    pub owner: Owner,
    pub node: NodeHandle,
    pub tracker: Tracker,
    pub capacity: CapacityShare,
    pub progress: watch::Receiver<Progress>,
    /// The value of the annotation that overrides checks.
    pub ignored: watch::Sender<String>,
    /// Makes a standby repeat its trial now.
    pub outdated: Notify,
    /// The working state, and the other members' payloads.
    pub record: watch::Sender<Record>,
}

impl Checks {
    /// Reads the sources and plans.
    pub(crate) async fn plan(&self, target: &Target) -> Result<Plan, PlanError> {
        let plan = async {
            let texts =
                home(&self.context).read_sources(&self.owner.namespace, &target.settings.sources).await?;
            self.cluster.plan(&texts, &self.owner, discovery::reach(&self.context)).await
        };
        let plan = plan.await;
        if let Ok(plan) = &plan {
            self.context.api.member(&self.owner).set_objects(plan.objects().len());
        }
        if !plan.as_ref().is_err_and(PlanError::is_transient) {
            let outline = plan.as_ref().ok().map(|plan| Arc::new(plan.outline()));
            amend(&self.record, |record| record.set_outline(outline, wall_ms()));
        }
        plan
    }

    /// Whether the payload could be applied here, and would run.
    pub(crate) async fn start(
        &self,
        target: &Target,
        plan: impl Future<Output = Result<Plan, PlanError>>,
    ) -> Result<Findings, Aborted> {
        if self.node.snapshot().quorum && target.settings.destination.kube_config.is_some() {
            let message = "spec.apply.kubeConfig cannot be used while the fleet is in Quorum mode. In that \
                mode the payload must stop before another member starts it, and the daemon cannot guarantee \
                that in a remote cluster. Run a daemon in that cluster instead";
            return Err(Aborted::Invalid("PayloadElsewhere", message.into()));
        }
        let plan = plan.await?;
        let checked =
            match self.cluster.check(&plan, self.node.snapshot().term, target.settings.apply.force).await {
                Ok(checked) => checked,
                Err(failures) if failures.is_transient() => {
                    return Err(Aborted::Transient(failures.to_string()));
                }
                Err(failures) => return Err(Aborted::Invalid("PayloadRefused", failures.to_string())),
            };
        // The only hook without which nothing would be written here.
        let point = HookPoint::BeforePromote;
        if let Some(hook) = target.settings.hooks.at(point).filter(|hook| hook.must_succeed) {
            match unusable(&self.context, &self.caller, &self.owner.namespace, point, hook).await {
                Ok(None) => {}
                Ok(Some(hook)) => return Err(Aborted::Invalid(hook.reason, hook.message)),
                Err(error) => return Err(Aborted::Transient(error.to_string())),
            }
        }
        let share = target.settings.destination.kube_config.is_none().then_some(&self.capacity);
        let found = Box::pin(self.cluster.preflight_start_among(&plan, &checked, share)).await;
        let mut found = found.map_err(|error| Aborted::Transient(error.to_string()))?;
        found.extend(Box::pin(self.cluster.cron_job_permission(&plan)).await);
        Ok(self.findings(found))
    }

    /// The successor's side.
    pub(super) async fn start_verdict(&self, target: &Target) -> Verdict {
        match self.start(target, self.plan(target)).await {
            Ok(findings) => findings.with_warnings(&self.progress.borrow().warm_failures).verdict(),
            Err(Aborted::Invalid(_, message)) => Verdict::Failed(message),
            Err(Aborted::Transient(error)) => self.incomplete(error),
        }
    }

    /// The leader's side.
    pub(super) async fn stop_verdict(&self, target: &Target) -> Verdict {
        let plan = match self.plan(target).await {
            Err(error) if error.is_transient() => return self.incomplete(error.to_string()),
            plan => plan.ok(),
        };
        let inventory = self.tracker.borrow().inventory.clone();
        match Box::pin(self.cluster.preflight_stop(&self.owner, plan.as_ref(), &inventory)).await {
            Ok(found) => {
                // An unmanaged workload is refused too, and has its own remedy.
                let refused =
                    self.refused_edit().filter(|_| found.iter().all(|one| one.check != Check::Unmanaged));
                self.findings(found.into_iter().chain(self.unproven_release()).chain(refused).collect())
                    .verdict()
            }
            Err(error) => self.incomplete(error.to_string()),
        }
    }

    /// Another cluster starts only the newest revision, and old pods cannot be brought back.
    fn unproven_release(&self) -> Option<Obstacle> {
        let serving = &self.progress.borrow().serving;
        let old_pods = "only pods of an older revision are serving. Moving the payload would delete them \
             and start only the new revision, whose rollout has not finished";
        let (severity, what, detail) = match (serving.diagnosis, &serving.untried) {
            (Diagnosis::Rollout, _) => (Severity::Fatal, old_pods, serving.cause.clone()),
            (_, Some(untried)) => (Severity::Fatal, old_pods, Some(untried.to_string())),
            (Diagnosis::BadRelease, _) => (
                Severity::Warning,
                "a workload has not been available since its last edit",
                serving.cause.clone(),
            ),
            _ => return None,
        };
        let cause = detail.map_or_else(|| what.into(), |detail| format!("{what} ({detail})"));
        let mut obstacle =
            Obstacle::new(Check::Rollout, cause, "finish the rollout, or roll the payload back");
        obstacle.severity = severity;
        Some(obstacle)
    }

    /// The pods that serve predate an edit that was never applied here, so the successor would start an untried revision.
    fn refused_edit(&self) -> Option<Obstacle> {
        let progress = self.progress.borrow();
        let Validity::Invalid { reason, .. } = progress.validity else { return None };
        let cause = format!(
            "the current payload could not be applied (the leader's Stalled condition, reason {reason}, \
             says why). Pods of an earlier version are still serving, and moving the payload would delete \
             them"
        );
        progress
            .serving
            .serves()
            .then(|| Obstacle::new(Check::Rollout, cause, "fix the cause, or roll the payload back"))
    }

    pub(super) fn incomplete(&self, cause: String) -> Verdict {
        self.findings(vec![Obstacle::new(Check::Incomplete, cause, "retry")]).verdict()
    }

    fn findings(&self, found: Vec<Obstacle>) -> Findings {
        Findings::new(found, &self.ignored.borrow(), &self.owner)
    }
}
