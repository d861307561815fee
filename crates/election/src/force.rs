//! An operator has this member lead without the grants of those that cannot be asked: he vouches for it that everybody who
//! might lead is stopped (E98).

use flagship_types::{MemberName, Mode, Term};

use crate::election::Election;
use crate::io::{Event, NoForce, Presence};
use crate::state::peer::Peer;
use crate::state::stage::{Campaign, Cause, Phase, Stage};

/// Members named in one reason: it goes into a status.
const MAX_NAMED: usize = 8;

impl Election {
    /// The term that this member would take by force, or why it does not. Changes nothing.
    ///
    /// `above` is the highest term that the operator knows, and `stopped` are the members that he says are stopped for
    /// good: exactly those that are not reachable and might lead.
    pub fn may_force_lead(&self, above: Term, stopped: &[MemberName]) -> Result<Term, NoForce> {
        match &self.stage {
            Stage::Leader(lead) if self.is_promotion_blocked() => {
                self.forced_set()?;
                return self.judge_stopped(stopped).map(|()| lead.term);
            }
            Stage::Leader(_) => return Err(NoForce::LeadsAlready),
            Stage::Stopping(_) => return Err(NoForce::StopsAlready),
            Stage::Joining(_) | Stage::Standby | Stage::Candidate(_) => {}
        }
        if !self.is_eligible() {
            return Err(NoForce::NoCandidate);
        }
        self.forced_set()?;
        if !self.record.may_vote {
            return Err(NoForce::NoRecord);
        }
        let voted = self.record.vote.as_ref().map_or(Term::NONE, |vote| vote.term);
        let known = self.record.term.max(self.followed.term).max(voted);
        if above < known {
            return Err(NoForce::NotHighest { above, known });
        }
        if !self.is_believable(above.next()) {
            return Err(NoForce::TooHigh { above, known });
        }
        self.judge_stopped(stopped)?;
        Ok(above.next())
    }

    /// Whether the operator named whom he has to, and nobody else.
    fn judge_stopped(&self, stopped: &[MemberName]) -> Result<(), NoForce> {
        for name in stopped {
            if *name == self.me {
                return Err(NoForce::Itself(name.clone()));
            }
            match self.peers.get(name).map(|peer| peer.view.presence) {
                None => return Err(NoForce::Unknown(name.clone())),
                Some(Presence::Present) => return Err(NoForce::NotStopped(name.clone())),
                Some(Presence::Away | Presence::Down | Presence::Left) => {}
            }
        }
        let holds = |peer: &Peer| peer.is_present() && peer.holds_lead(self.followed_term(peer));
        if let Some(leader) = self.peers.values().find(|peer| holds(peer)) {
            return Err(NoForce::LedBy(leader.name().clone()));
        }
        let unreachable = |peer: &Peer| matches!(peer.view.presence, Presence::Away | Presence::Down);
        let is_missing =
            |peer: &Peer| unreachable(peer) && peer.might_lead() && !stopped.contains(peer.name());
        let mut missing = self.names(is_missing);
        missing.truncate(MAX_NAMED);
        if missing.is_empty() { Ok(()) } else { Err(NoForce::MightLead(missing)) }
    }

    pub(crate) fn on_force_lead(&mut self, above: Term, stopped: &[MemberName]) {
        let term = match self.may_force_lead(above, stopped) {
            Ok(term) => term,
            Err(because) => return self.event(Event::ForceRefused { because }),
        };
        self.event(Event::Forcing { term, stopped: stopped.to_vec() });
        if matches!(self.stage, Stage::Leader(_)) {
            return self.write_set(self.forced_set().ok().flatten());
        }
        let led = self.followed.term;
        for name in stopped {
            if let Some(peer) = self.peers.get_mut(name) {
                // The operator's word is as good as the member's own that its payload is gone.
                let own = peer.metadata().map_or(Term::NONE, |metadata| metadata.term);
                peer.released = peer.released.max(own).max(led);
                peer.announced = None;
            }
        }
        self.configure_by_force(term);
        self.record.vote_for(&self.me, term);
        self.promise_by_force();
        self.record.see_term(term);
        let after = self.record.persist();
        self.orders.forcing = Some(term);
        self.free.reservation = None;
        let found = match &self.stage {
            Stage::Joining(joining) => joining.held.map(|held| held.term),
            Stage::Candidate(campaign) => campaign.cause.found,
            _ => None,
        };
        let vacant_since = self.free.vacancy.map_or(self.now, |vacancy| vacancy.since);
        let campaign = Campaign {
            config: self.record.config.version,
            term,
            phase: Phase::Claim { after },
            phase_since: self.now,
            round: self.free.next_round(),
            cause: Cause { vacant_since, failover: false, released: None, found },
        };
        match &self.stage {
            Stage::Candidate(_) => self.update_stage(Stage::Candidate(campaign)),
            _ => self.become_candidate(campaign),
        }
    }

    fn configure_by_force(&mut self, term: Term) {
        let mut config = self.record.config.clone();
        config.in_sync = self.forced_set().ok().flatten().map(Box::new);
        if config.mode == Mode::Quorum {
            // It leads by its own vote. The other voters come back one at a time, as with any change of voters.
            config.voters = vec![self.me.clone()];
        } else if self.leaving().is_some() {
            // Nobody whom the old voters elected is left, so nothing binds it any more.
            self.record.settle_config();
        } else if config.in_sync.is_none() {
            return;
        }
        self.rewrite_config(term, config);
    }

    pub(crate) fn is_forcing(&self, term: Term) -> bool {
        self.orders.forcing == Some(term)
    }

    /// Takes the lead once the own vote is durable, without anybody's grant. Returns whether the campaign is of that kind.
    pub(crate) fn step_forced(&mut self, campaign: Campaign) -> bool {
        if !self.is_forcing(campaign.term) || self.orders.retired.is_some() {
            return false;
        }
        match campaign.phase {
            Phase::Claim { after } if self.is_durable(after) => self.win(campaign),
            // The API server has to answer first, however long that takes; a leader that comes up ends it.
            Phase::Claim { .. } => {}
            Phase::Pre | Phase::Refused => return false,
        }
        true
    }
}
