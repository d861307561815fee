//! Exchanges the working state and the payload's digest with linked members.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_node::{
    Command, Directive, ElectionEvent, ElectionInput, NodeEvent, PayloadGossip, PreflightEvent,
    PreflightInput, PreflightMessage, Snapshot, WorkingState, wall_ms,
};
use flagship_types::{Epoch, Health, MemberName, Role, Term};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep_until};

use super::held_term;
use super::record::Record;
use crate::daemon::tasks::amend;
use crate::payload::step::Steps;

/// How often everything is sent again: messages are not acknowledged.
const RESEND: Duration = Duration::from_secs(30);

/// A member gets a message whenever any of this changes.
#[derive(PartialEq, Eq)]
struct Sent {
    /// This member's and the receiver's.
    epochs: (Epoch, Epoch),
    /// Likewise. A receiver that is still stopping its own payload ignores a newer leader's state.
    roles: (Role, Option<Role>),
    /// A receiver that has just started drops messages until it has checked its payload.
    health: Health,
    /// When the leader is lost, the others pass on the newest state that they have.
    leader: Option<MemberName>,
    digest: Option<u64>,
    /// Only the leader sends each version, so a change costs one message per link.
    version: Option<(Term, u64)>,
}

pub(super) async fn run(steps: &Steps, mut events: Receiver<NodeEvent>) {
    let (node, record) = (&steps.node, &steps.checks.record);
    let (mut changed, mut directives, mut records) = (node.changed(), node.directive(), record.subscribe());
    let mut sent = BTreeMap::new();
    let mut resend_at = Instant::now() + RESEND;
    let mut received = None;
    loop {
        let (snapshot, directive) = (node.snapshot(), directives.borrow_and_update().clone());
        amend(record, |record| {
            follow(record, &snapshot, &directive);
            if let Some((from, gossip)) = received.take() {
                receive(record, &snapshot, from, &gossip);
            }
        });
        let current = records.borrow_and_update().clone();
        send(steps, &snapshot, &current, &mut sent).await;
        if !current.is_sent() {
            record.send_modify(|record| record.sent = current.state.as_deref().map(WorkingState::version));
        }
        let differences = current.differences(&snapshot);
        if steps.progress.borrow().payload_differs != differences {
            steps.report(|progress| progress.payload_differs = differences);
        }
        tokio::select! {
            biased;
            () = sleep_until(resend_at) => {
                resend_at = Instant::now() + RESEND;
                sent.clear();
                amend(record, |record| record.refresh(wall_ms()));
            }
            event = events.recv() => match event {
                Ok(NodeEvent::LinkUp(member)) => drop(sent.remove(&member)),
                Ok(NodeEvent::Election(ElectionEvent::Preflight(PreflightEvent::Received(
                    from,
                    PreflightMessage::Gossip(gossip),
                )))) => received = Some((from, gossip)),
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
            Ok(()) = directives.changed() => {}
            Ok(()) = changed.changed() => {}
            Ok(()) = records.changed() => {}
        }
    }
}

/// Follows the lead and the member list.
fn follow(record: &mut Record, snapshot: &Snapshot, directive: &Directive) {
    let leader = snapshot.members.iter().find(|member| Some(&member.name) == snapshot.leader.as_ref());
    if let Some(other) = leader.filter(|one| one.name != snapshot.member && one.role == Some(Role::Leader)) {
        record.last_other_lead = other.term;
    }
    match held_term(directive) {
        Some(term) if record.leads != Some(term) => record.lead(term, wall_ms()),
        None if *directive == Directive::Absent => record.stand_by(),
        _ => {}
    }
    let is_member = |name: &MemberName| snapshot.members.binary_search_by(|one| one.name.cmp(name)).is_ok();
    record.digests.retain(|name, _| is_member(name));
}

fn receive(record: &mut Record, snapshot: &Snapshot, from: MemberName, gossip: &PayloadGossip) {
    if let Some(state) = &gossip.state {
        let is_leaders = snapshot.leader.as_ref() == Some(&from) && state.term == snapshot.term;
        record.receive(state, is_leaders, wall_ms());
    }
    record.digests.insert(from, (gossip.epoch, gossip.digest));
}

/// Every member that may lead keeps a link to the leader (E113). Witnesses get nothing.
async fn send(steps: &Steps, snapshot: &Snapshot, record: &Record, sent: &mut BTreeMap<MemberName, Sent>) {
    let digest = record.outline.as_ref().map(|outline| outline.digest);
    let version = record.leads.and(record.state.as_deref()).map(WorkingState::version);
    let mut before = std::mem::take(sent);
    for peer in snapshot.members.iter().filter(|peer| peer.linked && peer.name != snapshot.member) {
        if !peer.candidate && peer.role != Some(Role::Leader) {
            continue;
        }
        let (epochs, leader) = ((snapshot.epoch, peer.epoch), snapshot.leader.clone());
        let now =
            Sent { epochs, roles: (snapshot.role, peer.role), health: peer.health, leader, digest, version };
        if before.remove(&peer.name).as_ref() != Some(&now) {
            let gossip = PayloadGossip::new(snapshot.epoch, digest, record.state.clone());
            let input = PreflightInput::Send(peer.name.clone(), PreflightMessage::Gossip(gossip));
            steps.node.tell(Command::Election(ElectionInput::Preflight(input))).await;
        }
        sent.insert(peer.name.clone(), now);
    }
}
