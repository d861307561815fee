//! The MultiCluster vanished while its payload runs, because its finalizer was removed. No daemon will serve this member
//! again and another member is about to start the payload, so it is stopped here (E78).

use std::time::Duration;

use flagship_k8s_api::DeletionPolicy;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_node::State;
use flagship_payload::{Inventory, Tracker};
use flagship_types::Role;
use kube::{Api, ResourceExt};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::api::happenings::Happening;
use crate::api::memory;
use crate::api::request::{Caller, Verb};
use crate::daemon::tasks::until;
use crate::member::pivot;
use crate::member::promised::Promised;
use crate::member::session::{MAX_RETRY, RETRY, Session};
use crate::payload::demote::clear;

/// How long the stop is retried. Its RBAC permissions may be gone for good, and nothing else would end it then.
const GIVE_UP_AFTER: Duration = Duration::from_secs(3600);
/// How long a recreated object waits at most before the stop notices it.
const ROUND: Duration = Duration::from_secs(15);
/// How long the stop waits for a read that it can do without.
const OPTIONAL_READ: Duration = Duration::from_secs(1);

fn orphans(object: &MultiCluster) -> bool {
    object.spec.apply.deletion_policy == Some(DeletionPolicy::Orphan)
}

/// Whether a payload that this object leaves behind has to stop, judged by the object as last seen.
fn must_stop(object: &MultiCluster) -> bool {
    let Some(status) = &object.status else { return false };
    // As in an orderly removal, a payload in a remote cluster may be orphaned, or belong to this copy's original.
    let stays_remote =
        object.spec.apply.kube_config.is_some() && (orphans(object) || pivot::is_arriving(object));
    if stays_remote || pivot::is_moved_away(object) {
        return false;
    }
    let mut successors = status.members.iter().filter(|other| {
        Some(&*other.name) != object.member_name()
            && other.state != State::Left.as_str()
            && other.role.as_deref() != Some(Role::Witness.as_str())
    });
    match Promised::of(status) {
        Some(_) => successors.next().is_some(),
        // Availability prefers two payloads to none.
        None => !orphans(object) && successors.any(|other| other.state == State::Alive.as_str()),
    }
}

/// Whether `new` takes over the running payload of `old` (E14).
fn adopts(new: &MultiCluster, old: &MultiCluster) -> bool {
    new.spec.settings().is_ok()
        && new.spec.callsign == old.spec.callsign
        && new.spec.apply.destination() == old.spec.apply.destination()
}

/// The object that has this name now. Without an answer, the watch's report of the deletion stands.
async fn current(api: &Api<MultiCluster>, caller: &Caller, name: &str) -> Option<MultiCluster> {
    caller.call_within(OPTIONAL_READ, Verb::Get, api.get_opt(name)).await.ok().flatten()
}

/// Keeps a waiting replica in line for the replica lease after the object vanished: the acting one may die before the
/// payload is stopped. Returns when that is no longer needed.
pub(crate) async fn stand_by(api: &Api<MultiCluster>, caller: &Caller, last: &MultiCluster) {
    // Only the acting replica knows whether it orphaned the payload on purpose.
    if orphans(last) || !must_stop(last) || last.status.as_ref().and_then(memory::held).is_none() {
        return;
    }
    let recreated = async {
        while current(api, caller, &last.name_any()).await.is_none() {
            sleep(RETRY).await;
        }
    };
    let _ = timeout(GIVE_UP_AFTER, recreated).await;
}

impl Session {
    /// Stops the payload of an object that vanished, if it has to stop. The node has ended; the replica lease is held.
    pub(crate) async fn stop_vanished(&mut self) {
        let last = self.object.borrow().clone();
        let Some(status) = last.status.as_ref().filter(|_| !self.orphaned && must_stop(&last)) else {
            return;
        };
        let known = if self.status.is_some() { &self.history.kept.inventory } else { &status.inventory };
        if known.is_empty() && memory::held(status).is_none() {
            return;
        }
        let tracker = self.tracker(Inventory::from_status(known));
        let mut lost = self.ends.lost.clone();
        tokio::select! {
            () = self.retry_stop(&last, status, &tracker) => {}
            () = until(&mut lost, Option::is_some) => info!("another daemon replica is continuing to stop the payload"),
            () = sleep(GIVE_UP_AFTER) => warn!("gave up stopping the payload of a deleted MultiCluster; \
                delete its workloads manually, but keep its PVCs and other data"),
        }
    }

    async fn retry_stop(&mut self, last: &MultiCluster, status: &MultiClusterStatus, tracker: &Tracker) {
        let mut pause = RETRY;
        loop {
            let current = current(&self.api, &self.caller, &self.identity.name).await;
            if current.as_ref().is_some_and(|new| new.uid() == last.uid() || adopts(new, last)) {
                info!(
                    "the deleted MultiCluster exists again and adopts its payload, so the daemon no \
                    longer tries to stop the payload"
                );
                // In case the watch has lost sight of it.
                return self.context.relist.request();
            }
            match timeout(ROUND, self.stop_round(status, tracker)).await {
                Ok(Ok(())) => return info!("the payload of the deleted MultiCluster is gone"),
                Ok(Err(error)) => warn!(error, "cannot stop the payload of the deleted MultiCluster yet"),
                Err(_) => warn!("the payload of the deleted MultiCluster is still terminating"),
            }
            // The worker of a new object waits for this one, and finds the rest by its label.
            if current.is_some() || self.takes_payload_along().await {
                return;
            }
            sleep(pause).await;
            pause = (pause * 2).min(MAX_RETRY);
        }
    }

    async fn stop_round(&mut self, status: &MultiClusterStatus, tracker: &Tracker) -> Result<(), String> {
        let note = "the MultiCluster was force-deleted (its finalizer was removed), which left its payload \
            running. Another member will start the payload, so the daemon is stopping this copy";
        self.history.tell(Happening::warning("PayloadUnleased", note).throttled("vanished".into()));
        let pods = Promised::of(status).map(|promised| self.pods_left(promised.stop_grace));
        let (cluster, owner) = (self.payload_cluster(), self.identity.owner());
        // Known objects first: a slow or refused list must not delay them.
        let known = clear(&cluster, &owner, self.replica_lease.clone(), tracker, pods);
        let (cleared, is_halted) = futures::join!(known, self.halt_database(status));
        cleared?;
        let (found, _) = self.discover(status).await.map_err(|error| error.to_string())?;
        tracker.send_modify(|progress| progress.inventory.unite(&found));
        clear(&cluster, &owner, self.replica_lease.clone(), tracker, pods).await?;
        if is_halted || self.context.shutdown.is_cancelled() {
            Ok(())
        } else {
            Err("its database has not been halted".into())
        }
    }
}
