//! Keeps the ledger current, lets new pods be scheduled, and makes a stop wait for the last permit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_k8s_api::GUARD_LABEL;
use flagship_node::{Directive, boot_now};
use flagship_payload::GuardedPod;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::SelectAll;
use kube::api::DynamicObject;
use kube::runtime::watcher::{Config, Event};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::api::happenings::Happening;
use crate::api::watches::watch_objects;
use crate::payload::progress::Activity;
use crate::payload::step::Steps;

const RETRY: Duration = Duration::from_secs(1);
/// The watch may deliver a pod's end a moment after the stop has seen it.
const POLL: Duration = Duration::from_millis(50);

/// Watches the guarded pods in every namespace of the payload, for as long as it is polled.
pub(super) async fn follow(steps: &Steps) {
    let config = Config::default().labels(&format!("{GUARD_LABEL}={}", steps.owner.label()));
    let mut tracker = steps.tracker.subscribe();
    tracker.mark_changed();
    let mut events = SelectAll::new();
    // For each namespace, the UIDs of the list in progress.
    let mut listing: BTreeMap<String, Option<BTreeSet<String>>> = BTreeMap::new();
    steps.guard.watched.send_replace(false);
    loop {
        tokio::select! {
            biased;
            Some((namespace, event)) = events.next() => match event {
                Ok(event) => record(steps, namespace, event, &mut listing),
                Err(error) => warn!(%error, "cannot watch guarded pods, so new ones get no permit; retrying"),
            },
            _ = tracker.changed() => {
                for namespace in namespaces(steps) {
                    listing.entry(namespace.clone()).or_insert_with(|| {
                        let pods = watch_objects(steps.cluster.pods(&namespace), config.clone(), &steps.context.relist);
                        events.push(pods.map(move |event| (namespace.clone(), event)).boxed());
                        Some(BTreeSet::new())
                    });
                }
            }
        }
        steps.guard.watched.send_replace(listing.values().all(Option::is_none));
    }
}

fn namespaces(steps: &Steps) -> BTreeSet<String> {
    let tracked = steps.tracker.borrow();
    let workloads = tracked.inventory.iter().map(|(id, _)| id).filter(|id| id.has_pod_template());
    workloads.map(|id| &id.namespace).chain([&steps.owner.namespace]).cloned().collect()
}

fn record(
    steps: &Steps,
    namespace: String,
    event: Event<DynamicObject>,
    listing: &mut BTreeMap<String, Option<BTreeSet<String>>>,
) {
    let is_deleted = matches!(event, Event::Delete(_));
    match event {
        Event::Init => drop(listing.insert(namespace, Some(BTreeSet::new()))),
        Event::InitDone => {
            if let Some(uids) = listing.get_mut(&namespace).and_then(Option::take) {
                steps.guard.account.ledger().listed(&namespace, &uids);
            }
        }
        Event::InitApply(mut pod) | Event::Apply(mut pod) | Event::Delete(mut pod) => {
            pod.metadata.managed_fields = None;
            let pod = GuardedPod::of(&serde_json::to_value(pod).unwrap_or_default());
            if let Some(Some(uids)) = listing.get_mut(&namespace) {
                uids.insert(pod.uid.clone());
            }
            steps.guard.account.ledger().observe(pod, is_deleted, boot_now());
        }
    }
}

/// Removes the scheduling gate of new pods, for as long as it is polled. They then avoid the lost nodes (E146).
pub(super) async fn ungate(steps: &Steps) {
    let (mut watched, directive) = (steps.guard.watched.subscribe(), steps.node.directive());
    // The versions that were patched, which the watch still shows for a moment.
    let mut done = BTreeSet::new();
    loop {
        let _ = timeout(RETRY, watched.changed()).await;
        if !matches!(*directive.borrow(), Directive::Run { .. }) {
            continue;
        }
        let (mut gated, lost_nodes) = {
            let ledger = steps.guard.account.ledger();
            (Vec::from_iter(ledger.pods().filter(|pod| pod.gated.is_some()).cloned()), ledger.lost_nodes())
        };
        let before = std::mem::replace(&mut done, gated.iter().map(|pod| pod.version.clone()).collect());
        gated.retain(|pod| !before.contains(&pod.version));
        let results = join_all(gated.iter().map(|pod| steps.cluster.ungate(pod, &lost_nodes))).await;
        if let Some(error) =
            results.into_iter().filter_map(Result::err).find(|error| !matches!(error.code(), 404 | 409))
        {
            let note =
                format!("a guarded pod cannot start until the daemon removes its scheduling gate: {error}");
            steps.happenings.tell(Happening::warning("PodGated", note).event_only().throttled("gate".into()));
            done.clear();
            sleep(RETRY).await;
        }
    }
}

impl Steps {
    /// Waits until the permits of the previous process have ended, unless a successor has already waited for that (E144).
    pub(crate) async fn await_inherited_permits(&self) {
        let snapshot = self.node.snapshot();
        let permit = self.longest_permit(&snapshot.config);
        let left = self.guard.account.ledger().inherited_for(permit, self.guard.joined, boot_now());
        let is_last_leader = snapshot.leader.as_ref().is_none_or(|leader| *leader == snapshot.member);
        if self.progress.borrow().guard.is_some() && is_last_leader && !left.is_zero() {
            sleep(left).await;
        }
    }

    /// Ends all permits, and waits for those of pods that vanished without a report from their kubelet (E144).
    pub(crate) async fn await_last_permit(&self) {
        self.guard.account.ledger().is_closed = true;
        self.await_inherited_permits().await;
        loop {
            let Some(pod) = self.guard.account.ledger().still_permitted(boot_now()).map(GuardedPod::id)
            else {
                break;
            };
            let waiting = format!("{pod}, which may run until its permit ends");
            self.report(|progress| progress.activity = Activity::Deleting(Some(waiting)));
            sleep(POLL).await;
        }
        self.report(|progress| progress.activity = Activity::Idle);
    }
}
