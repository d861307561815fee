//! Errors that the simulated world (`testing/world`) plants in the shipped controller to see that its checks find them:
//! each takes out one mend. Without the feature `planted-bugs` none can be planted, and the compiler removes the
//! questions.

/// One mend that is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(
    not(feature = "planted-bugs"),
    allow(dead_code, unreachable_pub, reason = "only planted with the feature")
)]
pub enum PlantedBug {
    /// A Lease that another replica took and gave back counts as held all the time.
    FreeMeansHeld,
    /// An API server that answers reads counts as one that takes writes.
    ReadsAreEnough,
    /// A status that was put back by a restore is taken for the member's memory.
    PutBackBelieved,
    /// What an old CRD does not store counts as stored.
    DroppedUnnoticed,
    /// A standby looks for payload that appears there every few minutes only.
    ArrivalsOverlooked,
    /// Whether the API server would take the deletes of a stop is never tried.
    StopsUntried,
    /// Members' Leases stay unrenewed although a replica of an older release waits for them.
    OlderReplicaOverlooked,
    /// A member's Lease that names a process Lease is judged by its own age.
    DelegateIgnored,
    /// Guarded pods get permits after the lease is lost.
    PermitsWithoutLease,
    /// A silent pod is deleted by force before its permit has ended.
    ForcedTooEarly,
}

#[cfg(feature = "planted-bugs")]
static PLANTED: std::sync::Mutex<Option<PlantedBug>> = std::sync::Mutex::new(None);

/// Plants a bug in all controllers of this process, or takes it out.
#[cfg(feature = "planted-bugs")]
pub fn plant(bug: Option<PlantedBug>) {
    *PLANTED.lock().unwrap_or_else(std::sync::PoisonError::into_inner) = bug;
}

/// Whether this process has the bug.
#[cfg(feature = "planted-bugs")]
pub(crate) fn has(bug: PlantedBug) -> bool {
    *PLANTED.lock().unwrap_or_else(std::sync::PoisonError::into_inner) == Some(bug)
}

/// Whether this process has the bug: it has none.
#[cfg(not(feature = "planted-bugs"))]
#[inline]
pub(crate) fn has(_bug: PlantedBug) -> bool {
    false
}
