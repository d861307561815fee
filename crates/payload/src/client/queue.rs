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
/// Reports start at most this often, and more seldom while something more urgent waits. A lost link makes
/// every fleet write at once, and a status costs the API server more than most objects of a payload.
const REPORT_EVERY: Duration = Duration::from_millis(50);
const REPORT_EVERY_IN_BURST: Duration = Duration::from_millis(250);
/// How far they may be ahead of that pace.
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
                let is_burst = self.waiting.values().any(|other| other.urgency > Urgency::Report);
                self.reports_paid_at =
                    Some(paid_at + if is_burst { REPORT_EVERY_IN_BURST } else { REPORT_EVERY });
            }
            self.seated.insert(ticket, (waiter.member, waiter.urgency, now));
            waiter.called.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const FAST: Duration = Duration::from_millis(20);

    /// Makes requests, 16 at a time. Returns how long all took.
    async fn work(
        queue: &Queue,
        member: &str,
        priority: i32,
        urgency: Urgency,
        requests: usize,
        each: Duration,
    ) -> Duration {
        let began = Instant::now();
        let request = async |_| {
            let _seat = queue.seat(member.into(), priority, urgency).await;
            assert!(queue.lock().seated.len() <= 64 + 16);
            sleep(each).await;
        };
        futures::stream::iter(0..requests).for_each_concurrent(16, request).await;
        began.elapsed()
    }

    /// How long `measured` takes that starts during the failover of a hundred members.
    async fn in_a_burst(
        queue: &Queue,
        requests: usize,
        measured: impl Future<Output = Duration>,
    ) -> Duration {
        let member =
            async |number: usize| work(queue, &number.to_string(), 0, Urgency::Apply, requests, FAST).await;
        tokio::select! {
            _ = join_all((0..100).map(member)) => panic!("it came last"),
            took = async { sleep(FAST * 5).await; measured.await } => took,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_payload_alone_never_waits() {
        for urgency in [Urgency::Trial, Urgency::Apply, Urgency::Stop] {
            assert_eq!(work(&Queue::default(), "a", 0, urgency, 160, FAST).await, FAST * 10);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stops_votes_and_important_fleets_pass_a_burst_of_applies() {
        for (priority, urgency, rounds) in
            [(0, Urgency::Halt, 1), (0, Urgency::Stop, 2), (0, Urgency::Vote, 1), (1, Urgency::Apply, 2)]
        {
            let queue = Queue::default();
            let took = in_a_burst(&queue, 20, work(&queue, "a", priority, urgency, 16, FAST)).await;
            assert!(took <= FAST * rounds, "{urgency:?}: {took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_stops_of_important_fleets_delay_no_other_stop_and_no_vote() {
        for urgency in [Urgency::Halt, Urgency::Vote] {
            let queue = Queue::default();
            let large = join_all(
                ["a", "b", "c", "d", "e"].map(|member| work(&queue, member, 9, Urgency::Halt, 5000, FAST)),
            );
            let small = async {
                sleep(FAST).await;
                work(&queue, "small", 0, urgency, 4, FAST).await
            };
            let took = tokio::select! { _ = large => panic!("it came last"), took = small => took };
            assert!(took <= FAST * 3, "{urgency:?}: {took:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_status_write_waits_for_applies_but_not_for_ever() {
        let queue = Queue::default();
        let took = in_a_burst(&queue, 200, work(&queue, "a", 0, Urgency::Status, 1, FAST)).await;
        assert!(took >= PROMOTED_AFTER && took <= PROMOTED_AFTER + FAST * 3, "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_reports_of_many_fleets_are_spread_out_and_those_of_a_few_are_not() {
        let (second, queue) = (Duration::from_secs(1), Queue::default());
        let reports = async |writes| work(&queue, "a", 0, Urgency::Report, writes, FAST).await;
        assert_eq!(reports(32).await, FAST * 2);
        sleep(REPORT_CREDIT).await;
        let (took, trial) = tokio::join!(reports(240), async {
            sleep(second).await;
            work(&queue, "b", 0, Urgency::Trial, 16, FAST).await
        });
        assert!(took > second * 9 && took < second * 11 && trial <= FAST * 2, "{took:?}, {trial:?}");
        sleep(REPORT_CREDIT).await;
        let took = in_a_burst(&queue, 400, reports(48)).await;
        assert!(took > PROMOTED_AFTER + second * 9, "{took:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn huge_payloads_and_slow_webhooks_hold_up_nobody_for_long() {
        for (each, limit) in [(FAST, FAST * 3), (Duration::from_secs(10), Duration::from_millis(1300))] {
            let queue = Queue::default();
            let large =
                join_all(["a", "b", "c"].map(|member| work(&queue, member, 0, Urgency::Apply, 5000, each)));
            let small = async {
                sleep(FAST).await;
                work(&queue, "small", 0, Urgency::Apply, 4, FAST).await
            };
            let took = tokio::select! { _ = large => panic!("it came last"), took = small => took };
            assert!(took <= limit, "{took:?}");
        }
    }

    /// The API server answers 100 requests a second, in turn. A Lease request waits behind all that are under way.
    #[tokio::test(start_paused = true)]
    async fn a_hundred_stops_leave_a_slow_api_server_time_for_the_leases() {
        let (queue, server) = (Queue::default(), tokio::sync::Mutex::new(()));
        let request = async || {
            let (began, _turn) = (Instant::now(), server.lock().await);
            sleep(Duration::from_millis(10)).await;
            began.elapsed()
        };
        let stop = async |member: usize| {
            let read = async |_| {
                let _seat = queue.seat(member.to_string().into(), 0, Urgency::Halt).await;
                queue.note_read(request().await);
            };
            futures::stream::iter(0..20).for_each_concurrent(4, read).await;
        };
        let mut slowest = Duration::ZERO;
        let renew = async {
            loop {
                sleep(Duration::from_millis(500)).await;
                slowest = slowest.max(request().await);
            }
        };
        tokio::select! { _ = join_all((0..100).map(stop)) => {}, () = renew => {} }
        assert!(!slowest.is_zero() && slowest < Duration::from_millis(500), "{slowest:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn only_many_recent_slow_reads_make_the_api_server_count_as_busy() {
        let queue = Queue::default();
        (0..READS / 2).for_each(|_| queue.note_read(Duration::from_secs(9)));
        assert_eq!(queue.patience(), Duration::ZERO);
        queue.note_read(Duration::from_millis(200));
        assert_eq!(queue.patience(), Duration::from_secs(2));
        sleep(READS_COUNT_FOR).await;
        assert_eq!(queue.patience(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_are_called_off_leave_nothing_behind() {
        let queue = Queue::default();
        in_a_burst(&queue, 20, async { Duration::ZERO }).await;
        let state = queue.lock();
        assert!(state.waiting.is_empty() && state.seated.is_empty());
    }
}
