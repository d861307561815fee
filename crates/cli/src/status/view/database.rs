//! A fleet's database: the state of each copy, and what a failover to it would lose.

use flagship_k8s_api::internal::{DatabaseMemberStatus, MultiClusterStatus};
use flagship_k8s_api::{Durability, InSyncStatus};
use flagship_types::MoveObstacle;
use jiff::Timestamp;
use serde::Serialize;

use crate::hints::as_text;

/// The reason of DatabaseInSync while a copy may be ahead of the primary.
pub(crate) const STANDBY_AHEAD: &str = "StandbyAhead";

/// The database, according to the best-informed member.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DatabaseView {
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commits_stopped: Option<CommitsStopped>,
    pub(crate) durability: Durability,
    /// The leader, if its status could be read.
    pub(crate) reported_by: String,
    /// Since when no standby is in sync.
    pub(crate) alone_since: Option<Timestamp>,
    pub(crate) members: Vec<CopyView>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<DatabaseWarning>,
    /// The newest in-sync set.
    #[serde(skip)]
    set: Option<InSyncStatus>,
}

/// The database cannot commit, or may be unable to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CommitsStopped {
    /// The leader's reason, or else Promoting, NoPrimary or NoLeader.
    pub(super) reason: String,
    /// The whole sentence.
    pub(crate) message: String,
    pub(super) since: Option<Timestamp>,
    pub(super) failover_at: Option<Timestamp>,
    /// False if it rests on a stale status, or on a copy whose state is unknown.
    pub(crate) certain: bool,
    /// False while it is an ordinary step of a move.
    pub(crate) alarm: bool,
}

impl CommitsStopped {
    /// Whether the standby takes over unless commits resume first.
    fn has_failover(&self) -> bool {
        self.failover_at.is_some()
    }

    /// The sentence as a line of its own. `fleet` is for output that covers several.
    pub(crate) fn line(&self, fleet: Option<&str>) -> String {
        let fleet = fleet.map(|callsign| format!("{callsign}: ")).unwrap_or_default();
        format!("{}{fleet}{}", if self.alarm { "!! " } else { "" }, self.message)
    }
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
    /// Why it cannot take part in a planned move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) move_blocked: Option<String>,
    /// Whether it may have acknowledged commits that the primary lacks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) may_be_ahead: bool,
}

impl CopyView {
    /// Why its promotion would take longer than usual.
    pub(crate) fn delay(&self) -> Option<String> {
        let reason = self.move_blocked.as_deref()?;
        Some(match MoveObstacle::ALL.iter().find(|known| known.as_str() == reason) {
            Some(MoveObstacle::ArchiveFailing) => return None,
            Some(MoveObstacle::ReplayPaused) => "its replay of the log is paused".into(),
            Some(MoveObstacle::ReplayBehind) => "it has much of the log left to replay".into(),
            Some(MoveObstacle::ParametersTooLow) => {
                "one of its parameters, such as max_connections, is lower than the primary's".into()
            }
            _ => format!("its daemon reports {}", as_text(reason)),
        })
    }

    /// A sentence, if it keeps the database from moving.
    pub(crate) fn obstacle(&self) -> Option<String> {
        let name = &self.member;
        self.move_blocked.as_ref().map(|_| match (self.delay(), self.in_sync) {
            (None, _) => {
                format!("the primary in {name} cannot archive its log, so planned moves are refused")
            }
            (Some(why), Some(true)) => {
                format!("{name} has every acknowledged commit, but cannot be promoted promptly: {why}")
            }
            (Some(why), _) => format!("{name} cannot be promoted promptly: {why}"),
        })
    }
}

/// Something to change in a member's cluster. It blocks nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct DatabaseWarning {
    pub(crate) member: String,
    pub(crate) message: String,
}

impl std::fmt::Display for DatabaseWarning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the database in {}: {}", self.member, self.message)
    }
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
        // Only a leader knows this. It stays true when that leader's daemon stops, until another one leads.
        let has_leader = reporter.leading && is_current(by);
        let judges = reports.clone().filter(|(name, ..)| !has_leader || *name == by);
        let ahead = judges.flat_map(|(.., database)| &database.members).find(|row| row.may_be_ahead);
        let ahead = ahead.map(|row| row.name.as_str());
        let warnings =
            reports.clone().filter(|(name, ..)| is_current(name)).flat_map(|(name, _, database)| {
                let warning =
                    move |message: &String| DatabaseWarning { member: name.into(), message: message.clone() };
                database.warnings.iter().map(warning)
            });
        let warnings = warnings.collect();
        let copy = |row: &DatabaseMemberStatus| {
            let listed = || set.into_iter().flat_map(|set| set.standby.iter().chain([&set.primary]));
            // A primary that is its own successor still waits for the end of the old primary's log.
            let awaits_log = set.is_some_and(|set| set.successor.as_ref() == Some(&set.primary));
            let is_listed = !awaits_log && listed().any(|copy| copy.member == row.name);
            let leads = row.name == by && has_leader;
            let has_other = reports.clone().any(|(name, ..)| name != row.name && is_read(name));
            let is_certain =
                leads || (has_other && listed().all(|copy| copy.member == row.name || is_read(&copy.member)));
            let is_certain = is_certain && ahead.is_none_or(|ahead| ahead == row.name);
            CopyView {
                member: row.name.clone(),
                role: if is_current(by) { row.role.clone() } else { "Unknown".into() },
                in_sync: if is_listed && row.in_sync { is_certain.then_some(true) } else { Some(false) },
                lag_bytes: row.lag_bytes.filter(|_| is_current(by)),
                move_blocked: row.move_blocked.clone().filter(|_| is_current(by)),
                may_be_ahead: ahead == Some(row.name.as_str()),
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
                    move_blocked: None,
                    may_be_ahead: ahead == Some(name),
                });
            }
        }
        let alone_since =
            set.and_then(|set| i64::from_str_radix(&set.alone_since, 16).ok()).filter(|since| *since > 0);
        Some(Self {
            name: database.name.clone(),
            commits_stopped: None,
            durability: database.durability,
            reported_by: by.into(),
            alone_since: alone_since.and_then(|since| Timestamp::from_second(since).ok()),
            members,
            warnings,
            set: set.cloned(),
        })
    }

    /// Whether Flagship decides which copy is the primary.
    pub(super) fn is_adopted(&self) -> bool {
        self.set.is_some()
    }

    /// Whether a planned move has begun.
    pub(super) fn is_moving(&self) -> bool {
        self.set.as_ref().is_some_and(|set| set.successor.is_some())
    }

    /// The member with the other copy.
    pub(super) fn standby_of(&self, leader: &str) -> Option<&str> {
        self.members.iter().map(|copy| copy.member.as_str()).find(|name| *name != leader)
    }

    /// The texts that daemons wrote.
    pub(super) fn messages(&mut self) -> impl Iterator<Item = &mut String> {
        let stopped = self.commits_stopped.iter_mut().map(|stopped| &mut stopped.message);
        stopped.chain(self.warnings.iter_mut().map(|warning| &mut warning.message))
    }

    pub(crate) fn copy(&self, member: &str) -> Option<&CopyView> {
        self.members.iter().find(|one| one.member == member)
    }

    /// A sentence for each copy that keeps the database from moving.
    pub(crate) fn obstacles(&self) -> impl Iterator<Item = String> {
        self.members.iter().filter_map(CopyView::obstacle)
    }

    /// An alarm, if a copy may be the only complete one.
    pub(crate) fn ahead(&self) -> Option<String> {
        let copy = self.members.iter().find(|one| one.may_be_ahead)?;
        let is_taking_over = self.commits_stopped.as_ref().is_some_and(CommitsStopped::has_failover);
        let next = match is_taking_over {
            true => "It has to become the primary",
            false => "An administrator has to decide which copy to keep",
        };
        Some(format!(
            "THE STANDBY MAY BE AHEAD: {} may have acknowledged commits that the primary lacks. Do not discard \
             its data. {next}",
            copy.member
        ))
    }

    /// `None` if that is uncertain.
    pub(crate) fn is_in_sync(&self, member: &str) -> Option<bool> {
        self.copy(member).map_or(Some(false), |one| one.in_sync)
    }

    /// What making this member the primary now would lose. Continues a sentence such as "a failover".
    pub(crate) fn loss(&self, member: &str) -> String {
        if let Some(other) = self.members.iter().find(|one| one.may_be_ahead && one.member != member) {
            return format!(
                "may lose commits: {} may have acknowledged some that {member} lacks",
                other.member
            );
        }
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
