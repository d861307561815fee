//! A process that starts. Whoever led asks whether it still does, and whoever has no voter record asks for those of the
//! others (E10 to E15).

use std::time::Duration;

use flagship_types::{MemberName, Term};

use crate::election::Election;
use crate::io::{Event, Message, ResignReason};
use crate::planted::PlantedBug;
use crate::state::own_record::OnceStored;
use crate::state::peer::{Paced, Peer};
use crate::state::stage::{Cause, Held, Joining, Lead, Stage, Stopping};

/// How long a member that may found a fleet listens and tries its seeds first. A fleet that knows it dials at
/// least every 5 s.
pub const FOUNDING_WAIT: Duration = Duration::from_secs(6);

/// How often a member without a record asks another one for its own.
const RECORD_EVERY: Duration = Duration::from_secs(1);

impl Election {
    pub(crate) fn step_joining(&mut self, joining: Joining) {
        match joining.held {
            Some(held) if self.record.stopping.is_some() && !self.has(PlantedBug::ResumesStopping) => {
                self.finish_old_stop(held);
            }
            Some(held) => self.step_resuming(held),
            None if self.record.may_vote || self.orders.retired.is_some() => self.become_standby(),
            None => self.step_without_record(),
        }
    }

    /// An earlier process began to stop: this one only completes that (E15).
    fn finish_old_stop(&mut self, held: Held) {
        let term = self.record.stopping.unwrap_or(held.term);
        let reason = self.orders.retired.unwrap_or(ResignReason::Unfinished);
        self.doubt_lease_since(self.started);
        let stopping = Stopping::new(term, reason, self.record.durable(), self.now);
        let successor = self.stored_successor().cloned();
        self.become_stopping(Stopping { successor, directed: true, began: true, ..stopping });
    }

    fn step_without_record(&mut self) {
        self.step_voter_record();
        if self.record.may_vote {
            return self.become_standby();
        }
        if self.peers.values().any(Peer::is_present) {
            return;
        }
        // Nobody is there: the member may found the fleet alone (E11).
        let found_at = self.started + FOUNDING_WAIT;
        if self.now < found_at {
            self.wake(found_at);
        } else if self.spec.ready && self.untold_voters().is_empty() {
            self.gain_vote();
            self.become_standby();
        }
    }

    /// A member without a voter record may vote once every present member told it theirs (E10).
    pub(crate) fn step_voter_record(&mut self) {
        if self.record.may_vote {
            return;
        }
        if self.has(PlantedBug::RecordNotAwaited) {
            return self.gain_vote();
        }
        let untold = self.untold_voters();
        for peer in self.names(|p| !p.told && (p.is_present() || untold.contains(p.name()))) {
            self.ask_record(&peer);
        }
        let mut present = self.peers.values().filter(|p| p.is_present()).peekable();
        let all_told = present.peek().is_some() && present.all(|p| p.told);
        if untold.is_empty() && (all_told || self.is_only_voter()) {
            self.gain_vote();
        }
    }

    /// Quorum: the other voters whose records this member has yet to hear. Whoever of them is gone may be the one that
    /// knows what this member has granted.
    pub(crate) fn untold_voters(&self) -> Vec<MemberName> {
        let Some(config) = self.quorum() else { return Vec::new() };
        let untold = |v: &&MemberName| **v != self.me && !self.peers.get(*v).is_some_and(|p| p.told);
        config.voters.iter().filter(untold).cloned().collect()
    }

    fn is_only_voter(&self) -> bool {
        self.quorum().is_some_and(|config| config.voters == [self.me.clone()])
    }

    pub(crate) fn ask_record(&mut self, of: &MemberName) {
        self.send_paced(of, Paced::Record, RECORD_EVERY, Message::RecordRequest);
    }

    /// This member may vote from now on, and what it knows becomes its record.
    pub(crate) fn gain_vote(&mut self) {
        self.record.may_vote = true;
        self.promise_for_the_lost_record();
        let leader = self.followed.leader.clone();
        self.record.follow(leader.filter(|l| *l != self.me || self.record.held.is_some()));
        self.persist_then_say(OnceStored::ConfigStored { version: self.record.config.version });
    }

    /// The payload of an earlier lead is here: it stays as it is until it is known who leads now.
    fn step_resuming(&mut self, held: Held) {
        if let Some(reason) = self.orders.retired {
            return self.stop_payload(held.term, reason, None);
        }
        self.step_voter_record();
        if self.quorum().is_some() && self.resume_lease(held) {
            return;
        }
        self.ask_unconfirmed(held.term);
        let alone = !self.peers.values().any(Peer::is_present);
        let settled = self.started + FOUNDING_WAIT;
        if !held.recorded && alone && self.now < settled {
            return self.wake(settled);
        }
        let waits_for_others = self.peers.values().any(|p| p.is_present() && p.unconfirmed);
        if waits_for_others || (!self.record.may_vote && !alone) {
            return;
        }
        if held.recorded {
            return self.resume(held);
        }
        if !self.record.may_vote {
            self.gain_vote();
        }
        let found = Some(held.term);
        self.begin_campaign(Cause { vacant_since: self.now, failover: false, released: None, found });
    }

    /// Quorum: what counts is a majority that renews the lease, in time (E13). Returns whether that is all there is to do
    /// now.
    fn resume_lease(&mut self, held: Held) -> bool {
        self.doubt_lease_since(self.started);
        if !held.recorded {
            let is_late = self.is_unleased_too_long();
            if is_late && !self.has(PlantedBug::UnconfirmedRunsOn) {
                self.stop_payload(held.term, ResignReason::LeaseLost, None);
            }
            return is_late;
        }
        let term = self.lease.unfinished_raise.unwrap_or(held.term);
        if !self.keep_lease(term) && !self.has(PlantedBug::UnconfirmedRunsOn) {
            self.stop_payload(held.term, ResignReason::LeaseLost, None);
        } else if self.is_promised(term) && self.lease_until().is_some() {
            self.resume(held);
        }
        true
    }

    /// A voter refuses the held term because it has granted a higher one. If the previous process asked for that term, this
    /// one renews under it: the held term would be refused until the lease is lost.
    pub(crate) fn continue_raise(&mut self, granted: Term) {
        let Stage::Joining(Joining { held: Some(held) }) = self.stage else { return };
        let is_own =
            self.record.vote.as_ref().is_some_and(|vote| vote.candidate == self.me && vote.term == granted);
        if is_own && granted > held.term && self.lease.unfinished_raise.replace(granted).is_none() {
            self.lease.next = None;
        }
    }

    fn resume(&mut self, held: Held) {
        self.follow_self(held.term);
        if self.quorum().is_some() {
            // A majority stands by it: what a few of the voters granted meanwhile came to nothing.
            self.all_confirmed();
        }
        let (term, after) = (held.term, self.record.durable());
        let raise = self.lease.unfinished_raise.take().map(|fresh| (fresh, after));
        self.become_leader(Lead { term, after, raise, since: self.now, resumed: true, ..Lead::default() });
        self.event(Event::Resumed { term });
    }
}
