//! The payload room against a real API server with a controller manager: what its own tests, which have no cluster,
//! cannot show. One control plane for all of it, because starting one takes longer than all the rest.

#![allow(clippy::unwrap_used, reason = "a test; clippy exempts only its test functions")]

mod basics;
mod bench;
mod data;
mod edits;
mod exports;
mod fitness;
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

#[test]
fn payloads_on_a_real_control_plane() {
    clusters::isolate::test("payloads_on_a_real_control_plane", || async {
        let scratch = clusters::scratch::Scratch::create()?;
        let harness = clusters::harness::Harness::open(scratch.path(), clusters::network::Mode::Namespaces)?;
        let options = clusters::cluster::Options::new("payload", std::net::Ipv4Addr::new(172, 18, 100, 150));
        let cluster = harness.start(options).await?;
        let client = cluster.client().await?;
        // `CASES=data::,edits::` picks those whose path contains one of these.
        let picked = std::env::var("CASES").unwrap_or_default();
        let mut ran = 0;
        macro_rules! case {
            ($case:path) => {
                if picked.split(',').any(|part| stringify!($case).contains(part)) {
                    eprintln!("case {}", stringify!($case));
                    Box::pin($case(&client)).await;
                    ran += 1;
                }
            };
        }
        case!(basics::update_prune_drift_conflict_and_resume);
        case!(basics::what_others_made_is_left_alone);
        case!(outside::each_multicluster_minds_its_own);
        case!(tenants::force_leaves_the_objects_of_a_live_multicluster_alone);
        case!(tenants::force_leaves_restored_and_remote_objects_to_their_owner);
        case!(tenants::a_second_application_cannot_replace_the_first);
        case!(basics::workloads_are_gone_with_their_last_pod);
        case!(basics::a_hundred_objects_and_a_stuck_one);
        case!(basics::definitions_namespaces_and_what_lives_in_them);
        case!(data::claims_stay_and_are_taken_up_again);
        case!(data::what_is_marked_stays_and_what_says_so_goes);
        case!(data::claims_outlive_their_set_and_their_namespace);
        case!(operators::an_operator_outlives_its_resource);
        case!(operators::an_operator_outlives_its_resource_of_a_kind_that_was_there_before);
        case!(operators::a_young_kind_is_deleted_at_once);
        case!(operators::a_planned_stop_ends_labelled_pods_and_those_that_outlive_their_resource);
        case!(volumes::pvcs_at_any_depth_survive_both_stops_and_find_their_owner_again);
        case!(volumes::pvcs_below_unreadable_cluster_scoped_and_owning_parents_are_protected);
        case!(volumes::a_volume_whose_pvc_is_deleted_is_bound_again);
        case!(volumes::accepting_the_loss_still_protects_a_volume_whose_operator_is_gone);
        case!(volumes::an_operator_that_replaces_the_owners_holds_the_stop_until_the_volume_is_retained);
        case!(volumes::a_loss_that_cannot_be_prevented_is_an_obstacle);
        case!(kept::keys_that_others_wrote_are_kept);
        case!(kept::an_assigned_address_is_kept_unless_it_would_draw_traffic);
        case!(kept::configuration_is_pruned_after_its_last_pod);
        case!(kept::a_carried_size_outlives_its_autoscaler);
        case!(kept::a_rollout_restart_survives_adoption_and_force);
        case!(edits::a_field_that_cannot_change_has_a_way_out);
        case!(edits::what_leaves_an_adopted_object_goes);
        case!(edits::one_refused_object_holds_up_nothing);
        case!(exports::an_export_runs_elsewhere);
        case!(exports::an_upgrade_keeps_what_was_applied_from_an_export);
        case!(others::a_job_runs_once);
        case!(others::fields_of_others_are_theirs);
        case!(others::what_comes_along_is_no_reason_to_refuse);
        case!(webhooks::a_slow_webhook_is_waited_for_and_a_dead_one_holds_up_nothing);
        case!(fitness::what_would_not_run_is_known_before);
        case!(fitness::missing_secrets_are_named_with_their_severity);
        case!(fitness::a_pvc_needs_the_volume_that_it_names);
        case!(fitness::a_reference_that_may_not_be_read_is_a_warning);
        case!(fitness::what_could_not_be_stopped_is_known_before);
        case!(stop_trial::covers_every_workload_and_no_foreign_pod);
        case!(fitness::images_are_pulled_beforehand);
        case!(fitness::images_are_pulled_with_the_workloads_account_and_placement);
        case!(kills::nothing_is_orphaned_by_a_kill_at_any_moment);
        case!(serving::custom_resources_are_judged_by_their_dependents);
        case!(preflight::counts_default_requests_foreign_pods_and_retained_volumes);
        case!(preflight::warns_if_the_standby_payloads_fit_one_by_one_but_not_together);
        assert!(ran > 0, "CASES={picked} matches nothing");
        drop(cluster);
        harness.remove("payload").await
    });
}
