//! As a leader in Quorum: which renewals of the lease are under way, and what each voter promised last.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use flagship_types::{ConfigVersion, Instant, MemberName, Term};

use crate::io::Promise;

/// How often the lease is renewed, unless it is too short for that. It does not grow with the lease: the age of the last
/// renewal is taken off the outage that a leader survives.
pub(crate) const RENEW_EVERY: Duration = Duration::from_millis(750);
/// The interval while no majority answers: a renewal is lost with its link, and links are replaced after an outage.
const RETRY_EVERY: Duration = Duration::from_millis(250);
/// Of a lease so many renewals can be lost before it is.
const RENEWALS_PER_LEASE: u32 = 4;
/// Renewals that may be under way: those of the longest time after which an answer still helps.
const MAX_UNDER_WAY: usize = 64;

/// What the leader asks for in a renewal, and what a voter that answers it has promised.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Renewal {
    /// When the leader sent it: from then on it counts its lease (E69).
    pub(crate) sent: Instant,
    pub(crate) promise: Promise,
    pub(crate) term: Term,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Lease {
    seq: u64,
    under_way: VecDeque<(u64, Renewal)>,
    promised: BTreeMap<MemberName, Renewal>,
    /// With an in-sync set: the configuration that each voter had stored when it last renewed (E151).
    pub(crate) renewed_under: BTreeMap<MemberName, ConfigVersion>,
    /// When the next renewal is due; `None`: at once.
    pub(crate) next: Option<Instant>,
    /// This leader was elected, restarted or stood still at that time, and no majority has renewed its lease since. If
    /// none does soon, it stops its payload (E70).
    pub(crate) doubt: Option<Instant>,
    /// How long this process had no node before it joined, until a majority has confirmed it.
    pub(crate) joining: Duration,
    /// The fresh term that the previous process was taking, once a voter has named it as granted (E72).
    pub(crate) unfinished_raise: Option<Term>,
    /// Only renewals that were sent since then allow writes.
    fresh_from: Option<Instant>,
}

impl Lease {
    /// Begins anew, for a lead that was just won. Its grants may be so old that they promise nothing any more, and then
    /// the voters have to say soon that they stand by them.
    pub(crate) fn begin(&mut self, now: Instant) {
        *self = Self { seq: self.seq, doubt: Some(now), ..Self::default() };
    }

    /// Notes what a voter has promised, by its grant or its answer to a renewal.
    pub(crate) fn promised(&mut self, by: &MemberName, renewal: Renewal) {
        if self.promised.get(by).is_none_or(|old| old.sent <= renewal.sent) {
            self.promised.insert(by.clone(), renewal);
        }
    }

    /// What that voter promised last.
    pub(crate) fn promise_of(&self, voter: &MemberName) -> Option<&Renewal> {
        self.promised.get(voter)
    }

    /// Notes a renewal that is sent now. Returns its number, and when the next one is due.
    pub(crate) fn renew(&mut self, renewal: Renewal, is_overdue: bool) -> (u64, Instant) {
        let every = if is_overdue { RETRY_EVERY } else { RENEW_EVERY };
        let next = renewal.sent + every.min(renewal.promise.lease / RENEWALS_PER_LEASE);
        self.next = Some(next);
        self.seq += 1;
        self.under_way.push_back((self.seq, renewal));
        if self.under_way.len() > MAX_UNDER_WAY {
            self.under_way.pop_front();
        }
        (self.seq, next)
    }

    /// The renewal with that number, if it is still known.
    pub(crate) fn renewal(&self, term: Term, seq: u64) -> Option<Renewal> {
        self.under_way.iter().find(|(s, sent)| *s == seq && sent.term == term).map(|(_, sent)| *sent)
    }

    /// Whether that renewal was sent since this process last stood still.
    pub(crate) fn is_fresh(&self, renewal: &Renewal) -> bool {
        self.fresh_from.is_none_or(|from| renewal.sent >= from)
    }

    /// The process stood still until `since`. Only renewals sent after that allow writes. The time in which a majority
    /// has to answer runs from the first such standstill; a second one does not extend it. Returns whether to ask the
    /// voters at once.
    pub(crate) fn doubt_since(&mut self, since: Instant) -> bool {
        self.doubt.get_or_insert(since);
        let is_news = self.fresh_from.is_none_or(|from| from < since);
        self.fresh_from = self.fresh_from.max(Some(since));
        is_news
    }
}
