//! What members tell each other about their payloads (E133). The election only passes it on.

use std::collections::BTreeMap;
use std::sync::Arc;

use flagship_types::{Epoch, Term};

/// One member's message to another.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct PayloadGossip {
    /// The sender's start.
    pub epoch: Epoch,
    /// The digest of the sender's payload; `None` while it has no valid one.
    pub digest: Option<u64>,
    /// The newest working state that the sender knows.
    pub state: Option<Arc<WorkingState>>,
}

impl PayloadGossip {
    /// From its fields.
    pub fn new(epoch: Epoch, digest: Option<u64>, state: Option<Arc<WorkingState>>) -> Self {
        Self { epoch, digest, state }
    }
}

/// What a successor needs to continue the leader's work. Keys are hashes of object identities.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct WorkingState {
    /// The term of the leader that wrote it.
    pub term: Term,
    /// That leader's wall clock; grows with every version.
    pub written_at_ms: u64,
    /// The desired replicas of autoscaled workloads.
    pub replicas: BTreeMap<u64, u32>,
    /// Each CronJob's last scheduled run, in seconds since the Unix epoch.
    pub last_runs: BTreeMap<u64, u64>,
}

impl WorkingState {
    /// Entries in both maps together: one for each object of the largest payload, about 20 KiB encoded.
    pub const MAX_ENTRIES: usize = 1000;

    /// Orders the versions of the state.
    pub fn version(&self) -> (Term, u64) {
        (self.term, self.written_at_ms)
    }
}
