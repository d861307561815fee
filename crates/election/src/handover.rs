//! Whether a leader gives its lead away, and to whom: to a better rank that asks, by an operator's order, or because its
//! payload is not ready or it may not lead any more.

use std::time::Duration;

use flagship_types::{Failback, Instant, MemberName, Role, Term};

use crate::election::Election;
use crate::io::{Event, Message, NoSwitchover, NotNow, Presence, ResignReason, Unfit};
use crate::outlook::preference_of;
use crate::state::peer::Peer;
use crate::state::stage::{Lead, Stage};

/// When asking a leader again makes sense after a refusal that may end at any time.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// Members named in one reason: it goes into a status.
const MAX_NAMED: usize = 4;

impl Election {
    /// Another member asks for the lead, as it has the better rank.
    pub(crate) fn on_handover_request(&mut self, from: &MemberName, term: Term) {
        // A leader that is already stopping answers with its release.
        let Stage::Leader(lead) = &self.stage else { return };
        let reason = ResignReason::Handover;
        let preflight = self.preflights.refusal(from, reason).map_or(Ok(()), |refused| {
            Err((NotNow::Said(refused.message.clone()), refused.until.since(self.now).max(ASK_AGAIN)))
        });
        match self.may_hand_over(lead, from, term).and(preflight) {
            Ok(()) if !self.passes_preflight(from, reason, true) => {}
            Ok(()) => self.stop_payload(term, reason, Some(from.clone())),
            Err((because, retry_after)) => {
                self.send(from, Message::HandoverRefused { term, because, retry_after });
            }
        }
    }

    /// Availability: somebody else leads, too, or may. Which payload stays is decided between the two first: if one of them
    /// gave its own to a third member meanwhile, a ready payload would go before another is ready (E80).
    fn has_rival_in_sight(&self) -> bool {
        // One whose payload does not go may be stopping for long, and follows another by then.
        let holds = |p: &Peer| {
            let follows = p.metadata().and_then(|metadata| metadata.leader.as_ref());
            p.is_present() && p.says_it_holds() && follows == Some(p.name())
        };
        self.quorum().is_none() && (self.peers.values().any(holds) || self.loser_stops_until().is_some())
    }

    /// Until when a leader that lost against this one is given time to stop. While it does, nobody else has a payload that
    /// is ready: this member keeps its own.
    fn loser_stops_until(&self) -> Option<Instant> {
        let until = self.splits.last()? + self.config().stop_grace;
        let stops = |p: &Peer| {
            let metadata = p.metadata().filter(|m| p.is_present() && m.role == Role::Stopping);
            metadata.is_some_and(|m| m.leader.as_ref() == Some(&self.me))
        };
        (until > self.now && self.peers.values().any(stops)).then_some(until)
    }

    /// Whether a member that asks for the lead gets it (E23).
    fn may_hand_over(&self, lead: &Lead, to: &MemberName, term: Term) -> Result<(), (NotNow, Duration)> {
        let no = |because| Err((because, ASK_AGAIN));
        if term != lead.term || !self.is_unhindered(lead) || self.has_rival_in_sight() {
            return no(NotNow::Unsure);
        }
        if !self.health.api {
            return no(NotNow::ApiAway);
        }
        if let Some(because) = self.operator_refuses().or(self.revision_refuses()) {
            return no(because);
        }
        if self.config().failback == Failback::Manual {
            return no(NotNow::Manual);
        }
        let peer = self.peers.get(to).filter(|p| {
            p.can_succeed(ResignReason::Handover)
                && self.database_refuses(p, ResignReason::Handover).is_none()
        });
        let Some((peer, metadata)) = peer.and_then(|peer| Some((peer, peer.metadata()?))) else {
            return no(NotNow::Unfit);
        };
        if metadata.rank <= self.spec.rank && self.spec.candidate {
            return no(NotNow::NotBetter);
        }
        if self.unfenced_by(peer).is_some() {
            return no(NotNow::Unfenced);
        }
        if self.is_promoting(lead) {
            return no(NotNow::Said("the leader's payload is still starting".into()));
        }
        match self.handovers.not_before {
            Some(until) if until > self.now => Err((NotNow::TooSoon, until.since(self.now))),
            _ => Ok(()),
        }
    }

    pub(crate) fn on_switchover(&mut self, to: Option<MemberName>, reason: ResignReason) {
        match self.switchover_target(to.as_ref(), reason) {
            Ok(to) if !self.passes_preflight(&to, reason, true) => {}
            Ok(to) => self.switch_over(to, reason),
            Err(because) => self.event(Event::SwitchoverRefused { to, reason, because }),
        }
    }

    /// Begins to move the lead to that member.
    fn switch_over(&mut self, to: MemberName, reason: ResignReason) {
        if let Stage::Leader(lead) = &self.stage {
            let term = lead.term;
            self.event(Event::SwitchoverAccepted { term, to: to.clone(), reason });
            self.stop_payload(term, reason, Some(to));
        }
    }

    /// Moves the lead to the best other member. Returns why it stays, if it does; `told` is what was told of that before.
    pub(crate) fn switch_over_to_best(
        &mut self,
        reason: ResignReason,
        told: Option<&NoSwitchover>,
    ) -> Option<NoSwitchover> {
        let because = match self.switchover_target(None, reason) {
            Ok(to) if !self.passes_preflight(&to, reason, false) => return told.cloned(),
            Ok(to) => {
                self.switch_over(to, reason);
                return None;
            }
            Err(because) => because,
        };
        // These two end by themselves; everything else comes as news of a peer.
        self.wake(self.handovers.not_before);
        self.wake(self.loser_stops_until());
        if told != Some(&because) {
            self.event(Event::SwitchoverRefused { to: None, reason, because: because.clone() });
        }
        Some(because)
    }

    /// Who would get the lead if this member was asked now to move it, to `to` or to the best; or why nobody would. Changes
    /// nothing.
    pub fn switchover_target(
        &self,
        to: Option<&MemberName>,
        reason: ResignReason,
    ) -> Result<MemberName, NoSwitchover> {
        let is_switchover = reason == ResignReason::Switchover;
        if !is_switchover && !matches!(reason, ResignReason::Unhealthy | ResignReason::NotCandidate) {
            return Err(NoSwitchover::WrongReason(reason));
        }
        let lead = match &self.stage {
            Stage::Leader(lead) => lead,
            Stage::Stopping(_) => return Err(NoSwitchover::StopsAlready),
            Stage::Joining(_) | Stage::Standby | Stage::Candidate(_) => {
                return Err(NoSwitchover::NotLeader(self.followed.leader.clone()));
            }
        };
        let is_contested = !is_switchover && self.has_rival_in_sight();
        if self.orders.retired.is_some() || !self.is_unhindered(lead) || is_contested {
            return Err(NoSwitchover::Unsure);
        }
        if !self.health.api {
            return Err(NoSwitchover::ApiAway);
        }
        if self.spec.suspended {
            return Err(NoSwitchover::Suspended);
        }
        if let Some(pause) = self.pause().filter(|_| !is_switchover) {
            return Err(NoSwitchover::Paused(pause.reason.clone()));
        }
        // An operator may try again at once.
        if self.handovers.not_before.is_some_and(|at| at > self.now) && !is_switchover {
            return Err(NoSwitchover::TooSoon);
        }
        match to {
            Some(to) => self.judge_target(to, reason).map(|()| to.clone()),
            None => self.best_target(reason),
        }
    }

    fn judge_target(&self, to: &MemberName, reason: ResignReason) -> Result<(), NoSwitchover> {
        if *to == self.me {
            return Err(NoSwitchover::LeadsAlready(to.clone()));
        }
        let peer = self.peers.get(to).ok_or_else(|| NoSwitchover::Unknown(to.clone()))?;
        if let Some(why) = self.unfit_for(peer, reason) {
            return Err(NoSwitchover::Unfit(to.clone(), why));
        }
        self.preflights
            .refusal(to, reason)
            .map_or(Ok(()), |refused| Err(NoSwitchover::Preflight(refused.message.clone())))
    }

    fn best_target(&self, reason: ResignReason) -> Result<MemberName, NoSwitchover> {
        let fit = self.peers.values().filter(|p| self.unfit_for(p, reason).is_none());
        let is_untried = |p: &Peer| self.preflights.refusal(p.name(), reason).is_none();
        if let Some(best) = fit.max_by_key(|p| (is_untried(p), preference_of(p, p.rank()))) {
            return self.judge_target(best.name(), reason).map(|()| best.name().clone());
        }
        let candidates =
            self.peers.values().filter(|p| p.view.presence != Presence::Left && p.is_candidate());
        let unfit = candidates.filter_map(|p| Some((p.name().clone(), self.unfit_for(p, reason)?)));
        let unfit: Vec<_> = unfit.take(MAX_NAMED).collect();
        Err(if unfit.is_empty() { NoSwitchover::NoCandidate } else { NoSwitchover::NobodyFit(unfit) })
    }

    /// Why that member could not take the lead from this one if an operator asked for it now; `None`: it could, or this
    /// member does not lead, or does not reckon with that one at all.
    pub fn unfit(&self, member: &MemberName) -> Option<Unfit> {
        let peer = self.peers.get(member).filter(|_| matches!(self.stage, Stage::Leader(_)))?;
        self.unfit_for(peer, ResignReason::Switchover)
    }

    /// Why that peer does not get the lead now; `None`: it can.
    fn unfit_for(&self, peer: &Peer, reason: ResignReason) -> Option<Unfit> {
        if !self.is_fit_successor(peer, reason) {
            return Some(why_unfit(peer));
        }
        if let Some(why) = self.database_refuses(peer, reason) {
            return Some(why);
        }
        // An operator waits until the target knows what the fleet agreed on: it would lead under what was in force before.
        let version = self.record.config.version;
        if reason == ResignReason::Switchover && peer.stored_config() < version {
            return Some(Unfit::OldConfig(version));
        }
        self.unfenced_by(peer).cloned().map(Unfit::Unfenced)
    }
}

/// Of a peer that cannot take the lead now.
fn why_unfit(peer: &Peer) -> Unfit {
    if !peer.is_present() {
        return Unfit::Absent(peer.view.presence);
    }
    if !peer.is_linked() {
        return Unfit::NotLinked;
    }
    match peer.metadata() {
        None => Unfit::Unheard,
        Some(metadata) if metadata.role == Role::Witness => Unfit::Witness,
        Some(metadata) if !metadata.candidate => Unfit::NoCandidate,
        Some(metadata) if !metadata.health.api => Unfit::ApiAway,
        Some(metadata) if !metadata.health.payload_valid => Unfit::PayloadInvalid,
        Some(metadata) if !metadata.health.gates => Unfit::GateClosed,
        Some(_) => Unfit::Failed,
    }
}
