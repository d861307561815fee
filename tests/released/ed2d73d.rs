//! Objects and files that release ed2d73d wrote open whole in this build, and an upgrade leaves its payload alone.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_node::{ElectionRecord, MachineConfig, Promise};
use flagship_payload::{
    Action, CALL_TIMEOUT, Cluster, GroupKind, Inventory, Owner, Plan, Progress, Reach, SourceText, Stay,
};
use flagship_types::{ConfigVersion, Epoch, FleetConfig, Mode, Pause, Term};
use serde_json::{Value, json};

use crate::cluster::{api_server, begun_from};
use crate::multicluster::{assert_opens_whole, assert_remembered, availability, name, record, vote};
use crate::{copy_of, read, released, witness};

/// The default lease and stop grace of that release.
const PROMISE: Promise = Promise { lease: Duration::from_secs(3), stop_grace: Duration::from_secs(10) };
const KEPT: [(&str, Stay); 3] = [("helm", Stay::Marked), ("marked", Stay::Marked), ("data", Stay::Data)];

fn multicluster(file: &str) -> Value {
    read(&format!("ed2d73d/multicluster/{file}.json"))
}

/// A MultiCluster, followed by the objects in a directory.
fn cluster_with(file: &str, dir: &str) -> Vec<Value> {
    let files = fs::read_dir(released(&format!("ed2d73d/{dir}"))).unwrap();
    let objects = files.map(|file| read(file.unwrap().path().to_str().unwrap()));
    std::iter::once(multicluster(file)).chain(objects).collect()
}

fn quorum(version: u64) -> FleetConfig {
    FleetConfig {
        version: ConfigVersion(version),
        mode: Mode::Quorum,
        voters: ["newyork", "sheffield", "witness"].map(name).into(),
        lease: PROMISE.lease,
        stop_grace: PROMISE.stop_grace,
        ..availability()
    }
}

fn paused() -> FleetConfig {
    FleetConfig {
        pause: Some(Pause { since_ms: 1_798_236_436_607, reason: "network work".into() }),
        ..quorum(769)
    }
}

/// The record of a voter that granted newyork term 3.
fn voter(config: FleetConfig) -> ElectionRecord {
    ElectionRecord { vote: vote(3, "newyork"), promise: Some(PROMISE), ..record(3, "newyork", config) }
}

/// The record of sheffield, which won term 2.
fn leader() -> ElectionRecord {
    ElectionRecord {
        vote: vote(2, "sheffield"),
        held: Some(Term(2)),
        ..record(2, "sheffield", availability())
    }
}

async fn assert_starts_with(file: &str, expected: &ElectionRecord) -> MachineConfig {
    let object = multicluster(file);
    let epoch = Epoch(object["status"]["epoch"].as_u64().unwrap());
    let begun = begun_from(vec![object]).await;
    assert_remembered(&begun, expected);
    assert!(begun.epoch > epoch, "{file}");
    begun
}

#[test]
fn every_multicluster_opens_whole() {
    assert_opens_whole("ed2d73d/multicluster", 9);
}

#[tokio::test]
async fn members_in_availability_resume_their_roles() {
    assert_starts_with("leader-in-availability", &leader()).await;
    assert_starts_with("standby-with-kept-objects", &ElectionRecord { held: None, ..leader() }).await;
    let stopping = ElectionRecord { stopping: Some(Term(2)), ..leader() };
    assert_starts_with("stopping-in-availability", &stopping).await;
    let superseded = ElectionRecord { term: Term(3), leader: Some(name("newyork")), ..stopping };
    assert_starts_with("superseded-in-availability", &superseded).await;
    let failed = ElectionRecord { promise: None, ..voter(availability()) };
    let begun = assert_starts_with("failed-lead-in-availability", &failed).await;
    assert_eq!(begun.restored.lapse.map(|lapse| lapse.times), Some(1));
}

#[tokio::test]
async fn members_in_quorum_keep_the_lease_that_they_promised() {
    assert_starts_with("standby-in-quorum", &voter(quorum(768))).await;
    let leader = ElectionRecord { held: Some(Term(3)), chosen: true, ..voter(paused()) };
    assert_starts_with("paused-leader-in-quorum", &leader).await;
    let unfenced = ElectionRecord { unfenced: vote(3, "newyork"), ..voter(quorum(770)) };
    assert_starts_with("unfenced-in-quorum", &unfenced).await;
}

#[tokio::test]
async fn a_witness_keeps_its_vote() {
    let dir = copy_of("ed2d73d/witness");
    let begun = witness::begun_from(dir.path(), &["federation"]).await;
    assert_remembered(&begun["federation"], &voter(paused()));
    assert_eq!(begun["federation"].known.len(), 2);
}

fn progress(object: &Value) -> Progress {
    let status = serde_json::from_value::<MultiCluster>(object.clone()).unwrap().status.unwrap();
    let inventory = Inventory::from_status(&status.inventory);
    Progress::restored(&status.into(), inventory)
}

/// The API server with these objects, and the plan of their MultiCluster.
async fn planned(objects: Vec<Value>) -> (Cluster, Owner, Plan) {
    let text = objects[0]["spec"]["payload"].as_str().unwrap().to_owned();
    let owner =
        Owner { namespace: "default".into(), name: objects[0]["metadata"]["name"].as_str().unwrap().into() };
    // The fake API server serves only kinds that it has objects of.
    let mut others = cluster_with("leader-in-availability", "payload").split_off(1);
    others.iter_mut().for_each(|other| other["metadata"] = json!({"name": "other", "namespace": "other"}));
    let cluster = Cluster::new(api_server([objects, others].concat(), |_| {}), CALL_TIMEOUT, Arc::new(()));
    let sources = [SourceText { origin: "spec.payload".into(), text }];
    let plan = cluster.plan(&sources, &owner, Reach::default()).await.unwrap();
    (cluster, owner, plan)
}

#[tokio::test]
async fn the_running_payload_is_found_even_without_a_status() {
    let mut objects = cluster_with("leader-in-availability", "payload");
    objects[0]["status"] = json!({});
    assert_eq!(begun_from(objects).await.restored.found_running, Some(Term(2)));
}

#[tokio::test]
async fn the_running_payload_is_not_written_again() {
    let (cluster, _, plan) = planned(cluster_with("leader-in-availability", "payload")).await;
    let checked = cluster.check(&plan, Term(3), false).await.unwrap();
    let names = plan.objects().iter().map(|object| &object.id.name);
    assert!(checked.is_clean(), "{:?}", names.zip(checked.actions()).collect::<Vec<_>>());
    assert_eq!(checked.actions().len(), 10);
}

#[tokio::test]
async fn a_job_that_ran_and_was_removed_does_not_run_again() {
    let mut objects = cluster_with("leader-in-availability", "payload");
    objects.retain(|object| object["kind"] != "Job");
    let known = progress(&objects[0]);
    let (cluster, _, plan) = planned(objects).await;
    assert!(!cluster.examine(&plan, Term(2), false, &Progress::default()).await.is_clean());
    let checked = cluster.examine(&plan, Term(2), false, &known).await;
    assert!(checked.is_clean(), "{:?}", checked.actions());
}

#[tokio::test]
async fn kept_objects_are_no_leftovers_and_are_used_again() {
    let objects = cluster_with("standby-with-kept-objects", "kept");
    let stored = progress(&objects[0]).stayed;
    assert_eq!(stored.iter().map(|(id, why)| (id.name.as_str(), *why)).collect::<Vec<_>>(), KEPT);
    assert_eq!(begun_from(objects.clone()).await.restored.found_running, None);

    let (cluster, owner, plan) = planned(objects).await;
    let kinds: BTreeSet<GroupKind> = plan.objects().iter().map(|object| object.id.group_kind()).collect();
    let found = cluster.discover(&owner, Reach::default(), &kinds).await.unwrap();
    assert_eq!((found.stayed, found.leftovers), (stored.clone(), Inventory::default()));
    let checked = cluster.check(&plan, Term(3), false).await.unwrap();
    for (object, action) in plan.objects().iter().zip(checked.actions()) {
        let is_reused = matches!(action, Action::Keep { .. });
        assert_eq!(is_reused, stored.contains_key(&object.id), "{}: {action:?}", object.id);
    }
}
