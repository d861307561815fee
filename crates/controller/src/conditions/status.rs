//! From what is known of a member to the status that people read. Pure, and stable: nothing in it that changes
//! by the second, as every difference is a write.

use std::collections::BTreeMap;

use flagship_k8s_api::conditions::MAX_MESSAGE_CHARS;
use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, MemberCounts, MemberStatus, RemedyStatus};
use flagship_node::{MemberSnapshot, Snapshot, State};
use flagship_types::{MemberName, Role};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::api::memory::{self, signed};
use crate::api::reasons;
use crate::api::status_writer::{Condition, Picture};
use crate::conditions::database;
use crate::conditions::fleet::{followed, joined, leading, paused_fleet};
use crate::conditions::guard::guarded;
use crate::conditions::protection::{config_in_force, fenced, split_brain_protected};
use crate::conditions::ready::{payload_applied, ready, reconciling, stalled, warnings};
use crate::conditions::remedy;
use crate::conditions::serving::{serving, serving_status};
use crate::conditions::view::View;
use crate::conditions::worst_case;

/// The status for people.
pub(crate) fn picture(view: &View<'_>) -> Picture {
    let conditions = conditions(view);
    let is_ready = |one: &Condition| one.which == ConditionType::Ready && one.status == Some(true);
    let ready = conditions.iter().any(is_ready);
    let role = view.snapshot.map_or(Role::Joining, |snapshot| snapshot.role);
    let leader = view.snapshot.and_then(|snapshot| snapshot.leader.as_ref());
    let leading = view.leads();
    let mut warnings = if ready && view.suspended().is_none() { warnings(view) } else { Vec::new() };
    warnings.truncate(MultiClusterStatus::MAX_WARNINGS);
    let status = MultiClusterStatus {
        observed_generation: view.generation,
        leader_address: leader.and_then(|leader| address_of(view, leader)),
        ready,
        leading,
        port: view.settings.map(|settings| settings.port.into()),
        role: Some(role.as_str().into()),
        leader: leader.map(ToString::to_string),
        failed_lead: view.snapshot.map(|snapshot| memory::failed_lead(snapshot.lapse, view.wall)),
        serving: serving_status(view),
        guard: view.progress.guard_status(),
        database: view.progress.database.clone(),
        lead_since: view.leader_since.filter(|_| leading).map(Time),
        members: view.snapshot.map(|snapshot| members(snapshot, view)).unwrap_or_default(),
        member_counts: view.snapshot.map(counts),
        worst_case_failover_seconds: view.snapshot.zip(view.settings).and_then(|(snapshot, settings)| {
            let promised = view.promised_grace.unwrap_or_default().saturating_sub(snapshot.config.stop_grace);
            worst_case::of(snapshot, settings, view.other_fleets, promised.max(view.progress.stop_backlog))
        }),
        inventory: view.progress.inventory.clone(),
        kept: view.progress.kept.clone(),
        job_runs: view.progress.job_runs.clone(),
        history: view.history.to_vec(),
        configuration_missing: view.snapshot.map(missing).unwrap_or_default(),
        last_order: view.last_order.cloned(),
        warnings,
        remedies: remedies(&conditions),
        ..Default::default()
    };
    Picture { status, conditions }
}

/// All conditions. Reconciling and Stalled are kept only if true.
fn conditions(view: &View<'_>) -> Vec<Condition> {
    let stalled = stalled(view);
    // Of the two, kstatus believes whichever comes first in the list, and that is the older one.
    let reconciling = reconciling(view).filter(|_| stalled.is_none());
    let mut all = vec![
        ready(view, stalled.as_ref(), reconciling.as_ref()),
        joined(view),
        leading(view),
        payload_applied(view),
        serving(view),
        split_brain_protected(view),
        config_in_force(view),
    ];
    all.extend(fenced(view.fence));
    all.extend(guarded(view));
    all.extend(database::in_sync(view));
    all.extend(stalled);
    all.extend(reconciling);
    all.extend(paused_fleet(view));
    all.extend(followed(view));
    all.into_iter().map(|condition| remedy::append(view, condition)).collect()
}

/// Each once, and only if it is short enough for a message.
fn remedies(conditions: &[Condition]) -> Vec<RemedyStatus> {
    let mut all = Vec::new();
    for remedy in conditions.iter().filter_map(|condition| condition.remedy.as_ref()) {
        if !all.contains(remedy) && remedy.suffix().chars().count() <= MAX_MESSAGE_CHARS {
            all.push(remedy.clone());
        }
    }
    all
}

fn address_of(view: &View<'_>, leader: &MemberName) -> Option<String> {
    if leader == view.member {
        return view.settings.and_then(|settings| settings.advertised.as_ref()).map(ToString::to_string);
    }
    let snapshot = view.snapshot?;
    let member = snapshot.members.iter().find(|member| member.name == *leader)?;
    member.address.as_ref().map(ToString::to_string)
}

fn counts(snapshot: &Snapshot) -> MemberCounts {
    let mut count: BTreeMap<State, i64> = BTreeMap::new();
    for member in &snapshot.members {
        *count.entry(member.state).or_default() += 1;
    }
    let of = |state| count.get(&state).copied().unwrap_or(0);
    MemberCounts::new(of(State::Alive), of(State::Suspect), of(State::Away), of(State::Down))
}

/// Who has yet to store the configuration of this member, which leads.
fn missing(snapshot: &Snapshot) -> Vec<String> {
    let missing = snapshot.config_missing.iter().take(MultiClusterStatus::MAX_MEMBERS);
    missing.map(ToString::to_string).collect()
}

/// At most [`MultiClusterStatus::MAX_MEMBERS`]. Voters come first, as people read from them whether a majority is
/// there, and a witness has no rank. Then whoever leads or is not well, then by rank. Shown by name.
fn members(snapshot: &Snapshot, view: &View<'_>) -> Vec<MemberStatus> {
    let mut members: Vec<&MemberSnapshot> = snapshot.members.iter().collect();
    let weight = |member: &MemberSnapshot| {
        let plain = member.role != Some(Role::Leader) && member.state == State::Alive;
        let votes = snapshot.config.voters.contains(&member.name);
        (!votes, plain, std::cmp::Reverse(member.rank), member.name.clone())
    };
    members.sort_by_key(|member| weight(member));
    members.truncate(MultiClusterStatus::MAX_MEMBERS);
    members.sort_by(|a, b| a.name.cmp(&b.name));
    members.into_iter().map(|member| member_status(member, view)).collect()
}

fn member_status(member: &MemberSnapshot, view: &View<'_>) -> MemberStatus {
    let (wall, boot) = (view.wall, view.boot);
    // Whole seconds: finer would show the jitter between two clocks.
    let since =
        (wall.checked_sub(boot.since(member.since))).and_then(|at| Timestamp::from_second(at.as_second()));
    MemberStatus {
        name: member.name.to_string(),
        state: member.state.as_str().into(),
        role: member.role.map(|role| role.as_str().into()),
        rank: member.rank.map(|rank| rank.0),
        address: member.address.as_ref().map(ToString::to_string),
        since: since.ok().map(Time),
        epoch: Some(signed(member.epoch.0)).filter(|epoch| *epoch > 0),
        unfit: member.unfit.as_ref().map(|why| reasons::unfit(&member.name, why)),
        payload_differs: view.progress.payload_differs.get(&member.name).copied(),
    }
}

#[cfg(test)]
#[path = "status_tests.rs"]
pub(crate) mod tests;
