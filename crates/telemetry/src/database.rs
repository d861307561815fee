//! A member's database: each copy as that member sees it, so that one cluster's Prometheus knows about both.

use flagship_types::{DatabaseRole, Durability};

use crate::metric::{DATABASE_DURABILITY, DATABASE_IN_SYNC, DATABASE_LAG, DATABASE_ROLE};
use crate::page::Page;

const ROLES: [DatabaseRole; 7] = [
    DatabaseRole::Primary,
    DatabaseRole::Standby,
    DatabaseRole::Empty,
    DatabaseRole::Halted,
    DatabaseRole::Diverged,
    DatabaseRole::Unrelated,
    DatabaseRole::Unknown,
];
const DURABILITIES: [(Durability, &str); 3] = [
    (Durability::Synchronous, "Synchronous"),
    (Durability::Strict, "Strict"),
    (Durability::Asynchronous, "Asynchronous"),
];

/// The database, as one member sees it.
#[derive(Debug, Clone)]
pub struct DatabaseFigures {
    /// What applies while this member leads.
    pub durability: Durability,
    /// The copies that it knows.
    pub copies: Vec<DatabaseCopyFigures>,
}

/// One copy of the database.
#[derive(Debug, Clone)]
pub struct DatabaseCopyFigures {
    /// The member in whose cluster it runs.
    pub member: String,
    /// The name of a [`DatabaseRole`].
    pub role: String,
    /// Whether it has every acknowledged commit.
    pub in_sync: bool,
    /// How much of the primary's log it lacks, if that is known.
    pub lag_bytes: Option<u64>,
}

impl DatabaseFigures {
    pub(crate) fn put(&self, page: &mut Page, callsign: &str, member: &str) {
        for (durability, name) in DURABILITIES {
            page.put(DATABASE_DURABILITY, &[callsign, member, name], durability == self.durability);
        }
        for copy in &self.copies {
            for role in ROLES.map(DatabaseRole::as_str) {
                page.put(DATABASE_ROLE, &[callsign, member, &copy.member, role], copy.role == role);
            }
            page.put(DATABASE_IN_SYNC, &[callsign, member, &copy.member], copy.in_sync);
            if let Some(lag) = copy.lag_bytes {
                page.put(DATABASE_LAG, &[callsign, member, &copy.member], lag);
            }
        }
    }
}
