//! Reconciles a member whose node runs: whatever changes, in the object, the node, the payload worker or the API
//! server, is answered here, one after the other.

use std::time::Duration;

use flagship_k8s_api::DeletionPolicy;
use flagship_k8s_api::internal::Settings;
use flagship_node::{Command, Diagnosis, Directive, ElectionInput, ResignReason, Snapshot};
use flagship_types::{Health, OnShutdown, Role, Term};
use futures::future::OptionFuture;
use tokio::task::JoinError as TaskError;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::api::commands::add_remark;
use crate::api::finalizer;
use crate::api::happenings::{self, Happening};
use crate::api::request::{Caller, Reachability};
use crate::api::service::ServiceWatch;
use crate::conditions::ready::read_only;
use crate::conditions::view::{Stall, clock};
use crate::daemon::ports::Probe;
use crate::daemon::tasks::{AbortOnDrop, tell};
use crate::member::advertised::Advertised;
use crate::member::cannot_join;
use crate::member::database::{self, Leave};
use crate::member::departure::{Departure, HANDOVER_TIMEOUT, Why, can_hand_over};
use crate::member::ends::End;
use crate::member::gate_timeout::GateTimer;
use crate::member::leave::{CANNOT_ORPHAN, Removal, removal};
use crate::member::node_config::{Change, change, runs_under_a_lease};
use crate::member::orders::Orders;
use crate::member::pivot;
use crate::member::probation::Probation;
use crate::member::running::Member;
use crate::member::session::Session;
use crate::member::status_pace::{StatusPace, Wake};
use crate::payload::gates::Gates;
use crate::payload::progress::Target;
use crate::replica::standby_lease::{self, StandbyReplica};

/// Nobody announces that the API server does not answer, or that a time is over: it is looked at this often.
const TICK: Duration = Duration::from_millis(500);

/// How often settings that a new node could not start with are tried again: what is in the way may go by itself.
const PROBE_AGAIN: Duration = Duration::from_secs(5);
/// The other members refuse this one for as long as they hear another process with its name. After this time it joins
/// anew and finds out. Short enough that whoever corrected the mistake sees the result.
const NAME_IN_USE_AGAIN: Duration = Duration::from_secs(60);
/// The wait if the other process may be a replica in this cluster. A replica that lost only its API server keeps talking
/// to the other members until it notices that it was replaced (E75).
const RELIEVED_AGAIN: Duration = Duration::from_secs(10);
/// The wait while some of the payload is here (E75). When the other process ends, nobody renews the lease for it, and
/// another cluster starts its own after the stop grace. This process has to join before that.
const RUNNING_AGAIN: Duration = Duration::from_secs(2);

/// How much of what a panic says goes into the history.
const MAX_PANIC_CHARS: usize = 300;

/// Why reconciling ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Its settings need a new node, or it has to ask anew whether another process has its name.
    Rejoin,
    /// It gave up in order.
    Departed(Why),
    /// Its object is being deleted and the payload is to stay.
    Orphaned,
    /// Nobody carries out the node's directives any more.
    WorkerEnded,
    /// From outside.
    Interrupted(End),
    /// Its node ended by itself.
    Ended,
}

/// What reconciling remembers from one change to the next.
#[derive(Default)]
struct Noted {
    departure: Option<Departure>,
    /// Not the deletion timestamp, which is from another clock and has whole seconds.
    deletion_seen_at: Option<Instant>,
    /// Since when a shutdown waits for this member's promotion.
    shutdown_since: Option<Instant>,
    health: Option<Health>,
    diagnosis: Diagnosis,
    advertised: Advertised,
    api_down: bool,
    stopping: Option<Term>,
    running: Option<Term>,
    objects: Option<usize>,
    gates: Gates,
    gate_timer: GateTimer,
    probation: Probation,
    /// The object is a copy that has not taken its original's place yet.
    arriving: bool,
    fleet_noted_at: Option<Instant>,
    /// The generation that no node could start with, and when that is tried again.
    refused: Option<(Option<i64>, Instant)>,
    name_in_use_since: Option<Instant>,
    status_pace: StatusPace,
    /// Ends when the namespace controller has taken the payload in the namespace of a deleted object over.
    namespace: Option<AbortOnDrop>,
    orders: Orders,
}

impl Noted {
    fn gives_up_for(&self, why: Why) -> bool {
        self.departure.as_ref().is_some_and(|departure| departure.why == why)
    }
}

/// How long a member whose name is in use waits before it asks again.
fn name_in_use_again(runs: bool, has_other: bool) -> Duration {
    match (runs, has_other) {
        (true, _) => RUNNING_AGAIN,
        (false, true) => RELIEVED_AGAIN,
        (false, false) => NAME_IN_USE_AGAIN,
    }
}

/// The happening of [`Outcome::WorkerEnded`].
fn worker_ended(ended: &Result<(), TaskError>) -> Happening {
    let why = match ended {
        Ok(()) => String::new(),
        Err(error) => format!(" ({})", error.to_string().chars().take(MAX_PANIC_CHARS).collect::<String>()),
    };
    let note = format!(
        "the task that applies and deletes this member's payload exited unexpectedly{why}; restarting it"
    );
    Happening::warning("PayloadWorkerEnded", note)
}

impl Session {
    /// Until the node has to end.
    pub(crate) async fn reconcile(&mut self, member: &mut Member) -> Outcome {
        let arriving = pivot::is_arriving(&self.object.borrow());
        if arriving {
            self.tell_arrival();
        }
        self.reconcile_with(member, Noted { arriving, ..Noted::default() }).await
    }

    /// The same, for a member that is given up from the start.
    pub(crate) async fn reconcile_departing(&mut self, member: &mut Member, departure: Departure) -> Outcome {
        member.node.tell(Command::Election(ElectionInput::Retire(ResignReason::Operator))).await;
        self.reconcile_with(member, Noted { departure: Some(departure), ..Noted::default() }).await
    }

    async fn reconcile_with(&mut self, member: &mut Member, mut noted: Noted) -> Outcome {
        let outcome = self.until_outcome(member, &mut noted).await;
        // The next process starts from the last status.
        if noted.status_pace.is_stale() {
            self.show(Some(member), self.shown_generation(member));
        }
        outcome
    }

    async fn until_outcome(&mut self, member: &mut Member, noted: &mut Noted) -> Outcome {
        let (mut changed, mut directive) = (member.node.changed(), member.node.directive());
        let mut tick = self.context.ticks(TICK);
        // What changed while it joined.
        self.object.mark_changed();
        directive.mark_changed();
        loop {
            if let Some(outcome) = self.look(member, noted).await {
                return outcome;
            }
            tokio::select! {
                biased;
                end = self.ends.wait() => {
                    if let Some(outcome) = self.interrupted(end, member, noted).await {
                        return outcome;
                    }
                }
                _ = &mut member.ended => return Outcome::Ended,
                ended = &mut member.payload.0 => {
                    // The payload worker also ends with the node, whose links take a little longer to close.
                    let with_node = directive.has_changed().is_err();
                    if with_node {
                        return Outcome::Ended;
                    }
                    self.history.tell(worker_ended(&ended));
                    return Outcome::WorkerEnded;
                }
                seen = self.object.changed() => {
                    if seen.is_err() {
                        return Outcome::Interrupted(End::Gone);
                    }
                    if let Some(outcome) = self.edited(member, noted).await {
                        return outcome;
                    }
                }
                () = noted.orders.preflight_done() => self.object.mark_changed(),
                event = member.events.recv() => {
                    noted.status_pace.woken_by = Wake::Node;
                    self.heard(event);
                }
                Some(happening) = member.happenings.recv() => self.history.tell(happening),
                Ok(()) = directive.changed() => self.directed(&directive.borrow_and_update().clone(), noted),
                Ok(()) = member.progress.changed() => {}
                Ok(()) = member.gates.changed() => {}
                Ok(()) = member.traffic.changed() => {}
                Ok(()) = member.fence.changed() => {}
                Some(()) = OptionFuture::from(self.service.as_mut().map(ServiceWatch::changed)) => {
                    self.relocate(member).await;
                }
                Ok(()) = changed.changed() => noted.status_pace.woken_by = Wake::Node,
                _ = tick.tick() => {
                    noted.status_pace.woken_by = Wake::Tick;
                    if noted.refused.is_some_and(|(_, again)| again <= Instant::now()) {
                        noted.refused = None;
                        self.object.mark_changed();
                    }
                }
            }
        }
    }

    /// Looks at how things are now, and does what follows from that.
    async fn look(&mut self, member: &mut Member, noted: &mut Noted) -> Option<Outcome> {
        let snapshot = member.node.snapshot();
        let progress = member.progress.borrow().clone();
        self.look_at_api(noted);
        if self.look_after_memory() {
            return Some(Outcome::Rejoin);
        }
        self.enforce_drain(member, &snapshot).await;
        let gates = member.gates.borrow().clone();
        self.tell_gates(&gates, noted);
        if std::mem::replace(&mut noted.diagnosis, progress.serving.diagnosis) != noted.diagnosis {
            member.node.tell(Command::Election(ElectionInput::Diagnosis(noted.diagnosis))).await;
        }
        self.advertise(member, &progress, &mut noted.advertised).await;
        let health = progress.health(!noted.api_down, gates.hold());
        if noted.health != Some(health) {
            noted.health = Some(health);
            member.node.tell(Command::Election(ElectionInput::Health(health))).await;
        }
        if noted.departure.is_none() && !noted.api_down {
            self.time_gates(member, &snapshot, &mut noted.gate_timer).await;
            noted.probation.enforce(member, &snapshot, &progress).await;
            self.note_fleet(&snapshot, &mut noted.fleet_noted_at).await;
        } else {
            // What was last seen of the gates is stale when the API server is back.
            noted.gate_timer = GateTimer::default();
        }
        for (phase, after) in self.history.follow(&progress) {
            let callsign = &member.settings.callsign;
            self.context.observer.lead_phase(callsign, &self.identity.member, phase, after);
        }
        let objects = progress.inventory.len();
        if noted.objects.replace(objects) != Some(objects) {
            let callsign = &member.settings.callsign;
            self.context.observer.payload_objects(callsign, &self.identity.member, objects);
        }
        if noted.departure.is_some() && self.is_left_to_namespace(noted) {
            member.leave_out(&self.identity.namespace);
        }
        let (over, hurry) = noted.departure.as_mut().map_or((None, None), |departure| {
            departure.has_standby_replica = self.has_standby_replica();
            let is_over = departure.is_over(&snapshot, &progress, Instant::now());
            let hurry = departure.hurry(&snapshot, &progress, Instant::now()).filter(|_| !is_over);
            (is_over.then_some(Outcome::Departed(departure.why)), hurry)
        });
        if let Some(reason) = hurry {
            let note = "the daemon is shutting down before a graceful stop could finish, so the payload's \
                pods are being terminated immediately";
            self.history.tell(Happening::warning("StopHurried", note).under(snapshot.term));
            member.node.tell(Command::Election(ElectionInput::Retire(reason))).await;
        }
        let (others, _) = self.context.api.member(&self.identity.owner()).others();
        if noted.status_pace.is_due(others) || over.is_some() {
            self.show(Some(member), self.shown_generation(member));
        }
        if let Some(since) = noted.shutdown_since {
            let waits =
                database::awaits_promotion(&snapshot, &progress) && since.elapsed() < HANDOVER_TIMEOUT;
            return (!waits).then_some(Outcome::Interrupted(End::Shutdown));
        }
        if self.returns_as_successor(&snapshot, member, noted).await {
            return Some(Outcome::Rejoin);
        }
        if over.is_none() && self.asks_for_its_name(snapshot.name_in_use, member, noted).await {
            return Some(Outcome::Rejoin);
        }
        // Whether the object may go also depends on other members, so that it is asked without an edit, too.
        let leaving = noted.departure.is_none() && finalizer::is_deleting(&self.object.borrow());
        if leaving { self.remove(member, noted).await } else { over }
    }

    /// Whether a deleted standby retired just as the leader stepped down for it. Only a new node can be elected (E58).
    async fn returns_as_successor(
        &mut self,
        snapshot: &Snapshot,
        member: &Member,
        noted: &mut Noted,
    ) -> bool {
        noted.departure.as_ref().is_some_and(Departure::removes_standby)
            && noted.deletion_seen_at.is_some_and(|at| database::owes_promotion(snapshot, at.elapsed()))
            && !pivot::is_moved_away(&self.object.borrow())
            && self.can_rejoin(&member.settings, member.generation, noted).await
    }

    /// Tells when the first gate closes, and when all are open again. Which ones are closed in between only the status
    /// says.
    fn tell_gates(&mut self, gates: &Gates, noted: &mut Noted) {
        let was_closed = noted.gates.closed().is_some();
        match gates.closed() {
            Some(closed) if !was_closed => {
                let note =
                    format!("this member is not eligible to lead because of a failing health gate: {closed}");
                self.history.tell(Happening::warning("GateClosed", note));
            }
            None if was_closed && gates.hold() => {
                self.history.tell(Happening::normal("GatesOpen", "all health gates are passing again"));
            }
            Some(_) | None => {}
        }
        if *gates != Gates::Unknown {
            noted.gates = gates.clone();
        }
    }

    /// The object is being deleted.
    async fn remove(&mut self, member: &mut Member, noted: &mut Noted) -> Option<Outcome> {
        let is_away = |caller: &Caller| caller.reachability() != Reachability::Up;
        if self.may_stay_elsewhere() && self.elsewhere.as_ref().is_some_and(is_away) {
            return Some(Outcome::Orphaned);
        }
        if noted.gives_up_for(Why::Removal) {
            // Decided once: what the others do meanwhile does not change what was begun.
            return None;
        }
        let waited = noted.deletion_seen_at.get_or_insert_with(Instant::now).elapsed();
        let leave = database::may_leave(&member.node.snapshot(), &member.progress.borrow(), waited);
        if leave == Leave::NotYet {
            return None;
        }
        let policy = self.object.borrow().spec.apply.deletion_policy.unwrap_or(DeletionPolicy::Delete);
        // With its namespace the payload goes, whatever the policy says.
        let policy = if self.is_left_to_namespace(noted) { DeletionPolicy::Delete } else { policy };
        let (snapshot, here) = (member.node.snapshot(), self.history.kept.inventory.len());
        let removal = self.removal_for_move(&snapshot).unwrap_or_else(|| removal(policy, &snapshot, here));
        let newest = self.context.settings(&self.object.borrow()).ok();
        match removal.without_guard(member, newest) {
            Removal::Depart => {
                if let Leave::For(successor) = leave
                    && !member.node.retire_for(successor).await
                {
                    return None;
                }
                self.stall = self.stall.take().filter(|stall| stall.reason != CANNOT_ORPHAN);
                self.depart(Why::Removal, ResignReason::Removal, member, noted).await;
                None
            }
            Removal::Orphan => Some(Outcome::Orphaned),
            Removal::Blocked(message) => {
                self.goes_on(Stall { reason: CANNOT_ORPHAN.into(), message });
                None
            }
        }
    }

    /// Whether the object is being deleted with its namespace, and the payload there is not ours to delete any more.
    fn is_left_to_namespace(&self, noted: &mut Noted) -> bool {
        finalizer::is_deleting(&self.object.borrow())
            && self.destination().kube_config.is_none()
            && noted.namespace.get_or_insert_with(|| self.watch_namespace()).0.is_finished()
    }

    /// Whether a member whose name somebody else uses starts anew, to find out whether that is still so.
    async fn asks_for_its_name(&mut self, in_use: bool, member: &Member, noted: &mut Noted) -> bool {
        if !in_use || noted.departure.is_some() {
            return false;
        }
        let since = *noted.name_in_use_since.get_or_insert_with(Instant::now);
        let runs = noted.objects.is_some_and(|objects| objects > 0);
        // The original of a copy is about to leave, and the fleet lacks a vote from then on.
        since.elapsed()
            >= name_in_use_again(runs || noted.arriving, self.relieves || self.has_standby_replica())
            && self.can_rejoin(&member.settings, member.generation, noted).await
    }

    /// Whether a new node could start with these settings. If not, that is shown, and the node that runs goes on, as
    /// with a spec that is not valid: a leader that stopped first would leave its payload running beside another's.
    async fn can_rejoin(&mut self, settings: &Settings, generation: Option<i64>, noted: &mut Noted) -> bool {
        if noted.refused.is_some_and(|(which, again)| which == generation && Instant::now() < again) {
            return false;
        }
        let probe = Probe::of(settings, &self.identity.member);
        let Err(error) = self.context.joiner.probe(probe).await else { return true };
        noted.refused = Some((generation, Instant::now() + PROBE_AGAIN));
        let mut stall = cannot_join::stall(&error, &settings.callsign, self.commands(), false);
        add_remark(&mut stall.message, ". Meanwhile this member keeps its previous settings");
        self.goes_on(stall);
        false
    }

    /// The generation that the status is about: the newest one, also if its spec was refused.
    fn shown_generation(&self, member: &Member) -> Option<i64> {
        self.object.borrow().metadata.generation.or(member.generation)
    }

    fn look_at_api(&mut self, noted: &mut Noted) {
        let (reason, note) = match self.reachability() {
            Reachability::Up if noted.api_down => {
                noted.api_down = false;
                return self.history.tell(Happening::normal(
                    "ApiBack",
                    "the API server is reachable and accepting writes again",
                ));
            }
            Reachability::Up => return,
            Reachability::Down { since, error } => {
                let since = clock(since);
                (
                    "ApiUnreachable",
                    format!(
                        "API server unreachable since {since}, so this member cannot make any changes: \
                        {error}"
                    ),
                )
            }
            Reachability::ReadOnly { since, error } => ("ApiReadOnly", read_only(since, &error)),
        };
        if !noted.api_down {
            noted.api_down = true;
            self.history.tell(Happening::warning(reason, note));
        }
    }

    async fn interrupted(&mut self, end: End, member: &Member, noted: &mut Noted) -> Option<Outcome> {
        let snapshot = member.node.snapshot();
        let leads = matches!(snapshot.role, Role::Leader | Role::Stopping);
        let hand_over = self.context.options.on_shutdown == OnShutdown::Handover
            && leads
            && snapshot.config.pause.is_none()
            && !member.settings.suspend
            && can_hand_over(&snapshot);
        // Without the object no later process would finish the stop (E59).
        let is_last = noted.gives_up_for(Why::Removal) && pivot::is_moved_away(&self.object.borrow());
        let progress = member.progress.borrow().clone();
        if end == End::Shutdown
            && noted.departure.is_none()
            && database::awaits_promotion(&snapshot, &progress)
        {
            info!("waiting for the database's promotion before shutdown");
            (self.ends.shutdown, noted.shutdown_since) = (CancellationToken::new(), Some(Instant::now()));
            return None;
        }
        // Also with a standby replica, which may be shutting down too.
        let moves_database = database::handover(&snapshot, &progress).is_some();
        let gives_up = end == End::Shutdown
            && (is_last
                || moves_database
                || Box::pin(self.must_not_run_on(&snapshot)).await
                || (hand_over && Box::pin(member.preflight.allows_shutdown_handover()).await));
        if !gives_up {
            return Some(Outcome::Interrupted(end));
        }
        info!("stepping down as leader before shutdown");
        // This shutdown is being dealt with. Were the token kept, every later wait would end at once.
        self.ends.shutdown = CancellationToken::new();
        self.depart(Why::Shutdown, ResignReason::Operator, member, noted).await;
        None
    }

    /// Whether the payload has to stop before this daemon ends (E57). In mode Quorum it has to, unless a standby
    /// replica takes the member over: nobody else would renew the lease for it, and another cluster starts its own. A
    /// paused fleet and `spec.suspend` change nothing about that.
    async fn must_not_run_on(&self, snapshot: &Snapshot) -> bool {
        runs_under_a_lease(snapshot)
            && !self.has_standby_replica()
            && !standby_lease::is_fresh(standby_lease::of(&self.context, &self.identity, &self.caller)).await
    }

    /// Whether another replica is ready to act.
    fn has_standby_replica(&self) -> bool {
        !matches!(*self.standby_replica.borrow(), StandbyReplica::Missing { .. })
    }

    async fn depart(&mut self, why: Why, reason: ResignReason, member: &Member, noted: &mut Noted) {
        if !noted.gives_up_for(why) {
            let role = member.node.snapshot().role;
            let cause = match why {
                Why::Removal => "the MultiCluster is being deleted",
                Why::OtherFleet => "spec.callsign now names another fleet",
                Why::Shutdown => "the daemon is shutting down",
            };
            info!(?why, ?role, "{cause}, so this member gives up any leadership and will not be elected");
            noted.departure = Some(Departure::new(why, role, Instant::now()));
            member.node.tell(Command::Election(ElectionInput::Retire(reason))).await;
        }
    }

    /// The object changed.
    async fn edited(&mut self, member: &mut Member, noted: &mut Noted) -> Option<Outcome> {
        let object = self.object.borrow_and_update().clone();
        if let (Some(status), Some(seen)) = (&self.status, &object.status) {
            status.compare(seen);
        }
        if noted.gives_up_for(Why::Shutdown) || noted.shutdown_since.is_some() {
            // The daemon ends, and the next one reads it.
            return None;
        }
        if !finalizer::is_set(&object)
            && let Err(error) = finalizer::add(&self.api, &self.caller, &object).await
        {
            warn!(%error, "cannot restore the finalizer that was removed from the MultiCluster; retrying \
                when the MultiCluster next changes. Do not delete the MultiCluster until then, because its \
                payload may be left behind");
        }
        // Also of an object that is being deleted: what it waits for may be an order.
        self.obey(&object, member, &mut noted.orders).await;
        if finalizer::is_deleting(&object) {
            return self.remove(member, noted).await;
        }
        if std::mem::replace(&mut noted.arriving, pivot::is_arriving(&object)) && pivot::is_unbound(&object) {
            return Some(Outcome::Rejoin);
        }
        if object.metadata.generation == member.generation {
            return None;
        }
        let settings = match self.context.settings(&object) {
            Ok(settings) => pivot::inherit(&object, settings),
            Err(wrong) => {
                // It goes on with the settings that were good.
                self.goes_on(Stall::invalid_spec(&wrong));
                return None;
            }
        };
        let settings = match change(&member.settings, &settings) {
            Change::Rejoin | Change::OtherFleet => settings,
            Change::Tell | Change::Nothing => self.located(settings).await,
        };
        let what = change(&member.settings, &settings);
        if what == Change::Rejoin && !self.can_rejoin(&settings, object.metadata.generation, noted).await {
            return None;
        }
        self.stall = None;
        info!(?what, generation = object.metadata.generation, "the MultiCluster was edited");
        match what {
            Change::Rejoin => return Some(Outcome::Rejoin),
            Change::OtherFleet => {
                self.depart(Why::OtherFleet, ResignReason::Removal, member, noted).await;
                return None;
            }
            Change::Tell => member.node.tell(Command::Spec(member.drain.node_spec(&settings))).await,
            Change::Nothing => {}
        }
        member.generation = object.metadata.generation;
        member.settings = settings.clone();
        tell(&member.fenced, settings.fenced);
        member.target.send_replace(Target { generation: member.generation.unwrap_or(0), settings });
        None
    }

    fn directed(&mut self, directive: &Directive, noted: &mut Noted) {
        match directive {
            Directive::Stop { term, reason } if noted.stopping.replace(*term) != Some(*term) => {
                self.history.tell(happenings::stopping(*term, *reason));
            }
            Directive::Run { term, resumed } if noted.running.replace(*term) != Some(*term) && *resumed => {
                self.history.tell(happenings::resumed(*term));
            }
            Directive::Stop { .. } | Directive::Run { .. } | Directive::Hold | Directive::Absent => {}
        }
    }
}
