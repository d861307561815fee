//! The loop that observes the database, asks the coordinator, and carries out its action.

use std::sync::Arc;
use std::time::Duration;

use flagship_database::{Action, Coordinator, Names, Observation, Policy};
use flagship_k8s_api::Durability;
use flagship_k8s_api::internal::{CommitsStoppedStatus, DatabaseSpec};
use flagship_node::{Command, DatabaseCommand, Directive, boot_now, wall_ms};
use flagship_types::{DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, Purpose};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::gate::Change;
use super::object::{DatabaseApi, Writer};
use super::observer::Observer;
use super::report::{self, CommittedSet, ShownLag};
use super::rewind::Rewinder;
use super::stopped::Situation;
use crate::api::happenings::Happening;
use crate::daemon::tasks::{tell, until};
use crate::payload::progress::{Progress, Target};
use crate::payload::step::Steps;

const INTERVAL: Duration = Duration::from_secs(1);
/// While the payload waits for a role change, for at most [`HURRY_FOR`].
const SHORT_INTERVAL: Duration = Duration::from_millis(200);
/// The same for a demotion, which mostly needs no probe.
const DEMOTION_INTERVAL: Duration = Duration::from_millis(100);
const HURRY_FOR: Duration = Duration::from_secs(60);
/// How often the node is asked whether a set is committed. That needs no request.
const COMMIT_POLL: Duration = Duration::from_millis(20);
const UNCOMMITTED: DatabaseDuty = DatabaseDuty::Lead { is_committed: false };

/// Runs for as long as it is polled. A member without a database makes no requests.
pub(crate) async fn run(steps: Arc<Steps>, mut targets: watch::Receiver<Target>) {
    loop {
        let stored = steps.progress.borrow().database.as_ref().map(|status| status.spec());
        let Some(spec) = stored.or_else(|| targets.borrow().settings.database.clone()) else {
            until(&mut targets, |target| target.settings.database.is_some()).await;
            continue;
        };
        // Until its copy has been read, this member must not be elected.
        steps.node.tell(Command::Database(DatabaseCommand::Report(Some(DatabaseReport::default())))).await;
        if Box::pin(Task::new(&steps, spec).until_released(&targets)).await.is_none() {
            return;
        }
        info!("the database is no longer managed, and keeps its role");
        steps.node.tell(Command::Database(DatabaseCommand::Report(None))).await;
        steps.context.observer.database(&steps.node.snapshot().callsign, &steps.member(), None);
        steps.context.observer.database_commit_wait(&steps.node.snapshot().callsign, &steps.member(), None);
        steps.report(|progress| progress.database = None);
    }
}

/// Until the view has changed, and its set is committed.
async fn next_view(steps: &Steps, old: &DatabaseView) {
    while steps.node.database_view().await.is_some_and(|view| view == *old || view.duty == UNCOMMITTED) {
        sleep(COMMIT_POLL).await;
    }
}

struct Task<'a> {
    steps: &'a Steps,
    spec: DatabaseSpec,
    observer: Observer,
    coordinator: Coordinator,
    lag: ShownLag,
    committed: CommittedSet,
    rewinder: Rewinder,
    /// What the status says about stopped commits.
    stopped: Option<CommitsStoppedStatus>,
    /// What the election was last told.
    hands_over: bool,
    is_suspended: bool,
    /// During a promotion: an observation that the next turn can use, and when it ended.
    recent: Option<(Observation, Instant)>,
    allowed_since: Option<Instant>,
    /// Why the last action failed.
    error: Option<String>,
}

impl<'a> Task<'a> {
    fn new(steps: &'a Steps, spec: DatabaseSpec) -> Self {
        let (snapshot, namespace) = (steps.node.snapshot(), steps.owner.namespace.clone());
        let api =
            DatabaseApi { client: steps.cluster.client().clone(), caller: steps.caller.clone(), namespace };
        let names = Names {
            fleet: snapshot.callsign.to_string(),
            name: spec.name.clone(),
            member: snapshot.member.to_string(),
            peer: None,
        };
        let coordinator = Coordinator::new(snapshot.member.clone());
        Self {
            steps,
            spec,
            observer: Observer::new(api, names),
            coordinator,
            lag: ShownLag::default(),
            committed: CommittedSet::default(),
            rewinder: Rewinder::default(),
            stopped: None,
            hands_over: false,
            is_suspended: false,
            recent: None,
            allowed_since: None,
            error: None,
        }
    }

    /// `None`: the node has ended.
    async fn until_released(mut self, targets: &watch::Receiver<Target>) -> Option<()> {
        let mut directives = self.steps.node.directive();
        loop {
            let change = match *directives.borrow_and_update() {
                Directive::Run { term, .. } => Some(Change::Promotion(term)),
                Directive::Stop { term, .. } => Some(Change::Demotion(term)),
                Directive::Hold | Directive::Absent => None,
            };
            let policy = self.policy(&targets.borrow());
            tokio::select! {
                biased;
                changed = directives.changed() => {
                    changed.ok()?;
                    self.steps.database.done.send_replace(None);
                    (self.allowed_since, self.recent) = (None, None);
                }
                is_released = Box::pin(self.turn(policy, change)) => if is_released? { return Some(()) },
            }
        }
    }

    fn policy(&mut self, target: &Target) -> Policy {
        let mut policy = Policy::default();
        match target.settings.database.as_ref().filter(|wanted| wanted.name == self.spec.name) {
            Some(wanted) => self.spec.clone_from(wanted),
            // An invalid spec is replaced by a suspended one, which must not weaken the guarantee.
            None if target.settings.suspend => {}
            None => (policy.release, self.spec.durability) = (true, Some(Durability::Asynchronous)),
        }
        policy.durability = self.spec.durability.unwrap_or_default().into();
        policy.down_timeout = self.spec.failover_after(&target.settings.health);
        policy.auto_rewind = self.spec.auto_rewind
            && !target.settings.suspend
            && self.observer.site.as_ref().is_some_and(|site| site.rewind().is_some());
        self.is_suspended = target.settings.suspend;
        policy.wall = wall_ms() / 1000;
        policy
    }

    /// One decision and the pause after it. Returns whether the database is released.
    async fn turn(&mut self, mut policy: Policy, change: Option<Change>) -> Option<bool> {
        let (steps, began) = (self.steps, Instant::now());
        let leads = matches!(change, Some(Change::Promotion(_)));
        let (seen, seen_at) = match self.recent.take().filter(|(_, at)| at.elapsed() < INTERVAL) {
            Some(recent) => recent,
            None => (
                self.observer.observe(&self.spec, &steps.node.database_view().await?, leads).await,
                Instant::now(),
            ),
        };
        let view = steps.node.database_view().await?;
        if self.observer.site.as_ref().is_some_and(|site| site.names().peer != self.observer.peer(&view)) {
            sleep(COMMIT_POLL).await;
            return Some(false);
        }
        let mut gate = steps.database.allowed.subscribe();
        let allowed = change.filter(|_| *gate.borrow() == change);
        policy.may_promote = matches!(allowed, Some(Change::Promotion(_)));
        policy.may_demote = matches!(allowed, Some(Change::Demotion(_)));
        let hurries = allowed.is_some() && self.allowed_since.get_or_insert(began).elapsed() < HURRY_FOR;
        if let Some((action, succeeded)) = self.rewinder.poll() {
            self.coordinator.finished(&action, succeeded);
        }
        let action = self.coordinator.step(&view, &seen, policy, boot_now());
        self.publish(&view, &seen, policy, action.as_ref()).await;
        let done = change.filter(|change| match change {
            Change::Promotion(_) => self.coordinator.is_serving(&view, &seen),
            Change::Demotion(_) => self.coordinator.has_stepped_down(&view, &seen),
        });
        tell(&steps.database.done, done);
        self.error = match &action {
            Some(action) => self.attempt(action, &view, &seen).await,
            None if self.coordinator.is_released(&view, &seen) => return Some(true),
            None => None,
        };
        let short = if leads { SHORT_INTERVAL } else { DEMOTION_INTERVAL };
        let next = began + if hurries && done.is_none() { short } else { INTERVAL };
        let awaits_node = match view.duty {
            DatabaseDuty::Hold => change.is_some(),
            _ => {
                matches!(action, Some(Action::Propose(_)))
                    || (view.duty == UNCOMMITTED && view.in_sync.is_some())
            }
        };
        tokio::select! {
            () = tokio::time::sleep_until(next), if !awaits_node => return Some(false),
            _ = tokio::time::timeout(INTERVAL, next_view(steps, &view)), if awaits_node => {}
            _ = gate.changed() => {}
        }
        // Only the node or the payload has changed, and nobody can commit meanwhile. The patch is conditional.
        let is_unchanged = matches!(action, None | Some(Action::Propose(_)));
        self.recent =
            (leads && is_unchanged && seen.writable && !seen.settings.primary).then_some((seen, seen_at));
        Some(false)
    }

    async fn publish(
        &mut self,
        view: &DatabaseView,
        seen: &Observation,
        policy: Policy,
        action: Option<&Action>,
    ) {
        let (snapshot, report) = (self.steps.node.snapshot(), self.coordinator.report(view, seen));
        if let Some(event) = self.committed.update(view) {
            self.steps.happenings.tell(event);
        }
        let (problems, warnings) = self.findings(view, seen, report);
        let mut status =
            report::status(&self.spec, view, (&snapshot.member, report), seen, &problems, &warnings);
        status.restart_pending = self.coordinator.is_restart_expected(seen);
        let (is_suspended, has_timeout) = (self.is_suspended, policy.down_timeout.is_some());
        let situation = Situation { snapshot: &snapshot, view, status: &status, is_suspended, has_timeout };
        let now = i64::try_from(policy.wall).unwrap_or_default();
        self.stopped =
            self.coordinator.stopped().map(|stopped| situation.describe(stopped, self.stopped.as_ref(), now));
        status.commits_stopped.clone_from(&self.stopped);
        if !std::mem::replace(&mut self.hands_over, report.hands_over) && report.hands_over {
            let cause = self.stopped.as_ref().map_or("it cannot be promoted", |stopped| &stopped.message);
            let note = format!("the database in this cluster cannot commit: {cause}");
            self.steps.happenings.tell(Happening::warning("DatabaseFailed", note));
        }
        let (observer, callsign, member) =
            (&self.steps.context.observer, &snapshot.callsign, &snapshot.member);
        observer.database(callsign, member, Some(&status.clone().into()));
        let leads = self.stopped.is_some() || matches!(view.duty, DatabaseDuty::Lead { .. });
        observer.database_commit_wait(callsign, member, leads.then(|| self.coordinator.commit_wait(seen)));
        self.lag.steady(&mut status);
        let will_wait = matches!(action, Some(Action::Patch(settings)) if settings.wait);
        let waits = seen.settings.primary && (seen.settings.wait || will_wait);
        let is_known =
            |known: &Progress| known.database.as_deref() == Some(&status) && known.commits_wait == waits;
        if !is_known(&self.steps.progress.borrow()) {
            self.steps.report(|progress| {
                (progress.database, progress.commits_wait) = (Some(Box::new(status)), waits);
            });
        }
        // Last, because a preflight that this starts reads the progress.
        self.steps.node.tell(Command::Database(DatabaseCommand::Report(Some(report)))).await;
    }

    /// The problems and the warnings.
    fn findings(
        &mut self,
        view: &DatabaseView,
        seen: &Observation,
        report: DatabaseReport,
    ) -> (Vec<String>, Vec<String>) {
        let may_rewind = self.coordinator.may_rewind(view, seen);
        self.rewinder.error.take_if(|_| !may_rewind);
        let mut problems =
            [&self.observer.problems, self.error.as_slice(), self.rewinder.error.as_slice()].concat();
        if seen.record.rewinding && !may_rewind {
            problems.push(format!(
                "an automatic rewind has not finished, so this copy stays halted. It continues with autoRewind and a running \
                 primary. Or copy the data again: flagship database rebuild {}",
                self.steps.member()
            ));
        }
        let mut warnings = self.observer.warnings.clone();
        let low =
            Coordinator::low_limits(view, seen).into_iter().filter(|_| report.role == DatabaseRole::Standby);
        warnings.extend(low.filter_map(|(index, needed)| {
            let name = self.observer.site.as_ref()?.limit_name(index)?;
            Some(format!("set {name} of this copy to at least {needed}, as on the primary, or it cannot be promoted promptly"))
        }));
        if may_rewind
            && self.rewinder.error.is_none()
            && (report.role == DatabaseRole::Diverged || seen.record.rewinding)
        {
            warnings.push("this copy is being rewound automatically, so no command is needed".into());
        }
        (problems, warnings)
    }

    /// Returns why it failed.
    async fn attempt(&mut self, action: &Action, view: &DatabaseView, seen: &Observation) -> Option<String> {
        let result = self.act(action, view, seen).await;
        // The rewinder reports a command that it has started.
        if result.is_err() || matches!(action, Action::Halt(_)) {
            self.coordinator.finished(action, result.is_ok());
        }
        let Err(error) = result else {
            if *action != Action::Found {
                info!(?action, probe = ?seen.probe, "database updated");
            }
            self.steps.happenings.tell(report::event(action, seen)?);
            return None;
        };
        let error = format!("cannot update the database: {error}");
        if self.error.as_ref() != Some(&error) {
            warn!(?action, "{error}; retrying");
        }
        Some(error)
    }

    async fn act(&mut self, action: &Action, view: &DatabaseView, seen: &Observation) -> Result<(), String> {
        if let Action::Propose(set) = action {
            let command = DatabaseCommand::Propose(view.version, set.clone().map(Box::new));
            self.steps.node.tell(Command::Database(command)).await;
            return Ok(());
        }
        let Observer { api, site: Some(site), object: Some(object), .. } = &self.observer else {
            return Err("its object has not been read".into());
        };
        let permits =
            &self.steps.write_permits(&CancellationToken::new()).hurried(matches!(action, Action::Halt(_)));
        let purpose =
            if matches!(view.duty, DatabaseDuty::Lead { .. }) { Purpose::Apply } else { Purpose::Delete };
        let record = match action {
            Action::Patch(settings) | Action::Halt(settings) => {
                self.coordinator.record(view, seen, *settings)
            }
            _ => seen.record,
        };
        let writer = Writer { api, site, object, permits, purpose, record };
        match action {
            Action::Patch(settings) => {
                writer.set_role(*settings, view.in_sync.as_ref().and_then(|set| set.token.as_deref())).await
            }
            Action::Halt(settings) => writer.halt(*settings).await,
            Action::Found => writer.found().await,
            Action::FinishFounding => writer.merge(site.founded_patch(object)).await,
            Action::CheckRewind | Action::Rewind => {
                self.rewinder.start(action, &writer).await;
                Ok(())
            }
            _ => Err(format!("{action:?} is not a write")),
        }
    }
}
