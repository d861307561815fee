//! What the members of one daemon share about its replicas: the process Lease, and the watch on all Leases (E134).

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flagship_k8s_api::short_hash;
use futures::{FutureExt, StreamExt};
use kube::Api;
use kube::runtime::watcher;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::api::request::Caller;
use crate::api::watches::{refusal_code, watch_objects};
use crate::daemon::context::Context;
use crate::daemon::shares::Shares;
use crate::daemon::tasks::{AbortOnDrop, amend, until};
use crate::replica::directory::{Directory, MAX_LAG};
use crate::replica::process_lease::{Keeper, ProcessLeases};
use crate::replica::record::Claims;

/// How long members wait for the process Lease at the start, to save a write each.
const START_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest that a watch which is behind gets before it is restarted.
const MAX_PATIENCE: Duration = Duration::from_secs(80);
/// How often abandoned process Leases are looked for.
const SWEEP: Duration = Duration::from_secs(5);

pub(crate) struct Replicas {
    pub(super) leases: ProcessLeases,
    holder: String,
    node: Option<String>,
    pub(super) directory: watch::Sender<Directory>,
    claims: watch::Sender<Claims>,
    /// How many members this process acts for.
    acting: watch::Sender<usize>,
    /// The waits for the end of other replicas' process Leases, by name: all members share one.
    endings: Shares,
    task: Mutex<Option<AbortOnDrop>>,
}

pub(super) struct Ending {
    /// Set when the process Lease has ended.
    pub over: CancellationToken,
    _task: AbortOnDrop,
}

/// Takes a claim back when it is dropped.
struct Undo<F: FnMut()>(F);

impl<F: FnMut()> Drop for Undo<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

impl Replicas {
    /// `None`: each member's Leases are in its own namespace, so they share nothing.
    pub(crate) fn of(context: &Context) -> Option<Arc<Self>> {
        let options = &context.options;
        let namespace = options.lease_namespace.as_ref().or(options.namespace.as_ref())?;
        let leases = ProcessLeases {
            api: Api::namespaced(context.client.clone(), namespace),
            caller: Caller::new(Arc::clone(&context.observer)),
            relist: context.relist.clone(),
        };
        Some(Arc::new(Self {
            leases,
            holder: options.holder.clone(),
            node: options.node.clone(),
            directory: watch::Sender::new(Directory::new(options.holder.clone())),
            claims: watch::Sender::default(),
            acting: watch::Sender::default(),
            endings: Shares::default(),
            task: Mutex::default(),
        }))
    }

    /// For all members' requests: the Leases are their probe of the API server.
    pub(crate) fn caller(&self) -> Caller {
        self.leases.caller.clone()
    }

    /// Starts the watch and the process Lease, unless they run.
    pub(crate) fn start(self: &Arc<Self>) {
        let mut task = self.task.lock().unwrap_or_else(PoisonError::into_inner);
        task.get_or_insert_with(|| AbortOnDrop(tokio::spawn(Arc::clone(self).run())));
    }

    /// Returns once it is known whether the process Lease can stand for members, or after a moment.
    pub(crate) async fn settled(&self) {
        if self.task.lock().unwrap_or_else(PoisonError::into_inner).is_some() {
            let is_known = |directory: &Directory| directory.has_failed || directory.trusted().is_some();
            let _ = timeout(START_TIMEOUT, until(&mut self.directory.subscribe(), is_known)).await;
        }
    }

    /// Tells the other replicas not to leave new members to this one.
    pub(crate) fn announce_end(&self) {
        amend(&self.claims, |claims| claims.is_ending = true);
    }

    /// Stops renewing. The process Lease is deleted only if no member relies on it any more.
    pub(crate) async fn stop(&self) {
        drop(self.task.lock().unwrap_or_else(PoisonError::into_inner).take());
        let own = self.directory.borrow().own.clone();
        if let Some(own) = own.filter(|_| self.acting() == 0) {
            self.leases.delete(&own.name, None).await;
        }
    }

    pub(super) fn acting(&self) -> usize {
        *self.acting.borrow()
    }

    /// For how many members another replica acts.
    pub(super) fn waiting(&self) -> usize {
        self.claims.borrow().waits.len()
    }

    pub(super) fn members(&self) -> usize {
        self.acting() + self.waiting()
    }

    /// Counts a member as served by this process until the result is dropped.
    pub(super) fn act(self: &Arc<Self>) -> impl Drop + use<> {
        self.count(1);
        let replicas = Arc::clone(self);
        Undo(move || replicas.count(-1))
    }

    fn count(&self, change: isize) {
        self.acting.send_modify(|acting| {
            *acting = acting.saturating_add_signed(change);
            let acts = *acting > 0;
            self.claims.send_if_modified(|claims| std::mem::replace(&mut claims.acts, acts) != acts);
        });
    }

    /// Shows that this replica would take over the member with this standby Lease, for as long as this is polled.
    pub(super) async fn wait_for(
        &self,
        lease: &str,
        mut unable: watch::Receiver<Option<String>>,
    ) -> Infallible {
        let member = short_hash(lease);
        let _withdraw = Undo(|| self.claims.send_modify(|claims| drop(claims.waits.remove(&member))));
        loop {
            let why = unable.borrow_and_update().clone();
            self.claims.send_modify(|claims| drop(claims.waits.insert(member.clone(), why)));
            if unable.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Awaits the end of this process Lease of another replica, for as long as a member holds the result.
    pub(super) fn ending(&self, name: &str) -> Arc<Ending> {
        self.endings.get(name.to_owned(), || {
            let (ended, over) = (self.leases.clone().ended(name.to_owned()), CancellationToken::new());
            let tell = over.clone();
            Ending { over, _task: AbortOnDrop(tokio::spawn(ended.map(move |()| tell.cancel()))) }
        })
    }

    async fn run(self: Arc<Self>) {
        let keep = async {
            // Without permission to list, a process Lease would be of no use.
            until(&mut self.directory.subscribe(), |directory| directory.is_listed).await;
            let Self { leases, holder, node, directory, claims, .. } = &*self;
            Keeper { leases, holder, node: node.as_deref(), claims: claims.subscribe(), directory }
                .run()
                .await
        };
        tokio::select! {
            biased;
            never = keep => match never {},
            never = self.watch() => match never {},
            never = self.sweep() => match never {},
        }
    }

    async fn watch(&self) -> Infallible {
        let (mut directory, mut has_warned) = (self.directory.subscribe(), false);
        let mut patience = MAX_LAG;
        loop {
            let mut events =
                watch_objects(self.leases.api.clone(), watcher::Config::default(), &self.leases.relist);
            let began = Instant::now();
            let is_stale = |directory: &Directory| directory.lag() >= MAX_LAG && began.elapsed() >= patience;
            loop {
                let event = tokio::select! {
                    biased;
                    Some(event) = events.next() => event,
                    () = until(&mut directory, is_stale) => break,
                };
                match event {
                    Ok(event) => {
                        self.directory.send_modify(|known| known.take(event, flagship_node::boot_now()));
                    }
                    Err(error) => {
                        if refusal_code(&error) == Some(403) && !std::mem::replace(&mut has_warned, true) {
                            warn!(%error, "missing RBAC permission to list and watch Leases, so each member \
                                renews its own Lease: apply the current deploy/rbac.yaml");
                        }
                        self.directory.send_modify(|known| known.has_failed = true);
                    }
                }
            }
            debug!("the watch on Leases is lagging; restarting it");
            // On a busy API server the list itself may be that slow, and has to get the time to finish.
            patience =
                if began.elapsed() < patience * 2 { (patience * 2).min(MAX_PATIENCE) } else { MAX_LAG };
        }
    }

    async fn sweep(&self) -> Infallible {
        loop {
            sleep(SWEEP).await;
            let abandoned = self.directory.borrow().abandoned();
            if let Some((name, revision)) = abandoned {
                self.leases.delete(&name, Some(revision)).await;
            }
        }
    }
}
