//! A leader in Quorum asks the voters to renew the lease about every second, writes only while it runs, and stops for good
//! when a majority has not answered in time (E69 to E72). After Gray and Cheriton, "Leases", SOSP 1989: the holder's lease is
//! shorter than what the voters promise, so that clocks 5 % apart do no harm.

use std::time::Duration;

use flagship_types::quorum::{confirm_within_after, held_for, reached, self_stop_after};
use flagship_types::{ConfigVersion, FleetConfig, Instant, MemberName, Mode, Term};

use crate::election::Election;
use crate::io::{Message, Presence, Promise};
use crate::planted::PlantedBug;
use crate::state::lease::{RENEW_EVERY, Renewal};
use crate::state::peer::Peer;
use crate::state::stage::Stage;

/// How long a leader that stood still waits for a fresh majority: the lease divided by this. For all it knows its lease ran
/// out meanwhile.
const AFTER_FREEZE: u32 = 3;
/// A longer pause always counts as a freeze, however long the lease is: peers may hold the process Down by then.
const MAX_PAUSE: Duration = Duration::from_secs(1);

impl Election {
    /// How late a timer may fire, or how far the clocks may drift apart at once, before this process has to reckon with
    /// having stood still while its lease ran out: a third of it, and never more than a second.
    pub fn pause_tolerance(&self) -> Duration {
        self.quorum().map_or(MAX_PAUSE, |config| MAX_PAUSE.min(config.lease / AFTER_FREEZE))
    }

    /// Until when this leader may write; `None`: it has no lease now. In Availability there is none to have.
    pub fn lease_until(&self) -> Option<Instant> {
        let lasts = if self.has(PlantedBug::LeaseOverstayed) { overstayed } else { held_for };
        let until = self.majority_until(lasts, |renewal| self.lease.is_fresh(renewal));
        until.filter(|until| *until > self.now)
    }

    /// When the newest renewal that a majority answered was sent; `None`: there is none.
    pub fn renewed_at(&self) -> Option<Instant> {
        self.majority_until(|_| Duration::ZERO, |_| true).map(|at| at.min(self.now))
    }

    /// Whether a majority of the voters has promised the lead under this very term.
    pub(crate) fn is_promised(&self, term: Term) -> bool {
        self.majority_until(held_for, |renewal| renewal.term >= term).is_some_and(|until| until > self.now)
    }

    /// When this leader has to stop unless it is renewed before.
    fn stops_at(&self) -> Option<Instant> {
        let lasts = if self.has(PlantedBug::LeaseOverstayed) { overstayed } else { self_stop_after };
        let by_lease = self.majority_until(lasts, |_| true);
        let doubt_lasts = match self.stage {
            Stage::Joining(_) | Stage::Stopping(_) => self.confirm_within(),
            _ => self.config().lease / AFTER_FREEZE,
        };
        let by_doubt = self.lease.doubt.map(|since| since + doubt_lasts);
        by_lease.into_iter().chain(by_doubt).min()
    }

    /// How long this process has to be confirmed (E13).
    fn confirm_within(&self) -> Duration {
        confirm_within_after(self.lease.joining, self.config().lease, self.stop_grace())
    }

    /// Until when a majority of the voters has promised, of each promise what `lasts` leaves of it.
    pub(super) fn majority_until(
        &self,
        lasts: fn(Duration) -> Duration,
        counts: impl Fn(&Renewal) -> bool,
    ) -> Option<Instant> {
        let config = self.quorum()?;
        let until = |voter: &MemberName| {
            if *voter == self.me {
                // The own promise to itself never runs out while it leads.
                return Some(self.now + config.lease);
            }
            let promised = self.lease.promise_of(voter).filter(|renewal| counts(renewal))?;
            Some(promised.sent + lasts(promised.promise.lease))
        };
        reached(&config.voters.iter().map(until).collect::<Vec<_>>())
    }

    /// Renews the lease. Returns whether this member goes on as it is; else the lease is lost, and the lead with it.
    pub(crate) fn keep_lease(&mut self, term: Term) -> bool {
        self.renew_lease(term);
        if self.quorum().is_none() {
            return true;
        }
        if self.lease.doubt.is_some() && self.lease_until().is_some() && self.is_promised(term) {
            (self.lease.doubt, self.lease.joining) = (None, Duration::ZERO);
        }
        match self.stops_at() {
            Some(at) if at > self.now => {
                self.wake(at);
                true
            }
            _ => self.has(PlantedBug::SelfStopForgotten),
        }
    }

    fn renew_lease(&mut self, term: Term) {
        let now = self.now;
        let Some(config) = self.quorum().or(self.quorum_to_be()) else { return };
        let stop_grace = config.stop_grace.saturating_add(self.stop_backlog).min(FleetConfig::LONGEST);
        let (lease, config) = (config.lease, config.version);
        if let Some(next) = self.lease.next.filter(|next| *next > now) {
            return self.wake(next);
        }
        let renewal = Renewal { sent: now, promise: Promise { lease, stop_grace }, term };
        let is_overdue = self.majority_until(|_| RENEW_EVERY * 2, |_| true).is_some_and(|due| due <= now);
        let (seq, next) = self.lease.renew(renewal, is_overdue);
        self.wake(next);
        if self.is_voter() {
            self.promised.extend(lease, now);
        }
        // After an outage a voter is linked again a round trip before membership stops holding it Down.
        let is_reachable = |p: &Peer| p.is_linked() || (p.view.linked && p.view.presence == Presence::Down);
        for voter in self.names(|p| is_reachable(p) && self.is_asked(p.name())) {
            self.send(&voter, Message::Renew { term, seq, config, lease, stop_grace });
        }
    }

    /// What a leader's own object would have in the place of Availability.
    fn quorum_to_be(&self) -> Option<&FleetConfig> {
        let leads = matches!(self.stage, Stage::Leader(_));
        Some(&self.spec.proposal).filter(|proposal| leads && proposal.mode == Mode::Quorum)
    }

    /// Whether this leader sends renewals to that member: to every voter, and to whoever its object wants as one. The
    /// latter's answers do not count for the lease; they show that it answers before it becomes a voter (E105, E106).
    fn is_asked(&self, member: &MemberName) -> bool {
        let lists = [self.quorum(), self.quorum_to_be()].into_iter().flatten();
        lists.into_iter().any(|config| config.voters.contains(member))
    }

    /// A link to a voter came up: it is asked at once, not at the next turn.
    pub(crate) fn hasten_renewal(&mut self, voter: &MemberName) {
        if self.is_asked(voter) {
            self.lease.next = None;
        }
    }

    pub(crate) fn on_renewed(&mut self, from: &MemberName, term: Term, seq: u64, config: ConfigVersion) {
        if let Some(renewal) = self.lease.renewal(term, seq).filter(|_| self.is_asked(from)) {
            self.lease.promised(from, renewal);
            if self.in_sync().is_some() {
                self.lease.renewed_under.insert(from.clone(), config);
            }
        }
    }

    /// Whether that voter, this one included, has promised lately and can be asked again.
    pub(crate) fn answers(&self, voter: &MemberName) -> bool {
        let promised = self.lease.promise_of(voter);
        let has_promised = promised.is_some_and(|renewal| renewal.sent + renewal.promise.lease > self.now);
        *voter == self.me || (has_promised && self.peers.get(voter).is_some_and(Peer::is_linked))
    }

    /// Quorum: a leader that lost its lease has so long to delete its payload; after that a successor may start its
    /// own. Voters go by the S of the last renewal that they answered, so the shortest of those counts.
    pub fn stop_grace(&self) -> Duration {
        let configured = self.config().stop_grace;
        let Some(config) = self.quorum() else { return configured };
        let by_voters = config.voters.iter().filter_map(|voter| self.lease.promise_of(voter));
        // A process that restarted was promised nothing yet; what it granted itself is on record.
        let on_record = self.record.promise.map(|promise| promise.stop_grace);
        let least = by_voters.map(|renewal| renewal.promise.stop_grace).min().or(on_record);
        least.map_or(configured, |least| least.min(configured))
    }

    /// Whatever was promised before may have run out while this process or its machine stood still (E70).
    pub(crate) fn doubt_lease_since(&mut self, since: Instant) {
        if self.quorum().is_none() {
            return;
        }
        if self.lease.doubt_since(since) || self.has(PlantedBug::RenewsAtEveryStep) {
            self.lease.next = None;
        }
    }

    /// A payload was found here, and this process has had the time of a lease to be granted the lead for it.
    pub(crate) fn is_unleased_too_long(&mut self) -> bool {
        if self.quorum().is_none() {
            return false;
        }
        let until = self.started + self.confirm_within();
        self.wake(until);
        self.now >= until
    }
}

/// What a leader with the planted bug takes its lease for.
fn overstayed(lease: Duration) -> Duration {
    lease * 5
}
