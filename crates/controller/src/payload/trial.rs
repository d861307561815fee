//! Whether this member could lead: a standby tries its payload, and looks for what that needs and for its hooks' keys.

use std::sync::PoisonError;
use std::time::Duration;

use flagship_payload::{Check, Plan, Urgency};
use tokio::time::Instant;

use crate::api::happenings::Happening;
use crate::api::lists::clauses;
use crate::payload::preflight::checks::Aborted;
use crate::payload::progress::{Target, Validity};
use crate::payload::step::{Next, Steps};
use crate::payload::stops::spread;

/// The reason of `SplitBrainProtected` while a workload named in the payload runs here unmanaged.
pub(crate) const UNMANAGED_WORKLOAD: &str = "UnmanagedWorkload";

/// How often a standby tries: quotas, policies and CRDs change without a word to it.
const AGAIN: Duration = Duration::from_secs(180);
/// For so long what the API server said before holds while it does not answer: more than one try.
const SILENCE: Duration = Duration::from_secs(2);
/// Workloads that one message spells out.
const MAX_NAMED: usize = 3;

impl Steps {
    /// Finds out whether the payload could be applied here, and would run.
    pub(crate) async fn validate(&self, target: &Target) -> Next {
        let plan = async {
            let plan = self.plan_of(target).await?;
            self.find_unmanaged(&plan).await;
            Ok(plan)
        };
        // Until it has passed, this member cannot be elected.
        let urgency = if self.validity() == Validity::Valid { Urgency::Trial } else { Urgency::Apply };
        let findings = match urgency.scope(self.checks.start(target, plan)).await {
            Ok(findings) => findings,
            Err(Aborted::Invalid(reason, message)) => return self.unfit(target, reason, &message),
            Err(Aborted::Transient(error)) => return self.not_validated(target, &error),
        };
        if let Some((reason, message)) = findings.fatal() {
            return self.unfit(target, reason, &message);
        }
        self.doubt(findings.sentences());
        self.report(|progress| progress.awaits_nodes = findings.concern(Check::Nodes));
        self.answered();
        self.valid(target);
        self.accepted();
        // Not all members at once, as after a restart.
        Next::Rest(AGAIN.mul_f64(1.0 - spread(&self.owner) / 3.0))
    }

    /// Reports the unmanaged copies of the payload's workloads, which no stop ends. After an error the last result stands.
    pub(crate) async fn find_unmanaged(&self, plan: &Plan) {
        let Ok(found) = Box::pin(self.cluster.unmanaged_workloads(plan)).await else { return };
        let unmanaged = (!found.is_empty()).then(|| clauses(&found, MAX_NAMED));
        if let Some(message) = unmanaged.clone().filter(|_| self.progress.borrow().unmanaged != unmanaged) {
            self.happenings.tell(Happening::warning(UNMANAGED_WORKLOAD, message).event_only());
        }
        self.report(|progress| progress.unmanaged = unmanaged);
    }

    /// Told once, and part of the status while this member stands by.
    fn doubt(&self, doubts: Vec<String>) {
        self.warn_once(&doubts, |progress| &progress.doubts);
        self.report(|progress| progress.doubts = doubts);
    }

    fn unfit(&self, target: &Target, reason: &'static str, message: &str) -> Next {
        self.answered();
        self.invalid(target, reason, message);
        Next::Rest(self.after_refusal(target))
    }

    fn answered(&self) {
        *self.unanswered.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// The API server did not say. For a moment, what it said before holds; then nobody knows whether the payload would run here.
    fn not_validated(&self, target: &Target, error: &impl ToString) -> Next {
        let since =
            *self.unanswered.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(Instant::now);
        if self.validity() == Validity::Valid && since.elapsed() < SILENCE {
            return Next::Retry;
        }
        self.report(|progress| {
            if progress.validity == Validity::Valid {
                progress.validity = Validity::Unknown;
            }
        });
        self.failed(target, error)
    }
}
