//! A leader: first its lead is stored, then it waits for the payloads of earlier leaders, then it begins (E40 to E45).

use std::time::Duration;

use flagship_types::{FleetConfig, Instant, MemberName, Term};

use crate::election::Election;
use crate::io::{Directive, Message, ResignReason};
use crate::outlook::Outlook;
use crate::planted::PlantedBug;
use crate::state::peer::{Paced, Peer};
use crate::state::stage::{Lead, Stage};

/// The lead is announced again to who does not show that it knows.
const ANNOUNCE_EVERY: Duration = Duration::from_secs(1);
/// How long a member that won waits until its lead is durable.
const RECORD_PATIENCE: Duration = Duration::from_secs(5);

impl Election {
    pub(crate) fn step_leader(&mut self, lead: Lead) {
        if let Some(reason) = self.orders.retired {
            return match lead.waits_until {
                // Nothing runs under it, and what earlier leaders left may: nothing is released.
                Some(_) => self.abandon(),
                None => self.stop_payload(lead.term, reason, None),
            };
        }
        if self.is_replaced_as_primary() {
            return self.stop_payload(lead.term, ResignReason::Superseded, None);
        }
        if !self.keep_lease(lead.raise.map_or(lead.term, |(term, _)| term)) {
            return match self.is_idle(&lead) {
                true => self.abandon(),
                false => self.stop_payload(lead.term, ResignReason::LeaseLost, None),
            };
        }
        if !self.is_durable(lead.after) {
            return self.await_record(&lead);
        }
        if let Some(until) = lead.waits_until {
            return self.await_predecessors(lead, until);
        }
        if !lead.begun {
            // Storing the lead may have taken long: nothing is started beside somebody who leads by now.
            if self.is_idle(&lead) && matches!(self.outlook(None), Outlook::Held(_)) {
                return self.abandon();
            }
            return self.update_stage(Stage::Leader(Lead { begun: true, ..lead }));
        }
        if self.health.payload_ready && !lead.came_up {
            return self.update_stage(Stage::Leader(Lead { came_up: true, ..lead }));
        }
        if let Some(term) = self.fresh_term_taken(&lead) {
            return self.finish_raise(Lead { term, raise: None, resumed: true, unmet: None, ..lead });
        }
        self.ask_unconfirmed(lead.term);
        if lead.froze_at.is_some() {
            if self.may_write_again(&lead) {
                self.update_stage(Stage::Leader(Lead { froze_at: None, resumed: true, ..lead }));
            }
            return;
        }
        if self.meet_rivals(lead) {
            return;
        }
        self.announce(lead.term);
        self.step_readiness(&lead);
        self.step_database_failure();
        self.step_no_candidate();
    }

    /// The lead is not durable yet, so nothing was done under it: if that takes too long, others may have it.
    fn await_record(&mut self, lead: &Lead) {
        let until = lead.since + RECORD_PATIENCE;
        if self.is_idle(lead) && self.now >= until {
            self.abandon();
        } else {
            self.wake(until);
        }
    }

    /// Quorum: payloads of earlier leaders may run yet, or a majority has yet to renew the lease. Only then the lead goes on
    /// record as held: a process that restarts before that has nothing to go on with (E41).
    fn await_predecessors(&mut self, lead: Lead, until: Instant) {
        if until > self.now && !self.is_previous_term_released(lead.term) {
            return self.wake(until);
        }
        // The fleet may have left Quorum meanwhile: then there is no lease to wait for.
        if self.quorum().is_some() && self.lease_until().is_none() {
            return;
        }
        self.record.hold(lead.term);
        let (after, since) = (self.record.persist(), self.now);
        self.update_stage(Stage::Leader(Lead { after, since, waits_until: None, ..lead }));
    }

    /// Won, and no object was touched yet: neither under this lead nor, after a stop that was called off, before.
    fn is_idle(&self, lead: &Lead) -> bool {
        !lead.begun && !lead.resumed && self.out.directive == Directive::Absent
    }

    /// The lead was never announced and nothing applied under it, so there is nothing to release.
    fn abandon(&mut self) {
        self.record.end_lead();
        self.record.follow(None);
        self.record.persist();
        self.followed.leader = None;
        self.step_back();
    }

    /// Leads, its record is durable, and nothing casts doubt on it.
    pub(crate) fn is_unhindered(&self, lead: &Lead) -> bool {
        lead.begun && self.is_durable(lead.after) && lead.froze_at.is_none() && self.record.term <= lead.term
    }

    /// Tells everybody who does not show that it knows (E42).
    fn announce(&mut self, term: Term) {
        let me = &self.me;
        let knows = |p: &Peer| {
            let metadata = p.metadata().filter(|m| m.leader.as_ref() == Some(me) && m.term == term);
            metadata.is_some_and(|m| m.config == self.announced_to(p.name()).version)
        };
        for peer in self.names(|p| p.is_linked() && !knows(p)) {
            self.announce_to(&peer, term);
        }
    }

    /// A voter refused another lease, as it had given this very term to a candidate that lost. It restarted since: the leader
    /// that it shows is the one on its record, and only an announcement tells it under which term that one leads.
    pub(crate) fn remind(&mut self, voter: &MemberName, term: Term) {
        let leads =
            matches!(&self.stage, Stage::Leader(lead) if lead.term == term && self.is_unhindered(lead));
        if leads && !self.has(PlantedBug::NeverReminds) {
            self.announce_to(voter, term);
        }
    }

    fn announce_to(&mut self, peer: &MemberName, term: Term) {
        let config = self.announced_to(peer).clone();
        self.send_paced(peer, Paced::Announce, ANNOUNCE_EVERY, Message::Announce { term, config });
    }

    /// What waits to be durable is not announced.
    fn announced_to(&self, member: &MemberName) -> &FleetConfig {
        match self.leaving() {
            Some(_) => self.config_told_to(member),
            None => &self.record.stored_config,
        }
    }
}
