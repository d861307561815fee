//! One fleet as the page gets it. Fields are copied one by one, so a spec never reaches the browser.

use flagship_k8s_api::LeadPhases;
use flagship_k8s_api::internal::{DatabaseMemberStatus, MultiClusterStatus};
use flagship_types::DatabaseRole;
use jiff::Timestamp;
use serde::Serialize;

use super::estate::{Estate, Fleet, Seat};
use super::grid::Text;
use super::payload::Workload;
use super::verdict::verdict;
use crate::guard::GuardCount;
use crate::hints::Hints;
use crate::operator::explain::why;
use crate::operator::history::{Entry, entries};
use crate::operator::scene::Found;
use crate::status::view::{CopyView, DatabaseView, FleetView};

#[derive(Serialize)]
pub(super) struct Detail {
    id: String,
    term: Option<i64>,
    problems: Vec<Text>,
    /// Whether a failover would succeed, why members could not take over, and what to do.
    outlook: Text,
    reasons: Vec<Text>,
    remedy: Option<Text>,
    /// In the order of the row's cells.
    members: Vec<Member>,
    /// Oldest first, as are the events.
    leads: Vec<Lead>,
    events: Vec<Event>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Member {
    rank: i64,
    guard: Option<GuardCount>,
    #[serde(skip_serializing_if = "Option::is_none")]
    database: Option<DatabaseCopy>,
    /// Why it leads or does not. `None` if its cluster's data is stale.
    why: Option<Text>,
    /// Whether links and objects are only what its daemon last reported.
    stale: bool,
    conditions: Vec<Condition>,
    certificate_error: Option<String>,
    links: Vec<Link>,
    objects: Vec<Object>,
    workloads: Vec<Workload>,
    workloads_read_at: Option<Timestamp>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DatabaseCopy {
    role: String,
    /// `None` without a current status from the leader: a standby may have missed its removal from the set.
    in_sync: Option<bool>,
    lag_bytes: Option<i64>,
    /// Why its promotion would take longer than usual.
    #[serde(skip_serializing_if = "Option::is_none")]
    delay: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    may_be_ahead: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<Text>,
}

#[derive(Serialize)]
struct Condition {
    name: String,
    reason: String,
    message: Text,
}

/// How one member sees another.
#[derive(Serialize)]
struct Link {
    to: String,
    state: String,
    since: Option<Timestamp>,
    address: Option<String>,
}

#[derive(Serialize)]
struct Object {
    kind: String,
    namespace: String,
    name: String,
    /// Its state in the inventory, or `Kept`.
    state: &'static str,
}

#[derive(Serialize)]
struct Lead {
    member: String,
    term: i64,
    time: Timestamp,
    reason: Option<String>,
    phases: LeadPhases,
    /// Whether the member is known to hold it now.
    current: bool,
}

#[derive(Serialize)]
struct Event {
    time: Timestamp,
    member: String,
    kind: String,
    message: Text,
}

impl Detail {
    pub(super) fn new(estate: &Estate, fleet: &Fleet<'_>) -> Self {
        let hints = estate.hints.of_fleet(Some(fleet.callsign));
        let text = |message: &String| Text::new(message, &hints);
        let verdict = verdict(estate, fleet);
        // Stale members are included: their history is still true.
        let members = fleet.view.map(|view| view.members.as_slice()).unwrap_or_default();
        let found: Vec<Found> = fleet
            .seats
            .iter()
            .map(|seat| Found::new(&seat.one.object, &seat.reading.cluster, members))
            .collect();
        let leader = fleet.leader().and_then(|leader| found.iter().find(|one| one.name == leader.one.member));
        let history = entries(&found, &hints, false);
        let has_copy_ahead =
            fleet.view.and_then(|view| view.database.as_ref()).and_then(DatabaseView::ahead).is_some();
        let explained = (fleet.seats.iter().zip(&found))
            .map(|(seat, one)| member(fleet, seat, &why(one, leader, has_copy_ahead), &hints));
        let failover = &verdict.failover;
        let is_in_outlook =
            |problem: &&String| **problem == failover.verdict || failover.reasons.contains(problem);
        Self {
            id: fleet.id.clone(),
            term: fleet.view.map(|view| view.term),
            problems: verdict.problems.iter().filter(|problem| !is_in_outlook(problem)).map(text).collect(),
            outlook: text(&failover.verdict),
            reasons: failover.reasons.iter().map(text).collect(),
            remedy: failover.remedy.as_ref().map(text),
            members: explained.collect(),
            leads: leads(&history, fleet.view),
            events: (history.into_iter())
                .map(|Entry { time, member, kind, message, .. }| Event {
                    time,
                    member,
                    kind,
                    message: text(&message),
                })
                .collect(),
        }
    }
}

fn member(fleet: &Fleet<'_>, seat: &Seat<'_>, why: &str, hints: &Hints) -> Member {
    let conditions =
        seat.member.filter(|member| !member.daemon_down).into_iter().flat_map(|one| &one.conditions);
    // Several conditions often carry one message, and the explanation may quote it.
    let mut said = vec![why];
    let conditions = conditions.filter(|condition| {
        let is_new = !said.iter().any(|text| text.contains(&condition.message));
        said.push(&condition.message);
        is_new
    });
    let conditions = conditions.map(|condition| Condition {
        name: format!("{}={}", condition.kind, condition.status),
        reason: condition.reason.clone(),
        message: Text::new(&condition.message, hints),
    });
    let peers = seat.status().into_iter().flat_map(|status| &status.members);
    let links = peers.filter(|peer| peer.name != seat.one.member).map(|peer| Link {
        to: peer.name.clone(),
        state: peer.state.clone(),
        since: peer.since.as_ref().map(|time| time.0),
        address: peer.address.clone(),
    });
    let inspection = seat.inspection.filter(|one| seat.member.is_some() && one.summary.is_some());
    Member {
        rank: seat.one.object.spec.rank,
        guard: seat.member.and_then(|member| member.guard),
        database: database_copy(fleet, seat, hints),
        why: seat.member.map(|_| Text::new(why, hints)),
        stale: is_stale(seat),
        conditions: conditions.collect(),
        certificate_error: seat.certificate().and_then(|certificate| certificate.clone().err()),
        links: links.collect(),
        objects: seat.status().map(objects).unwrap_or_default(),
        workloads: inspection.map(|one| one.workloads.clone()).unwrap_or_default(),
        workloads_read_at: inspection.map(|one| one.at),
    }
}

fn is_stale(seat: &Seat<'_>) -> bool {
    seat.live_status().is_none() || seat.member.is_some_and(|member| member.stale.is_some())
}

/// The leader's account comes first, because it decides who is in sync and measures the lag.
fn database_copy(fleet: &Fleet<'_>, seat: &Seat<'_>, hints: &Hints) -> Option<DatabaseCopy> {
    let name = &seat.one.member;
    let according_to = |source: &Seat<'_>| copies(source)?.iter().find(|copy| copy.name == *name).cloned();
    let leader = fleet.leader();
    let (role, in_sync, lag_bytes) = match leader.as_ref().and_then(according_to) {
        Some(copy) => (copy.role, Some(copy.in_sync), copy.lag_bytes),
        None => {
            seat.status()?.database.as_ref()?;
            let role =
                according_to(seat).map_or_else(|| DatabaseRole::Unknown.as_str().into(), |copy| copy.role);
            // A leader that has read its database lists every copy that is in sync.
            (role, leader.as_ref().and_then(copies).map(|_| false), None)
        }
    };
    let database = fleet.view.and_then(|view| view.database.as_ref());
    let copy = database.and_then(|database| database.copy(name));
    let warnings = database.iter().flat_map(|database| &database.warnings).filter(|one| one.member == *name);
    Some(DatabaseCopy {
        role,
        in_sync,
        lag_bytes,
        delay: copy.and_then(CopyView::delay),
        may_be_ahead: copy.is_some_and(|copy| copy.may_be_ahead),
        warnings: warnings.map(|warning| Text::new(&warning.message, hints)).collect(),
    })
}

/// The copies of the database in a member's status, if that is current and has any.
fn copies<'a>(seat: &Seat<'a>) -> Option<&'a [DatabaseMemberStatus]> {
    let copies = seat.status()?.database.as_ref()?.members.as_slice();
    (!is_stale(seat) && !copies.is_empty()).then_some(copies)
}

fn objects(status: &MultiClusterStatus) -> Vec<Object> {
    let object = |kind: &String, namespace: &String, name: &String, state| Object {
        kind: kind.clone(),
        namespace: namespace.clone(),
        name: name.clone(),
        state,
    };
    let applied =
        status.inventory.iter().map(|one| object(&one.kind, &one.namespace, &one.name, one.state.as_str()));
    applied
        .chain(status.kept.iter().map(|one| object(&one.kind, &one.namespace, &one.name, "Kept")))
        .collect()
}

/// One for each member and term. A lead may have several entries, and the last has the most phases.
fn leads(history: &[Entry], view: Option<&FleetView>) -> Vec<Lead> {
    let leaders = view.map(|view| view.leaders.as_slice()).unwrap_or_default();
    let mut leads: Vec<Lead> = Vec::new();
    for entry in history {
        let Some(phases) = entry.phases else { continue };
        match leads.iter_mut().find(|lead| lead.member == entry.member && lead.term == entry.term) {
            Some(lead) if lead.phases.payload_ready_ms.is_none() => lead.phases = phases,
            Some(_) => {}
            None => leads.push(Lead {
                member: entry.member.clone(),
                term: entry.term,
                time: entry.time,
                reason: entry.reason.clone(),
                phases,
                current: leaders
                    .iter()
                    .any(|leader| leader.member == entry.member && leader.term == entry.term),
            }),
        }
    }
    // The entry of a long lead may have dropped out of the history.
    for leader in leaders {
        if let Some(time) = leader.since
            && !leads.iter().any(|lead| lead.current && lead.member == leader.member)
        {
            let (member, term) = (leader.member.clone(), leader.term);
            leads.push(Lead {
                member,
                term,
                time,
                reason: None,
                phases: LeadPhases::default(),
                current: true,
            });
        }
    }
    leads.sort_by_key(|lead| (lead.time, lead.term));
    leads
}
