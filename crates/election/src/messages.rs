//! What other members say: each kind of message goes to the one function that knows it, and a leader that announces itself
//! is followed.

use flagship_types::{FleetConfig, MemberName, Term};

use crate::election::Election;
use crate::io::{Event, Message, Presence, Promise, ResignReason, Vote};
use crate::state::stage::Stage;

impl Election {
    pub(crate) fn on_message(&mut self, from: &MemberName, message: Message) {
        let is_member = self.peers.get(from).is_some_and(|p| p.view.presence != Presence::Left);
        if !is_member {
            return;
        }
        match message {
            Message::PreClaim(claim) => self.on_claim(from, &claim, true),
            Message::Claim(claim) => self.on_claim(from, &claim, false),
            Message::Grant { term, pre, owed, config } => self.on_grant(from, (term, pre), (owed, config)),
            Message::Renew { term, seq, config, lease, stop_grace } => {
                self.on_renew(from, term, seq, config, Promise { lease, stop_grace });
            }
            Message::Renewed { term, seq, config } => self.on_renewed(from, term, seq, config),
            Message::Refuse { term, pre, refusal, highest, retry_after } => {
                self.on_refuse(from, (term, pre), (refusal, highest), retry_after);
            }
            Message::Announce { term, config } => self.on_announce(from, term, config),
            Message::HandoverRequest { term } => self.on_handover_request(from, term),
            Message::HandoverRefused { term, because, retry_after } => {
                self.on_handover_refused(from, term, because, retry_after);
            }
            Message::Release { term, successor, reason } => self.on_release(from, term, successor, reason),
            Message::ConfirmRequest { term } => {
                self.spare_the_asker();
                let highest = self.highest_known();
                self.send(from, Message::ConfirmReply { term, highest });
            }
            Message::ConfirmReply { term, highest } => self.on_confirm_reply(from, term, highest),
            Message::Preflight(message) => self.on_preflight_message(from, message),
            Message::RecordRequest => self.tell_record(from),
            Message::RecordReply { vote, term, config } => {
                self.on_record_reply(from, vote.as_ref(), term, &config);
            }
            Message::ConfigStored { version } => {
                if let Some(peer) = self.peers.get_mut(from).filter(|peer| peer.config_stored < version) {
                    peer.config_stored = version;
                    self.confirm_set_soon(from);
                }
            }
        }
    }

    /// That member leads, it says.
    fn on_announce(&mut self, from: &MemberName, term: Term, config: FleetConfig) {
        if !self.see(term) {
            return;
        }
        self.adopt_config(&config);
        self.note_begun(from, term);
        let Some(peer) = self.peers.get_mut(from) else { return };
        let version = config.version;
        peer.announced = Some((term, config));
        // The leader repeats its announcement until it hears that its configuration is stored.
        self.acknowledge_config(from, version);
        let other = Vote { term, candidate: from.clone() };
        match &self.stage {
            Stage::Joining(joining) => match joining.held {
                Some(held) if held.recorded => self.heed(held.term, &other),
                // What was found without a recorded lead gives way to any live leader.
                Some(held) => self.supersede(held.term, &other),
                None => self.follow(from, term),
            },
            Stage::Leader(lead) if self.is_interrupted() => self.heed(lead.term, &other),
            // Two leaders: the evaluation compares them.
            Stage::Leader(_) => {}
            Stage::Standby | Stage::Stopping(_) => self.follow(from, term),
            Stage::Candidate(campaign) => match campaign.cause.found {
                Some(held) => self.supersede(held, &other),
                None => {
                    self.follow(from, term);
                    self.become_standby();
                }
            },
        }
    }

    /// Follows this leader, unless a newer one is known (E24).
    pub(crate) fn follow(&mut self, leader: &MemberName, term: Term) {
        let is_newer = term > self.followed.term;
        let is_same_term = term == self.followed.term;
        let before = self.followed.leader.as_ref();
        let has_other =
            self.followed.met && before.is_some_and(|l| l != leader && l < leader && self.still_leads(l));
        if !is_newer && (!is_same_term || has_other) {
            return;
        }
        let is_news = before != Some(leader) || is_newer;
        self.followed.follow(leader, term);
        if self.free.released.is_some() {
            // Somebody has the lead that this member gave away.
            self.stats.handovers += 1;
            self.handovers.succeeded();
        }
        self.lead_is_taken();
        self.free.led_by(leader);
        if is_news {
            self.record.follow(Some(leader.clone()));
            self.record.persist_if_voter();
            self.event(Event::LeaderChanged { leader: Some(leader.clone()), term });
        }
    }

    fn still_leads(&self, leader: &MemberName) -> bool {
        let leader = self.peers.get(leader);
        leader.is_some_and(|p| p.is_present() && p.holds_lead(Some(self.followed.term)))
    }

    /// The payload of that term is gone, says the one that led under it (E53).
    fn on_release(
        &mut self,
        from: &MemberName,
        term: Term,
        successor: Option<MemberName>,
        reason: ResignReason,
    ) {
        self.note_late_release(from, term);
        if !self.see(term) || term < self.followed.term {
            return;
        }
        let Some(peer) = self.peers.get_mut(from) else { return };
        if !peer.says_it_led() && self.followed.leader.as_ref() != Some(from) {
            // Nobody releases what it did not hold.
            return;
        }
        peer.released = peer.released.max(term);
        self.end_promise_to(from, term);
        // It counts for the newest lead only, and is repeated: the successor's time begins with the first.
        let is_known = self.free.reservation.as_ref().is_some_and(|r| r.term >= term);
        let is_other = term == self.followed.term && self.followed.leader.as_ref().is_some_and(|l| l != from);
        if is_known || is_other || self.stage.has_payload() {
            return;
        }
        self.free.reserve(term, successor, reason, self.now);
        if self.followed.release(from, term) {
            self.record.follow(None);
            self.record.persist_if_voter();
            self.event(Event::LeaderChanged { leader: None, term });
        }
    }

    fn on_record_reply(&mut self, from: &MemberName, vote: Option<&Vote>, term: Term, config: &FleetConfig) {
        let highest = term.max(vote.map_or(Term::NONE, |v| v.term));
        if !self.see(highest) {
            return;
        }
        if !self.would_lose_set(from, config) {
            self.adopt_config(config);
        }
        if let Some(peer) = self.peers.get_mut(from) {
            peer.told = true;
        }
    }

    /// Tells what this voter has granted and seen, and the configuration in force here.
    pub(crate) fn tell_record(&mut self, to: &MemberName) {
        let (vote, term) = (self.record.vote.clone(), self.record.term);
        let config = self.config_told_to(to).clone();
        self.send(to, Message::RecordReply { vote, term, config });
    }
}
