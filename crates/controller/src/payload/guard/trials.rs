//! Runs the trial pods, on the leader and on standbys (E142).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_node::Directive;
use flagship_payload::internal::{PodPolicies, PreparedTrial, TrialNode};
use flagship_payload::{GuardTrial, Plan, TrialError};
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::coverage::{Coverage, Sweep};
use super::state::{GuardReport, Retrial};
use crate::api::happenings::Happening;
use crate::payload::progress::Target;
use crate::payload::step::Steps;
use crate::payload::stops::spread;

/// How long a standby trusts a passed trial: NetworkPolicies change without notice.
const VALID_FOR: Duration = Duration::from_secs(600);
/// How often the payload's sources, admission and the list of nodes are checked for changes.
const REREAD: Duration = Duration::from_secs(120);
/// The first pause after a failure. It doubles up to [`REREAD`].
const RETRY: Duration = Duration::from_secs(2);
/// Trial pods that run concurrently.
const CONCURRENT: usize = 4;

#[derive(Default)]
struct Trials {
    coverage: Coverage,
    /// The failed trials that an Event has reported.
    reported: BTreeSet<String>,
    /// When this process first saw each trial as passed, or last repeated it.
    passed: BTreeMap<String, Instant>,
    /// Namespaces that may have trial pods.
    untidy: BTreeSet<String>,
}

struct Run<'a> {
    trial: &'a GuardTrial,
    prepared: &'a PreparedTrial,
    sweep: Sweep<'a>,
}

/// Runs for as long as it is polled.
pub(super) async fn run(steps: &Steps, mut targets: watch::Receiver<Target>) {
    let mut trials = Trials { untidy: [steps.owner.namespace.clone()].into(), ..Trials::default() };
    let mut pause = RETRY;
    loop {
        let target = targets.borrow_and_update().clone();
        if !target.settings.guard {
            steps.report_guard(|report| (report.status.verified, report.untried) = (Vec::new(), None));
            steps.report_guard(|report| report.disproved.clear());
        }
        let round = async {
            trials.tidy(steps).await;
            let is_done = !target.settings.guard || trials.round(steps, &target).await;
            let wait = if is_done && trials.untidy.is_empty() { REREAD } else { pause };
            pause = if is_done { RETRY } else { (pause * 2).min(REREAD) };
            tokio::select! {
                () = sleep(wait) => {}
                () = steps.guard.trial_needed.notified() => {}
            }
        };
        tokio::select! {
            () = round => {}
            Ok(()) = targets.changed() => {}
        }
    }
}

impl Trials {
    /// Runs the pods that are due. Returns whether all trials have passed.
    async fn round(&mut self, steps: &Steps, target: &Target) -> bool {
        let before = steps.guard_report();
        let Ok(plan) = steps.checks.plan(target).await else { return false };
        let (policies, mut all) = (steps.pod_policies(&plan), Vec::new());
        if let Some(Ok(config)) = &before.config {
            let workloads = plan.workloads_to_guard().filter_map(|workload| GuardTrial::of(workload, config));
            let operators = plan
                .resources_to_guard()
                .next()
                .map(|_| GuardTrial::of_operators(&steps.owner.namespace, config));
            all.extend(workloads.chain(operators).map(|trial| trial.under(&policies)));
            let is_current = |hash: &String| all.iter().any(|trial| trial.hash == *hash);
            self.passed.retain(|hash, _| is_current(hash));
            self.reported.retain(is_current);
            steps.report_guard(|report| {
                report.status.verified.retain(is_current);
                report.failed.retain(|hash, _| is_current(hash));
                report.disproved.retain(is_current);
            });
        }
        all.retain(|trial| !before.disproved.contains(&trial.hash));
        // Blocked pods and promotions wait for a result.
        all.sort_by_key(|trial| {
            let is_suspected = before.suspects.keys().any(|(hash, _)| *hash == trial.hash);
            (!is_suspected, before.status.verified.contains(&trial.hash))
        });
        summarize(steps, &plan, &policies);
        let is_done = all.is_empty() || self.run_all(steps, &plan, &all, &before).await;
        summarize(steps, &plan, &policies);
        let after = steps.guard_report();
        if (before.untried, before.status.verified) != (after.untried, after.status.verified) {
            steps.guard.replan.notify_one();
        }
        is_done
    }

    async fn run_all(
        &mut self,
        steps: &Steps,
        plan: &Plan,
        all: &[GuardTrial],
        before: &GuardReport,
    ) -> bool {
        let Ok(nodes) = TrialNode::list(&steps.cluster).await else { return false };
        self.coverage.retain(&nodes, |hash| all.iter().any(|trial| trial.hash == *hash));
        let (mut prepared, mut errors) = (Vec::new(), Vec::new());
        for batch in all.chunks(CONCURRENT) {
            let results =
                join_all(batch.iter().map(|trial| PreparedTrial::new(&steps.cluster, plan, trial))).await;
            for (trial, result) in batch.iter().zip(results) {
                // An earlier pass was made under the same policies, when this member led.
                let is_verified = before.status.verified.contains(&trial.hash);
                match result {
                    Ok(PreparedTrial { unproven: Some(why), .. }) if !is_verified => {
                        errors.push((trial, TrialError::Inconclusive(why)));
                    }
                    Ok(one) => prepared.push((trial, one)),
                    Err(error) => errors.push((trial, error)),
                }
            }
        }
        if errors.is_empty() {
            self.coverage.retain_passes(|needs| prepared.iter().any(|(_, one)| one.node_needs == *needs));
        }
        // Workloads may share a hash, and one's pass must not hide another's failure.
        prepared.retain(|(trial, _)| errors.iter().all(|(failed, _)| failed.hash != trial.hash));
        let mut is_done = errors.is_empty();
        for (trial, error) in errors {
            self.record(steps, trial, Err(error));
        }
        let stands_by = steps.node.snapshot().directive == Directive::Absent;
        let valid_for = VALID_FOR.mul_f64(1.0 - spread(&steps.owner) / 3.0);
        let mut runs = Vec::new();
        for (trial, prepared) in &prepared {
            let hash = &trial.hash;
            let age = self.passed.entry(hash.clone()).or_insert_with(Instant::now).elapsed();
            let is_due = !before.status.verified.contains(hash)
                || before.failed.contains_key(hash)
                || (stands_by && age >= valid_for);
            let is_suspect =
                |node: &TrialNode| before.suspects.contains_key(&(hash.clone(), node.name.clone()));
            let sweep =
                self.coverage.sweep((hash, &prepared.node_needs), &prepared.spec, &nodes, is_due, is_suspect);
            runs.push(Run { trial, prepared, sweep });
        }
        let mut width = CONCURRENT;
        while !runs.is_empty() {
            self.run_pods(steps, &mut runs, &mut width).await;
            for run in std::mem::take(&mut runs) {
                if !self.coverage.is_over(&run.sweep) {
                    runs.push(run);
                    continue;
                }
                if run.sweep.has_passed {
                    self.passed.insert(run.trial.hash.clone(), Instant::now());
                }
                let result = run.sweep.result();
                is_done &= result.is_ok();
                self.record(steps, run.trial, result);
            }
        }
        is_done
    }

    /// Runs up to `width` pods concurrently, and deletes them.
    async fn run_pods(&mut self, steps: &Steps, runs: &mut [Run<'_>], width: &mut usize) {
        let mut pods = Vec::new();
        for (index, run) in runs.iter_mut().enumerate() {
            while pods.len() < *width
                && let Some(node) = self.coverage.next(&mut run.sweep)
            {
                self.untidy.insert(run.trial.namespace.clone());
                pods.push((index, run.prepared, node));
            }
        }
        let mut running = Vec::new();
        for (_, prepared, node) in &pods {
            running.push(prepared.run(&steps.cluster, node.map(|node| node.name.as_str())));
        }
        let results = join_all(running).await;
        self.tidy(steps).await;
        let is_alone = pods.len() == 1;
        for ((index, _, node), result) in pods.into_iter().zip(results) {
            let run = &mut runs[index];
            if matches!(result, Err(TrialError::QuotaFull(_))) && !is_alone {
                // The quota may have capacity for one pod at a time.
                *width = 1;
                run.sweep.retry(node);
                continue;
            }
            let suspect = (run.trial.hash.clone(), node.map(|node| node.name.clone()).unwrap_or_default());
            steps.report_guard(|report| note_retrial(report, &suspect, &result));
            self.coverage.record(&mut run.sweep, node, result);
        }
    }

    fn record(&mut self, steps: &Steps, trial: &GuardTrial, result: Result<(), TrialError>) {
        let (hash, mut news) = (&trial.hash, None);
        steps.report_guard(|report| match result {
            _ if report.disproved.contains(hash) => {}
            Ok(()) => {
                self.reported.remove(hash);
                report.failed.remove(hash);
                if !report.status.verified.contains(hash) {
                    report.status.verified.push(hash.clone());
                }
            }
            Err(TrialError::Api(error)) if error.is_transient() => {
                debug!(%error, "cannot run a trial pod; retrying");
            }
            Err(error) => {
                let is_repeated = report.failed.contains_key(hash);
                record_failure(report, trial, &error);
                if is_repeated && !report.status.verified.contains(hash) && self.reported.insert(hash.clone())
                {
                    news = report.failed.get(hash).cloned();
                }
            }
        });
        if let Some(note) = news {
            steps.happenings.tell(Happening::warning("GuardTrialFailed", note).event_only());
        }
    }

    async fn tidy(&mut self, steps: &Steps) {
        for namespace in self.untidy.clone() {
            if !steps
                .cluster
                .delete_guard_trials(&steps.owner, &namespace)
                .await
                .is_err_and(|error| error.is_transient())
            {
                self.untidy.remove(&namespace);
            }
        }
    }
}

/// Notes the result on the node of a blocked pod.
fn note_retrial(report: &mut GuardReport, suspect: &(String, String), result: &Result<(), TrialError>) {
    if let Some(retrial) = report.suspects.get_mut(suspect) {
        *retrial = match result {
            Ok(()) => Retrial::Passed,
            Err(TrialError::NodeFull | TrialError::QuotaFull(_)) => Retrial::NoCapacity,
            Err(_) => Retrial::Unproven,
        };
    }
}

fn record_failure(report: &mut GuardReport, trial: &GuardTrial, error: &TrialError) {
    // Only what says something about the guard counts against an earlier pass.
    if !matches!(error, TrialError::Failed(_) | TrialError::Api(_))
        && report.status.verified.contains(&trial.hash)
    {
        return;
    }
    let message = format!("the guard's trial for {} did not pass: {error}", trial.subject());
    // One failure may be a glitch, so an earlier pass stands until the second. A blocked pod counts as the first.
    let is_suspected =
        report.suspects.iter().any(|((hash, _), retrial)| *hash == trial.hash && *retrial != Retrial::Passed);
    if report.failed.insert(trial.hash.clone(), message).is_some() || is_suspected {
        report.status.verified.retain(|verified| *verified != trial.hash);
    }
}

fn summarize(steps: &Steps, plan: &Plan, policies: &PodPolicies) {
    steps.report_guard(|report| {
        let mut gaps: Vec<_> = plan
            .workloads_to_guard()
            .filter_map(|workload| report.proven_for(workload, policies).err())
            .collect();
        report.operator_gap = report.proven_for_operators(&steps.owner.namespace, policies).err();
        if plan.workloads_to_guard().next().is_none() && plan.resources_to_guard().next().is_some() {
            gaps.extend(report.operator_gap.clone());
        }
        report.untried = Some(gaps);
    });
}

#[cfg(test)]
mod tests {
    use flagship_payload::GuardConfig;

    use super::*;

    #[test]
    fn a_blocked_pod_on_a_full_node_does_not_fail_the_trial() {
        let config =
            GuardConfig { image: "flagship:1".into(), address: "10.96.0.9:9991".into(), key: "ab".into() };
        let trial = GuardTrial::of_operators("shop", &config);
        let suspect = (trial.hash.clone(), "worker".to_owned());
        for (error, retrial, stays_verified) in [
            (TrialError::NodeFull, Retrial::NoCapacity, true),
            (TrialError::Failed("no answer".into()), Retrial::Unproven, false),
        ] {
            let mut report = GuardReport::default();
            report.status.verified.push(trial.hash.clone());
            report.suspects.insert(suspect.clone(), Retrial::default());
            record_failure(&mut report, &trial, &error);
            note_retrial(&mut report, &suspect, &Err(error));
            assert_eq!(
                (report.suspects[&suspect], !report.status.verified.is_empty()),
                (retrial, stays_verified)
            );
        }
    }

    #[test]
    fn a_full_or_slow_node_does_not_count_against_an_earlier_pass() {
        let config =
            GuardConfig { image: "flagship:1".into(), address: "10.96.0.9:9991".into(), key: "ab".into() };
        let trial = GuardTrial::of_operators("shop", &config);
        let mut report = GuardReport { config: Some(Ok(config)), ..GuardReport::default() };
        report.status.verified.push(trial.hash.clone());
        let mut gap_after = |error: &TrialError| {
            record_failure(&mut report, &trial, error);
            report.proven_for_operators("shop", &PodPolicies::default()).err()
        };
        let (full, silent) = (TrialError::NodeFull, TrialError::Failed("no answer".into()));
        let slow = TrialError::Inconclusive("timed out".into());
        for error in [&full, &full, &slow, &slow, &silent, &full, &slow] {
            assert_eq!(gap_after(error), None, "{error}");
        }
        assert!(gap_after(&silent).is_some_and(|gap| gap.message.contains("no answer")));
        assert!(gap_after(&full).is_some_and(|gap| gap.message.contains("no capacity")));
    }
}
