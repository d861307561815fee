//! The lease for guarded pods (E140, E143, E145).

use flagship_election::PodLease;
use flagship_types::Instant;

use crate::fleet::quorum::{config, three};
use crate::fleet::{Fleet, ms, name, secs};

fn fleet(seed: u64) -> Fleet {
    three(seed, &config(&["a", "b", "c"]))
}

fn lease(f: &Fleet, member: &str) -> Option<PodLease> {
    f.nodes[&name(member)].core.as_ref()?.pod_lease(f.now)
}

#[test]
fn a_successor_gets_its_first_permit_after_the_last_one_has_ended() {
    for seed in 0..10 {
        let mut f = fleet(seed);
        f.run(ms(seed * 90));
        f.isolate("a");
        let (cut, mut last) = (f.now, Instant::ZERO);
        while lease(&f, "b").or(lease(&f, "c")).is_none() {
            assert!(f.now < cut + secs(40), "seed {seed}: no successor");
            last = last.max(lease(&f, "a").map_or(Instant::ZERO, |lease| lease.until));
            f.run(ms(10));
        }
        assert!(last > cut + secs(16) && last + secs(3) < f.now, "seed {seed}: {cut:?} {last:?} {:?}", f.now);
    }
}

#[test]
fn a_leader_without_its_api_server_is_replaced_only_if_it_is_guarded() {
    for guarded in [false, true] {
        let mut f = fleet(0);
        f.nodes.get_mut(&name("a")).unwrap().guarded = guarded;
        f.api("a", false);
        f.run(secs(30));
        assert!(lease(&f, "a").is_some());
        f.crash("a");
        f.run(secs(60));
        assert_eq!(f.running().contains(&"b"), guarded);
    }
}

#[test]
fn a_new_process_is_exclusive_once_the_old_one_can_have_no_majority() {
    let mut f = fleet(0);
    f.cut("a", "c");
    f.crash("a");
    f.start("a");
    assert_eq!(lease(&f, "a"), None);
    f.run(secs(5));
    assert_eq!(lease(&f, "a").map(|lease| lease.is_exclusive), Some(false));
    f.heal_all();
    f.until(secs(10), "c has answered", |f| lease(f, "a").is_some_and(|lease| lease.is_exclusive));
}
