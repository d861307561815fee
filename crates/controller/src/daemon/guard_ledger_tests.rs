use super::*;

const PERMIT: Duration = Duration::from_secs(17);

fn at(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(1000 + seconds)
}

fn pod() -> GuardedPod {
    GuardedPod {
        uid: "u".into(),
        node: Some("n".into()),
        is_covered: true,
        is_reported: true,
        is_running: true,
        ..Default::default()
    }
}

fn request(ledger: &mut Ledger, second: u64) -> Option<Duration> {
    let lease = PodLease { until: at(second) + PERMIT, notice: Duration::ZERO, is_exclusive: true };
    ledger.request("u", at(second), || Some(lease)).map(|answer| answer.valid_for)
}

/// Has given this pod its last permit at second 0.
fn permitted(pod: GuardedPod) -> Ledger {
    let mut ledger = Ledger::new(false);
    ledger.observe(pod, false, at(0));
    assert_eq!(request(&mut ledger, 0), Some(PERMIT));
    ledger
}

/// The first removal from this second on.
fn first_removal(ledger: &mut Ledger, watching: u64) -> Option<(u64, Removal)> {
    (watching..600).find_map(|second| {
        ledger.expire(at(second));
        ledger.removals(PERMIT, at(watching), at(second)).first().map(|(_, removal)| (second, *removal))
    })
}

#[test]
fn only_known_pods_get_permits_and_only_under_a_lease() {
    assert_eq!(request(&mut Ledger::new(false), 0), None);
    assert_eq!(permitted(pod()).request("u", at(1), || None), None);
    let changes: [fn(&mut Ledger); 4] = [
        |ledger| ledger.observe(pod(), true, at(1)),
        |ledger| ledger.observe(GuardedPod { is_revoked: true, ..pod() }, false, at(1)),
        |ledger| ledger.listed("", &BTreeSet::new()),
        |ledger| ledger.is_closed = true,
    ];
    for change in changes {
        let mut ledger = permitted(pod());
        change(&mut ledger);
        assert_eq!(request(&mut ledger, 2), None);
    }
}

#[test]
fn a_silent_pod_is_revoked_and_deleted_only_after_its_last_permit() {
    let mut ledger = permitted(pod());
    assert_eq!(first_removal(&mut ledger, 0), Some((20, Removal::Revoke)));
    // It returns while the revocation is being written.
    request(&mut ledger, 21);
    ledger.observe(GuardedPod { is_revoked: true, ..pod() }, false, at(21));
    assert_eq!(first_removal(&mut ledger, 21), Some((41, Removal::Delete)));
    assert_eq!(ledger.lost_nodes(), ["n"]);

    ledger.observe(pod(), true, at(41));
    ledger.observe(
        GuardedPod { uid: "v".into(), avoids: vec!["n".into()], ..Default::default() },
        false,
        at(42),
    );
    assert_eq!(first_removal(&mut ledger, 42), Some((101, Removal::Reschedule)));
}

#[test]
fn ordinary_silence_removes_nothing() {
    for (what, pod) in [
        ("pulling or backing off", GuardedPod { is_running: false, ..pod() }),
        ("a Job whose kubelet restarts", GuardedPod { may_complete: true, ..pod() }),
        ("an unguarded sidecar may run", GuardedPod { is_covered: false, ..pod() }),
        ("an exempt sidecar drains", GuardedPod { is_running: false, terminating: Some(3600), ..pod() }),
    ] {
        assert_eq!(first_removal(&mut permitted(pod), 0), None, "{what}");
    }
    assert_eq!(
        first_removal(&mut permitted(pod()), 100),
        Some((120, Removal::Revoke)),
        "after an API outage"
    );
    let mut restarted = permitted(pod());
    restarted.observe(GuardedPod { report: 1, ..pod() }, false, at(18));
    assert_eq!(first_removal(&mut restarted, 18), Some((63, Removal::Revoke)), "its guard may be waiting");
}

#[test]
fn the_permits_of_an_earlier_process_are_waited_out() {
    let mut ledger = Ledger::new(true);
    ledger.observe(pod(), false, at(0));
    assert_eq!(first_removal(&mut ledger, 0), None);
    ledger.exclusive(PERMIT, at(100));
    assert_eq!(first_removal(&mut ledger, 0), Some((120, Removal::Revoke)));
}

#[test]
fn a_forced_deletion_proves_nothing() {
    let mut ledger = permitted(pod());
    ledger.observe(pod(), true, at(1));
    ledger.expire(at(19));
    assert!(ledger.still_permitted(at(19)).is_some() && ledger.still_permitted(at(20)).is_none());
    ledger.observe(GuardedPod { has_ended: true, ..pod() }, true, at(2));
    assert_eq!(ledger.still_permitted(at(2)), None);
}

#[test]
fn a_pod_that_fails_to_terminate_loses_its_permits_but_not_its_node() {
    let stuck = GuardedPod { terminating: Some(30), ..pod() };
    let mut ledger = permitted(stuck.clone());
    ledger.is_stopping = true;
    assert_eq!((request(&mut ledger, 44), request(&mut ledger, 45)), (Some(PERMIT), None));
    ledger.observe(GuardedPod { is_revoked: true, ..stuck }, false, at(45));
    assert_eq!(first_removal(&mut ledger, 0), Some((64, Removal::Delete)));
    assert_eq!(ledger.lost_nodes(), [""; 0]);
    ledger.observe(GuardedPod { is_revoked: true, terminating: Some(0), ..pod() }, false, at(65));
    assert_eq!(first_removal(&mut ledger, 65), None, "it waits for a finalizer");
}

#[test]
fn an_evicted_pod_waits_for_a_kubelet_that_is_late() {
    let evicted = GuardedPod { terminating: Some(5), ..pod() };
    assert_eq!(request(&mut permitted(evicted.clone()), 100), Some(PERMIT));
    let mut ledger = permitted(GuardedPod { is_running: false, ..evicted });
    assert_eq!(first_removal(&mut ledger, 0), Some((140, Removal::Revoke)));
    ledger.is_stopping = true;
    assert_eq!(first_removal(&mut ledger, 0), Some((20, Removal::Revoke)));
}
