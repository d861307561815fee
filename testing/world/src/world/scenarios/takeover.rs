//! The replica lease changes hands, or cannot be renewed, because the API server is unwell (E75 to E77).

use flagship_k8s_api::{second_lease_name, short_hash};
use serde_json::json;

use super::Scenario;
use crate::api::Objector;
use crate::plan::{Fault, Ways, Which};
use crate::plans::MANY;
use crate::site::NAMESPACE;

/// Without a process Lease, and in the long suite also with one.
const NEIGHBOURS: &[usize] = if cfg!(feature = "long") { &[0, MANY] } else { &[0] };

/// Quorum with the default lease and with a short one, and Availability.
fn fleets() -> impl Iterator<Item = Scenario> {
    let short = json!({"election": {"leaseDuration": "3s"}});
    let fleets = [(3, true, short), (3, true, json!({})), (2, false, json!({}))];
    fleets.into_iter().flat_map(|(clusters, quorum, spec)| {
        NEIGHBOURS
            .iter()
            .map(move |neighbours| Scenario::among(*neighbours, 1, clusters, quorum, spec.clone()))
    })
}

fn quorums() -> impl Iterator<Item = Scenario> {
    NEIGHBOURS.iter().map(|neighbours| Scenario::among(*neighbours, 1, 3, true, json!({})))
}

/// A webhook that blocks everything but deletes.
fn no_updates(plurals: &[&str]) -> Fault {
    let methods = ["POST", "PUT", "PATCH"].map(String::from).to_vec();
    Fault::Refused(Objector {
        methods,
        plurals: plurals.iter().map(ToString::to_string).collect(),
        is_gone: true,
    })
}

impl Scenario {
    /// Stalls the acting replica until the other one has taken the Lease, and a little longer.
    fn force_takeover(&mut self, stall_seconds: u64) {
        let acting = self.site().acting();
        self.inject(Fault::Stalled(Which::Acting), stall_seconds);
        self.until(4, "the other replica takes the Lease", |it| it.site().acting() != acting);
    }

    /// Whether a replica shows that it waits, by the standby lease or by its process Lease.
    fn has_standby(&self) -> bool {
        let name = second_lease_name(NAMESPACE, self.site().name);
        self.leases().iter().any(|lease| {
            let is_held = lease["spec"]["holderIdentity"].as_str().is_some_and(|holder| !holder.is_empty());
            is_held
                && (lease["metadata"]["name"] == name
                    || lease["metadata"].to_string().contains(&short_hash(&name)))
        })
    }

    pub(super) fn leads_on(&mut self, seconds: u64) {
        self.stays_untouched(seconds);
        let status = &self.site().object()["status"];
        self.check(status["role"] == "Leader" && status["stopping"].is_null(), "the lead continues");
    }
}

#[test]
fn a_replica_that_is_refused_its_name_stops_nothing() {
    for mut fleet in fleets() {
        for seconds in [4, 5, 8, 25] {
            fleet.force_takeover(seconds);
            fleet.leads_on(seconds + 6);
        }
    }
}

#[test]
fn an_outage_in_the_middle_of_a_takeover_moves_nothing() {
    for mut fleet in fleets() {
        // The old replica learns that it was replaced, and the new one cannot join.
        fleet.force_takeover(4);
        fleet.inject(Fault::CutOff(Which::Acting), 3);
        fleet.stays_untouched(3);
        let outage = if fleet.allows_overlap { 45 } else { 90 };
        fleet.inject(Fault::Mute, outage);
        fleet.leads_on(outage + 15);
    }
}

#[test]
fn a_slow_api_server_moves_nothing() {
    for mut fleet in fleets() {
        for fault in [Fault::Slow { up_to_ms: 2000 }, Fault::LateWrites { up_to_ms: 4000 }, Fault::Restarted]
        {
            fleet.inject(fault, 25);
            fleet.leads_on(40);
        }
    }
}

#[test]
fn a_replica_that_terminates_during_an_outage_leaves_the_payload_to_the_other() {
    for mut fleet in quorums() {
        fleet.inject(Fault::Mute, 18);
        fleet.stays_untouched(10);
        fleet.inject(Fault::Ended(Which::Acting), 30);
        fleet.leads_on(40);
    }
}

#[test]
fn a_refused_replica_still_stops_the_payload_in_a_partition() {
    for mut fleet in quorums() {
        fleet.force_takeover(60);
        fleet.stays_untouched(5);
        fleet.inject(Fault::Cut(Ways::Both), 60);
        fleet.until(16, "the payload stops", |it| !it.running().contains(&it.leader));
    }
}

#[test]
fn a_leader_that_cannot_renew_its_replica_lease_stops_only_in_a_partition() {
    for plurals in [&[][..], &["leases"]] {
        for mut fleet in quorums() {
            fleet.inject(no_updates(plurals), 20);
            fleet.leads_on(35);
            fleet.inject(no_updates(plurals), 60);
            fleet.inject(Fault::Cut(Ways::Both), 60);
            fleet.fails_over();
        }
    }
}

#[test]
fn a_replaced_replica_that_lost_the_fleet_lease_deletes_nothing() {
    for mut fleet in quorums() {
        fleet.inject(Fault::Stopped(Which::Acting), 20);
        fleet.stays_untouched(19);
        // When it wakes, only a read can tell it that it was replaced.
        fleet.inject(no_updates(&[]), 15);
        fleet.leads_on(30);
    }
}

#[test]
fn a_replica_that_cannot_release_its_lease_stops_the_payload_unless_the_fleet_holds_back() {
    for mut fleet in quorums() {
        fleet.inject(no_updates(&["leases"]), 60);
        fleet.stays_untouched(5);
        fleet.inject(Fault::Ended(Which::Acting), 40);
        fleet.leads_on(70);

        // This time the fleet has not heard of the trouble.
        fleet.inject(no_updates(&["leases"]), 90);
        fleet.inject(Fault::Ended(Which::Acting), 40);
        fleet.stays_untouched(12);
        fleet.fails_over();
    }
}

#[test]
fn a_replica_that_terminates_in_a_partition_without_its_lease_stops_the_payload() {
    for seconds in [0, 1, 3, 5, 7] {
        for mut fleet in quorums() {
            fleet.inject(no_updates(&[]), 90);
            fleet.inject(Fault::Cut(Ways::Both), 90);
            fleet.run(seconds);
            fleet.inject(Fault::Ended(Which::Acting), 60);
            fleet.fails_over();
        }
    }
}

#[test]
fn a_slow_join_in_a_partition_does_not_delay_the_stop() {
    for seconds in [4, 5, 6, 7, 8] {
        for mut fleet in quorums() {
            fleet.inject(Fault::Cut(Ways::Both), 90);
            fleet.run(7);
            fleet.inject(Fault::Killed(Which::Acting), 60);
            fleet.inject(no_updates(&["multiclusters"]), seconds);
            fleet.fails_over();
        }
    }
}

#[test]
fn evicting_both_replicas_in_quick_succession_moves_nothing() {
    for mut fleet in quorums() {
        for seconds in [4, 5, 7] {
            fleet.inject(Fault::Ended(Which::Waiting), seconds);
            fleet.until(2, "the standby lease is released", |it| !it.has_standby());
            fleet.until(15, "a new replica waits", Scenario::has_standby);
            fleet.inject(Fault::Ended(Which::Acting), 2);
            fleet.leads_on(20);
        }
    }
}

#[test]
fn a_short_stall_does_not_postpone_the_stop_of_a_replica_that_terminates() {
    for mut fleet in quorums() {
        fleet.inject(no_updates(&[]), 90);
        fleet.inject(Fault::Cut(Ways::Both), 90);
        fleet.inject(Fault::Ended(Which::Acting), 60);
        fleet.run(10);
        fleet.inject(Fault::Mute, 3);
        fleet.fails_over();
    }
}

#[test]
fn a_released_lease_that_nobody_can_take_does_not_leave_the_payload_running() {
    for mut fleet in quorums() {
        fleet.inject(Fault::Cut(Ways::Both), 90);
        fleet.inject(Fault::Ended(Which::Acting), 60);
        fleet.until(3, "the Lease is released", |it| it.site().acting().is_none());
        fleet.inject(no_updates(&[]), 90);
        fleet.fails_over();
    }
}

#[test]
fn an_outage_that_begins_with_a_shutdown_moves_nothing() {
    for mut fleet in quorums() {
        fleet.inject(Fault::Mute, 18);
        fleet.inject(Fault::Ended(Which::Acting), 30);
        fleet.leads_on(45);
    }
}
