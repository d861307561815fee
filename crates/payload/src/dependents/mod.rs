//! Finds the objects that controllers have created for a payload.

pub(crate) mod running;
pub(crate) mod workloads;
