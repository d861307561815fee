//! Chooses the successor of a switchover. A dry run is the same without the command that follows.

use std::cmp::Reverse;
use std::time::Duration;

use flagship_node::{NoSwitchover, Order, OrderRefused, ResignReason, Unfit};
use flagship_types::MemberName;
use tokio::time::{Instant, timeout_at};

use super::Preflight;
use crate::api::lists::clauses;
use crate::api::reasons;

/// How long a member that was unfit and has now passed gets to publish that.
const RECOVERY: Duration = Duration::from_secs(5);
/// The handover itself needs the rest of the 30 s that Kubernetes gives a terminating pod.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// Refusals that one answer spells out.
const MAX_NAMED: usize = 3;

/// A successor that has just passed the preflight.
#[derive(Clone)]
pub(crate) struct Cleared {
    pub to: MemberName,
    pub warnings: Vec<String>,
}

impl Preflight {
    /// Checks the named member, or all candidates from the best down until one passes.
    pub(crate) async fn choose(
        &self,
        to: Option<MemberName>,
        deadline: Instant,
    ) -> Result<Cleared, OrderRefused> {
        let mut refusals = Vec::new();
        for to in self.candidates(to).await? {
            match self.run(&to, ResignReason::Switchover, deadline).await {
                Ok(warnings) => {
                    // The election has the last word if this times out.
                    let _ = timeout_at(deadline.min(Instant::now() + RECOVERY), self.until_fit(&to)).await;
                    return Ok(Cleared { to, warnings });
                }
                Err(refusal) => refusals.push(refusal),
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        refusals.dedup();
        Err(OrderRefused::Switchover(NoSwitchover::Preflight(clauses(&refusals, MAX_NAMED))))
    }

    /// Whether `--on-shutdown handover` goes ahead. If not, the payload keeps running, as it does without that flag.
    pub(crate) async fn allows_shutdown_handover(&self) -> bool {
        // The lead is released to nobody in particular, so the member that would be elected has to pass.
        let best = self.candidates(None).await.ok().and_then(|all| all.into_iter().next());
        match self.choose(best, Instant::now() + SHUTDOWN_TIMEOUT).await {
            Ok(_) | Err(OrderRefused::Switchover(NoSwitchover::StopsAlready)) => true,
            Err(refused) => {
                tracing::warn!(
                    cause = reasons::order(&refused),
                    "shutting down without a handover of leadership to another member; the payload is not \
                     stopped"
                );
                false
            }
        }
    }

    /// Includes members whose last periodic trial failed: the cause may be gone, and otherwise they name it.
    async fn candidates(&self, to: Option<MemberName>) -> Result<Vec<MemberName>, OrderRefused> {
        let node = &self.checks.node;
        let refusal = match node.order(Order::Switchover { to: to.clone(), try_only: true }).await {
            Ok(_) => NoSwitchover::Unsure,
            Err(OrderRefused::Switchover(unfit @ (NoSwitchover::Unfit(..) | NoSwitchover::NobodyFit(_)))) => {
                unfit
            }
            Err(refused) => return Err(refused),
        };
        let snapshot = node.snapshot();
        let mut members: Vec<_> =
            snapshot.members.iter().filter(|one| one.name != snapshot.member && one.candidate).collect();
        members.retain(|one| {
            to.as_ref().is_none_or(|to| *to == one.name)
                && matches!(one.unfit, None | Some(Unfit::PayloadInvalid))
        });
        members.sort_by_key(|one| (one.unfit.is_some(), one.health.failed, Reverse(one.rank)));
        match members.is_empty() {
            true => Err(OrderRefused::Switchover(refusal)),
            false => Ok(members.into_iter().map(|one| one.name.clone()).collect()),
        }
    }

    async fn until_fit(&self, member: &MemberName) {
        let node = &self.checks.node;
        let mut changed = node.changed();
        let is_unfit =
            || node.snapshot().members.iter().any(|one| one.name == *member && !one.health.payload_valid);
        while is_unfit() && changed.changed().await.is_ok() {}
    }
}
