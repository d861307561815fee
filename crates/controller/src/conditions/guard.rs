//! The Guarded condition: whether the payload's pods stop themselves when the lease runs out.

use flagship_k8s_api::{ConditionType, GUARD_LABEL, GuardStatus};
use flagship_node::{Snapshot, State};

use crate::api::lists::{clauses, names};
use crate::api::status_writer::Condition;
use crate::conditions::view::View;
use crate::payload::guard::state::{Gap, GuardReport};

/// Causes that one message spells out.
const MAX_CAUSES: usize = 3;

/// Only while the guard is in use.
pub(crate) fn guarded(view: &View<'_>) -> Option<Condition> {
    let (which, report) = (ConditionType::Guarded, view.progress.guard.as_ref()?);
    let Some(settings) = view.settings else {
        return Some(Condition::unknown(
            which,
            "NotStarted",
            "this member has not joined its fleet, so its pods get no permits",
        ));
    };
    if !settings.guard {
        return Some(Condition::new(which, false, "Removing", removal(report, view.commands.namespace)));
    }
    let runs = view.leads() || !view.progress.inventory.is_empty();
    let mut gaps = Vec::from_iter(report.blocker.clone());
    gaps.extend(report.config.clone().and_then(Result::err).map(|why| Gap::new("GuardUnavailable", why)));
    gaps.extend(match runs {
        true => running_gaps(report),
        false => report.untried.clone().unwrap_or_else(|| vec![Gap::pending()]),
    });
    gaps.dedup();
    let Some(reason) = gaps.first().map(|gap| gap.reason) else {
        return Some(match runs {
            true => Condition::new(which, true, "AllPodsGuarded", all_guarded(report)),
            false => Condition::new(
                which,
                true,
                "TrialPassed",
                "trial pods reached the daemon, so the payload's workloads would start guarded in this cluster",
            ),
        });
    };
    let causes: Vec<_> = gaps.iter().filter(|gap| gap.reason == reason).map(|gap| &gap.message).collect();
    let count = if runs { format!("{}: ", count(&report.status)) } else { String::new() };
    Some(Condition::new(which, false, reason, count + &clauses(&causes, MAX_CAUSES)))
}

/// Running pods keep their guard when a later trial fails.
fn all_guarded(report: &GuardReport) -> String {
    let failures = report.untried.iter().flatten().filter(|gap| gap.reason == "TrialFailed");
    match Vec::from_iter(failures.map(|gap| &gap.message)).as_slice() {
        [] => count(&report.status),
        failures => format!(
            "{}, but new ones may not start: {}",
            count(&report.status),
            clauses(failures, MAX_CAUSES)
        ),
    }
}

fn running_gaps(report: &GuardReport) -> Vec<Gap> {
    let mut gaps = report.skipped.clone();
    if let Some(census) = &report.census {
        gaps.extend(report.operator_gap.clone().filter(|_| census.has_unguarded_operator));
        gaps.extend(
            census.gaps.iter().chain(&census.unguarded_pods).map(|why| Gap::new("UnguardedPods", why)),
        );
    }
    if !report.covers_all() {
        gaps.push(Gap::new(
            "NoPodsCounted",
            report.uncounted.as_deref().unwrap_or("no workload or pod of the payload has been found yet"),
        ));
    }
    gaps
}

pub(crate) fn count(status: &GuardStatus) -> String {
    format!("{} of {} pods are guarded", status.guarded_pods, status.pods)
}

/// What the removal of the guard waits for.
fn removal(report: &GuardReport, namespace: &str) -> String {
    let workloads =
        report.census.as_ref().map(|census| census.guarded_workloads.as_slice()).unwrap_or_default();
    let workloads = if workloads.is_empty() {
        String::new()
    } else {
        format!(", and it is still in {}", names(workloads))
    };
    format!(
        "the guard is being removed, but {}{workloads}. Wait for the rollout and for running Jobs. Restart any pod that \
         is not replaced automatically (kubectl get pods -n {namespace} -l {GUARD_LABEL}), and delete \
         any workload that is no longer in the payload",
        count(&report.status)
    )
}

/// SplitBrainProtected, if the guard alone ensures it.
pub(crate) fn protection(view: &View<'_>, snapshot: &Snapshot) -> Option<Condition> {
    let leader = snapshot.members.iter().find(|member| Some(&member.name) == snapshot.leader.as_ref())?;
    let pods = match view.leads() {
        true => count(&view.progress.guard.as_ref().filter(|report| report.covers_all())?.status),
        false if guarded(view)?.status == Some(true) => {
            format!("all pods of the leader {} are guarded", leader.name)
        }
        false => return None,
    };
    let message = format!(
        "{pods}: they stop themselves when the leader lease runs out, even without a daemon or an API server"
    );
    (leader.guarded && leader.state == State::Alive)
        .then(|| Condition::new(ConditionType::SplitBrainProtected, true, "Guarded", message))
}
