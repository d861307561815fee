//! What a member stores on its database object, in the same write as the role.

use serde::{Deserialize, Serialize};

/// The facts that must outlive a restart of the daemon. Most decide whether a copy's data may be discarded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Record {
    /// It lost part of its log as the primary, which the other copy may have. A follower keeps this until it is rebuilt.
    pub behind: bool,
    /// On a primary: the timeline and offset at which it restarted, if the standby left the set before the logs could be
    /// compared.
    pub uncompared: Option<(u64, u64)>,
    /// On a primary: see [`flagship_types::DatabaseReport::replaced`].
    pub replaced: u64,
    /// On a primary: the operator is set to leave out local replicas that do not stream.
    pub excludes_replicas: bool,
    /// On a former primary: its commits waited for the standby until the end, and it had lost none of its log.
    pub rewindable: bool,
    /// On a former primary: it is halted for an automatic rewind.
    pub rewinding: bool,
}

impl Record {
    /// Whether the other copy may have acknowledged commits that this primary lacks.
    pub fn standby_may_be_ahead(self) -> bool {
        self.behind || self.uncompared.is_some()
    }
}
