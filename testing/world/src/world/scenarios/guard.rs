//! Guarded pods (E140 to E147). Every step also asserts that processes of the payload run in one cluster at most.

use flagship_k8s_api::GUARD_KEY_SECRET;
use serde_json::{Value, json};

use super::Scenario;
use crate::api::{DAEMON_NAMESPACE, Key, Nodes, delete, is_payload_pod, merge_patch};
use crate::plan::{Fault, Payload, Ways, Which};

/// Longer than any scenario, in seconds.
const FOREVER: u64 = 1_000;

fn web() -> Payload {
    Payload { pods: 1, grace_seconds: 30, ends_in_ms: 500, guarded: true, ..Payload::default() }
}

fn ignores_sigterm() -> Payload {
    Payload { grace_seconds: 45, ends_in_ms: 600_000, ..web() }
}

fn guard(is_on: bool) -> Value {
    json!({"election": {"guard": is_on}})
}

impl Scenario {
    fn guarded(clusters: usize, payload: Payload) -> Self {
        let mut fleet = Self::with_payload(payload, 0, 1, clusters, true, json!({}));
        fleet.until_guarded();
        fleet
    }

    fn until_guarded(&mut self) {
        self.until(40, "all pods are guarded", |it| it.reason_of("Guarded") == "AllPodsGuarded");
        self.check(self.nodes(|nodes| nodes.guarded().count() == nodes.running()), "the condition is true");
    }

    fn until_unguarded(&mut self) {
        self.until(30, "status.guard and the condition are removed", |it| {
            it.check(it.nodes(|nodes| nodes.ready(it.world.now)) > 0, "the payload serves");
            it.site().object()["status"]["guard"].is_null() && it.reason_of("Guarded").is_null()
        });
        self.check(self.nodes(|nodes| nodes.guarded().count()) == 0, "no guarded process is left");
    }

    fn patch_elections(&self, election: &Value) {
        for site in &self.world.sites {
            let patch = |member: &mut Value| merge_patch(member, &json!({"spec": {"election": election}}));
            site.cluster.with(|server, _| server.change(&site.member(), "kubectl", "", patch));
        }
    }

    fn reason_of(&self, condition: &str) -> Value {
        self.with_server(|server, key| {
            let conditions = server.store.get(key)?["status"]["conditions"].as_array()?;
            Some(conditions.iter().find(|one| one["type"] == condition)?["reason"].clone())
        })
        .unwrap_or_default()
    }

    fn nodes<T>(&self, look: impl FnOnce(&Nodes) -> T) -> T {
        self.site().cluster.with(|_, nodes| look(nodes))
    }

    fn change_nodes(&self, change: impl FnOnce(&mut Nodes)) {
        self.site().cluster.with(|_, nodes| change(nodes));
    }

    /// A Deployment and a StatefulSet with one pod each, without the guard. Node 2 cannot pull the daemon's image.
    fn with_a_bad_node() -> Self {
        let fleet = Self::with_payload(Payload { stateful_set: true, ..web() }, 0, 1, 1, true, guard(false));
        fleet.change_nodes(|nodes| nodes.without_guard_image = [2].into());
        fleet
    }

    fn until_both_serve_unguarded(&mut self, seconds: u64) {
        self.until(seconds, "both pods serve without the guard, and the condition says so", |it| {
            it.nodes(|nodes| (nodes.ready(it.world.now), nodes.guarded().count())) == (2, 0)
                && it.reason_of("Guarded") == "TrialFailed"
        });
    }

    /// Runs for longer than a permit. No guard has ever stopped a process, and this many pods were ever created.
    fn ends_unharmed(&mut self, pods: usize) {
        self.stays_untouched(20);
        self.check(self.nodes(|nodes| nodes.stopped_by_guard.is_none()), "no guard stops a process");
        let created = self.with_server(|server, _| {
            server
                .store
                .history()
                .iter()
                .filter(|one| one.before.is_none() && is_payload_pod(&one.key))
                .count()
        });
        self.check(created == pods, &format!("{pods} pods were created, not {created}"));
    }

    fn standby_runs_within(&mut self, seconds: u64) {
        self.until(seconds, "a standby runs the payload", |it| {
            it.running().iter().any(|one| *one != it.leader)
        });
    }
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn pods_stop_without_a_daemon() {
    for fault in [Fault::Killed(Which::All), Fault::Stopped(Which::All)] {
        let mut fleet = Scenario::guarded(3, ignores_sigterm());
        fleet.inject(fault, FOREVER);
        fleet.standby_runs_within(25);
    }
}

#[test]
fn a_leader_without_an_api_server_serves_until_it_is_cut_off_and_is_then_replaced() {
    let mut fleet = Scenario::guarded(3, ignores_sigterm());
    fleet.inject(Fault::Down, FOREVER);
    fleet.stays_untouched(10);
    fleet.ends_unharmed(1);
    fleet.inject(Fault::Cut(Ways::Both), FOREVER);
    fleet.standby_runs_within(25);
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn the_pods_of_a_lost_node_are_replaced() {
    for fault in [Fault::NodeIsolated, Fault::NodeDead(Which::Acting)] {
        let mut fleet = Scenario::guarded(3, Payload { pods: 2, stateful_set: true, ..web() });
        let ready = |it: &Scenario| it.nodes(|nodes| nodes.ready(it.world.now));
        fleet.inject(fault, FOREVER);
        fleet.until(17, "the node's pods stop", |it| ready(it) == 2);
        fleet.until(28, "they are replaced", |it| ready(it) == 4);
    }
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_switchover_does_not_wait_for_a_lost_node() {
    for fault in [Fault::NodeLost, Fault::NodeIsolated] {
        let mut fleet = Scenario::guarded(3, ignores_sigterm());
        fleet.inject(fault, FOREVER);
        fleet.inject(Fault::Switchover, 1);
        fleet.standby_runs_within(30);
    }
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_switchover_ends_a_pod_whose_kubelet_is_down() {
    let mut fleet = Scenario::guarded(3, web());
    fleet.inject(Fault::KubeletDown, FOREVER);
    fleet.ends_unharmed(1);
    fleet.inject(Fault::Switchover, 1);
    fleet.standby_runs_within(90);
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_switchover_waits_for_no_permit_of_a_pod_whose_end_was_reported() {
    let mut fleet = Scenario::guarded(3, web());
    fleet.inject(Fault::Switchover, 1);
    fleet.standby_runs_within(6);
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_shortened_stop_grace_still_covers_the_longer_permits() {
    let mut fleet = Scenario::guarded(3, ignores_sigterm());
    for grace in ["120s", "10s"] {
        fleet.patch_elections(&json!({"stopGrace": grace}));
        fleet.stays_untouched(12);
    }
    fleet.inject(Fault::Killed(Which::All), FOREVER);
    // The pod still has a long permit.
    fleet.stays_untouched(40);
    fleet.standby_runs_within(110);
}

fn force_deletion_in_a_switchover() -> Scenario {
    let mut fleet = Scenario::guarded(3, ignores_sigterm());
    fleet.inject(Fault::Switchover, 1);
    fleet.until(10, "the pod terminates", |it| it.nodes(|nodes| nodes.ready(it.world.now)) == 0);
    fleet.inject(Fault::ForceDeleted, 1);
    fleet.run(3);
    fleet.check(fleet.running() == [fleet.leader], "the process outlives its pod");
    fleet
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_pod_that_a_user_force_deleted_delays_the_release() {
    force_deletion_in_a_switchover().standby_runs_within(22);
}

#[test]
fn a_force_deleted_pod_also_delays_a_replica_that_never_saw_it() {
    let mut fleet = force_deletion_in_a_switchover();
    fleet.inject(Fault::Killed(Which::Acting), FOREVER);
    let term = fleet.site().object()["status"]["heldTerm"].take();
    fleet.until(35, "the term is released", |it| it.site().object()["status"]["heldTerm"] != term);
    fleet.check(fleet.running().is_empty(), "the process has ended");
}

#[test]
fn turning_the_guard_on_or_off_is_one_rollout() {
    let mut fleet =
        Scenario::with_payload(Payload { stateful_set: true, ..web() }, 0, 1, 1, true, guard(false));
    // The daemon creates its own key.
    fleet.with_server(|server, _| {
        server.store.remove(&Key::new("secrets", DAEMON_NAMESPACE, GUARD_KEY_SECRET))
    });
    fleet.patch(&json!({"spec": guard(true)}));
    fleet.until_guarded();
    fleet.ends_unharmed(4);
    fleet.patch(&json!({"spec": guard(false)}));
    fleet.until_unguarded();
    fleet.ends_unharmed(6);
}

#[test]
fn nothing_rolls_while_udp_is_blocked() {
    let mut fleet = Scenario::with_payload(web(), 0, 1, 1, true, guard(false));
    fleet.inject(Fault::PermitsLost { percent: 100 }, 36);
    fleet.patch(&json!({"spec": guard(true)}));
    fleet.until(15, "the trial fails", |it| it.reason_of("Guarded") == "TrialFailed");
    fleet.ends_unharmed(1);
    fleet.until_guarded();
}

#[test]
fn nothing_rolls_while_one_node_lacks_the_guards_image() {
    let mut fleet = Scenario::with_a_bad_node();
    fleet.patch(&json!({"spec": guard(true)}));
    fleet.until_both_serve_unguarded(140);
    // A cordon does not fix the node.
    fleet.change_nodes(|nodes| nodes.drained = [2].into());
    fleet.stays_untouched(130);
    fleet.ends_unharmed(2);
    fleet.change_nodes(|nodes| (nodes.drained, nodes.without_guard_image) = Default::default());
    fleet.until(140, "all pods are guarded", |it| it.reason_of("Guarded") == "AllPodsGuarded");
}

#[test]
fn a_later_node_without_the_guards_image_removes_the_guard_only_when_a_pod_needs_it() {
    let mut fleet = Scenario::with_a_bad_node();
    fleet.change_nodes(|nodes| nodes.drained = [2].into());
    fleet.run(2);
    fleet.patch(&json!({"spec": guard(true)}));
    fleet.until_guarded();
    fleet.change_nodes(|nodes| nodes.drained.clear());
    fleet.until(260, "the node fails its trials", |it| {
        it.site().object()["status"]["guard"]["verified"].is_null()
    });
    fleet.ends_unharmed(4);
    fleet.check(fleet.reason_of("Guarded") == "AllPodsGuarded", "running pods keep the guard");
    fleet.change_nodes(|nodes| nodes.drained = [0, 1].into());
    fleet.until_both_serve_unguarded(130);
}

#[test]
fn pods_that_get_no_permit_despite_a_passed_trial_lose_the_guard_for_good() {
    let mut fleet =
        Scenario::with_payload(Payload { stateful_set: true, ..web() }, 0, 1, 1, true, guard(true));
    fleet.until_guarded();
    fleet.change_nodes(|nodes| nodes.isolates_guarded_pods = true);
    fleet.until_both_serve_unguarded(200);
    fleet.run(130);
    fleet.until_both_serve_unguarded(0);
}

#[test]
fn a_short_failure_to_pull_the_guards_image_removes_no_guard() {
    let mut fleet = Scenario::guarded(1, Payload { stateful_set: true, ..web() });
    fleet.change_nodes(|nodes| (nodes.drained, nodes.without_guard_image) = ([0, 1].into(), [2].into()));
    fleet.run(50);
    fleet.change_nodes(|nodes| nodes.without_guard_image.clear());
    fleet.until(15, "both pods serve", |it| it.nodes(|nodes| nodes.ready(it.world.now)) == 2);
    fleet.stays_untouched(90);
    fleet.ends_unharmed(4);
    fleet.until_guarded();
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn a_new_daemon_image_rolls_nothing() {
    let mut fleet = Scenario::guarded(3, web());
    let verified = |it: &Scenario| it.site().object()["status"]["guard"]["verified"][0].clone();
    let before = verified(&fleet);
    fleet.inject(Fault::Rollout, 1);
    fleet.until(40, "the daemon is updated", |it| !it.site().is_rolling_out());
    fleet.ends_unharmed(1);
    fleet.check(![before, Value::Null].contains(&verified(&fleet)), "the new image has passed a trial");
}

#[test]
#[cfg_attr(not(feature = "long"), ignore = "needs the feature long")]
fn leaving_quorum_kills_nothing() {
    // The guarded pod takes longer than a permit to terminate.
    let mut fleet = Scenario::guarded(3, Payload { ends_in_ms: 25_000, ..web() });
    fleet.patch_elections(&Value::Null);
    fleet.stays_untouched(24);
    fleet.check(fleet.nodes(|nodes| nodes.guarded().count()) == 1, "the old pod still gets permits");
    fleet.until_unguarded();
    fleet.ends_unharmed(2);
}

#[test]
fn orphan_removes_the_guard_first() {
    let mut fleet = Scenario::guarded(1, web());
    fleet.patch(&json!({"spec": {"apply": {"deletionPolicy": "Orphan"}}}));
    fleet.with_server(|server, key| delete(server, key, None, false));
    fleet.until_unguarded();
    fleet.until(15, "the MultiCluster is gone", |it| it.site().object().is_null());
    fleet.ends_unharmed(2);
}
