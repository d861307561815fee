//! Decides which member has to try its stop now, so that a daemon with many does not try each every 10 s (E135).
//!
//! A stop that passed starts to fail when a webhook dies, or when permissions or policies change. So one member tries for
//! each webhook as often as ever, and the others when something has changed, and every few minutes.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::daemon::tasks::{sleep_until, until};
use crate::daemon::webhooks::{Called, Webhook};

/// How often a webhook is called, and the most often that a stop which passes is tried.
pub(crate) const AGAIN: Duration = Duration::from_secs(10);
/// Each member adds this to the time between two trials of the same member, which keeps the daemon's rate constant.
const PER_MEMBER: Duration = Duration::from_secs(4);
const LONGEST: Duration = Duration::from_secs(300);
/// With fewer members, all are tried every [`AGAIN`].
const MIN_MEMBERS: u32 = 3;
/// Namespaces whose last change is remembered. Beyond that, a change counts for all.
const MAX_NAMESPACES: usize = 4096;

#[derive(Clone, Default)]
pub(crate) struct StopSchedule(watch::Sender<Board>);

#[derive(Default)]
struct Board {
    /// The webhooks that see deletes. `None`: they, or changes of permissions, are not known.
    webhooks: Option<Vec<Webhook>>,
    members: u32,
    /// When permissions or policies last changed for the whole cluster, and in each namespace.
    changed_at: Option<Instant>,
    changed_in: BTreeMap<String, Instant>,
    /// When a trial that calls a webhook last began, and when one last began to fail.
    called_at: BTreeMap<String, Instant>,
    failed_at: BTreeMap<String, Instant>,
}

/// A trial that passed.
#[derive(Debug, Clone)]
pub(crate) struct Passed {
    pub began: Instant,
    pub namespaces: Vec<String>,
    pub called: Called,
    /// From 0.5 to 1, by member: its share of the longest wait, so that members drift apart.
    pub share: f64,
}

/// Counts a member that has something to stop, until it is dropped.
pub(crate) struct Enrolled(StopSchedule);

impl Drop for Enrolled {
    fn drop(&mut self) {
        self.0.change_quietly(|board| board.members -= 1);
    }
}

impl StopSchedule {
    pub(crate) fn enrol(&self) -> Enrolled {
        self.0.send_if_modified(|board| {
            board.members += 1;
            board.members == MIN_MEMBERS
        });
        Enrolled(self.clone())
    }

    /// Returns once there are enough members to share trials.
    pub(crate) async fn needed(&self) {
        until(&mut self.0.subscribe(), |board| board.members >= MIN_MEMBERS).await;
    }

    pub(crate) fn webhooks(&self) -> Option<Vec<Webhook>> {
        self.0.borrow().webhooks.clone()
    }

    pub(crate) fn set_webhooks(&self, webhooks: Option<Vec<Webhook>>) {
        self.change_quietly(|board| {
            if board.webhooks != webhooks {
                *board = Board {
                    webhooks,
                    members: board.members,
                    changed_at: Some(Instant::now()),
                    ..Board::default()
                };
            }
        });
    }

    /// Permissions or policies have changed in a namespace, or for all.
    pub(crate) fn changed(&self, namespace: Option<String>) {
        self.change_quietly(|board| match namespace.filter(|_| board.changed_in.len() < MAX_NAMESPACES) {
            Some(namespace) => drop(board.changed_in.insert(namespace, Instant::now())),
            None => (board.changed_at, board.changed_in) = (Some(Instant::now()), BTreeMap::new()),
        });
    }

    /// Whether the member has to try again. If so, it stands for the others that call the same webhooks.
    pub(crate) fn claim(&self, last: &Passed) -> bool {
        let (mut is_due, now) = (false, Instant::now());
        self.change_quietly(|board| {
            is_due = board.is_outdated(last, now) || board.webhook_due(last).is_some_and(|due| due <= now);
            if is_due {
                board.called_at.extend(last.called.surely.iter().map(|webhook| (webhook.clone(), now)));
            }
        });
        is_due
    }

    /// A trial that passed before has failed. Whether a webhook is the cause, its other callers find out at once.
    pub(crate) fn failed(&self, last: &Passed) {
        self.0.send_modify(|board| {
            board.failed_at.extend(last.called.all().map(|webhook| (webhook.clone(), Instant::now())));
        });
    }

    /// Whether another member's trial has failed with one of these webhooks since.
    pub(crate) fn is_in_doubt(&self, last: &Passed) -> bool {
        let board = self.0.borrow();
        last.called.all().filter_map(|webhook| board.failed_at.get(webhook)).any(|at| *at > last.began)
    }

    /// Waits for [`AGAIN`], or until one of the member's webhooks has to be called.
    pub(crate) async fn pause(&self, last: &Passed) {
        let (mut board, latest) = (self.0.subscribe(), Instant::now() + AGAIN);
        loop {
            let due = board.borrow_and_update().webhook_due(last).map_or(latest, |due| due.min(latest));
            if due <= Instant::now() {
                return;
            }
            tokio::select! {
                () = sleep_until(Some(due)) => {}
                Ok(()) = board.changed() => {}
            }
        }
    }

    /// Members see it at their next turn.
    fn change_quietly(&self, change: impl FnOnce(&mut Board)) {
        self.0.send_if_modified(|board| {
            change(board);
            false
        });
    }
}

impl Board {
    fn is_outdated(&self, last: &Passed, now: Instant) -> bool {
        let mut changes = last
            .namespaces
            .iter()
            .filter_map(|namespace| self.changed_in.get(namespace))
            .chain(&self.changed_at);
        self.webhooks.is_none()
            || self.members < MIN_MEMBERS
            || changes.any(|at| *at >= last.began)
            || now >= last.began + PER_MEMBER.saturating_mul(self.members).min(LONGEST).mul_f64(last.share)
    }

    /// When the first of the member's webhooks has to be called again.
    fn webhook_due(&self, last: &Passed) -> Option<Instant> {
        let due = |webhook| match self.failed_at.get(webhook).filter(|at| **at > last.began) {
            Some(failed_at) => *failed_at,
            None => self.called_at.get(webhook).map_or(last.began, |at| last.began.max(*at)) + AGAIN,
        };
        last.called.all().map(due).min()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    const MEMBERS: u32 = 100;

    /// When each trial began, and whose it was.
    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<(Instant, u32)>>>);

    impl Log {
        async fn during(&self, seconds: u64) -> Vec<(Instant, u32)> {
            self.0.lock().unwrap().clear();
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            self.0.lock().unwrap().clone()
        }
    }

    fn passed(member: u32) -> Passed {
        let mut called = Called::default();
        match member {
            0..10 => called.surely.insert("shared".into()),
            10 => called.maybe.insert("conditional".into()),
            _ => false,
        };
        let share = f64::midpoint(1.0, f64::from(member) / f64::from(MEMBERS));
        Passed { began: Instant::now(), namespaces: vec![format!("app{member}")], called, share }
    }

    /// Members whose trials all pass, after a minute.
    async fn daemon() -> (StopSchedule, Log) {
        let (schedule, log) = (StopSchedule::default(), Log::default());
        schedule.set_webhooks(Some(Vec::new()));
        for member in 0..MEMBERS {
            let (schedule, log) = (schedule.clone(), log.clone());
            tokio::spawn(async move {
                let (_enrolled, mut last) = (schedule.enrol(), passed(member));
                loop {
                    schedule.pause(&last).await;
                    if schedule.claim(&last) {
                        last = passed(member);
                        log.0.lock().unwrap().push((last.began, member));
                    }
                }
            });
        }
        log.during(61).await;
        (schedule, log)
    }

    fn members(trials: &[(Instant, u32)]) -> Vec<u32> {
        let members: std::collections::BTreeSet<_> = trials.iter().map(|(_, member)| *member).collect();
        members.into_iter().collect()
    }

    #[tokio::test(start_paused = true)]
    async fn each_webhook_is_called_as_often_as_ever_and_each_member_is_tried_within_minutes() {
        let trials = daemon().await.1.during(310).await;
        assert!(trials.len() < 250, "{} trials in place of 3100", trials.len());
        assert_eq!(members(&trials), Vec::from_iter(0..MEMBERS));
        for callers in [0..10, 10..11] {
            let calls: Vec<_> = trials.iter().filter(|(_, member)| callers.contains(member)).collect();
            assert!(
                calls.len() >= 30 && calls.windows(2).all(|two| two[1].0 - two[0].0 <= AGAIN),
                "{callers:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_failure_makes_the_other_callers_of_its_webhooks_try_at_once() {
        let (schedule, log) = daemon().await;
        schedule.failed(&passed(0));
        assert_eq!(members(&log.during(1).await), Vec::from_iter(0..10));
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_permissions_is_tried_by_those_it_concerns() {
        let (schedule, log) = daemon().await;
        schedule.changed(Some("app50".into()));
        assert_eq!(
            members(&log.during(10).await).into_iter().filter(|member| *member > 10).collect::<Vec<_>>(),
            [50]
        );
        schedule.changed(None);
        assert_eq!(members(&log.during(10).await), Vec::from_iter(0..MEMBERS));
    }

    #[tokio::test(start_paused = true)]
    async fn without_knowledge_of_the_webhooks_nothing_is_skipped() {
        let (schedule, log) = daemon().await;
        schedule.set_webhooks(None);
        assert_eq!(log.during(30).await.len(), 300);
    }
}
