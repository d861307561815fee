//! Members and witnesses resume with the votes and in-sync sets that they stored.

use std::time::Duration;

use flagship_node::{ElectionRecord, Promise};
use flagship_types::{ConfigVersion, DatabaseCopy, Epoch, Failback, FleetConfig, InSyncSet, Mode};

use super::sample;
use crate::cluster::begun_in;
use crate::multicluster::{assert_opens_whole, assert_remembered, availability, name, record, vote};
use crate::{copy_of, witness};

/// The default lease and stop grace of that release.
const PROMISE: Promise = Promise { lease: Duration::from_secs(10), stop_grace: Duration::from_secs(10) };
const IDENTITY: u64 = 0x941f_a087_7ac9_e5f5;

fn copy(member: &str, id: u64) -> DatabaseCopy {
    DatabaseCopy { member: name(member), id }
}

/// The record of a voter that granted this term.
fn voter(term: u64, leader: &str, version: u64, set: Option<InSyncSet>) -> ElectionRecord {
    let config = FleetConfig {
        version: ConfigVersion(version),
        mode: Mode::Quorum,
        voters: ["newyork", "sheffield", "witness"].map(name).into(),
        lease: PROMISE.lease,
        stop_grace: PROMISE.stop_grace,
        failback: Failback::Manual,
        in_sync: set.map(Box::new),
        ..availability()
    };
    ElectionRecord { vote: vote(term, leader), promise: Some(PROMISE), ..record(term, leader, config) }
}

fn leading(record: ElectionRecord) -> ElectionRecord {
    ElectionRecord { held: Some(record.term), ..record }
}

fn web() -> ElectionRecord {
    voter(1, "sheffield", 256, None)
}

fn founding() -> ElectionRecord {
    voter(1, "sheffield", 257, Some(InSyncSet::new(copy("sheffield", 0xdf26_6971_2ec8_fdda), None)))
}

fn in_sync() -> ElectionRecord {
    let standby = copy("sheffield", 0x176f_d0dd_8c79_10bb);
    let mut set = InSyncSet::new(copy("newyork", 0x68df_cc2f_a9b9_b6d6), Some(standby));
    set.identity = IDENTITY;
    voter(2, "newyork", 515, Some(set))
}

fn failed_over() -> ElectionRecord {
    let mut set = InSyncSet::new(copy("sheffield", 0x9216_476d_d6c0_e6ba), None);
    (set.identity, set.fork, set.alone_since) = (IDENTITY, 0x0401_0998, 1_798_517_618);
    voter(3, "sheffield", 770, Some(set))
}

#[test]
fn every_multicluster_opens_whole() {
    assert_opens_whole("4e222293/multicluster", 9);
}

#[tokio::test]
async fn members_with_a_cluster_identity_resume_their_roles() {
    for (file, cluster, fleet, expected) in [
        ("guarded-leader", "sheffield", "default/web", leading(web())),
        ("standby-with-a-warning", "newyork", "default/web", web()),
        ("standby-with-protected-volumes", "sheffield", "default/web", voter(2, "newyork", 512, None)),
        ("founding", "sheffield", "default/db", leading(founding())),
    ] {
        let begun = begun_in(Some(cluster), vec![sample(&format!("multicluster/{file}"))]).await;
        assert_eq!((begun.member.as_str(), begun.callsign.as_str()), (cluster, fleet), "{file}");
        assert_remembered(&begun, &expected);
    }
}

#[tokio::test]
async fn members_with_a_database_keep_the_in_sync_set() {
    for (file, expected) in [
        ("primary", leading(in_sync())),
        ("in-sync-standby", in_sync()),
        ("primary-after-failover", leading(failed_over())),
        ("diverged", failed_over()),
    ] {
        let object = sample(&format!("multicluster/{file}"));
        let epoch = Epoch(object["status"]["epoch"].as_u64().unwrap());
        let begun = begun_in(None, vec![object]).await;
        assert_remembered(&begun, &expected);
        assert!(begun.epoch > epoch, "{file}");
    }
}

#[tokio::test]
async fn a_witness_keeps_the_in_sync_set() {
    for (dir, expected) in [("witness-with-database", in_sync()), ("witness-after-failover", failed_over())] {
        let dir = copy_of(&format!("4e222293/{dir}"));
        // The second start reads what this build has written.
        for _ in 0..2 {
            assert_remembered(
                &witness::begun_from(dir.path(), &["federation"]).await["federation"],
                &expected,
            );
        }
    }
}

#[tokio::test]
async fn a_witness_with_a_cluster_identity_finds_its_fleets() {
    let dir = copy_of("4e222293/witness-with-cluster-identity");
    let begun = witness::resumed_from(dir.path(), 2).await;
    for (fleet, expected) in [("default/web", web()), ("default/db", founding())] {
        assert_remembered(&begun[fleet], &expected);
        assert_eq!(begun[fleet].known.len(), 2, "{fleet}");
    }
}
