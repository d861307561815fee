//! MultiClusters with their status: what a member of the first release remembers, a daemon of this build goes on with.

use std::fs;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_node::{ElectionRecord, MachineConfig, Promise, Vote};
use flagship_payload::Inventory;
use flagship_types::{ConfigVersion, Epoch, Failback, FleetConfig, MemberName, Mode, Pause, Term};
use serde_json::Value;

use crate::cluster::begun_from;
use crate::{read, released};

/// The paths of what is in `old`, and not or otherwise in `new`, which may have more.
pub(crate) fn lost(path: &str, old: &Value, new: &Value) -> Vec<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(_)) => {
            old.iter().flat_map(|(key, value)| lost(&format!("{path}.{key}"), value, &new[key])).collect()
        }
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let pairs = old.iter().zip(new).enumerate();
            pairs.flat_map(|(at, (old, new))| lost(&format!("{path}[{at}]"), old, new)).collect()
        }
        _ if old == new => Vec::new(),
        _ => vec![format!("{path}: was {old}, is {new}")],
    }
}

#[test]
fn an_object_of_the_first_release_opens_whole() {
    assert_opens_whole("multicluster", 6);
}

pub(crate) fn assert_opens_whole(dir: &str, count: usize) {
    let files = fs::read_dir(released(dir)).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    let mut objects = 0;
    for name in names {
        let stored = read(&format!("{dir}/{name}"));
        let object: MultiCluster =
            serde_json::from_value(stored.clone()).unwrap_or_else(|error| panic!("{name}: {error}"));
        let lost = lost("", &stored, &serde_json::to_value(&object).unwrap());
        assert!(lost.is_empty(), "{name} has lost:\n{}", lost.join("\n"));
        object.spec.settings().unwrap_or_else(|wrong| panic!("{name}: {wrong:?}"));
        let inventory = object.status.unwrap().inventory;
        assert_eq!(Inventory::from_status(&inventory).to_status(), inventory, "{name}");
        objects += 1;
    }
    assert_eq!(objects, count, "none may go");
}

/// What a daemon begins with that finds this object.
async fn begun(file: &str) -> MachineConfig {
    let object = read(&format!("multicluster/{file}.json"));
    let epoch = object["status"]["epoch"].as_u64().unwrap();
    let begun = begun_from(vec![object]).await;
    assert!(begun.epoch > Epoch(epoch), "a start is above every one before: {:?}", begun.epoch);
    begun
}

pub(crate) fn name(name: &str) -> MemberName {
    name.parse().unwrap()
}

pub(crate) fn vote(term: u64, candidate: &str) -> Option<Vote> {
    Some(Vote { term: Term(term), candidate: name(candidate) })
}

/// Shows where the record that a member begins with is not the expected one: as a whole they are long.
pub(crate) fn assert_remembered(begun: &MachineConfig, expected: &ElectionRecord) {
    const AROUND: usize = 100;
    let found = begun.restored.record.as_ref();
    if found == Some(expected) {
        return;
    }
    let texts = [format!("{expected:?}"), found.map_or("nothing".into(), |found| format!("{found:?}"))];
    let [expected, found] = texts.map(|text| text.chars().collect::<Vec<_>>());
    let same = expected.iter().zip(&found).take_while(|(expected, found)| expected == found).count();
    let around = |text: &[char]| {
        let part = &text[same.saturating_sub(AROUND)..text.len().min(same + AROUND)];
        part.iter().collect::<String>()
    };
    panic!("it remembers something else:\n   was …{}…\nis now …{}…", around(&expected), around(&found));
}

/// Of a member that remembers nothing else.
pub(crate) fn record(term: u64, leader: &str, config: FleetConfig) -> ElectionRecord {
    ElectionRecord { term: Term(term), leader: Some(name(leader)), ..ElectionRecord::new(config) }
}

/// What was in force in the fleet federation.
pub(crate) fn availability() -> FleetConfig {
    FleetConfig {
        version: ConfigVersion(256),
        mode: Mode::Availability,
        voters: Vec::new(),
        pause: None,
        failback: Failback::Automatic,
        failback_delay: Duration::from_secs(1),
        restart_grace: Duration::from_secs(3),
        ..FleetConfig::default()
    }
}

/// What was in force in the fleet harbour.
pub(crate) fn quorum(version: u64) -> FleetConfig {
    FleetConfig {
        version: ConfigVersion(version),
        mode: Mode::Quorum,
        voters: ["denver", "leeds", "witness"].map(name).into(),
        lease: Duration::from_secs(4),
        stop_grace: Duration::from_secs(12),
        pause: None,
        failback: Failback::Manual,
        failback_delay: Duration::from_secs(30),
        restart_grace: Duration::from_millis(1500),
        in_sync: None,
    }
}

/// What a vote promised there.
pub(crate) const PROMISE: Promise =
    Promise { lease: Duration::from_secs(4), stop_grace: Duration::from_secs(12) };

pub(crate) fn paused(config: FleetConfig) -> FleetConfig {
    let pause = Pause { since_ms: 1_797_566_761_009, reason: "work on the network".into() };
    FleetConfig { pause: Some(pause), ..config }
}

#[tokio::test]
async fn a_leader_in_availability_goes_on_with_its_lead() {
    let begun = begun("leader-in-availability").await;
    let expected = ElectionRecord {
        vote: vote(4, "sheffield"),
        held: Some(Term(4)),
        ..record(4, "sheffield", availability())
    };
    assert_remembered(&begun, &expected);
    assert_eq!(begun.restored.lapse.map(|lapse| lapse.times), Some(1), "it failed once as a leader");
    let known = begun.known.iter().map(|peer| {
        let address = peer.address.as_ref().map(ToString::to_string);
        (peer.name.as_str(), peer.epoch.0, address.unwrap())
    });
    let expected = [
        ("newyork", 1_797_566_742_414, "127.0.0.1:18201".into()),
        ("witness", 1_797_566_716_645, "127.0.0.1:18206".into()),
    ];
    assert_eq!(known.collect::<Vec<_>>(), expected, "it finds its fleet again");
}

#[tokio::test]
async fn a_stop_in_availability_is_completed() {
    let expected = ElectionRecord {
        vote: vote(3, "newyork"),
        held: Some(Term(3)),
        stopping: Some(Term(3)),
        ..record(4, "sheffield", availability())
    };
    assert_remembered(&begun("stopping-in-availability").await, &expected);
}

#[tokio::test]
async fn a_standby_in_availability_keeps_its_vote_and_its_failure() {
    let begun = begun("standby-in-availability").await;
    let expected = ElectionRecord { vote: vote(3, "newyork"), ..record(3, "newyork", availability()) };
    assert_remembered(&begun, &expected);
    assert_eq!(begun.restored.lapse.map(|lapse| lapse.times), Some(1));
}

#[tokio::test]
async fn a_leader_in_quorum_keeps_all_that_was_agreed() {
    let expected = ElectionRecord {
        vote: vote(2, "leeds"),
        promise: Some(PROMISE),
        held: Some(Term(2)),
        replaced: Some(Box::new(paused(quorum(513)))),
        chosen: true,
        forgotten: vec![name("paris")],
        ..record(
            2,
            "leeds",
            paused(FleetConfig { restart_grace: Duration::from_millis(2500), ..quorum(514) }),
        )
    };
    assert_remembered(&begun("leader-in-quorum").await, &expected);
}

#[tokio::test]
async fn a_voter_in_quorum_keeps_its_promise_and_the_lead_that_it_released() {
    let expected = ElectionRecord {
        vote: vote(2, "leeds"),
        promise: Some(PROMISE),
        released: Some(Term(1)),
        ..record(2, "denver", quorum(257))
    };
    assert_remembered(&begun("lead-released-in-quorum").await, &expected);
}

#[tokio::test]
async fn a_member_that_never_voted_keeps_the_configuration() {
    let begun = begun("suspended-in-quorum").await;
    assert_remembered(&begun, &record(2, "leeds", quorum(512)));
    assert!(begun.spec.election.suspended, "and what its object says");
}
