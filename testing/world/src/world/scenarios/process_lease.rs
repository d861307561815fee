//! One Lease per replica stands for the Leases of all its members (E134).

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Scenario;
use crate::plan::{Fault, Which};
use crate::plans::MANY;

impl Scenario {
    fn crowded(neighbours: usize, seed: u64) -> Self {
        Self::among(neighbours, seed, 3, true, json!({}))
    }

    /// All Leases in the first leader's cluster.
    pub(super) fn leases(&self) -> Vec<Value> {
        self.with_server(|server, _| {
            let leases = server.store.all().filter(|(key, _)| key.resource.starts_with("leases"));
            leases.map(|(_, lease)| Value::clone(lease)).collect()
        })
    }

    fn leases_named(&self, prefix: &str) -> Vec<Value> {
        let mut leases = self.leases();
        leases.retain(|lease| lease["metadata"]["name"].as_str().unwrap().starts_with(prefix));
        leases
    }

    fn holders(&self) -> BTreeSet<String> {
        self.leases_named("flagship.")
            .iter()
            .map(|lease| lease["spec"]["holderIdentity"].to_string())
            .collect()
    }

    fn is_delegated(&self) -> bool {
        self.leases_named("flagship.").iter().all(|lease| lease["spec"]["leaseDurationSeconds"] == 60)
    }

    /// Requests and writes in the first leader's cluster during 20 s.
    fn cost(&mut self) -> (u64, u64) {
        let count = |it: &Self| (it.site().cluster.trail().0, it.site().cluster.version());
        let before = count(self);
        self.leads_on(20);
        let after = count(self);
        (after.0 - before.0, after.1 - before.1)
    }

    fn is_protected(&self) -> bool {
        let conditions = self.site().object()["status"]["conditions"].take();
        let mut conditions = conditions.as_array().into_iter().flatten();
        conditions.any(|one| one["type"] == "SplitBrainProtected" && one["status"] == "True")
    }
}

#[test]
fn the_cost_at_rest_does_not_grow_with_the_members() {
    for neighbours in [MANY, 100] {
        let mut fleet = Scenario::crowded(neighbours, 1);
        fleet.run(10);
        let (requests, writes) = fleet.cost();
        fleet.check(requests <= 20 * 7 && writes <= 20 * 3, &format!("{requests} requests, {writes} writes"));
        fleet.check(fleet.is_protected(), "the waiting replica is seen");
    }
}

#[test]
fn few_members_still_show_a_released_command_line_that_their_daemon_lives() {
    let mut fleet = Scenario::crowded(MANY - 1, 1);
    fleet.check(fleet.is_delegated(), "the process Lease stands for all");
    for _ in 0..10 {
        let before = fleet.leases_named("flagship.");
        fleet.until(2, "every Lease changes", |it| {
            it.leases_named("flagship.").iter().all(|now| !before.contains(now))
        });
    }
}

#[test]
fn one_replica_ends_up_with_all_members_and_dead_ones_leave_no_lease() {
    for seed in 1..if cfg!(feature = "long") { 6 } else { 2 } {
        let mut fleet = Scenario::crowded(20, seed);
        fleet.check(fleet.holders().len() == 1, "after the start");
        fleet.inject(Fault::Rollout, 30);
        fleet.leads_on(40);
        fleet.check(fleet.holders().len() == 1 && fleet.is_delegated(), "after a rolling update");
        let before = fleet.holders();
        fleet.inject(Fault::Killed(Which::Acting), 10);
        fleet.until(3, "the other replica has all members", |it| it.holders().is_disjoint(&before));
        fleet.leads_on(75);
        fleet.check(fleet.leases_named("replica.").len() == 2, "one process Lease per replica");
    }
}

#[test]
fn an_older_replica_takes_over_as_fast_as_before() {
    let mut fleet = Scenario::crowded(MANY, 1);
    fleet.inject(Fault::OlderRelease, 3);
    fleet.inject(Fault::Ended(Which::Waiting), 2);
    fleet.leads_on(4);
    let before = fleet.holders();
    fleet.inject(Fault::Killed(Which::Acting), 10);
    fleet.until(3, "the older replica has all members", |it| it.holders().is_disjoint(&before));
    fleet.leads_on(20);
    fleet.check(fleet.is_protected(), "it sees the newer one wait");
    fleet.inject(Fault::Ended(Which::Acting), 2);
    fleet.until(25, "the process Lease stands for all again", Scenario::is_delegated);
    fleet.leads_on(10);
}

#[test]
fn deleting_the_leases_by_hand_moves_nothing() {
    for prefix in ["replica.", "flagship."] {
        let mut fleet = Scenario::crowded(MANY, 1);
        fleet.with_server(|server, _| {
            let keys = server.store.all().map(|(key, _)| key.clone());
            let keys: Vec<_> = keys
                .filter(|key| key.resource.starts_with("leases") && key.name.starts_with(prefix))
                .collect();
            for key in keys {
                server.store.remove(&key);
            }
        });
        fleet.leads_on(30);
        fleet.check(fleet.is_delegated() && fleet.is_protected(), "all is as before");
    }
}

#[test]
fn with_the_permissions_of_the_older_release_each_member_renews_its_own_lease() {
    let mut fleet = Scenario::crowded(MANY, 1);
    fleet.with_server(|server, _| server.rbac.withdraw("leases", &["list", "watch"]));
    fleet.inject(Fault::WatchesCut, 1);
    fleet.leads_on(35);
    let is_renewed = |lease: &Value| lease["spec"]["leaseDurationSeconds"] == 2;
    fleet.check(fleet.leases_named("flagship.").iter().all(is_renewed), "nothing relies on the watch");
    fleet.inject(Fault::Rollout, 30);
    fleet.leads_on(40);
    fleet.check(fleet.is_protected(), "the waiting replica is seen");
}
