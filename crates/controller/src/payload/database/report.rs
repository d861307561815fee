//! What the status, the metrics and the Events say about the database.

use std::time::Duration;

use flagship_database::{Action, Observation};
use flagship_k8s_api::internal::{DatabaseMemberStatus, DatabaseSpec, DatabaseStatus};
use flagship_types::{DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, InSyncSet, MemberName};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::time::Instant;

use crate::api::happenings::Happening;

/// The lag changes with every commit, and every change of the status is a write.
const LAG_INTERVAL: Duration = Duration::from_secs(30);
const MAX_PROBLEMS: usize = 8;
const MAX_PROBLEM_CHARS: usize = 500;

pub(super) fn status(
    spec: &DatabaseSpec,
    view: &DatabaseView,
    (me, report): (&MemberName, DatabaseReport),
    seen: &Observation,
    problems: &[String],
    warnings: &[String],
) -> DatabaseStatus {
    let set = view.in_sync.as_ref();
    let copies = || set.into_iter().flat_map(InSyncSet::copies);
    let member = |name: &MemberName, report: DatabaseReport| DatabaseMemberStatus {
        name: name.to_string(),
        role: report.role.as_str().into(),
        in_sync: copies()
            .any(|copy| copy.is(name, report) || (copy.member == *name && report.id == 0 && name != me)),
        lag_bytes: (seen.replication().filter(|_| name != me))
            .and_then(|stream| stream.written.saturating_sub(stream.flushed).try_into().ok()),
        move_blocked: report.obstacle.map(|obstacle| obstacle.as_str().into()),
        may_be_ahead: name != me && seen.settings.primary && seen.record.standby_may_be_ahead(),
    };
    let listed =
        copies().find(|copy| copy.member != *me).map(|copy| (copy.member.clone(), DatabaseReport::default()));
    let other = view.peer.clone().or(listed).map(|(name, report)| member(&name, report));
    let alone_since = set.and_then(|set| i64::try_from(set.alone_since).ok()).filter(|since| *since > 0);
    let is_replaced =
        report.id != 0 && set.is_some_and(|set| set.primary.member == *me && !set.primary.is(me, report));
    let replaced = (is_replaced || report.role == DatabaseRole::Unrelated).then_some(
        "this copy is not the one on record, because its object or its data was replaced. If it holds the data that you \
         want, run flagship fleet force-lead for this member. Otherwise run flagship database rebuild",
    );
    let damaged = (seen.record.behind && !seen.settings.primary).then_some(
        "this copy lost part of its log while it was the primary, so it cannot be rewound: run flagship database rebuild",
    );
    let problems = replaced.or(damaged).into_iter().chain(problems.iter().map(String::as_str));
    DatabaseStatus {
        name: spec.name.clone(),
        preset: spec.preset.clone(),
        preset_config_map: spec.preset_config_map.clone(),
        durability: spec.durability.unwrap_or_default(),
        members: [member(me, report)].into_iter().chain(other).collect(),
        alone_since: alone_since.and_then(|since| Timestamp::from_second(since).ok()).map(Time),
        problems: bounded(problems),
        warnings: bounded(warnings.iter().map(String::as_str)),
        ..Default::default()
    }
}

fn bounded<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    texts.take(MAX_PROBLEMS).map(|text| text.chars().take(MAX_PROBLEM_CHARS).collect()).collect()
}

/// What an earlier process stored, without its observations.
pub(crate) fn unobserved(stored: &DatabaseStatus) -> Box<DatabaseStatus> {
    let DatabaseStatus { name, preset, preset_config_map, durability, alone_since, .. } = stored.clone();
    Box::new(DatabaseStatus {
        name,
        preset,
        preset_config_map,
        durability,
        alone_since,
        ..Default::default()
    })
}

/// The lag that the status shows, and since when.
#[derive(Default)]
pub(super) struct ShownLag(Option<(i64, Instant)>);

impl ShownLag {
    pub(super) fn steady(&mut self, status: &mut DatabaseStatus) {
        let lag = status.members.iter_mut().find_map(|member| member.lag_bytes.as_mut());
        self.0.take_if(|(_, since)| lag.is_none() || since.elapsed() >= LAG_INTERVAL);
        if let Some(lag) = lag {
            *lag = self.0.get_or_insert((*lag, Instant::now())).0;
        }
    }
}

/// The last set that this leader saw committed. A proposal is not announced: a leader that is cut off makes one too.
#[derive(Default)]
pub(super) struct CommittedSet(Option<InSyncSet>);

impl CommittedSet {
    /// Returns the Event for a standby that has joined or left.
    pub(super) fn update(&mut self, view: &DatabaseView) -> Option<Happening> {
        self.0.take_if(|_| view.duty == DatabaseDuty::Follow);
        if view.duty != (DatabaseDuty::Lead { is_committed: true }) {
            return None;
        }
        let old = std::mem::replace(&mut self.0, view.in_sync.clone())?;
        let new = self.0.as_ref().filter(|new| new.primary.member == old.primary.member)?;
        let happening = match (&old.standby, &new.standby) {
            (None, Some(copy)) => {
                Happening::normal("StandbyInSync", format!("{} has every acknowledged commit", copy.member))
            }
            (Some(copy), None) => Happening::warning(
                "NoStandbyInSync",
                format!("{} is no longer in sync, so there is no automatic failover", copy.member),
            ),
            _ => return None,
        };
        Some(happening.event_only())
    }
}

/// The Event for an action that was carried out.
pub(super) fn event(action: &Action, seen: &Observation) -> Option<Happening> {
    let happening = match action {
        Action::Patch(new) if new.primary && !seen.settings.primary => {
            Happening::normal("DatabasePromoting", "promoting the database in this cluster")
        }
        Action::Patch(new) if !new.primary && seen.settings.primary => {
            Happening::normal("DatabaseDemoting", "demoting the database in this cluster")
        }
        Action::Halt(_) if !seen.settings.halt => Happening::warning(
            "DatabaseHalted",
            "halted the primary in this cluster, because this member no longer leads",
        ),
        Action::Found if !seen.founding => {
            Happening::normal("DatabaseFounding", "creating the database, because neither cluster has data")
        }
        Action::Rewind => Happening::normal(
            "DatabaseRewinding",
            "rewinding the former primary in this cluster, which discards only changes that were never acknowledged",
        ),
        _ => return None,
    };
    Some(happening.event_only())
}

#[cfg(test)]
mod tests {
    use flagship_types::DatabaseCopy;

    use super::*;

    #[test]
    fn a_lost_standby_is_announced_once_its_removal_is_committed() {
        let copy = |member: &str| DatabaseCopy { member: member.parse().unwrap(), id: 1 };
        let (mut known, mut view) = (CommittedSet::default(), DatabaseView::default());
        let told =
            [(Some("b"), true), (None, false), (None, true), (None, true)].map(|(standby, is_committed)| {
                view.duty = DatabaseDuty::Lead { is_committed };
                view.in_sync = Some(InSyncSet::new(copy("a"), standby.map(copy)));
                known.update(&view).is_some()
            });
        assert_eq!(told, [false, false, true, false]);
        let mut successor = CommittedSet(Some(InSyncSet::new(copy("b"), Some(copy("a")))));
        assert!(successor.update(&view).is_none());
    }
}
