//! A replicated database whose primary follows the leader. Sans-IO.
//!
//! - `coordinator` decides the role of a member's copy, and which copies are in sync. It knows no particular database.
//! - `preset` translates between those decisions and one operator's object.
//!
//! The rules are in `docs/dev/election.md`, from E150 on.

mod coordinator;
mod observation;
mod planted;
mod preset;
mod record;

pub use coordinator::{Action, Coordinator, Policy};
pub use observation::{Observation, Probe, Replication, Settings};
#[cfg(feature = "planted-bugs")]
pub use planted::PlantedBug;
pub use preset::{FIELD_MANAGER, Names, ObjectType, Preset, ROLE_ANNOTATION, Rewind, Site, stored_peer};
pub use record::Record;

/// For the crates of this workspace, and unstable.
#[doc(hidden)]
pub mod internal {
    pub use crate::coordinator::continuity::{is_ahead, is_comparable};
    pub use crate::coordinator::outage::{Cause, Stopped};
}
