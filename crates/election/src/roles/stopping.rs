//! A leader that gives its payload up: the stop is stored, the payload deleted, the lead released. A stop that somebody
//! wished for can be called off (E50 to E56).

use std::time::Duration;

use flagship_types::{MemberName, Term};

use crate::election::Election;
use crate::io::{CalledOff, Event, Message, ResignReason, Vote};
use crate::state::peer::{Paced, Peer};
use crate::state::stage::{Lead, Stage, Stopping};

/// How long a leader tries to make a stop durable before it calls it off.
const STOP_PATIENCE: Duration = Duration::from_secs(5);
/// A leader that lost its lease tries for so long to store its stop, then deletes its payload even if that is not
/// stored. If it restarts in between, it finds its lead on record and asks a majority.
const LOST_PATIENCE: Duration = Duration::from_millis(500);
const RELEASE_EVERY: Duration = Duration::from_millis(500);

impl Election {
    /// Begins to give the payload of this term up. Nothing is deleted before that is durable.
    pub(crate) fn stop_payload(&mut self, term: Term, reason: ResignReason, successor: Option<MemberName>) {
        // A payload that was found here, while this lead still waits for those of earlier leaders: it is stopped as what it was
        // found as. To release the new lead would have the voters make nobody wait for the earlier ones (E68).
        let term = match &self.stage {
            Stage::Leader(Lead { waits_until: Some(_), found, .. }) => found.unwrap_or(Term::NONE),
            _ => term,
        };
        let successor = self.store_successor(reason, successor);
        self.record.begin_stopping(term);
        let after = self.record.persist_if_voter();
        let switchover = successor.clone().filter(|_| reason == ResignReason::Switchover);
        self.become_stopping(Stopping {
            successor,
            switchover,
            ..Stopping::new(term, reason, after, self.now)
        });
    }

    /// The stop or the release that an earlier process left is a switchover to that member (E91).
    pub(crate) fn resume_switchover(&mut self, to: MemberName) {
        if let Stage::Stopping(stopping) = &mut self.stage {
            (stopping.successor, stopping.switchover) = (Some(to.clone()), Some(to));
        } else if let Some((term, None)) = self.free.released {
            (self.free.released, self.free.ceded_to) = (Some((term, Some(to.clone()))), Some(to.clone()));
            self.free.reserve(term, Some(to), ResignReason::Switchover, self.now);
        }
    }

    /// Gives way to a leader, or a vote, that stands higher.
    pub(crate) fn supersede(&mut self, held: Term, by: &Vote) {
        self.stop_payload(held, ResignReason::Superseded, None);
        let announced = self.peers.get(&by.candidate).and_then(|p| p.announced.as_ref());
        if announced.is_some_and(|(term, _)| *term == by.term) {
            self.follow(&by.candidate, by.term);
        }
    }

    pub(crate) fn step_stopping(&mut self) {
        self.step_voter_record();
        self.keep_lease_while_stopping();
        let Stage::Stopping(stopping) = &mut self.stage else { return };
        let is_durable = self.record.is_durable(stopping.after);
        if stopping.stopped {
            if is_durable {
                self.finish_stop();
            }
            return;
        }
        // A lease that is lost waits for no API server that cannot store that: others count from its end (E56).
        let lost_at = (stopping.reason == ResignReason::LeaseLost).then_some(stopping.since);
        let is_late = lost_at.is_some_and(|at| self.now >= at + LOST_PATIENCE);
        stopping.directed |= is_durable || is_late;
        if let Some(lost_at) = lost_at.filter(|_| !is_durable && !is_late) {
            self.wake(lost_at + LOST_PATIENCE);
        }
        self.look_after_successor();
    }

    /// As long as nothing is deleted a handover can be called off (E51).
    fn look_after_successor(&mut self) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        if !stopping.reason.is_handover() || stopping.began {
            return;
        }
        let successor = stopping.successor.as_ref().and_then(|successor| self.peers.get(successor));
        let until = stopping.since + STOP_PATIENCE;
        if !successor.is_some_and(|p| self.is_fit_successor(p, stopping.reason)) {
            self.call_off(CalledOff::SuccessorUnfit);
        } else if !stopping.directed && self.now >= until {
            self.call_off(CalledOff::NotStored);
        } else if !stopping.directed {
            self.wake(until);
        }
    }

    /// Quorum: nobody else may begin before the payload is gone, so the lease is renewed meanwhile (E55). If it is lost, the
    /// payload has to go at once.
    fn keep_lease_while_stopping(&mut self) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        let (term, is_over) = (stopping.term, stopping.stopped || stopping.reason == ResignReason::LeaseLost);
        if is_over || self.keep_lease(term) {
            return;
        }
        if let Stage::Stopping(stopping) = &mut self.stage {
            stopping.turn_into(ResignReason::LeaseLost);
        }
    }

    /// Goes on leading under the same term, unless another leader came up meanwhile.
    fn call_off(&mut self, because: CalledOff) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        let term = stopping.term;
        if self.has_other_lead(term) {
            return;
        }
        self.handover_failed(term, because);
        self.record.hold(term);
        let after = self.record.persist();
        self.become_leader(Lead { term, after, since: self.now, ..Lead::default() });
    }

    /// Somebody else leads that this member follows instead of its own lead.
    fn has_other_lead(&self, own: Term) -> bool {
        let is_other = self.followed.leader.as_ref().is_some_and(|l| *l != self.me);
        self.followed.term > own || (self.followed.term == own && is_other)
    }

    fn handover_failed(&mut self, term: Term, because: CalledOff) {
        let cheap = matches!(because, CalledOff::SuccessorUnfit | CalledOff::NotStored);
        self.handovers.failed(cheap, self.now);
        self.event(Event::HandoverFailed { term, because });
    }

    pub(crate) fn on_deletion_began(&mut self, term: Term) {
        if let Stage::Stopping(stopping) = &mut self.stage {
            stopping.began |= stopping.directed && stopping.term == term;
        }
    }

    pub(crate) fn on_payload_stopped(&mut self, term: Term) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        if stopping.term != term || !stopping.directed || stopping.stopped {
            return;
        }
        match !self.has_other_lead(term) && term > Term::NONE {
            true => self.record.release(term),
            false => self.record.end_lead(),
        }
        if self.record.leader.as_ref() == Some(&self.me) {
            self.record.follow(None);
        }
        let after = self.record.persist_if_voter();
        if let Stage::Stopping(stopping) = &mut self.stage {
            (stopping.stopped, stopping.after) = (true, after);
        }
    }

    /// The payload is gone, and that is stored: the lead is released.
    fn finish_stop(&mut self) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        let (term, reason, successor) = match &stopping.switchover {
            Some(to) => (stopping.term, ResignReason::Switchover, Some(to.clone())),
            None => (stopping.term, stopping.reason, stopping.successor.clone()),
        };
        match reason {
            ResignReason::Switchover => self.free.ceded_to.clone_from(&successor),
            // The in-sync set says when a failed database is fit to lead again.
            ResignReason::Unhealthy if self.has_database_failed() => {}
            ResignReason::Unhealthy => self.readiness.fail(self.spec.promote_timeout, self.now),
            _ => {}
        }
        if self.followed.leader.as_ref() == Some(&self.me) {
            self.followed.leader = None;
        }
        self.free.vacancy = None;
        if !self.has_other_lead(term) && term > Term::NONE {
            self.free.released = Some((term, successor.clone()));
            let me = self.me.clone();
            self.end_promise_to(&me, term);
            self.free.reserve(term, successor, reason, self.now);
            self.event(Event::LeaderChanged { leader: None, term });
        }
        self.send_token();
        for peer in self.peers.values_mut() {
            peer.hasten(Paced::Release);
        }
        self.become_standby();
    }

    /// Says again that the payload is gone, until a newer lead is seen (E53).
    pub(crate) fn repeat_release(&mut self) {
        let Some((term, successor)) = self.free.released.clone() else { return };
        let reason = self.free.reservation.as_ref().map_or(ResignReason::Handover, |r| r.reason);
        for peer in self.names(Peer::is_linked) {
            let release = Message::Release { term, successor: successor.clone(), reason };
            self.send_paced(&peer, Paced::Release, RELEASE_EVERY, release);
        }
    }

    /// The successor did not come forward: this member asks for the lead again, and its next handover waits (E54).
    pub(crate) fn reclaim(&mut self) {
        if let Some((term, successor)) = self.free.reclaim() {
            self.handover_failed(term, CalledOff::NotTaken(successor));
        }
    }

    pub(crate) fn on_stop_stuck(&mut self, term: Term, object: String) {
        let Stage::Stopping(stopping) = &mut self.stage else { return };
        if stopping.term != term || stopping.stopped {
            return;
        }
        let is_by_choice = stopping.is_by_choice();
        stopping.stuck = Some(object.clone());
        if is_by_choice && !self.has_other_lead(term) {
            // An operator's wish was for a handover, not for an outage.
            self.orders.retired = None;
            self.call_off(CalledOff::Stuck(object));
        }
    }

    /// Only a move that somebody wished for can be refused, and only while nothing is deleted.
    pub(crate) fn on_stop_refused(&mut self, term: Term, because: String) {
        let Stage::Stopping(stopping) = &self.stage else { return };
        if stopping.term == term && stopping.reason.is_handover() && !stopping.began && !stopping.stopped {
            self.call_off(CalledOff::Refused(because));
        }
    }

    pub(crate) fn on_retire(&mut self, reason: ResignReason) {
        self.orders.retired = Some(reason);
        if let Stage::Stopping(stopping) = &mut self.stage {
            // Whatever a lost lease ends has to end at once now.
            let is_hurried = reason == ResignReason::LeaseLost
                || (reason == ResignReason::Unfinished && stopping.reason == ResignReason::Removal);
            if stopping.is_by_choice() || is_hurried {
                stopping.turn_into(reason);
            }
        }
    }
}
