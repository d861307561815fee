//! An operator pauses the fleet, and ends that: meanwhile nothing moves the lead by itself (E91 to E94).

use flagship_types::{FleetConfig, Pause, Term};

use crate::election::Election;
use crate::io::{Claim, Event, NoPause, NotNow, ResignReason};
use crate::outlook::Outlook;
use crate::state::stage::{Campaign, Stage};

impl Election {
    /// The pause in force here.
    pub(crate) fn pause(&self) -> Option<&Pause> {
        self.record.config.pause.as_ref()
    }

    /// Whether this member could carry the order out now, or why not. Changes nothing.
    pub fn may_pause(&self, pause: Option<&Pause>) -> Result<(), NoPause> {
        match &self.stage {
            Stage::Leader(lead) => {
                if !self.is_unhindered(lead) || self.orders.retired.is_some() {
                    return Err(NoPause::Unsure);
                }
                if pause.is_none() && self.pause().is_none() {
                    return Err(NoPause::NotPaused);
                }
                self.record.config.version.next_in(lead.term).map(|_| ()).ok_or(NoPause::NoVersionLeft)
            }
            Stage::Stopping(_) => Err(NoPause::StopsAlready),
            Stage::Joining(_) | Stage::Standby | Stage::Candidate(_) => self.may_lift(pause),
        }
    }

    /// As a member that does not lead: with nobody leading it may end a pause (E93).
    fn may_lift(&self, pause: Option<&Pause>) -> Result<(), NoPause> {
        if let Outlook::Held(leader) = self.outlook(None) {
            return Err(NoPause::LedBy(leader));
        }
        match pause {
            Some(_) => Err(NoPause::NobodyLeads),
            None if self.pause().is_none() => Err(NoPause::NotPaused),
            None if !self.is_eligible() => Err(NoPause::NoCandidate),
            None => Ok(()),
        }
    }

    pub(crate) fn on_pause(&mut self, pause: Option<Pause>) {
        if let Err(because) = self.may_pause(pause.as_ref()) {
            return self.event(Event::PauseRefused { pause: pause.is_some(), because });
        }
        match &self.stage {
            Stage::Leader(lead) => {
                let term = lead.term;
                self.write_pause(term, pause);
            }
            _ => self.orders.lifted = true,
        }
    }

    /// As the leader: a new version of the configuration, that all others store.
    fn write_pause(&mut self, term: Term, mut pause: Option<Pause>) {
        if let (Some(new), Some(old)) = (&mut pause, self.pause()) {
            // Another reason for the same pause.
            new.since_ms = old.since_ms;
        }
        self.rewrite_config(term, FleetConfig { pause, ..self.record.config.clone() });
    }

    /// What follows from orders, whatever the role.
    pub(crate) fn step_orders(&mut self) {
        match &self.stage {
            Stage::Leader(lead) if self.orders.lifted && self.is_unhindered(lead) => {
                let term = lead.term;
                self.orders.lifted = false;
                if self.pause().is_some() {
                    self.write_pause(term, None);
                }
            }
            // Somebody else came to lead first. The pause is still in force, and that one is to be told.
            Stage::Standby if self.orders.lifted => {
                let is_free = !matches!(self.outlook(None), Outlook::Held(_));
                self.orders.lifted = is_free && self.pause().is_some();
            }
            _ => {}
        }
        if !matches!(&self.stage, Stage::Candidate(Campaign { term, .. }) if self.is_forcing(*term)) {
            self.orders.forcing = None;
        }
        if self.orders.told != self.record.config.pause {
            self.orders.told.clone_from(&self.record.config.pause);
            self.event(Event::PauseChanged { pause: self.orders.told.clone() });
        }
    }

    /// Whether a pause keeps this member from asking for a free lead (E92). It does not if the leader itself gave it up, as
    /// it does under a pause for an operator only; nor if this member led last, as then the lead does not move.
    pub(crate) fn is_held_back(&self) -> bool {
        if self.pause().is_none() || self.orders.lifted || self.orders.forcing.is_some() {
            return false;
        }
        let given_up = self.free.reservation.as_ref().is_some_and(|reservation| {
            reservation.term == self.followed.term && reservation.reason != ResignReason::LeaseLost
        });
        !given_up && self.followed.former.as_ref() != Some(&self.me)
    }

    /// The last leader is gone, and this member does not ask for the lead: who led is not to be taken for who leads, as
    /// that may last. It is told as long as a failover is on its way.
    pub(crate) fn is_left_alone(&self) -> bool {
        let waits = self.is_held_back() || !self.is_eligible() || !self.is_in_sync();
        waits && matches!(self.stage, Stage::Standby) && self.outlook(None) == Outlook::Vacant
    }

    /// As a voter: the claimant does not know yet that the fleet is paused. It will not claim once it does.
    pub(crate) fn knows_newer_pause(&self, claim: &Claim) -> bool {
        self.pause().is_some() && claim.config.version < self.record.config.version
    }

    /// Rank decides again where the lead is.
    pub(crate) fn forget_choice(&mut self) {
        self.free.ceded_to = None;
        if self.record.choose(false) {
            self.record.persist_if_voter();
        }
    }

    /// Why a request for the lead is refused for an operator's sake; `None`: it is not.
    pub(crate) fn operator_refuses(&self) -> Option<NotNow> {
        if self.pause().is_some() {
            return Some(NotNow::Paused);
        }
        if self.spec.suspended {
            return Some(NotNow::Suspended);
        }
        (self.record.chosen && self.spec.candidate).then_some(NotNow::Chosen)
    }
}
