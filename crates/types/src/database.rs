//! Which copies of a replicated database have every acknowledged commit, and what members report of their own.

use crate::{ConfigVersion, MemberName};

/// One member's copy of the database.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DatabaseCopy {
    /// The member in whose cluster it runs.
    pub member: MemberName,
    /// [`DatabaseReport::id`] once it has been promoted, and [`DatabaseReport::instance`] before.
    pub id: u64,
}

impl DatabaseCopy {
    /// Whether that member's report is about this copy.
    pub fn is(&self, member: &MemberName, report: DatabaseReport) -> bool {
        self.member == *member
            && [report.id, report.instance].contains(&self.id)
            && report.role != DatabaseRole::Unrelated
    }
}

/// The in-sync set: the copies that have every acknowledged commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct InSyncSet {
    /// The copy that takes writes, or is about to.
    pub primary: DatabaseCopy,
    /// The copy that commits wait for.
    pub standby: Option<DatabaseCopy>,
    /// The target of a planned move. If it was not in sync, it stays here until it is promoted.
    pub successor: Option<DatabaseCopy>,
    /// From the demoted primary: the operator promotes the successor only once that has the whole log.
    pub token: Option<String>,
    /// A hash of the database's system identifier; 0 until a primary has run.
    pub identity: u64,
    /// The log position of the last promotion; 0 once the other copy has followed past it.
    pub fork: u64,
    /// Since when the set has no standby, in seconds of Unix time; 0 if unknown, or if it has one.
    pub alone_since: u64,
}

impl InSyncSet {
    /// A longer token is ignored.
    pub const MAX_TOKEN_BYTES: usize = 4096;

    /// A set of one or two copies.
    pub fn new(primary: DatabaseCopy, standby: Option<DatabaseCopy>) -> Self {
        Self { primary, standby, successor: None, token: None, identity: 0, fork: 0, alone_since: 0 }
    }

    /// The primary, then the standby.
    pub fn copies(&self) -> impl Iterator<Item = &DatabaseCopy> {
        [&self.primary].into_iter().chain(&self.standby)
    }

    /// The copies that can be promoted without losing a commit.
    pub fn eligible(&self) -> impl Iterator<Item = &DatabaseCopy> {
        self.copies().chain(self.successor.as_ref().filter(|_| self.token.is_some()))
    }
}

/// The state of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub enum DatabaseRole {
    /// It is down, or changing its role.
    #[default]
    Unknown,
    /// It takes writes.
    Primary,
    /// It takes no writes, and is configured to follow the other copy.
    Standby,
    /// It has no data yet, and waits for a copy of the other.
    Empty,
    /// It has been stopped on purpose.
    Halted,
    /// Its log has records that the primary's lacks, so it cannot follow.
    Diverged,
    /// It has another system identifier than the fleet's database.
    Unrelated,
}

impl DatabaseRole {
    /// Its name in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unknown => "Unknown",
            Self::Primary => "Primary",
            Self::Standby => "Standby",
            Self::Empty => "Empty",
            Self::Halted => "Halted",
            Self::Diverged => "Diverged",
            Self::Unrelated => "Unrelated",
        }
    }
}

/// What a member advertises about its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct DatabaseReport {
    /// Changes when the data is replaced, as by a rebuild; 0 if the object is missing or has not been read.
    pub id: u64,
    /// Also changes when another local instance receives the stream: that one may be behind.
    pub instance: u64,
    /// Its state.
    pub role: DatabaseRole,
    /// It can take part in a planned move now.
    pub ready: bool,
    /// It is a standby whose promotion could begin now, although perhaps not in a planned move.
    pub promotable: bool,
    /// The end of a standby's log, while it is not connected to the primary.
    pub disconnected_at: Option<LogPosition>,
    /// Why the database should not move away from a working primary.
    pub obstacle: Option<MoveObstacle>,
    /// It is the leader's copy, cannot commit, and asks for a failover.
    pub hands_over: bool,
    /// It is the primary, and may lack acknowledged commits that the standby has.
    pub behind: bool,
    /// The settings that a standby needs at least as high as the primary, in the preset's order.
    pub limits: [u32; Self::MAX_LIMITS],
    /// The id of the primary that this copy replaced while it was in sync, until that one follows; otherwise 0.
    pub replaced: u64,
}

impl DatabaseReport {
    /// How many settings [`Self::limits`] has.
    pub const MAX_LIMITS: usize = 8;

    /// The other fields are empty.
    pub fn new(id: u64, instance: u64, role: DatabaseRole, ready: bool) -> Self {
        Self { id, instance, role, ready, ..Self::default() }
    }
}

/// A place in a database's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
#[non_exhaustive]
pub struct LogPosition {
    /// Increases with every promotion; 0 if the database has no timelines.
    pub timeline: u64,
    /// Increases with every write.
    pub offset: u64,
}

impl LogPosition {
    /// From its fields.
    pub fn new(timeline: u64, offset: u64) -> Self {
        Self { timeline, offset }
    }
}

/// Why a move would interrupt commits for longer than usual.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MoveObstacle {
    /// The standby does not apply the log that it receives.
    ReplayPaused,
    /// The standby has much of the log left to apply.
    ReplayBehind,
    /// One of the standby's settings is lower than the primary's.
    ParametersTooLow,
    /// The primary cannot archive its log, which a demotion waits for.
    ArchiveFailing,
}

impl MoveObstacle {
    /// Every obstacle.
    pub const ALL: &[Self] =
        &[Self::ReplayPaused, Self::ReplayBehind, Self::ParametersTooLow, Self::ArchiveFailing];

    /// Its name in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ReplayPaused => "ReplayPaused",
            Self::ReplayBehind => "ReplayBehind",
            Self::ParametersTooLow => "ParametersTooLow",
            Self::ArchiveFailing => "ArchiveFailing",
        }
    }
}

/// What the election lets a member do with its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum DatabaseDuty {
    /// Change nothing.
    #[default]
    Hold,
    /// It does not lead.
    Follow,
    /// It leads with a valid lease.
    Lead {
        /// Whether a majority has stored the set, so that no older one can elect a leader.
        is_committed: bool,
    },
    /// It steps down for the set's successor.
    Demote,
    /// It steps down without a successor, and another member may be promoted.
    Halt,
    /// It is being removed without a successor: the database stays as it is.
    Leave,
}

/// The election's side of the database, at one moment.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct DatabaseView {
    /// What this member may do.
    pub duty: DatabaseDuty,
    /// `None` until a leader has adopted the database.
    pub in_sync: Option<InSyncSet>,
    /// The version of the configuration that holds the set.
    pub version: ConfigVersion,
    /// Whether the fleet is in Quorum mode, without which the set cannot have a standby.
    pub quorum: bool,
    /// The other member with a copy, if exactly one is reachable.
    pub peer: Option<(MemberName, DatabaseReport)>,
    /// The set's standby or successor has left the fleet.
    pub has_standby_left: bool,
}

/// Whether commits wait for the standby.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub enum Durability {
    /// Unless it is lost. Then there is no automatic failover.
    #[default]
    Synchronous,
    /// Always.
    Strict,
    /// Never, so only planned moves are safe.
    Asynchronous,
}
