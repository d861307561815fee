use std::path::Path;

use async_trait::async_trait;
use flagship_node::{LinkEvent, MachineConfig, Proof, Statement, Store};
use flagship_types::Epoch;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::*;
use crate::ports::Joined;
use crate::serve::Witness;
use crate::serve::tests::{Alone, settings};

const FORGET_AFTER: Duration = Duration::from_secs(3600);

/// Joins nodes to nobody, and keeps what they started with.
#[derive(Default)]
struct Joins(Mutex<Vec<(MachineConfig, mpsc::Sender<LinkEvent>)>>);

#[async_trait]
impl Joiner for Joins {
    async fn names(&self, _: &Callsign) -> Result<Vec<MemberName>, String> {
        Ok(Vec::new())
    }

    async fn join(&self, machine: MachineConfig, store: Arc<dyn Store>) -> Result<Joined, String> {
        let (sender, receiver) = mpsc::channel(1);
        self.0.lock().unwrap().push((machine.clone(), sender));
        let signer: Arc<dyn flagship_node::Signer> = Arc::new(|_: &Statement| None::<Proof>);
        let (node, events, ended) = flagship_node::spawn(machine, Arc::new(Alone), signer, receiver, store);
        Ok(Joined { node, events, ended, shown: Box::new(()) })
    }
}

struct Process {
    intake: Intake,
    joins: Arc<Joins>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl Process {
    fn start(dir: &Path, max_fleets: usize) -> Self {
        let mut witness = Witness::open(Settings { fleets: Vec::new(), ..settings(None) }, dir).unwrap();
        let intake =
            witness.take_fleets(IntakeSettings::new(name("witness"), max_fleets, FORGET_AFTER)).unwrap();
        let (joins, stop) = (Arc::new(Joins::default()), CancellationToken::new());
        let run = witness.run(Arc::<Joins>::clone(&joins), stop.clone());
        Self { intake, joins, stop, task: tokio::spawn(async { run.await.unwrap() }) }
    }

    fn request(&self, text: &str, cluster: &str) -> Result<(), String> {
        self.intake.request(&fleet(text), &name(cluster))
    }

    /// The nodes that were started, by fleet.
    async fn started(&self) -> Vec<(String, Epoch)> {
        sleep(RETRY + Duration::from_secs(1)).await;
        let joins = self.joins.0.lock().unwrap();
        let mut started: Vec<_> =
            joins.iter().map(|(one, _)| (one.callsign.to_string(), one.epoch)).collect();
        started.sort();
        started
    }

    async fn fleets(&self) -> Vec<String> {
        self.started().await.into_iter().map(|(fleet, _)| fleet).collect()
    }

    async fn end(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}

fn name(text: &str) -> MemberName {
    text.parse().unwrap()
}

fn fleet(text: &str) -> Callsign {
    text.parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn fleets_are_taken_up_to_the_limit_and_refusals_name_who_used_it() {
    let dir = tempfile::tempdir().unwrap();
    let witness = Process::start(dir.path(), 2);
    for (fleet, cluster) in [("shop/web", "east"), ("shop/web", "west"), ("blog/web", "east")] {
        witness.request(fleet, cluster).unwrap();
    }
    let refusal = witness.request("shop/db", "west").unwrap_err();
    assert!(refusal.contains("limit of 2 fleets; 2 of these fleets include cluster east"), "{refusal}");
    witness.request("blog/web", "west").unwrap();
    assert_eq!(witness.fleets().await, ["blog/web", "shop/web"]);
    let IntakeFigures { fleets, by_cluster, refused, .. } = witness.intake.figures();
    assert_eq!((fleets, by_cluster["east"], refused["west"]), (2, 2, 1));
    assert!(dir.path().join("fleet-shop%2Fweb.json").is_file());
}

#[tokio::test(start_paused = true)]
async fn a_plain_callsign_is_not_taken() {
    let dir = tempfile::tempdir().unwrap();
    assert!(Process::start(dir.path(), 2).request("federation", "east").is_err());
}

#[tokio::test(start_paused = true)]
async fn a_restart_resumes_every_record_even_above_the_limit() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("fleet-federation.json"), "of a fleet that is not configured").unwrap();
    let witness = Process::start(dir.path(), 2);
    witness.request("blog/web", "east").and(witness.request("shop/web", "east")).unwrap();
    let before = witness.started().await;
    witness.end().await;
    let witness = Process::start(dir.path(), 1);
    let after = witness.started().await;
    assert_eq!(after.len(), 2);
    assert!(before.iter().zip(&after).all(|(old, new)| old.0 == new.0 && old.1 < new.1), "{after:?}");
    assert!(witness.request("shop/db", "east").is_err());
}

#[tokio::test(start_paused = true)]
async fn a_damaged_record_holds_up_its_own_fleet_only() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("fleet-shop%2Fweb.json");
    std::fs::write(&file, "{").unwrap();
    let witness = Process::start(dir.path(), 2);
    witness.request("blog/web", "east").unwrap();
    assert_eq!(witness.fleets().await, ["blog/web"]);
    assert!(witness.request("shop/web", "east").unwrap_err().contains("voting record is unreadable"));
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "{");
    std::fs::remove_file(file).unwrap();
    assert!(witness.fleets().await.contains(&"shop/web".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_fleet_without_members_goes_soon_and_one_that_is_cut_off_late() {
    let dir = tempfile::tempdir().unwrap();
    let file = FleetFile::open(Arc::new(StateDir::open(dir.path()).unwrap()), fleet("shop/web")).unwrap();
    file.begin(&name("witness"), 1).unwrap();
    file.remember(vec![KnownMember { name: name("east"), epoch: Epoch(1), address: None, record: None }])
        .unwrap();
    drop(file);
    let witness = Process::start(dir.path(), 2);
    witness.request("blog/web", "east").unwrap();
    let records = || ["blog", "shop"].map(|one| dir.path().join(format!("fleet-{one}%2Fweb.json")).exists());
    sleep(AFTER_ALL_LEFT - RETRY).await;
    assert_eq!(records(), [true, true]);
    sleep(RETRY * 4).await;
    assert_eq!((records(), witness.intake.figures().fleets), ([false, true], 1));
    sleep(FORGET_AFTER).await;
    assert_eq!((records(), witness.intake.figures().fleets), ([false, false], 0));

    witness.request("shop/web", "east").unwrap();
    assert_eq!(witness.fleets().await, ["blog/web", "shop/web", "shop/web"]);
    let (again, _) = witness.joins.0.lock().unwrap().pop().unwrap();
    assert!(again.restored.record.is_none() && again.known.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_fleet_that_cannot_start_is_refused_with_the_cause_and_goes_when_nobody_asks() {
    let dir = tempfile::tempdir().unwrap();
    let file = FleetFile::open(Arc::new(StateDir::open(dir.path()).unwrap()), fleet("shop/web")).unwrap();
    file.begin(&name("former-name"), 1).unwrap();
    drop(file);
    let witness = Process::start(dir.path(), 2);
    for _ in 0..3 {
        sleep(FORGET_AFTER / 2).await;
        assert!(witness.request("shop/web", "east").unwrap_err().contains("former-name"));
    }
    sleep(FORGET_AFTER + RETRY * 2).await;
    assert_eq!(witness.intake.figures().fleets, 0);
}

#[test]
fn a_removed_record_is_never_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let state = Arc::new(StateDir::open(dir.path()).unwrap());
    let file = FleetFile::open(Arc::clone(&state), fleet("shop/web")).unwrap();
    file.begin(&name("witness"), 1).unwrap();
    file.remove().unwrap();
    assert!(file.remember(Vec::new()).is_err() && state.scoped_fleets().unwrap().is_empty());
}
