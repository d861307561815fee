//! Schedules for the core alone: small fleets in virtual time, and what has to come of them. One program, so that it is
//! linked once.
#![allow(clippy::unwrap_used, reason = "a harness may fail loudly")]

mod bindings;
mod electors;
mod faults;
mod fences;
mod fleet;
mod guard;
mod in_sync;
mod minority;
mod operator;
mod preflight;
mod promises;
mod promotion;
mod quorum;
mod readiness;
mod returning;
mod scenarios;
mod switchover;
mod unmet;
mod voters;
