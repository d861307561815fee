//! The task that observes the workloads while this member leads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flagship_node::{AscentReason, Command, Diagnosis, Directive, ElectionInput, Snapshot, wall_ms};
use flagship_payload::{ApiError, Availability, ObjectId, PodReason, Workload, WorkloadCache};
use flagship_types::{Role, Term};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::daemon::tasks::amend;
use crate::payload::progress::{Activity, Target, Validity};
use crate::payload::serving::Report;
use crate::payload::serving::ledger::{Ledger, Origin};
use crate::payload::step::Steps;

/// How often the clocks are checked. That alone causes no request.
const TICK: Duration = Duration::from_secs(1);
/// How often unavailable workloads are read: a move must not rest on a watch that lags.
const POLL_UNAVAILABLE: Duration = Duration::from_secs(2);
/// How often objects are read that no watch reports: pods, dependents, and everything while the payload cannot be applied.
const POLL: Duration = Duration::from_secs(5);
/// How often custom resources are searched for dependents while all is well.
const SEARCH: Duration = Duration::from_secs(30);
/// A read that takes longer makes the state unknown, which stops the clock of a move.
const SLOW: Duration = Duration::from_secs(3);
/// How long afterPromote waits for a serving payload to become ready too.
const READY_PATIENCE: Duration = Duration::from_secs(10);
/// Stands in for a promote timeout of 0 where it only decides what is reported.
const WITHOUT_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs until the node ends.
pub(crate) async fn run(steps: Arc<Steps>, targets: watch::Receiver<Target>) {
    let steps = &*steps;
    let mut directives = steps.node.directive();
    let mut monitor: Option<Monitor<'_>> = None;
    let mut served = false;
    loop {
        let directive = directives.borrow_and_update().clone();
        match directive {
            Directive::Run { term, resumed } => {
                let same_lead = monitor.take().filter(|monitor| resumed || monitor.term == term);
                let monitor =
                    monitor.insert(same_lead.unwrap_or_else(|| Monitor::new(steps, term, resumed, served)));
                monitor.term = term;
                tokio::select! {
                    biased;
                    changed = directives.changed() => if changed.is_ok() { continue },
                    () = monitor.watch(&targets) => {}
                }
            }
            Directive::Absent => {
                monitor = None;
                steps.report(|progress| progress.serving = Report::default());
                tokio::select! {
                    biased;
                    changed = directives.changed() => if changed.is_ok() { continue },
                    () = follow_leader(steps, &mut served) => {}
                }
            }
            Directive::Hold => unobserved(steps, None),
            // The ledger stays, as the stop may be called off.
            Directive::Stop { .. } => {
                unobserved(steps, None);
                steps.report(|progress| progress.serving.available = false);
            }
        }
        if directives.changed().await.is_err() {
            return;
        }
    }
}

fn unobserved(steps: &Steps, cause: Option<String>) {
    steps.report(|progress| {
        let serving = &mut progress.serving;
        (serving.observed, serving.diagnosis, serving.cause) = (false, Diagnosis::Unobserved, cause);
    });
}

/// Tracks whether the leader's payload serves. That cannot be read later, once it has stopped.
async fn follow_leader(steps: &Steps, served: &mut bool) {
    let mut changed = steps.node.changed();
    loop {
        let snapshot = steps.node.snapshot();
        let name = snapshot.leader.as_ref().filter(|leader| **leader != snapshot.member);
        let leader = snapshot.members.iter().find(|member| Some(&member.name) == name);
        if let Some(leader) = leader.filter(|leader| leader.role == Some(Role::Leader)) {
            *served = leader.health.payload_ready;
        }
        if changed.changed().await.is_err() {
            return;
        }
    }
}

fn origin(snapshot: &Snapshot, served: bool) -> Origin {
    let Some(ascent) = &snapshot.ascent else { return Origin::Untried };
    match (ascent.reason, &ascent.predecessor) {
        (AscentReason::Unhealthy, Some(failed)) => Origin::FailedIn(failed.to_string()),
        (AscentReason::Regained | AscentReason::Found, _) => Origin::Untried,
        _ if served => Origin::Served,
        _ => Origin::Untried,
    }
}

/// The state of one lead.
struct Monitor<'a> {
    steps: &'a Steps,
    term: Term,
    ledger: Ledger,
    /// An earlier process applied the payload and left no ledger.
    inherited: bool,
    /// When that process would have moved the lead.
    move_at: Option<Timestamp>,
    cache: WorkloadCache,
    workloads: Vec<Workload>,
    /// Whether the whole payload had been applied when `workloads` was read.
    applied: bool,
    read_at: Option<Instant>,
    unready_since: Option<Instant>,
    overdue: bool,
    pod_reason: Option<(ObjectId, Option<PodReason>)>,
    explained_at: Instant,
}

impl<'a> Monitor<'a> {
    fn new(steps: &'a Steps, term: Term, resumed: bool, served: bool) -> Self {
        let stored = if resumed { steps.progress.borrow().serving.clone() } else { Report::default() };
        let fresh = || Ledger::new(origin(&steps.node.snapshot(), served));
        let has_objects = !steps.tracker.borrow().inventory.is_empty();
        let is_promoted = steps.told.lock().is_ok_and(|told| !told.blocked);
        let status = stored.status.filter(|status| has_objects || status.failed_in.is_some());
        Self {
            steps,
            term,
            ledger: status.as_ref().map_or_else(fresh, Ledger::restored),
            inherited: resumed && has_objects && is_promoted && status.is_none(),
            move_at: status.and_then(|status| status.move_at).map(|at| at.0),
            cache: WorkloadCache::default(),
            workloads: Vec::new(),
            applied: false,
            read_at: None,
            unready_since: None,
            overdue: stored.overdue,
            pod_reason: None,
            explained_at: Instant::now(),
        }
    }

    async fn watch(&mut self, targets: &watch::Receiver<Target>) {
        let steps = self.steps;
        steps.changes.add(None);
        loop {
            let is_news = timeout(TICK, steps.changes.wake.notified()).await.is_ok();
            let is_due = self.is_poll_due() || is_news;
            if is_due && let Err(error) = self.read().await {
                unobserved(steps, Some(error.to_string()));
                continue;
            }
            let is_calm =
                steps.progress.borrow().ready && self.unready_since.is_none() && !self.ledger.is_proving();
            if !is_due && is_calm {
                continue;
            }
            let promote_timeout = targets.borrow().settings.health.promote_timeout;
            let culprit = self.judge(promote_timeout.unwrap_or(WITHOUT_TIMEOUT));
            if let Some(at) = self.move_at.take().filter(|_| !self.ledger.serves()) {
                let left = Duration::try_from(at.duration_since(Timestamp::now())).unwrap_or_default();
                steps.node.tell(Command::Election(ElectionInput::ResumeCountdown(left))).await;
            }
            if self.ledger.serving_since().is_some_and(|since| since.elapsed() >= READY_PATIENCE) {
                // The lead stays with a payload that never becomes ready, so traffic has to follow it.
                steps.promotion_is_through(self.term).await;
                steps.after_promote(self.term, &targets.borrow());
            }
            self.explain(culprit).await;
        }
    }

    /// Whether to read without news from a watch. Invalidates what has to be read then.
    fn is_poll_due(&mut self) -> bool {
        let Some(age) = self.read_at.map(|at| at.elapsed()) else { return true };
        let progress = self.steps.progress.borrow();
        let is_watched = progress.validity == Validity::Valid
            && progress.error.is_none()
            && progress.activity == Activity::Idle;
        if !is_watched && age >= if self.ledger.serves() { POLL } else { POLL_UNAVAILABLE } {
            self.cache.invalidate(None);
            return true;
        }
        if !self.ledger.serves() && age >= POLL_UNAVAILABLE {
            let down = self.workloads.iter().filter(|one| one.availability == Availability::Unavailable);
            self.cache.invalidate(Some(&down.map(|one| one.id.clone()).collect::<BTreeSet<_>>()));
            return true;
        }
        self.cache.has_custom_resources() && age >= if self.ledger.is_proving() { POLL } else { SEARCH }
    }

    async fn read(&mut self) -> Result<(), ApiError> {
        let steps = self.steps;
        let applied = self.inherited
            || steps.changes.is_partly_applied(self.term)
            || steps.progress.borrow().applied.is_some();
        let changed = steps.changes.take().filter(|_| applied == self.applied);
        self.cache.invalidate(changed.as_ref());
        (self.applied, self.read_at) = (applied, None);
        let inventory = steps.tracker.borrow().inventory.clone();
        let mut read = Box::pin(self.cache.read(&steps.cluster, &inventory));
        self.workloads = match timeout(SLOW, &mut read).await {
            Ok(workloads) => workloads?,
            Err(_) => {
                unobserved(steps, Some("the API server is responding slowly".into()));
                (&mut read).await?
            }
        };
        drop(read);
        self.read_at = Some(Instant::now());
        let sizes = self.cache.replicas().map(|(id, replicas)| (steps.owner.key_of(id), replicas));
        amend(&steps.checks.record, |record| record.observe_replicas(sizes, wall_ms()));
        Ok(())
    }

    /// Reports the last observation. Returns the workload that it names.
    fn judge(&mut self, promote_timeout: Duration) -> Option<Workload> {
        let now = Instant::now();
        let edited = self.ledger.observe(&self.workloads, self.applied, promote_timeout, now);
        let (diagnosis, culprit) = self.ledger.diagnose(&self.workloads);
        let culprit = culprit.or_else(|| self.workloads.iter().find(|workload| !workload.ready));
        let available = self.ledger.serves();
        let is_well =
            self.steps.progress.borrow().ready && culprit.is_none() && !self.ledger.is_failing_release();
        if edited || is_well {
            (self.unready_since, self.overdue) = (None, false);
        }
        if !is_well {
            self.overdue |= now >= *self.unready_since.get_or_insert(now) + promote_timeout;
        }
        self.pod_reason.take_if(|(id, _)| edited || culprit.is_none_or(|workload| workload.id != *id));
        let reason = self.pod_reason.as_ref().and_then(|(_, reason)| reason.as_ref());
        let is_down = culprit.is_some_and(|workload| workload.availability == Availability::Unavailable);
        let cause =
            culprit.filter(|_| self.ledger.is_applied()).map(|Workload { id, detail, .. }| match reason {
                Some(reason) => format!("{id}: {detail} ({})", reason.text),
                None => format!("{id}: {detail}"),
            });
        let report = Report {
            observed: true,
            available,
            settled: self.ledger.is_settled(),
            overdue: self.overdue || culprit.is_some_and(|workload| workload.failed),
            diagnosis,
            cause,
            pod_failure: reason
                .filter(|reason| is_down && reason.is_failure)
                .map(|reason| reason.text.clone()),
            untried: self.ledger.untried(&self.workloads).map(|workload| workload.id.clone()),
            status: Some(self.ledger.status()),
        };
        self.steps.report(|progress| progress.serving = report);
        culprit.cloned()
    }

    /// Reads the pods' reason for the next report.
    async fn explain(&mut self, culprit: Option<Workload>) {
        let has_reason = self.pod_reason.as_ref().is_some_and(|(_, reason)| reason.is_some());
        let pause = if has_reason || self.overdue { POLL } else { TICK };
        let Some(workload) = culprit.filter(|_| self.explained_at.elapsed() >= pause) else { return };
        if let Ok(reason) = timeout(SLOW, Box::pin(self.steps.cluster.pod_reason(&workload))).await {
            self.pod_reason = Some((workload.id, reason));
        }
        self.explained_at = Instant::now();
    }
}
