//! The overview as the page gets it: applications by cluster. `assets/types.js` mirrors these shapes.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_types::Role;
use jiff::Timestamp;
use serde::Serialize;

use super::estate::{Estate, Fleet, Seat};
use super::poll::{Certificate, Site};
use super::verdict::{Failover, State, is_starting, is_stopping, is_unverified, serves, verdict};
use crate::hints::{Hints, Part, parts};
use crate::liveness::says_it_leads;
use crate::status::view::MemberView;

/// A message, with its commands marked.
#[derive(Serialize)]
pub(super) struct Text(Vec<Span>);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Span {
    Text(String),
    Command(String),
}

impl Text {
    pub(super) fn new(message: &str, hints: &Hints) -> Self {
        let span = |part| match part {
            Part::Prose(text) => Span::Text(text.into()),
            Part::Command(command) => Span::Command(command.into()),
        };
        Self(parts(&hints.complete(message)).into_iter().map(span).collect())
    }
}

#[derive(Serialize)]
pub(super) struct Grid {
    now: Timestamp,
    /// Whether every cluster's data is fresh, so no application can be missing.
    complete: bool,
    clusters: Vec<Column>,
    /// Worst first.
    fleets: Vec<Row>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Column {
    context: String,
    state: Connection,
    read_at: Option<Timestamp>,
    error: Option<Text>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Connection {
    Connecting,
    Live,
    /// The answer to a poll is overdue.
    Stale,
    Unreachable,
}

#[derive(Serialize)]
struct Row {
    id: String,
    state: State,
    /// The worst one.
    problem: Option<String>,
    mode: Option<String>,
    failover: Failover,
    cells: Vec<Cell>,
    /// Members that only their peers report: witnesses, and clusters that were never read.
    others: Vec<Other>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Cell {
    context: String,
    namespace: String,
    member: String,
    state: Activity,
    /// Whether it led when its status was last read.
    leader: bool,
    /// Ready and desired.
    pods: Option<(u64, u64)>,
    revision: Option<String>,
    /// Whether its daemon finds that its payload differs from the leader's.
    differs: bool,
    certificate: Option<Certificate>,
}

/// What a member is doing.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Activity {
    Serving,
    Starting,
    NotServing,
    Stopping,
    /// It has ready pods and does not lead.
    StillRunning,
    Standby,
    Drained,
    Unfit,
    Joining,
    Candidate,
    DaemonDown,
    /// Its status cannot be confirmed as current.
    Unverified,
    NoData,
}

#[derive(Serialize)]
struct Other {
    member: String,
    witness: bool,
    /// As its peers see it.
    state: Option<String>,
}

impl Grid {
    pub(super) fn new(estate: &Estate) -> Self {
        let mut fleets: Vec<Row> = estate.fleets().iter().map(|fleet| row(estate, fleet)).collect();
        fleets.sort_by(|a, b| (a.state, &a.id).cmp(&(b.state, &b.id)));
        let clusters = estate.sites.iter().map(|site| column(estate, site)).collect();
        Self { now: estate.now, complete: estate.is_all_fresh(), clusters, fleets }
    }
}

fn column(estate: &Estate, site: &Site) -> Column {
    let state = match (&site.error, &site.reading) {
        (Some(_), _) => Connection::Unreachable,
        (None, None) => Connection::Connecting,
        (None, Some(_)) if site.fresh(estate.now).is_some() => Connection::Live,
        (None, Some(_)) => Connection::Stale,
    };
    Column {
        context: site.context.clone(),
        state,
        read_at: site.reading.as_ref().map(|reading| reading.at),
        error: site.error.as_ref().map(|error| Text::new(error, &estate.hints)),
    }
}

fn row(estate: &Estate, fleet: &Fleet<'_>) -> Row {
    let verdict = verdict(estate, fleet);
    let has_no_cell = |member: &&MemberView| {
        member.counts() && !fleet.seats.iter().any(|seat| seat.one.member == member.member)
    };
    let other = |member: &MemberView| Other {
        member: member.member.clone(),
        witness: member.role.as_deref() == Some(Role::Witness.as_str()),
        state: member.seen.as_ref().map(|seen| seen.state.clone()),
    };
    Row {
        id: fleet.id.clone(),
        state: verdict.state,
        problem: verdict.problems.into_iter().next(),
        mode: fleet.view.and_then(|view| view.mode.clone()),
        failover: verdict.failover,
        cells: fleet.seats.iter().map(|seat| cell(fleet, seat, estate.now)).collect(),
        others: fleet.members().filter(has_no_cell).map(other).collect(),
    }
}

fn cell(fleet: &Fleet<'_>, seat: &Seat<'_>, now: Timestamp) -> Cell {
    let current = seat.inspection.filter(|one| seat.member.is_some() && one.version == seat.one.version);
    let counts = current.iter().flat_map(|one| &one.workloads).map(|one| (one.ready, one.desired));
    Cell {
        context: seat.site.context.clone(),
        namespace: seat.namespace().into(),
        member: seat.one.member.clone(),
        state: activity(fleet, seat, now),
        leader: seat.status().is_some_and(says_it_leads),
        pods: counts.reduce(|a, b| (a.0.saturating_add(b.0), a.1.saturating_add(b.1))),
        revision: seat.inspection.and_then(|one| one.revision.clone()),
        differs: seat.member.is_some_and(|member| member.payload_differs == Some(true)),
        certificate: seat.certificate().and_then(|certificate| certificate.clone().ok()),
    }
}

fn activity(fleet: &Fleet<'_>, seat: &Seat<'_>, now: Timestamp) -> Activity {
    let Some(member) = seat.member else { return Activity::NoData };
    let Some(status) = seat.live_status() else { return Activity::DaemonDown };
    let is = |role: Role| status.role.as_deref() == Some(role.as_str());
    let is_refused = |leader: &MultiClusterStatus| {
        leader
            .members
            .iter()
            .any(|row| row.name == member.member && (row.unfit.is_some() || row.state != "Alive"))
    };
    match () {
        () if is_unverified(member) => Activity::Unverified,
        () if says_it_leads(status) && serves(status) && !member.workloads.all_down() => Activity::Serving,
        () if says_it_leads(status) && is_starting(seat, now) => Activity::Starting,
        () if is(Role::Stopping) || is_stopping(status, now) => Activity::Stopping,
        () if says_it_leads(status) => Activity::NotServing,
        () if !member.workloads.up.is_empty() => Activity::StillRunning,
        () if is(Role::Candidate) => Activity::Candidate,
        () if member.drained.is_some() => Activity::Drained,
        () if is(Role::Joining) => Activity::Joining,
        () if !is(Role::Standby) => Activity::Unfit,
        // Without a leader no standby is Ready, fit or not.
        () => match fleet.leader().and_then(|leader| leader.status()) {
            Some(leader) if is_refused(leader) => Activity::Unfit,
            _ => Activity::Standby,
        },
    }
}
