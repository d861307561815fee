//! Self-stop, in mode Quorum only. A payload runs here, but this member has no node, so that nobody renews the fleet's
//! lease for it. Once the lease and the stop grace are over another cluster starts its own. So the payload is stopped
//! if the daemon cannot join in time (E17), and before the daemon ends, unless a standby replica takes over (E57).

use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_payload::{Inventory, PodGrace, Tracker};
use flagship_types::{Term, format_duration};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, warn};

use crate::api::happenings::Happening;
use crate::api::lists::objects;
use crate::api::memory;
use crate::api::request::Caller;
use crate::api::status_writer::WriteError;
use crate::daemon::tasks::until;
use crate::member::ends::End;
use crate::member::promised::Promised;
use crate::member::session::{RETRY, Session};
use crate::payload::database::object::DatabaseApi;
use crate::payload::demote::{CLEAR_TIMEOUT, gone_and_stayed};
use crate::payload::write_permit::{DeletePermits, HURRIED_RECORD};

/// One round of a self-stop waits this long for what was deleted. Then the member tries to join again: a node goes on
/// with the stop.
const ROUND: Duration = Duration::from_secs(5);
/// Joining is retried for at least this long once the API server answers. Otherwise the first answer after an outage
/// would stop a payload whose lease the voters are ready to renew.
const JOIN_RETRIES: Duration = Duration::from_secs(2);

/// Until a deletion has waited for so long that something else may be tried meanwhile. Says for what it waits.
async fn waits_too_long(mut progress: watch::Receiver<flagship_payload::Progress>) -> String {
    until(&mut progress, |progress| progress.waiting_for.is_some()).await;
    tokio::time::sleep(ROUND).await;
    progress.borrow().waiting_for.clone().unwrap_or_default()
}

impl Session {
    /// Waits as [`Self::wait`] does, because no node could join. When it is time for that, stops the payload.
    pub(crate) async fn wait_unjoined(&mut self, time: Duration) -> Option<End> {
        let until = match self.self_stop_at().await {
            Ok(Some(until)) => until,
            Ok(None) => return self.wait(time).await,
            Err(error) => {
                debug!(%error, "cannot determine yet whether a payload in this cluster must be stopped");
                return self.wait(time.min(RETRY)).await;
            }
        };
        let left = until.saturating_duration_since(Instant::now());
        if !left.is_zero() {
            return self.wait(time.min(left)).await;
        }
        let mut ends = self.ends.clone();
        let stop = async {
            let because = "this daemon cannot join its fleet, so its leader lease is not being renewed";
            self.self_stop(because).await?;
            // The first search by label was cut short if it was slow. With an empty inventory it is not.
            self.self_stop(because).await
        };
        let stopped = tokio::select! {
            biased;
            end = ends.wait() => return Some(end),
            stopped = Box::pin(stop) => stopped,
        };
        match stopped {
            Ok(false) => self.wait(time.min(ROUND)).await,
            Ok(true) => {
                self.without_node_since = None;
                self.wait(time).await
            }
            Err(error) => {
                warn!(error, "payload is still running without a leader lease; retrying the stop");
                // Soon, whatever keeps this member from joining. If it can join meanwhile, its node goes on with the
                // stop, which is on record.
                self.wait(time.min(RETRY)).await
            }
        }
    }

    /// When the payload has to stop unless a node has joined by then. `None`: it does not have to.
    async fn self_stop_at(&mut self) -> Result<Option<Instant>, WriteError> {
        let Some(since) = self.without_node_since else { return Ok(None) };
        let api_answers = self.replica_lease.may_stop_until().is_some();
        let failing_since = self.join_failing_since.take().filter(|_| api_answers);
        let status = self.stored().await?;
        let failing_since = failing_since.unwrap_or_else(Instant::now);
        self.join_failing_since = api_answers.then_some(failing_since);
        // No retry helps a member that is Stalled, but an API server that has just started answers 403 for a moment.
        let is_stalled = self.stall.as_ref().is_some_and(|stall| stall.reason != "Forbidden");
        let earliest = if is_stalled { since } else { failing_since + JOIN_RETRIES };
        Ok(Promised::of(&status).map(|promised| earliest.max(since + promised.patience())))
    }

    /// Whether something may run here in mode Quorum, now that no node of this process does. Asks until the API server
    /// says so.
    pub(crate) async fn may_need_self_stop(&mut self) -> bool {
        loop {
            if let Ok(status) = self.stored().await {
                let is_empty = status.inventory.is_empty() && memory::held(&status).is_none();
                return Promised::of(&status).is_some() && !is_empty;
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Stops what runs here in mode Quorum without a node: all workloads and their pods at once, then the rest. Over
    /// when all of it is gone. Returns false if the database still has to be halted.
    ///
    /// # Errors
    /// A sentence. What was asked for stays asked for; running it again goes on.
    pub(crate) async fn self_stop(&mut self, because: &str) -> Result<bool, String> {
        let stored = self.stored().await.map_err(|error| error.to_string())?;
        let Some(Promised { stop_grace, .. }) = Promised::of(&stored) else { return Ok(true) };
        let (inventory, _) = self.best_known_inventory(&stored).await;
        if inventory.is_empty() {
            return Ok(self.halt_database(&stored).await);
        }
        let status = self.open_status().await.map_err(|error| error.to_string())?;
        let term = memory::held(&stored).unwrap_or(Term::NONE);
        let (before, began) = (inventory.ids(), Instant::now());
        // A start that was prepared before knows nothing of this stop: a node that used it would lead on.
        self.unused = None;
        if stored.stopping.is_none() {
            // The next process must not go on with a payload that is half gone, unless it gets the lead again.
            match tokio::time::timeout(HURRIED_RECORD, status.change(memory::begin_stop)).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    warn!(%error, %term, "cannot record the stop in the status; stopping the payload anyway");
                }
                Err(_) => {
                    warn!(%term, "timed out recording the stop in the status; stopping the payload anyway");
                }
            }
            let note = format!(
                "stopping the payload: {because}. In Quorum mode it must stop before \
                another cluster starts it"
            );
            self.history
                .tell(Happening::warning("PayloadUnleased", note).under(term).throttled("unleased".into()));
        }
        let tracker = self.tracker(inventory);
        let cluster = self.payload_cluster();
        let permits = DeletePermits::self_stop(self.replica_lease.clone(), tracker.clone(), status.clone());
        let (owner, pods) = (self.identity.owner(), self.pods_left(stop_grace));
        let database = self.halt_database(&stored);
        let deleting = async {
            let (halted, is_database_halted) =
                futures::join!(cluster.halt(&owner, &permits, pods, &tracker), database);
            halted?;
            cluster.delete_all(&owner, &permits, CLEAR_TIMEOUT, &tracker).await.map(|_| is_database_halted)
        };
        let deleted = tokio::select! {
            deleted = deleting => deleted.map_err(|error| error.to_string()),
            // Everything was told to end, and a pod on a dead node may never be gone.
            what = waits_too_long(tracker.subscribe()) => Err(format!("still waiting for {what}")),
        };
        self.endings = tracker.borrow().endings.clone();
        let left = tracker.borrow().inventory.to_status();
        self.history.kept.inventory = left.clone();
        status.record(left).await.map_err(|error| error.to_string())?;
        let is_database_halted = deleted?;
        let took = format_duration(began.elapsed());
        let (gone, stayed) = gone_and_stayed(&before, &tracker.borrow());
        let note = format!("payload deleted: {} in {took}{stayed}", objects(gone));
        self.history.tell(Happening::normal("PayloadDeleted", note).under(term));
        let generation = self.object.borrow().metadata.generation;
        self.show(None, generation);
        self.flush().await;
        Ok(is_database_halted)
    }

    /// Returns false if it has to be retried. That does not delay the payload's stop or a shutdown: this primary cannot
    /// commit once its standby is promoted (E161).
    pub(crate) fn halt_database<'a>(
        &self,
        status: &'a MultiClusterStatus,
    ) -> futures::future::BoxFuture<'a, bool> {
        let (client, caller) =
            (self.payload_cluster().client().clone(), Caller::new(self.context.observer.clone()));
        let api = DatabaseApi { client, caller, namespace: self.identity.namespace.clone() };
        let (member, permits) =
            (self.identity.member.clone(), DeletePermits::removal(self.replica_lease.clone()));
        Box::pin(async move {
            let halted = api.halt_unleased(status, member.as_str(), &permits).await;
            halted.inspect_err(|error| warn!(error, "cannot halt the database")).is_ok()
        })
    }

    /// How long pods may take to end in a self-stop. It counts from the end of the node that led last, as that one
    /// renewed the lease. If no node of this process led, an earlier process may have, and nobody knows how long ago
    /// it renewed.
    pub(crate) fn pods_left(&self, stop_grace: Duration) -> PodGrace {
        PodGrace::within(stop_grace, self.led_until)
    }

    /// Where a deletion without a node keeps its progress. It goes on with what is known from those before.
    pub(crate) fn tracker(&self, inventory: Inventory) -> Tracker {
        let endings = self.endings.clone();
        Tracker::new(flagship_payload::Progress { inventory, endings, ..Default::default() })
    }
}

#[cfg(test)]
#[path = "self_stop_tests.rs"]
pub(crate) mod tests;
