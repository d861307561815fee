//! Counts the guarded and unguarded pods (E143), and notices when the last guard is gone.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_node::Directive;
use flagship_payload::{ApiError, Census, Inventory, Urgency};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::payload::progress::Target;
use crate::payload::step::Steps;

const TICK: Duration = Duration::from_secs(1);
/// The longest pause while operators run pods, which may appear unguarded at any time.
const WITH_OPERATORS: Duration = Duration::from_secs(10);
/// The longest pause otherwise. A change of a workload or a guarded pod is counted at the next tick.
const AT_REST: Duration = Duration::from_secs(120);
/// For how many ticks the last count stands while it cannot be repeated, although the API server takes writes.
const MAX_FAILURES: u32 = 10;

/// Returns when the guard is turned off, and nothing here needs permits any more.
pub(super) async fn until_removed(steps: &Steps, targets: &watch::Receiver<Target>) {
    let mut ticks = steps.context.ticks(TICK);
    let (mut counted, mut changed_at, mut due) = (None, Instant::now(), Instant::now());
    let mut failures = 0;
    loop {
        ticks.tick().await;
        let (is_wanted, blocker) = (targets.borrow().settings.guard, steps.guard_blocker());
        let stands_by = steps.node.snapshot().directive == Directive::Absent;
        let mut admits = false;
        steps.report_guard(|report| {
            if std::mem::replace(&mut report.blocker, blocker) != report.blocker {
                steps.guard.replan.notify_one();
            }
            admits = report.status.operators.is_some();
            if stands_by || !is_wanted {
                (report.status.operators, report.skipped) = (None, Vec::new());
            }
        });
        if !*steps.guard.watched.borrow() {
            failed(steps, &mut failures, "cannot list guarded pods: see the daemon's log");
            counted = None;
            continue;
        }
        let inventory = steps.tracker.borrow().inventory.clone();
        let (labelled, covered) = pods(steps);
        let state = Some((inventory.clone(), labelled, covered.clone(), is_wanted, admits));
        if counted != state {
            changed_at = Instant::now();
        } else if Instant::now() < due {
            continue;
        }
        let census = count(steps, &inventory, &covered).await;
        if let Some(error) = census.as_ref().err().filter(|error| error.is_transient()) {
            failed(steps, &mut failures, &format!("cannot count the payload's pods: {error}"));
            continue;
        }
        failures = 0;
        let is_gone = census.as_ref().is_ok_and(|census| census.guarded_workloads.is_empty());
        if !is_wanted && !admits && is_gone && pods(steps).0 == 0 && !targets.borrow().settings.guard {
            return;
        }
        let has_operators = census.as_ref().is_ok_and(|census| !census.operated.is_empty());
        record(steps, census, covered.len());
        let longest = if has_operators { WITH_OPERATORS } else { AT_REST };
        // Nothing signals the end of the last unguarded pod of a rollout.
        let is_settled = is_wanted && steps.guard_report().covers_all();
        let pause = if is_settled { longest } else { (changed_at.elapsed() / 8).min(longest) };
        (counted, due) = (state, Instant::now() + pause);
    }
}

fn failed(steps: &Steps, failures: &mut u32, why: &str) {
    *failures = failures.saturating_add(steps.replica_lease.held_until().is_some().into());
    if *failures >= MAX_FAILURES {
        steps.report_guard(|report| (report.census, report.uncounted) = (None, Some(why.into())));
    }
}

/// How many pods have a guard, and the UIDs of those with one in every container.
fn pods(steps: &Steps) -> (usize, BTreeSet<String>) {
    let ledger = steps.guard.account.ledger();
    (ledger.pods().count(), ledger.pods().filter(|pod| pod.is_covered).map(|pod| pod.uid.clone()).collect())
}

async fn count(steps: &Steps, inventory: &Inventory, covered: &BTreeSet<String>) -> Result<Census, ApiError> {
    if inventory.is_empty() {
        return Ok(Census::default());
    }
    Urgency::Trial.scope(steps.cluster.guard_census(&steps.owner, inventory, covered)).await
}

fn record(steps: &Steps, census: Result<Census, ApiError>, covered: usize) {
    steps.report_guard(|report| {
        let workloads = |census: Option<&Census>| {
            census.map(|census| (census.operated.clone(), census.guarded_workloads.len())).unwrap_or_default()
        };
        if workloads(census.as_ref().ok()) != workloads(report.census.as_ref()) {
            steps.guard.replan.notify_one();
        }
        let unguarded = census.as_ref().map_or(0, |census| census.unguarded_pods.len());
        let signed = |count| i64::try_from(count).unwrap_or(i64::MAX);
        (report.status.pods, report.status.guarded_pods) = (signed(covered + unguarded), signed(covered));
        report.uncounted =
            census.as_ref().err().map(|error| format!("cannot count the payload's pods: {error}"));
        report.census = census.ok();
    });
}
