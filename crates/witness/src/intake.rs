//! The scoped fleets of a witness with a cluster identity: taken when a cluster asks, resumed from their records, and
//! dropped when they are gone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_node::KnownMember;
use flagship_types::{Callsign, MemberName};
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::error::StateError;
use crate::file::FleetFile;
use crate::ports::Joiner;
use crate::serve::{FleetSettings, Outcome, RETRY, Seat, Settings};
use crate::state_dir::StateDir;
use crate::telling::Teller;

/// How long a fleet stays without a member. The cluster that asked for it dials within half of that, and a deleted
/// application must not be reported as having no leader.
const AFTER_ALL_LEFT: Duration = Duration::from_secs(10);
/// From this share of the limit on, in percent, each new fleet is logged as a warning.
const WARN_AT_PERCENT: usize = 80;
/// Clusters whose refusals are counted by name. Further ones are counted together.
const MAX_COUNTED: usize = 256;
/// No cluster can have this name.
const OTHERS: &str = "_others";

/// Which fleets a witness takes, and for how long.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct IntakeSettings {
    /// The name in its cluster certificate.
    pub name: MemberName,
    /// No new fleet is taken while it has so many. Fleets with a record are always resumed.
    pub max_fleets: usize,
    /// A fleet whose members have not left is dropped after so long without a link, counted while the process runs.
    pub forget_after: Duration,
    /// As [`FleetSettings::admit`].
    pub admit: BTreeMap<Callsign, u64>,
}

impl IntakeSettings {
    /// Without admissions.
    pub fn new(name: MemberName, max_fleets: usize, forget_after: Duration) -> Self {
        Self { name, max_fleets, forget_after, admit: BTreeMap::new() }
    }
}

/// How much of the limit is used, and by whom.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct IntakeFigures {
    /// Fleets that count towards the limit.
    pub fleets: usize,
    /// The limit.
    pub max_fleets: usize,
    /// For each cluster, the fleets that it is a member of.
    pub by_cluster: BTreeMap<String, u64>,
    /// For each cluster, its requests that were refused.
    pub refused: BTreeMap<String, u64>,
}

/// Takes requests for fleets. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Intake(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    settings: IntakeSettings,
    dir: Arc<StateDir>,
    table: Mutex<Table>,
    arrived: Notify,
}

#[derive(Debug, Default)]
struct Table {
    /// An entry lasts as long as its task and its file, so a fleet never has two nodes or two records.
    fleets: BTreeMap<Callsign, Entry>,
    /// Entries that have no task yet.
    arrivals: Vec<Callsign>,
    refused: BTreeMap<String, u64>,
    teller: Teller,
}

#[derive(Debug, Default)]
struct Entry {
    /// Its members, or the cluster that asked for it.
    clusters: Vec<MemberName>,
    /// Why it has no node, and since when no cluster has asked for it.
    trouble: Option<(String, Instant)>,
}

impl Table {
    fn by_cluster(&self) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        for cluster in self.fleets.values().flat_map(|entry| &entry.clusters) {
            *counts.entry(cluster.to_string()).or_default() += 1;
        }
        counts
    }

    /// Who uses most of the limit, as the end of a sentence.
    fn heaviest(&self) -> String {
        let most = self.by_cluster().into_iter().max_by_key(|(_, count)| *count);
        most.map(|(cluster, count)| format!("; {count} of these fleets include cluster {cluster}"))
            .unwrap_or_default()
    }

    fn refuse(&mut self, cluster: &MemberName, cause: String) -> String {
        let is_counted = self.refused.len() < MAX_COUNTED || self.refused.contains_key(cluster.as_str());
        *self.refused.entry(if is_counted { cluster.as_str() } else { OTHERS }.into()).or_default() += 1;
        self.teller
            .tell_trouble(&format!("refused a request from cluster {cluster} to vote in a fleet: {cause}"));
        cause
    }
}

impl Intake {
    pub(crate) fn new(settings: IntakeSettings, dir: Arc<StateDir>) -> Result<Self, StateError> {
        let arrivals = dir.scoped_fleets()?;
        let fleets = arrivals.iter().map(|fleet| (fleet.clone(), Entry::default())).collect();
        let table = Mutex::new(Table { fleets, arrivals, ..Table::default() });
        Ok(Self(Arc::new(Shared { settings, dir, table, arrived: Notify::new() })))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts serving a fleet for an authenticated cluster, unless it is served already. The error is for that cluster.
    pub fn request(&self, fleet: &Callsign, cluster: &MemberName) -> Result<(), String> {
        let (mut table, limit) = (self.table(), self.0.settings.max_fleets);
        if !fleet.is_scoped() {
            return Err(table.refuse(
                cluster,
                "this fleet's callsign is not of the form NAMESPACE/NAME, so the witness does not add it \
                 automatically. Pass the callsign to the witness with --callsign"
                    .into(),
            ));
        }
        let is_full = table.fleets.len() >= limit;
        match table.fleets.get_mut(fleet) {
            Some(Entry { trouble: Some((trouble, asked)), .. }) => {
                *asked = Instant::now();
                let cause = format!("the witness cannot serve fleet {fleet}: {trouble}");
                return Err(table.refuse(cluster, cause));
            }
            Some(_) => return Ok(()),
            None if is_full => {
                let heaviest = table.heaviest();
                let cause = format!(
                    "the witness has reached its limit of {limit} fleets{heaviest}. Raise the witness's \
                     --max-fleets"
                );
                return Err(table.refuse(cluster, cause));
            }
            None => {}
        }
        table.fleets.insert(fleet.clone(), Entry { clusters: vec![cluster.clone()], trouble: None });
        table.arrivals.push(fleet.clone());
        self.0.arrived.notify_one();
        let count = table.fleets.len();
        match count.saturating_mul(100) >= limit.saturating_mul(WARN_AT_PERCENT) {
            true => {
                warn!(%fleet, %cluster, "serving a new fleet ({count} of at most {limit}{}). Raise \
                    --max-fleets before the limit is reached", table.heaviest());
            }
            false => info!(%fleet, %cluster, "serving a new fleet ({count} of at most {limit})"),
        }
        Ok(())
    }

    /// For the metrics.
    pub fn figures(&self) -> IntakeFigures {
        let (table, max_fleets) = (self.table(), self.0.settings.max_fleets);
        let (by_cluster, refused) = (table.by_cluster(), table.refused.clone());
        IntakeFigures { fleets: table.fleets.len(), max_fleets, by_cluster, refused }
    }

    /// Waits for fleets that need a task.
    pub(crate) async fn arrivals(&self) -> Vec<Callsign> {
        while self.table().arrivals.is_empty() {
            self.0.arrived.notified().await;
        }
        std::mem::take(&mut self.table().arrivals)
    }

    /// A fleet without members still counts for those that it had last.
    pub(crate) fn set_members(&self, fleet: &Callsign, members: &[KnownMember]) {
        if let Some(entry) = self.table().fleets.get_mut(fleet).filter(|_| !members.is_empty()) {
            entry.clusters = members.iter().map(|member| member.name.clone()).collect();
        }
    }

    /// Records why a fleet has no node, for the clusters that ask. Returns whether none has for so long that it is gone.
    pub(crate) fn set_trouble(&self, fleet: &Callsign, trouble: Option<&str>) -> bool {
        let mut table = self.table();
        let Some(entry) = table.fleets.get_mut(fleet) else { return false };
        let asked = entry.trouble.take().map_or_else(Instant::now, |(_, asked)| asked);
        entry.trouble = trouble.map(|trouble| (trouble.to_owned(), asked));
        trouble.is_some() && asked.elapsed() >= self.0.settings.forget_after
    }

    /// After how long without a link a fleet is gone.
    pub(crate) fn patience(&self, all_left: bool) -> Duration {
        if all_left { AFTER_ALL_LEFT } else { self.0.settings.forget_after }
    }

    /// The task of one fleet. If it is asked for again after it was dropped, the witness is a voter without a record, and
    /// hears all other voters before it votes (E10).
    pub(crate) async fn serve(
        self,
        callsign: Callsign,
        settings: Arc<Settings>,
        joiner: Arc<dyn Joiner>,
        stop: CancellationToken,
    ) {
        let Some(file) = stop.run_until_cancelled(self.open(&callsign)).await else { return };
        let IntakeSettings { name, admit, .. } = &self.0.settings;
        let admit = admit.get(&callsign).copied();
        let fleet = FleetSettings {
            callsign: callsign.clone(),
            member: Some(name.clone()),
            seeds: Vec::new(),
            admit,
        };
        let mut seat = Seat::new(settings, fleet, Arc::clone(&file), joiner, stop);
        seat.intake = Some(self.clone());
        if seat.serve().await != Outcome::Gone {
            return;
        }
        match blocking(move || file.remove()).await {
            Ok(()) => info!("the fleet no longer exists; deleted its voting record"),
            Err(error) => warn!(error, "the fleet no longer exists, but its voting record cannot be deleted"),
        }
        self.table().fleets.remove(&callsign);
    }

    /// A record that cannot be read holds up its own fleet only (E16).
    async fn open(&self, callsign: &Callsign) -> Arc<FleetFile> {
        let mut teller = Teller::default();
        loop {
            let (dir, fleet) = (Arc::clone(&self.0.dir), callsign.clone());
            let opened = blocking(move || FleetFile::open(dir, fleet)).await;
            // A damaged record is never deleted: a person decides.
            self.set_trouble(
                callsign,
                opened.is_err().then_some("its voting record is unreadable; see the witness's log"),
            );
            match opened {
                Ok(file) => return Arc::new(file),
                Err(error) => {
                    teller.tell_trouble(&format!("the witness cannot serve fleet {callsign}: {error}"));
                }
            }
            sleep(RETRY).await;
        }
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StateError> + Send + 'static,
) -> Result<T, String> {
    spawn_blocking(work).await.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

#[cfg(test)]
#[path = "intake_tests.rs"]
mod tests;
