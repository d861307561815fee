//! The daemon's one queue for requests to its API server. It keeps a burst, such as a hundred failovers at once, from
//! starving what is more urgent. Lease requests never wait here.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// How often a request that waits looks for seats that have expired.
const RECHECK: Duration = Duration::from_millis(125);
/// After this time, status writes and trials compete as equals with applies, so a long burst cannot starve them.
const PROMOTED_AFTER: Duration = Duration::from_secs(5);
/// Reports start at most this often, and more seldom while something more urgent waits or peers reconnect. A lost link makes
/// every fleet write at once, and a status costs the API server more than most objects of a payload.
const REPORT_EVERY: Duration = Duration::from_millis(50);
const REPORT_EVERY_IN_BURST: Duration = Duration::from_millis(250);
/// How long after a peer fell silent its links may be coming back: the default lease. Their handshakes have a deadline, and
/// need the processors of the daemon and often of its node.
const RECONNECTS_FOR: Duration = Duration::from_secs(10);
/// How far reports may be ahead of their pace.
const REPORT_CREDIT: Duration = Duration::from_secs(2);
/// The API server's pace is the median time of this many reads, of those that were answered within [`READS_COUNT_FOR`].
const READS: usize = 15;
const READS_COUNT_FOR: Duration = Duration::from_secs(5);
/// With slower reads the API server counts as busy: more requests at once would only delay the Leases.
const BUSY: Duration = Duration::from_millis(50);
/// On a busy API server a write takes up to this many times as long as a read, without any webhook.
const WRITE_IN_READS: u32 = 10;
const MAX_PATIENCE: Duration = Duration::from_secs(3);

tokio::task_local! {
    static URGENCY: Urgency;
}

/// What a request is for, the least urgent first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Urgency {
    /// Periodic dry runs.
    Trial,
    /// Events, and changes of a status that only people read. These are paced.
    Report,
    /// Any other change of a status that need not be durable at once.
    Status,
    /// Starting and maintaining a payload.
    Apply,
    /// What a member must store before it answers its fleet.
    Vote,
    /// A planned stop.
    Stop,
    /// A stop with a deadline, after a lost lease.
    Halt,
}

impl Urgency {
    /// Gives this urgency to the requests that `work` makes through a [`Cluster`](crate::Cluster).
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        URGENCY.scope(self, Box::pin(work))
    }

    pub(crate) fn current() -> Option<Self> {
        URGENCY.try_with(|urgency| *urgency).ok()
    }

    /// Whether a request may start while this many seats are taken, and this many of them by votes. Some are always left for
    /// more urgent ones. Votes have their own: a member that cannot store one in time abstains.
    fn has_room(self, taken: usize, votes: usize, is_busy: bool) -> bool {
        match self {
            Self::Trial => taken < 18,
            Self::Report | Self::Status => taken < 20,
            Self::Apply => taken < 24,
            Self::Vote => votes < 16,
            Self::Stop => taken - votes < if is_busy { 25 } else { 32 },
            Self::Halt => taken - votes < if is_busy { 28 } else { 64 },
        }
    }

    /// After this time a request gives up its seat, unless the API server is slow for all. It then waits for a slow webhook,
    /// which must not hold up others.
    fn holds_for(self) -> Duration {
        Duration::from_millis(if matches!(self, Self::Halt | Self::Stop | Self::Trial) { 250 } else { 1000 })
    }
}

#[derive(Clone, Default)]
pub(crate) struct Queue(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    tickets: u64,
    called_at: Option<Instant>,
    /// When the reports so far would have started, one by one at their pace.
    reports_paid_at: Option<Instant>,
    peer_lost_at: Option<Instant>,
    waiting: BTreeMap<u64, Waiter>,
    /// By ticket: whose it is, what for, and since when.
    seated: BTreeMap<u64, (Arc<str>, Urgency, Instant)>,
    /// When the latest reads were answered, and how long they took. No admission webhook delays a read, so these tell a busy
    /// API server from a slow webhook.
    reads: VecDeque<(Instant, Duration)>,
}

struct Waiter {
    member: Arc<str>,
    priority: i32,
    urgency: Urgency,
    since: Instant,
    called: Arc<Notify>,
}

/// A place in the daemon's request queue. Hold it while the request is under way.
pub struct Seat {
    queue: Queue,
    ticket: u64,
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        state.waiting.remove(&self.ticket);
        state.seated.remove(&self.ticket);
        state.call_next();
    }
}

impl Queue {
    /// Waits for the turn of one request. Its length is bounded by the members, as each has a bounded number under way.
    pub(crate) async fn seat(&self, member: Arc<str>, priority: i32, urgency: Urgency) -> Seat {
        let called = Arc::new(Notify::new());
        let seat = {
            let mut state = self.lock();
            state.tickets += 1;
            let ticket = state.tickets;
            state.waiting.insert(
                ticket,
                Waiter { member, priority, urgency, since: Instant::now(), called: called.clone() },
            );
            state.call_next();
            Seat { queue: self.clone(), ticket }
        };
        while timeout(RECHECK, called.notified()).await.is_err() {
            let mut state = self.lock();
            // One of them looks for all.
            if state.called_at.is_none_or(|at| at.elapsed() >= RECHECK / 2) {
                state.call_next();
            }
        }
        seat
    }

    pub(crate) fn note_read(&self, took: Duration) {
        let reads = &mut self.lock().reads;
        reads.push_front((Instant::now(), took));
        reads.truncate(READS);
    }

    pub(crate) fn note_lost_peer(&self) {
        self.lock().peer_lost_at = Some(Instant::now());
    }

    /// How long a request may take now only because the API server is busy.
    pub(crate) fn patience(&self) -> Duration {
        self.lock().patience()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Zero unless the API server is busy. A few slow reads, as of one kind with a conversion webhook, do not count.
    fn patience(&self) -> Duration {
        let recent = self.reads.iter().filter(|(at, _)| at.elapsed() < READS_COUNT_FOR);
        let mut times: Vec<_> = recent.map(|(_, took)| *took).collect();
        times.sort_unstable_by_key(|took| Reverse(*took));
        let median = times.get(READS / 2).filter(|median| **median > BUSY);
        median.map_or(Duration::ZERO, |median| (*median * WRITE_IN_READS).min(MAX_PATIENCE))
    }

    /// Hands out free seats: by urgency, then by the fleet's priority, then to the member that has the fewest. Priority
    /// does not order stops and votes, since every fleet has the same deadline for those.
    fn call_next(&mut self) {
        let (now, patience) = (Instant::now(), self.patience());
        self.called_at = Some(now);
        self.seated.retain(|_, (_, urgency, since)| now - *since < urgency.holds_for().max(patience));
        loop {
            let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
            self.seated.values().for_each(|(member, ..)| *taken.entry(member).or_default() += 1);
            let votes = self.seated.values().filter(|(_, urgency, _)| *urgency == Urgency::Vote).count();
            let paid_at = self.reports_paid_at.map_or(now, |at| at.max(now));
            let is_paced =
                |waiter: &Waiter| waiter.urgency == Urgency::Report && paid_at >= now + REPORT_CREDIT;
            let ranks =
                self.waiting.iter().filter(|(_, waiter)| !is_paced(waiter)).filter_map(|(ticket, waiter)| {
                    let floor =
                        if now - waiter.since >= PROMOTED_AFTER { Urgency::Apply } else { Urgency::Trial };
                    let urgency = waiter.urgency.max(floor);
                    urgency.has_room(self.seated.len(), votes, !patience.is_zero()).then(|| {
                        let priority = if urgency > Urgency::Apply { 0 } else { waiter.priority };
                        (urgency, priority, Reverse(taken.get(&*waiter.member).copied()), Reverse(*ticket))
                    })
                });
            let next = ranks.max().and_then(|(.., Reverse(ticket))| self.waiting.remove_entry(&ticket));
            let Some((ticket, waiter)) = next else { return };
            if waiter.urgency == Urgency::Report {
                let is_burst = self.peer_lost_at.is_some_and(|at| now < at + RECONNECTS_FOR)
                    || self.waiting.values().any(|other| other.urgency > Urgency::Report);
                self.reports_paid_at =
                    Some(paid_at + if is_burst { REPORT_EVERY_IN_BURST } else { REPORT_EVERY });
            }
            self.seated.insert(ticket, (waiter.member, waiter.urgency, now));
            waiter.called.notify_one();
        }
    }
}

#[cfg(test)]
#[path = "queue_tests.rs"]
mod tests;
