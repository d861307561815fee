//! What the daemons report about a database: stopped commits, a standby that is ahead or slow to promote, and warnings.

use super::report::{Finding, Level, Topic};
use crate::hints::anchor;
use crate::status::view::{FleetView, STANDBY_AHEAD};

pub(super) fn check(view: &FleetView) -> Vec<Finding> {
    let Some(database) = &view.database else { return Vec::new() };
    let said = |what: &str| format!("{}: {what}", view.callsign);
    let stopped = view.commits_stopped().map(|stopped| {
        let level = if stopped.alarm { Level::Fail } else { Level::Warn };
        Finding {
            level,
            ..Finding::warn(Topic::Commits, said(&stopped.message), "watch it: flagship status -w")
        }
    });
    let ahead =
        database.ahead().map(|ahead| Finding::fail(Topic::Failover, said(&ahead), anchor(STANDBY_AHEAD)));
    let blocked = database
        .obstacles()
        .map(|obstacle| Finding::warn(Topic::Failover, said(&obstacle), anchor("MoveBlocked")));
    let warnings = database.warnings.iter().map(|warning| {
        let message = said(&format!("the database in {} should be changed", warning.member));
        Finding::warn(Topic::Objects, message, &warning.message)
    });
    stopped.into_iter().chain(ahead).chain(blocked).chain(warnings).collect()
}
