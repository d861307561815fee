//! `status.database.commitsStopped`: the cause, and what happens next.

use flagship_database::internal::{Cause, Stopped};
use flagship_k8s_api::Durability;
use flagship_k8s_api::internal::{CommitsStoppedStatus, DatabaseStatus};
use flagship_node::Snapshot;
use flagship_types::DatabaseView;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::api::commands::Advice;
use crate::api::reasons;

/// The time of the failover is rewritten only if it moves by more seconds than this.
const TOLERANCE: u64 = 2;
/// A failover that has not begun this many seconds after its time was refused.
const OVERDUE: i64 = 20;

/// What decides whether the lead can move.
pub(super) struct Situation<'a> {
    pub snapshot: &'a Snapshot,
    pub view: &'a DatabaseView,
    pub status: &'a DatabaseStatus,
    pub is_suspended: bool,
    pub has_timeout: bool,
}

/// How a message ends if only a person starts the failover.
pub(crate) fn move_by_hand(other: &str) -> Advice {
    Advice::new("To move now", format!("flagship switchover --to {other}"))
}

impl Situation<'_> {
    /// `shown` is the last result. Its times stay, because every change of the status is a write.
    pub(super) fn describe(
        &self,
        stopped: Stopped,
        shown: Option<&CommitsStoppedStatus>,
        now: i64,
    ) -> CommitsStoppedStatus {
        let seconds = |duration: std::time::Duration| i64::try_from(duration.as_secs()).unwrap_or_default();
        let time = |second| Timestamp::from_second(second).ok().map(Time);
        let blocker = self.blocker(stopped).filter(|_| stopped.cause.is_local());
        let earlier = shown.and_then(|shown| Some(shown.failover_at.as_ref()?.0.as_second()));
        let due = stopped.failover_in.filter(|_| blocker.is_none()).map(|left| {
            let due = now.saturating_add(seconds(left));
            earlier
                .filter(|earlier| earlier.abs_diff(due) <= TOLERANCE || (left.is_zero() && *earlier < due))
                .unwrap_or(due)
        });
        let is_overdue = due.is_some_and(|due| now.saturating_sub(due) > OVERDUE);
        let next = blocker.or_else(|| is_overdue.then(|| self.refusal()));
        CommitsStoppedStatus {
            reason: stopped.cause.as_str().into(),
            message: self.cause(stopped.cause) + &next.map(|next| format!("; {next}")).unwrap_or_default(),
            since: shown
                .and_then(|shown| shown.since.clone())
                .or_else(|| time(now.saturating_sub(seconds(stopped.lasted)))),
            failover_at: due.and_then(time),
        }
    }

    fn other(&self) -> &str {
        self.status.members.get(1).map_or("the other member", |row| &row.name)
    }

    fn cause(&self, cause: Cause) -> String {
        let (me, other) = (&self.snapshot.member, self.other());
        match cause {
            Cause::PrimaryDown => format!("the primary in {me} is down"),
            Cause::PrimaryBehind => {
                format!(
                    "the primary in {me} has restarted, and may lack commits that the copy in {other} has"
                )
            }
            Cause::WaitingForReplica => format!("they wait for a replica in {me} that does not stream"),
            Cause::Promoting => format!("the database in {me} is being promoted"),
            Cause::WaitingForStandby if self.status.durability == Durability::Strict => {
                format!(
                    "they wait for the standby in {other}, without limit because the durability is Strict"
                )
            }
            Cause::WaitingForStandby if !self.status.problems.is_empty() => {
                format!(
                    "they wait for the standby in {other}; see status.database.problems of {me} if that lasts"
                )
            }
            Cause::WaitingForStandby => {
                format!("they wait for the standby in {other}, which leaves the in-sync set if that lasts")
            }
        }
    }

    /// Why no failover is scheduled.
    fn blocker(&self, stopped: Stopped) -> Option<String> {
        let has_standby = self.view.in_sync.as_ref().is_some_and(|set| set.copies().count() > 1);
        let by_hand = move_by_hand(self.other());
        Some(match stopped.failover_in {
            _ if !has_standby => "no standby is in sync, so there is no automatic failover".into(),
            _ if self.is_suspended => "there is no failover while spec.suspend is set".into(),
            _ if self.snapshot.config.pause.is_some() => {
                format!("there is no failover while the fleet is paused. {by_hand}")
            }
            _ if !self.has_timeout => format!("a timeout of 0s disables the failover. {by_hand}"),
            None => {
                format!("{} or its copy is unavailable, so it cannot take over", self.other())
            }
            Some(_) => return None,
        })
    }

    fn refusal(&self) -> String {
        let other = self.snapshot.members.iter().find(|member| member.name.as_str() == self.other());
        let unfit = other.and_then(|member| Some(reasons::unfit(&member.name, member.unfit.as_ref()?)));
        unfit.unwrap_or_else(|| {
            format!("{} has not taken over yet: see the Events of this MultiCluster", self.other())
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flagship_types::{DatabaseCopy, InSyncSet};

    use super::*;
    use crate::fixtures::snapshot;

    /// The status of a primary that has been down since second 1000, at each of these seconds.
    fn down(has_standby: bool, is_suspended: bool, seconds: &[u64]) -> Vec<CommitsStoppedStatus> {
        let copy = |member: &str| DatabaseCopy { member: member.parse().unwrap(), id: 1 };
        let mut view = DatabaseView::default();
        view.in_sync = Some(InSyncSet::new(copy("a"), has_standby.then(|| copy("b"))));
        let (snapshot, status) = (&snapshot(), &DatabaseStatus::default());
        let situation = Situation { snapshot, view: &view, status, is_suspended, has_timeout: true };
        let mut all: Vec<CommitsStoppedStatus> = Vec::new();
        for second in seconds {
            let lasted = Duration::from_secs(*second);
            let failover_in = has_standby.then(|| Duration::from_millis(44_600).saturating_sub(lasted));
            let stopped = Stopped { cause: Cause::PrimaryDown, lasted, failover_in };
            all.push(situation.describe(stopped, all.last(), 1000 + i64::try_from(*second).unwrap()));
        }
        all
    }

    #[test]
    fn a_countdown_causes_no_further_status_writes_until_it_is_overdue() {
        let all = down(true, false, &[0, 1, 30, 45, 60, 70]);
        assert_eq!(all[0].failover_at.as_ref().unwrap().0.as_second(), 1044);
        assert!(all[..5].iter().all(|one| *one == all[0]), "{all:?}");
        assert!(all[5].message.contains("has not taken over"), "{all:?}");
    }

    #[test]
    fn no_failover_is_announced_that_cannot_happen() {
        for (has_standby, is_suspended, why) in [(false, false, "no standby"), (true, true, "spec.suspend")] {
            let status = down(has_standby, is_suspended, &[5]).remove(0);
            assert!(status.failover_at.is_none() && status.message.contains(why), "{status:?}");
        }
    }
}
