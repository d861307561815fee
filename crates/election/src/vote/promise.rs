//! A voter in Quorum promises the lead to one candidate for a lease, with its grant and with each renewal. Whoever is
//! granted it next is told how long the payloads of those before may still run (E63 to E68).

use std::time::Duration;

use flagship_types::{ConfigVersion, Instant, MemberName, Term};

use crate::election::Election;
use crate::io::{Message, Promise, Refusal, Vote};
use crate::planted::PlantedBug;
use crate::state::own_record::OnceStored;
use crate::state::stage::Stage;

/// When a voter that cannot promise now is worth asking again.
const RETRY: Duration = Duration::from_millis(150);
/// For so long after its start a voter with one of the planted bugs does not know what it had promised, or owes.
const FORGETFUL: Duration = Duration::from_secs(10);

impl Election {
    /// Until when this voter has promised the lead to somebody other than that candidate.
    pub(crate) fn promised_to_another(&self, candidate: &MemberName) -> Option<Instant> {
        if self.has(PlantedBug::PromiseForgotten) && self.now.since(self.started) < FORGETFUL {
            return None;
        }
        // Without a vote on record it is not known whom this member had promised the lead to.
        let is_theirs = self.record.vote.as_ref().is_some_and(|vote| vote.candidate == *candidate);
        let counts = self.record.promise.is_some() && self.promised.until > self.now;
        (counts && !is_theirs).then_some(self.promised.until)
    }

    /// How long the payloads of those before the holder of the grant may run from now on.
    pub(crate) fn owed(&self) -> Duration {
        let is_young = self.now.since(self.started).saturating_sub(self.config().lease) < FORGETFUL;
        if self.has(PlantedBug::GraceNotWaited) || (is_young && self.has(PlantedBug::OwedForgotten)) {
            return Duration::ZERO;
        }
        self.promised.owed_until.since(self.now)
    }

    /// This member had a record and lost it (E66). In a fleet that never had a leader nobody was promised anything.
    pub(crate) fn promise_for_the_lost_record(&mut self) {
        let is_new_fleet = self.record.config.version == ConfigVersion(0);
        if is_new_fleet || self.record.vote.is_some() {
            return;
        }
        if let Some(promise) = self.own_promise() {
            self.promised.assume(&mut self.record, promise, self.now);
        }
    }

    /// An operator vouches for it that nobody else runs the payload (E98): this member, whose vote is its own, owes nobody
    /// anything.
    pub(crate) fn promise_by_force(&mut self) {
        if let Some(promise) = self.own_promise() {
            self.promised.force(&mut self.record, promise, self.now);
        }
    }

    /// What the configuration in force has a voter promise.
    fn own_promise(&self) -> Option<Promise> {
        self.quorum().map(Promise::of)
    }

    /// A leader announced itself. It does so only once the payloads before its own are gone, so this voter makes nobody
    /// wait for them any more (E68).
    pub(crate) fn note_begun(&mut self, leader: &MemberName, term: Term) {
        let Some(vote) = self.record.vote.as_ref().filter(|_| self.quorum().is_some()) else { return };
        let (is_newer, is_holder) = (term > vote.term, term == vote.term && vote.candidate == *leader);
        if is_newer || is_holder {
            self.promised.owed_until = self.now;
        }
        // Only a newer term ends a promise. While a fleet goes from Availability to Quorum two members may lead under
        // one term, and what one announces must not end the promise to the other.
        if is_newer && self.promised.end(&mut self.record, self.now) {
            self.record.persist_if_voter();
        }
    }

    /// The holder said that its payload is gone: nothing is promised to it any more, and nothing owed, as it waited for
    /// those before it.
    pub(crate) fn end_promise_to(&mut self, holder: &MemberName, term: Term) {
        let is_theirs = self.record.vote.as_ref().is_some_and(|v| v.candidate == *holder && v.term == term);
        if is_theirs && self.promised.end(&mut self.record, self.now) {
            self.record.persist_if_voter();
        }
    }

    /// The leader asks for another lease. With a term that this voter has not granted yet it asks for that, too (E72).
    pub(crate) fn on_renew(
        &mut self,
        from: &MemberName,
        term: Term,
        seq: u64,
        config: ConfigVersion,
        asked: Promise,
    ) {
        // In Availability a leader asks before it changes the mode.
        if !self.see(term) || (self.quorum().is_none() && !self.follows(from, term)) {
            return;
        }
        match self.may_renew(from, term) {
            Err((refusal, retry_after)) => {
                let highest = match refusal {
                    Refusal::Granted { term } => term,
                    _ => self.record.vote.as_ref().map_or(Term::NONE, |vote| vote.term),
                };
                self.send(from, Message::Refuse { term, pre: false, refusal, highest, retry_after });
            }
            Ok(()) => self.renew(from, term, seq, config, asked),
        }
    }

    /// Whether that member announced that it leads under that term, and nobody newer did.
    fn follows(&self, leader: &MemberName, term: Term) -> bool {
        self.followed.met && self.followed.leader.as_ref() == Some(leader) && self.followed.term == term
    }

    fn may_renew(&self, from: &MemberName, term: Term) -> Result<(), (Refusal, Duration)> {
        if !self.record.may_vote {
            return Err((Refusal::NoRecord, RETRY));
        }
        // A voter that lost its record has no vote that speaks against a leader who was replaced, but it may have met the
        // newer one.
        if self.record.vote.is_none() && self.followed.met && term < self.followed.term {
            return Err((Refusal::Granted { term: self.followed.term }, RETRY));
        }
        // A leader has won its term. Its lease is renewed even if this voter had voted for a loser in that term: otherwise
        // the leader would depend on the other voters alone, and lose its payload with one of them.
        let has_won = self.follows(from, term) && !self.has(PlantedBug::LostVoteCounts);
        if let Some(granted) = self.spent(from, term).filter(|granted| *granted > term || !has_won) {
            return Err((Refusal::Granted { term: granted }, RETRY));
        }
        // Who leads may be the one that a lost record had promised the lead to.
        match self.promised_to_another(from).filter(|_| self.record.vote.is_some()) {
            Some(until) => Err((Refusal::Leased, until.since(self.now))),
            None if self.stage.has_payload() => Err((Refusal::Leading, RETRY)),
            None => Ok(()),
        }
    }

    fn renew(&mut self, from: &MemberName, term: Term, seq: u64, config: ConfigVersion, asked: Promise) {
        let vote = Vote { term, candidate: from.clone() };
        let is_granted = self.record.vote.as_ref() == Some(&vote);
        let on_record = self.record.promise;
        // Who promises the lead to another does not vote for itself in the same breath (E63).
        if matches!(self.stage, Stage::Candidate(_)) && !self.has(PlantedBug::PromisesAndClaims) {
            self.step_back();
        }
        if !is_granted {
            self.stats.grants += 1;
            self.promised.begin(&mut self.record, &vote, asked, self.now);
        }
        if self.has(PlantedBug::PromiseShortened) {
            self.record.end_promise();
            self.promised.until = self.now;
        }
        let promise = self.promised.renew(self.record.promise, asked, self.now);
        self.record.promise(promise);
        self.promised.extend(asked.lease, self.now);
        let renewed = OnceStored::Renewed { to: from.clone(), term, seq };
        // A changed backlog is stored without waiting for that: it must not cost the lease (E136).
        let stored = &self.record.stored_config;
        let is_backlog = stored.version == config
            && on_record.is_some_and(|old| {
                old.lease == promise.lease && old.stop_grace.min(promise.stop_grace) >= stored.stop_grace
            });
        if is_granted && is_backlog && on_record != Some(promise) {
            self.record.persist();
        }
        if !is_granted || (on_record != Some(promise) && !is_backlog) {
            self.promised.stored_in = self.record.persist();
            self.persist_then_say(renewed);
        } else if self.is_durable(self.promised.stored_in) {
            // The promise on record covers it already.
            self.tell_renewed(from, term, seq);
        } else {
            self.record.renew_once_stored(renewed);
        }
    }

    pub(crate) fn tell_renewed(&mut self, to: &MemberName, term: Term, seq: u64) {
        let config = self.record.stored_config.version;
        self.send(to, Message::Renewed { term, seq, config });
    }
}
