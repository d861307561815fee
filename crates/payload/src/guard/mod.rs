//! The guard's requests to the payload's cluster: trial pods, the count of unguarded pods, and writes to guarded ones. The
//! controller decides when.

mod admission;
pub(crate) mod blocked;
pub(crate) mod census;
pub(crate) mod pod;
pub(crate) mod pod_writes;
pub(crate) mod policies;
#[cfg(test)]
mod tests;
pub(crate) mod trial;
pub(crate) mod trial_node;
pub(crate) mod trial_run;
