//! A fleet's database: the state of each copy, and what a failover to it would lose.

use flagship_k8s_api::internal::{DatabaseMemberStatus, MultiClusterStatus};
use flagship_k8s_api::{Durability, InSyncStatus};
use jiff::Timestamp;
use serde::Serialize;

/// The database, according to the best-informed member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DatabaseView {
    pub(crate) name: String,
    pub(crate) durability: Durability,
    /// The leader, if its status could be read.
    pub(crate) reported_by: String,
    /// Since when no standby is in sync.
    pub(crate) alone_since: Option<Timestamp>,
    pub(crate) members: Vec<CopyView>,
    /// The newest in-sync set.
    #[serde(skip)]
    set: Option<InSyncStatus>,
}

/// One member's copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CopyView {
    pub(crate) member: String,
    pub(crate) role: String,
    /// `None`: it was, but a member whose status could not be read may have continued without it.
    pub(crate) in_sync: Option<bool>,
    pub(crate) lag_bytes: Option<i64>,
}

impl DatabaseView {
    /// `is_current` tells whether a member's daemon maintains its status.
    pub(super) fn of(
        statuses: &[(&str, &MultiClusterStatus)],
        is_current: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let reports =
            statuses.iter().filter_map(|(name, status)| Some((*name, *status, status.database.as_deref()?)));
        let (by, reporter, database) = reports.clone().max_by_key(|(name, status, _)| {
            (is_current(name), status.leading, status.configuration.as_ref().map(|config| config.version))
        })?;
        let configs = statuses.iter().filter_map(|(_, status)| status.configuration.as_ref());
        let set = configs
            .max_by_key(|config| (config.version, config.in_sync.is_some()))
            .and_then(|config| config.in_sync.as_deref());
        // A member stores a smaller set before it commits alone, so even the status of a dead daemon shows that.
        let is_read =
            |name: &str| statuses.iter().any(|(one, status)| *one == name && status.configuration.is_some());
        let copy = |row: &DatabaseMemberStatus| {
            let listed = || set.into_iter().flat_map(|set| set.standby.iter().chain([&set.primary]));
            // A primary that is its own successor still waits for the end of the old primary's log.
            let awaits_log = set.is_some_and(|set| set.successor.as_ref() == Some(&set.primary));
            let is_listed = !awaits_log && listed().any(|copy| copy.member == row.name);
            let leads = row.name == by && reporter.leading && is_current(by);
            let has_other = reports.clone().any(|(name, ..)| name != row.name && is_read(name));
            let is_certain =
                leads || (has_other && listed().all(|copy| copy.member == row.name || is_read(&copy.member)));
            CopyView {
                member: row.name.clone(),
                role: if is_current(by) { row.role.clone() } else { "Unknown".into() },
                in_sync: if is_listed && row.in_sync { is_certain.then_some(true) } else { Some(false) },
                lag_bytes: row.lag_bytes.filter(|_| is_current(by)),
            }
        };
        let mut members: Vec<_> = database.members.iter().map(copy).collect();
        // The reporter omits a copy that is neither reachable nor in the set.
        for (name, ..) in reports {
            if members.iter().all(|one| one.member != name) {
                members.push(CopyView {
                    member: name.into(),
                    role: "Unknown".into(),
                    in_sync: Some(false),
                    lag_bytes: None,
                });
            }
        }
        let alone_since =
            set.and_then(|set| i64::from_str_radix(&set.alone_since, 16).ok()).filter(|since| *since > 0);
        Some(Self {
            name: database.name.clone(),
            durability: database.durability,
            reported_by: by.into(),
            alone_since: alone_since.and_then(|since| Timestamp::from_second(since).ok()),
            members,
            set: set.cloned(),
        })
    }

    /// `None` if that is uncertain.
    pub(crate) fn is_in_sync(&self, member: &str) -> Option<bool> {
        self.members.iter().find(|one| one.member == member).map_or(Some(false), |one| one.in_sync)
    }

    /// What making this member the primary now would lose. Continues a sentence such as "a failover".
    pub(crate) fn loss(&self, member: &str) -> String {
        let is_behind = self.durability != Durability::Asynchronous
            && self.set.as_ref().is_some_and(|set| set.primary.member != member);
        match (self.is_in_sync(member), self.alone_since.filter(|_| is_behind)) {
            (Some(true), _) => format!("loses nothing: {member} has every acknowledged commit"),
            (None, _) => format!(
                "may lose commits: {member} was last known to be in sync, but the other member's status cannot be \
                 read, and it may have continued alone"
            ),
            (Some(false), Some(since)) => format!(
                "may lose the commits since {}: {member} is not in sync",
                since.strftime("%Y-%m-%d %H:%M:%SZ")
            ),
            (Some(false), None) => {
                format!("loses every commit that has not reached {member}, which is not in sync")
            }
        }
    }
}
