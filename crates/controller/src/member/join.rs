//! Joins a prepared member to its fleet: starts its node, and the tasks that work for it.

use std::sync::Arc;
use std::time::Duration;

use flagship_node::{Command, ElectionInput, NodeHandle, ResignReason};
use tokio::sync::watch;
use tracing::Instrument;

use crate::api::answers::unfinished_switchover;
use crate::api::request::Caller;
use crate::conditions::view::Stall;
use crate::daemon::ports::{Joined, MemberStart};
use crate::daemon::tasks::AbortOnDrop;
use crate::fencing::fence::Fence;
use crate::member::cannot_join;
use crate::member::node_config::machine_config;
use crate::member::prepare::Ready;
use crate::member::running::Member;
use crate::member::session::{MAX_RETRY, Session};
use crate::payload::connection::ask_whether_there;
use crate::payload::gates;
use crate::payload::preflight::Preflight;
use crate::payload::progress::Target;
use crate::payload::step::Steps;
use crate::payload::worker::PayloadWorker;
use crate::replica::lease::ReplicaLeaseWatch;
use crate::traffic::follower::{Follower, has_followed};

impl Session {
    /// Starts the node and the payload worker. On failure: how long to wait before the next try.
    pub(crate) async fn join(&mut self, ready: Ready) -> Result<Member, Duration> {
        let Ready { object, settings, start, record, inventory, found } = ready;
        let status = self.open_status().await.map_err(|_| self.retry)?;
        let is_new = start.status.term.is_none_or(|term| term == 0) && inventory.is_empty();
        let mut machine = machine_config(&settings, &self.identity.member, &start, record, found);
        machine.votes_until = Some(self.replica_lease.votes_until());
        self.history.restore_answer(&start.status);
        let store = status.store(&settings.callsign);
        let (listen, port) = (settings.listen.clone(), settings.port);
        let joined = self.context.joiner.join(MemberStart { machine, listen, port, store }).await;
        let Joined { node, events, ended } = match joined {
            Ok(joined) => joined,
            Err(error) => {
                let mut stall = cannot_join::stall(&error, &settings.callsign, self.commands(), is_new);
                if is_new && self.context.cluster.is_some() {
                    cannot_join::suggest_cluster_identity(&mut stall, &error, &settings.callsign);
                }
                self.stalled(&object, stall);
                self.unused = Some(start);
                return Err(MAX_RETRY);
            }
        };
        if let to @ Some(_) = unfinished_switchover(&start.status) {
            node.tell(Command::Election(ElectionInput::Switchover { to, reason: ResignReason::Unfinished }))
                .await;
        }
        if let Some(since) = self.without_node_since.take() {
            node.tell(Command::Election(ElectionInput::JoinTook(since.elapsed()))).await;
        }
        // The node answers at the same place from now on.
        self.waiting = None;
        self.stall = object.spec.settings().err().map(|wrong| Stall::invalid_spec(&wrong));
        self.context.observer.member_joined(&settings.callsign, &self.identity.member, &node);
        let generation = object.metadata.generation;
        let first = Target { generation: generation.unwrap_or(0), settings: settings.clone() };
        let (target, targets) = watch::channel(first);
        let context = Arc::clone(&self.context);
        let (gate_watch, gates) = gates::watch(Arc::clone(&context), self.identity.owner(), targets.clone());
        let follower =
            Follower::new(&context, self.identity.clone(), node.clone(), self.replica_lease.clone());
        let (follower, traffic) = follower.spawn(has_followed(&start.status), targets.clone());
        let (owner, replica_lease) = (self.identity.owner(), self.replica_lease.clone());
        let cluster = self.connections.to(&settings.destination, &self.context, &self.identity.namespace);
        let outside = settings.destination.kube_config.is_some();
        self.elsewhere = outside.then(|| Caller::new(Arc::clone(&self.context.observer)));
        let asks = self.elsewhere.clone().map(|caller| {
            AbortOnDrop(tokio::spawn(ask_whether_there(cluster.clone(), caller).in_current_span()))
        });
        let known = flagship_payload::Progress::restored(&start.status.clone().into(), inventory);
        let (mut steps, deliver, happenings) =
            Steps::new(context, cluster, owner, node.clone(), status, replica_lease, known);
        steps.remember_blocked(start.status.unpromoted);
        steps.remember_serving(&start.status);
        steps.remember_stops(&start.status);
        steps.remember_guard(&start.status);
        steps.remember_database(&start.status);
        let (progress, tracker) = (steps.progress.subscribe(), steps.tracker.clone());
        let preflight = Preflight::new(Arc::clone(&steps.checks), targets.clone());
        let preflights = preflight.spawn(&steps, self.object.clone()).await;
        let payload = PayloadWorker::spawn(steps, deliver, targets);
        let (fenced, wanted) = watch::channel(settings.fenced);
        let (told, fence) = watch::channel(if settings.fenced { Fence::Pending } else { Fence::Off });
        let votes = AbortOnDrop(tokio::spawn(vote_while_held(self.replica_lease.clone(), node.clone())));
        let (fencing, replica_lease) = (self.fencing(), self.replica_lease.clone());
        let keep = async move { fencing.keep(replica_lease, wanted, told).await };
        let fencing = AbortOnDrop(tokio::spawn(keep.in_current_span()));
        Ok(Member {
            node,
            events,
            ended,
            settings,
            generation,
            target,
            progress,
            tracker,
            happenings,
            payload,
            preflight,
            drain: Default::default(),
            gates,
            fenced,
            fence,
            traffic,
            _tasks: [preflights, gate_watch, follower, fencing, votes].into_iter().chain(asks).collect(),
        })
    }
}

/// Tells a node with each renewal of the replica lease until when it may vote as this member.
async fn vote_while_held(mut replica_lease: ReplicaLeaseWatch, node: NodeHandle) {
    while let Some(until) = replica_lease.next_votes_until().await {
        node.tell(Command::HeldUntil(until)).await;
    }
}

#[cfg(test)]
#[path = "join_tests.rs"]
mod tests;
