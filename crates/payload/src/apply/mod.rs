//! Compares a plan with the cluster, and writes what differs.

pub(crate) mod autoscaling;
pub(crate) mod check;
pub(crate) mod conflicts;
pub(crate) mod cron_jobs;
pub(crate) mod diff;
pub(crate) mod export;
pub(crate) mod ignored_fields;
pub(crate) mod prune;
pub(crate) mod write;
