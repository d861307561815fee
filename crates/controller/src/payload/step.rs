//! What every step for the payload needs: the cluster, the node, write permits, and somebody to tell.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_node::NodeHandle;
use flagship_payload::{Cluster, Owner, Plan, PlanError, Tracker};
use flagship_types::{MemberName, Term};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use crate::api::happenings::{Happening, Teller};
use crate::api::lists::clauses;
use crate::api::request::Caller;
use crate::api::status_writer::StatusHandle;
use crate::daemon::context::Context;
use crate::daemon::guard_ledger::Ledger;
use crate::daemon::tasks::amend;
use crate::payload::database::gate::Gate;
use crate::payload::database::report::unobserved;
use crate::payload::guard::state::{Guard, GuardReport};
use crate::payload::hooks::background::Background;
use crate::payload::preflight::checks::Checks;
use crate::payload::progress::{Progress, Target, Validity};
use crate::payload::serving::{Changes, Report};
use crate::payload::stops;
use crate::payload::write_permit::WritePermits;
use crate::replica::lease::ReplicaLeaseWatch;

/// Warnings that one Event spells out.
const MAX_WARNINGS: usize = 5;

/// What follows a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// The next step at once.
    Go,
    /// Nothing before something changes, or this time is over.
    Rest(Duration),
    /// It failed: try again, a little later each time.
    Retry,
}

/// What the hooks were told of the lead that this member has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Told {
    /// beforePromote is done with: the payload may be written.
    pub promoting: bool,
    /// The term under which afterPromote was sent, or under which there was nothing to tell.
    pub promoted: Option<Term>,
    /// Another member still leads, or is stopping its payload.
    pub split: bool,
    /// That was first seen after the last afterPromote, so the other member may have called the hook since.
    pub outdated: bool,
    /// The node knows that the promotion went through.
    pub through: bool,
    /// beforePromote has yet to succeed: whatever is here was not promoted.
    pub blocked: bool,
    /// And the status says so, for a process that restarts meanwhile.
    pub noted: bool,
    /// Which stop beforeDemote was called for.
    pub demoting: Option<Term>,
}

/// Takes the steps for one member's payload.
pub(crate) struct Steps {
    pub context: Arc<Context>,
    pub caller: Caller,
    /// Where the payload goes.
    pub cluster: Cluster,
    pub owner: Owner,
    pub node: NodeHandle,
    pub tracker: Tracker,
    pub checks: Arc<Checks>,
    pub progress: watch::Sender<Progress>,
    pub status: StatusHandle,
    pub replica_lease: ReplicaLeaseWatch,
    pub happenings: Teller,
    pub told: Mutex<Told>,
    pub background: Background,
    /// It applied the payload once, and so held the lead.
    pub ran: AtomicBool,
    /// Since when the payload of a term has to end at once.
    pub hurried: Mutex<Option<(Term, Instant)>>,
    /// When each object was looked at that carries the payload's label where nothing of it is to run.
    pub looked_at: Mutex<BTreeMap<String, Instant>>,
    /// Since when the trials of a standby's payload are not answered.
    pub unanswered: Mutex<Option<Instant>>,
    /// When what was refused is tried again.
    pub refusals: Mutex<Refusals>,
    pub changes: Changes,
    pub guard: Guard,
    pub database: Gate,
}

/// The pauses between tries of what the API server refuses although nobody changed it. Short at first: one that has just
/// started refuses what it takes a moment later. Then longer: a quota may have been raised.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    generation: i64,
    pause: Duration,
}

impl Refusals {
    const FIRST: Duration = Duration::from_secs(1);
    const MOST: Duration = Duration::from_secs(30);

    /// The next pause for an object of this generation.
    fn next(&mut self, generation: i64) -> Duration {
        let goes_on = self.generation == generation && !self.pause.is_zero();
        let pause = if goes_on { (self.pause * 2).min(Self::MOST) } else { Self::FIRST };
        *self = Self { generation, pause };
        pause
    }
}

impl Steps {
    /// Makes the steps for a running node. Also returns the future that delivers to hooks, which the caller has to poll,
    /// and the receiver of what happens.
    pub(crate) fn new(
        context: Arc<Context>,
        cluster: Cluster,
        owner: Owner,
        node: NodeHandle,
        status: StatusHandle,
        replica_lease: ReplicaLeaseWatch,
        known: flagship_payload::Progress,
    ) -> (Self, impl Future<Output = ()> + Send, mpsc::Receiver<Happening>) {
        let cluster = cluster.sharing(context.api.member(&owner));
        let (happenings, heard) = Teller::new();
        let progress = watch::Sender::new(Progress {
            inventory: known.inventory.to_status(),
            kept: known.kept_objects(),
            job_runs: known.jobs_that_ran(),
            ..Progress::default()
        });
        let caller = Caller::new(Arc::clone(&context.observer));
        let (background, deliver) = Background::new(
            Arc::clone(&context),
            caller.clone(),
            owner.namespace.clone(),
            progress.clone(),
            happenings.clone(),
        );
        let guard = Guard::new(context.issuer.open(node.clone(), Ledger::new(!known.inventory.is_empty())));
        let checks = Arc::new(Checks {
            progress: progress.subscribe(),
            context: Arc::clone(&context),
            caller: caller.clone(),
            cluster: cluster.clone(),
            owner: owner.clone(),
            node: node.clone(),
            tracker: Tracker::new(known),
            capacity: context.capacity.share(&owner),
            ignored: watch::Sender::default(),
            outdated: Notify::new(),
            record: watch::Sender::default(),
        });
        let steps = Self {
            caller,
            cluster,
            tracker: checks.tracker.clone(),
            checks,
            progress,
            context,
            owner,
            node,
            status,
            replica_lease,
            happenings,
            told: Mutex::default(),
            background,
            ran: AtomicBool::new(false),
            hurried: Mutex::default(),
            looked_at: Mutex::default(),
            unanswered: Mutex::default(),
            refusals: Mutex::default(),
            changes: Changes::default(),
            guard,
            database: Gate::default(),
        };
        (steps, deliver, heard)
    }

    /// What an earlier process knew of whether the payload here can be stopped.
    pub(crate) fn remember_stops(&self, status: &MultiClusterStatus) {
        self.report(|progress| progress.stops = stops::remembered(status));
    }

    /// What an earlier process knew of whether the payload has served.
    pub(crate) fn remember_serving(&self, status: &MultiClusterStatus) {
        self.report(|progress| progress.serving = Report::stored(status));
    }

    /// Pods may depend on permits although the guard has been turned off.
    pub(crate) fn remember_guard(&self, status: &MultiClusterStatus) {
        // A stop may have emptied the inventory while permits still run.
        if status.held_term.is_some() {
            *self.guard.account.ledger() = Ledger::new(true);
        }
        self.report(|progress| progress.guard = status.guard.as_ref().map(GuardReport::stored));
    }

    /// A database that has left the spec may not have been released yet.
    pub(crate) fn remember_database(&self, status: &MultiClusterStatus) {
        self.report(|progress| progress.database = status.database.as_deref().map(unobserved));
    }

    /// Starts the guard's tasks, unless they run.
    pub(crate) fn use_guard(&self) {
        self.report(|progress| progress.guard = Some(progress.guard.take().unwrap_or_default()));
    }

    pub(crate) fn guard_report(&self) -> GuardReport {
        self.progress.borrow().guard.clone().unwrap_or_default()
    }

    pub(crate) fn report_guard(&self, change: impl FnOnce(&mut GuardReport)) {
        self.report(|progress| progress.guard.as_mut().map_or((), change));
    }

    /// An earlier process asked beforePromote in vain, if the status says so.
    pub(crate) fn remember_blocked(&mut self, unpromoted: bool) {
        let told = self.told.get_mut().unwrap_or_else(PoisonError::into_inner);
        (told.blocked, told.noted) = (unpromoted, unpromoted);
    }

    /// The write permits for one step. There are none any more once the step is overtaken.
    pub(crate) fn write_permits(&self, overtaken: &CancellationToken) -> WritePermits {
        let (replica_lease, tracker) = (self.replica_lease.clone(), self.tracker.clone());
        WritePermits::new(self.node.clone(), replica_lease, tracker, self.status.clone(), overtaken.clone())
    }

    /// Changes what others see of the progress.
    pub(crate) fn report(&self, change: impl FnOnce(&mut Progress)) {
        amend(&self.progress, change);
    }

    /// Shows an error that is tried again, and counts it.
    pub(crate) fn failed(&self, target: &Target, error: &impl ToString) -> Next {
        let error = error.to_string();
        debug!(error, "payload reconciliation failed; retrying");
        self.context.observer.reconcile_error(&target.settings.callsign, &self.member());
        self.report(|progress| progress.error = Some(error));
        Next::Retry
    }

    pub(crate) fn member(&self) -> MemberName {
        self.node.snapshot().member.clone()
    }

    pub(crate) fn validity(&self) -> Validity {
        self.progress.borrow().validity.clone()
    }

    /// Reads the sources and plans.
    pub(crate) async fn plan_of(&self, target: &Target) -> Result<Plan, PlanError> {
        let plan = self.checks.plan(target).await?;
        let warnings: Vec<String> = plan.warnings().iter().map(ToString::to_string).collect();
        self.warn_once(&warnings, |progress| &progress.warnings);
        let startup = plan.declared_startup();
        self.report(|progress| (progress.warnings, progress.declared_startup) = (warnings, startup));
        Ok(plan)
    }

    /// Tells what may surprise people, unless that was told already.
    pub(crate) fn warn_once(&self, warnings: &[String], told: fn(&Progress) -> &Vec<String>) {
        if !warnings.is_empty() && told(&self.progress.borrow()) != warnings {
            let note = clauses(warnings, MAX_WARNINGS);
            self.happenings.tell(Happening::warning("PayloadWarning", note).event_only());
        }
    }

    /// How long to wait before what was refused is tried again.
    pub(crate) fn after_refusal(&self, target: &Target) -> Duration {
        self.refusals.lock().unwrap_or_else(PoisonError::into_inner).next(target.generation)
    }

    /// Nothing is refused any more.
    pub(crate) fn accepted(&self) {
        *self.refusals.lock().unwrap_or_else(PoisonError::into_inner) = Refusals::default();
    }

    /// The payload could be applied here.
    pub(crate) fn valid(&self, target: &Target) {
        self.report(|progress| {
            progress.validity = Validity::Valid;
            progress.judged = Some(target.generation);
            progress.error = None;
        });
    }

    /// The payload cannot be applied here before somebody changes something.
    pub(crate) fn invalid(&self, target: &Target, reason: &'static str, message: &str) {
        let new = Validity::Invalid { reason, message: message.into() };
        if self.validity() != new {
            let note = format!("the payload cannot be applied: {message}");
            self.happenings.tell(Happening::warning(reason, note).event_only());
        }
        self.report(|progress| {
            progress.validity = new;
            progress.judged = Some(target.generation);
            progress.error = None;
        });
    }
}

/// The reason of the Stalled condition.
pub(crate) fn reason(error: &PlanError) -> &'static str {
    match error {
        PlanError::Source(_) => "PayloadSource",
        PlanError::Parse(_) => "InvalidPayload",
        PlanError::Objections(_) => "PayloadObjection",
        PlanError::Api(_) => "PayloadRefused",
    }
}
