//! Reads one cluster for as long as the dashboard runs: members often, payloads at a limited rate, certificates rarely.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use futures::future::join_all;
use jiff::Timestamp;
use serde::Serialize;
use tokio::sync::watch::Sender;
use tokio::time::{Instant, sleep};

use super::payload::{Inspection, inspect};
use crate::args::ClusterArgs;
use crate::check::certificates::Material;
use crate::cluster::{CALL_TIMEOUT, Cluster, Member, connect, member_name};
use crate::leases::Sightings;
use crate::liveness::Renewal;
use crate::workloads;

/// The pause between two lists of MultiClusters, plus [`PER_OBJECT`] for each: long lists cost the API server more.
const INTERVAL: Duration = Duration::from_secs(1);
const PER_OBJECT: Duration = Duration::from_millis(10);
/// A login may open a browser window, so retries back off between these two.
const LOGIN_RETRY: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(300));
/// Payloads read concurrently.
const BATCH: usize = 8;
/// The pause for each request that a batch of payloads took: at most 10 requests a second on average.
const PER_REQUEST: Duration = Duration::from_millis(100);
/// How often idle loops look for work. That sends no request.
const TICK: Duration = Duration::from_millis(250);
/// How often certificates are read: after a new member or an error, and otherwise.
const CERTIFICATES: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(300));

/// What to read.
pub(super) struct Scope {
    pub(super) clusters: ClusterArgs,
    pub(super) secret: String,
    pub(super) service_account: String,
}

/// Everything known about one cluster.
#[derive(Clone)]
pub(super) struct Site {
    pub(super) context: String,
    /// Why the last poll failed.
    pub(super) error: Option<String>,
    /// The last poll that succeeded.
    pub(super) reading: Option<Arc<Reading>>,
    /// By [`Object::key`].
    pub(super) payloads: BTreeMap<String, Arc<Inspection>>,
    /// By [`Object::key`]: the certificate, or why it is unknown.
    pub(super) certificates: Arc<BTreeMap<String, Result<Certificate, String>>>,
}

impl Site {
    pub(super) fn new(context: String) -> Self {
        Self { context, error: None, reading: None, payloads: BTreeMap::new(), certificates: Arc::default() }
    }

    /// The last reading, unless it is stale.
    pub(super) fn fresh(&self, now: Timestamp) -> Option<&Arc<Reading>> {
        let is_recent = |reading: &&Arc<Reading>| age(reading.at, now) <= reading.interval() + CALL_TIMEOUT;
        self.reading.as_ref().filter(is_recent).filter(|_| self.error.is_none())
    }
}

/// By the wall clock, which keeps running while a laptop sleeps. A clock that was set back makes data old too.
pub(super) fn age(since: Timestamp, now: Timestamp) -> Duration {
    now.duration_since(since).unsigned_abs()
}

/// One successful poll.
pub(super) struct Reading {
    pub(super) cluster: Cluster,
    pub(super) objects: Vec<Object>,
    pub(super) at: Timestamp,
}

impl Reading {
    fn interval(&self) -> Duration {
        INTERVAL + PER_OBJECT.saturating_mul(self.objects.len().try_into().unwrap_or(u32::MAX))
    }
}

/// A MultiCluster as it was polled.
pub(super) struct Object {
    pub(super) object: MultiCluster,
    pub(super) renewal: Renewal,
    pub(super) fleet: String,
    pub(super) member: String,
    /// Unique in its cluster.
    pub(super) key: String,
    /// Changes when an earlier [`Inspection`] may no longer fit the status.
    pub(super) version: u64,
}

impl Object {
    fn new(Member { mut object, lease }: Member, context: &str) -> Self {
        object.metadata.managed_fields = None;
        let status = object.status.as_ref().map(|status| {
            let differs: Vec<_> = status.members.iter().map(|row| row.payload_differs).collect();
            let revisions = status.serving.as_ref().map(|serving| &serving.workloads);
            (status.leading, &status.inventory, revisions, differs)
        });
        let mut hasher = DefaultHasher::new();
        serde_json::to_vec(&(object.metadata.generation, status)).ok().hash(&mut hasher);
        Self {
            renewal: lease.renewal,
            fleet: object.fleet(),
            member: member_name(&object, context).to_owned(),
            key: workloads::key(&object),
            version: hasher.finish(),
            object,
        }
    }
}

/// The public facts of a member's certificate.
#[derive(Clone, Serialize)]
pub(super) struct Certificate {
    pub(super) expires: Timestamp,
    /// About the certificate or its CA.
    pub(super) warnings: Vec<String>,
}

pub(super) async fn run(scope: Scope, site: Sender<Site>) {
    let cluster = log_in(&scope, &site).await;
    tokio::join!(members(cluster, &site), payloads(&site), certificates(&scope, &site));
}

async fn log_in(scope: &Scope, site: &Sender<Site>) -> Cluster {
    let (mut pause, longest) = LOGIN_RETRY;
    loop {
        match connect(&scope.clusters).await.pop() {
            Some((_, Ok(cluster))) => return cluster,
            Some((_, Err(error))) => site.send_modify(|site| site.error = Some(error.to_string())),
            None => {}
        }
        sleep(pause).await;
        pause = longest.min(pause * 2);
    }
}

async fn members(mut cluster: Cluster, site: &Sender<Site>) {
    loop {
        // A Lease that changed during a gap in the polls may have stopped being renewed since.
        if site.borrow().fresh(Timestamp::now()).is_none() {
            cluster.sightings = Sightings::default();
        }
        let mut pause = INTERVAL;
        match cluster.members().await {
            Ok(members) => {
                let objects =
                    members.into_iter().map(|member| Object::new(member, &cluster.context)).collect();
                let reading = Reading { cluster: cluster.clone(), objects, at: Timestamp::now() };
                pause = reading.interval();
                site.send_modify(|site| {
                    let keys: BTreeSet<_> = reading.objects.iter().map(|one| &one.key).collect();
                    site.payloads.retain(|key, _| keys.contains(key));
                    (site.error, site.reading) = (None, Some(Arc::new(reading)));
                });
            }
            Err(error) => site.send_modify(|site| site.error = Some(error.to_string())),
        }
        sleep(pause).await;
    }
}

async fn next_reading(site: &Sender<Site>) -> Arc<Reading> {
    loop {
        sleep(TICK).await;
        if let Some(reading) = site.borrow().fresh(Timestamp::now()) {
            return Arc::clone(reading);
        }
    }
}

async fn payloads(site: &Sender<Site>) {
    loop {
        let reading = next_reading(site).await;
        let mut reads = Vec::new();
        for one in due(&reading, site) {
            reads.push(async {
                let inspection = inspect(&reading.cluster, one).await;
                let requests = inspection.requests;
                site.send_modify(|site| drop(site.payloads.insert(one.key.clone(), Arc::new(inspection))));
                requests
            });
        }
        let requests: usize = join_all(reads).await.into_iter().sum();
        sleep(PER_REQUEST.saturating_mul(requests.try_into().unwrap_or(u32::MAX))).await;
    }
}

/// The next batch: the most overdue first, so none starves.
fn due<'a>(reading: &'a Reading, site: &Sender<Site>) -> Vec<&'a Object> {
    let (site, now) = (site.borrow(), Timestamp::now());
    let overdue = |one: &'a Object| match site.payloads.get(&one.key) {
        Some(last) => Some((age(last.at, now).checked_sub(last.period(one))?, one)),
        None => Some((Duration::MAX, one)),
    };
    let mut due: Vec<_> = reading.objects.iter().filter_map(overdue).collect();
    due.sort_by_key(|(overdue, _)| std::cmp::Reverse(*overdue));
    due.into_iter().take(BATCH).map(|(_, one)| one).collect()
}

async fn certificates(scope: &Scope, site: &Sender<Site>) {
    let mut last: Option<Instant> = None;
    loop {
        let reading = next_reading(site).await;
        let known = Arc::clone(&site.borrow().certificates);
        let is_complete = reading.objects.iter().all(|one| known.get(&one.key).is_some_and(Result::is_ok));
        let period = if is_complete { CERTIFICATES.1 } else { CERTIFICATES.0 };
        if reading.objects.is_empty() || last.is_some_and(|last| last.elapsed() < period) {
            continue;
        }
        let objects = reading.objects.iter().map(|one| &one.object).collect();
        let secrets =
            crate::check::secrets(&scope.secret, &scope.service_account, &reading.cluster, objects).await;
        let mut unknown = match secrets {
            Some(_) => "no Secret with its certificate was found; set --secret or --service-account",
            None => "the daemon does not get its certificates from a Secret",
        }
        .to_owned();
        let mut materials = Vec::new();
        for secret in secrets.into_iter().flatten() {
            match secret {
                Ok(material) => materials.extend(material),
                Err(finding) => unknown = finding.message,
            }
        }
        let of =
            |one: &Object| (one.key.clone(), certificate(one, &materials).ok_or_else(|| unknown.clone()));
        let certificates = reading.objects.iter().map(of).collect();
        site.send_modify(|site| site.certificates = Arc::new(certificates));
        last = Some(Instant::now());
    }
}

/// If several Secrets name the member, any of them may be in use, so the first to expire counts.
fn certificate(one: &Object, materials: &[Material]) -> Option<Certificate> {
    let own = materials.iter().filter(|material| material.is_for(&one.fleet, &one.member));
    let certificates = own.filter_map(|Material { reports, .. }| {
        Some(Certificate {
            expires: reports.iter().find(|report| !report.is_authority)?.not_after,
            warnings: reports.iter().flat_map(|report| report.warnings.clone()).collect(),
        })
    });
    certificates.min_by_key(|certificate| certificate.expires)
}
