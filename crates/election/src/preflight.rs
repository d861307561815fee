//! Holds every automatic handover back until a fresh preflight has passed (E130). Elections, and stops that safety
//! demands, never come through here.

use std::time::Duration;

use flagship_types::MemberName;

use crate::election::Election;
use crate::io::{
    Event, Message, PREFLIGHT_TIMEOUT, PreflightEvent, PreflightInput, PreflightMessage, ResignReason,
    Verdict,
};
use crate::state::preflights::{Move, Pending, Refused};
use crate::state::stage::Stage;

/// The wait after a failed preflight doubles between these: the first failure may be a glitch, and each try loads two
/// API servers.
const MIN_BACKOFF: Duration = Duration::from_secs(2);
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The driver reports a timeout itself. After this much more, the event or its result was lost.
const LOST_AFTER: Duration = Duration::from_secs(5);

impl Election {
    /// Whether this move has just passed its preflight. If not, starts one, unless one is running.
    pub(crate) fn passes_preflight(
        &mut self,
        to: &MemberName,
        reason: ResignReason,
        requested: bool,
    ) -> bool {
        let planned = Move { term: self.term(), to: to.clone(), reason };
        // The driver runs the preflight of a switchover before it submits the command.
        let is_exempt = !self.preflights.enabled || reason == ResignReason::Switchover;
        if is_exempt || self.preflights.passed.as_ref() == Some(&planned) {
            return true;
        }
        if self.preflights.pending.is_none() {
            let deadline = self.now + PREFLIGHT_TIMEOUT + LOST_AFTER;
            self.preflights.id += 1;
            self.preflights.pending = Some(Pending { planned, deadline, requested });
            self.event(Event::Preflight(PreflightEvent::Needed {
                id: self.preflights.id,
                to: to.clone(),
                reason,
            }));
        }
        false
    }

    pub(crate) fn on_preflight(&mut self, input: PreflightInput) {
        match input {
            PreflightInput::Enable => self.preflights.enabled = true,
            PreflightInput::Send(to, message) => self.send(&to, Message::Preflight(message)),
            PreflightInput::Done { id, refusal } if id == self.preflights.id => {
                self.on_preflight_done(refusal);
            }
            PreflightInput::Postponed { id } if id == self.preflights.id => self.preflights.pending = None,
            PreflightInput::Done { .. } | PreflightInput::Postponed { .. } => {}
        }
    }

    /// After a pass the move is decided again from the start: its cause may have ended meanwhile.
    fn on_preflight_done(&mut self, refusal: Option<String>) {
        let state = &mut self.preflights;
        let Some(pending) = state.pending.take().filter(|pending| pending.deadline > self.now) else {
            return;
        };
        let Move { term, to, reason } = pending.planned.clone();
        if let Some(message) = refusal {
            state.backoff = (state.backoff * 2).clamp(MIN_BACKOFF, MAX_BACKOFF);
            state.refused.insert(to, Refused { reason, message, until: self.now + state.backoff });
            // Members that are yet to be tried come before a retry of the others.
            state.refused.values_mut().for_each(|refused| refused.until = self.now + state.backoff);
            return;
        }
        state.backoff = Duration::ZERO;
        state.passed = Some(pending.planned);
        match reason {
            _ if !pending.requested => {}
            ResignReason::Handover => self.on_handover_request(&to, term),
            ResignReason::Unhealthy if self.health.payload_ready => {}
            ResignReason::NotCandidate if self.health.gates && self.spec.candidate => {}
            _ => self.on_switchover(Some(to), reason),
        }
    }

    pub(crate) fn on_preflight_message(&mut self, from: &MemberName, message: PreflightMessage) {
        match message {
            PreflightMessage::Request(id) if !self.preflights.enabled => {
                self.send(from, Message::Preflight(PreflightMessage::Reply(id, Verdict::Unsupported)));
            }
            PreflightMessage::Gossip(_) if !self.preflights.enabled => {}
            // Only the leader may put load on this member's API server.
            PreflightMessage::Request(_) if self.followed.leader.as_ref() != Some(from) => {}
            message => self.event(Event::Preflight(PreflightEvent::Received(from.clone(), message))),
        }
    }

    /// Before an evaluation.
    pub(crate) fn expire_preflights(&mut self) {
        let leads = matches!(&self.stage, Stage::Leader(lead) if lead.froze_at.is_none());
        let state = &mut self.preflights;
        state.pending.take_if(|pending| !leads || pending.deadline <= self.now);
        // A better member that failed must not displace the one that is being checked.
        if state.pending.is_none() && state.passed.is_none() {
            state.refused.retain(|_, refused| leads && refused.until > self.now);
        }
    }

    /// After an evaluation.
    pub(crate) fn schedule_preflights(&mut self) {
        self.preflights.passed = None;
        self.wake(self.preflights.pending.as_ref().map(|pending| pending.deadline));
        self.wake(self.preflights.refused.values().map(|refused| refused.until).min());
    }
}
