//! Decides the role of a member's copy of a replicated database, and which copies are in sync. Sans-IO: it knows neither
//! Kubernetes nor any database.
//!
//! The rules are in `docs/dev/election.md` (E155 to E159).

mod admission;
mod coordinator;
mod observation;
mod planted;

pub use coordinator::{Action, Coordinator, Durability};
pub use observation::{Observation, Probe, Replication, Settings};
#[cfg(feature = "planted-bugs")]
pub use planted::PlantedBug;
