//! Regression tests: in each of these runs, a benign disturbance once made Flagship delete serving pods.

mod common;

use common::show;

/// `drawn` guards against a change in how plans are drawn.
fn does_no_harm(plan: &str, seed: u64, seconds: u64, drawn: &str) {
    let (code, story) =
        show(&["--plan", plan, "--seed", &seed.to_string(), "--seconds", &seconds.to_string()]);
    assert_eq!(code, Some(0), "{story}");
    assert!(story.contains(drawn), "the seed no longer draws {drawn:?}:\n{story}");
}

#[test]
fn short_partitions() {
    does_no_harm("blip", 2, 90, "mode Quorum");
}

#[test]
fn a_stalled_api_connection() {
    does_no_harm("api-stall", 5, 110, "Stalled(Acting)");
}

#[test]
fn a_dead_node_under_the_acting_replica() {
    does_no_harm("dead-node", 3, 40, "NodeDead(Acting)");
}

#[test]
fn a_dead_node_under_a_stateful_set() {
    does_no_harm("dead-node", 1, 700, "NodeDead(Waiting)");
}

#[test]
fn a_stuck_rollout() {
    does_no_harm("bad-release", 1, 700, "Rollout at Leader");
}

#[test]
fn a_new_workload_that_never_starts() {
    does_no_harm("bad-workload", 1, 700, "Rollout at Leader");
}

#[test]
fn a_pvc_that_waits_for_its_cron_job() {
    does_no_harm("waiting-claim", 1, 700, "Rollout at Leader");
}

#[test]
fn guarded_pods_under_a_series_of_disturbances() {
    does_no_harm("guarded-benign", 1, 80, "flagship-guard-trial-");
}
