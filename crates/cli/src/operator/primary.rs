//! The last wait of a move with a database. The operator restarts a new primary after its first commits, by when the
//! payload may already be ready.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_types::DatabaseRole;

/// For a new leader whose cluster was not read.
pub(super) const UNCONFIRMED: &str = "the operator may still restart its new primary. To also wait for that and for the \
    payload, add its cluster to --context";

/// What the database of a new leader has yet to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    Promotion,
    Restart,
    Commits,
}

impl Awaited {
    /// `None` without a database, or once its primary will stay up. Only the leader's status shows more than the role.
    pub(super) fn of(target: &str, status: &MultiClusterStatus) -> Option<Self> {
        let database = status.database.as_deref()?;
        let copy = database.members.iter().find(|copy| copy.name == target);
        let is_primary = copy.is_some_and(|copy| copy.role == DatabaseRole::Primary.as_str());
        match (is_primary, status.leading && database.restart_pending) {
            (_, true) => Some(Self::Restart),
            (false, false) => Some(Self::Promotion),
            (true, false) => database.commits_stopped.as_ref().map(|_| Self::Commits),
        }
    }

    /// Continues "waiting for".
    pub(super) fn says(self, target: &str) -> String {
        match self {
            Self::Promotion => format!("the database in {target} to run as the primary"),
            Self::Restart => format!("the operator to restart the new primary in {target}"),
            Self::Commits => format!("the new primary in {target} to accept commits"),
        }
    }
}
