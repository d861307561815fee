//! Write permits (E6): before every single write to the payload the node is asked, and the replica lease has to be
//! held.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use flagship_node::{Command, ElectionInput, Leadership, NodeHandle};
use flagship_payload::{Entry, Permits, Tracker};
use flagship_types::{Denied, Instant, Purpose, Term, WritePermit, format_duration};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::api::status_writer::{StatusHandle, WriteError};
use crate::replica::lease::ReplicaLeaseWatch;

/// If the payload has to end at once: how long a delete waits until the status has what it deletes (E56).
pub(crate) const HURRIED_RECORD: Duration = Duration::from_millis(500);
/// How long the node may take to answer. Its loop turns every 250 ms; one that is held up longer permits nothing.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// What is asked of the node.
#[async_trait::async_trait]
pub(crate) trait Node: Leadership {
    /// Tells it that the next permit begins the deletion of this term's payload.
    async fn deletion_begins(&self, term: Term);
}

#[async_trait::async_trait]
impl Node for NodeHandle {
    async fn deletion_begins(&self, term: Term) {
        self.tell(Command::Election(ElectionInput::DeletionBegan(term))).await;
    }
}

/// The permits for one step of the payload worker. Each comes from the node.
pub(crate) struct WritePermits<N = NodeHandle> {
    node: N,
    /// A replica that took this lease writes with permits of its own node, which ours does not know of. So without the
    /// lease nothing is written.
    replica_lease: ReplicaLeaseWatch,
    /// Set when a new directive came: this step gets no permit any more, though the next one may.
    overtaken: CancellationToken,
    chain: ChainRecord,
    /// The term that is being stopped. The node hears of its first delete before it permits that.
    stopping: Option<Term>,
    began: AtomicBool,
}

impl<N: Node> WritePermits<N> {
    /// For applying, and for deleting what an earlier lead left behind.
    pub(crate) fn new(
        node: N,
        replica_lease: ReplicaLeaseWatch,
        tracker: Tracker,
        status: StatusHandle,
        overtaken: CancellationToken,
    ) -> Self {
        let (chain, began) = (ChainRecord::new(tracker, status), AtomicBool::new(false));
        Self { node, replica_lease, overtaken, chain, stopping: None, began }
    }

    /// For the stop of a term.
    pub(crate) fn stopping(self, term: Term) -> Self {
        Self { stopping: Some(term), ..self }
    }

    /// What it deletes has to end at once, or in its own time.
    pub(crate) fn hurried(mut self, hurried: bool) -> Self {
        self.chain.hurried = hurried;
        self
    }

    /// Whether the step is still wanted, and until when the replica lease lets it write.
    fn still_wanted(&self) -> Result<Instant, Denied> {
        match self.overtaken.is_cancelled() {
            true => Err(Denied::Refused("cancelled because this member's role or spec changed".into())),
            false if self.chain.hurried => self.replica_lease.may_stop_until().ok_or_else(not_renewed),
            false => self.replica_lease.held_until().ok_or_else(not_renewed),
        }
    }
}

/// Writes the uids of all objects into the status before the first of them is deleted. A workload is gone at once, its
/// pods end much later. If this process dies in between, the next one finds those pods only by these uids.
struct ChainRecord {
    tracker: Tracker,
    status: StatusHandle,
    /// Another member starts the payload soon. So a delete waits for its record only briefly, then goes ahead: two
    /// payloads are worse than pods that the next process does not know.
    hurried: bool,
    /// The uids that the status has, or that were deleted without waiting for it. As many as the inventory has.
    durable: Mutex<BTreeSet<String>>,
}

impl ChainRecord {
    fn new(tracker: Tracker, status: StatusHandle) -> Self {
        Self { tracker, status, hurried: false, durable: Mutex::default() }
    }

    /// Writes it, unless the status is known to have it.
    async fn keep(&self) -> Result<(), Denied> {
        let mut durable = self.durable.lock().await;
        // This is asked before each delete, and a payload may have a thousand objects: nothing is copied for it.
        if self.tracker.borrow().inventory.iter().all(|(_, entry)| durable.contains(&entry.uid)) {
            return Ok(());
        }
        let inventory = self.tracker.borrow().inventory.clone();
        let record = self.status.record(inventory.to_status());
        let recorded = if self.hurried {
            tokio::time::timeout(HURRIED_RECORD, record).await.ok()
        } else {
            Some(record.await)
        };
        let why = match recorded {
            Some(Ok(())) => None,
            // Another process serves the member now, and may lead: the payload may be its own. So nothing is deleted,
            // however much this stop hurries (E73).
            Some(Err(error @ WriteError::TakenOver(_))) => return Err(Denied::Refused(error.to_string())),
            Some(Err(error)) => Some(error.to_string()),
            None => Some(format!("timed out after {}", format_duration(HURRIED_RECORD))),
        };
        match why {
            Some(why) if self.hurried => {
                let unknown = |entry: &Entry| !durable.contains(&entry.uid);
                let objects: Vec<_> =
                    inventory.iter().filter(|(_, entry)| unknown(entry)).map(|(id, _)| id).collect();
                warn!(
                    why,
                    objects = objects.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
                    "deleting payload objects urgently, although they could not be recorded in the \
                     MultiCluster's status first. No action is needed unless the daemon restarts now: then \
                     check that their pods have terminated"
                );
            }
            Some(why) => {
                return Err(Denied::Refused(format!(
                    "cannot record the objects in the status before deleting them: {why}"
                )));
            }
            None => {}
        }
        *durable = inventory.iter().map(|(_, entry)| entry.uid.clone()).collect();
        Ok(())
    }
}

fn not_renewed() -> Denied {
    Denied::Refused(
        "this daemon replica could not renew its Lease in time, so it does not change the payload until it \
         holds the Lease again (another replica may have taken over)"
            .into(),
    )
}

#[async_trait::async_trait]
impl<N: Node> Permits for WritePermits<N> {
    async fn permit(&self, purpose: Purpose) -> Result<WritePermit, Denied> {
        self.still_wanted()?;
        if purpose == Purpose::Delete {
            self.chain.keep().await?;
            self.still_wanted()?;
        }
        let stopping = self.stopping.filter(|_| purpose == Purpose::Delete);
        if let Some(term) = stopping
            && !self.began.load(Ordering::Relaxed)
        {
            // The node hears this before it is asked for the permit below. So when that comes, the node knows that
            // this stop cannot be called off any more.
            self.node.deletion_begins(term).await;
        }
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, self.node.permit(purpose)).await;
        let WritePermit { term, not_after } = answer.unwrap_or(Err(Denied::NodeGone))?;
        if let Some(work) = stopping {
            if work != term {
                return Err(Denied::OtherTerm { work, permit: term });
            }
            self.began.store(true, Ordering::Relaxed);
        }
        Ok(WritePermit { term, not_after: not_after.min(self.still_wanted()?) })
    }

    fn now(&self) -> Instant {
        flagship_node::boot_now()
    }
}

/// For a payload that no node leads. There is none to ask, and no lead is needed to delete: the replica lease is enough.
pub(crate) struct DeletePermits {
    replica_lease: ReplicaLeaseWatch,
    chain: Option<ChainRecord>,
    why_nothing_else: &'static str,
}

impl DeletePermits {
    /// For what is left of an object that is being deleted and takes part in no fleet any more.
    pub(crate) fn removal(replica_lease: ReplicaLeaseWatch) -> Self {
        Self { replica_lease, chain: None, why_nothing_else: "the MultiCluster is being deleted" }
    }

    /// For a self-stop: nobody renews the fleet's lease for the payload.
    pub(crate) fn self_stop(
        replica_lease: ReplicaLeaseWatch,
        tracker: Tracker,
        status: StatusHandle,
    ) -> Self {
        let chain = Some(ChainRecord { hurried: true, ..ChainRecord::new(tracker, status) });
        Self { replica_lease, chain, why_nothing_else: "this member holds no leader lease for the payload" }
    }
}

#[async_trait::async_trait]
impl Permits for DeletePermits {
    async fn permit(&self, purpose: Purpose) -> Result<WritePermit, Denied> {
        if let Some(chain) = &self.chain {
            chain.keep().await?;
        }
        match purpose {
            Purpose::Delete => {
                let valid = flagship_node::boot_now() + WritePermit::VALIDITY;
                let held = self.replica_lease.may_stop_until().ok_or_else(not_renewed)?;
                Ok(WritePermit { term: Term::NONE, not_after: valid.min(held) })
            }
            Purpose::Apply | Purpose::Prune => Err(Denied::Refused(self.why_nothing_else.into())),
        }
    }

    fn now(&self) -> Instant {
        flagship_node::boot_now()
    }
}

#[cfg(test)]
#[path = "write_permit_tests.rs"]
mod tests;
