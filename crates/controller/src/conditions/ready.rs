//! Whether all is well with a member and its payload, and if not, what it waits for: Ready, Stalled, Reconciling and
//! PayloadApplied, each with a sentence that tells a tired person why.

use flagship_k8s_api::{ConditionType, HookPoint, WarningStatus};
use flagship_node::Waiting;
use flagship_types::Role;
use jiff::Timestamp;

use crate::api::happenings;
use crate::api::lists::{clauses, names, objects};
use crate::api::reasons;
use crate::api::request::Reachability;
use crate::api::status_writer::Condition;
use crate::conditions::database;
use crate::conditions::obstacle::keeps_out;
use crate::conditions::view::{View, clock};
use crate::payload::gates::Gates;
use crate::payload::preflight::findings::MAX_WARNINGS;
use crate::payload::progress::{Activity, Validity};
use crate::payload::serving::NOT_READY_IN_TIME;

pub(crate) fn stalled(view: &View<'_>) -> Option<Condition> {
    let stalled =
        |reason: &str, message: String| Condition::new(ConditionType::Stalled, true, reason, message);
    if let Some(stall) = view.stall {
        return Some(stalled(&stall.reason, stall.message.clone()));
    }
    if let Some(snapshot) = view.snapshot.filter(|snapshot| snapshot.name_in_use) {
        let remedy = match snapshot.callsign.is_scoped() {
            true => "give each cluster its own --cluster-name and certificate".to_owned(),
            false => format!(
                "recreate the MultiCluster that is not leading under a new name, and issue a certificate for \
                 it: flagship pki add-member --fleet {} --member NEW-NAME --out DIR; DIR is the directory \
                 with the fleet's ca.key",
                snapshot.callsign
            ),
        };
        let message =
            format!("{}. If two clusters use this name, {remedy}", happenings::name_in_use(view.member));
        return Some(stalled("NameInUse", message));
    }
    if !view.progress.restarted.is_empty() {
        let message = format!(
            "this member lost the leader lease and is stopping the payload, but an operator keeps \
             recreating its pods: {}. Another cluster takes over after spec.election.stopGrace even if \
             they are still running, so the payload could run twice. Stop that operator in this cluster",
            names(&view.progress.restarted)
        );
        return Some(stalled("PodsRestarted", message));
    }
    if !view.progress.unconfirmed.is_empty() {
        let message = format!(
            "this member lost the leader lease, and the nodes of these pods have not confirmed that they \
             terminated: {}. A member that can reach this one waits until the pods are gone. Any other \
             member takes over after spec.election.stopGrace regardless. The pods may still be running, so \
             the daemon does not force-delete them. Check their nodes: once you are certain that a node is \
             powered off, delete its Node object, which also removes its pods",
            names(&view.progress.unconfirmed)
        );
        return Some(stalled("PodsUnconfirmed", message));
    }
    if let Some(object) = &view.progress.stuck {
        return Some(stalled("DeleteStuck", reasons::stuck(object)));
    }
    if let Some(obstacle) = keeps_out(view).filter(|obstacle| obstacle.lasts && !view.removal) {
        return Some(obstacle.into_condition(ConditionType::Stalled, true));
    }
    match &view.progress.validity {
        Validity::Invalid { reason, message } if view.is_judged() => Some(stalled(reason, message.clone())),
        Validity::Invalid { .. } | Validity::Valid | Validity::Unknown => {
            let trouble = view.service.filter(|trouble| trouble.stalled)?;
            Some(stalled(trouble.reason, trouble.message.clone()))
        }
    }
}

pub(crate) fn reconciling(view: &View<'_>) -> Option<Condition> {
    let going =
        |reason: &str, message: String| Condition::new(ConditionType::Reconciling, true, reason, message);
    if view.stall.is_some() || (view.suspended().is_some() && view.leads() && !view.removal) {
        return None;
    }
    let unlocated = view.service.filter(|trouble| !trouble.stalled);
    if view.removal {
        return Some(going(
            "Removing",
            "the MultiCluster is being deleted; its finalizer is removed once the \
            payload has been cleaned up"
                .into(),
        ));
    }
    // Who has no address yet cannot be dialled: that comes first.
    if let Some(obstacle) = keeps_out(view).filter(|_| unlocated.is_none()) {
        return (!obstacle.lasts).then(|| obstacle.into_condition(ConditionType::Reconciling, true));
    }
    if let Some((point, error)) = view.progress.hooks.first_key_value() {
        return Some(match point {
            HookPoint::BeforePromote => going(
                "HookBlocks",
                format!("the payload is not applied until the beforePromote hook succeeds: {error}"),
            ),
            _ => going("HookFailed", format!("{error}; retrying")),
        });
    }
    if let Some(message) = database::awaited(view) {
        return Some(going("WaitingForDatabase", message));
    }
    match (&view.progress.activity, view.snapshot.map(|snapshot| snapshot.role)) {
        (Activity::Deleting(Some(waiting)), _) => {
            Some(going("Deleting", format!("deleting the payload; waiting for {waiting}")))
        }
        (Activity::Deleting(None), _) => Some(going("Deleting", "deleting the payload".into())),
        (_, None | Some(Role::Joining)) => {
            let also = unlocated.map(|trouble| format!(". Also, {}", trouble.message)).unwrap_or_default();
            Some(going("Joining", format!("{}{also}", view.waiting())))
        }
        (_, Some(Role::Candidate)) => Some(going("Electing", view.waiting())),
        (_, Some(Role::Stopping)) => Some(going("Stopping", "stepping down as leader".into())),
        (Activity::Applying(term), Some(Role::Leader)) => {
            Some(going("Applying", format!("applying the payload in term {term}")))
        }
        (_, Some(Role::Leader)) if !view.progress.ready => Some(not_ready(view)),
        (_, Some(Role::Leader)) if let Some(outdated) = view.outdated() => Some(going("Outdated", outdated)),
        _ if !view.is_judged() => {
            Some(going("Checking", "checking whether the payload can be applied in this cluster".into()))
        }
        (_, Some(Role::Standby)) if *view.gates == Gates::Unknown => {
            Some(going("Checking", "checking the health gates (spec.health.gates)".into()))
        }
        (Activity::Idle | Activity::Applying(_), Some(Role::Leader | Role::Standby | Role::Witness)) => {
            unlocated.map(|trouble| going(trouble.reason, trouble.message.clone()))
        }
    }
}

/// Reconciling of a leader whose payload is not ready.
fn not_ready(view: &View<'_>) -> Condition {
    let serving = &view.progress.serving;
    let waiting = view.progress.not_ready.as_deref().unwrap_or("no details are known yet");
    let stays = view.snapshot.and_then(|snapshot| snapshot.waiting_for.as_ref());
    let (reason, message) = match stays.filter(|stays| !matches!(stays, Waiting::Serving(_))) {
        Some(stays) => {
            let is_late = serving.overdue || matches!(stays, Waiting::Unready(_));
            let reason = if is_late { NOT_READY_IN_TIME } else { "Progressing" };
            (reason, format!("{}. The payload is not ready: {waiting}", reasons::waiting(stays)))
        }
        None if serving.overdue => {
            (NOT_READY_IN_TIME, format!("timed out waiting for the payload to become ready: {waiting}"))
        }
        None => ("Progressing", format!("the payload is not ready yet: {waiting}")),
    };
    Condition::new(ConditionType::Reconciling, true, reason, message)
}

pub(crate) fn ready(
    view: &View<'_>,
    stalled: Option<&Condition>,
    reconciling: Option<&Condition>,
) -> Condition {
    let which = ConditionType::Ready;
    if let Some(stalled) = stalled {
        return Condition { which, status: Some(false), ..stalled.clone() };
    }
    match &view.reach {
        Reachability::Up => {}
        Reachability::Down { since, error } => {
            let message = format!("API server unreachable since {}: {error}", clock(*since));
            return Condition::new(which, false, "ApiUnreachable", message);
        }
        Reachability::ReadOnly { since, error } => {
            return Condition::new(which, false, "ApiReadOnly", read_only(*since, error));
        }
    }
    if let Some(error) = &view.progress.error {
        return Condition::new(which, false, "PayloadFailed", format!("{error}; retrying"));
    }
    let unusable_hook = view.progress.unusable_hook.as_ref();
    // Of a leader, Ready says whether the payload is: a switchover and GitOps tools wait for that.
    if let Some(missing) =
        unusable_hook.filter(|missing| missing.must_succeed && !view.removal && !view.leads())
    {
        return Condition::new(which, false, missing.reason, missing.message.clone());
    }
    let warned = || {
        let all = Vec::from_iter(warnings(view).into_iter().map(|warning| warning.message));
        if all.is_empty() {
            String::new()
        } else {
            format!(". {}{}", WarningStatus::MARKER, clauses(&all, MAX_WARNINGS))
        }
    };
    if let Some(reconciling) = reconciling {
        return Condition { which, status: Some(false), ..reconciling.clone() };
    }
    if let Some(suspended) = view.suspended() {
        return Condition::new(which, true, "Suspended", suspended);
    }
    if view.leads() {
        let message = format!("the payload is running in this cluster and is ready{}", warned());
        return Condition::new(which, true, "Leading", message);
    }
    if let Some(closed) = view.gates.closed() {
        return Condition::new(
            which,
            false,
            "GateClosed",
            format!("not eligible to lead because of a failing health gate: {closed}"),
        );
    }
    let lapse = view.snapshot.and_then(|snapshot| snapshot.lapse);
    if let Some(lapse) = lapse.filter(|lapse| !lapse.left.is_zero()) {
        let times = lapse.times;
        let message = format!(
            "the payload failed to become or stay available while this member was the leader (consecutive \
             failures: {times}). This member is not a failover target until the time in \
             status.failedLead.until. A switchover that names this member still works"
        );
        return Condition::new(which, false, "FailedAsLeader", message);
    }
    let leader = view.snapshot.and_then(|snapshot| snapshot.leader.as_ref());
    match leader {
        Some(leader) => {
            let message = format!("on standby; {leader} is the leader{}", warned());
            Condition::new(which, true, "Standby", message)
        }
        None => Condition::new(which, false, "NoLeader", view.waiting()),
    }
}

/// The problems that leave a leader or a standby Ready.
pub(crate) fn warnings(view: &View<'_>) -> Vec<WarningStatus> {
    let (progress, mut all) = (view.progress, Vec::new());
    if !view.leads() {
        let lapse = view.snapshot.and_then(|snapshot| snapshot.lapse);
        all.extend(lapse.filter(|lapse| lapse.bars_failback()).map(|lapse| {
            let times = lapse.times;
            let message = format!(
                "the payload failed in this cluster {times} times in a row, so automatic \
                failback to it is disabled: fix the cause and run flagship switchover"
            );
            WarningStatus::new(WarningStatus::FAILBACK_DISABLED, &message)
        }));
        all.extend(progress.doubts.iter().map(|text| WarningStatus::new(WarningStatus::PREFLIGHT, text)));
        all.extend(
            progress.warm_failures.iter().map(|text| WarningStatus::new(WarningStatus::IMAGE_PULL, text)),
        );
    }
    all.extend(database::warning(view));
    all.extend(progress.unusable_hook.iter().map(|hook| WarningStatus::new(hook.reason, &hook.message)));
    all
}

/// For an API server that answers and takes no writes.
pub(crate) fn read_only(since: Timestamp, error: &str) -> String {
    format!(
        "cannot apply or stop the payload: the API server is reachable but has rejected every write \
         since {}: {error}",
        clock(since)
    )
}

pub(crate) fn payload_applied(view: &View<'_>) -> Condition {
    let which = ConditionType::PayloadApplied;
    let progress = view.progress;
    let left = progress.inventory.len();
    if let (Validity::Invalid { reason, message }, true) = (&progress.validity, progress.applied.is_none()) {
        return Condition::new(which, false, reason, message.clone());
    }
    if view.snapshot.is_some_and(|snapshot| snapshot.role == Role::Stopping) {
        return Condition::new(
            which,
            false,
            "Deleting",
            format!("the payload is being deleted, {} left", objects(left)),
        );
    }
    if let (true, Some(suspended)) = (view.leads(), view.suspended()) {
        return Condition::new(
            which,
            left > 0,
            "Suspended",
            format!("{suspended}. The payload has {} here", objects(left)),
        );
    }
    match (view.leads(), progress.applied) {
        (true, _) if let Some(outdated) = view.outdated() => {
            Condition::new(which, false, "Outdated", outdated)
        }
        (true, Some((term, _))) => {
            let mut message = format!("{} applied in term {term}", objects(left));
            if let (false, Some(waiting)) = (progress.ready, &progress.not_ready) {
                message.push_str(&format!("; not ready yet: {waiting}"));
            }
            progress.fights.iter().for_each(|fight| message.push_str(&format!("; {fight}")));
            Condition::new(which, true, "Applied", message)
        }
        (true, None) => {
            let message = progress.error.clone().unwrap_or_else(|| "the payload is not applied yet".into());
            Condition::new(which, false, "NotYet", message)
        }
        (false, _) if left > 0 => {
            let message = format!(
                "this member is no longer the leader, but its payload still has {} in this cluster (see \
                 status.inventory). The daemon normally deletes them; if they stay, the Ready condition says why",
                objects(left)
            );
            Condition::new(which, false, "LeftBehind", message)
        }
        (false, _) => Condition::new(
            which,
            false,
            "NotLeading",
            "this member is not the leader, so the payload is \
                not applied in this cluster; this is normal for a standby or a witness",
        ),
    }
}
