//! The invariants hold with default settings, and those about outages fail with a harmful one.

mod common;

use common::show;
use serde_json::{Value, json};

/// Partitions a Quorum leader.
fn partition(lasts_ms: u64, spec: &Value) -> (Option<i32>, String) {
    let plan = json!({
        "name": "given", "clusters": 3, "replicas": 2, "quorum": true, "spec": spec,
        "payload": {"pods": 1, "grace_seconds": 30, "ends_in_ms": 500},
        "faults": [{"at_ms": 25_000, "lasts_ms": lasts_ms, "whose": "Leader", "fault": {"Cut": "Both"}}],
    });
    run("80", &plan)
}

fn run(seconds: &str, plan: &Value) -> (Option<i32>, String) {
    show(&["--seed", "1", "--seconds", seconds, "--given", &plan.to_string()])
}

fn assert_bites(lasts_ms: u64, harmful: &Value, invariants: &[&str]) {
    let (code, story) = partition(lasts_ms, &json!({}));
    assert_eq!(code, Some(0), "{story}");
    let (_, story) = partition(lasts_ms, harmful);
    for invariant in invariants {
        assert!(story.contains(&format!("VIOLATION {invariant}")), "{invariant} holds:\n{story}");
    }
}

#[test]
fn a_lease_that_ends_in_a_short_partition_violates_no_harm_and_keeps_lead() {
    assert_bites(5_000, &json!({"election": {"leaseDuration": "3s"}}), &["NoHarm", "KeepsLead"]);
}

#[test]
fn a_fleet_that_elects_nobody_violates_recovers() {
    assert_bites(15_000, &json!({"ready": false}), &["Recovers"]);
}

#[test]
fn a_stop_may_leave_a_config_map_that_cannot_be_deleted() {
    let refused = json!({"Refused": {"methods": ["DELETE"], "plurals": ["configmaps"], "is_gone": false}});
    let plan = json!({
        "name": "given", "clusters": 2, "replicas": 1, "quorum": true,
        "payload": {"pods": 1, "grace_seconds": 30, "ends_in_ms": 500},
        "faults": [
            {"at_ms": 20_000, "lasts_ms": 25_000, "whose": "Leader", "fault": refused},
            {"at_ms": 21_000, "lasts_ms": 1_000, "whose": "Leader", "fault": "Switchover"},
        ],
    });
    // Long enough for `ComesBack`.
    let (code, story) = run("110", &plan);
    assert_eq!(code, Some(0), "{story}");
    assert!(story.contains("ConfigMap default/settings is retained"), "{story}");
}

#[test]
fn the_next_replica_may_finish_a_handover() {
    let (code, story) = show(&["--seed", "1105", "--seconds", "40"]);
    assert_eq!(code, Some(0), "{story}");
    assert!(
        story.contains("a previous daemon process had started"),
        "the seed no longer shows this:\n{story}"
    );
}
