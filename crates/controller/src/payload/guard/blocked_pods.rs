//! Removes the guard from a workload whose pods it keeps from running (E142). A trial cannot foresee everything: nodes
//! join, and policies change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_node::{Directive, boot_now};
use flagship_payload::internal::BlockedPod;
use flagship_payload::{GuardConfig, GuardTrial, Plan, PlannedObject};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::state::{GuardReport, Retrial};
use crate::api::happenings::Happening;
use crate::payload::progress::Target;
use crate::payload::step::Steps;

const TICK: Duration = Duration::from_secs(5);
/// A guard that works requests a permit every few seconds at least.
const SILENCE: Duration = Duration::from_secs(20);
/// How long a pod must stay blocked before its workload is rolled for it.
const PATIENCE: Duration = Duration::from_secs(60);

/// By the pod's UID.
type Histories = BTreeMap<String, History>;

struct History {
    since: Instant,
    /// The pod's restarts when a trial pod passed on its node, or found no capacity.
    restarts_at_trial: Option<u64>,
}

struct Blocked<'a> {
    pod: BlockedPod,
    /// `None` for the pod of an operator.
    workload: Option<&'a PlannedObject>,
    trial: GuardTrial,
}

/// Runs for as long as it is polled.
pub(super) async fn run(steps: &Steps, targets: &watch::Receiver<Target>) {
    let (mut ticks, mut histories) = (steps.context.ticks(TICK), Histories::new());
    loop {
        ticks.tick().await;
        let target = targets.borrow().clone();
        let Some(pods) = find(steps, &target).await else { continue };
        let config = steps.guard_report().config.and_then(Result::ok);
        let Some(config) = config.filter(|_| !pods.is_empty()) else {
            histories.clear();
            steps.report_guard(|report| (report.suspects, report.blocking) = Default::default());
            continue;
        };
        let Ok(plan) = steps.checks.plan(&target).await else { continue };
        let blocked = attribute(steps, &plan, &config, pods);
        let before = steps.guard_report();
        steps.report_guard(|report| judge(report, &mut histories, &blocked, &config));
        let after = steps.guard_report();
        if after.disproved != before.disproved
            || after.suspects.keys().any(|new| !before.suspects.contains_key(new))
        {
            steps.guard.trial_needed.notify_one();
        }
        let mut known = before.blocking.clone();
        for one in &blocked {
            if !after.blocking.contains(&one.trial.hash) {
                continue;
            }
            if known.insert(one.trial.hash.clone()) {
                steps.happenings.tell(Happening::warning("GuardBlocksPod", one.note()));
                steps.guard.replan.notify_one();
            } else if before.blocking.contains(&one.trial.hash) {
                replace(steps, one, &after).await;
            }
        }
    }
}

/// The leader's blocked pods that the daemon does not hear from. `None`: unknown.
async fn find(steps: &Steps, target: &Target) -> Option<Vec<BlockedPod>> {
    let leads = matches!(steps.node.snapshot().directive, Directive::Run { .. });
    if !leads || !target.settings.guard || target.settings.suspend {
        return Some(Vec::new());
    }
    let (uids, namespaces): (BTreeSet<_>, BTreeSet<_>) = {
        let ledger = steps.guard.account.ledger();
        ledger.silent(SILENCE, boot_now()).map(|pod| (pod.uid.clone(), pod.namespace.clone())).unzip()
    };
    let mut pods = Vec::new();
    for namespace in namespaces {
        pods.extend(BlockedPod::list(&steps.cluster, &steps.owner, &namespace).await.ok()?);
    }
    pods.retain(|one| uids.contains(&one.pod.uid));
    Some(pods)
}

fn attribute<'a>(
    steps: &Steps,
    plan: &'a Plan,
    config: &GuardConfig,
    pods: Vec<BlockedPod>,
) -> Vec<Blocked<'a>> {
    let (policies, operated) =
        (steps.pod_policies(plan), steps.guard_report().census.unwrap_or_default().operated);
    let with_trial = |pod: BlockedPod| {
        let workload = plan.workloads_to_guard().find(|workload| pod.belongs_to(&workload.id));
        let trial = match workload {
            Some(workload) => GuardTrial::of(workload, config)?,
            None if operated.iter().any(|id| pod.belongs_to(id)) => {
                GuardTrial::of_operators(&steps.owner.namespace, config)
            }
            None => return None,
        };
        Some(Blocked { pod, workload, trial: trial.under(&policies) })
    };
    pods.into_iter().filter_map(with_trial).collect()
}

/// Asks for trials on the pods' nodes, and decides from their results which guards must go.
fn judge(report: &mut GuardReport, histories: &mut Histories, blocked: &[Blocked<'_>], config: &GuardConfig) {
    histories.retain(|uid, _| blocked.iter().any(|one| one.pod.pod.uid == *uid));
    let earlier = std::mem::take(&mut report.suspects);
    report.blocking.clear();
    for Blocked { pod, trial, .. } in blocked {
        let (hash, node) = (&trial.hash, pod.pod.node.clone().unwrap_or_default());
        let suspect = (hash.clone(), node);
        let retrial = earlier.get(&suspect).copied().unwrap_or_default();
        report.suspects.insert(suspect, retrial);
        let is_left_to_pod = retrial != Retrial::Unproven;
        let history = histories
            .entry(pod.pod.uid.clone())
            .or_insert_with(|| History { since: Instant::now(), restarts_at_trial: None });
        history.restarts_at_trial = is_left_to_pod.then(|| history.restarts_at_trial.unwrap_or(pod.restarts));
        if history.since.elapsed() < PATIENCE {
            continue;
        }
        // A whole attempt has begun and failed since the trial, so the pod does not just wait in the kubelet's back-off.
        let has_failed_again =
            history.restarts_at_trial.is_some_and(|then| pod.restarts >= then.saturating_add(2));
        let lacks_image =
            retrial == Retrial::NoCapacity && pod.lacks_image && pod.config.image == config.image;
        if (has_failed_again || lacks_image) && pod.config.address == config.address {
            let message = format!(
                "the guard's trial for {} {}, but {} did not run with the guard ({}): check its node, and its network and \
                 admission policies, then turn the guard off and on again",
                trial.subject(),
                if retrial == Retrial::Passed { "passes" } else { "has passed on nodes with capacity" },
                pod.pod.id(),
                pod.why
            );
            report.status.verified.retain(|verified| verified != hash);
            report.failed.insert(hash.clone(), message);
            report.disproved.insert(hash.clone());
        }
        let must_go = match is_left_to_pod {
            // The image of an older daemon may have left the registry. The workload then gets the current one.
            true => report.disproved.contains(hash) || (pod.lacks_image && pod.config.image != config.image),
            false => report.failed.contains_key(hash) && !report.status.verified.contains(hash),
        };
        if must_go {
            report.blocking.insert(hash.clone());
        }
    }
}

impl Blocked<'_> {
    fn note(&self) -> String {
        let (pod, subject) = (&self.pod, self.trial.subject());
        let outcome = match self.workload {
            Some(workload) if workload.id.has_fixed_guard() => {
                format!("Delete {subject}, so that it is recreated")
            }
            _ => format!("Removing this guard from {subject}"),
        };
        let node = pod.pod.node.as_deref().unwrap_or_default();
        format!("the guard keeps {} from running on node {node} ({}). {outcome}", pod.pod.id(), pod.why)
    }
}

/// Deletes a blocked pod once its replacement would differ. A StatefulSet would wait for it forever.
async fn replace(steps: &Steps, one: &Blocked<'_>, report: &GuardReport) {
    let is_outdated = match one.workload {
        // A Deployment replaces it by itself, and a Job's template cannot change.
        Some(workload)
            if !matches!(workload.id.kind.as_str(), "StatefulSet" | "DaemonSet" | "ReplicaSet") =>
        {
            false
        }
        Some(workload) => {
            let live = steps.cluster.live_guards(&steps.owner, vec![workload]).await.unwrap_or_default();
            live.get(&workload.id).is_some_and(|live| live.config.as_ref() != Some(&one.pod.config))
        }
        None => report.status.operators.as_ref().is_none_or(|now| now.image != one.pod.config.image),
    };
    if is_outdated {
        let permits = steps.write_permits(&CancellationToken::new());
        if let Err(error) = one.pod.delete(&steps.cluster, &permits).await {
            info!(%error, "cannot replace a pod that its guard blocks yet");
        }
    }
}
