//! The DatabaseInSync condition: whether a failover now would keep every acknowledged commit.

use flagship_database::internal::Cause;
use flagship_k8s_api::internal::{CommitsStoppedStatus, DatabaseMemberStatus, DatabaseStatus};
use flagship_k8s_api::{ConditionType, Durability, RemedyStatus, WarningStatus};
use flagship_types::{DatabaseRole, MoveObstacle, Role};

use crate::api::lists::clauses;
use crate::api::status_writer::Condition;
use crate::conditions::view::View;
use crate::payload::database::stopped::move_by_hand;

const MAX_PROBLEMS: usize = 3;
const ASYNCHRONOUS: &str = "Asynchronous";

/// Only with a database.
pub(crate) fn in_sync(view: &View<'_>) -> Option<Condition> {
    let (which, status) = (ConditionType::DatabaseInSync, view.progress.database.as_deref()?);
    let Some(snapshot) = view.snapshot.filter(|_| !status.members.is_empty()) else {
        return Some(Condition::unknown(which, "NotStarted", "the database has not been read yet"));
    };
    let with = |role: DatabaseRole| status.members.iter().find(|member| member.role == role.as_str());
    let in_sync = |role| with(role).filter(|member| member.in_sync);
    let streams = status.members.iter().any(|member| member.lag_bytes.is_some());
    let (reason, message) = match (in_sync(DatabaseRole::Primary), in_sync(DatabaseRole::Standby)) {
        _ if let Some(stopped) = stopped(status) => ("CommitsStopped", format!("commits are stopped: {}{}", stopped.message, also(status))),
        _ if let Some(DatabaseMemberStatus { name, .. }) = status.members.iter().find(|member| member.may_be_ahead) => ("StandbyAhead", format!(
            "the copy of {name} may have acknowledged commits that the primary lost in a restart, and the primary has continued \
             without it. If it does not follow again, save its data first. Then run flagship database rewind or rebuild with \
             --discard-commits{}", also(status))),
        _ if !status.problems.is_empty() => ("DatabaseProblem", clauses(&status.problems, MAX_PROBLEMS)),
        _ if snapshot.config.in_sync.is_none() => ("DatabaseNotAdopted", format!(
            "{}. Exactly two members must set spec.database. The leader's copy must be the only primary, or both must be \
             empty; flagship fleet force-lead chooses a primary otherwise", roles(status))),
        _ if let Some(DatabaseMemberStatus { name, .. }) = with(DatabaseRole::Diverged) => ("Diverged", format!(
            "the copy of {name} has changes that the primary lacks, so it cannot follow. After a force-lead they may be \
             acknowledged commits: save them first. Discard them with flagship database \
             rewind, or copy the data again with flagship database rebuild. With spec.database.autoRewind, status.database of \
             {name} says whether that is needed")),
        (None, _) => ("NoPrimary", format!("no primary is known to be running: {}", roles(status))),
        (_, standby) if let Some(obstacle) = status.members.iter().find_map(obstacle)
            && (standby.is_some() || status.durability == Durability::Asynchronous) => ("MoveBlocked", obstacle),
        (_, Some(standby)) => {
            let message = format!("{} has every acknowledged commit", standby.name);
            return Some(Condition::new(which, true, "StandbyInSync", message));
        }
        _ if status.durability == Durability::Asynchronous && view.leads() && !streams => ("NotStreaming", format!(
            "the other copy does not receive the primary's changes: {}", roles(status))),
        _ if status.durability == Durability::Asynchronous => (ASYNCHRONOUS,
            "commits do not wait for the other cluster: a planned move loses nothing, but a failover needs flagship fleet force-lead".into()),
        _ => {
            let is_strict = view.leads() && status.durability == Durability::Strict;
            let commits = if is_strict { ", and commits wait" } else { "" };
            ("NoStandbyInSync", format!("no running standby is in sync, so there is no automatic failover{commits}: {}", roles(status)))
        }
    };
    let mut condition = Condition::new(which, false, reason, message);
    condition.remedy = remedy(status);
    Some(condition)
}

/// The CLI shows a command as one only if the status declares it.
fn remedy(status: &DatabaseStatus) -> Option<RemedyStatus> {
    let advice = move_by_hand(&status.members.get(1)?.name);
    let is_advised = stopped(status)?.message.ends_with(&advice.to_string());
    is_advised.then(|| RemedyStatus::new("CommitsStopped", &advice.description, &advice.command))
}

/// A promotion is part of every move, and has other reasons.
fn stopped(status: &DatabaseStatus) -> Option<&CommitsStoppedStatus> {
    status.commits_stopped.as_ref().filter(|stopped| stopped.reason != Cause::Promoting.as_str())
}

fn also(status: &DatabaseStatus) -> String {
    match status.problems.is_empty() {
        true => String::new(),
        false => format!(". Also, {}", clauses(&status.problems, MAX_PROBLEMS)),
    }
}

fn obstacle(member: &DatabaseMemberStatus) -> Option<String> {
    let (name, word) = (&member.name, member.move_blocked.as_deref()?);
    let cause = match MoveObstacle::ALL.iter().find(|obstacle| obstacle.as_str() == word)? {
        MoveObstacle::ReplayPaused => format!(
            "the standby in {name} has paused its replay, as it does if a parameter such as max_connections is lower than on \
             the primary. See status.database.warnings of {name}"
        ),
        MoveObstacle::ParametersTooLow => format!(
            "a parameter of the standby in {name} is lower than on the primary. status.database.warnings of {name} names it"
        ),
        MoveObstacle::ArchiveFailing => {
            format!("the WAL archive in {name} is failing, and a demotion would wait for it")
        }
        _ => format!("the standby in {name} is far behind with its replay"),
    };
    Some(format!("planned moves are refused, because {cause}"))
}

/// For a member that is otherwise Ready.
pub(crate) fn warning(view: &View<'_>) -> Option<WarningStatus> {
    let condition = in_sync(view)
        .filter(|condition| condition.status != Some(true) && condition.reason != ASYNCHRONOUS)?;
    Some(WarningStatus::new(&condition.reason, &condition.message))
}

/// Why a leader does not start its payload yet.
pub(crate) fn awaited(view: &View<'_>) -> Option<String> {
    let own = view.progress.database.as_ref()?.members.first()?;
    let is_primary = own.role == DatabaseRole::Primary.as_str() && own.in_sync;
    let waits = view.snapshot?.role == Role::Leader
        && view.progress.applied.is_none()
        && view.progress.inventory.is_empty();
    let why = in_sync(view).filter(|_| waits && !is_primary)?.message;
    Some(format!("the payload starts when the database in this cluster is the primary; {why}"))
}

fn roles(status: &DatabaseStatus) -> String {
    let roles: Vec<_> =
        status.members.iter().map(|member| format!("{} is {}", member.name, member.role)).collect();
    roles.join(", ") + if roles.len() < 2 { ", and no second copy is reachable" } else { "" }
}
