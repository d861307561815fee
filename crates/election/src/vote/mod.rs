//! Votes: who is asked for the lead, what a voter grants and promises, and the lease that rests on those promises.

pub(crate) mod electors;
mod lease;
pub(crate) mod pod_lease;
mod promise;
mod voter;
