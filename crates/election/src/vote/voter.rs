//! The voter: judges claims, and gives one grant per term, durable before it is said (E60 to E62).

use std::time::Duration;

use flagship_types::{ConfigVersion, MemberName, Mode, Term};

use crate::election::Election;
use crate::io::{Claim, Message, Promise, Refusal, ResignReason, Vote};
use crate::outlook::{Outlook, preference_of};
use crate::planted::PlantedBug;
use crate::state::own_record::OnceStored;
use crate::state::stage::{Campaign, Phase, Stage};

/// A leader's last beat is not said to be older than this: whoever refuses for that long has heard none at all.
const MAX_BEAT_AGE: Duration = Duration::from_secs(86_400);
/// When to ask again whether a leader is still there: views differ for about a round trip and a window.
const RETRY_SOON: Duration = Duration::from_millis(150);
/// When to ask again a voter that will answer differently only after something has happened.
const RETRY_LATER: Duration = Duration::from_secs(1);
/// How long a better candidate is given to campaign itself.
const BETTER_PATIENCE: Duration = Duration::from_secs(3);

/// Why not, and when to ask again.
type No = (Refusal, Duration);

impl Election {
    pub(crate) fn on_claim(&mut self, from: &MemberName, claim: &Claim, pre: bool) {
        let is_believable = self.is_believable(claim.term);
        if self.promised.silence_unknown && is_believable && claim.config.mode == Mode::Quorum {
            self.adopt_config(&claim.config);
        }
        let met = match self.is_quorum_matter(claim) {
            true => self.meet_claimed_config(from, claim).map_err(|refusal| (refusal, RETRY_LATER)),
            false => Ok(()),
        };
        let judgement = met.and_then(|()| self.judge(from, claim));
        if !pre && is_believable {
            // A claim used its term up, granted or not.
            self.record.see_term(claim.term);
        }
        self.duel(from, claim);
        match judgement {
            Err((refusal, retry_after)) => {
                let (term, highest) = (claim.term, self.record.term);
                self.send(from, Message::Refuse { term, pre, refusal, highest, retry_after });
            }
            Ok(()) if pre => self.tell_grant(from, claim.term, true),
            Ok(()) => self.grant(from, claim),
        }
    }

    /// Whether this voter would grant the claim. The order is that of the table at E61.
    fn judge(&self, from: &MemberName, claim: &Claim) -> Result<(), No> {
        if !self.is_believable(claim.term) {
            return Err((Refusal::TermJump, RETRY_LATER));
        }
        if self.stage.has_payload() && !self.has(PlantedBug::LeaderIgnored) {
            return Err((Refusal::Leading, RETRY_LATER));
        }
        if !self.record.may_vote {
            return Err((Refusal::NoRecord, RETRY_SOON));
        }
        if self.has(PlantedBug::GrantsTwice) {
            return Ok(());
        }
        if let Some(term) = self.spent(from, claim.term) {
            return Err((Refusal::Granted { term }, RETRY_SOON));
        }
        if let Some(until) = self.promised_to_another(from).filter(|_| self.is_quorum_matter(claim)) {
            return Err((Refusal::Leased, until.since(self.now)));
        }
        if self.knows_newer_pause(claim) || self.is_outside_set(from, claim) {
            return Err((Refusal::OldConfig, RETRY_SOON));
        }
        self.judge_outlook(from)?;
        let highest_lead = self.followed.term.max(self.record.held.unwrap_or_default());
        if claim.term <= highest_lead {
            return Err((Refusal::Granted { term: highest_lead }, RETRY_SOON));
        }
        match self.would_do_better(from, claim) {
            true => Err((Refusal::BetterCandidate, RETRY_LATER)),
            false => Ok(()),
        }
    }

    /// Whether the lead is free for that claimant.
    fn judge_outlook(&self, claimant: &MemberName) -> Result<(), No> {
        match self.outlook(Some(claimant)) {
            Outlook::Held(leader) => {
                let heard = self.peers.get(&leader).and_then(|p| p.heard);
                let beat_age = self.now.since(heard.unwrap_or(self.started)).min(MAX_BEAT_AGE);
                Err((Refusal::LeaderAlive { beat_age }, RETRY_SOON))
            }
            Outlook::Grace(until) => Err((Refusal::RestartGrace, until.since(self.now))),
            Outlook::Reserved(_, until) => Err((Refusal::ReservedForSuccessor, until.since(self.now))),
            Outlook::Vacant => Ok(()),
        }
    }

    fn grant(&mut self, to: &MemberName, claim: &Claim) {
        let vote = Vote { term: claim.term, candidate: to.clone() };
        let is_new = self.record.vote.as_ref() != Some(&vote);
        self.stats.grants += u64::from(is_new);
        if claim.config.mode == Mode::Quorum {
            if self.has_no_config() {
                self.record.renew_config(claim.config.clone());
            }
            self.adopt_config(&claim.config);
            let promise = Promise::of(&claim.config);
            if is_new {
                self.promised.begin(&mut self.record, &vote, promise, self.now);
            }
            self.promised.extend(promise.lease, self.now);
        } else if is_new {
            self.record.vote_for(to, claim.term);
        }
        self.free.yield_to(to, self.now);
        if matches!(self.stage, Stage::Candidate(_)) {
            self.step_back();
        }
        self.promised.stored_in = self.record.persist();
        self.persist_then_say(OnceStored::Grant { to: to.clone(), term: claim.term });
    }

    /// Says yes, and what the claimant has to wait for.
    pub(crate) fn tell_grant(&mut self, to: &MemberName, term: Term, pre: bool) {
        let (owed, config) = match self.quorum() {
            Some(config) => (self.owed(), config.version),
            None => (Duration::ZERO, ConfigVersion(0)),
        };
        self.send(to, Message::Grant { term, pre, owed, config });
    }

    /// Whether Quorum's rules are to be held to for this claim: by the claimant's configuration, or by the own.
    fn is_quorum_matter(&self, claim: &Claim) -> bool {
        claim.config.mode == Mode::Quorum || self.quorum().is_some()
    }

    /// Whether the claimant's configuration is one that this voter can grant under. Who has an old one is told the newer.
    fn meet_claimed_config(&mut self, from: &MemberName, claim: &Claim) -> Result<(), Refusal> {
        let own = &self.record.config;
        let is_same = claim.config.same_settings(own) || self.has_no_config();
        if claim.config.version < own.version || (claim.config.version == own.version && !is_same) {
            self.tell_record(from);
            return Err(Refusal::OldConfig);
        }
        match claim.config.mode {
            Mode::Quorum if !claim.config.voters.contains(&self.me) => Err(Refusal::NoVoter),
            Mode::Quorum | Mode::Availability => Ok(()),
        }
    }

    /// A witness that never met a fleet proposes nothing of its own.
    fn has_no_config(&self) -> bool {
        self.spec.witness && self.record.config.version == ConfigVersion(0) && self.record.vote.is_none()
    }

    /// The term that this voter already gave away, if it speaks against this claim.
    pub(crate) fn spent(&self, from: &MemberName, term: Term) -> Option<Term> {
        let vote = self.record.vote.as_ref()?;
        let speaks_against = vote.term > term || (vote.term == term && vote.candidate != *from);
        speaks_against.then_some(vote.term)
    }

    /// Whether this member is the better candidate and about to claim itself. It gets some time for that only:
    /// a better candidate that does not come forward must not keep a fleet without a leader (E35).
    fn would_do_better(&self, from: &MemberName, claim: &Claim) -> bool {
        let Some(peer) = self.peers.get(from) else {
            return false;
        };
        let is_better = self.own_preference() > preference_of(peer, claim.rank);
        let is_named = self.free.is_reserved_for(from);
        let in_time = match self.free.vacancy.and_then(|v| v.claimable) {
            Some(claimable) => self.now.since(claimable) < BETTER_PATIENCE,
            None => true,
        };
        let may = self.is_eligible() && self.is_in_sync() && self.is_healthy() && !self.founding_is_others();
        let backs_off = self.free.not_before.is_some_and(|at| at > self.now);
        // To everybody but itself, a claimant that found its payload running holds the lead. This member would not
        // claim then, so it does not refuse as the better candidate.
        let is_free = self.outlook(None) == Outlook::Vacant;
        is_better && !is_named && may && is_free && in_time && !backs_off
    }

    /// Two candidates at once: the worse one steps back, so that the next round has one only.
    fn duel(&mut self, from: &MemberName, claim: &Claim) {
        let Stage::Candidate(campaign) = self.stage else { return };
        let Some(peer) = self.peers.get(from) else { return };
        if let Some(found) = campaign.cause.found {
            if self.found_is_worse(found, peer) {
                self.stop_payload(found, ResignReason::Superseded, None);
            }
            return;
        }
        if self.is_believable(claim.term) && preference_of(peer, claim.rank) > self.own_preference() {
            self.step_back();
        }
    }

    /// A leader asks whether it still leads, so it lives. This member's own candidacy, if it is not even stored, is no
    /// reason for that one to give its payload up, so it ends (E37).
    pub(crate) fn spare_the_asker(&mut self) {
        let Stage::Candidate(campaign) = self.stage else { return };
        if campaign.cause.found.is_none() && !self.is_claiming() {
            self.step_back();
        }
    }

    /// Asks for grants, and its own is durable.
    fn is_claiming(&self) -> bool {
        match self.stage {
            Stage::Candidate(Campaign { phase: Phase::Claim { after }, .. }) if self.is_durable(after) => {
                true
            }
            _ => self.has(PlantedBug::CandidacySupersedes),
        }
    }

    /// The highest (term, candidate) this member granted or saw leading, for a leader that asks whether it still
    /// leads. An own candidacy that came to nothing says nothing.
    pub(crate) fn highest_known(&self) -> Option<Vote> {
        let lead = self.followed.leader.as_ref().or(self.followed.former.as_ref());
        let lead = lead.filter(|_| self.followed.met && self.followed.term > Term::NONE);
        let lead = lead.map(|leader| Vote { term: self.followed.term, candidate: leader.clone() });
        let vote = self.record.vote.clone().filter(|v| v.candidate != self.me || self.is_claiming());
        match (lead, vote) {
            (Some(lead), Some(vote)) => Some(if vote.outranks(&lead) { vote } else { lead }),
            (lead, vote) => lead.or(vote),
        }
    }
}
