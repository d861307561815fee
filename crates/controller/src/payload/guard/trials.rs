//! Runs the trial pods, on the leader and on standbys (E142).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_node::Directive;
use flagship_payload::{GuardTrial, Plan, TrialError};
use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::state::GuardReport;
use crate::payload::progress::Target;
use crate::payload::step::Steps;
use crate::payload::stops::spread;

/// How long a standby trusts a passed trial: NetworkPolicies change without notice.
const VALID_FOR: Duration = Duration::from_secs(600);
/// How often the payload's sources are read for new workloads.
const REREAD: Duration = Duration::from_secs(120);
/// The first pause after a failure. It doubles up to [`REREAD`].
const RETRY: Duration = Duration::from_secs(2);
/// Trial pods that run concurrently.
const CONCURRENT: usize = 4;

#[derive(Default)]
struct Trials {
    rounds: usize,
    /// When this process first saw each trial as passed, or last repeated it.
    passed: BTreeMap<String, Instant>,
    /// Namespaces that may have trial pods.
    untidy: BTreeSet<String>,
}

/// Runs for as long as it is polled.
pub(super) async fn run(steps: &Steps, mut targets: watch::Receiver<Target>) {
    let mut trials = Trials { untidy: [steps.owner.namespace.clone()].into(), ..Trials::default() };
    let mut pause = RETRY;
    loop {
        let target = targets.borrow_and_update().clone();
        if !target.settings.guard {
            steps.report_guard(|report| (report.status.verified, report.untried) = (Vec::new(), None));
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
    /// Runs those that are due. Returns whether all have passed.
    async fn round(&mut self, steps: &Steps, target: &Target) -> bool {
        let before = steps.guard_report();
        let Ok(plan) = steps.checks.plan(target).await else { return false };
        let mut all = Vec::new();
        if let Some(Ok(config)) = &before.config {
            all.extend(plan.workloads_to_guard().filter_map(|workload| GuardTrial::of(workload, config)));
            all.extend(
                plan.resources_to_guard()
                    .next()
                    .map(|_| GuardTrial::of_operators(&steps.owner.namespace, config)),
            );
            let is_current = |hash: &String| all.iter().any(|trial| trial.hash == *hash);
            self.passed.retain(|hash, _| is_current(hash));
            steps.report_guard(|report| {
                report.status.verified.retain(is_current);
                report.failed.retain(|hash, _| is_current(hash));
            });
        }
        let stands_by = steps.node.snapshot().directive == Directive::Absent;
        let valid_for = VALID_FOR.mul_f64(1.0 - spread(&steps.owner) / 3.0);
        all.retain(|trial| {
            let age = self.passed.entry(trial.hash.clone()).or_insert_with(Instant::now).elapsed();
            !before.status.verified.contains(&trial.hash) || (stands_by && age >= valid_for)
        });
        summarize(steps, &plan);
        self.rounds += 1;
        let mut is_done = true;
        for batch in all.chunks(CONCURRENT) {
            self.untidy.extend(batch.iter().map(|trial| trial.namespace.clone()));
            let results =
                join_all(batch.iter().map(|trial| steps.cluster.try_guard(&plan, trial, self.rounds))).await;
            self.tidy(steps).await;
            for (trial, result) in batch.iter().zip(results) {
                is_done &= result.is_ok();
                self.record(steps, trial, result);
            }
        }
        summarize(steps, &plan);
        let after = steps.guard_report();
        if (before.untried, before.status.verified) != (after.untried, after.status.verified) {
            steps.guard.replan.notify_one();
        }
        is_done
    }

    fn record(&mut self, steps: &Steps, trial: &GuardTrial, result: Result<(), TrialError>) {
        let hash = &trial.hash;
        steps.report_guard(|report| match result {
            Ok(()) => {
                self.passed.insert(hash.clone(), Instant::now());
                report.failed.remove(hash);
                if !report.status.verified.contains(hash) {
                    report.status.verified.push(hash.clone());
                }
            }
            Err(TrialError::Api(error)) if error.is_transient() => {
                debug!(%error, "cannot run a trial pod; retrying");
            }
            Err(error) => record_failure(report, trial, &error),
        });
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

fn record_failure(report: &mut GuardReport, trial: &GuardTrial, error: &TrialError) {
    // A full node says nothing about the guard, so it does not count against an earlier pass.
    if matches!(error, TrialError::NodeFull) && report.status.verified.contains(&trial.hash) {
        return;
    }
    let message =
        format!("the guard is not added to {}, because a trial pod failed: {error}", trial.subject());
    // One failure may be due to the node, so an earlier pass stands until the second.
    if report.failed.insert(trial.hash.clone(), message).is_some() {
        report.status.verified.retain(|verified| *verified != trial.hash);
    }
}

fn summarize(steps: &Steps, plan: &Plan) {
    steps.report_guard(|report| {
        let mut gaps: Vec<_> =
            plan.workloads_to_guard().filter_map(|workload| report.proven_for(workload).err()).collect();
        if plan.workloads_to_guard().next().is_none() && plan.resources_to_guard().next().is_some() {
            gaps.extend(report.proven_for_operators(&steps.owner.namespace).err());
        }
        report.untried = Some(gaps);
    });
}

#[cfg(test)]
mod tests {
    use flagship_payload::GuardConfig;

    use super::*;

    #[test]
    fn a_full_node_does_not_count_against_an_earlier_pass() {
        let config =
            GuardConfig { image: "flagship:1".into(), address: "10.96.0.9:9991".into(), key: "ab".into() };
        let trial = GuardTrial::of_operators("shop", &config);
        let mut report = GuardReport { config: Some(Ok(config)), ..GuardReport::default() };
        report.status.verified.push(trial.hash.clone());
        let mut gap_after = |error: &TrialError| {
            record_failure(&mut report, &trial, error);
            report.proven_for_operators("shop").err()
        };
        let (full, silent) = (TrialError::NodeFull, TrialError::Failed("no answer".into()));
        for error in [&full, &full, &silent, &full] {
            assert_eq!(gap_after(error), None, "{error}");
        }
        assert!(gap_after(&silent).is_some_and(|gap| gap.message.contains("no answer")));
        assert!(gap_after(&full).is_some_and(|gap| gap.message.contains("no capacity")));
    }
}
