//! A daemon shuts down, or a MultiCluster is deleted, while the database moves (E57, E58).

mod operator;

use std::time::Duration;

use serde_json::json;

pub(super) use self::operator::Operator;
use super::Scenario;
use crate::api::delete;
use crate::net::ClusterId;
use crate::plan::{Fault, Payload, Which};
use crate::world::LIVELY;

/// The cluster with the second copy. In Quorum, cluster 2 leads first and cluster 1 only votes.
const STANDBY: ClusterId = 0;
/// Longer than any of these tests.
const FOREVER: u64 = 3600;

impl Scenario {
    /// The first leader has the primary. The payload's pods need `stop_seconds` to end.
    fn with_database(quorum: bool, durability: &str, stop_seconds: u64) -> Self {
        let payload =
            Payload { pods: 1, grace_seconds: 30, ends_in_ms: stop_seconds * 1000, ..Payload::default() };
        let mut fleet = Self::with_payload(payload, 0, 1, if quorum { 3 } else { 2 }, quorum, json!({}));
        let database = json!({"presetConfigMap": "preset", "name": "db", "durability": durability});
        for (cluster, peer) in [(fleet.leader, STANDBY), (STANDBY, fleet.leader)] {
            fleet.operators.push(Operator::install(&fleet.world, cluster, peer, peer == STANDBY));
            fleet.patch_at(cluster, &json!({"spec": {"database": database}}));
        }
        fleet.until(60, "the database can move", |it| {
            let status = it.status();
            let set = &status["configuration"]["inSync"];
            let mut members = status["members"].as_array().into_iter().flatten();
            set[if durability == "Asynchronous" { "primary" } else { "standby" }].is_object()
                && members.any(|one| one["name"] == it.world.sites[STANDBY].name && one["unfit"].is_null())
        });
        fleet.run(5);
        fleet
    }

    /// The standby is in sync, but may not lead.
    fn with_unfit_standby(durability: &str) -> Self {
        let mut fleet = Self::with_database(true, durability, 1);
        fleet.patch_at(STANDBY, &json!({"spec": {"candidate": false}}));
        fleet.run(2);
        fleet
    }

    fn primary(&self) -> Option<&Operator> {
        let mut primaries = self.operators.iter().filter(|one| one.takes_writes(&self.world));
        primaries.next().filter(|_| primaries.next().is_none())
    }

    fn await_move(&mut self) {
        self.until(60, "the standby is the primary, and runs the payload", |it| {
            it.primary().is_some_and(|one| one.cluster == STANDBY) && it.running() == [STANDBY]
        });
    }

    fn await_demotion(&mut self) {
        self.until(40, "the demotion begins", |it| it.operators[0].is_demoting());
    }

    fn delete_member(&mut self, cluster: ClusterId) {
        self.world.lively_until = self.world.now + LIVELY;
        let site = &self.world.sites[cluster];
        site.cluster.with(|server, _| delete(server, &site.member(), None, false));
    }

    fn await_removal(&mut self, clusters: &[ClusterId]) {
        self.until(90, "the MultiClusters are gone", |it| {
            clusters.iter().all(|cluster| it.world.sites[*cluster].object().is_null())
        });
        self.run(10);
    }

    fn without_second_replica(mut self) -> Self {
        self.inject(Fault::Ended(Which::Waiting), FOREVER);
        self.run(8);
        self
    }
}

#[test]
fn the_last_replica_hands_an_asynchronous_primary_over_however_slowly_the_payload_stops() {
    for stop_seconds in [1, 12, 29] {
        let mut fleet = Scenario::with_database(true, "Asynchronous", stop_seconds).without_second_replica();
        fleet.inject(Fault::Ended(Which::Acting), FOREVER);
        fleet.await_move();
    }
}

#[test]
fn a_shutdown_of_all_replicas_waits_for_an_asynchronous_demotion() {
    for quorum in [false, true] {
        let mut fleet = Scenario::with_database(quorum, "Asynchronous", 1);
        fleet.order_switchover(STANDBY);
        fleet.await_demotion();
        fleet.inject(Fault::Ended(Which::All), FOREVER);
        fleet.await_move();
    }
}

#[test]
fn a_shutdown_begins_no_demotion_that_it_cannot_finish() {
    let mut fleet = Scenario::with_database(false, "Asynchronous", 24);
    fleet.order_switchover(STANDBY);
    fleet.until(20, "the stop is stored", |it| !it.status()["stopping"].is_null());
    fleet.inject(Fault::Ended(Which::All), 45);
    fleet.run(44);
    fleet.check(fleet.primary().is_some_and(|one| one.cluster == fleet.leader), "the primary stays");
    fleet.await_move();
}

#[test]
fn a_shutdown_of_the_successor_waits_for_a_promotion_that_nobody_could_revoke() {
    let mut fleet = Scenario::with_database(false, "Asynchronous", 1);
    fleet.order_switchover(STANDBY);
    fleet.await_demotion();
    fleet.inject_at(STANDBY, Fault::Ended(Which::All), FOREVER);
    fleet
        .until(30, "the standby is the primary", |it| it.primary().is_some_and(|one| one.cluster == STANDBY));
}

#[test]
fn commits_do_not_wait_for_a_standby_that_is_deleted_just_as_the_deleted_leader_steps_down() {
    let deleted_leader = || {
        let mut fleet = Scenario::with_database(true, "Synchronous", 1);
        fleet.delete_member(fleet.leader);
        fleet
    };
    let mut reference = deleted_leader();
    reference.until(10, "the leader steps down", Scenario::is_stopping);
    let first = reference.world.now - Duration::from_millis(60);
    drop(reference);
    for turn in 0..9 {
        let mut fleet = deleted_leader();
        fleet.until(10, "it is time", |it| it.world.now >= first + Duration::from_millis(10 * turn));
        fleet.delete_member(STANDBY);
        fleet.await_removal(&[fleet.leader, STANDBY]);
        fleet.check(fleet.primary().is_some_and(|one| !one.waits(&fleet.world)), "one primary commits alone");
    }
}

#[test]
fn commits_do_not_wait_for_a_standby_that_is_deleted_just_before_the_deleted_leader_gives_up() {
    let mut fleet = Scenario::with_unfit_standby("Synchronous");
    fleet.delete_member(fleet.leader);
    fleet.run(29);
    fleet.delete_member(STANDBY);
    fleet.await_removal(&[fleet.leader, STANDBY]);
    fleet.check(fleet.primary().is_some_and(|one| !one.waits(&fleet.world)), "one primary commits alone");
}

#[test]
fn commits_keep_waiting_with_strict_and_for_a_remaining_member() {
    for (durability, deleted) in [("Strict", &[2, STANDBY][..]), ("Synchronous", &[2])] {
        let mut fleet = Scenario::with_unfit_standby(durability);
        deleted.iter().for_each(|cluster| fleet.delete_member(*cluster));
        fleet.await_removal(deleted);
        fleet.check(fleet.primary().is_some_and(|one| one.waits(&fleet.world)), "commits wait");
    }
}

#[test]
fn a_successor_that_is_deleted_during_the_demotion_is_promoted_first() {
    let mut fleet = Scenario::with_database(false, "Asynchronous", 1);
    fleet.order_switchover(STANDBY);
    fleet.await_demotion();
    fleet.delete_member(STANDBY);
    fleet.await_removal(&[STANDBY]);
    fleet.until(30, "there is a primary", |it| it.primary().is_some());
}
