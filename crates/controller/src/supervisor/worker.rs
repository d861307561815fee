//! One task for each MultiCluster, so that a slow one delays nobody. It takes the member's replica lease, serves the
//! member while it holds that, and releases it.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{ConditionType, conditions, lease_name, second_lease_name};
use futures::future::OptionFuture;
use kube::{Api, Resource, ResourceExt};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, debug, info, warn};

use crate::api::events::Publisher;
use crate::api::finalizer;
use crate::api::recall::Recall;
use crate::api::request::{Caller, Reachability};
use crate::daemon::context::{Context, Identity};
use crate::daemon::ports::{Probe, Waiting};
use crate::daemon::tasks::until;
use crate::member::ends::{End, Ends};
use crate::member::fallback;
use crate::member::farewell::RunsAgain;
use crate::member::session::{RETRY, Session};
use crate::member::{pivot, standby_trial, vanished};
use crate::payload::guard::endpoint;
use crate::replica::lease::{Holder, ReplicaLease};
use crate::replica::replicas::Replicas;
use crate::replica::standby_lease;
use crate::supervisor::readiness;

/// How often a replica that waits looks for certificates that are not there or of no use.
const CERTIFICATE_RETRY: Duration = Duration::from_secs(5);
/// How often it passes on what the acting replica wrote.
const OVERHEAR: Duration = Duration::from_millis(250);

/// How long a daemon that ends waits for another replica to take the replica lease: they look twice a second.
const RELIEF: Duration = Duration::from_millis(1500);
/// How much longer it waits if a replica holds the standby lease: enough for one timed-out request and its retry.
const SLOW_RELIEF: Duration = Duration::from_millis(2500);
/// The longest that it retries a release that the API server does not accept: half of the announced absence, leaving the other
/// half for the stop.
const STUCK_RELEASE: Duration = Duration::from_secs(15);

/// Serves one object for as long as it exists.
pub(crate) struct Worker {
    pub context: Arc<Context>,
    pub identity: Identity,
    pub object: watch::Receiver<Arc<MultiCluster>>,
    /// Set when the object is gone.
    pub gone: CancellationToken,
    pub shared: Shared,
}

/// What is known once per daemon.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    pub replicas: Option<Arc<Replicas>>,
    /// The node with the only API server, if there is one.
    pub api_node: watch::Sender<Option<String>>,
}

impl Worker {
    pub(crate) async fn run(self) {
        let Identity { namespace, name, .. } = &self.identity;
        let span = tracing::info_span!("member", %namespace, %name);
        let object = self.object.borrow().clone();
        if finalizer::is_let_go(&object) {
            let held_by = object.finalizers().join(", ");
            return span.in_scope(|| {
                info!(
                    held_by,
                    "this MultiCluster is being deleted and no longer has \
                    Flagship's finalizer; ignoring it"
                );
            });
        }
        span.in_scope(|| info!("managing this MultiCluster"));
        self.serve().instrument(span).await;
    }

    async fn serve(self) {
        let caller = match &self.shared.replicas {
            Some(replicas) => {
                self.context.shutdown.run_until_cancelled(replicas.settled()).await;
                replicas.caller()
            }
            None => Caller::new(Arc::clone(&self.context.observer)),
        };
        let caller = caller.queued(self.context.api.member(&self.identity.owner()));
        let about = self.object.borrow().object_ref(&());
        let events = Publisher::spawn(self.context.recorder.clone(), caller.clone(), about);
        let recall = Recall::default();
        loop {
            let standby_name = second_lease_name(&self.identity.namespace, &self.identity.name);
            let is_new = self.object.borrow().status.is_none();
            let mut lease = self.lease(&caller).delegating(standby_name, is_new);
            let waiting = tokio::select! {
                biased;
                () = self.gone_for_good(&caller) => return standby_lease::forget(self.standby_lease(&caller)).await,
                // So that the next standby replica can be seen at once.
                () = self.context.shutdown.cancelled() => return standby_lease::make_room(self.standby_lease(&caller)).await,
                waiting = self.acquire_if_able(&mut lease, &caller) => waiting,
                never = self.see_epochs(&recall) => match never {},
                never = Box::pin(endpoint::stand_by(&self.context, self.object.clone())) => match never {},
            };
            let (held, relieves) = (lease.watch(), lease.elsewhere().borrow().is_some());
            let (lost_out, lost) = watch::channel(None);
            let stop = CancellationToken::new();
            // If this task ends in any way, the lease is not renewed any more.
            let stop_with_us = stop.clone().drop_guard();
            let keeper = tokio::spawn(lease.keep(lost_out, stop).in_current_span());
            let gone = CancellationToken::new();
            let ends = Ends {
                gone: gone.clone(),
                shutdown: self.context.shutdown.clone(),
                lost,
                usurper: watch::channel(None).1,
            };
            let mut session = Session::new(
                Arc::clone(&self.context),
                self.identity.clone(),
                self.object.clone(),
                caller.clone(),
                events.clone(),
                ends,
                held,
            );
            session.waiting = waiting;
            session.told_of_memory = recall.kept();
            session.recall = recall.clone();
            session.relieves = relieves;
            session.api_node = self.shared.api_node.clone();
            let end = {
                let look_out =
                    standby_lease::look_out(self.standby_lease(&caller), session.standby_replica.clone());
                tokio::select! {
                    end = session.serve() => end,
                    never = look_out => match never {},
                    never = self.pass_on_gone(&gone, &recall) => match never {},
                }
            };
            let why = match end {
                End::Replaced => "another daemon replica took it over",
                End::Gone | End::Removed => "it was deleted",
                End::Shutdown => "the daemon is shutting down",
            };
            info!(?end, "stopped managing this MultiCluster: {why}");
            if end == End::Gone {
                Box::pin(session.stop_vanished()).await;
            }
            drop(stop_with_us);
            match (keeper.await, end) {
                (Ok(lease), End::Removed | End::Gone) => {
                    standby_lease::forget(self.standby_lease(&caller)).await;
                    lease.remove().await;
                }
                (Ok(mut lease), End::Shutdown) => {
                    lease.release().await;
                    self.leave(&mut session, &caller).await;
                }
                (Ok(_), End::Replaced) => continue,
                (Err(error), _) => warn!(%error, "internal error: the task that renews this replica's \
                    Lease crashed, so another replica can take over only after the Lease expires"),
            }
            return;
        }
    }

    /// The daemon ends, and has released the replica lease so that another replica can take over. If none does, in
    /// mode Quorum, this process takes the lease back, stops the payload and releases the lead (E57).
    pub(crate) async fn leave(&self, session: &mut Session, caller: &Caller) {
        if !leaves_payload(session).await {
            return;
        }
        let left = session.stop_due.map(|due| due.since(flagship_node::boot_now()).min(STUCK_RELEASE));
        let stuck = left.map(|left| self.lease(caller).stuck_for(left, RELIEF + SLOW_RELIEF));
        let lease = tokio::select! {
            lease = self.take_back(caller) => lease,
            Some(lease) = OptionFuture::from(stuck) => Some(lease),
        };
        let Some(lease) = lease else {
            return info!("another daemon replica has taken over this member; the payload keeps running");
        };
        session.replica_lease = lease.watch();
        let (lost_out, mut lost_to) = watch::channel(None);
        let stop = CancellationToken::new();
        let keeper = tokio::spawn(lease.keep(lost_out, stop.clone()).in_current_span());
        loop {
            let stopping = async {
                while let Err(error) =
                    session.self_stop("the daemon is shutting down and no other replica is taking over").await
                {
                    warn!(error, "the daemon is shutting down, but cannot stop the payload yet; retrying");
                    tokio::time::sleep(RETRY).await;
                }
            };
            let is_stopped = tokio::select! {
                () = stopping => true,
                () = until(&mut lost_to, Option::is_some) => false,
            };
            if !is_stopped {
                info!(
                    "another daemon replica took over while the payload was being stopped; that replica \
                    manages the payload from now on"
                );
                break;
            }
            match session.release_lead(lost_to.clone()).await {
                Ok(()) => break,
                Err(RunsAgain) => warn!(
                    "payload objects reappeared while the daemon was shutting down; \
                    stopping the payload again"
                ),
            }
        }
        stop.cancel();
        if let Ok(mut lease) = keeper.await {
            lease.release().await;
        }
    }

    /// Takes the released replica lease back, unless another replica takes it.
    async fn take_back(&self, caller: &Caller) -> Option<ReplicaLease> {
        let mut lease = self.lease(caller);
        let elsewhere = lease.elsewhere();
        let is_relieved = lease.is_taken_within(RELIEF).await
            || (self.another_waits(caller).await && lease.is_taken_within(SLOW_RELIEF).await)
            || tokio::select! {
                // This lasts for as long as the API server does not answer.
                () = lease.acquire() => false,
                () = self.taken_by_another(elsewhere) => true,
            };
        (!is_relieved).then_some(lease)
    }

    async fn another_waits(&self, caller: &Caller) -> bool {
        standby_lease::another_waits(self.standby_lease(caller)).await
    }

    /// Until the object is gone and this waiting replica is not needed to stop its payload.
    async fn gone_for_good(&self, caller: &Caller) {
        self.gone.cancelled().await;
        let api = Api::namespaced(self.context.client.clone(), &self.identity.namespace);
        let last = self.object.borrow().clone();
        vanished::stand_by(&api, caller, &last).await;
    }

    /// Ends the session when the object is gone, unless it was moved away: then the member leaves in order first (E59).
    async fn pass_on_gone(&self, session: &CancellationToken, recall: &Recall) -> Infallible {
        let mut object = self.object.clone();
        tokio::select! {
            biased;
            () = until(&mut object, |object| pivot::is_moved_away(object)) => recall.outlive_object(),
            () = self.gone.cancelled() => session.cancel(),
        }
        pending().await
    }

    /// Notes what other replicas write while this one waits: after a restore it would believe what they had written before.
    async fn see_epochs(&self, recall: &Recall) -> Infallible {
        let mut object = self.object.clone();
        loop {
            if let Some(status) = &object.borrow_and_update().status {
                recall.saw(status);
            }
            if object.changed().await.is_err() {
                pending::<()>().await;
            }
        }
    }

    /// Until another replica is seen to hold the replica lease.
    async fn taken_by_another(&self, mut elsewhere: watch::Receiver<Option<Holder>>) {
        let own = &self.context.options.holder;
        let is_another = |holder: &Option<Holder>| holder.as_ref().is_some_and(|holder| holder.name != *own);
        until(&mut elsewhere, is_another).await;
    }

    /// Like [`Self::acquire`], but a process that could not join lets the other replicas go first.
    async fn acquire_if_able(&self, lease: &mut ReplicaLease, caller: &Caller) -> Option<Waiting> {
        tokio::select! {
            biased;
            () = readiness::found_unable(&self.context, &self.identity) => {}
            waiting = Box::pin(self.acquire(lease, caller)) => return waiting,
        }
        loop {
            tokio::select! {
                () = readiness::found_able(&self.context, &self.identity) => break,
                () = lease.acquire_last() => {}
            }
            if !self.another_waits(caller).await {
                return None;
            }
            // An API stall may have held the waiting replica up.
            lease.release().await;
            if !lease.is_taken_within(RELIEF).await {
                break;
            }
        }
        Box::pin(self.acquire(lease, caller)).await
    }

    /// Waits for the replica lease. Meanwhile whoever dials the member is told to dial again, and the standby lease
    /// shows that this replica waits. Returns what answers, to be kept until the member has joined.
    async fn acquire(&self, lease: &mut ReplicaLease, caller: &Caller) -> Option<Waiting> {
        let (mut waiting, mut elsewhere) = (None, lease.elsewhere());
        let (unable, told) = watch::channel(None);
        let visibly = standby_lease::announce(|| self.standby_lease(caller), lease.elsewhere(), told);
        let (context, namespace) = (Arc::clone(&self.context), self.identity.namespace.clone());
        let trial = standby_trial::try_to_stop(context, namespace, self.object.clone(), unable);
        let overhear = self.overhear(lease.elsewhere(), caller);
        let answer = async {
            // A replica that finds the lease free acts itself in a moment, and need not answer before.
            until(&mut elsewhere, Option::is_some).await;
            self.answer(&mut waiting).await;
            pending::<()>().await;
        };
        tokio::select! {
            () = lease.acquire() => {}
            () = answer => {}
            never = visibly => match never {},
            never = trial => match never {},
            never = overhear => match never {},
        }
        if standby_lease::needs_standby_lease(lease.elsewhere().borrow().as_ref()) {
            // In a task of its own: the member does not wait for that.
            tokio::spawn(standby_lease::make_room(self.standby_lease(caller)).in_current_span());
        }
        waiting
    }

    /// Lets this replica answer a load balancer that asks who leads. The status is good while the API server works and
    /// its writer has the replica lease: if that replica stopped renewing it, this one would take over.
    async fn overhear(&self, mut elsewhere: watch::Receiver<Option<Holder>>, caller: &Caller) -> Infallible {
        let (mut watched, mut ticks) = (self.object.clone(), self.context.ticks(OVERHEAR));
        loop {
            let (object, claims_changed) =
                (watched.borrow_and_update().clone(), self.context.callsigns.changed());
            let repeat = async {
                let Some(status) = self.status_in_fleet(&object).await else { return pending().await };
                let cluster = status.member.as_ref().and_then(|name| name.parse().ok());
                let released = status.clone().into();
                loop {
                    until(&mut elsewhere, |holder| {
                        holder.as_ref().is_some_and(|holder| status.holder.as_ref() == Some(&holder.name))
                    })
                    .await;
                    if caller.reachability() == Reachability::Up {
                        self.context
                            .observer
                            .overheard(cluster.as_ref().unwrap_or(&self.identity.member), &released);
                    }
                    ticks.tick().await;
                }
            };
            tokio::select! {
                biased;
                Ok(()) = watched.changed() => {}
                () = claims_changed => {}
                never = repeat => return never,
            }
        }
    }

    /// The status, unless it is that of an object which may not speak for its fleet.
    async fn status_in_fleet<'a>(&self, object: &'a MultiCluster) -> Option<&'a MultiClusterStatus> {
        let status = object.status.as_ref()?;
        let stalled = conditions::get(&status.conditions, ConditionType::Stalled);
        let is_refused = stalled.is_some_and(|stalled| stalled.reason == "NameInUse")
            || self.context.callsigns.refusal(object, status.callsign.as_ref()?).await.is_some();
        (!is_refused).then_some(status)
    }

    /// Answers where the settings in force would have the member listen; returns when the object is gone.
    async fn answer(&self, waiting: &mut Option<Waiting>) {
        let mut object = self.object.clone();
        let mut place = None;
        let mut again = false;
        loop {
            let (seen, claims_changed) =
                (object.borrow_and_update().clone(), self.context.callsigns.changed());
            let mut wanted = fallback::effective(&seen).and_then(|settings| {
                let cluster =
                    self.context.cluster_name(&seen, &settings.callsign, seen.status.as_ref()).ok()?;
                Some(Probe::of(&settings, cluster.as_ref().unwrap_or(&self.identity.member)))
            });
            if let Some(probe) = &wanted
                && self.context.callsigns.refusal(&seen, probe.callsign.as_str()).await.is_some()
            {
                wanted = None;
            }
            if wanted != place || again {
                // The old place first: the new one may be the same port.
                *waiting = None;
                again = false;
                if let Some(probe) = wanted.clone() {
                    match self.context.joiner.wait_at(probe).await {
                        Ok(answer) => *waiting = Some(answer),
                        Err(error) => {
                            debug!(%error, "this standby replica cannot listen for peers while another \
                                replica is active");
                            // A port that is taken is not tried again: the acting replica has it, and needs it back
                            // when it frees it for a moment to join anew.
                            again = error.is_about_certificates();
                        }
                    }
                }
                place = wanted;
            }
            tokio::select! {
                changed = object.changed() => if changed.is_err() { return },
                () = claims_changed => {}
                () = tokio::time::sleep(CERTIFICATE_RETRY), if again => {}
            }
        }
    }

    fn lease(&self, caller: &Caller) -> ReplicaLease {
        ReplicaLease::of(&self.context, &self.identity, caller, lease_name)
            .among(self.shared.replicas.clone())
    }

    fn standby_lease(&self, caller: &Caller) -> ReplicaLease {
        standby_lease::of(&self.context, &self.identity, caller).among(self.shared.replicas.clone())
    }
}

/// Whether a payload that needs the fleet's lease would stay behind. Asks the API server until it answers, as an
/// overlooked payload would run for good. It gives up early only if the last node knew of none.
async fn leaves_payload(session: &mut Session) -> bool {
    match tokio::time::timeout(RELIEF, session.may_need_self_stop()).await {
        Ok(leaves) => leaves,
        Err(_) if session.left_nothing => {
            warn!(
                "API server unreachable at shutdown. At last contact this member had no payload that must be \
                 stopped first, so the shutdown continues"
            );
            false
        }
        Err(_) => {
            warn!(
                "API server unreachable at shutdown, so it is unknown whether a payload is still running; \
                retrying until it responds"
            );
            session.may_need_self_stop().await
        }
    }
}

#[cfg(test)]
#[path = "worker_tests.rs"]
mod tests;
