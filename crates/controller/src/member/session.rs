//! The time in which this process serves one member: what it knows and has, and what every step of it needs.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::Destination;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_node::{NodeEvent, State};
use flagship_payload::{ApiError, Check, Cluster, Endings, IGNORE_PREFLIGHT_ANNOTATION, Inventory};
use flagship_types::{Instant as BootInstant, MemberName, Term, parse_duration};
use jiff::Timestamp;
use kube::{Api, ResourceExt as _};
use tokio::sync::broadcast::error::{RecvError, TryRecvError};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::api::commands::{Commands, add_remark};
use crate::api::events::Publisher;
use crate::api::finalizer;
use crate::api::lists::objects;
use crate::api::recall::{Kept, Recall};
use crate::api::request::{Caller, Reachability};
use crate::api::service::ServiceWatch;
use crate::api::status_writer::{Start, StatusHandle, StatusWriter, WriteError};
use crate::conditions::link_failures::LinkFailures;
use crate::conditions::status::picture;
use crate::conditions::view::{Stall, View};
use crate::daemon::context::{Context, Identity};
use crate::daemon::ports::Waiting;
use crate::fencing::fence::Fencing;
use crate::member::ends::{End, Ends};
use crate::member::history::History;
use crate::member::observed::Observed;
use crate::member::promised::Promised;
use crate::member::running::Member;
use crate::payload::connection::Connections;
use crate::payload::discovery;
use crate::payload::progress::Progress;
use crate::replica::lease::ReplicaLeaseWatch;
use crate::replica::standby_lease::StandbyReplica;
use crate::traffic::follower::{has_followed, not_started};

/// How long after a failed step it is tried again, at first and at most.
pub(crate) const RETRY: Duration = Duration::from_millis(500);
pub(crate) const MAX_RETRY: Duration = Duration::from_secs(5);
/// How long the last write of the status may take when the daemon ends.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(1500);

/// A session lasts for as long as this process holds the member's replica lease.
pub(crate) struct Session {
    pub(crate) context: Arc<Context>,
    pub(crate) identity: Identity,
    pub(crate) object: watch::Receiver<Arc<MultiCluster>>,
    pub(crate) ends: Ends,
    pub(crate) caller: Caller,
    pub(crate) api: Api<MultiCluster>,
    pub(crate) history: History,
    pub(crate) observed: Observed,
    pub(crate) stall: Option<Stall>,
    pub(crate) status: Option<StatusHandle>,
    /// What was made durable for this member, also by the sessions before.
    pub(crate) recall: Recall,
    /// What became of it, as far as that was told.
    pub(crate) told_of_memory: Kept,
    /// A stored start that no node has used, because it could not join.
    pub(crate) unused: Option<Start>,
    pub(crate) replica_lease: ReplicaLeaseWatch,
    /// The Service that says where others reach this member.
    pub(crate) service: Option<ServiceWatch>,
    pub(crate) retry: Duration,
    /// Answers who dials the member until it has joined, or waits for a person.
    pub(crate) waiting: Option<Waiting>,
    /// Whether another replica is ready to act.
    pub(crate) standby_replica: watch::Sender<StandbyReplica>,
    /// The node with the only API server, if there is one.
    pub(crate) api_node: watch::Sender<Option<String>>,
    /// Another replica had the replica lease before, and this process waited for it.
    pub(crate) relieves: bool,
    /// Since when no node runs, so that nobody renews the fleet's lease for a payload that runs here. `None`: a node
    /// runs, or no payload does.
    pub(crate) without_node_since: Option<Instant>,
    /// When the last node of this process ended, if it led until then. `None`: it did not, or there was none.
    pub(crate) led_until: Option<Instant>,
    /// When the last node of this process ended, it knew of no payload here that needs a lease.
    pub(crate) left_nothing: bool,
    /// When a payload that the last node left must begin to stop, unless another replica takes over. `None`: the fleet
    /// knows that it cannot be stopped, and promotes nobody (E120).
    pub(crate) stop_due: Option<BootInstant>,
    /// The payload was left behind on purpose when the object was deleted.
    pub(crate) orphaned: bool,
    /// Since when joining fails although the API server answers.
    pub(crate) join_failing_since: Option<Instant>,
    pub(crate) link_failures: LinkFailures,
    /// When each pod ends that was told to while no node ran.
    pub(crate) endings: Endings,
    pub(crate) connections: Connections,
    /// Knows whether the payload's cluster answers, if that is another one.
    pub(crate) elsewhere: Option<Caller>,
}

/// Whether an object that is being deleted goes although another cluster, where its payload would be, does not answer:
/// nothing was ever written there.
fn goes_without_a_look(object: &MultiCluster, known: &Inventory) -> bool {
    object.spec.apply.kube_config.is_some()
        && finalizer::is_deleting(object)
        && known.is_empty()
        && discovery::noted_kinds(object).is_empty()
}

impl Session {
    pub(crate) fn new(
        context: Arc<Context>,
        identity: Identity,
        object: watch::Receiver<Arc<MultiCluster>>,
        caller: Caller,
        events: Publisher,
        ends: Ends,
        replica_lease: ReplicaLeaseWatch,
    ) -> Self {
        let api = Api::namespaced(context.client.clone(), &identity.namespace);
        let standby_replica = StandbyReplica::Missing { here: context.options.node.clone() };
        Self {
            observed: Observed { observer: Arc::clone(&context.observer), identity: identity.clone() },
            context,
            history: History::new(identity.member.clone(), events),
            identity,
            object,
            ends,
            caller,
            api,
            stall: None,
            status: None,
            recall: Recall::default(),
            told_of_memory: Kept::default(),
            unused: None,
            left_nothing: false,
            stop_due: Some(BootInstant::ZERO),
            orphaned: false,
            join_failing_since: None,
            replica_lease,
            service: None,
            retry: RETRY,
            waiting: None,
            standby_replica: watch::Sender::new(standby_replica),
            api_node: watch::Sender::new(None),
            relieves: false,
            without_node_since: Some(Instant::now()),
            led_until: None,
            link_failures: LinkFailures::default(),
            endings: Endings::default(),
            connections: Connections::default(),
            elsewhere: None,
        }
    }

    /// Waits for an edit of the object, or for the time to try again. Its status does not count: we write that.
    pub(crate) async fn wait(&mut self, time: Duration) -> Option<End> {
        let edited = |object: &MultiCluster| (object.metadata.generation, finalizer::is_deleting(object));
        let now = edited(&self.object.borrow());
        tokio::select! {
            biased;
            end = self.ends.wait() => Some(end),
            gone = async { self.object.wait_for(|object| edited(object) != now).await.is_err() } => gone.then_some(End::Gone),
            () = tokio::time::sleep(time) => None,
        }
    }

    pub(crate) fn commands(&self) -> Commands<'_> {
        let daemon_namespace = self.context.options.lease_namespace.as_deref();
        let Identity { namespace, name, member, .. } = &self.identity;
        Commands { object: name, member, namespace, daemon_namespace }
    }

    /// Names the member after this cluster, or else after its object. Only while no node runs.
    pub(crate) fn go_by(&mut self, cluster: Option<&MemberName>) {
        if let Some(member) = cluster.cloned().or_else(|| self.identity.name.parse().ok()) {
            self.history.member = member.clone();
            self.observed.identity.member = member.clone();
            self.identity.member = member;
        }
    }

    pub(crate) fn fencing(&self) -> Fencing {
        Fencing {
            client: self.context.client.clone(),
            caller: self.caller.clone(),
            identity: self.identity.clone(),
            holder: self.context.options.holder.clone(),
            impersonates: self.context.lockdown.default_service_account.is_some(),
        }
    }

    pub(crate) async fn flush(&self) {
        let Some(status) = &self.status else { return };
        match tokio::time::timeout(FLUSH_TIMEOUT, status.flush()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => debug!(%error, "cannot update the MultiCluster status, so it may be out of \
                date"),
            Err(_) => debug!("timed out updating the MultiCluster status, so it may be out of date"),
        }
    }

    /// Shows that nothing goes on before somebody changes something.
    pub(crate) fn stalled(&mut self, object: &MultiCluster, mut stall: Stall) {
        // It will not join soon, so that nobody is told to dial again any more.
        self.waiting = None;
        let left = self.history.kept.inventory.len();
        if left > 0 {
            let left = objects(left);
            let fate = match object.status.as_ref().and_then(Promised::of) {
                Some(_) => "will be stopped, because Quorum mode does not let it run without a leader lease",
                None => "is left running, and another member may start a second copy",
            };
            let remark = format!(". Meanwhile the payload in this cluster ({left}) {fate}");
            add_remark(&mut stall.message, &remark);
        }
        self.goes_on(stall);
        self.show(None, object.metadata.generation);
    }

    /// Shows why something waits for a person, while everything else goes on.
    pub(crate) fn goes_on(&mut self, stall: Stall) {
        if self.stall.as_ref() != Some(&stall) {
            self.history.stalled(&stall);
        }
        self.stall = Some(stall);
    }

    /// Shows the newest picture.
    pub(crate) fn show(&mut self, member: Option<&Member>, generation: Option<i64>) {
        let Some(status) = &self.status else { return };
        let object = self.object.borrow().clone();
        let fence = member.map(|member| member.fence.borrow().clone()).unwrap_or_default();
        let snapshot = member.map(|member| member.node.snapshot());
        if let Some(snapshot) = &snapshot {
            self.link_failures.forget_old(snapshot);
        }
        let progress = member.map(|member| member.progress.borrow().clone());
        // Without a worker nobody knows more of the payload than the status says already.
        let progress = progress.unwrap_or_else(|| Progress::stored(&self.history.kept));
        let gates = member.map(|member| member.gates.borrow().clone()).unwrap_or_default();
        let traffic = member.and_then(|member| member.traffic.borrow().clone()).or_else(|| {
            let may_be_left = member.is_none() && object.status.as_ref().is_some_and(has_followed);
            (may_be_left || !object.spec.follow.is_empty()).then(|| Err(not_started()))
        });
        let leader_since = snapshot.as_ref().and_then(|snapshot| self.history.leader_since(snapshot));
        let view = View {
            commands: self.commands(),
            member: &self.identity.member,
            generation,
            other_fleets: self.context.api.member(&self.identity.owner()).others(),
            promised_grace: (object.status.as_ref())
                .and_then(|status| parse_duration(status.vote.as_ref()?.stop_grace.as_deref()?).ok()),
            settings: member.map(|member| &member.settings),
            snapshot: snapshot.as_deref(),
            progress: &progress,
            gates: &gates,
            reach: self.reachability(),
            stall: self.stall.as_ref(),
            link_failures: &self.link_failures,
            standby_replica: &self.standby_replica.borrow().clone(),
            beside_only_api: self
                .context
                .options
                .node
                .as_ref()
                .filter(|here| self.api_node.borrow().as_ref() == Some(here)),
            fence: &fence,
            traffic: &traffic,
            service: self.service.as_ref().and_then(ServiceWatch::trouble),
            removal: finalizer::is_deleting(&object),
            history: &self.history.kept.history,
            last_order: self.history.kept.last_order.as_ref(),
            leader_since,
            wall: Timestamp::now(),
            boot: flagship_node::boot_now(),
        };
        let mut picture = picture(&view);
        if let Some(member) = member {
            member.drain.confirm(&mut picture);
        }
        let callsign = view.settings.map_or_else(|| object.fleet(), |settings| settings.callsign.to_string());
        self.observed.show(&callsign, &picture.conditions);
        status.show(picture);
        progress.store(&mut self.history.kept);
    }

    /// Everything that was told and not read yet.
    pub(crate) fn hear_the_rest(&mut self, member: &mut Member) {
        loop {
            match member.events.try_recv() {
                Ok(event) => self.heard(Ok(event)),
                Err(TryRecvError::Lagged(lost)) => self.heard(Err(RecvError::Lagged(lost))),
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        while let Ok(happening) = member.happenings.try_recv() {
            self.history.tell(happening);
        }
    }

    pub(crate) fn heard(&mut self, event: Result<NodeEvent, RecvError>) {
        match event {
            Ok(event) => {
                if matches!(event, NodeEvent::Member { to: State::Suspect | State::Down, .. }) {
                    self.context.api.note_lost_peer();
                }
                self.link_failures.hear(&event);
                self.history.tell_node(&event);
            }
            Err(RecvError::Lagged(lost)) => warn!(
                lost,
                "some election and membership events were dropped and are missing from the history"
            ),
            // The node has ended; `reconcile` sees that on `member.ended`.
            Err(RecvError::Closed) => {}
        }
    }

    pub(crate) async fn open_status(&mut self) -> Result<StatusHandle, WriteError> {
        Ok(self.open_status_once().await?.0)
    }

    /// The same, and what the status says if it was read for that just now.
    pub(crate) async fn open_status_once(
        &mut self,
    ) -> Result<(StatusHandle, Option<MultiClusterStatus>), WriteError> {
        if let Some(status) = &self.status {
            return Ok((status.clone(), None));
        }
        let Identity { name, uid, .. } = &self.identity;
        let holder = &self.context.options.holder;
        let (handle, status) =
            StatusWriter::open(self.api.clone(), self.caller.clone(), name, uid, holder, self.recall.clone())
                .await?;
        self.go_by(status.member.as_ref().and_then(|name| name.parse().ok()).as_ref());
        self.history.restore(&status);
        self.ends.usurper = handle.usurper();
        self.status = Some(handle.clone());
        Ok((handle, Some(status)))
    }

    /// What the status says now.
    pub(crate) async fn stored(&mut self) -> Result<MultiClusterStatus, WriteError> {
        self.open_status().await?.read().await
    }

    /// Whether the API servers answer that this member cannot do without.
    pub(crate) fn reachability(&self) -> Reachability {
        match (self.caller.reachability(), self.elsewhere.as_ref().map(Caller::reachability)) {
            (
                Reachability::Up,
                Some(Reachability::Down { since, error } | Reachability::ReadOnly { since, error }),
            ) => Reachability::Down {
                since,
                error: format!("in the remote cluster (spec.apply.kubeConfig): {error}"),
            },
            (own, _) => own,
        }
    }

    /// Where the object says that its payload goes.
    pub(crate) fn destination(&self) -> Destination {
        self.object.borrow().spec.apply.destination()
    }

    /// The connection to there.
    pub(crate) fn payload_cluster(&self) -> Cluster {
        let ignored = self.object.borrow().annotations().get(IGNORE_PREFLIGHT_ANNOTATION).cloned();
        let cluster = self.connections.to(&self.destination(), &self.context, &self.identity.namespace);
        cluster
            .sharing(self.context.api.member(&self.identity.owner()))
            .accepting_volume_loss(ignored.is_some_and(|ignored| Check::Volumes.is_in(&ignored)))
    }

    /// What is in the cluster: what the status says, and what carries the label, with the newest term on it. While the
    /// object's namespace is being deleted, only the status may be left to ask.
    pub(crate) async fn discover(
        &self,
        status: &MultiClusterStatus,
    ) -> Result<(Inventory, Option<Term>), ApiError> {
        let inventory = Inventory::from_status(&status.inventory);
        let object = self.object.borrow().clone();
        let cluster = self.payload_cluster();
        let owner = self.identity.owner();
        let discovered = discovery::discover(&self.context, &cluster, &object, &owner, &inventory).await;
        let (found, term) = match discovered {
            Err(error) if self.is_refused_for_good(error.code()).await => return Ok((inventory, None)),
            Err(_) if goes_without_a_look(&object, &inventory) => return Ok((inventory, None)),
            other => other?,
        };
        Ok(discovery::merge(status, found, term))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::self_stop::tests::{Server, bench};

    /// A second `borrow` beside a first one deadlocks when the watch delivers a change between the two.
    #[tokio::test]
    async fn the_status_is_composed_while_the_object_keeps_changing() {
        let mut session = bench(&Server::after_a_lead("Quorum")).await.session;
        let objects = watch::Sender::new(session.object.borrow().clone());
        session.object = objects.subscribe();
        let (done, finished) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            while !objects.is_closed() {
                objects.send_modify(|_| {});
            }
        });
        std::thread::spawn(move || {
            (0..5000).for_each(|_| session.show(None, None));
            done.send(()).unwrap();
        });
        finished.recv_timeout(Duration::from_secs(60)).expect("no deadlock");
    }
}
