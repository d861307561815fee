//! The payload runs here: plan, dry run, apply, prune. What follows is in `upkeep`.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flagship_payload::{
    Applied, ApplyError, ApplyOptions, Checked, DeleteError, Failure, Failures, ObjectError, ObjectId, Plan,
    PlanError, Summary,
};
use flagship_types::{Term, format_duration};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::api::happenings::Happening;
use crate::daemon::ports::PayloadResult;
use crate::payload::discovery;
use crate::payload::progress::{Activity, Target};
use crate::payload::step::{Next, Steps, reason};
use crate::payload::upkeep::Upkeep;

/// How long one try waits for what left the payload to be gone. What stays in it is looked after in between.
const PRUNE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often a payload that is left alone is looked at.
const SUSPENDED_LOOK: Duration = Duration::from_secs(5);

/// What runs, under which term, until another directive comes.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub term: Term,
    /// The payload ran here before this directive: it is not disturbed.
    pub resumed: bool,
    pub target: &'a Target,
    pub overtaken: &'a CancellationToken,
}

impl Run<'_> {
    pub(crate) fn options(&self) -> ApplyOptions {
        let apply = self.target.settings.apply;
        ApplyOptions { force: apply.force, timeout: apply.timeout }
    }
}

/// Why a payload was not applied.
enum Refusal {
    /// It cannot be, before somebody changes something. Nothing was written.
    Invalid(&'static str, String),
    /// Not now.
    Failed(String),
    /// A hook has to succeed first. It was told and is shown.
    Blocked(String),
    /// The lead was given up, or is not settled.
    Denied(String),
}

/// What is still to be done about a payload that was applied.
enum Rest {
    /// These could not be applied.
    Refused(Failures),
    /// What left it is not gone.
    NotPruned(String),
}

impl Steps {
    /// Brings the payload in and keeps it. Returns when something is to be done anew.
    pub(crate) async fn keep_running(&self, run: Run<'_>, upkeep: &mut Option<Upkeep>) -> Next {
        let applied = match self.plan(run.target).await {
            Ok(plan) => self.bring_in(&plan, run).await.map(|rest| (plan, rest)),
            Err(refusal) => Err(refusal),
        };
        self.report(|progress| progress.activity = Activity::Idle);
        match applied {
            Ok((plan, None)) => {
                let is_deferred = run.target.settings.apply.prune
                    && !self.tracker.borrow().inventory.not_in(&plan).is_empty();
                let pause = upkeep
                    .as_mut()
                    .map_or(Upkeep::PRUNE_PAUSE.start, |upkeep| upkeep.prune_pause(is_deferred));
                self.keep(&plan, run, upkeep, is_deferred.then(|| Instant::now() + pause)).await;
            }
            Ok((plan, Some(rest))) => {
                let again = Instant::now() + self.told_rest(&rest, run.target);
                self.keep(&plan, run, upkeep, Some(again)).await;
            }
            Err(Refusal::Invalid(reason, message)) => {
                self.invalid(run.target, reason, &message);
                let again = self.after_refusal(run.target);
                // The payload before this edit goes on running, and is kept as it was applied.
                let Some(kept) = upkeep else { return Next::Rest(again) };
                let plan = kept.plan().clone();
                self.watch_over(&plan, kept, run, Some(Instant::now() + again)).await;
            }
            Err(Refusal::Failed(error)) => return self.failed(run.target, &error),
            Err(Refusal::Blocked(error)) => {
                info!(error, "the payload is not applied until the beforePromote hook succeeds");
                return Next::Retry;
            }
            Err(Refusal::Denied(why)) => {
                info!(why, "this member has postponed applying the payload; retrying");
                return Next::Retry;
            }
        }
        Next::Go
    }

    /// Shows what is left to be done. Returns when to try again.
    fn told_rest(&self, rest: &Rest, target: &Target) -> Duration {
        match rest {
            Rest::NotPruned(error) => drop(self.failed(target, error)),
            Rest::Refused(failures) if failures.is_transient() => drop(self.failed(target, failures)),
            Rest::Refused(failures) => self.invalid(target, "PayloadRefused", &failures.to_string()),
        }
        self.after_refusal(target)
    }

    /// The object is suspended: what runs is looked at and not touched.
    pub(crate) async fn leave_alone(&self, overtaken: &CancellationToken) -> Next {
        self.report(|progress| {
            progress.activity = Activity::Idle;
            progress.error = None;
        });
        if let Some(Err(error)) = overtaken.run_until_cancelled(self.observe(None)).await {
            info!(
                error,
                "cannot read the status of the payload's objects while spec.suspend is set; retrying"
            );
        }
        Next::Rest(SUSPENDED_LOOK)
    }

    /// From the object to the cluster. Writes only what differs. Returns what is left to be done; all else was.
    async fn bring_in(&self, plan: &Plan, run: Run<'_>) -> Result<Option<Rest>, Refusal> {
        let Run { term, resumed, target, overtaken } = run;
        let apply = target.settings.apply;
        let known = self.tracker.borrow().clone();
        let checked = self.cluster.examine(plan, term, apply.force, &known).await;
        let refused = checked.refused();
        let is_foreign = |failure: &Failure| matches!(failure.error, ObjectError::NotOurs { .. });
        match &refused {
            Some(all) if all.0.iter().any(is_foreign) => self.find_unmanaged(plan).await,
            Some(all) if all.is_transient() => {}
            _ => self.report(|progress| progress.unmanaged = None),
        }
        match &refused {
            None => self.valid(target),
            // The API server does not answer, or takes nothing.
            Some(all) if all.0.len() == plan.objects().len() && all.is_transient() => {
                return Err(Refusal::Failed(all.to_string()));
            }
            Some(_) => {}
        }
        let prepared = async {
            self.before_promote(term, resumed, target).await?;
            self.promote_database(term, resumed, target).await;
            Ok(())
        };
        // The hook is asked before anything of the payload is written. Each write needs a permit of the node all the
        // same.
        tokio::select! {
            biased;
            () = overtaken.cancelled() => return Err(Refusal::Denied("cancelled because this member's role or spec changed".into())),
            asked = prepared => asked.map_err(Refusal::Blocked)?,
        }
        let before = self.progress.borrow().applied;
        let first = before.map(|(term, _)| term) != Some(term);
        if !checked.is_clean() {
            discovery::note_kinds(&self.context, &self.owner, &self.caller, plan.kinds())
                .await
                .map_err(|error| Refusal::Failed(error.to_string()))?;
            self.report(|progress| {
                progress.activity = Activity::Applying(term);
                // What is only put right stays ready meanwhile.
                progress.ready &= before == Some((term, target.generation));
            });
        }
        let began = Instant::now();
        let applied = match self.write(plan, &checked, run).await {
            Ok(applied) => applied,
            Err(ApplyError::Objects(failures)) => {
                self.runs();
                self.changes.applied_except(plan, &failures, term);
                return Ok(Some(Rest::Refused(failures)));
            }
            Err(ApplyError::Denied(why)) => return Err(Refusal::Denied(why.to_string())),
            Err(error) => return Err(Refusal::Failed(error.to_string())),
        };
        self.runs();
        self.report(|progress| progress.applied = Some((term, target.generation)));
        let pruned = match apply.prune {
            true => self.prune(plan, run).await,
            false => Ok(0),
        };
        let pruned = match pruned {
            Ok(pruned) => pruned,
            Err(DeleteError::Denied(why)) => return Err(Refusal::Denied(why.to_string())),
            Err(error) => {
                return Ok(Some(Rest::NotPruned(format!(
                    "cannot prune objects that were removed from the payload: {error}"
                ))));
            }
        };
        self.accepted();
        self.report(|progress| progress.error = None);
        self.tell_applied(term, applied, pruned, first, resumed, began.elapsed());
        Ok(None)
    }

    /// Something of the payload was written by this process, or found as it should be.
    fn runs(&self) {
        self.ran.store(true, Ordering::Relaxed);
    }

    /// Writes what differs, and counts it. If nothing does this only completes the inventory.
    pub(crate) async fn write(
        &self,
        plan: &Plan,
        checked: &Checked,
        run: Run<'_>,
    ) -> Result<Applied, ApplyError> {
        let began = Instant::now();
        let permits = self.write_permits(run.overtaken);
        let replicas = self.checks.record.borrow().state.as_ref().map(|state| state.replicas.clone());
        let sized =
            Box::pin(self.cluster.with_initial_sizes(plan, checked, &replicas.unwrap_or_default())).await;
        let checked = sized.as_ref().unwrap_or(checked);
        let applied =
            self.cluster.apply(plan, checked, &permits, run.term, run.options(), &self.tracker).await;
        if !checked.is_clean() {
            self.count_apply(run.target, &applied, began.elapsed());
        }
        applied
    }

    async fn prune(&self, plan: &Plan, run: Run<'_>) -> Result<usize, DeleteError> {
        let permits = self.write_permits(run.overtaken);
        let timeout = run.options().timeout.min(PRUNE_TIMEOUT);
        self.cluster.prune(plan, &permits, timeout, &self.tracker).await
    }

    async fn plan(&self, target: &Target) -> Result<Plan, Refusal> {
        let plan = async { Ok(Box::pin(self.with_guards(self.plan_of(target).await?, target)).await?) };
        plan.await.map_err(|error: PlanError| match error.is_transient() {
            true => Refusal::Failed(error.to_string()),
            false => Refusal::Invalid(reason(&error), error.to_string()),
        })
    }

    fn count_apply(&self, target: &Target, result: &Result<Applied, ApplyError>, took: Duration) {
        let result = match result {
            Ok(_) => PayloadResult::Success,
            Err(ApplyError::Denied(_)) => PayloadResult::Superseded,
            Err(_) => PayloadResult::Failure,
        };
        self.context.observer.payload_applied(&target.settings.callsign, &self.member(), result, took);
    }

    pub(crate) fn tell_applied(
        &self,
        term: Term,
        applied: Applied,
        pruned: usize,
        first: bool,
        resumed: bool,
        took: Duration,
    ) {
        let Applied { created, updated, kept } = applied;
        let written = created + updated + pruned;
        if written == 0 {
            if first && resumed {
                info!(%term, objects = kept, "the payload is already up to date; nothing was changed");
            }
            return;
        }
        let mut note =
            format!("payload applied in term {term}, took {}: {created} created", format_duration(took));
        for (count, what) in [(updated, "updated"), (pruned, "pruned"), (kept, "unchanged")] {
            if count > 0 {
                note.push_str(&format!(", {count} {what}"));
            }
        }
        self.happenings.tell(Happening::normal("PayloadApplied", note).under(term));
    }

    /// Reads how the payload is: all of it, or what changed since the last look and what was not ready then.
    pub(crate) async fn observe(&self, changed: Option<&BTreeSet<ObjectId>>) -> Result<Summary, String> {
        self.changes.add(changed);
        let summary = match changed {
            Some(changed) => self.cluster.observe_changed(&self.tracker, changed).await,
            None => self.cluster.observe(&self.tracker).await,
        };
        let summary = summary.map_err(|error| error.to_string())?;
        let first = !self.progress.borrow().ready && summary.is_ready();
        self.report(|progress| {
            progress.ready = summary.is_ready();
            progress.not_ready = summary.failed.clone().or(summary.waiting_for.clone());
        });
        if first {
            info!(objects = summary.total, "the payload is ready");
        }
        Ok(summary)
    }
}
