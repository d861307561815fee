//! The state directory of a witness, with the records of three fleets. One of them has every field that a record can have;
//! the other two are of a witness that was running.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use flagship_node::{ElectionRecord, MachineConfig, Promise, Store};
use flagship_types::{Callsign, ConfigVersion, Epoch, Failback, FleetConfig, MemberName, Mode, Pause, Term};
use flagship_witness::{FleetSettings, IntakeSettings, Joined, Joiner, Settings, StateError, Witness};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::copy_of;
use crate::multicluster::{PROMISE, assert_remembered, availability, name, paused, quorum, record, vote};

/// Many times what it takes.
const PATIENCE: Duration = Duration::from_secs(30);
const FLEETS: [&str; 3] = ["federation", "flotte-é=1", "harbour"];

fn open(dir: &Path, fleets: &[&str]) -> Result<Witness, StateError> {
    let fleet = |callsign: &str| FleetSettings {
        callsign: callsign.parse().unwrap(),
        member: Some(name("witness")),
        seeds: Vec::new(),
        admit: None,
    };
    let settings = Settings {
        fleets: fleets.iter().copied().map(fleet).collect(),
        address: None,
        beat_interval: Duration::from_secs(1),
        silence_floor: Duration::from_secs(3),
    };
    Witness::open(settings, dir)
}

/// Tells what a node would begin with, and never joins.
struct Fleets(mpsc::UnboundedSender<MachineConfig>);

#[async_trait::async_trait]
impl Joiner for Fleets {
    async fn names(&self, _: &Callsign) -> Result<Vec<MemberName>, String> {
        Err("its name is given".into())
    }

    async fn join(&self, machine: MachineConfig, _: Arc<dyn Store>) -> Result<Joined, String> {
        self.0.send(machine).unwrap();
        std::future::pending().await
    }
}

/// What the witness of each fleet begins with.
pub(crate) async fn begun_from(dir: &Path, callsigns: &[&str]) -> BTreeMap<String, MachineConfig> {
    run(open(dir, callsigns).unwrap(), callsigns.len()).await
}

/// As [`begun_from`], for a witness with a cluster identity, which finds its fleets in the directory.
pub(crate) async fn resumed_from(dir: &Path, count: usize) -> BTreeMap<String, MachineConfig> {
    let mut witness = open(dir, &[]).unwrap();
    let intake = witness.take_fleets(IntakeSettings::new(name("witness"), count, PATIENCE)).unwrap();
    assert_eq!(intake.figures().fleets, count);
    run(witness, count).await
}

async fn run(witness: Witness, count: usize) -> BTreeMap<String, MachineConfig> {
    let (told, mut begun) = mpsc::unbounded_channel();
    let stop = CancellationToken::new();
    let running = tokio::spawn(witness.run(Arc::new(Fleets(told)), stop.clone()));
    let mut fleets = BTreeMap::new();
    while fleets.len() < count {
        let machine = tokio::time::timeout(PATIENCE, begun.recv()).await.expect("in time").unwrap();
        fleets.insert(machine.callsign.to_string(), machine);
    }
    stop.cancel();
    running.await.unwrap().unwrap();
    fleets
}

/// The record that has every field, though a witness never leads.
fn full() -> ElectionRecord {
    let config = FleetConfig {
        version: ConfigVersion(3),
        mode: Mode::Quorum,
        voters: ["newyork", "sheffield", "witness"].map(name).into(),
        lease: Duration::from_secs(4),
        stop_grace: Duration::from_secs(11),
        pause: Some(Pause { since_ms: 1_700_000_000_002, reason: "a \"reason\"".into() }),
        failback: Failback::Manual,
        failback_delay: Duration::from_millis(1500),
        restart_grace: Duration::from_secs(7),
        in_sync: None,
    };
    ElectionRecord {
        vote: vote(7, "newyork"),
        promise: Some(Promise { lease: Duration::from_secs(5), stop_grace: Duration::from_millis(12_345) }),
        held: Some(Term(5)),
        stopping: Some(Term(6)),
        forgotten: vec![name("paris")],
        ..record(8, "sheffield", config)
    }
}

#[tokio::test]
async fn a_state_directory_of_the_first_release_opens_whole() {
    let dir = copy_of("witness");
    let harbour = FleetConfig { restart_grace: Duration::from_millis(2500), ..paused(quorum(514)) };
    let expected = [
        record(4, "sheffield", FleetConfig { lease: Duration::from_secs(3), ..availability() }),
        full(),
        ElectionRecord { vote: vote(2, "leeds"), promise: Some(PROMISE), ..record(2, "leeds", harbour) },
    ];
    let begun = begun_from(dir.path(), &FLEETS).await;
    for (fleet, expected) in FLEETS.into_iter().zip(&expected) {
        assert_remembered(&begun[fleet], expected);
        assert!(begun[fleet].epoch > Epoch(1_797_566_716_645) || fleet == "flotte-é=1", "{fleet}");
    }
    let peers = |fleet: &str| {
        let known = begun[fleet].known.iter();
        let peer = known.map(|peer| {
            (peer.name.to_string(), peer.epoch.0, peer.address.as_ref().map(ToString::to_string))
        });
        peer.collect::<Vec<_>>()
    };
    let at = |address: &str| Some(address.to_owned());
    let expected = [
        ("newyork".into(), 1_700_000_000_001, at("[2001:db8::1]:9991")),
        ("sheffield".into(), 1_700_000_000_001, None),
    ];
    assert_eq!(peers("flotte-é=1"), expected);
    let expected = [
        ("denver".into(), 1_797_566_746_132, at("127.0.0.1:18203")),
        ("leeds".into(), 1_797_566_746_118, at("127.0.0.1:18204")),
        ("paris".into(), 1_797_566_746_086, at("127.0.0.1:18205")),
    ];
    assert_eq!(peers("harbour"), expected);

    // What this build has written by now is no less.
    let again = begun_from(dir.path(), &FLEETS).await;
    for fleet in FLEETS {
        assert_eq!(again[fleet].restored, begun[fleet].restored, "{fleet}");
        assert!(again[fleet].epoch > begun[fleet].epoch, "{fleet}");
    }
}

#[tokio::test]
async fn a_state_directory_of_the_first_release_serves_one_process() {
    let dir = copy_of("witness");
    let lock = fs::File::open(dir.path().join("flagship.lock")).unwrap();
    lock.lock().unwrap();
    let refused = open(dir.path(), &FLEETS).map(drop).unwrap_err();
    assert!(matches!(refused, StateError::InUse(_)), "a witness of that release is still there: {refused}");
}

#[test]
fn a_torn_record_of_the_first_release_is_named() {
    let dir = copy_of("witness");
    let file = dir.path().join("fleet-harbour.json");
    let whole = fs::read(&file).unwrap();
    let edited = String::from_utf8(whole.clone()).unwrap().replace("\"term\": 2", "\"term\": 1");
    for damaged in [&whole[..whole.len() / 2], b"", edited.as_bytes()] {
        fs::write(&file, damaged).unwrap();
        let refused = open(dir.path(), &FLEETS).map(drop).unwrap_err();
        assert!(
            matches!(&refused, StateError::Unreadable { file: named, .. } if *named == file),
            "{refused}"
        );
        assert_eq!(fs::read(&file).unwrap(), damaged, "the evidence stays");
    }
    // What a crash of that release in the middle of a write leaves is no record yet.
    fs::write(&file, &whole).unwrap();
    let unfinished = dir.path().join(".flagship-unfinished-a1b2c3");
    fs::write(&unfinished, &whole[..100]).unwrap();
    open(dir.path(), &FLEETS).unwrap();
    assert!(!unfinished.exists());
}
