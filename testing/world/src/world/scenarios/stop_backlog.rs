//! Successors wait longer for a cluster that has more to stop than fits into the stop grace (E136).

use std::time::Duration;

use serde_json::json;

use super::Scenario;
use crate::plan::{Fault, Ways};

#[test]
fn a_leader_with_much_to_stop_says_so_and_its_successor_waits_longer() {
    for (pods, added) in [(1, 0), (260, 4)] {
        let mut fleet = Scenario::with_pods(pods, 0, 1, 3, true, json!({}));
        fleet.run(12);
        let says_so = fleet.site().object()["status"]["conditions"].to_string().contains("waits 4s longer");
        fleet.check(says_so == (added > 0), "the leader's condition names the wait");
        for site in &fleet.world.sites {
            let announced = site.object()["status"]["worstCaseFailoverSeconds"]["crash"].take();
            fleet.check(announced == 21 + added, &format!("all announce it: {announced}"));
        }
        let cut = fleet.world.now;
        fleet.inject(Fault::Cut(Ways::Both), 60);
        fleet.fails_over();
        let took = fleet.world.now - cut;
        let expected = Duration::from_secs(19 + added)..Duration::from_secs(23 + added);
        fleet.check(expected.contains(&took), &format!("the successor waits for it: {took:?}"));
    }
}
