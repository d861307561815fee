//! The invariant `KeepsLead`. It computes from the true state of processes, links and API servers whether a leader
//! could have renewed its lease. Only an interruption longer than the tolerated one excuses a stop.

use std::time::Duration;

use flagship_k8s_api::{LOCAL_LEASE, LOCAL_LEASE_POLL};
use flagship_node::{Directive, ResignReason};
use flagship_types::{FleetConfig, Role, Term, quorum};

use crate::api::Sent;
use crate::plan::Fault;
use crate::process::LONGEST_TURN;
use crate::site::{Replica, Site};
use crate::timings::TOLERATED_PARTITION;
use crate::world::World;

/// Interruptions that are closer together count as one: a link may not have come up in between.
const REDIAL: Duration = Duration::from_secs(3);
/// How long a replica needs to take over from a lost one.
const REPLICA_TAKEOVER: Duration = LOCAL_LEASE.saturating_add(LOCAL_LEASE_POLL);

#[derive(Debug, Default, Clone)]
struct Member {
    /// The place of the replica that runs the member's node.
    acting: Option<usize>,
    /// Set while that replica is lost: when another should have taken over.
    replaced_at: Option<Duration>,
    /// Start and end of the latest time in which it could not reach a majority.
    interruption: (Duration, Duration),
    /// A stop is justified until then.
    excused_until: Duration,
    /// It leads, and nothing has justified a stop since.
    must_keep: bool,
    /// The term that it is handing over.
    handover: Option<Term>,
}

pub(super) struct KeepsLead {
    members: Vec<Member>,
    lease: Duration,
}

impl KeepsLead {
    pub(super) fn new(clusters: usize) -> Self {
        Self { members: vec![Member::default(); clusters], lease: FleetConfig::default().lease }
    }

    pub(super) fn observe(&mut self, world: &World) {
        let now = world.now;
        let members = self.members.iter_mut().zip(&world.sites);
        let is_up: Vec<bool> = members.map(|(member, site)| member.track_daemon(world, site)).collect();
        // A voter needs its replica Lease (E74). The leader's vote for itself does not.
        let votes = |site: &&Site| {
            let acting = self.members[site.number].acting.map(|place| site.replicas[place].id);
            is_up[site.number] && site.cluster.stores() && acting.is_none_or(|id| site.cluster.reaches(id))
        };
        let voters: Vec<_> = world.sites.iter().filter(votes).map(|site| site.number).collect();
        for (member, site) in self.members.iter_mut().zip(&world.sites) {
            let is_reached =
                |voter: &&usize| **voter != site.number && world.network.connects(site.number, **voter);
            let votes = 1 + voters.iter().filter(is_reached).count();
            let is_interrupted = !is_up[site.number] || votes < quorum::majority(world.sites.len());
            let is_too_long = is_interrupted && member.interrupt(now) > TOLERATED_PARTITION + LONGEST_TURN;
            // E57: the last replica stops the payload before it exits.
            let is_shut_down = site.replicas.iter().any(Replica::is_terminating) && !site.has_daemon();
            if is_too_long || is_shut_down {
                (member.excused_until, member.must_keep) = (now + self.lease, false);
            }
            let begun = site.replicas.iter().find_map(|replica| handover(world, replica));
            // A handover that was called off, or never stored, excuses no later stop.
            let is_stored = |term: &Term| site.object()["status"]["stopping"] == term.0;
            member.handover = begun.or(member.handover.filter(is_stored));
            match member.acting.and_then(|place| directive(world, &site.replicas[place])) {
                Some(Directive::Run { .. }) if now >= member.excused_until => member.must_keep = true,
                Some(Directive::Stop {
                    reason: ResignReason::Handover | ResignReason::Switchover, ..
                }) => {
                    member.must_keep = false;
                }
                // The replica that stored the handover lost its Lease before it could begin the stop.
                Some(Directive::Stop { term, reason: ResignReason::Unfinished })
                    if member.handover == Some(term) =>
                {
                    member.must_keep = false;
                }
                _ => {}
            }
        }
    }

    /// Judges a request that stops serving pods.
    pub(super) fn judge(&self, world: &World, site: &Site, sent: &Sent) -> Option<String> {
        self.members[site.number].must_keep.then(|| {
            let sender = site.replicas.iter().find(|replica| replica.id == sent.by);
            let directive = sender.and_then(|replica| directive(world, replica));
            format!(
                "{} deletes {} although it could renew its lease (directive: {directive:?})",
                site.name, sent.key
            )
        })
    }
}

impl Member {
    /// Returns whether a daemon acts for the member, or has had the time to.
    fn track_daemon(&mut self, world: &World, site: &Site) -> bool {
        let acts = |place: &usize| {
            let replica = &site.replicas[*place];
            replica.runs() && directive(world, replica).is_some_and(|directive| directive != Directive::Hold)
        };
        if let Some(place) = self.acting.into_iter().chain(0..site.replicas.len()).find(acts) {
            (self.acting, self.replaced_at) = (Some(place), None);
        }
        let is_barred = world.striking.iter().any(|one| {
            one.site == site.number && matches!(one.fault, Fault::LeaseTaken | Fault::OldDefinition { .. })
        });
        let is_lost = is_barred || self.acting.is_none_or(|place| !site.replicas[place].runs());
        let can_take_over = !is_barred && site.has_daemon() && site.cluster.stores();
        if self.replaced_at.map_or(is_lost, |_| !can_take_over) {
            self.replaced_at = Some(world.now + REPLICA_TAKEOVER);
        }
        self.replaced_at.is_none_or(|at| at <= world.now)
    }

    /// Extends the current interruption or starts one. Returns its length.
    fn interrupt(&mut self, now: Duration) -> Duration {
        let (start, end) = self.interruption;
        self.interruption = (if now > end + REDIAL { now } else { start }, now);
        now - self.interruption.0
    }
}

fn directive(world: &World, replica: &Replica) -> Option<Directive> {
    Some(world.network.node(replica.id)?.directive().borrow().clone())
}

fn handover(world: &World, replica: &Replica) -> Option<Term> {
    let node = world.network.node(replica.id)?.snapshot();
    (node.role == Role::Stopping && node.successor.is_some()).then_some(node.term)
}
