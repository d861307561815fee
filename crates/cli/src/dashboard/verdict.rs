//! Sorts a fleet into one state. `status` and `explain` find the problems; this names the worst, and withholds good news
//! that rests on stale data.

use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, conditions};
use jiff::Timestamp;
use serde::Serialize;

use super::estate::{Estate, Fleet, Seat};
use super::poll::age;
use crate::liveness::Renewal;
use crate::outlook::outlook;
use crate::status::view::{DatabaseView, FleetView, MemberView};

/// After this, or the fleet's own worst case if that is longer, a missing leader is an outage and no longer a failover.
const ELECTION: Duration = Duration::from_secs(60);
/// Likewise for a new leader whose pods do not serve yet, and an old one whose pods have not stopped.
const START: Duration = Duration::from_secs(300);

/// Worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum State {
    Split,
    RunsTwice,
    NoLeader,
    CommitsStopped,
    NotServing,
    MayRunTwice,
    StandbyAhead,
    FailingOver,
    Stopping,
    Starting,
    Unknown,
    NoFailover,
    /// It is known to serve.
    FailoverUnknown,
    Paused,
    Degraded,
    Certificate,
    Healthy,
}

/// Whether a failover would succeed now.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Failover {
    /// `None`: unknown.
    possible: Option<bool>,
    pub(super) successor: Option<String>,
    /// The longest time without a leader after a crash.
    worst_case_seconds: Option<i64>,
    #[serde(skip)]
    pub(super) verdict: String,
    /// Why members could not take over.
    #[serde(skip)]
    pub(super) reasons: Vec<String>,
    #[serde(skip)]
    pub(super) remedy: Option<String>,
}

impl Failover {
    fn unknown(verdict: String) -> Self {
        let (successor, remedy) = (None, None);
        Self { possible: None, successor, worst_case_seconds: None, verdict, reasons: Vec::new(), remedy }
    }
}

pub(super) struct Verdict {
    pub(super) state: State,
    /// Worst first; empty if it is healthy.
    pub(super) problems: Vec<String>,
    pub(super) failover: Failover,
}

pub(super) fn verdict(estate: &Estate, fleet: &Fleet<'_>) -> Verdict {
    let Some(view) = fleet.view else {
        let why = String::from("no cluster of this fleet is reachable");
        return Verdict {
            state: State::Unknown,
            problems: vec![why.clone()],
            failover: Failover::unknown(why),
        };
    };
    let blind_spots = blind_spots(estate, fleet);
    let doubts: Vec<String> = view
        .members
        .iter()
        .flat_map(|member| member.stale.iter().chain(&member.unverified))
        .cloned()
        .collect();
    let mut failover = failover(fleet, view, &doubts, &blind_spots);
    let certificates = certificate_warnings(fleet);
    let ahead = view.database.as_ref().and_then(DatabaseView::ahead);
    let state = match outage(fleet, view, estate.now) {
        Some(state) => state,
        None if ahead.is_some() => State::StandbyAhead,
        None if fleet.leader().and_then(|leader| leader.member).is_none_or(is_unverified) => State::Unknown,
        None if failover.possible.is_none() => State::FailoverUnknown,
        None if view.pause.is_some() => State::Paused,
        None if failover.possible == Some(false) => State::NoFailover,
        None if view.has_trouble() || view.commits_stopped().is_some() || !blind_spots.is_empty() => {
            State::Degraded
        }
        None if !certificates.is_empty() => State::Certificate,
        None => State::Healthy,
    };
    if state == State::FailingOver && view.leaders.is_empty() {
        failover = Failover::unknown("a failover is in progress".into());
    }
    let stopped = view.commits_stopped().map(|stopped| stopped.message.clone());
    let mut problems: Vec<String> = stopped.into_iter().chain(ahead).collect();
    match state {
        State::NoFailover => {
            problems.extend(failover.reasons.iter().cloned());
            problems.push(failover.verdict.clone());
        }
        State::Unknown | State::FailoverUnknown => {
            problems.extend(doubts.iter().chain(&blind_spots).cloned());
        }
        _ => {}
    }
    let others = view.problem().into_iter().chain(view.alarms.iter().cloned());
    for problem in others.chain(blind_spots).chain(doubts).chain(certificates) {
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }
    if problems.is_empty() && state != State::Healthy {
        problems.push(failover.verdict.clone());
    }
    Verdict { state, problems, failover }
}

/// Whether its status cannot be confirmed as current.
pub(super) fn is_unverified(member: &MemberView) -> bool {
    member.stale.is_some() || member.unverified.is_some()
}

/// A sentence for each member whose cluster is, or may be, one with stale data.
fn blind_spots(estate: &Estate, fleet: &Fleet<'_>) -> Vec<String> {
    let never_read = estate.sites.iter().any(|site| site.reading.is_none());
    let stale = fleet.seats.iter().filter(|seat| seat.member.is_none()).map(|seat| seat.one.member.as_str());
    let unasked = fleet.members().filter(|one| never_read && one.is_unasked()).map(|one| one.member.as_str());
    let mut names: Vec<&str> = stale.chain(unasked).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(|name| format!("no current data from {name}'s cluster")).collect()
}

fn failover(fleet: &Fleet<'_>, view: &FleetView, doubts: &[String], blind_spots: &[String]) -> Failover {
    let outlook = outlook(view, |name| {
        let seat = fleet.find(name)?;
        Some((&seat.one.object.spec, seat.status()?))
    });
    let doubt = match outlook.successor.as_ref().map(|name| fleet.find(name)) {
        _ if view.leaders.is_empty() && view.followed.is_some() => Some(&outlook.verdict),
        _ if view.leaders.is_empty() => blind_spots.first(),
        // Without a blind spot the successor's context was not given, and `explain` takes the leader's word too.
        Some(None) => blind_spots.first().or(doubts.first()),
        // The leader has yet to notice that its successor's daemon is down.
        Some(Some(successor)) if successor.live_status().is_none() => view.alarms.first(),
        Some(Some(_)) => doubts.first(),
        None => view.members.iter().find_map(|member| member.stale.as_ref()),
    };
    if let Some(doubt) = doubt {
        return Failover::unknown(doubt.clone());
    }
    Failover {
        possible: Some(outlook.remedy.is_none()),
        worst_case_seconds: outlook.successor.as_ref().and_then(|_| worst_case(view)),
        successor: outlook.successor,
        verdict: outlook.verdict,
        reasons: outlook.unfit.into_iter().map(|unfit| unfit.why).collect(),
        remedy: outlook.remedy,
    }
}

fn worst_case(view: &FleetView) -> Option<i64> {
    view.members.iter().filter_map(|member| Some(member.worst_case_failover.as_ref()?.crash)).max()
}

fn certificate_warnings(fleet: &Fleet<'_>) -> Vec<String> {
    let of = |seat: &Seat<'_>| {
        let warning = seat.certificate()?.as_ref().ok()?.warnings.first()?;
        Some(format!("{}: {warning}", seat.one.member))
    };
    fleet.seats.iter().filter_map(of).collect()
}

/// The state of a fleet whose payload does not serve under one leader.
fn outage(fleet: &Fleet<'_>, view: &FleetView, now: Timestamp) -> Option<State> {
    if view.leaders.len() > 1 {
        return Some(State::Split);
    }
    let running = view.members.iter().filter(|member| !member.workloads.up.is_empty()).count();
    if running > 1 && view.payload_alarm.is_some() {
        return Some(State::RunsTwice);
    }
    let Some(leader) = fleet.leader() else {
        // Its peers still hear it, so only this machine has lost sight of it.
        let is_heard = |member: &MemberView| {
            view.followed.as_ref() == Some(&member.member)
                && member.seen.as_ref().is_none_or(|seen| seen.state == "Alive")
        };
        return Some(match () {
            () if view.members.iter().any(is_heard) => State::Unknown,
            () if is_electing(fleet, view, now) => State::FailingOver,
            () => State::NoLeader,
        });
    };
    if view.commits_stopped().is_some_and(|stopped| stopped.alarm && stopped.certain) {
        return Some(State::CommitsStopped);
    }
    view.payload_alarm.as_ref()?;
    let status = leader.status()?;
    Some(if is_starting(&leader, now) {
        let of_this_lead = status.history.iter().filter(|entry| Some(entry.term) == status.held_term);
        match of_this_lead.filter_map(|entry| entry.reason.as_deref()).next_back() {
            None | Some("Crash" | "Silence" | "Unhealthy" | "Forced") => State::FailingOver,
            Some(_) => State::Starting,
        }
    } else if is_stopping(status, now) {
        State::Stopping
    } else if serves(status) && !leader.member?.workloads.all_down() {
        State::MayRunTwice
    } else {
        State::NotServing
    })
}

/// Whether the lead was lost or given up recently, and a member is left that may take it.
fn is_electing(fleet: &Fleet<'_>, view: &FleetView, now: Timestamp) -> bool {
    let may_lead = |seat: &Seat<'_>| {
        let spec = &seat.one.object.spec;
        let is_stalled =
            |status: &MultiClusterStatus| conditions::is_true(&status.conditions, ConditionType::Stalled);
        spec.candidate != Some(false)
            && !spec.suspend
            && seat.live_status().is_some_and(|status| !is_stalled(status))
    };
    let lost =
        view.members.iter().filter_map(|one| one.seen.as_ref().filter(|seen| seen.state != "Alive")?.since);
    let changed = fleet.seats.iter().filter_map(|seat| match seat.one.renewal {
        Renewal::Old(since) | Renewal::Stopped(since) => since,
        _ => Some(
            conditions::get(&seat.live_status()?.conditions, ConditionType::Leading)?.last_transition_time.0,
        ),
    });
    let announced = worst_case(view).and_then(|seconds| seconds.try_into().ok()).map(Duration::from_secs);
    let limit = ELECTION.max(announced.unwrap_or_default());
    view.pause.is_none()
        && view.term > 0
        && fleet.seats.iter().any(may_lead)
        && lost.chain(changed).any(|since| age(since, now) < limit)
}

/// Whether a leader is new, does not serve yet, and shows no failure.
pub(super) fn is_starting(leader: &Seat<'_>, now: Timestamp) -> bool {
    let Some(status) = leader.status() else { return false };
    let serving = conditions::get(&status.conditions, ConditionType::Serving);
    let is_settled = status.serving.as_ref().is_some_and(|serving| serving.phase == "Settled");
    let mut pods = leader.inspection.iter().flat_map(|one| &one.workloads).flat_map(|one| &one.pods);
    !serves(status)
        && !is_settled
        && serving.is_none_or(|serving| serving.reason == "Starting" || serving.status == "Unknown")
        && status.lead_since.as_ref().is_none_or(|since| age(since.0, now) < START)
        && !conditions::is_true(&status.conditions, ConditionType::Stalled)
        && !pods.any(|pod| pod.failed)
}

/// Whether a leader has recently begun to stop its payload, as in a planned move.
pub(super) fn is_stopping(status: &MultiClusterStatus, now: Timestamp) -> bool {
    conditions::get(&status.conditions, ConditionType::Serving).is_some_and(|serving| {
        serving.reason == "Stopping" && age(serving.last_transition_time.0, now) < START
    })
}

/// By the leader's own account. An older daemon reports only Ready.
pub(super) fn serves(status: &MultiClusterStatus) -> bool {
    let condition = |which| conditions::get(&status.conditions, which);
    condition(ConditionType::Serving)
        .or(condition(ConditionType::Ready))
        .is_some_and(|one| one.status == "True")
}
