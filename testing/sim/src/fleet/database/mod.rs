//! A database that is replicated between the first two hosts. In each, a writer tries to commit all the time, whoever leads.

#[cfg(feature = "planted-bugs")]
mod bugs;
mod checks;
mod daemon;
mod engine;
mod model;
mod operator;
mod preflight;
mod site;

use flagship_types::Durability;

pub(crate) use daemon::{Change, Task};
pub(crate) use engine::{Database, LATE_REWIND};
pub use model::Databases;

/// The database of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Setup {
    /// What commits do without the standby.
    pub durability: Durability,
    /// The witness runs a release that does not know the in-sync set.
    pub old_witness: bool,
    /// Both copies begin without data. Otherwise the first is a primary already.
    pub empty: bool,
    /// The daemons rewind a former primary, and the administrator is slow.
    pub auto_rewind: bool,
}

/// What goes wrong with one copy, until the fault ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseFault {
    /// It does not run. It starts again in the role that it had.
    Down,
    /// It crashes 8 s after each start, before it is ready.
    CrashLoop,
    /// As a primary with a standby in sync, it is down and returns with an older state of its volume.
    RolledBack,
    /// The same, but a local replica that lags a little is promoted.
    LaggingReplicaPromoted,
    /// Replication is cut, while the daemons reach each other.
    Disconnected,
    /// Replication is slower than the writer.
    SlowReplication,
    /// Its operator takes up to 8 s to load a setting.
    SlowOperator,
    /// Patches take up to 12 s to reach the API server.
    LatePatches,
    /// As a standby of a working primary, it is replaced once by an empty copy.
    Rebuilt,
    /// Patches are refused, no role changes, and deleted pods stay away.
    OperatorDown,
    /// As a standby, it fails over once to a local instance that is behind.
    LocalFailover,
    /// It is removed from its member's spec, permanently.
    Released,
}
