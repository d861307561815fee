//! Running Jobs hold up an automatic failback for a bounded time. Any other move only names them.

use std::time::Duration;

use flagship_k8s_api::FAILBACK_JOB_WAIT_ANNOTATION;
use flagship_payload::ObjectId;
use flagship_types::{Term, format_duration};
use tokio::time::{Instant, timeout};

use super::Preflight;
use crate::api::lists::names;

/// How long a failback waits without the annotation.
pub(super) const DEFAULT_WAIT: Duration = Duration::from_secs(600);
/// A refused failback is tried at least every 30 s. After this long without a try, the next one is another failback.
const ABANDONED_AFTER: Duration = Duration::from_secs(120);
/// Listing Jobs must leave time for the checks, even at shutdown.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);

/// The wait of one failback.
#[derive(Debug, Default)]
pub(super) struct JobWait(Option<Waiting>);

#[derive(Debug)]
struct Waiting {
    term: Term,
    since: Instant,
    last_try: Instant,
}

impl JobWait {
    /// Notes a try that found running Jobs. Returns whether it has to wait. New Jobs do not extend the wait.
    fn holds(&mut self, term: Term, limit: Duration, now: Instant) -> bool {
        let same = self.0.take().filter(|wait| wait.term == term && now - wait.last_try < ABANDONED_AFTER);
        let since = same.map_or(now, |wait| wait.since);
        self.0 = Some(Waiting { term, since, last_try: now });
        now - since < limit
    }

    /// Notes a try that was postponed before it looked for Jobs.
    pub(super) fn keep(&mut self, now: Instant) {
        if let Some(wait) = self.0.as_mut().filter(|wait| now - wait.last_try < ABANDONED_AFTER) {
            wait.last_try = now;
        }
    }
}

impl Preflight {
    async fn running_jobs(&self) -> Result<Vec<ObjectId>, String> {
        let inventory = self.checks.tracker.borrow().inventory.clone();
        match timeout(LIST_TIMEOUT, Box::pin(self.checks.cluster.running_jobs(&inventory))).await {
            Ok(jobs) => jobs.map_err(|error| error.to_string()),
            Err(_) => Err("the API server request timed out".into()),
        }
    }

    /// The warning for a move that goes ahead now.
    pub(super) async fn jobs_cut_short(&self) -> Option<String> {
        let member = self.checks.node.snapshot().member.clone();
        match self.running_jobs().await {
            Ok(jobs) if jobs.is_empty() => None,
            Ok(jobs) => Some(format!("in {member}, moving the payload interrupts {}", names(&jobs))),
            Err(error) => Some(format!(
                "the payload is moving away from {member}, and its Jobs could not be listed ({error}). Any \
                     that are running will be interrupted: check afterwards whether one must be run again"
            )),
        }
    }

    /// Why a failback has to wait. A payload that is down is not kept for its Jobs.
    pub(super) async fn wait_for_jobs(&self, wait: &mut JobWait) -> Option<String> {
        if self.is_down() {
            return None;
        }
        let running = match self.running_jobs().await {
            Ok(jobs) if jobs.is_empty() => return None,
            Ok(jobs) => names(&jobs),
            Err(_) => "any running Jobs (listing them failed)".into(),
        };
        let limit = *self.job_wait.borrow();
        wait.holds(self.checks.node.snapshot().term, limit, Instant::now()).then(|| {
            format!(
                "failback is waiting up to {} for {running} in {} to finish. No action is needed. To move \
                 earlier, run a switchover, or set a shorter wait in the annotation \
                 {FAILBACK_JOB_WAIT_ANNOTATION} on the leader's MultiCluster",
                format_duration(limit),
                self.checks.node.snapshot().member
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_bounded_for_each_failback() {
        let (mut wait, start) = (JobWait::default(), Instant::now());
        let mut holds =
            |term, seconds| wait.holds(Term(term), DEFAULT_WAIT, start + Duration::from_secs(seconds));
        assert!((0..600).step_by(30).all(|seconds| holds(1, seconds)));
        assert!(!holds(1, 600) && !holds(1, 630));
        assert!(holds(2, 660), "another lead");
        assert!(holds(2, 86_400), "another failback");
        assert!(!JobWait::default().holds(Term(1), Duration::ZERO, start));
    }

    #[test]
    fn waiting_for_other_fleets_does_not_restart_the_wait() {
        let (mut wait, start) = (JobWait::default(), Instant::now());
        assert!(wait.holds(Term(1), DEFAULT_WAIT, start));
        (1..600).for_each(|seconds| wait.keep(start + Duration::from_secs(seconds)));
        assert!(!wait.holds(Term(1), DEFAULT_WAIT, start + DEFAULT_WAIT));
    }
}
