//! A standby waits until the lead is free and it is its turn, and asks a leader with a worse rank for the lead.

use std::time::Duration;

use flagship_types::{Failback, Instant, MemberName, Role, Term};

use crate::election::Election;
use crate::io::{Lapse, Message, NotNow, Presence};
use crate::outlook::{Outlook, preference_of};
use crate::roles::joining::FOUNDING_WAIT;
use crate::state::free_lead::Vacancy;
use crate::state::handovers::LAST_PAUSE;
use crate::state::peer::{Paced, Peer};
use crate::state::stage::Cause;

/// How much longer each candidate waits than the next better one, which campaigns at once.
pub const FALLBACK_DELAY: Duration = Duration::from_secs(1);

/// Keeps equal candidates apart, and those that step back at the same time.
pub(crate) const JITTER: Duration = Duration::from_millis(100);
/// How often a standby asks the leader for the lead.
const REQUEST_EVERY: Duration = Duration::from_secs(1);
/// A leader that refused is asked again after this at the earliest, whatever it says.
const LEAST_PAUSE: Duration = Duration::from_millis(100);
/// What another member gives as its reason is shown to people, so it has to stay short.
const MAX_REASON: usize = 256;

impl Election {
    pub(crate) fn step_standby(&mut self) {
        // A member without a record may have stopped its payload before all voters told it theirs (E10).
        if self.orders.retired.is_none() {
            self.step_voter_record();
        }
        self.repeat_release();
        match self.outlook(None) {
            Outlook::Held(_) => {
                self.free.vacancy = None;
                self.step_failback();
            }
            Outlook::Grace(until) | Outlook::Reserved(_, until) => {
                self.note_vacancy().claimable = None;
                self.wake(until);
            }
            Outlook::Vacant => self.step_vacant(),
        }
    }

    fn note_vacancy(&mut self) -> &mut Vacancy {
        if let Some(known) = self.free.vacancy {
            return self.free.vacancy.insert(known);
        }
        self.handovers.steady_since = None;
        let former = self.followed.former.as_ref().and_then(|former| self.peers.get(former));
        let is_down = former.is_some_and(|former| former.view.presence == Presence::Down);
        let failover = is_down && self.followed.leader == self.followed.former;
        let jitter = self.jitter(JITTER);
        self.free.vacancy.insert(Vacancy { since: self.now, claimable: None, failover, jitter })
    }

    /// Nobody leads: asks for the lead when it is this member's turn.
    fn step_vacant(&mut self) {
        let now = self.now;
        if let Some(until) = self.promised_to_another(&self.me).filter(|_| self.is_voter()) {
            // All promises end together. Turns count from then, or the candidates would split the votes.
            self.note_vacancy().claimable = None;
            return self.wake(until);
        }
        let vacancy = self.note_vacancy();
        let claimable = *vacancy.claimable.get_or_insert(now);
        let vacancy = *vacancy;
        let Some(from) = self.campaign_time(claimable, vacancy.jitter) else { return };
        if now < from {
            return self.wake(from);
        }
        self.reclaim();
        let (vacant_since, failover) = (vacancy.since, vacancy.failover);
        let released = self.release_rested_on();
        self.begin_campaign(Cause { vacant_since, failover, released, found: None });
    }

    /// When this member may campaign for a lead that is free since `claimable` (E22); `None`: not by itself.
    fn campaign_time(&self, claimable: Instant, jitter: Duration) -> Option<Instant> {
        let is_barred =
            self.is_held_back() || self.unfenced().is_some() || !self.is_in_sync() || self.is_storing_set();
        if !self.is_eligible() || !self.record.may_vote || self.founding_is_others() || is_barred {
            return None;
        }
        let mut from = claimable + self.successor_patience();
        // Who released the lead in vain asks again at once: it is known to have been able to lead.
        let is_next = self.free.is_reserved_for(&self.me) || self.free.released.is_some();
        let position = self.position();
        if position > 0 && !is_next {
            from = from + FALLBACK_DELAY * position + jitter;
        }
        let knows_nobody = self.free.listens && !self.peers.values().any(|p| p.metadata().is_some());
        if self.is_founding() || knows_nobody {
            from = from.max(self.started + FOUNDING_WAIT);
        }
        let yields = self.free.yielding.as_ref();
        let yields = yields.filter(|(to, _)| self.peers.get(to).is_some_and(Peer::is_present));
        let not_before = [self.free.not_before, yields.map(|(_, until)| *until)];
        Some(not_before.into_iter().flatten().fold(from, Instant::max))
    }

    /// No lead was ever held in this fleet, as far as is known.
    fn is_founding(&self) -> bool {
        self.record.term == Term::NONE
    }

    /// There is no fleet yet, and this member may not found one.
    pub(crate) fn founding_is_others(&self) -> bool {
        self.is_founding() && !self.spec.ready
    }

    fn release_rested_on(&self) -> Option<Term> {
        let term = self.followed.term;
        self.peers.values().any(|p| p.released == term && term > Term::NONE).then_some(term)
    }

    /// Somebody leads: asks that one for the lead, once this member has been the better one for long enough (E23).
    fn step_failback(&mut self) {
        let Some((leader, term)) = self.replaceable_leader() else {
            self.handovers.steady_since = None;
            return;
        };
        let since = *self.handovers.steady_since.get_or_insert(self.now);
        let refused = self.handovers.refused.as_ref().map(|(until, _)| *until);
        let asked_again = refused.max(self.bound_to_nobody(&leader)).unwrap_or_default();
        let from = (since + self.config().failback_delay).max(asked_again);
        if self.now < from {
            return self.wake(from);
        }
        self.send_paced(&leader, Paced::Handover, REQUEST_EVERY, Message::HandoverRequest { term });
    }

    /// Until when this voter would not vote for itself even if that leader released the lead, as it does not know whom it
    /// had promised it to (E66). A lead that moved to it now would be nobody's for so long.
    fn bound_to_nobody(&self, leader: &MemberName) -> Option<Instant> {
        let until = self.promised_to_another(&self.me).filter(|_| self.is_voter())?;
        self.promised_to_another(leader).and(Some(until))
    }

    /// The leader, if this member is to take the lead from it.
    fn replaceable_leader(&self) -> Option<(MemberName, Term)> {
        let leader = self.followed.leader.as_ref().and_then(|l| self.peers.get(l));
        let leader = leader.filter(|p| p.is_linked())?;
        let metadata = leader.metadata().filter(|m| m.role == Role::Leader)?;
        if self.free.ceded_to.as_ref() == Some(leader.name()) {
            return None;
        }
        let is_barred = self.lapse().is_some_and(Lapse::bars_failback);
        let is_better = (self.spec.rank > metadata.rank && !is_barred) || !metadata.candidate;
        let has_data = self.is_in_sync() || self.are_both_ready(leader);
        let is_fit = self.is_eligible() && has_data && self.is_healthy() && self.record.may_vote;
        let automatic = self.config().failback == Failback::Automatic && self.pause().is_none();
        let own = self.own_preference();
        let is_no_better = |p: &Peer| {
            p.name() == leader.name()
                || !p.is_present()
                || !p.is_healthy()
                || !self.is_peer_in_sync(p)
                || preference_of(p, p.rank()) < own
        };
        let replaces = is_better
            && is_fit
            && automatic
            && self.unfenced().is_none()
            && self.peers.values().all(is_no_better);
        replaces.then(|| (leader.name().clone(), self.followed.term))
    }

    pub(crate) fn on_handover_refused(
        &mut self,
        from: &MemberName,
        term: Term,
        because: NotNow,
        retry_after: Duration,
    ) {
        if self.followed.leader.as_ref() == Some(from) && self.followed.term == term {
            let because = match because {
                NotNow::Said(text) => NotNow::Said(text.chars().take(MAX_REASON).collect()),
                known => known,
            };
            let pause = retry_after.clamp(LEAST_PAUSE, LAST_PAUSE);
            self.handovers.refused = Some((self.now + pause, because));
        }
    }
}
