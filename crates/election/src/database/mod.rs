//! The election's side of a replicated database. `crates/database` decides what to propose.

mod in_sync;
mod moves;
