//! Tries all the time whether the payload that runs here could be stopped: in mode Quorum another cluster starts it when this
//! one has lost its lease, and relies on that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, conditions, short_hash};
use flagship_node::{Command, ElectionInput, NodeHandle};
use flagship_payload::{Cluster, Inventory, Owner, Tracker, TriedDelete, TriedStop, Urgency};
use flagship_types::quorum::pods_time;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use tokio::sync::watch;
use tokio::time::{Instant, Interval};
use tracing::debug;

use crate::api::reasons::CANNOT_STOP;
use crate::api::request::{Caller, Verb};
use crate::daemon::context::Context;
use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::stop_backlog::{Counted, StopBacklog};
use crate::daemon::stop_schedule::{AGAIN, Enrolled, Passed};
use crate::daemon::tasks::amend;
use crate::daemon::webhooks::{Called, Webhook};
use crate::payload::guard::state::current_permit;
use crate::payload::progress::{Progress, Stops};
use crate::replica::lease::ReplicaLeaseWatch;

/// How soon it is tried again after a refusal, and while the payload is new.
pub(crate) const SOON: Duration = Duration::from_secs(2);

/// A new connection takes as long now and then.
const LEAST: Duration = Duration::from_secs(1);

/// One member's trials. The result of the last one stands until the schedule asks for another (E135).
pub(crate) struct Trials {
    context: Arc<Context>,
    owner: Owner,
    enrolled: Option<Enrolled>,
    counted: Option<Counted>,
    last: Option<Last>,
    /// The last trial was the first to fail.
    has_just_failed: bool,
}

struct Last {
    passed: Passed,
    inventory: Inventory,
    stop_grace: Duration,
    untried: Option<String>,
}

impl Trials {
    pub(crate) fn new(context: Arc<Context>, owner: Owner) -> Self {
        Self { context, owner, enrolled: None, counted: None, last: None, has_just_failed: false }
    }

    /// There is nothing to stop.
    pub(crate) fn rest(&mut self) {
        (self.enrolled, self.counted, self.last) = (None, None, None);
    }

    /// Returns why something could not be tried, if that is so.
    ///
    /// # Errors
    /// A sentence: a delete was refused, or would take so long that pods could not end in time.
    pub(crate) async fn would_stop(
        &mut self,
        cluster: &Cluster,
        inventory: &Inventory,
        stop_grace: Duration,
    ) -> Result<Option<String>, String> {
        let schedule = self.context.stop_schedule.clone();
        self.enrolled.get_or_insert_with(|| schedule.enrol());
        // A guess, until a trial has found the pods.
        self.counted.get_or_insert_with(|| {
            Counted::new(StopBacklog::of(&self.context, cluster, &self.owner), inventory.iter().count())
        });
        if let Some(last) = &self.last
            && (&last.inventory, last.stop_grace) == (inventory, stop_grace)
            && !schedule.claim(&last.passed)
        {
            return Ok(last.untried.clone());
        }
        let cluster = cluster.clone().sharing(self.context.api.member(&self.owner));
        let (before, began) = (self.last.take(), Instant::now());
        // The other half of the time is for the pods.
        let patience = (pods_time(stop_grace) / 2).max(LEAST);
        // Until a failure is confirmed, the fleet counts on a stop that may not work.
        let is_in_doubt = std::mem::take(&mut self.has_just_failed)
            || before.as_ref().is_some_and(|before| schedule.is_in_doubt(&before.passed));
        let TriedStop { deletes, objects, untried, .. } =
            (if is_in_doubt { Urgency::Stop } else { Urgency::Trial })
                .scope(cluster.dry_run_deletes(&self.owner, inventory, patience))
                .await
                .map_err(|error| {
                    self.has_just_failed = before.inspect(|before| schedule.failed(&before.passed)).is_some();
                    error.to_string()
                })?;
        self.counted.iter_mut().for_each(|counted| counted.set(objects));
        let namespaces: BTreeSet<_> = inventory
            .iter()
            .map(|(id, _)| &id.namespace)
            .chain(deletes.iter().map(|one| &one.namespace))
            .cloned()
            .collect();
        let mut called = self.webhooks_of(&deletes).await;
        if untried.is_some() {
            // A webhook with side effects has ended the dry run, perhaps before the others.
            called.maybe.append(&mut called.surely);
        }
        let share = f64::midpoint(1.0, spread(&self.owner));
        let passed = Passed { began, namespaces: Vec::from_iter(namespaces), called, share };
        self.last = Some(Last { passed, inventory: inventory.clone(), stop_grace, untried: untried.clone() });
        Ok(untried)
    }

    /// The time between two trials that pass.
    pub(crate) async fn pause(&self) {
        match &self.last {
            Some(last) => self.context.stop_schedule.pause(&last.passed).await,
            None => tokio::time::sleep(AGAIN).await,
        }
    }

    async fn webhooks_of(&self, deletes: &[TriedDelete]) -> Called {
        let webhooks = self.context.stop_schedule.webhooks().unwrap_or_default();
        let mut labels = BTreeMap::new();
        if webhooks.iter().any(Webhook::selects_namespaces) {
            let api: Api<Namespace> = Api::all(self.context.client.clone());
            let caller = Caller::new(Arc::clone(&self.context.observer));
            let namespaces: BTreeSet<_> = deletes.iter().map(|delete| &delete.namespace).collect();
            for name in namespaces.into_iter().filter(|name| !name.is_empty()) {
                if let Ok(namespace) = caller.call(Verb::Get, api.get_metadata(name)).await {
                    labels.insert(name.clone(), namespace.metadata.labels.unwrap_or_default());
                }
            }
        }
        Called::by(deletes, &webhooks, &labels)
    }
}

/// From 0 to 1, always the same for a member: spreads periodic work over time.
pub(crate) fn spread(owner: &Owner) -> f64 {
    let hash = short_hash(&owner.label());
    let number = hash.get(..4).and_then(|digits| u16::from_str_radix(digits, 16).ok());
    f64::from(number.unwrap_or_default()) / f64::from(u16::MAX)
}

/// What an earlier process knew. One that has just started believes that until it has tried itself.
pub(crate) fn remembered(status: &MultiClusterStatus) -> Stops {
    let protected = conditions::get(&status.conditions, ConditionType::SplitBrainProtected);
    match protected.is_some_and(|protected| protected.reason == CANNOT_STOP) {
        true => Stops::Refused(
            "a dry run of stopping the payload failed before the daemon restarted. The daemon will repeat \
             the dry run, and this condition will then clear or show the cause"
                .into(),
        ),
        false => Stops::NotAsked,
    }
}

/// Has the voters wait longer while this daemon has more to stop than fits into the stop grace (E136), or pods
/// hold permits from longer timings (E147).
pub(crate) async fn announce_backlog(
    stops: Arc<StopBacklog>,
    node: NodeHandle,
    progress: watch::Sender<Progress>,
    mut ticks: Interval,
) {
    let (mut changed, mut announced) = (node.changed(), Duration::ZERO);
    loop {
        let is_guarded = progress.borrow().guard.is_some();
        tokio::select! {
            _ = ticks.tick() => {}
            Ok(()) = changed.changed(), if is_guarded => {}
        }
        let (snapshot, has_payload) = (node.snapshot(), !progress.borrow().inventory.is_empty());
        let backlog = match snapshot.quorum && has_payload {
            true => stops.beyond(snapshot.config.stop_grace),
            false => Duration::ZERO,
        };
        let longest = progress.borrow().guard.as_ref().map(|report| report.longest_permit(&snapshot.config));
        let added = longest.unwrap_or_default().saturating_sub(current_permit(&snapshot.config)).max(backlog);
        if std::mem::replace(&mut announced, added) != added {
            node.tell(Command::Election(ElectionInput::StopBacklog(added))).await;
        }
        if progress.borrow().stop_backlog != backlog {
            amend(&progress, |progress| progress.stop_backlog = backlog);
        }
    }
}

/// Runs for as long as it is polled.
pub(crate) async fn try_to_stop(
    cluster: Cluster,
    mut trials: Trials,
    node: NodeHandle,
    replica_lease: ReplicaLeaseWatch,
    tracker: Tracker,
    progress: watch::Sender<Progress>,
) {
    let mut refused_before = matches!(progress.borrow().stops, Stops::Refused(_));
    loop {
        let (inventory, snapshot) = (tracker.borrow().inventory.clone(), node.snapshot());
        let matters = snapshot.quorum && !inventory.is_empty();
        if !matters || planted::has(PlantedBug::StopsUntried) {
            note(&progress, Stops::NotAsked);
            refused_before = false;
            trials.rest();
            tokio::time::sleep(SOON).await;
            continue;
        }
        let mut trial = Box::pin(async {
            let tried = trials.would_stop(&cluster, &inventory, snapshot.stop_grace).await?;
            // Dry runs pass on a full etcd. Only the renewals show that real writes do.
            match replica_lease.held_until() {
                Some(_) => Ok(tried),
                None if planted::has(PlantedBug::ReadsAreEnough) => Ok(tried),
                None => {
                    Err("the daemon could not renew its own Lease in time. The API server may be failing \
                        other writes too, including deletes of the payload"
                        .into())
                }
            }
        });
        let tried: Result<_, String> = match tokio::time::timeout(SOON, &mut trial).await {
            Ok(tried) => tried,
            Err(_) => {
                if progress.borrow().stops == Stops::NotAsked {
                    note(&progress, Stops::Untried(None));
                }
                (&mut trial).await
            }
        };
        drop(trial);
        match tried {
            Ok(untried) => {
                note(&progress, untried.map_or(Stops::Accepted, |untried| Stops::Untried(Some(untried))));
                refused_before = false;
                trials.pause().await;
            }
            Err(error) => {
                debug!(error, "dry run failed: this member would be unable to stop the payload");
                // One answer says nothing: an API server that has just started refuses what it takes a moment later.
                if refused_before {
                    note(&progress, Stops::Refused(error));
                }
                refused_before = true;
                tokio::time::sleep(SOON).await;
            }
        }
    }
}

fn note(progress: &watch::Sender<Progress>, stops: Stops) {
    amend(progress, |progress| progress.stops = stops);
}
