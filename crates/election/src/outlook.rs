//! Whether the lead is free, as seen from here, and which candidate is the better one. Candidates and voters go by the same
//! functions, so that nobody asks for what the others have to refuse (E20, E22).

use std::time::Duration;

use flagship_types::{Instant, MemberName, Rank, Term};

use crate::election::Election;
use crate::io::Presence;
use crate::planted::PlantedBug;
use crate::state::peer::Peer;

/// The longest that repeated splits may stretch the restart grace.
const MAX_GRACE: Duration = Duration::from_secs(60);

/// The most that a peer can add to its restart grace: as long as an announced absence (M7).
const MAX_TAKEOVER: Duration = Duration::from_secs(60);

/// How the lead looks from here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Outlook {
    /// Somebody holds it, or may.
    Held(MemberName),
    /// Its holder's daemon has until then to restart, or to change replicas.
    Grace(Instant),
    /// It was released to this one, who has until then to announce itself.
    Reserved(MemberName, Instant),
    /// Free.
    Vacant,
}

/// Orders candidates: the better one is greater. Healthy before unhealthy, then rank, then the smaller name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Preference<'a> {
    healthy: bool,
    rank: Rank,
    name: std::cmp::Reverse<&'a MemberName>,
}

impl Election {
    /// How the lead looks; `claimant` asks for it, so its own hold on it does not count.
    pub(crate) fn outlook(&self, claimant: Option<&MemberName>) -> Outlook {
        if self.has(PlantedBug::LeaderIgnored) {
            return Outlook::Vacant;
        }
        let others = || self.peers.values().filter(|p| Some(p.name()) != claimant);
        let holds = |p: &Peer| p.holds_lead(self.followed_term(p));
        let is_there = |p: &Peer| matches!(p.view.presence, Presence::Present | Presence::Away);
        if let Some(holder) = others().find(|p| is_there(p) && holds(p)) {
            return Outlook::Held(holder.name().clone());
        }
        let down = others().filter(|p| p.view.presence == Presence::Down && holds(p));
        let start = |began| if self.has(PlantedBug::GraceNeverEnds) { self.now } else { began };
        let ends = |p: &Peer| Some(start(p.grace_began()?) + self.restart_grace_of(p));
        let until = down.filter_map(ends).filter(|until| *until > self.now).max();
        if let Some(until) = until {
            return Outlook::Grace(until);
        }
        let for_ever = self.has(PlantedBug::ReservedForEver);
        let reserved = self.free.reservation.as_ref().filter(|r| r.until > self.now || for_ever);
        if let Some((successor, until)) = reserved.and_then(|r| Some((r.successor.as_ref()?, r.until))) {
            let is_other = *successor != self.me && Some(successor) != claimant;
            if is_other && (for_ever || self.peers.get(successor).is_some_and(Peer::is_present)) {
                return Outlook::Reserved(successor.clone(), until);
            }
        }
        Outlook::Vacant
    }

    /// Under which term this member follows that peer, if it does.
    pub(crate) fn followed_term(&self, peer: &Peer) -> Option<Term> {
        (self.followed.leader.as_ref() == Some(peer.name())).then_some(self.followed.term)
    }

    /// The restart grace in force (E21): longer while splits recur.
    pub fn restart_grace(&self) -> Duration {
        let grace = self.config().restart_grace;
        grace.saturating_mul(self.caution()).min(MAX_GRACE.max(grace))
    }

    /// The longest restart grace of the leader. `own` is what this member advertises, in case that is itself.
    pub fn leader_restart_grace(&self, own: u8) -> Duration {
        let leader = self.followed.leader.as_ref().and_then(|leader| self.peers.get(leader));
        self.restart_grace_with(leader.and_then(Peer::metadata).map_or(own, |m| m.takeover_seconds))
    }

    /// Only a cluster that has answered since its daemon ended gets the added time, not one that was lost at once.
    pub(crate) fn restart_grace_of(&self, peer: &Peer) -> Duration {
        let metadata = peer.metadata().filter(|_| peer.exited_at.is_some());
        self.restart_grace_with(metadata.map_or(0, |m| m.takeover_seconds))
    }

    fn restart_grace_with(&self, takeover_seconds: u8) -> Duration {
        let grace = self.restart_grace();
        if grace.is_zero() {
            return grace;
        }
        grace.saturating_add(Duration::from_secs(takeover_seconds.into()).min(MAX_TAKEOVER))
    }

    pub(crate) fn is_healthy(&self) -> bool {
        self.health.is_able() && !self.has_failed()
    }

    /// Whether this member still may lead: its object says so, and it was not retired.
    pub fn is_eligible(&self) -> bool {
        self.spec.may_lead() && self.orders.retired.is_none()
    }

    pub(crate) fn own_preference(&self) -> Preference<'_> {
        Preference { healthy: self.is_healthy(), rank: self.spec.rank, name: std::cmp::Reverse(&self.me) }
    }

    /// How many present candidates are better than this member.
    pub(crate) fn position(&self) -> u32 {
        let own = self.own_preference();
        let is_better = |p: &&Peer| {
            p.is_present() && p.is_candidate() && self.is_peer_in_sync(p) && preference_of(p, p.rank()) > own
        };
        u32::try_from(self.peers.values().filter(is_better).count()).unwrap_or(u32::MAX)
    }
}

pub(crate) fn preference_of(peer: &Peer, rank: Rank) -> Preference<'_> {
    Preference { healthy: peer.is_healthy(), rank, name: std::cmp::Reverse(peer.name()) }
}
