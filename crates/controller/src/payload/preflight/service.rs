//! The task that runs the preflights that the election needs, and answers the leader's requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use flagship_k8s_api::FAILBACK_JOB_WAIT_ANNOTATION;
use flagship_k8s_api::internal::MultiCluster;
use flagship_node::{
    NodeEvent, PREFLIGHT_TIMEOUT, PreflightEvent, PreflightInput, PreflightMessage, ResignReason, Verdict,
};
use flagship_payload::{Check, IGNORE_PREFLIGHT_ANNOTATION};
use flagship_types::{Role, parse_duration};
use kube::ResourceExt;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;
use tracing::Instrument;

use super::jobs::{DEFAULT_WAIT, JobWait};
use super::{Preflight, next_event};
use crate::api::annotations::priority;
use crate::api::happenings::{Happening, Teller};
use crate::daemon::failbacks::AT_ONCE;
use crate::daemon::tasks::{AbortOnDrop, tell};
use crate::payload::progress::{Progress, Validity};
use crate::payload::step::Steps;

/// Replies kept for repeated requests: an automatic move, a switchover and a shutdown can overlap.
const CACHED_REPLIES: usize = 4;

impl Preflight {
    /// Starts the task. Call it before the node learns this member's health: until then it moves no lead.
    pub(crate) async fn spawn(
        &self,
        steps: &Steps,
        mut object: watch::Receiver<Arc<MultiCluster>>,
    ) -> AbortOnDrop {
        let (this, happenings, progress) =
            (self.clone(), steps.happenings.clone(), steps.progress.subscribe());
        let (needs, requests) = (steps.node.events(), steps.node.events());
        let mut job_wait = None;
        self.read_job_wait(&object.borrow(), &mut job_wait, &happenings);
        self.read_overrides(&object.borrow_and_update(), &happenings);
        self.submit(PreflightInput::Enable).await;
        let task = async move {
            let overrides = async {
                let mut refused = None;
                while object.changed().await.is_ok() {
                    let wrong = priority(&object.borrow()).err();
                    if let Some(note) = wrong.clone().filter(|_| wrong != refused) {
                        happenings.tell(Happening::warning("CommandRefused", note).event_only());
                    }
                    refused = wrong;
                    this.read_job_wait(&object.borrow(), &mut job_wait, &happenings);
                    this.read_overrides(&object.borrow_and_update(), &happenings);
                }
            };
            tokio::join!(overrides, this.check_moves(needs, &happenings), this.answer(requests, progress));
        };
        AbortOnDrop(tokio::spawn(task.in_current_span()))
    }

    /// `known` is the value that was read last.
    fn read_job_wait(&self, object: &MultiCluster, known: &mut Option<String>, happenings: &Teller) {
        let value = object.annotations().get(FAILBACK_JOB_WAIT_ANNOTATION);
        if value == known.as_ref() {
            return;
        }
        *known = value.cloned();
        let wait =
            value.map_or(Ok(DEFAULT_WAIT), |value| parse_duration(value.trim())).unwrap_or_else(|error| {
                let note = format!("annotation {FAILBACK_JOB_WAIT_ANNOTATION} is ignored: {error}");
                happenings.tell(Happening::warning("CommandRefused", note).event_only());
                DEFAULT_WAIT
            });
        self.job_wait.send_replace(wait);
    }

    fn read_overrides(&self, object: &MultiCluster, happenings: &Teller) {
        let value = object.annotations().get(IGNORE_PREFLIGHT_ANNOTATION).cloned().unwrap_or_default();
        if !tell(&self.checks.ignored, value.clone()) {
            return;
        }
        self.checks.outdated.notify_one();
        let known: Vec<_> = Check::ALL.iter().map(|check| check.as_str()).collect();
        if let Some(name) =
            value.split(',').map(str::trim).find(|name| !name.is_empty() && !known.contains(name))
        {
            let note = format!(
                "annotation {IGNORE_PREFLIGHT_ANNOTATION}: unknown check \"{name:.64}\"; valid checks \
                 are {}",
                known.join(", ")
            );
            happenings.tell(Happening::warning("CommandRefused", note).event_only());
        }
    }

    async fn check_moves(&self, mut events: broadcast::Receiver<NodeEvent>, happenings: &Teller) {
        // By successor: retries must not flood the history.
        let mut reported = BTreeMap::new();
        let (mut job_wait, mut reported_wait) = (JobWait::default(), None);
        // A failback that passed keeps its turn until the payload has stopped here.
        let (mut stopping, mut postponed_in) = (None, None);
        loop {
            let event = tokio::select! {
                event = next_event(&mut events) => event,
                () = self.until_released(), if stopping.is_some() => {
                    stopping = None;
                    continue;
                }
            };
            let PreflightEvent::Needed { id, to, reason } = event else { continue };
            stopping = None;
            let failbacks = &self.checks.context.failbacks;
            let turn = (reason == ResignReason::Handover).then(|| failbacks.try_begin(self.is_down()));
            if matches!(turn, Some(None)) {
                job_wait.keep(Instant::now());
                let term = Some(self.checks.node.snapshot().term);
                if std::mem::replace(&mut postponed_in, term) != term {
                    let note = format!(
                        "failback to {to} is queued behind other fleets, because this daemon fails back at \
                         most {AT_ONCE} at a time. No action is needed"
                    );
                    happenings.tell(Happening::normal("FailbackQueued", note).event_only());
                }
                self.submit(PreflightInput::Postponed { id }).await;
                continue;
            }
            let result = self.run(&to, reason, Instant::now() + PREFLIGHT_TIMEOUT).await;
            // Last, so that no Job starts during the other checks, and only a failback that could happen waits.
            if reason == ResignReason::Handover
                && result.is_ok()
                && let Some(refusal) = self.wait_for_jobs(&mut job_wait).await
            {
                if reported_wait.replace(refusal.clone()).as_ref() != Some(&refusal) {
                    happenings.tell(Happening::normal("FailbackWaitsForJobs", refusal.clone()).event_only());
                }
                self.submit(PreflightInput::Done { id, refusal: Some(refusal) }).await;
                continue;
            }
            match &result {
                Ok(warnings) => {
                    reported.clear();
                    (reported_wait, stopping) = (None, turn.flatten());
                    if !warnings.is_empty() {
                        happenings
                            .tell(Happening::warning("PreflightWarning", warnings.join("; ")).event_only());
                    }
                }
                Err(refusal) if reported.get(&to) == Some(refusal) => {}
                Err(refusal) => {
                    let although = match reason {
                        ResignReason::Handover => ", although it is the preferred leader",
                        ResignReason::Switchover => ", although a switchover was requested",
                        ResignReason::Unhealthy => ", although the payload is unhealthy here",
                        ResignReason::NotCandidate => ", although this member is no longer a candidate",
                        _ => "",
                    };
                    let note = format!("leadership does not move to {to}{although}: {refusal}");
                    happenings.tell(Happening::warning("PreflightFailed", note));
                    reported.insert(to, refusal.clone());
                }
            }
            self.submit(PreflightInput::Done { id, refusal: result.err() }).await;
        }
    }

    async fn until_released(&self) {
        let node = &self.checks.node;
        let mut changed = node.changed();
        let holds = || matches!(node.snapshot().role, Role::Leader | Role::Stopping);
        while holds() && changed.changed().await.is_ok() {}
    }

    async fn answer(&self, mut events: broadcast::Receiver<NodeEvent>, progress: watch::Receiver<Progress>) {
        let mut replies = VecDeque::new();
        loop {
            let PreflightEvent::Received(from, PreflightMessage::Request(id)) = next_event(&mut events).await
            else {
                continue;
            };
            let request = (from.clone(), id);
            let verdict = match replies.iter().find(|(known, _)| *known == request) {
                Some((_, verdict)) => Verdict::clone(verdict),
                None => {
                    let verdict = Box::pin(self.checks.start_verdict(&self.target())).await;
                    // Requests that queued up meanwhile are repeated if they still matter.
                    events = events.resubscribe();
                    if contradicts(&verdict, &progress.borrow()) {
                        self.checks.outdated.notify_one();
                    }
                    replies.push_front((request, verdict.clone()));
                    replies.truncate(CACHED_REPLIES);
                    verdict
                }
            };
            self.submit(PreflightInput::Send(from, PreflightMessage::Reply(id, verdict))).await;
        }
    }
}

/// Whether the standby's status, which is from its last periodic trial, says something else.
fn contradicts(verdict: &Verdict, progress: &Progress) -> bool {
    let is_valid = progress.validity == Validity::Valid;
    match verdict {
        Verdict::Passed(text) | Verdict::Degraded(text) => {
            !is_valid || text.is_empty() != (progress.doubts.is_empty() && progress.warm_failures.is_empty())
        }
        _ => is_valid,
    }
}
