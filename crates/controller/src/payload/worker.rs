//! Carries out the node's directive for the payload (E5): a state to reach, always the newest one. This file is the
//! loop that takes one step after the other, and the only place where a step is tried again. The steps are in
//! `promote` and `demote`.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::HookPoint;
use flagship_node::Directive;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::stop_backlog::StopBacklog;
use crate::daemon::tasks::{AbortOnDrop, amend};
use crate::payload::arrivals::Arrivals;
use crate::payload::database;
use crate::payload::demote::ends_at_once;
use crate::payload::guard;
use crate::payload::hooks::keys::look_after_keys;
use crate::payload::progress::{Activity, Progress, Target};
use crate::payload::promote::Run;
use crate::payload::serving::monitor;
use crate::payload::step::{Next, Steps};
use crate::payload::stops::{SOON, Trials, announce_backlog, try_to_stop};
use crate::payload::upkeep::Upkeep;
use crate::payload::warmth::keep_warm;
use crate::payload::working_state;

/// A new directive overtakes the step that is under way. That step gets no write permit any more, but may go on for
/// this long, so that its last writes are answered before the next step looks at the cluster. Writes that arrive later
/// still are found by label: at the end of a stop, when this member becomes a standby, and every few minutes from then
/// on.
const GRACE: Duration = Duration::from_secs(1);
/// The same, if the payload has to end at once: the stop looks for late writes by itself.
const HASTY_GRACE: Duration = Duration::from_millis(100);
/// The pause after a failed step, at first and at most.
const RETRY: Duration = Duration::from_millis(200);
const MAX_RETRY: Duration = Duration::from_secs(5);
/// The longest pause while the payload has to end at once: an API server that comes back is asked soon.
const HASTY_RETRY: Duration = Duration::from_millis(500);

/// Between two copies of the payload's progress: it changes with each object, and each copy has them all.
const GATHER: Duration = Duration::from_millis(20);

/// The loop, with the directive and the object that it watches.
pub(crate) struct PayloadWorker {
    steps: Arc<Steps>,
    directive: watch::Receiver<Directive>,
    targets: watch::Receiver<Target>,
}

impl PayloadWorker {
    /// Starts the worker, and what delivers to hooks beside it. It ends with its handle, or with the node.
    pub(crate) fn spawn(
        steps: Steps,
        deliver: impl Future<Output = ()> + Send + 'static,
        targets: watch::Receiver<Target>,
    ) -> AbortOnDrop {
        let forward = forward(steps.tracker.subscribe(), steps.progress.clone());
        let (cluster, node, tracker) = (steps.cluster.clone(), steps.node.clone(), steps.tracker.clone());
        let stops = try_to_stop(
            cluster,
            Trials::new(steps.context.clone(), steps.owner.clone()),
            node,
            steps.replica_lease.clone(),
            tracker,
            steps.progress.clone(),
        );
        let backlog = announce_backlog(
            StopBacklog::of(&steps.context, &steps.cluster, &steps.owner),
            steps.node.clone(),
            steps.progress.clone(),
            steps.context.ticks(SOON),
        );
        let (context, namespace) = (Arc::clone(&steps.context), steps.owner.namespace.clone());
        let keys = look_after_keys(
            context,
            steps.caller.clone(),
            namespace,
            targets.clone(),
            steps.progress.clone(),
        );
        let steps = Arc::new(steps);
        let serving = Box::pin(monitor::run(Arc::clone(&steps), targets.clone()));
        let warmth = Box::pin(keep_warm(Arc::clone(&steps), targets.clone()));
        let state = Box::pin(working_state::run(Arc::clone(&steps), steps.node.events(), targets.clone()));
        let guard = Box::pin(guard::task::run(Arc::clone(&steps), targets.clone()));
        let database = Box::pin(database::task::run(Arc::clone(&steps), targets.clone()));
        let worker = Self { directive: steps.node.directive(), steps, targets };
        // Boxed, or the task would hold each of them twice.
        let (work, deliver) = (Box::pin(worker.run()), Box::pin(deliver));
        let (forward, stops, backlog, keys) =
            (Box::pin(forward), Box::pin(stops), Box::pin(backlog), Box::pin(keys));
        let task = async move {
            tokio::select! {
                () = work => {}
                () = forward => {}
                () = serving => {}
                () = state => {}
                () = deliver => {}
                () = stops => {}
                () = backlog => {}
                () = warmth => {}
                () = keys => {}
                () = guard => {}
                () = database => {}
            }
        };
        AbortOnDrop(tokio::spawn(task.in_current_span()))
    }

    async fn run(mut self) {
        let mut retry = RETRY;
        // Not fields: watches can be sent to another thread, but not shared with it.
        let (mut upkeep, mut arrivals) = (None, Arrivals::default());
        loop {
            let directive = self.directive.borrow_and_update().clone();
            let target = self.targets.borrow_and_update().clone();
            if !matches!(directive, Directive::Run { .. }) {
                upkeep = None;
            }
            // Nothing shows that another cluster's etcd was restored, after which its watches stay silent.
            if directive != Directive::Absent || target.settings.destination.kube_config.is_some() {
                arrivals = Arrivals::default();
            }
            self.begin(&directive);
            let mut changes = Changes { directive: self.directive.clone(), targets: self.targets.clone() };
            let overtaken = CancellationToken::new();
            let next = {
                let mut step = pin!(self.step(&directive, &target, &overtaken, &mut upkeep));
                tokio::select! {
                    biased;
                    next = &mut step => Some(next),
                    () = changes.wait() => {
                        overtaken.cancel();
                        let grace = if self.is_hasty(&self.directive.borrow()) { HASTY_GRACE } else { GRACE };
                        tokio::time::timeout(grace, step).await.ok()
                    }
                }
            };
            if self.directive.has_changed().is_err() {
                return;
            }
            let pause = match next {
                _ if overtaken.is_cancelled() => continue,
                None | Some(Next::Go) => {
                    retry = RETRY;
                    continue;
                }
                Some(Next::Rest(time)) => {
                    retry = RETRY;
                    time
                }
                Some(Next::Retry) => {
                    let most = if self.is_hasty(&directive) { HASTY_RETRY } else { MAX_RETRY };
                    let time = retry.min(most);
                    retry = (retry * 2).min(MAX_RETRY);
                    time
                }
            };
            let is_absent = directive == Directive::Absent && !planted::has(PlantedBug::ArrivalsOverlooked);
            tokio::select! {
                () = changes.wait() => retry = RETRY,
                () = tokio::time::sleep(pause) => {}
                () = self.steps.something_appears(&target.settings.sources, &mut arrivals), if is_absent => {}
                () = self.steps.checks.outdated.notified(), if directive == Directive::Absent => {}
            }
        }
    }

    /// A new directive came, and nothing of it is carried out yet.
    fn begin(&self, directive: &Directive) {
        let running = matches!(directive, Directive::Run { .. } | Directive::Hold);
        let stopping = matches!(directive, Directive::Stop { .. });
        if running {
            self.steps.checks.capacity.withdraw();
            self.steps.guard.account.ledger().is_closed = false;
        }
        self.steps.report(|progress| {
            progress.settled = false;
            if !running {
                progress.applied = None;
                progress.ready = false;
                progress.not_ready = None;
                progress.fights.clear();
                progress.hooks.remove(&HookPoint::BeforePromote);
                progress.hooks.remove(&HookPoint::AfterPromote);
            }
            if !stopping {
                progress.stuck = None;
            }
        });
    }

    async fn step(
        &self,
        directive: &Directive,
        target: &Target,
        overtaken: &CancellationToken,
        upkeep: &mut Option<Upkeep>,
    ) -> Next {
        match directive {
            Directive::Hold => {
                self.steps.report(|progress| progress.activity = Activity::Idle);
                Next::Rest(Duration::MAX)
            }
            Directive::Absent => self.steps.keep_absent(target, overtaken).await,
            Directive::Run { .. } if target.settings.suspend => self.steps.leave_alone(overtaken).await,
            Directive::Run { term, resumed } => {
                let run = Run { term: *term, resumed: *resumed, target, overtaken };
                tokio::select! {
                    biased;
                    never = self.steps.repeat_after_splits(*term, target) => match never {},
                    next = self.steps.keep_running(run, upkeep) => next,
                }
            }
            Directive::Stop { term, reason } => self.steps.stop(*term, *reason, target, overtaken).await,
        }
    }

    /// Whether the payload has to end at once.
    fn is_hasty(&self, directive: &Directive) -> bool {
        let Directive::Stop { reason, .. } = directive else { return false };
        ends_at_once(*reason, self.steps.node.snapshot().quorum)
    }
}

/// What overtakes a step.
struct Changes {
    directive: watch::Receiver<Directive>,
    targets: watch::Receiver<Target>,
}

impl Changes {
    /// Until either changes, or ends.
    async fn wait(&mut self) {
        tokio::select! {
            _ = self.directive.changed() => {}
            _ = self.targets.changed() => {}
        }
    }
}

/// Copies the payload's own progress into what the member's task sees, as it changes.
async fn forward(
    mut tracked: watch::Receiver<flagship_payload::Progress>,
    progress: watch::Sender<Progress>,
) {
    while tracked.changed().await.is_ok() {
        let now = tracked.borrow_and_update().clone();
        amend(&progress, |progress| {
            progress.inventory = now.inventory.to_status();
            progress.kept = now.kept_objects();
            progress.job_runs = now.jobs_that_ran();
            progress.unconfirmed = now.unconfirmed;
            progress.restarted = now.restarted;
            match &mut progress.activity {
                Activity::Deleting(waiting) => *waiting = now.waiting_for,
                Activity::Applying(_) | Activity::Idle => progress.not_ready = now.waiting_for,
            }
        });
        tokio::time::sleep(GATHER).await;
    }
}

#[cfg(test)]
#[path = "worker_tests.rs"]
pub(crate) mod tests;
