//! The replica lease, a Kubernetes Lease for each member. Of all replicas of the daemon in this cluster the one that
//! holds it acts for the member (E73).
//!
//! It is of no help against a process that stood still and does not know yet that it was replaced: for that there are
//! terms and write permits.

mod delegation;
mod renewal;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use flagship_k8s_api::{
    DELEGATE_ANNOTATION, DELEGATED_SECONDS, LOCAL_LEASE, LOCAL_LEASE_POLL, NODE_ANNOTATION, UNABLE_ANNOTATION,
};
use flagship_types::Instant as BootInstant;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::Api;
use kube::api::{DeleteParams, PostParams, Preconditions};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::{Context, Identity};
use crate::daemon::relist::Relist;
use crate::daemon::tasks::tell;
pub(crate) use crate::replica::lease_watch::ReplicaLeaseWatch;
use crate::replica::process_lease::TIMEOUT as RENEWAL_TIMEOUT;
use crate::replica::record::{annotate, holder, node_of};
use crate::replica::replicas::Replicas;

/// How long a lease that is not renewed keeps others out.
const DURATION: Duration = LOCAL_LEASE;
/// How often it is renewed: three renewals may be lost.
const RENEWAL: Duration = LOCAL_LEASE_POLL;

/// How long a Lease lasts, and how often it is renewed or looked at.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Timing {
    /// Whole seconds, at least 1.
    pub duration: Duration,
    pub renewal: Duration,
}

/// Who holds a Lease that this process waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Holder {
    /// Its name.
    pub name: String,
    /// Where it runs, if it said so.
    pub node: Option<String>,
    /// It sees by this replica's process Lease that it waits, so no standby Lease is needed.
    pub sees_claims: bool,
}

/// What to do about a Lease that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    /// It is ours, or nobody's, or its holder is gone: write our name into it.
    Take,
    /// Somebody else's: look again then.
    Wait(Duration),
}

/// Decides by how long a Lease was seen unchanged, on our own clock. The time that its holder wrote into it is for
/// people: by a clock that is a minute behind, a holder that renews looks long dead.
fn decide(spec: Option<&LeaseSpec>, holder: &str, unchanged: Duration) -> Decision {
    let Some(spec) = spec else { return Decision::Take };
    if matches!(spec.holder_identity.as_deref(), None | Some(""))
        || spec.holder_identity.as_deref() == Some(holder)
    {
        return Decision::Take;
    }
    let seconds = spec.lease_duration_seconds.and_then(|s| u64::try_from(s).ok()).unwrap_or(2);
    // Somebody else's number is not waited for longer than a minute.
    let duration = Duration::from_secs(seconds.clamp(1, 60));
    match duration.checked_sub(unchanged) {
        None | Some(Duration::ZERO) => Decision::Take,
        Some(left) => Decision::Wait(left.min(RENEWAL)),
    }
}

/// One member's Lease, as this process sees it.
pub(crate) struct ReplicaLease {
    pub(super) api: Api<Lease>,
    pub(super) caller: Caller,
    pub(super) name: String,
    /// The name of this process.
    pub(super) holder: String,
    /// Where this process runs, if it knows.
    pub(super) node: Option<String>,
    timing: Timing,
    /// The Lease as last read or written.
    pub(super) seen: Option<Lease>,
    /// When the last write that succeeded was begun.
    renewed: watch::Sender<Option<BootInstant>>,
    /// When the last read was sent that showed this process as the holder, while renewals were late.
    confirmed: watch::Sender<Option<BootInstant>>,
    /// The resource version last seen. It outlasts a Lease that disappears.
    revision: u64,
    relist: Relist,
    /// This process has tried to release it, and nobody has taken it.
    is_stuck: bool,
    /// Whoever else holds it, as far as that is known.
    elsewhere: watch::Sender<Option<Holder>>,
    /// For the standby lease: who has the replica lease.
    active: Option<watch::Receiver<Option<Holder>>>,
    /// For the standby lease: why this replica could not stop the payload now.
    unable: Option<watch::Receiver<Option<String>>>,
    /// `None`: process Leases are neither written nor understood.
    pub(super) replicas: Option<Arc<Replicas>>,
    /// For a replica lease that may name this process's Lease: the name of the member's standby Lease.
    delegates: Option<String>,
    /// No replica has served the member yet.
    is_new: bool,
    /// The process Lease stands for it now.
    is_following: Arc<AtomicBool>,
}

impl ReplicaLease {
    pub(crate) fn new(api: Api<Lease>, caller: Caller, name: String, holder: String) -> Self {
        let (renewed, elsewhere) = (watch::Sender::new(None), watch::Sender::new(None));
        let timing = Timing { duration: DURATION, renewal: RENEWAL };
        let (active, unable) = (None, None);
        Self {
            api,
            caller,
            name,
            holder,
            node: None,
            timing,
            seen: None,
            renewed,
            confirmed: watch::Sender::new(None),
            revision: 0,
            relist: Relist::default(),
            is_stuck: false,
            elsewhere,
            active,
            unable,
            replicas: None,
            delegates: None,
            is_new: false,
            is_following: Arc::default(),
        }
    }

    /// One of a member's Leases, for this process. `name` names it from the MultiCluster's namespace and name.
    pub(crate) fn of(
        context: &Context,
        member: &Identity,
        caller: &Caller,
        name: fn(&str, &str) -> String,
    ) -> Self {
        let options = &context.options;
        let home = options.lease_namespace.as_deref().unwrap_or(&member.namespace);
        let api = Api::namespaced(context.client.clone(), home);
        Self::new(api, caller.clone(), name(&member.namespace, &member.name), options.holder.clone())
            .on(options.node.clone())
            .reporting_to(context.relist.clone())
    }

    /// Reports outages and restores of the API server to these watches.
    pub(crate) fn reporting_to(self, relist: Relist) -> Self {
        Self { relist, ..self }
    }

    /// Lets it understand process Leases.
    pub(crate) fn among(self, replicas: Option<Arc<Replicas>>) -> Self {
        Self { replicas, ..self }
    }

    /// Lets this process's Lease stand for it, unless an older replica holds the standby Lease of this name.
    pub(crate) fn delegating(self, standby_lease: String, is_new: bool) -> Self {
        Self { delegates: Some(standby_lease), is_new, ..self }
    }

    /// Held by a process on this node.
    pub(crate) fn on(self, node: Option<String>) -> Self {
        Self { node, ..self }
    }

    /// With other times than the replica lease has.
    pub(crate) fn timed(self, timing: Timing) -> Self {
        Self { timing, ..self }
    }

    /// Makes it the standby lease, of a replica that waits while `active` acts.
    pub(crate) fn waiting_for(self, active: watch::Receiver<Option<Holder>>) -> Self {
        Self { active: Some(active), ..self }
    }

    /// Makes it say what the replica that waits lacks.
    pub(crate) fn saying(self, unable: watch::Receiver<Option<String>>) -> Self {
        Self { unable: Some(unable), ..self }
    }

    /// Whoever else holds it, as [`Self::acquire`] sees it; `None` if that is not known.
    pub(crate) fn elsewhere(&self) -> watch::Receiver<Option<Holder>> {
        self.elsewhere.subscribe()
    }

    /// How others know whether it is held.
    pub(crate) fn watch(&self) -> ReplicaLeaseWatch {
        ReplicaLeaseWatch { renewed: self.renewed.subscribe(), confirmed: self.confirmed.subscribe() }
    }

    /// Waits until the lease is ours. Cancel by dropping.
    pub(crate) async fn acquire(&mut self) {
        let mut unchanged_since = Instant::now();
        let (mut told, mut ending) = (false, None);
        loop {
            let version = self.version();
            let wait = match self.read().await {
                Ok(()) => {
                    if self.version() != version {
                        unchanged_since = Instant::now();
                    }
                    if self.is_held_by_another() && !std::mem::replace(&mut told, true) {
                        info!(
                            lease = self.name,
                            holder = self.holder_seen(),
                            "another daemon replica holds this member's Lease; waiting as a standby"
                        );
                    }
                    // The old value goes only now, so the wait for one process Lease is not interrupted.
                    drop(std::mem::replace(&mut ending, self.foreign_delegate()));
                    match &ending {
                        Some(ending) => {
                            self.tell_holder();
                            if !self.outlast_delegate(ending, unchanged_since).await {
                                continue;
                            }
                            self.take(&mut unchanged_since).await
                        }
                        None => self.try_take(&mut unchanged_since).await,
                    }
                }
                Err(error) => {
                    warn!(lease = self.name, %error, "cannot read the Lease");
                    // Its holder could not renew it either.
                    unchanged_since = Instant::now();
                    Some(self.timing.renewal)
                }
            };
            let Some(wait) = wait else {
                info!(
                    lease = self.name,
                    holder = self.holder,
                    "acquired the Lease; this replica is now active for the member"
                );
                return;
            };
            self.tell_holder();
            tokio::time::sleep(wait).await;
        }
    }

    fn tell_holder(&self) {
        if !self.holder_seen().is_empty() {
            let (name, node) = (self.holder_seen().to_owned(), self.seen.as_ref().and_then(node_of));
            tell(&self.elsewhere, Some(Holder { name, node, sees_claims: self.holder_sees_claims() }));
        }
    }

    /// Like [`Self::acquire`], but only after any other replica would have renewed or taken the lease.
    pub(crate) async fn acquire_last(&mut self) {
        let (mut unchanged_since, mut ending) = (Instant::now(), None);
        loop {
            let version = self.version();
            let has_changed = !self.look().await || self.version() != version;
            drop(std::mem::replace(&mut ending, self.foreign_delegate()));
            if has_changed {
                unchanged_since = Instant::now();
            } else if ending.as_ref().is_some_and(|ending| !ending.over.is_cancelled()) {
                unchanged_since =
                    unchanged_since.max(Instant::now().checked_sub(DURATION).unwrap_or(unchanged_since));
            } else if unchanged_since.elapsed() >= DURATION + RENEWAL * 3 / 2 {
                if self.write(true).await.is_ok() {
                    return;
                }
                unchanged_since = Instant::now();
            }
            tokio::time::sleep(RENEWAL / 2).await;
        }
    }

    /// Takes the lease if it is free; otherwise how long to wait before looking again.
    async fn try_take(&mut self, unchanged_since: &mut Instant) -> Option<Duration> {
        let spec = self.seen.as_ref().and_then(|lease| lease.spec.as_ref());
        let unchanged = if self.is_worth_more() { Duration::MAX } else { unchanged_since.elapsed() };
        match decide(spec, &self.holder, unchanged) {
            Decision::Wait(wait) => Some(wait),
            Decision::Take => match self.deferral(unchanged) {
                None => self.take(unchanged_since).await,
                wait => wait,
            },
        }
    }

    /// Writes our name into it; otherwise how long to wait before looking again.
    async fn take(&mut self, unchanged_since: &mut Instant) -> Option<Duration> {
        let was_absent = self.seen.is_none();
        let error = self.write(true).await.err()?;
        debug!(lease = self.name, %error, "cannot acquire the Lease");
        if matches!(error, CallError::Timeout(_)) {
            // Writes hang, so the holder could not renew either: it goes first when they work again.
            *unchanged_since = Instant::now();
        }
        // Another replica created it first. This one has to know that before it decides on the next member.
        let lost_race = error.is_conflict() && was_absent && self.replicas.is_some() && self.active.is_none();
        Some(if lost_race { Duration::from_millis(10) } else { self.timing.renewal })
    }

    /// Whether this process takes the standby lease although its holder still renews it. It does if that holder acts by
    /// now, or if the holder is on the acting replica's node and this process is not.
    fn is_worth_more(&self) -> bool {
        let Some(active) = self.active.as_ref().and_then(|active| active.borrow().clone()) else {
            return false;
        };
        let held_on = self.seen.as_ref().and_then(node_of);
        let is_beside =
            |node: Option<&String>| node.is_none() || active.node.is_none() || node == active.node.as_ref();
        self.holder_seen() == active.name || (is_beside(held_on.as_ref()) && !is_beside(self.node.as_ref()))
    }

    /// Whether another replica takes the Lease that this process gave up. Only time in which the API server shows it as
    /// free counts, so an API stall is not mistaken for a missing replica.
    pub(crate) async fn is_taken_within(&mut self, time: Duration) -> bool {
        let mut free_since = None;
        loop {
            if !self.look().await {
                free_since = None;
            } else if self.is_held_by_another() {
                return true;
            } else if self.is_ours() {
                // The release did not arrive.
                self.release().await;
            } else if free_since.get_or_insert_with(Instant::now).elapsed() >= time {
                return false;
            }
            tokio::time::sleep(RENEWAL / 2).await;
        }
    }

    /// Returns after `time` if no other replica has taken the Lease that this process gives up. [`Self::keep`] then permits
    /// a stop without a renewal (E77). Reads must have shown that for `takeover` in all: an API outage proves nothing.
    pub(crate) async fn stuck_for(mut self, time: Duration, takeover: Duration) -> Self {
        self.is_stuck = true;
        let (due, mut unclaimed) = (Instant::now() + time, Duration::ZERO);
        loop {
            tokio::time::sleep(RENEWAL).await;
            if self.look().await && self.is_unclaimed() {
                unclaimed += RENEWAL;
                if unclaimed >= takeover && Instant::now() >= due {
                    self.renewed.send_replace(Some(BootInstant::ZERO));
                    return self;
                }
            }
        }
    }

    /// Whether the last read leaves the payload to this process. A free Lease does only if this process released it.
    fn is_unclaimed(&self) -> bool {
        self.is_ours() || (self.is_stuck && !self.is_held_by_another())
    }

    /// Whether it named another process when it was last read.
    pub(crate) fn is_held_by_another(&self) -> bool {
        !self.holder_seen().is_empty() && !self.is_ours()
    }

    /// Reads it. Whether the API server said how it is.
    pub(crate) async fn look(&mut self) -> bool {
        let read = self.read().await;
        if let Err(error) = &read {
            debug!(lease = self.name, %error, "cannot read the Lease");
        }
        read.is_ok()
    }

    /// Whether it was this process's when it was last looked at.
    pub(crate) fn is_ours(&self) -> bool {
        self.holder_seen() == self.holder
    }

    /// Lets others have it at once. Best effort: without it they wait until it runs out.
    pub(crate) async fn release(&mut self) {
        self.renewed.send_replace(None);
        let Some(mut lease) = self.seen.take() else { return };
        if let Some(spec) = &mut lease.spec {
            spec.holder_identity = Some(String::new());
        }
        if let Err(error) = self
            .caller
            .call_within(
                RENEWAL_TIMEOUT,
                Verb::Update,
                self.api.replace(&self.name, &PostParams::default(), &lease),
            )
            .await
        {
            debug!(lease = self.name, %error, "cannot release the Lease; it will expire");
        }
    }

    /// Removes it: the member is no more. Best effort; one that is not ours, or was taken since the last renewal,
    /// stays.
    pub(crate) async fn remove(mut self) {
        let Some(Lease { metadata, .. }) = self.seen.take() else { return };
        let preconditions = Preconditions { uid: metadata.uid, resource_version: metadata.resource_version };
        let params = DeleteParams::background().preconditions(preconditions);
        if let Err(error) =
            self.caller.call_within(RENEWAL_TIMEOUT, Verb::Delete, self.api.delete(&self.name, &params)).await
        {
            debug!(lease = self.name, %error, "cannot delete the Lease");
        }
    }

    fn version(&self) -> Option<String> {
        self.seen.as_ref().and_then(|lease| lease.metadata.resource_version.clone())
    }

    fn holder_seen(&self) -> &str {
        self.seen.as_ref().map(holder).unwrap_or_default()
    }

    async fn read(&mut self) -> Result<(), CallError> {
        let lease = self.caller.call_within(RENEWAL_TIMEOUT, Verb::Get, self.api.get_opt(&self.name)).await?;
        self.observe(lease);
        Ok(())
    }

    /// Takes in an answer of the API server. A resource version only goes back when etcd was restored (E79).
    fn observe(&mut self, lease: Option<Lease>) {
        self.seen = lease;
        self.relist.api_answered();
        let Some(revision) = self.version().and_then(|version| version.parse().ok()) else { return };
        if revision < std::mem::replace(&mut self.revision, revision) {
            warn!(
                lease = self.name,
                "the resourceVersion went backwards, probably after an etcd restore; relisting"
            );
            self.relist.request();
        }
    }

    /// Writes our name and the time. The resource version of what was seen guards against writing over others.
    async fn write(&mut self, acquired: bool) -> Result<(), CallError> {
        let begun = flagship_node::boot_now();
        let now = MicroTime(Timestamp::now());
        let mut lease = self.seen.clone().unwrap_or_else(|| Lease {
            metadata: ObjectMeta { name: Some(self.name.clone()), ..Default::default() },
            spec: None,
        });
        let spec = lease.spec.get_or_insert_default();
        let taken_over = spec.holder_identity.as_deref() != Some(&self.holder);
        if acquired && taken_over {
            spec.acquire_time = Some(now.clone());
            spec.lease_transitions = Some(spec.lease_transitions.unwrap_or(0).saturating_add(1));
        }
        spec.holder_identity = Some(self.holder.clone());
        let delegate = self.wanted_delegate().map(|name| format!("{name} {}", self.holder));
        spec.lease_duration_seconds = match delegate {
            Some(_) => Some(DELEGATED_SECONDS),
            None => i32::try_from(self.timing.duration.as_secs()).ok(),
        };
        spec.renew_time = Some(now);
        annotate(&mut lease, DELEGATE_ANNOTATION, delegate);
        annotate(&mut lease, NODE_ANNOTATION, self.node.clone());
        annotate(
            &mut lease,
            UNABLE_ANNOTATION,
            self.unable.as_ref().and_then(|unable| unable.borrow().clone()),
        );
        let params = PostParams::default();
        let written = if self.seen.is_some() {
            self.caller
                .call_within(RENEWAL_TIMEOUT, Verb::Update, self.api.replace(&self.name, &params, &lease))
                .await
        } else {
            self.caller.call_within(RENEWAL_TIMEOUT, Verb::Create, self.api.create(&params, &lease)).await
        };
        match written {
            Ok(lease) => {
                self.observe(Some(lease));
                self.renewed.send_replace(Some(begun));
                Ok(())
            }
            Err(error) => {
                if error.is_not_found() {
                    self.seen = None;
                }
                Err(error)
            }
        }
    }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
pub(crate) mod tests;
