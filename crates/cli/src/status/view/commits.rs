//! Whether a fleet's database can commit. If it cannot, every command opens with the sentence that is built here.

use flagship_k8s_api::internal::{CommitsStoppedStatus, MultiClusterStatus};
use flagship_types::DatabaseRole;
use jiff::{SignedDuration, Timestamp};

use super::{CommitsStopped, DatabaseView, FleetView, MemberView};
use crate::hints::as_text;
use crate::liveness::age;

const PROMOTING: &str = "Promoting";
/// A promotion that takes longer raises an alarm.
const PROMOTION: SignedDuration = SignedDuration::from_secs(60);

impl CommitsStopped {
    /// `statuses` are those of the members found.
    pub(super) fn of(
        fleet: &FleetView,
        statuses: &[(&str, &MultiClusterStatus)],
        now: Timestamp,
    ) -> Option<Self> {
        let database = fleet.database.as_ref()?;
        let Some(leader) = fleet.leaders.iter().max_by_key(|leader| leader.term) else {
            return Self::without_leader(fleet, database, statuses);
        };
        let name = leader.member.as_str();
        let (_, status) = statuses.iter().find(|(one, status)| *one == name && status.database.is_some())?;
        let own = status.database.as_deref()?;
        // A restarted daemon lists no copy until it has read the database.
        let is_current = is_current(fleet, name) && !own.members.is_empty();
        if let Some(stopped) = &own.commits_stopped {
            return Some(match is_current {
                true => Self::reported(stopped, database.standby_of(name), now),
                false => {
                    let cause = format!("the stale status of {name} says that {}", stopped.message);
                    Self::inferred(&stopped.reason, false, &cause)
                }
            });
        }
        // Older daemons report only the role.
        let role = role_in(name, status).filter(|role| !is_primary(role) && database.is_adopted())?;
        let is_new = leader.since.is_some_and(|since| now.duration_since(since) < PROMOTION);
        let is_moving = is_new || fleet.members.iter().any(MemberView::is_stopping);
        let cause = format!("the copy of the leader, {name}, {}", state(role));
        let reason = if is_moving { PROMOTING } else { "NoPrimary" };
        Some(Self { alarm: !is_moving, ..Self::inferred(reason, is_current && !is_unknown(role), &cause) })
    }

    fn reported(stopped: &CommitsStoppedStatus, standby: Option<&str>, now: Timestamp) -> Self {
        let [since, failover_at] = [&stopped.since, &stopped.failover_at].map(|time| Some(time.as_ref()?.0));
        let opening = match since.filter(|since| *since <= now) {
            Some(since) => format!("commits have been stopped for {}", age(now, since)),
            None => "commits are stopped".into(),
        };
        // A start in the future means that this machine's clock is behind.
        let earliest = since.map_or(now, |since| since.max(now));
        let standby = standby.unwrap_or("the standby");
        let next = match failover_at {
            None => String::new(),
            Some(at) if at.as_second() <= earliest.as_second() => format!("; {standby} is due to take over"),
            Some(at) => format!("; {standby} takes over in about {}", age(at, earliest)),
        };
        let is_recent = since.is_none_or(|since| now.duration_since(since) < PROMOTION);
        Self {
            reason: stopped.reason.clone(),
            message: format!("{opening}: {}{next}", stopped.message),
            since,
            failover_at,
            certain: true,
            alarm: !(stopped.reason == PROMOTING && is_recent),
        }
    }

    /// No status of a leader is at hand, so the other members' accounts of the copies decide.
    fn without_leader(
        fleet: &FleetView,
        database: &DatabaseView,
        statuses: &[(&str, &MultiClusterStatus)],
    ) -> Option<Self> {
        let role = |name: &str| {
            let current = || statuses.iter().filter(|(one, _)| is_current(fleet, one));
            let own = current().find(|(one, _)| *one == name);
            // A peer still lists the last role of a member that it has lost.
            let peer = current().find(|(_, status)| {
                status.database.is_some()
                    && status.members.iter().any(|row| row.name == name && row.state == "Alive")
            });
            own.or(peer).and_then(|(_, status)| role_in(name, status))
        };
        let roles: Vec<_> = database.members.iter().map(|copy| (&copy.member, role(&copy.member))).collect();
        if !database.is_adopted() || roles.iter().any(|(_, role)| role.is_some_and(is_primary)) {
            return None;
        }
        let stopped = match &fleet.followed {
            Some(leader) => {
                let state = state(role(leader).unwrap_or(DatabaseRole::Unknown.as_str()));
                Self::inferred("NoPrimary", false, &format!("the copy of the leader, {leader}, {state}"))
            }
            None => match roles.iter().find(|(_, role)| role.is_none_or(is_unknown)) {
                Some((name, _)) => {
                    let cause =
                        format!("no leader is known, and the copy of {name} is not known to be running");
                    Self::inferred("NoLeader", false, &cause)
                }
                None => {
                    Self::inferred("NoLeader", true, "the fleet has no leader, and no copy is the primary")
                }
            },
        };
        Some(Self { alarm: !database.is_moving(), ..stopped })
    }

    fn inferred(reason: &str, certain: bool, cause: &str) -> Self {
        let message = format!("commits {} stopped: {cause}", if certain { "are" } else { "may be" });
        Self { reason: reason.into(), message, since: None, failover_at: None, certain, alarm: true }
    }
}

fn is_current(fleet: &FleetView, name: &str) -> bool {
    fleet.members.iter().any(|one| one.member == name && !one.daemon_down && one.stale.is_none())
}

/// The role of `name`'s copy in this status.
fn role_in<'a>(name: &str, status: &'a MultiClusterStatus) -> Option<&'a str> {
    let copy = status.database.as_ref()?.members.iter().find(|copy| copy.name == name)?;
    Some(&copy.role)
}

fn is_primary(role: &str) -> bool {
    role == DatabaseRole::Primary.as_str()
}

/// It may also be a running copy that cannot be probed, and an unrelated one may take writes.
fn is_unknown(role: &str) -> bool {
    [DatabaseRole::Unknown, DatabaseRole::Unrelated].iter().any(|unknown| unknown.as_str() == role)
}

fn state(role: &str) -> String {
    match role == DatabaseRole::Unknown.as_str() {
        true => "is not known to be running".into(),
        false => format!("has the role {}", as_text(role)),
    }
}
