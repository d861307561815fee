//! One watch on all MultiClusters, and one worker for each of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{ClusterSettings, Fencing, Lockdown};
use flagship_payload::{Capacity, SharedApi};
use futures::StreamExt;
use kube::runtime::events::{Recorder, Reporter};
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::api::annotations::priority;
use crate::api::request::Caller;
use crate::api::watches::watch_objects;
use crate::api::{admission, finalizer};
use crate::daemon::context::{Context, Identity, Options};
use crate::daemon::ports::{Joiner, Observer};
use crate::daemon::relist::Relist;
use crate::daemon::shares::Shares;
use crate::daemon::stop_schedule::StopSchedule;
use crate::daemon::tasks::AbortOnDrop;
use crate::fencing::{leftovers, policy};
use crate::member::departure::HANDOVER_TIMEOUT;
use crate::replica::api_node;
use crate::replica::replicas::Replicas;
use crate::supervisor::readiness;
use crate::supervisor::worker::{Shared, Worker};

/// Workers are looked after this often: one that ended although its object is there is started again.
const CHECK: Duration = Duration::from_secs(5);
/// How long all workers together may take to end after those that give a lead up had their time for that. With nothing to
/// give up they end at once.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves all MultiClusters of one cluster.
pub struct Controller {
    context: Arc<Context>,
    workers: BTreeMap<Key, Entry>,
    shared: Shared,
}

/// Namespace and name.
type Key = (String, String);

struct Entry {
    identity: Identity,
    object: watch::Sender<Arc<MultiCluster>>,
    gone: CancellationToken,
    task: JoinHandle<()>,
}

impl Controller {
    /// Over a client whose own retries are off and whose read timeout is set. Nothing is asked yet.
    pub fn new(
        client: Client,
        options: Options,
        joiner: Arc<dyn Joiner>,
        observer: Arc<dyn Observer>,
    ) -> Self {
        Self::configured(client, options, Lockdown::default(), None, joiner, observer)
    }

    /// As [`Self::new`], with limits for all MultiClusters, and with the cluster's identity if it has one.
    pub fn configured(
        client: Client,
        options: Options,
        lockdown: Lockdown,
        cluster: Option<ClusterSettings>,
        joiner: Arc<dyn Joiner>,
        observer: Arc<dyn Observer>,
    ) -> Self {
        let reporter = Reporter { controller: "flagship".into(), instance: Some(options.holder.clone()) };
        let recorder = Recorder::new(client.clone(), reporter);
        let shutdown = CancellationToken::new();
        let context = Arc::new(Context {
            client,
            options,
            lockdown,
            cluster,
            callsigns: Default::default(),
            joiner,
            observer,
            recorder,
            unservable: Default::default(),
            relist: Relist::default(),
            api: SharedApi::default(),
            capacity: Capacity::default(),
            shares: Shares::default(),
            stop_backlog: Arc::default(),
            stop_schedule: StopSchedule::default(),
            failbacks: Default::default(),
            issuer: Default::default(),
            started: tokio::time::Instant::now(),
            shutdown,
        });
        let shared = Shared { replicas: Replicas::of(&context), ..Shared::default() };
        Self { context, workers: BTreeMap::new(), shared }
    }

    /// Handles Leases as release ed2d73d does, for simulations of a rolling update.
    #[doc(hidden)]
    #[must_use]
    pub fn without_process_lease(mut self) -> Self {
        self.shared.replicas = None;
        self
    }

    /// Serves until `shutdown` is set; then ends every member in order. Takes well under a second for that, for a payload
    /// that is handed over or stopped as long as that takes, at most half a minute.
    pub async fn run(mut self, shutdown: CancellationToken) {
        // Starts once a list has succeeded: before that it would only repeat the failures of the watch.
        let mut readiness = None;
        let client = self.context.client.clone();
        let api: Api<MultiCluster> = match &self.context.options.namespace {
            Some(namespace) => Api::namespaced(client, namespace),
            None => Api::all(client),
        };
        let mut events = watch_objects(api, watcher::Config::default(), &self.context.relist);
        let _admission = AbortOnDrop(tokio::spawn(admission::follow(Arc::clone(&self.context))));
        let mut listed = BTreeSet::new();
        let mut check = tokio::time::interval(CHECK);
        check.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = shutdown.cancelled() => break,
                _ = check.tick() => self.look_after_workers(),
                event = events.next() => match event {
                    Some(Ok(event)) => {
                        if readiness.is_none() && !matches!(event, Event::Init) {
                            let establish = readiness::establish(Arc::clone(&self.context));
                            readiness = Some([AbortOnDrop(tokio::spawn(establish)), self.find_api_node()]);
                        }
                        self.event(event, &mut listed);
                    }
                    Some(Err(error)) => {
                        if readiness.is_none() {
                            self.context.observer.readiness(Err(format!("cannot list MultiClusters: {error}")));
                        }
                        tell_interrupted(&error);
                    }
                    // A watcher retries for ever.
                    None => break,
                },
            }
        }
        self.shut_down().await;
    }

    fn find_api_node(&self) -> AbortOnDrop {
        let caller = Caller::new(Arc::clone(&self.context.observer));
        AbortOnDrop(tokio::spawn(api_node::look_out(
            self.context.client.clone(),
            caller,
            self.shared.api_node.clone(),
        )))
    }

    fn event(&mut self, event: Event<MultiCluster>, listed: &mut BTreeSet<Key>) {
        self.context.callsigns.observe(&event);
        match event {
            Event::Init => listed.clear(),
            Event::InitApply(object) => {
                listed.extend(self.apply(object));
            }
            Event::InitDone => {
                for (_, entry) in self.workers.iter().filter(|(key, _)| !listed.contains(*key)) {
                    entry.gone.cancel();
                }
                tokio::spawn(leftovers::remove(Arc::clone(&self.context), None));
            }
            Event::Apply(object) => {
                self.apply(object);
            }
            Event::Delete(object) => {
                let Some(identity) = Identity::of(&object) else { return };
                let entry = self.workers.get(&key(&identity));
                if let Some(entry) = entry.filter(|entry| entry.identity == identity) {
                    entry.gone.cancel();
                }
                if object.spec.election.fencing == Some(Fencing::AdmissionPolicy) {
                    tokio::spawn(leftovers::remove(Arc::clone(&self.context), Some(policy::name(&identity))));
                }
            }
        }
    }

    /// Hands an object to its worker, a new one if there is none for this very object.
    fn apply(&mut self, object: MultiCluster) -> Option<Key> {
        let Some(identity) = Identity::of(&object) else {
            warn!(name = ?object.metadata.name, "ignoring a MultiCluster that has no UID, namespace or valid name");
            return None;
        };
        let key = key(&identity);
        self.context.api.member(&identity.owner()).enter(priority(&object).unwrap_or_default());
        let object = Arc::new(object);
        match self.workers.get(&key) {
            Some(entry) if entry.identity == identity && !entry.gone.is_cancelled() => {
                entry.object.send_replace(object);
            }
            Some(_) | None => self.start(identity, object),
        }
        Some(key)
    }

    /// Starts a worker. One that serves another object of the same name ends first.
    fn start(&mut self, identity: Identity, object: Arc<MultiCluster>) {
        let key = key(&identity);
        let before = self.workers.remove(&key);
        // For a single member, a process Lease would only add requests.
        if let Some(replicas) = self.shared.replicas.as_ref().filter(|_| !self.workers.is_empty()) {
            replicas.start();
        }
        let (sender, receiver) = watch::channel(object);
        let gone = CancellationToken::new();
        let worker = Worker {
            context: Arc::clone(&self.context),
            identity: identity.clone(),
            object: receiver,
            gone: gone.clone(),
            shared: self.shared.clone(),
        };
        let task = tokio::spawn(async move {
            if let Some(before) = before {
                before.gone.cancel();
                if let Err(error) = before.task.await {
                    warn!(%error, "internal error: the task that managed a MultiCluster crashed; starting \
                        a new task");
                }
            }
            worker.run().await;
        });
        self.workers.insert(key, Entry { identity, object: sender, gone, task });
    }

    /// Forgets workers of objects that are gone; starts those anew that ended although their object is there and has
    /// something to do for them.
    fn look_after_workers(&mut self) {
        for (_, entry) in
            self.workers.extract_if(.., |_, entry| entry.task.is_finished() && entry.gone.is_cancelled())
        {
            self.context.api.member(&entry.identity.owner()).leave();
        }
        let is_needed =
            |entry: &&Entry| entry.task.is_finished() && !finalizer::is_let_go(&entry.object.borrow());
        let ended: Vec<_> = self.workers.values().filter(is_needed).collect();
        let again: Vec<_> =
            ended.iter().map(|entry| (entry.identity.clone(), entry.object.borrow().clone())).collect();
        for (identity, object) in again {
            self.start(identity, object);
        }
    }

    async fn shut_down(self) {
        info!(members = self.workers.len(), "ending");
        if let Some(replicas) = &self.shared.replicas {
            replicas.announce_end();
        }
        self.context.shutdown.cancel();
        // Keep the entries until all workers ended: dropping one closes its channel, and the worker takes that for a deleted
        // object.
        let mut workers = self.workers;
        let all = futures::future::join_all(workers.values_mut().map(|entry| &mut entry.task));
        if tokio::time::timeout(HANDOVER_TIMEOUT + END_TIMEOUT, all).await.is_err() {
            warn!("timed out waiting for work on some MultiClusters to finish; the daemon shuts down anyway");
        }
        if let Some(replicas) = &self.shared.replicas {
            replicas.stop().await;
        }
    }
}

/// Without the watch no status is written, so the log is the only place for the cause.
fn tell_interrupted(error: &watcher::Error) {
    use watcher::Error::{InitialListFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status)) | WatchStartFailed(kube::Error::Api(status))
            if matches!(status.code, 403 | 404) =>
        {
            let cause = match status.code {
                403 => {
                    "missing RBAC permission to watch MultiClusters; retrying. Apply the RBAC objects \
                     that flagship install prints"
                }
                _ => {
                    "the MultiCluster CRD is not installed; retrying. To install it: flagship crd | \
                     kubectl apply --server-side -f -"
                }
            };
            warn!(error = status.message.trim(), "{cause}");
        }
        _ => warn!(%error, "watch on MultiClusters interrupted; retrying"),
    }
}

fn key(identity: &Identity) -> Key {
    (identity.namespace.clone(), identity.name.clone())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::json;

    use super::*;
    use crate::daemon::ports::NoObserver;
    use crate::fixtures::{Joins, api_server, context, refusal, refuses_to_join};

    #[tokio::test(start_paused = true)]
    async fn an_object_that_only_others_hold_is_left_alone() {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        let client = api_server(move |_, _, _| {
            counter.fetch_add(1, Ordering::Relaxed);
            refusal(404, "NotFound")
        });
        let Context { client, options, joiner, .. } = context(client, Arc::new(Joins(refuses_to_join)));
        let mut controller = Controller::new(client, options, joiner, Arc::new(NoObserver));
        let object = json!({
            "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster",
            "metadata": {"name": "newyork", "namespace": "default", "uid": "u-1", "finalizers": ["example.com/other"],
                "deletionTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"port": 9990},
        });
        let object: MultiCluster = serde_json::from_value(object).unwrap();
        let mut tasks = BTreeSet::new();
        for _ in 0..5 {
            // Others write to it, too.
            let key = controller.apply(object.clone()).unwrap();
            tokio::time::sleep(CHECK).await;
            controller.look_after_workers();
            tasks.insert(controller.workers[&key].task.id().to_string());
        }
        assert_eq!((tasks.len(), requests.load(Ordering::Relaxed)), (1, 0));
    }
}
