//! Finds the objects that controllers have created for a payload. [`walk`] does all the reading; the other files ask it
//! one question each.

pub(crate) mod running;
pub(crate) mod walk;
pub(crate) mod workloads;
