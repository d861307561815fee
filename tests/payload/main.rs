//! The payload room against a real API server with a controller manager: what its own tests, which have no cluster,
//! cannot show. Cases share a control plane, because starting one takes longer than most of them; three groups run side by
//! side.

#![allow(clippy::unwrap_used, reason = "a test; clippy exempts only its test functions")]

mod basics;
mod bench;
mod data;
mod edits;
mod exports;
mod fitness;
mod guard;
mod kept;
mod kills;
mod operators;
mod others;
mod outside;
mod preflight;
mod serving;
mod stop_trial;
mod tenants;
mod volumes;
mod webhooks;

use std::pin::Pin;

type Case = (&'static str, fn(&kube::Client) -> Pin<Box<dyn Future<Output = ()> + '_>>);

macro_rules! cases {
    ($($case:path,)*) => { &[$((stringify!($case), |client| Box::pin($case(client))),)*] };
}

const APPLYING: &[Case] = cases![
    basics::update_prune_drift_conflict_and_resume,
    basics::what_others_made_is_left_alone,
    outside::each_multicluster_minds_its_own,
    tenants::force_leaves_the_objects_of_a_live_multicluster_alone,
    tenants::force_leaves_restored_and_remote_objects_to_their_owner,
    tenants::a_second_application_cannot_replace_the_first,
    basics::workloads_are_gone_with_their_last_pod,
    basics::a_hundred_objects_and_a_stuck_one,
    basics::definitions_namespaces_and_what_lives_in_them,
    edits::a_field_that_cannot_change_has_a_way_out,
    edits::what_leaves_an_adopted_object_goes,
    edits::one_refused_object_holds_up_nothing,
    exports::an_export_runs_elsewhere,
    exports::an_upgrade_keeps_what_was_applied_from_an_export,
    others::a_job_runs_once,
    others::fields_of_others_are_theirs,
    others::what_comes_along_is_no_reason_to_refuse,
    guard::is_added_counted_and_removed,
    guard::a_trial_fails_if_admission_breaks_the_guard,
    guard::a_trial_needs_the_payloads_own_policies_in_place,
    guard::jobs_keep_the_guard_that_they_have,
    guard::the_policy_guards_an_operators_pod_like_a_template,
];

const DELETING: &[Case] = cases![
    data::claims_stay_and_are_taken_up_again,
    data::what_is_marked_stays_and_what_says_so_goes,
    data::claims_outlive_their_set_and_their_namespace,
    operators::an_operator_outlives_its_resource,
    operators::an_operator_outlives_its_resource_of_a_kind_that_was_there_before,
    operators::a_young_kind_is_deleted_at_once,
    operators::a_planned_stop_ends_labelled_pods_and_those_that_outlive_their_resource,
    volumes::pvcs_at_any_depth_survive_both_stops_and_find_their_owner_again,
    volumes::pvcs_below_unreadable_cluster_scoped_and_owning_parents_are_protected,
    volumes::a_volume_whose_pvc_is_deleted_is_bound_again,
    volumes::accepting_the_loss_still_protects_a_volume_whose_operator_is_gone,
    volumes::an_operator_that_replaces_the_owners_holds_the_stop_until_the_volume_is_retained,
    volumes::a_loss_that_cannot_be_prevented_is_an_obstacle,
    kept::keys_that_others_wrote_are_kept,
    kept::an_assigned_address_is_kept_unless_it_would_draw_traffic,
    kept::configuration_is_pruned_after_its_last_pod,
    kept::a_carried_size_outlives_its_autoscaler,
    kept::a_rollout_restart_survives_adoption_and_force,
    kills::nothing_is_orphaned_by_a_kill_at_any_moment,
];

const CHECKING: &[Case] = cases![
    webhooks::a_slow_webhook_is_waited_for_and_a_dead_one_holds_up_nothing,
    fitness::what_would_not_run_is_known_before,
    fitness::missing_secrets_are_named_with_their_severity,
    fitness::a_pvc_needs_the_volume_that_it_names,
    fitness::a_reference_that_may_not_be_read_is_a_warning,
    fitness::what_could_not_be_stopped_is_known_before,
    stop_trial::covers_every_workload_and_no_foreign_pod,
    fitness::images_are_pulled_beforehand,
    fitness::images_are_pulled_with_the_workloads_account_and_placement,
    serving::custom_resources_are_judged_by_their_dependents,
    preflight::counts_default_requests_foreign_pods_and_retained_volumes,
    preflight::warns_if_the_standby_payloads_fit_one_by_one_but_not_together,
];

#[test]
fn applying() {
    run("applying", APPLYING);
}

#[test]
fn deleting() {
    run("deleting", DELETING);
}

#[test]
fn checking() {
    run("checking", CHECKING);
}

fn run(name: &str, cases: &[Case]) {
    // `CASES=data::,edits::` picks those whose path contains one of these.
    let picked = std::env::var("CASES").unwrap_or_default();
    let is_picked = |(path, _): &&Case| picked.split(',').any(|part| path.contains(part));
    let mut all = [APPLYING, DELETING, CHECKING].into_iter().flatten();
    assert!(all.any(|case| is_picked(&case)), "CASES={picked} matches nothing");
    let cases: Vec<_> = cases.iter().filter(is_picked).collect();
    if cases.is_empty() {
        return eprintln!("CASES={picked} picks only from the other groups");
    }
    clusters::isolate::test(name, || async {
        let scratch = clusters::scratch::Scratch::create()?;
        let harness = clusters::harness::Harness::open(scratch.path(), clusters::network::Mode::Namespaces)?;
        let options = clusters::cluster::Options::new("payload", std::net::Ipv4Addr::new(172, 18, 100, 150));
        let cluster = harness.start(options).await?;
        // As in the daemon, calls have their own timeout: that of the socket also hits a pooled connection as it is reused.
        let client = cluster.client_without_timeout().await?;
        for (path, case) in cases {
            eprintln!("case {path}");
            case(&client).await;
        }
        drop(cluster);
        harness.remove("payload").await
    });
}
