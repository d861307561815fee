//! A leader that hears of a higher term under which nobody leads takes a fresh one, and its payload stays as it is (E44).
//! But somebody may lead under it whom this leader has not met yet: that one is waited for (E83).

use std::time::Duration;

use flagship_types::{Instant, Term};

use crate::election::Election;
use crate::io::{Event, Presence};
use crate::state::own_record::OwnLead;
use crate::state::peer::{Paced, Peer};
use crate::state::stage::{Lead, Stage};

/// A faulty peer may name many higher terms: a fresh one is taken at most so often.
pub(crate) const REFRESH_EVERY: Duration = Duration::from_secs(5);
/// How long an announcement is believed that the announcer's own metadata do not bear out.
const UNPROVEN_PATIENCE: Duration = Duration::from_secs(2);
/// How long a leader is waited for that others follow, or that comes back itself: who lives dials at least every 5 s, and
/// announces itself within a second.
pub(crate) const MEETING_PATIENCE: Duration = Duration::from_secs(6);

impl Election {
    /// A higher term is known, and no leader that this one is linked to has it.
    pub(crate) fn outgrow(&mut self, lead: Lead) {
        if self.peers.values().any(|p| p.is_present() && p.says_it_holds()) {
            return self.wait_for_unmet(None);
        }
        let Some((term, patience)) = self.patience_with_unmet(lead.term) else {
            self.wait_for_unmet(None);
            return self.raise(lead, REFRESH_EVERY);
        };
        // An older term than the one waited for is told by who lags behind.
        let (term, since) = lead.unmet.filter(|(known, _)| *known >= term).unwrap_or((term, self.now));
        self.wait_for_unmet(Some((term, since)));
        if self.now < since + patience {
            return self.wake(since + patience);
        }
        self.raise(lead, REFRESH_EVERY);
    }

    /// Notes which higher term this leader waits for, and since when. `None` clears that, so that the next wait gets
    /// its full time.
    pub(crate) fn wait_for_unmet(&mut self, unmet: Option<(Term, Instant)>) {
        if let Stage::Leader(lead) = &mut self.stage {
            lead.unmet = unmet;
        }
    }

    /// Looks for a member that may lead under a higher term than `own`. Returns that term, and how long this leader
    /// waits to meet that member before it takes a fresh one (E83).
    fn patience_with_unmet(&self, own: Term) -> Option<(Term, Duration)> {
        let followed = |p: &Peer| {
            let newer = p.metadata().filter(|metadata| metadata.term > own)?;
            newer.leader.as_ref().is_some_and(|leader| *leader != self.me).then_some(newer.term)
        };
        let announced = |p: &Peer| p.announced.as_ref().map(|(term, _)| *term);
        let told =
            |p: &Peer| announced(p).max(p.metadata().map(|metadata| metadata.term)).unwrap_or_default();
        let holds = |p: &Peer| announced(p).is_some_and(|term| term > p.released) || p.says_it_holds();
        // After a partition others may name a new leader before this one is linked to it, and its own messages may
        // arrive while membership still holds it Down.
        let heard_of = |p: &Peer| match p.view.presence {
            Presence::Present => followed(p),
            Presence::Down => followed(p).or_else(|| (p.view.linked && holds(p)).then(|| told(p))),
            Presence::Away | Presence::Left => None,
        };
        // Its metadata that bear an announcement out may be on their way.
        let unproven = |p: &Peer| (p.is_present() && p.holds_lead(None)).then(|| told(p));
        if let Some(term) = self.peers.values().filter_map(heard_of).max() {
            return Some((term, MEETING_PATIENCE));
        }
        self.peers.values().filter_map(unproven).max().map(|term| (term, UNPROVEN_PATIENCE))
    }

    /// Begins to take a fresh term, at most once per `every`.
    pub(crate) fn raise(&mut self, lead: Lead, every: Duration) {
        if lead.raise.is_some() {
            return;
        }
        if let Some(next) = lead.raised_at.map(|at| at + every).filter(|next| *next > self.now) {
            return self.wake(next);
        }
        let term = self.record.term.next();
        self.record.see_term(term);
        // In Quorum it is held once a majority has promised it: `finish_raise`.
        if self.quorum().is_none() {
            self.record.hold(term);
        }
        self.record.vote_for(&self.me, term);
        let after = self.record.persist();
        let (raise, raised_at) = (Some((term, after)), Some(self.now));
        self.update_stage(Stage::Leader(Lead { raise, raised_at, unmet: None, ..lead }));
    }

    /// The fresh term, once it is stored, and in Quorum promised by a majority.
    pub(crate) fn fresh_term_taken(&self, lead: &Lead) -> Option<Term> {
        let (term, after) = lead.raise?;
        let is_taken = self.is_durable(after) && (self.quorum().is_none() || self.is_promised(term));
        is_taken.then_some(term)
    }

    /// Leads under the fresh term from now on.
    pub(crate) fn finish_raise(&mut self, mut lead: Lead) {
        self.follow_self(lead.term);
        if self.record.own_lead() != OwnLead::Held(lead.term) {
            self.record.hold(lead.term);
            lead.after = self.record.persist();
        }
        self.update_stage(Stage::Leader(lead));
        for peer in self.peers.values_mut() {
            peer.hasten(Paced::Announce);
        }
        self.event(Event::LeaderChanged { leader: Some(self.me.clone()), term: lead.term });
    }
}
