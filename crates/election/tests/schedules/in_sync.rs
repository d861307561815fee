//! How soon a database's in-sync set is committed. Its safety is tested in the simulator.

use flagship_types::{DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, InSyncSet};

use crate::fleet::quorum::{config, three};
use crate::fleet::{Fleet, ms, name, secs};

fn propose(fleet: &mut Fleet, fork: u64) {
    let mut set = InSyncSet::new(DatabaseCopy { member: name("a"), id: 1 }, None);
    set.fork = fork;
    let node = fleet.nodes.get_mut(&name("a")).unwrap();
    let health = node.health();
    let core = node.core.as_mut().unwrap();
    core.report_database(Some(DatabaseReport::new(1, 1, DatabaseRole::Primary, true)), fleet.now);
    core.propose_in_sync(core.database_view().version, Some(set), fleet.now);
    // Any input delivers the core's outputs.
    fleet.input(&name("a"), flagship_election::Input::Health(health));
}

fn view(fleet: &Fleet, member: &str) -> DatabaseView {
    fleet.nodes[&name(member)].core.as_ref().unwrap().database_view()
}

#[test]
fn a_set_that_closely_follows_another_does_not_wait_for_the_next_announcement() {
    for seed in 0..20 {
        let mut fleet = three(seed, &config(&["a", "b", "c"]));
        // Voters also ask for a newer configuration, at a limited rate. The second set uses that up.
        for fork in 1..=2 {
            propose(&mut fleet, fork);
            fleet.until(secs(1), "a voter has the set", |f| view(f, "b").version == view(f, "a").version);
        }
        propose(&mut fleet, 3);
        fleet.until(ms(700), "the last set is committed", |f| {
            let view = view(f, "a");
            view.duty == DatabaseDuty::Lead { is_committed: true } && view.in_sync.unwrap().fork == 3
        });
    }
}
