//! What the status claims about two payloads at once: whether it can happen, what the API server checks against it, and
//! whether the settings that decide it are in force.

use flagship_k8s_api::{ConditionType, Settings};
use flagship_node::{MemberSnapshot, Snapshot, State};
use flagship_types::{MemberName, Mode, Role, format_duration};

use crate::api::lists::names;
use crate::api::request::Reachability;
use crate::api::status_writer::Condition;
use crate::api::{happenings, reasons};
use crate::conditions::ready::read_only;
use crate::conditions::view::{View, clock};
use crate::fencing::fence::Fence;
use crate::payload::progress::Stops;
use crate::payload::trial::UNMANAGED_WORKLOAD;
use crate::replica::standby_lease::StandbyReplica;

/// Whether two clusters can run the payload at once.
pub(crate) fn split_brain_protected(view: &View<'_>) -> Condition {
    let which = ConditionType::SplitBrainProtected;
    if let Some(snapshot) = view.snapshot.filter(|snapshot| !snapshot.other_leaders.is_empty()) {
        let others = names(&snapshot.other_leaders);
        let message = format!("{others} leads too: one of the two gives up its payload now");
        return Condition::new(which, false, "SplitBrain", message);
    }
    let Some(snapshot) = view.snapshot else {
        return Condition::new(which, false, "NotStarted", "this member does not take part in its fleet yet");
    };
    if snapshot.config.mode == Mode::Availability {
        let message = "the fleet runs in Availability mode: members that cannot reach each other each elect a leader, and \
                       both payloads run until they meet again. To be protected: spec.election.mode Quorum with an odd \
                       number of spec.election.voters (a witness may be one), and two replicas of the daemon";
        return Condition::new(which, false, "Availability", message);
    }
    if let Some(unmanaged) = &view.progress.unmanaged {
        return Condition::new(which, false, UNMANAGED_WORKLOAD, unmanaged.clone());
    }
    if let Some(condition) = lost_leader(snapshot).or_else(|| overdue_stop(snapshot)) {
        return condition;
    }
    let unbound = others_without(snapshot, |member| member.quorum);
    if !unbound.is_empty() {
        let message = format!(
            "not known to have stored that the fleet is in mode Quorum: {}. Until then a lead there may need no majority, \
             and a payload may run there",
            names(&unbound)
        );
        return Condition::new(which, false, "NotStoredByAll", message);
    }
    if let Some(condition) = cannot_stop(view, snapshot) {
        return condition;
    }
    let mut condition = beside_a_lost_replica(snapshot, view);
    if !view.progress.stop_backlog.is_zero() {
        condition.message = format!(
            "{}. This cluster's payloads are too many or too large to stop within spec.election.stopGrace, so a successor \
             waits {} longer",
            condition.message,
            format_duration(view.progress.stop_backlog)
        );
    }
    condition
}

/// In mode Quorum: a leader that was lost whole, as with its cluster, has left nobody who could stop its payload. From
/// elsewhere it looks like one whose daemon has done so.
fn lost_leader(snapshot: &Snapshot) -> Option<Condition> {
    let is_fenced = |member: &MemberSnapshot| Some(&member.name) == snapshot.leader.as_ref() && member.fences;
    if snapshot.members.iter().any(is_fenced) {
        return None;
    }
    let led = |member: &&MemberSnapshot| {
        member.name != snapshot.member
            && member.state == State::Down
            && matches!(member.role, Some(Role::Leader | Role::Stopping))
    };
    let lost = snapshot.members.iter().find(led)?.name.as_str();
    let message = format!(
        "{lost} led when it was last heard, and is Down. If one of its daemons runs and reaches its API server, the payload \
         there was stopped; if none does, it may run on: look there, or switch that cluster off. If {lost} will not come \
         back: flagship fleet forget {lost} --reason 'gone for good'"
    );
    Some(Condition::new(ConditionType::SplitBrainProtected, false, "LeaderLost", message))
}

/// In mode Quorum: a former leader is reachable, and still has not finished its stop although another member leads.
fn overdue_stop(snapshot: &Snapshot) -> Option<Condition> {
    let leader = snapshot
        .members
        .iter()
        .filter(|member| member.role == Some(Role::Leader))
        .max_by_key(|member| member.term)?;
    // A stopping member advertises its successor's term once it has heard of it.
    let former = snapshot.members.iter().find(|member| {
        member.role == Some(Role::Stopping)
            && member.term <= leader.term
            && !matches!(member.state, State::Down | State::Left)
    })?;
    let message = format!(
        "{} leads, but {} is still stopping its payload: check the pods and the API server there",
        leader.name, former.name
    );
    Some(Condition::new(ConditionType::SplitBrainProtected, false, "StopOverdue", message))
}

/// In mode Quorum: why the payload that runs could not be stopped if its leader lost the lease now.
fn cannot_stop(view: &View<'_>, snapshot: &Snapshot) -> Option<Condition> {
    let not = |reason: &str, message: String| {
        Some(Condition::new(ConditionType::SplitBrainProtected, false, reason, message))
    };
    let until = "Until that changes another cluster takes over only with a spec.hooks.beforePromote that fences, or by an \
                 operator's word";
    match &view.reach {
        Reachability::Up => {}
        Reachability::Down { since, error } => {
            let since = clock(*since);
            let message = format!(
                "the API server does not answer since {since}, so that nothing can be stopped here: {error}"
            );
            return not("ApiUnreachable", message);
        }
        Reachability::ReadOnly { since, error } => return not("ApiReadOnly", read_only(*since, error)),
    }
    match &view.progress.stops {
        Stops::Refused(error) => {
            return not(
                reasons::CANNOT_STOP,
                format!("the payload that runs here could not be stopped now: {error}. {until}"),
            );
        }
        Stops::Untried(None) => {
            let message = "whether the payload that runs here could be stopped is being tried".to_owned();
            return not("StopUntried", message);
        }
        Stops::Untried(Some(why)) => {
            let message =
                format!("whether the payload that runs here could be stopped cannot be tried: {why}");
            return not("StopUntried", message);
        }
        Stops::Accepted | Stops::NotAsked => {}
    }
    let leads = |member: &&MemberSnapshot| {
        member.name != snapshot.member
            && member.state == State::Alive
            && matches!(member.role, Some(Role::Leader | Role::Stopping))
    };
    let leader = snapshot.members.iter().filter(leads).find(|leader| !leader.health.api)?;
    let message = format!("{} leads and says that it could not stop its payload now. {until}", leader.name);
    not("LeaderCannotStop", message)
}

/// In mode Quorum, stored by all: whether a payload runs on here when this replica dies or hangs.
fn beside_a_lost_replica(snapshot: &Snapshot, view: &View<'_>) -> Condition {
    let which = ConditionType::SplitBrainProtected;
    let granted = "a majority of the voters grants the lead";
    let alone = "a payload that runs here goes on while another cluster takes over";
    let remedy = remedy(snapshot);
    match view.standby_replica {
        StandbyReplica::On { .. } if view.beside_only_api.is_some() && !is_fenced_off(snapshot) => {
            let here = view.beside_only_api.map(String::as_str).unwrap_or_default();
            let message = format!(
                "{granted}, and a second replica of the daemon is ready on another node. But this one runs on {here}, as the \
                 only API server does, and should that node die, nobody here can stop the payload, and {alone}: let the daemon \
                 run on other nodes, or run more API servers. {remedy}"
            );
            Condition::new(which, false, "ApiServerOnThisNode", message)
        }
        StandbyReplica::On { node } => {
            let message = format!(
                "{granted}, and should this replica die or hang, the one on node {node} goes on or stops the payload in time. Not if both are lost or no API server answers here"
            );
            Condition::new(which, true, "SecondReplica", message)
        }
        _ if is_fenced_off(snapshot) => {
            let message = format!(
                "{granted}, and every other member that may lead is promoted only after its spec.hooks.beforePromote has \
                 fenced this one off"
            );
            Condition::new(which, true, "FencingHook", message)
        }
        StandbyReplica::Unable { why } => {
            let message = format!(
                "{granted}, and a second replica of the daemon is ready, but it could not stop the payload now ({why}), and \
                 should this one die or hang, {alone}. {remedy}"
            );
            Condition::new(which, false, "StandbyCannotStop", message)
        }
        StandbyReplica::Missing { here: Some(here) } => {
            let message = format!(
                "{granted}, but should the only replica of the daemon here, on node {here}, die or hang, {alone}: run a \
                 second one on another node: kubectl --namespace kube-vip-multi-cluster-system scale deployment \
                 kube-vip-multi-cluster-controller-manager --replicas=2. {remedy}"
            );
            Condition::new(which, false, "OneReplica", message)
        }
        StandbyReplica::Beside { here: Some(here) } => {
            let message = format!(
                "{granted}, and should this replica die or hang, the other one goes on or stops the payload in time. But as \
                 far as is known both are on node {here}, and should that die or hang, {alone}: let one of the two run on \
                 another node, and give each its node's name in NODE_NAME, as deploy/manager.yaml does. {remedy}"
            );
            Condition::new(which, false, "OneNode", message)
        }
        StandbyReplica::Beside { here: None } => {
            let message = format!(
                "{granted}, and a second replica of the daemon is ready, but whether on another node is not known, and \
                 should both run on one that dies or hangs, {alone}: give each its node's name in NODE_NAME, as \
                 deploy/manager.yaml does. {remedy}"
            );
            Condition::new(which, false, "NodeUnknown", message)
        }
        StandbyReplica::Missing { here: None } => {
            let message = format!(
                "{granted}, but whether a second replica of the daemon is ready is not known, and should this one die or \
                 hang without one, {alone}: give the daemon its node's name in NODE_NAME, as deploy/manager.yaml does. \
                 {remedy}"
            );
            Condition::new(which, false, "NodeUnknown", message)
        }
    }
}

/// Whether other members may lead, and each of them fences this one off before it is promoted.
fn is_fenced_off(snapshot: &Snapshot) -> bool {
    others_that_may_lead(snapshot).next().is_some() && unfenced(snapshot).is_empty()
}

/// What helps without a second replica of the daemon, and who stands in its way.
fn remedy(snapshot: &Snapshot) -> String {
    let remedy = "Or fence the old leader off before another one is promoted (spec.hooks.beforePromote of each other member)";
    let unfenced = unfenced(snapshot);
    match unfenced.len() < others_that_may_lead(snapshot).count() {
        true => format!("{remedy}: {} would be promoted without", names(&unfenced)),
        false => remedy.to_owned(),
    }
}

/// The others that may be promoted without fencing this member off first, while its payload may still run.
fn unfenced(snapshot: &Snapshot) -> Vec<&MemberName> {
    others_without(snapshot, |member| member.fences)
}

/// The others that may lead and of which this is not known to be true.
fn others_without(snapshot: &Snapshot, is_so: impl Fn(&MemberSnapshot) -> bool) -> Vec<&MemberName> {
    let others = others_that_may_lead(snapshot);
    others.filter(|(_, member)| !member.is_some_and(&is_so)).map(|(name, _)| name).collect()
}

/// The other members that may lead, beside this one or after it, and what is known of each. One that is not alive may
/// come back with other settings, and nothing is known of a voter that was not heard yet: both may lead. A witness
/// never does.
fn others_that_may_lead(snapshot: &Snapshot) -> impl Iterator<Item = (&MemberName, Option<&MemberSnapshot>)> {
    let is_listed = |name: &MemberName| snapshot.members.iter().any(|member| member.name == *name);
    let may_lead = |member: &&MemberSnapshot| match (member.state, member.role) {
        (State::Left, _) | (_, Some(Role::Witness)) => false,
        (State::Alive, Some(role)) => member.candidate || role == Role::Leader,
        _ => true,
    };
    let members = snapshot.members.iter().filter(may_lead).map(|member| (&member.name, Some(member)));
    let unheard = snapshot.config.voters.iter().filter(move |voter| !is_listed(voter));
    let all = members.chain(unheard.map(|voter| (voter, None)));
    all.filter(|(name, _)| **name != snapshot.member)
}

/// Only if it is asked for.
pub(crate) fn fenced(fence: &Fence) -> Option<Condition> {
    let which = ConditionType::Fenced;
    match fence {
        Fence::Off => None,
        Fence::Pending => Some(Condition::new(
            which,
            false,
            "NotYet",
            "the admission policy is being written to the API server",
        )),
        Fence::Up { tells_processes: true } => {
            let message = "the API server refuses writes to the payload by another process of this member than the one that \
                           serves it, and of an older term";
            Some(Condition::new(which, true, "AdmissionPolicy", message))
        }
        Fence::Up { tells_processes: false } => {
            let message = "the API server refuses writes to the payload of an older term. It cannot tell processes of this \
                           member apart, as this daemon's token is of no pod";
            Some(Condition::new(which, true, "TermOnly", message))
        }
        Fence::Missing { reason, message } => Some(Condition::new(which, false, reason, message.clone())),
    }
}

/// Whether the fleet goes by what this object asks for.
pub(crate) fn config_in_force(view: &View<'_>) -> Condition {
    let which = ConditionType::ConfigInForce;
    let Some(snapshot) = view.snapshot else {
        return Condition::unknown(which, "NotStarted", "this member does not take part in its fleet yet");
    };
    if let Some(conflict) = &snapshot.config_conflict {
        return Condition::new(which, false, "Differs", conflict.clone());
    }
    if let Some(because) = snapshot.voters_refused.as_ref().map(reasons::voters) {
        let message = format!(
            "spec.election of this object, which leads, is not in force yet: {because}. Until that changes: {}",
            happenings::election_mode(&snapshot.config)
        );
        return Condition::new(which, false, "VotersRefused", message);
    }
    let equal = "the fleet uses this object's election settings";
    // This looks at the voters that the object asks for. Those in force change one at a time, so they are even in
    // number at every second step, which is no mistake.
    let even = view.settings.and_then(Settings::warns_of_even_voters);
    let warning = even.as_ref().map(|even| format!(". But {even}")).unwrap_or_default();
    match snapshot.config_missing.as_slice() {
        [] if even.is_some() => Condition::new(which, true, "EvenVoters", format!("{equal}{warning}")),
        [] => Condition::new(which, true, "Equal", equal),
        missing => {
            let missing = names(missing);
            let message = format!("{equal}; not stored yet by {missing}{warning}");
            Condition::new(which, true, "NotStoredByAll", message)
        }
    }
}

#[cfg(test)]
#[path = "protection_tests.rs"]
mod tests;
