//! Replaces the pods of an unresponsive node once their permits have ended, and hands the lead over if their volumes cannot
//! follow (E145, E146).

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_node::{Command, Directive, ElectionInput, ResignReason, boot_now};
use flagship_payload::GuardedPod;
use flagship_types::Purpose;
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::api::happenings::Happening;
use crate::daemon::guard_ledger::{AVOID_NODE, Removal};
use crate::payload::progress::Target;
use crate::payload::step::Steps;

const TICK: Duration = Duration::from_millis(500);
/// After a longer gap between two ticks the process was frozen, and may have missed requests.
const MAX_GAP: Duration = Duration::from_secs(3);
/// How long a replacement has to mount its volumes, and the pause between requests for a handover.
const MOUNT_TIMEOUT: Duration = Duration::from_secs(10);

/// The PVCs of pods on lost nodes, by namespace and name, and when their pods were deleted.
type Claims = BTreeMap<(String, String), Instant>;

/// Runs for as long as it is polled.
pub(super) async fn run(steps: &Steps, targets: &watch::Receiver<Target>) {
    let mut ticks = steps.context.ticks(TICK);
    let (mut watching, mut claims, mut next_handover) = (boot_now(), Claims::new(), Instant::now());
    loop {
        let before = boot_now();
        ticks.tick().await;
        let (now, snapshot) = (boot_now(), steps.node.snapshot());
        let permit = steps.longest_permit(&snapshot.config);
        // Without the API server no kubelet can report, so silence says nothing.
        if now.since(before) > MAX_GAP
            || steps.replica_lease.held_until().is_none()
            || !*steps.guard.watched.borrow()
            || steps.context.issuer.key.get().is_none()
        {
            watching = now;
        }
        let (is_suspended, moves_for_health) = {
            let settings = &targets.borrow().settings;
            (settings.suspend, settings.health.promote_timeout.is_some())
        };
        let (due, purpose) = {
            let mut ledger = steps.guard.account.ledger();
            let another_leads = snapshot.leader.as_ref().is_some_and(|leader| *leader != snapshot.member);
            if another_leads || steps.node.pod_lease().is_some_and(|lease| lease.is_exclusive) {
                ledger.exclusive(permit, now);
            }
            ledger.is_stopping = matches!(snapshot.directive, Directive::Stop { .. } | Directive::Absent);
            ledger.expire(now);
            let purpose = match snapshot.directive {
                Directive::Run { .. } if !is_suspended => Purpose::Prune,
                Directive::Stop { .. } | Directive::Absent => Purpose::Delete,
                Directive::Run { .. } | Directive::Hold => continue,
            };
            (ledger.removals(permit, watching, now), purpose)
        };
        for pod in join_all(due.iter().map(|(pod, removal)| remove(steps, pod, *removal, purpose)))
            .await
            .into_iter()
            .flatten()
        {
            claims.extend(
                pod.claims.iter().map(|claim| ((pod.namespace.clone(), claim.clone()), Instant::now())),
            );
        }
        claims.retain(|_, since| purpose == Purpose::Prune && since.elapsed() < AVOID_NODE);
        if moves_for_health
            && snapshot.config.pause.is_none()
            && Instant::now() >= next_handover
            && let Some((namespace, name)) = blocking_claim(steps, &claims)
        {
            next_handover = Instant::now() + MOUNT_TIMEOUT;
            hand_over(steps, &namespace, &name).await;
        }
    }
}

/// Returns the pod if it had been running on a lost node, and is now deleted.
async fn remove<'a>(
    steps: &Steps,
    pod: &'a GuardedPod,
    removal: Removal,
    purpose: Purpose,
) -> Option<&'a GuardedPod> {
    let permits = steps.write_permits(&CancellationToken::new());
    let result = match removal {
        Removal::Revoke => steps.cluster.revoke(pod, &permits, purpose).await,
        Removal::Delete | Removal::Reschedule => steps.cluster.force_delete(pod, &permits, purpose).await,
    };
    result.inspect_err(|error| info!(%error, "cannot replace a pod of an unresponsive node yet")).ok()?;
    let node = pod.node.as_ref().filter(|_| removal == Removal::Delete)?;
    let note = format!(
        "force-deleted {}: node {node} no longer reports on it, and it has no permit, so its guard has stopped it. The \
         node itself may still be running",
        pod.id()
    );
    steps.happenings.tell(Happening::warning("PodForceDeleted", note).event_only());
    (pod.is_running && steps.guard.account.ledger().lost_nodes().contains(node)).then_some(pod)
}

/// A PVC whose new pod has not started in time, while the payload does not serve.
fn blocking_claim(steps: &Steps, claims: &Claims) -> Option<(String, String)> {
    let is_down = {
        let serving = &steps.progress.borrow().serving;
        serving.observed && !serving.available && serving.diagnosis.allows_health_move()
    };
    let ledger = steps.guard.account.ledger();
    let overdue = claims.iter().filter(|(_, since)| is_down && since.elapsed() >= MOUNT_TIMEOUT);
    overdue
        .map(|(claim, _)| claim)
        .find(|(namespace, name)| {
            ledger.unstarted().any(|pod| pod.namespace == *namespace && pod.claims.contains(name))
        })
        .cloned()
}

async fn hand_over(steps: &Steps, namespace: &str, claim: &str) {
    if !steps.cluster.is_single_node_claim(namespace, claim).await.unwrap_or(false) {
        return;
    }
    let note = format!(
        "the payload is down, and PVC {namespace}/{claim} has not moved off an unresponsive node. Leadership moves to \
         another member if one is healthy; the PVC stays in this cluster"
    );
    steps.happenings.tell(Happening::warning("VolumeStranded", note).throttled("stranded".into()));
    steps
        .node
        .tell(Command::Election(ElectionInput::Switchover { to: None, reason: ResignReason::Unhealthy }))
        .await;
}
