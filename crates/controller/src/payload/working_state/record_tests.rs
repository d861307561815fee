use super::*;

const NOW: u64 = 1_800_000_000;
const NOW_MS: u64 = NOW * 1000;
const WEB: u64 = 1;
const PLAIN: u64 = 2;
const NIGHTLY: u64 = 3;

fn cron_job(created: u64, last_schedule: Option<u64>) -> CronJobState {
    let [group, kind, namespace, name] = ["batch", "CronJob", "default", "nightly"].map(String::from);
    CronJobState {
        id: ObjectId { group, kind, namespace, name },
        resource_version: "1".into(),
        created,
        last_schedule,
    }
}

fn member() -> Record {
    let mut outline = Outline::default();
    outline.scalable = [(WEB, None), (PLAIN, Some(2))].into();
    outline.cron_jobs = [(NIGHTLY, cron_job(0, None).id)].into();
    Record { outline: Some(Arc::new(outline)), ..Record::default() }
}

/// The state of a leader of term 5 with 12 replicas, whose CronJob last ran then.
fn leaders_state(last_run: u64) -> Arc<WorkingState> {
    let mut leader = member();
    leader.lead(Term(5), NOW_MS);
    leader.observe_replicas([(WEB, 12), (PLAIN, 2)].into_iter(), NOW_MS);
    leader.observe_cron_job(NIGHTLY, &cron_job(0, Some(last_run)), NOW_MS);
    leader.state.unwrap()
}

/// The time that a member would write into the status of this CronJob.
fn restored(record: &mut Record, live: &CronJobState, now_ms: u64) -> Option<u64> {
    record.observe_cron_job(NIGHTLY, live, now_ms);
    record.cron_jobs.insert(NIGHTLY, live.clone());
    record.missing_runs(now_ms).pop().map(|(_, time)| time)
}

#[test]
fn a_successor_passes_the_state_on_even_if_it_creates_nothing() {
    let (mut second, mut third) = (member(), member());
    second.receive(&leaders_state(NOW - 600), true, NOW_MS);
    second.lead(Term(6), NOW_MS);
    third.last_other_lead = Term(6);
    third.receive(&second.state.unwrap(), false, NOW_MS);
    third.receive(&leaders_state(NOW - 9000), false, NOW_MS);
    third.lead(Term(7), NOW_MS);
    assert_eq!(third.state.as_ref().unwrap().replicas, [(WEB, 12)].into());
    assert_eq!(restored(&mut third, &cron_job(NOW, None), NOW_MS), Some(NOW - 600));
    assert_eq!(restored(&mut third, &cron_job(NOW, Some(NOW - 600)), NOW_MS), None, "written");
    assert_eq!(restored(&mut third, &cron_job(NOW, Some(NOW + 60)), NOW_MS), None, "it has run here since");
}

#[test]
fn a_state_that_may_lack_a_run_keeps_only_its_sizes() {
    for (last_other_lead, now_ms) in [(Term(6), NOW_MS), (Term(5), NOW_MS + 2 * MAX_AGE_MS)] {
        let mut record = Record { last_other_lead, ..member() };
        record.receive(&leaders_state(NOW - 600), true, NOW_MS);
        record.lead(Term(7), now_ms);
        record.receive(&leaders_state(NOW - 600), false, now_ms);
        assert_eq!(record.state.as_ref().unwrap().replicas, [(WEB, 12)].into());
        assert_eq!(restored(&mut record, &cron_job(NOW, None), now_ms), None);
    }
}

#[test]
fn a_run_slightly_ahead_of_this_clock_is_not_repeated_and_one_far_ahead_is_ignored() {
    for (last_run, expected) in [(NOW + 20, Some(NOW + 20)), (u64::MAX, None)] {
        let mut record = member();
        record.receive(&leaders_state(last_run), true, NOW_MS);
        record.lead(Term(6), NOW_MS);
        assert_eq!(restored(&mut record, &cron_job(NOW, None), NOW_MS), expected);
    }
}

#[test]
fn a_restarted_leader_gets_its_state_back_and_an_echo_changes_nothing() {
    let mut leader = member();
    leader.lead(Term(5), NOW_MS);
    leader.refresh(NOW_MS);
    assert_eq!(leader.state, None);
    leader.receive(&leaders_state(NOW - 600), false, NOW_MS);
    assert_eq!(restored(&mut leader, &cron_job(NOW, None), NOW_MS), Some(NOW - 600));
    leader.observe_replicas([(WEB, 4)].into_iter(), NOW_MS);
    let before = leader.clone();
    leader.receive(&leaders_state(NOW - 600), false, NOW_MS);
    assert_eq!(leader, before);
}

#[test]
fn objects_that_leave_the_payload_are_forgotten() {
    let mut leader = member();
    leader.receive(&leaders_state(NOW - 600), true, NOW_MS);
    leader.lead(Term(6), NOW_MS);
    leader.set_outline(None, NOW_MS);
    assert_eq!(leader.state.as_ref().unwrap().last_runs.len(), 1, "an invalid edit removes nothing");
    leader.set_outline(Some(Arc::default()), NOW_MS);
    let state = leader.state.unwrap();
    assert!(state.replicas.is_empty() && state.last_runs.is_empty());
}

#[test]
fn the_leader_replaces_a_state_with_an_absurd_term() {
    let mut absurd = WorkingState::default();
    (absurd.term, absurd.written_at_ms) = (Term(u64::MAX), u64::MAX);
    let mut record = member();
    record.receive(&Arc::new(absurd), false, NOW_MS);
    record.receive(&leaders_state(NOW), true, NOW_MS);
    assert_eq!(record.state, Some(leaders_state(NOW)));
}
