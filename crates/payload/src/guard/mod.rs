//! The guard's requests to the payload's cluster: trial pods, the count of unguarded pods, and writes to guarded ones. The
//! controller decides when.

pub(crate) mod census;
pub(crate) mod pod;
pub(crate) mod pod_writes;
#[cfg(test)]
mod tests;
pub(crate) mod trial;
