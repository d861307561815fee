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
async fn in_a_burst(queue: &Queue, requests: usize, measured: impl Future<Output = Duration>) -> Duration {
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
async fn a_lost_peer_slows_the_reports_of_many_fleets_for_a_while_and_nothing_else() {
    let (second, queue) = (Duration::from_secs(1), Queue::default());
    queue.note_lost_peer();
    for urgency in [Urgency::Status, Urgency::Trial, Urgency::Report] {
        assert_eq!(work(&queue, "a", 0, urgency, 8, FAST).await, FAST, "{urgency:?}");
    }
    // 40 while the peer may reconnect, and the others at the usual pace.
    let took = work(&queue, "a", 0, Urgency::Report, 140, FAST).await;
    assert!(took > second * 14 && took < second * 16, "{took:?}");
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
