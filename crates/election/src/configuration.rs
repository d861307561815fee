//! The fleet configuration: the leader adopts its own object's, everybody stores it (E100 to E108).

use flagship_types::quorum::has_majority;
use flagship_types::{ConfigVersion, FleetConfig, MemberName, Mode, Role, Term};

use crate::election::Election;
use crate::io::{Event, Message, Presence};
use crate::planted::PlantedBug;
use crate::roles::fresh_term::MEETING_PATIENCE;
use crate::state::own_record::OnceStored;
use crate::state::peer::Peer;
use crate::state::stage::Stage;

/// The largest step of a version that is believed: beyond it a peer is mistaken or hostile, and would freeze the
/// configuration for ever.
const MAX_VERSION_JUMP: u64 = Term::MAX_JUMP << 8;

impl Election {
    /// The fleet configuration in force here.
    pub fn config(&self) -> &FleetConfig {
        &self.record.config
    }

    /// The configuration that this member goes by, if its mode is Quorum. A leader that replaces it by Availability is
    /// bound by it until the voters know.
    pub(crate) fn quorum(&self) -> Option<&FleetConfig> {
        let in_force = Some(&self.record.config).filter(|config| config.mode == Mode::Quorum);
        in_force.or_else(|| self.leaving())
    }

    /// The old configuration, while the fleet goes from Quorum to Availability. This member has stored the new one, but
    /// keeps to the old one until it knows that a majority of the old voters has stored the new one, too (E107).
    pub(crate) fn leaving(&self) -> Option<&FleetConfig> {
        let replaced = self.record.replaced.as_deref().filter(|old| old.mode == Mode::Quorum);
        replaced.filter(|_| self.record.config.mode != Mode::Quorum)
    }

    /// Whether Quorum's rules bind this member: the fleet's mode, or the one that this leader is about to replace.
    pub fn is_bound_by_quorum(&self) -> bool {
        self.quorum().is_some()
    }

    /// Whether this member has a vote under the configuration that it goes by.
    pub(crate) fn is_voter(&self) -> bool {
        self.votes(&self.me)
    }

    /// Whether that member has one.
    pub(crate) fn votes(&self, member: &MemberName) -> bool {
        self.quorum().is_some_and(|config| config.voters.contains(member))
    }

    /// Takes a newer configuration over.
    pub(crate) fn adopt_config(&mut self, config: &FleetConfig) {
        self.restore_set(config);
        let own = self.record.config.version;
        let keeps_own = self.is_abandoned(config.version)
            || (self.has(PlantedBug::OwnHealRule) && matches!(self.stage, Stage::Leader(_)));
        if config.version <= own || keeps_own || config.version.0 - own.0 > MAX_VERSION_JUMP {
            return;
        }
        let before = self.quorum().cloned();
        let was_bound = before.is_some();
        // Others get it only once it cannot be undone: `config_told_to`.
        let is_left = |old: &FleetConfig| config.mode != Mode::Quorum && old.voters.contains(&self.me);
        let replaced = before.filter(is_left);
        self.record.take_config(config.clone(), replaced);
        let leads_freely = matches!(self.stage, Stage::Leader(_)) && config.mode != Mode::Quorum;
        self.splits.told_config_at = leads_freely.then_some(self.now);
        if self.stage.has_payload() && !was_bound {
            // Another leader's: the voters have to say soon that this one leads.
            self.doubt_lease_since(self.now);
        }
        if self.promised.silence_unknown && self.quorum().is_some() {
            self.promised.silence_unknown = false;
            self.promise_for_the_lost_record();
        }
        self.store_config();
    }

    /// Puts this configuration in force as the next version of that term, if one is left.
    pub(crate) fn rewrite_config(&mut self, term: Term, config: FleetConfig) {
        if let Some(version) = self.record.config.version.next_in(term) {
            self.record.renew_config(FleetConfig { version, ..config });
            self.store_config();
        }
    }

    pub(crate) fn store_config(&mut self) {
        let config = self.record.config.clone();
        if self.record.may_vote {
            self.persist_then_say(OnceStored::ConfigStored { version: config.version });
        }
        self.event(Event::ConfigAdopted(config));
    }

    pub(crate) fn on_config_stored_here(&mut self, version: ConfigVersion) {
        self.record.config_stored(version);
        self.announce_set_soon();
        if let Some(leader) = self.followed.leader.clone().filter(|l| *l != self.me) {
            self.acknowledge_config(&leader, version);
        }
    }

    /// Tells the leader that its configuration is stored here, if it is.
    pub(crate) fn acknowledge_config(&mut self, leader: &MemberName, version: ConfigVersion) {
        if self.record.stored_config.version == version {
            self.send(leader, Message::ConfigStored { version });
        }
    }

    /// The leader's own object decides (E101); and whoever meets a newer configuration asks for it.
    pub(crate) fn step_config(&mut self) {
        let own = self.record.config.version;
        let is_newer = |version| version > own && !self.is_abandoned(version);
        let ahead = self.names(|p| p.is_linked() && p.metadata().is_some_and(|m| is_newer(m.config)));
        for peer in &ahead {
            self.ask_record(peer);
        }
        let Stage::Leader(lead) = &self.stage else {
            self.ask_for_set();
            return self.step_leaving();
        };
        // While another leader is known this one writes no configuration, as the newest one decides which of the two
        // stays. That one's configuration may arrive before it does, so this leader also waits after such news (E102).
        let knows_newer = !ahead.is_empty() || self.peers.values().any(Peer::says_it_leads);
        if !lead.begun || lead.froze_at.is_some() || knows_newer {
            return;
        }
        let term = lead.term;
        let told_at = self.splits.told_config_at;
        if let Some(until) = told_at.map(|at| at + MEETING_PATIENCE).filter(|at| *at > self.now) {
            return self.wake(until);
        }
        self.propose_config(term);
    }

    /// As the leader: writes the next configuration on the way to what its object asks for.
    fn propose_config(&mut self, term: Term) {
        if self.record.replaced.as_deref().is_some_and(|old| self.is_committed(old)) {
            self.record.settle_config();
            self.record.persist_if_voter();
        }
        let own = self.record.config.version;
        let Some(version) = own.next_in(term) else { return };
        if self.leaving().is_some() && own.term() != term {
            // As with every change in Quorum: another leader since may have written a newer one, which nobody here knows.
            return self.rewrite_config(term, self.record.config.clone());
        }
        if self.record.replaced.is_some() {
            return;
        }
        if let Some(next) = self.next_config(term) {
            let old = self.record.config.clone();
            let touches_quorum = old.mode == Mode::Quorum || next.mode == Mode::Quorum;
            let binds = touches_quorum && !self.has(PlantedBug::ModeAtOnce);
            let next =
                FleetConfig { version, pause: old.pause.clone(), in_sync: old.in_sync.clone(), ..next };
            self.record.take_config(next, Some(old).filter(|_| binds));
            self.store_config();
        }
    }

    /// The next configuration on the way to what the own object proposes; `None`: that is in force, or cannot be.
    fn next_config(&self, term: Term) -> Option<FleetConfig> {
        let (own, wanted) = (&self.record.config, &self.spec.proposal);
        // What an earlier leader wrote may be stored by too few: this one's changes are built on its own (E104).
        if own.mode == Mode::Quorum && own.version.term() != term {
            return Some(own.clone());
        }
        if wanted.same_settings(own) && own.version > ConfigVersion(0) {
            return None;
        }
        // The standby leaves the in-sync set first, while a majority still stores that.
        if own.in_sync.as_ref().is_some_and(|set| set.standby.is_some()) && wanted.mode != Mode::Quorum {
            return None;
        }
        let voters = self.next_voters().ok()?;
        let next = FleetConfig { voters, ..wanted.clone() };
        let is_new = !next.same_settings(own) || own.version == ConfigVersion(0);
        is_new.then_some(next)
    }

    /// As a voter that does not lead: Quorum is left once a majority of its voters is known to have stored that. An
    /// operator's word that a voter is gone for good is enough in its place.
    fn step_leaving(&mut self) {
        let Some(old) = self.leaving() else { return };
        let rest = old.voters.iter().filter(|voter| !self.record.forgotten.contains(voter)).cloned();
        let known = FleetConfig { voters: rest.collect(), ..old.clone() };
        if self.is_committed(&known) {
            self.record.settle_config();
            self.record.persist_if_voter();
        }
    }

    /// The configuration that this member tells that one. On the way out of Quorum only the voters are told, and only what
    /// is durable here: whoever goes by Availability before a majority of them does may lead beside one that they elect.
    pub(crate) fn config_told_to(&self, member: &MemberName) -> &FleetConfig {
        let is_stored = self.record.stored_config.version == self.record.config.version;
        match self.leaving() {
            Some(old) if !(is_stored && old.voters.contains(member)) => old,
            // After a crash, the leader could write another set under the same version (E151).
            None if self.in_sync().is_some() && self.record.may_vote => &self.record.stored_config,
            _ => &self.record.config,
        }
    }

    /// Whether majorities of the voters before and after have stored the configuration in force here: the next change
    /// may be built on it, and nobody can be elected by voters that know neither (E103).
    fn is_committed(&self, old: &FleetConfig) -> bool {
        let new = &self.record.config;
        // A newer one is another leader's, who may not know this one.
        let stored = |voter: &MemberName| match *voter == self.me {
            true => self.record.stored_config.version == new.version,
            false => self.peers.get(voter).is_some_and(|p| p.stored_config() == new.version),
        };
        let by = |config: &FleetConfig| config.mode != Mode::Quorum || has_majority(&config.voters, stored);
        by(old) && by(new)
    }

    /// Somebody else's configuration is in force here, though this member's object proposes another: who leads,
    /// what is in force, and what the object proposes. Never for a witness, which proposes nothing.
    pub fn config_conflict(&self) -> Option<(MemberName, &FleetConfig, &FleetConfig)> {
        let leader = self.followed.leader.clone().filter(|l| *l != self.me && !self.spec.witness)?;
        let (own, wanted) = (&self.record.config, &self.spec.proposal);
        // Availability has no lease, and builds differ in its default.
        let lease = if own.mode == Mode::Quorum { wanted.lease } else { own.lease };
        (!FleetConfig { lease, ..wanted.clone() }.same_settings(own)).then_some((leader, own, wanted))
    }

    /// Who has not stored the leader's configuration yet, of the voters, wherever they are, and of the members that may
    /// lead and are not Down. Meant for the leader.
    pub fn config_missing(&self) -> Vec<MemberName> {
        let version = self.record.config.version;
        let voters = match self.record.config.mode {
            Mode::Quorum => self.record.config.voters.as_slice(),
            Mode::Availability => &[],
        };
        let may_lead = |p: &Peer| {
            matches!(p.view.presence, Presence::Present | Presence::Away)
                && p.metadata().is_none_or(|m| m.candidate || m.role == Role::Leader)
        };
        let counts = |p: &Peer| may_lead(p) || voters.contains(p.name());
        let mut missing = self.names(|p| counts(p) && p.stored_config() < version);
        // A voter that was never met.
        let unknown = voters.iter().filter(|voter| **voter != self.me && !self.peers.contains_key(*voter));
        missing.extend(unknown.cloned());
        missing.sort();
        missing
    }
}
