//! What a member sees of its copy.

use flagship_types::{DatabaseReport, LogPosition};

use crate::record::Record;

/// The part of the database object that Flagship writes. Each setting takes effect later, and independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Settings {
    /// The copy takes writes.
    pub primary: bool,
    /// Its commits wait for the other copy.
    pub wait: bool,
    /// Flagship has stopped it.
    pub halt: bool,
    /// Its promotion waits for the log up to the set's token.
    pub token: bool,
}

impl Settings {
    /// Whether the voters may promote the other copy in place of this primary. The stored set may be a proposal that
    /// they never received, but `wait` stays until the standby's removal is committed (E156).
    pub fn may_be_replaced(self, set_has_standby: bool) -> bool {
        set_has_standby || self.wait
    }
}

/// The database object, and a probe that was made after reading it. The default is an object that has not been read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Observation {
    /// See [`flagship_types::DatabaseReport::id`].
    pub id: u64,
    /// See [`flagship_types::DatabaseReport::instance`]. It does not change while the object says primary.
    pub instance: u64,
    /// A hash of the system identifier; 0 if unknown.
    pub identity: u64,
    /// Counts Flagship's writes to the object.
    pub writes: u64,
    /// What the object says.
    pub settings: Settings,
    /// Writing the same settings would change the object.
    pub outdated: bool,
    /// The token of the last demotion, once the operator has issued it.
    pub token: Option<String>,
    /// The operator is demoting the copy.
    pub changing: bool,
    /// The object still says to create a new database.
    pub founding: bool,
    /// The object has everything that the preset requires.
    pub fit: bool,
    /// It has enough of that for a first write.
    pub adoptable: bool,
    /// A recent dry run of the opposite role passed.
    pub writable: bool,
    /// The operator is about to restart the database.
    pub restart_pending: bool,
    /// What the running database says.
    pub probe: Probe,
    /// The end of the running database's log.
    pub log: Option<LogPosition>,
    /// Changes whenever another local instance takes over.
    pub local_instance: u64,
    /// Changes when the probed process restarts; 0 if unknown.
    pub session: u64,
    /// The operator says that every instance runs.
    pub healthy: bool,
    /// The operator says that no instance takes connections.
    pub unready: bool,
    /// The object says to keep the database stopped, whoever wrote that.
    pub fenced: bool,
    /// If a primary's commits also wait for a local replica: how much of the log that has on disk, or 0 without one.
    pub replica_flushed: Option<u64>,
    /// How much of its log a standby has applied.
    pub replayed: Option<u64>,
    /// A standby has stopped applying its log.
    pub replay_paused: bool,
    /// A standby is not connected to the primary.
    pub disconnected: bool,
    /// The preset can tell whether a standby is connected.
    pub detects_disconnect: bool,
    /// The object lacks something that only an adoption requires.
    pub lacks_recommended: bool,
    /// The log cannot be archived.
    pub archive_failing: bool,
    /// See [`DatabaseReport::limits`].
    pub limits: [u32; DatabaseReport::MAX_LIMITS],
    /// What the last role patch stored.
    pub record: Record,
}

/// The answer of the running database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Probe {
    /// There was none.
    #[default]
    Unknown,
    /// There was none, and the operator too says that the copy does not run.
    Down,
    /// It was not understood, or the request was forbidden.
    Unreadable,
    /// The object does not exist.
    Missing,
    /// The copy has no data, and waits for that of the other.
    Empty,
    /// Its pod runs, but the database has been stopped.
    Stopped {
        /// It would start as a primary.
        primary: bool,
    },
    /// It takes no writes.
    Standby {
        /// The end of its log.
        position: u64,
    },
    /// It takes writes, and perhaps streams them to the other copy.
    Primary(Option<Replication>),
}

/// The stream from a primary to the other copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replication {
    /// The end of the primary's log.
    pub written: u64,
    /// How much of it the standby has on disk.
    pub flushed: u64,
    /// Whether commits wait for the standby.
    pub synchronous: bool,
}

impl Observation {
    /// The stream to the other copy.
    pub fn replication(&self) -> Option<Replication> {
        if let Probe::Primary(replication) = self.probe { replication } else { None }
    }

    /// An object that cannot be read says nothing about a primary that may be serving.
    pub(crate) fn is_read(&self) -> bool {
        self.id != 0 || self.probe == Probe::Missing
    }

    pub(crate) fn takes_writes(&self) -> bool {
        matches!(self.probe, Probe::Primary(_))
    }

    pub(crate) fn position(&self) -> Option<u64> {
        if let Probe::Standby { position } = self.probe { Some(position) } else { None }
    }
}
