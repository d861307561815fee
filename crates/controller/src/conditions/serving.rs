//! The Serving condition: whether the payload serves here, why not, and what happens next.

use flagship_k8s_api::{ConditionType, ServingStatus};
use flagship_node::{Diagnosis, Waiting};
use flagship_types::{Instant, Role};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::api::reasons;
use crate::api::request::Reachability;
use crate::api::status_writer::Condition;
use crate::conditions::view::{View, clock};
use crate::payload::progress::Validity;

const WHICH: ConditionType = ConditionType::Serving;

pub(crate) fn serving(view: &View<'_>) -> Condition {
    let unknown = |why: &str| {
        Condition::unknown(WHICH, "NotObserved", format!("cannot tell whether the payload is serving: {why}"))
    };
    let report = &view.progress.serving;
    match view.snapshot.map(|snapshot| snapshot.role) {
        Some(Role::Leader) => {}
        Some(Role::Stopping) => {
            return Condition::new(WHICH, false, "Stopping", "the payload is being stopped");
        }
        None | Some(Role::Joining) if !view.progress.inventory.is_empty() => {
            return unknown("this member has not joined its fleet yet");
        }
        _ => {
            return Condition::new(
                WHICH,
                false,
                "NotLeading",
                "this member is not the leader, so it does not run the payload; this is normal for a \
                 standby or a witness",
            );
        }
    }
    if let Reachability::Down { since, .. } = &view.reach {
        return unknown(&format!("API server unreachable since {}", clock(*since)));
    }
    match () {
        () if report.serves() => available(view),
        () if report.observed => unavailable(view),
        () if view.progress.inventory.is_empty() => {
            Condition::new(WHICH, false, "Starting", "the payload is not applied yet")
        }
        () => unknown(report.cause.as_deref().unwrap_or("its workloads have not been read yet")),
    }
}

fn available(view: &View<'_>) -> Condition {
    let report = &view.progress.serving;
    let Some(cause) = report.cause.as_ref().or(view.progress.not_ready.as_ref()) else {
        return Condition::new(WHICH, true, "Available", "every workload has enough available pods");
    };
    let (reason, summary) = match (report.overdue, report.diagnosis) {
        (false, Diagnosis::Rollout) => ("RollingOut", "only pods of an older revision are serving so far"),
        (false, _) => ("Available", "the payload is serving but not fully ready yet"),
        (true, Diagnosis::Rollout) => {
            ("RolloutStuck", "a rollout is stuck, but its old pods are serving, so there is no failover")
        }
        (true, _) => {
            ("Degraded", "the payload is not fully ready, but it is serving, so there is no failover")
        }
    };
    Condition::new(WHICH, true, reason, format!("{summary}: {cause}"))
}

fn unavailable(view: &View<'_>) -> Condition {
    let report = &view.progress.serving;
    let failed_in = report.status.as_ref().and_then(|status| status.failed_in.as_deref());
    let (reason, outlook) = match (report.diagnosis, failed_in) {
        (Diagnosis::FailedElsewhere, Some(other)) => (
            if report.overdue { "FailedInTwoClusters" } else { "Starting" },
            stays(view, &format!("this revision has already failed in {other}")),
        ),
        (Diagnosis::BadRelease, _) => (
            if report.overdue { "BadRelease" } else { "RollingOut" },
            stays(
                view,
                "this workload has not been available since its last edit. The edit is the likely \
                cause, and another cluster would run the same revision",
            ),
        ),
        (Diagnosis::Rollout, _) => (
            "Unavailable",
            stays(
                view,
                "another workload is in the middle of a rollout. Only its old pods are serving, and a \
                 failover would delete them",
            ),
        ),
        _ => (if report.settled || report.overdue { "Unavailable" } else { "Starting" }, countdown(view)),
    };
    let cause = report.cause.clone().unwrap_or_else(|| not_applied(view));
    Condition::new(WHICH, false, reason, format!("{cause}. {outlook}"))
}

fn not_applied(view: &View<'_>) -> String {
    let is_blocked = matches!(view.progress.validity, Validity::Invalid { .. })
        || view.progress.error.is_some()
        || !view.progress.hooks.is_empty();
    format!(
        "the payload is not fully applied{}",
        if is_blocked { " (see the Ready condition)" } else { " yet" }
    )
}

fn stays(view: &View<'_>, because: &str) -> String {
    let advice = match view.progress.serving.overdue {
        true => format!(
            ". Fix or roll back the payload, or move it anyway: flagship switchover -n {}",
            view.commands.namespace
        ),
        false => String::new(),
    };
    format!("There is no failover because {because}{advice}")
}

fn countdown(view: &View<'_>) -> String {
    let is_paused = view.snapshot.is_some_and(|snapshot| snapshot.config.pause.is_some());
    match waiting(view) {
        Some(Waiting::Unready(because)) => {
            format!("Failover is not possible: {}", reasons::switchover(because))
        }
        _ if is_paused => "There is no failover because the fleet is paused".into(),
        _ if view.suspended().is_some() && view.stall.is_some() => {
            "There is no failover because this member is suspended".into()
        }
        _ if view.suspended().is_some() => "There is no failover because spec.suspend is true".into(),
        Some(Waiting::Serving(until)) => {
            // Coarse, as every change is a write.
            let left = match until.since(view.boot).as_secs() {
                seconds @ ..60 => format!("{}s", (seconds / 10 + 1) * 10),
                seconds => format!("{}m", seconds.div_ceil(60)),
            };
            let at = clock(wall_time(view, *until));
            format!(
                "Unless the payload becomes available, it fails over to a healthy standby within {left}, \
                 at {at}, provided that the standby confirms that it can run the payload"
            )
        }
        _ if view.settings.is_some_and(|settings| settings.health.promote_timeout.is_none()) => {
            "There is no failover because spec.health.promoteTimeout is 0".into()
        }
        _ => "Unless the payload becomes available, it fails over after spec.health.promoteTimeout".into(),
    }
}

/// `status.serving`. The stored deadline is kept until this process has observed the payload.
pub(crate) fn serving_status(view: &View<'_>) -> Option<ServingStatus> {
    let mut status = view.progress.serving.status.clone()?;
    if let Some(Waiting::Serving(until)) = waiting(view).filter(|_| view.progress.serving.observed) {
        status.move_at = Some(Time(wall_time(view, *until)));
    }
    Some(status)
}

fn waiting<'a>(view: &View<'a>) -> Option<&'a Waiting> {
    view.snapshot?.waiting_for.as_ref()
}

/// In whole seconds, as the API server stores it.
fn wall_time(view: &View<'_>, at: Instant) -> Timestamp {
    let at = view.wall.checked_add(at.since(view.boot));
    at.and_then(|at| Timestamp::from_second(at.as_second())).unwrap_or(view.wall)
}
