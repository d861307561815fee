//! The preflight before every voluntary move (E130): the leader checks that its stop can finish, and asks the successor
//! to check that the payload would start. It runs beside the payload worker, so it never delays a stop or a promotion.

pub(crate) mod checks;
pub(crate) mod findings;
mod jobs;
mod service;
pub(crate) mod switchover;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flagship_node::{
    Command, ElectionEvent, ElectionInput, NodeEvent, PreflightEvent, PreflightInput, PreflightMessage,
    ResignReason, Verdict,
};
use flagship_types::MemberName;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, timeout_at};

use self::checks::Checks;
use crate::payload::progress::Target;

/// A request or its reply is lost when a link is replaced.
const RESEND: Duration = Duration::from_secs(1);
/// If the successor takes longer than this, the leader repeats its own checks.
const MAX_AGE: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Preflight {
    checks: Arc<Checks>,
    targets: watch::Receiver<Target>,
    next_id: Arc<AtomicU64>,
    /// How long an automatic failback waits for running Jobs.
    job_wait: watch::Sender<Duration>,
}

impl Preflight {
    pub(crate) fn new(checks: Arc<Checks>, targets: watch::Receiver<Target>) -> Self {
        // IDs differ from those of earlier processes, whose replies may still be cached.
        let next_id = Arc::new(AtomicU64::new(checks.node.snapshot().epoch.0.rotate_left(20)));
        Self { checks, targets, next_id, job_wait: watch::Sender::new(jobs::DEFAULT_WAIT) }
    }

    /// Checks a move to that member now. Returns the warnings.
    ///
    /// # Errors
    /// The refusal, with its cause, remedy and override.
    pub(crate) async fn run(
        &self,
        to: &MemberName,
        reason: ResignReason,
        deadline: Instant,
    ) -> Result<Vec<String>, String> {
        let mut own = self.check_leader(reason, deadline).await?;
        let asked = Instant::now();
        let verdict = timeout_at(deadline, self.request(to)).await;
        let verdict = verdict.unwrap_or_else(|_| {
            self.checks.incomplete("that member did not report in time whether it can run the payload".into())
        });
        let theirs = match judge(to.as_str(), verdict, reason) {
            // The payload cannot commit here either, and the database may have other clients.
            Err(doubt) if reason == ResignReason::Unhealthy && self.has_database_failed() => Some(doubt),
            judged => judged?,
        };
        if asked.elapsed() > MAX_AGE {
            own = self.check_leader(reason, deadline).await?;
        }
        let jobs = timeout_at(deadline, self.jobs_cut_short()).await.ok().flatten();
        Ok([own, jobs, theirs, self.other_payload(to)].into_iter().flatten().collect())
    }

    fn has_database_failed(&self) -> bool {
        let progress = self.checks.progress.borrow();
        progress
            .database
            .as_ref()
            .and_then(|status| status.commits_stopped.as_ref())
            .is_some_and(|stopped| stopped.failover_at.is_some())
    }

    /// Both members have just planned their payloads, and so sent their digests.
    fn other_payload(&self, to: &MemberName) -> Option<String> {
        let differs = *self.checks.record.borrow().differences(&self.checks.node.snapshot()).get(to)?;
        differs.then(|| {
            format!(
                "in {to}, the payload differs from that of {}, so moving there also changes the application",
                self.checks.node.snapshot().member
            )
        })
    }

    async fn check_leader(&self, reason: ResignReason, deadline: Instant) -> Result<Option<String>, String> {
        let verdict = timeout_at(deadline, Box::pin(self.checks.stop_verdict(&self.target()))).await;
        let verdict = verdict.unwrap_or_else(|_| {
            self.checks.incomplete("timed out checking whether the payload can be stopped there".into())
        });
        judge(self.checks.node.snapshot().member.as_str(), verdict, reason)
    }

    async fn request(&self, to: &MemberName) -> Verdict {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let mut events = self.checks.node.events();
        loop {
            if !self.checks.node.snapshot().members.iter().any(|member| member.name == *to && member.linked) {
                return Verdict::Failed(
                    "the leader lost its connection to that member: retry when it is reachable again".into(),
                );
            }
            self.submit(PreflightInput::Send(to.clone(), PreflightMessage::Request(id))).await;
            let resend = Instant::now() + RESEND;
            while let Ok(event) = timeout_at(resend, next_event(&mut events)).await {
                if let PreflightEvent::Received(from, PreflightMessage::Reply(of, verdict)) = event
                    && (&from, of) == (to, id)
                {
                    return verdict;
                }
            }
        }
    }

    async fn submit(&self, input: PreflightInput) {
        self.checks.node.tell(Command::Election(ElectionInput::Preflight(input))).await;
    }

    fn is_down(&self) -> bool {
        let serving = &self.checks.progress.borrow().serving;
        serving.observed && !serving.available
    }

    fn target(&self) -> Target {
        self.targets.borrow().clone()
    }
}

/// One member's verdict as a warning, if it has one, or as a refusal.
fn judge(member: &str, verdict: Verdict, reason: ResignReason) -> Result<Option<String>, String> {
    let warning = |text: &str| Ok((!text.is_empty()).then(|| format!("in {member}, {text}")));
    match verdict {
        Verdict::Passed(text) => warning(&text),
        // Some pods there are better than none here.
        Verdict::Degraded(text) if reason == ResignReason::Unhealthy => warning(&text),
        Verdict::Degraded(text) | Verdict::Failed(text) => {
            Err(format!("preflight failed in {member}: {text}"))
        }
        _ => warning(
            "the daemon is an older version that cannot check on request whether it can run the payload, \
             so the result of its last periodic check is used instead",
        ),
    }
}

/// Lost events do no harm: peers and the election repeat their requests.
async fn next_event(events: &mut broadcast::Receiver<NodeEvent>) -> PreflightEvent {
    loop {
        match events.recv().await {
            Ok(NodeEvent::Election(ElectionEvent::Preflight(event))) => return event,
            Err(broadcast::error::RecvError::Closed) => std::future::pending().await,
            Ok(_) | Err(broadcast::error::RecvError::Lagged(_)) => {}
        }
    }
}
