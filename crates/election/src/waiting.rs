//! What the election waits for here, and for whom.

use flagship_types::Instant;
use flagship_types::quorum::majority;

use crate::election::Election;
use crate::io::Waiting;
use crate::outlook::Outlook;
use crate::state::peer::Peer;
use crate::state::stage::{Campaign, Lead, Phase, Stage, Stopping};

impl Election {
    /// What is waited for; `None`: nothing.
    pub fn waiting_for(&self, now: Instant) -> Option<Waiting> {
        match &self.stage {
            Stage::Joining(joining) if joining.held.is_some() => {
                let has_to_say = |p: &Peer| p.unconfirmed || (!self.record.may_vote && !p.told);
                Some(Waiting::Resuming(self.names(|p| p.is_present() && has_to_say(p))))
            }
            Stage::Joining(_) => Some(self.joining_waits_for()),
            Stage::Standby => self.standby_waits_for(now),
            Stage::Candidate(campaign) => Some(self.candidate_waits_for(campaign)),
            Stage::Leader(lead) => self.leader_waits_for(lead, now),
            Stage::Stopping(Stopping { stuck: Some(object), .. }) => Some(Waiting::Stuck(object.clone())),
            Stage::Stopping(stopping) if !stopping.directed => Some(Waiting::OwnStop),
            Stage::Stopping(stopping) => Some(Waiting::Deleting(stopping.reason)),
        }
    }

    fn joining_waits_for(&self) -> Waiting {
        let (voters, members) = (self.untold_voters(), self.names(|p| p.is_present() && !p.told));
        if !voters.is_empty() {
            return Waiting::VoterRecords(voters);
        }
        if !members.is_empty() {
            return Waiting::Records(members);
        }
        if self.spec.ready { Waiting::Founding } else { Waiting::FleetUnreachable }
    }

    fn candidate_waits_for(&self, campaign: &Campaign) -> Waiting {
        if matches!(campaign.phase, Phase::Claim { after } if !self.is_durable(after)) {
            return Waiting::OwnVote;
        }
        let waits = |p: &Peer| p.ask.round != campaign.round || !p.ask.granted;
        let missing = self.electors().into_iter().filter(|e| self.peers.get(e).is_some_and(waits)).collect();
        match self.quorum().map(|config| config.voters.len()) {
            Some(voters) => Waiting::Majority { needed: majority(voters), voters, missing },
            None => Waiting::Grants(missing),
        }
    }

    fn leader_waits_for(&self, lead: &Lead, now: Instant) -> Option<Waiting> {
        if lead.froze_at.is_some() {
            return Some(Waiting::Frozen(self.names(|p| p.unconfirmed && p.is_present())));
        }
        match lead.waits_until {
            Some(until) if until > now => return Some(Waiting::Predecessors),
            Some(_) => return Some(Waiting::Lease),
            None if !lead.begun => return Some(Waiting::OwnLead),
            None => {}
        }
        let unready = self.readiness.stays.clone().map(Waiting::Unready);
        let stays = unready.or_else(|| self.orders.stays.clone().map(Waiting::NoCandidate));
        stays.or(self.readiness.due.map(Waiting::Serving))
    }

    fn standby_waits_for(&self, now: Instant) -> Option<Waiting> {
        match self.outlook(None) {
            Outlook::Held(holder) if self.followed.leader.as_ref() == Some(&holder) => {
                let (until, because) = self.handovers.refused.as_ref().filter(|(until, _)| *until > now)?;
                let minutes = match until.since(now).as_secs() / 60 {
                    0 => 0,
                    minutes => minutes + 1,
                };
                Some(Waiting::Refused { by: holder, because: because.clone(), minutes })
            }
            Outlook::Held(holder) => Some(Waiting::Holder(holder)),
            Outlook::Grace(_) => {
                let leader = self.followed.leader.as_ref().and_then(|leader| self.peers.get(leader));
                let grace = leader.map_or(self.restart_grace(), |leader| self.restart_grace_of(leader));
                Some(Waiting::RestartGrace(grace))
            }
            Outlook::Reserved(successor, _) => Some(Waiting::Successor(successor)),
            Outlook::Vacant => Some(self.vacant_waits_for()),
        }
    }

    fn vacant_waits_for(&self) -> Waiting {
        if self.founding_is_others() {
            return Waiting::FoundingByOthers;
        }
        if let Some(former) = self.unfenced() {
            return Waiting::Unfenced(former.clone());
        }
        match self.pause().filter(|_| self.is_held_back()) {
            Some(pause) => Waiting::Paused(pause.reason.clone()),
            None if !self.is_eligible() => Waiting::NobodyLeads,
            None if !self.is_in_sync() => Waiting::NotInSync,
            None => Waiting::Turn,
        }
    }
}
