//! The daemon's process ends at each step of a switchover (E91).

use flagship_k8s_api::SWITCHOVER_ANNOTATION;
use serde_json::{Value, json};

use super::Scenario;
use crate::api::Trouble;
use crate::net::ClusterId;
use crate::plan::{Fault, Which};
use crate::site::NAMES;
use crate::world::LIVELY;

/// It has the lowest rank, so it leads only by the order.
const TARGET: ClusterId = 0;
const ORDER: &str = "order-1";

impl Scenario {
    pub(super) fn order_switchover(&mut self, to: ClusterId) {
        self.world.lively_until = self.world.now + LIVELY;
        let order = json!({"id": ORDER, "to": NAMES[to]}).to_string();
        self.patch(&json!({"metadata": {"annotations": {SWITCHOVER_ANNOTATION: order}}}));
    }

    /// Of the first leader.
    pub(super) fn status(&self) -> Value {
        self.site().object()["status"].take()
    }

    fn await_answer(&mut self) -> bool {
        self.until(40, "the order is answered and removed", |it| {
            it.status()["lastOrder"]["id"] == ORDER
                && it.site().object()["metadata"]["annotations"][SWITCHOVER_ANNOTATION].is_null()
        });
        self.status()["lastOrder"]["accepted"] == true
    }

    fn target_leads_and_stays(&mut self) {
        self.until(40, "the target runs the payload", |it| it.running() == [TARGET]);
        let deployment = self.deployment_at(TARGET);
        self.run(20);
        self.check(self.running() == [TARGET] && self.deployment_at(TARGET) == deployment, "no failback");
        self.check(self.world.sites[TARGET].object()["status"]["chosen"] == true, "the lead is pinned");
    }
}

#[test]
fn the_next_process_finishes_a_stored_switchover() {
    for quorum in [true, false] {
        for (field, fault) in [
            ("stopping", Fault::Killed(Which::Acting)),
            ("stopping", Fault::Stalled(Which::Acting)),
            ("stopping", Fault::Ended(Which::All)),
            ("releasedTerm", Fault::Killed(Which::Acting)),
        ] {
            let mut fleet = Scenario::new(1, 3, quorum, json!({}));
            fleet.order_switchover(TARGET);
            fleet.until(20, field, |it| !it.status()[field].is_null());
            fleet.inject(fault, 8);
            let is_accepted = fleet.await_answer();
            fleet.check(is_accepted, "the order is answered as accepted");
            fleet.target_leads_and_stays();
        }
    }
}

#[test]
fn a_switchover_that_a_shutdown_finishes_stays_with_its_target() {
    let mut fleet = Scenario::quorum();
    fleet.inject(Fault::Ended(Which::Waiting), 600);
    fleet.run(8);
    fleet.order_switchover(TARGET);
    fleet.until(20, "the stop is stored", |it| !it.status()["stopping"].is_null());
    fleet.inject(Fault::Ended(Which::Acting), 10);
    fleet.target_leads_and_stays();
}

#[test]
fn the_answer_is_true_whenever_the_acting_replica_dies() {
    let mut answers = Vec::new();
    for turns in [0, 1, 2, 4, 12] {
        let mut fleet = Scenario::quorum();
        fleet.order_switchover(TARGET);
        fleet.until(20, "the node accepts the order", Scenario::is_stopping);
        // The first writes fail, and those that follow arrive.
        fleet.site().cluster.begin(Trouble::Full);
        (0..turns).for_each(|_| fleet.step());
        fleet.site().cluster.end(&Trouble::Full);
        (0..6).for_each(|_| fleet.step());
        fleet.inject(Fault::Killed(Which::Acting), 8);
        answers.push(fleet.await_answer());
        match answers.last() {
            Some(true) => fleet.target_leads_and_stays(),
            _ => fleet.leads_on(15),
        }
    }
    assert!(answers.contains(&true) && answers.contains(&false), "{answers:?}");
}
