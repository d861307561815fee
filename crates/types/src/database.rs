//! Which copies of a replicated database have every acknowledged commit, and what members report of their own.

use crate::{ConfigVersion, MemberName};

/// One member's copy of the database.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DatabaseCopy {
    /// The member in whose cluster it runs.
    pub member: MemberName,
    /// Changes when the data is replaced, as by a rebuild.
    pub id: u64,
}

/// The in-sync set: the copies that have every acknowledged commit.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct InSyncSet {
    /// The copy that takes writes, or is about to.
    pub primary: DatabaseCopy,
    /// The copy that commits wait for.
    pub standby: Option<DatabaseCopy>,
}

impl InSyncSet {
    /// A set of one or two copies.
    pub fn new(primary: DatabaseCopy, standby: Option<DatabaseCopy>) -> Self {
        Self { primary, standby }
    }

    /// The id of this member's copy, if it has one in the set.
    pub fn id_of(&self, member: &MemberName) -> Option<u64> {
        self.standby.iter().chain([&self.primary]).find(|copy| copy.member == *member).map(|copy| copy.id)
    }
}

/// The role that a copy both is configured for and runs in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DatabaseRole {
    /// It is down, or changing its role.
    Unknown,
    /// It takes writes.
    Primary,
    /// It takes no writes, and its commits would wait for a standby if it were promoted.
    Standby,
}

/// What a member advertises about its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DatabaseReport {
    /// See [`DatabaseCopy::id`].
    pub id: u64,
    /// Its role.
    pub role: DatabaseRole,
}

impl DatabaseReport {
    /// A report on the copy with this id.
    pub fn new(id: u64, role: DatabaseRole) -> Self {
        Self { id, role }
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
    /// The other member with a copy, if exactly one is reachable.
    pub peer: Option<(MemberName, DatabaseReport)>,
}
