//! When a drained member is a candidate.

use flagship_types::{Health, Pause, Term};

use super::*;
use crate::fixtures::{peer, settings, snapshot};

const FIT: Health =
    Health { api: true, payload_valid: true, payload_ready: false, gates: true, failed: false };
const PROMOTE_TIMEOUT: u64 = 600;

fn drained(term: Option<i64>) -> Draining {
    Draining { mark: Some(Drain::new("", term)), ..Draining::default() }
}

fn standby(name: &str) -> MemberSnapshot {
    MemberSnapshot { health: FIT, ..peer(name, State::Alive) }
}

fn leader(name: &str, payload_ready: bool) -> MemberSnapshot {
    MemberSnapshot { role: Some(Role::Leader), health: Health { payload_ready, ..FIT }, ..standby(name) }
}

fn beside(others: &[MemberSnapshot]) -> Snapshot {
    Snapshot { role: Role::Standby, leader: None, members: others.to_vec(), ..snapshot() }
}

fn leading(serves: bool, others: &[MemberSnapshot]) -> Snapshot {
    Snapshot { members: [&[leader("newyork", serves)], others].concat(), ..snapshot() }
}

/// Whether the member is a candidate after the fleet has looked like this for so many seconds.
async fn is_candidate(drain: &mut Draining, snapshot: &Snapshot, seconds: u64) -> bool {
    for second in 0..=seconds {
        tokio::time::advance(Duration::from_secs(second.min(1))).await;
        drain.update(snapshot, Some(Duration::from_secs(PROMOTE_TIMEOUT)), false);
    }
    drain.node_spec(&settings()).election.candidate
}

async fn following_sheffield() -> Draining {
    let mut drain = drained(None);
    assert!(!is_candidate(&mut drain, &beside(&[leader("sheffield", true)]), 0).await);
    drain
}

#[tokio::test(start_paused = true)]
async fn a_standby_withdraws_from_its_start_until_it_is_undrained() {
    let mut drain = drained(None);
    assert!(!is_candidate(&mut drain, &Snapshot { role: Role::Joining, ..beside(&[]) }, 0).await);
    let unheard = MemberSnapshot { role: None, candidate: false, ..peer("sheffield", State::Suspect) };
    assert!(!is_candidate(&mut drain, &beside(&[unheard]), 2).await);
    let led = beside(&[leader("sheffield", true)]);
    assert!(!is_candidate(&mut drain, &led, 3600).await);
    let restarting = MemberSnapshot { state: State::Away, ..leader("sheffield", true) };
    assert!(!is_candidate(&mut drain, &beside(&[restarting]), 30).await);
    drain.mark = None;
    assert!(is_candidate(&mut drain, &led, 0).await);
}

#[tokio::test(start_paused = true)]
async fn the_last_member_that_can_lead_is_a_candidate_immediately() {
    let lost = MemberSnapshot { state: State::Down, ..leader("sheffield", true) };
    let unable = MemberSnapshot { health: Health { payload_valid: false, ..FIT }, ..standby("paris") };
    let also_drained = MemberSnapshot { candidate: false, ..standby("paris") };
    for rest in [vec![], vec![unable], vec![also_drained]] {
        let mut drain = following_sheffield().await;
        assert!(is_candidate(&mut drain, &beside(&[vec![lost.clone()], rest].concat()), 0).await);
        // The other drained member has become a candidate too.
        assert!(is_candidate(&mut drain, &beside(&[standby("paris")]), 5).await);
        assert!(!is_candidate(&mut drain, &beside(&[leader("paris", false)]), 0).await);
    }
}

#[tokio::test(start_paused = true)]
async fn another_candidate_goes_first_but_not_for_ever() {
    let vacant = beside(&[standby("paris")]);
    let mut drain = following_sheffield().await;
    assert!(!is_candidate(&mut drain, &vacant, 14).await);
    assert!(is_candidate(&mut drain, &vacant, 1).await);
    let (mut drain, quorum) = (following_sheffield().await, Snapshot { quorum: true, ..vacant.clone() });
    assert!(!is_candidate(&mut drain, &quorum, 24).await);
    assert!(is_candidate(&mut drain, &quorum, 1).await);
    let mut paused = vacant;
    paused.config.pause = Some(Pause { since_ms: 1, reason: "work".into() });
    assert!(is_candidate(&mut following_sheffield().await, &paused, 0).await);
}

#[tokio::test(start_paused = true)]
async fn a_successor_that_does_not_serve_can_return_the_lead() {
    let mut drain = drained(Some(7));
    assert!(is_candidate(&mut drain, &leading(true, &[standby("sheffield")]), 0).await);
    assert!(!is_candidate(&mut drain, &beside(&[leader("sheffield", false)]), 14).await);
    assert!(!is_candidate(&mut drain, &beside(&[leader("sheffield", false), standby("paris")]), 60).await);
    assert!(is_candidate(&mut drain, &beside(&[leader("sheffield", false)]), 0).await);
    let stopping = MemberSnapshot { role: Some(Role::Stopping), ..standby("sheffield") };
    assert!(is_candidate(&mut drain, &beside(&[stopping]), 5).await);
    assert!(is_candidate(&mut drain, &beside(&[standby("sheffield")]), 0).await);
    // It does not try sheffield again by itself.
    drain.update(&Snapshot { term: Term(9), ..leading(true, &[standby("sheffield")]) }, None, true);
    assert!(!drain.withdrawn);
}

#[tokio::test(start_paused = true)]
async fn only_downtime_that_would_move_the_lead_makes_it_a_candidate() {
    let (up, down) = (beside(&[leader("sheffield", true)]), beside(&[leader("sheffield", false)]));
    assert!(!is_candidate(&mut drained(None), &down, 60).await, "its own restart is no new lead");
    let mut drain = following_sheffield().await;
    for _ in 0..2 {
        assert!(!is_candidate(&mut drain, &up, 60).await);
        assert!(!is_candidate(&mut drain, &down, PROMOTE_TIMEOUT - 10).await);
    }
    assert!(!is_candidate(&mut drain, &up, 5).await);
    assert!(is_candidate(&mut drain, &down, 10).await, "a crash loop adds up");
}

#[tokio::test(start_paused = true)]
async fn a_leader_hands_over_only_a_later_lead_that_serves() {
    let fit = [standby("sheffield")];
    assert!(is_candidate(&mut drained(Some(7)), &leading(true, &fit), 3600).await);
    assert!(is_candidate(&mut drained(Some(7)), &Snapshot { role: Role::Joining, ..snapshot() }, 0).await);
    for term in [None, Some(6)] {
        let mut drain = drained(term);
        assert!(is_candidate(&mut drain, &leading(true, &[]), 0).await);
        assert!(is_candidate(&mut drain, &leading(false, &fit), 0).await);
        assert!(!is_candidate(&mut drain, &leading(true, &fit), 0).await);
    }
}
