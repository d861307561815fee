//! A candidate first asks who would grant, then votes for itself and asks in earnest; who refuses is asked again when that
//! makes sense (E30 to E37).

use std::time::Duration;

use flagship_types::{ConfigVersion, MemberName, Role, Term};

use crate::election::Election;
use crate::io::{Claim, Event, Message, Promise, Refusal, ResignReason, Vote};
use crate::outlook::Outlook;
use crate::planted::PlantedBug;
use crate::roles::standby::{FALLBACK_DELAY, JITTER};
use crate::state::peer::{Ask, Paced};
use crate::state::stage::{Campaign, Cause, Phase, Stage};
use crate::vote::electors::{Elector, Tally, tally};

/// A claim is repeated until it is answered; one round trip is far shorter.
const CLAIM_EVERY: Duration = Duration::from_millis(500);
/// How long a candidate waits for its own vote to become durable before it lets others try.
const VOTE_PATIENCE: Duration = Duration::from_secs(3);
/// How long a candidate that could not or would not go on lets others try.
const STEP_BACK: Duration = Duration::from_secs(1);
/// A refusal by a mistaken or hostile peer holds nobody up for longer than this.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(5);
const MIN_RETRY_AFTER: Duration = Duration::from_millis(10);
/// A voter that is mistaken or hostile makes nobody wait longer than the longest stop grace that can be configured.
const MAX_OWED: Duration = Duration::from_secs(3780);

impl Election {
    pub(crate) fn begin_campaign(&mut self, cause: Cause) {
        let round = self.free.next_round();
        self.become_candidate(Campaign {
            config: self.record.config.version,
            term: self.record.term.next(),
            phase: Phase::Pre,
            phase_since: self.now,
            round,
            cause,
        });
    }

    pub(crate) fn step_campaign(&mut self, campaign: Campaign) {
        // A voter that missed our release makes us wait out the stop grace of our old lead, so repeat it.
        self.repeat_release();
        let found = campaign.cause.found;
        if let Some(reason) = self.orders.retired {
            return match found {
                Some(term) => self.stop_payload(term, reason, None),
                None => self.become_standby(),
            };
        }
        if let Some(term) = found.filter(|_| self.is_unleased_too_long()) {
            return self.stop_payload(term, ResignReason::LeaseLost, None);
        }
        if found.is_none() {
            let is_free = self.outlook(None) == Outlook::Vacant;
            if !is_free || !self.spec.may_lead() || self.is_held_back() {
                return self.become_standby();
            }
        }
        if self.step_forced(campaign) {
            return;
        }
        if !self.is_in_sync() {
            // A payload that was found here stays until its time is up: the copy may not have been read yet.
            if found.is_none() {
                self.become_standby();
            }
            return;
        }
        if self.quorum().is_some() && !self.is_config_of(campaign) {
            return self.follow_config(campaign);
        }
        match campaign.phase {
            Phase::Refused => self.step_refused(campaign),
            Phase::Claim { after } if !self.is_durable(after) => {
                let until = campaign.phase_since + VOTE_PATIENCE;
                match found {
                    None if self.now >= until => self.step_back(),
                    _ => self.wake(until),
                }
            }
            Phase::Pre | Phase::Claim { .. } => self.step_round(campaign),
        }
    }

    /// Asks everybody whose grant counts, and goes on once there are enough.
    fn step_round(&mut self, campaign: Campaign) {
        let claim = Claim {
            term: campaign.term,
            rank: self.spec.rank,
            // Who is on the way out of Quorum is elected as the voters know it.
            config: self.leaving().unwrap_or(&self.record.stored_config).clone(),
            released: campaign.cause.released,
        };
        let is_pre = campaign.phase == Phase::Pre;
        let electors = self.electors();
        let mut asked = Vec::with_capacity(electors.len());
        for name in electors {
            let elector = self.ask(&name, campaign.round, || match is_pre {
                true => Message::PreClaim(claim.clone()),
                false => Message::Claim(claim.clone()),
            });
            asked.extend(elector);
        }
        let tally = match self.quorum() {
            Some(_) => self.tally_quorum(campaign.round),
            None => tally(&asked, self.now),
        };
        match tally {
            Tally::Open(next) => self.wake(next),
            Tally::Won if is_pre => self.claim(campaign),
            Tally::Won => self.win(campaign),
        }
    }

    /// Asks an elector that has not answered in this round, and says how it stands.
    fn ask(&mut self, name: &MemberName, round: u64, message: impl FnOnce() -> Message) -> Option<Elector> {
        let peer = self.peers.get_mut(name)?;
        if peer.ask.round != round {
            peer.ask = Ask { round, ..Ask::default() };
            peer.hasten(Paced::Claim);
        }
        if !peer.ask.granted && self.send_paced(name, Paced::Claim, CLAIM_EVERY, message()) {
            let now = self.now;
            self.peers.get_mut(name)?.ask.since.get_or_insert(now);
        }
        let seen = self.record.term;
        let peer = self.peers.get(name)?;
        let may_abstain = peer.metadata().is_some_and(|m| m.role == Role::Standby && m.term <= seen);
        Some(Elector { granted: peer.ask.granted, may_abstain, asked: peer.ask.since })
    }

    /// Enough would grant: votes for itself, and asks in earnest once that is stored (E31).
    fn claim(&mut self, campaign: Campaign) {
        let term = campaign.term;
        // A payload that was found here campaigns at once; what this voter promised another before counts all the same.
        let forgets = self.has(PlantedBug::PromisesAndClaims);
        let is_bound = self.is_voter() && self.record.vote.is_some() && !forgets;
        if let Some(until) = self.promised_to_another(&self.me).filter(|_| is_bound) {
            return self.wake(until);
        }
        // A term that somebody else used meanwhile is not claimed.
        if term <= self.record.term {
            return self.next_phase(Campaign { term: self.record.term.next(), ..campaign });
        }
        match self.quorum().filter(|_| self.is_voter()) {
            Some(config) => {
                let promise = Promise::of(config);
                let vote = Vote { term, candidate: self.me.clone() };
                self.promised.begin(&mut self.record, &vote, promise, self.now);
            }
            None => self.record.vote_for(&self.me, term),
        }
        self.record.see_term(term);
        let after = self.record.persist();
        self.next_phase(Campaign { phase: Phase::Claim { after }, ..campaign });
    }

    fn next_phase(&mut self, campaign: Campaign) {
        let round = self.free.next_round();
        self.update_stage(Stage::Candidate(Campaign { round, phase_since: self.now, ..campaign }));
    }

    /// Waits until the refusals lapse, then begins a new round (E34).
    fn step_refused(&mut self, campaign: Campaign) {
        let refusals = self.electors().into_iter().filter_map(|e| self.peers.get(&e)?.ask.refused_until);
        let until = match self.quorum() {
            // One more vote may be enough, so the first refusal that ends counts. Candidates that split the votes would
            // all ask again at that moment, so each waits longer the more better candidates there are.
            Some(_) => {
                let jitter = self.free.vacancy.map_or(Duration::ZERO, |vacancy| vacancy.jitter);
                refusals.min().map(|until| until + (FALLBACK_DELAY + jitter) * self.position())
            }
            None => refusals.max(),
        };
        if let Some(until) = until.filter(|until| *until > self.now) {
            return self.wake(until);
        }
        self.next_phase(Campaign { term: self.record.term.next(), phase: Phase::Pre, ..campaign });
    }

    /// Quorum: whether it asks under the configuration that is stored here; grants under another count for nothing.
    fn is_config_of(&self, campaign: Campaign) -> bool {
        let version = self.record.config.version;
        campaign.config == version && self.record.stored_config.version == version
    }

    /// A newer configuration arrived: asks anew once it is stored (E33).
    fn follow_config(&mut self, campaign: Campaign) {
        let config = self.record.config.version;
        if self.record.stored_config.version == config {
            let term = self.record.term.next();
            self.next_phase(Campaign { term, phase: Phase::Pre, config, ..campaign });
        } else if campaign.cause.found.is_none() {
            self.step_back();
        }
    }

    /// Lets others try for a while.
    pub(crate) fn step_back(&mut self) {
        self.free.not_before = Some(self.now + STEP_BACK + self.jitter(JITTER));
        self.become_standby();
    }

    pub(crate) fn on_grant(
        &mut self,
        from: &MemberName,
        (term, pre): (Term, bool),
        (owed, config): (Duration, ConfigVersion),
    ) {
        let owed_until = self.now + owed.min(MAX_OWED);
        let Stage::Candidate(campaign) = self.stage else { return };
        let is_claimed = match (self.quorum(), self.leaving()) {
            (None, _) => true,
            (Some(_), None) => config == campaign.config,
            (Some(_), Some(old)) => config == old.version,
        };
        let is_asked = match campaign.phase {
            Phase::Pre => pre,
            Phase::Claim { .. } => !pre,
            Phase::Refused => false,
        };
        let peer = self.peers.get_mut(from).filter(|p| p.ask.round == campaign.round);
        let is_current = term == campaign.term && is_claimed;
        if let Some(peer) = peer.filter(|_| is_asked && is_current) {
            peer.ask.granted = true;
            peer.ask.owed_until = Some(owed_until);
        }
    }

    pub(crate) fn on_refuse(
        &mut self,
        from: &MemberName,
        (term, pre): (Term, bool),
        (refusal, highest): (Refusal, Term),
        retry_after: Duration,
    ) {
        if !self.see(highest) {
            return;
        }
        if refusal == (Refusal::Granted { term }) && !pre {
            self.remind(from, term);
        }
        if let Refusal::Granted { term: granted } = refusal {
            self.continue_raise(granted);
        }
        let Stage::Candidate(campaign) = self.stage else { return };
        if term != campaign.term || pre != (campaign.phase == Phase::Pre) {
            return;
        }
        if let Refusal::LeaderAlive { beat_age } = refusal {
            self.note_heard_by_voter(from, beat_age);
        }
        let is_quorum = self.quorum().is_some();
        let until = self.now + retry_after.clamp(MIN_RETRY_AFTER, MAX_RETRY_AFTER);
        let Some(peer) = self.peers.get_mut(from).filter(|p| p.ask.round == campaign.round) else { return };
        if refusal == Refusal::NoRecord && !is_quorum {
            // It remembers nothing that a grant could contradict, so it has no say.
            peer.ask.granted = true;
            return;
        }
        let leads = refusal == Refusal::Leading && peer.announced.is_some();
        if let (Some(found), true) = (campaign.cause.found, leads) {
            // What was found without a recorded lead gives way to any live leader.
            return self.stop_payload(found, ResignReason::Superseded, None);
        }
        peer.ask.refused_until = Some(until);
        if is_quorum && self.may_be_granted() {
            return;
        }
        if campaign.phase != Phase::Refused {
            let (phase, phase_since) = (Phase::Refused, self.now);
            self.update_stage(Stage::Candidate(Campaign { phase, phase_since, ..campaign }));
        }
        if !pre {
            self.event(Event::ClaimFailed { term, by: from.clone(), refusal: Some(refusal) });
        }
    }
}
