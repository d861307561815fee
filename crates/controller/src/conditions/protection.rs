//! What the status claims about two payloads at once: whether it can happen, what the API server checks against it, and
//! whether the settings that decide it are in force.

use flagship_k8s_api::ConditionType;
use flagship_k8s_api::internal::Settings;
use flagship_node::{MemberSnapshot, Snapshot, State};
use flagship_types::{MemberName, Mode, Role, format_duration};

use crate::api::lists::names;
use crate::api::request::Reachability;
use crate::api::status_writer::Condition;
use crate::api::{happenings, reasons};
use crate::conditions::guard;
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
        let message = format!(
            "split brain: {others} is also a leader; one of the two now steps down and stops its payload"
        );
        return Condition::new(which, false, "SplitBrain", message);
    }
    let Some(snapshot) = view.snapshot else {
        return Condition::new(which, false, "NotStarted", "this member has not joined its fleet yet");
    };
    if snapshot.config.mode == Mode::Availability {
        let message = "the fleet is in Availability mode: during a network partition each side elects a \
            leader, and the payload runs on both sides until they reconnect. To prevent that, set \
            spec.election.mode to Quorum, list an odd number of spec.election.voters (one can be a \
            witness), and run two replicas of the daemon";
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
            "these members have not confirmed the switch to Quorum mode: {}. Until they do, they could \
             become leader without a majority and run a second copy of the payload",
            names(&unbound)
        );
        return Condition::new(which, false, "NotStoredByAll", message);
    }
    if let Some(condition) = guard::protection(view, snapshot).or_else(|| cannot_stop(view, snapshot)) {
        return condition;
    }
    let mut condition = beside_a_lost_replica(snapshot, view);
    if let Some(report) = view.progress.guard.as_ref().filter(|_| view.leads()) {
        condition.message =
            format!("{}. {}: see the Guarded condition", condition.message, guard::count(&report.status));
    }
    if !view.progress.stop_backlog.is_zero() {
        condition.message = format!(
            "{}. This cluster's payloads are too many or too large to stop within \
             spec.election.stopGrace, so the next leader waits {} longer before it starts",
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
            && !member.guarded
            && matches!(member.role, Some(Role::Leader | Role::Stopping))
    };
    let lost = snapshot.members.iter().find(led)?.name.as_str();
    let message = format!(
        "{lost} is Down and was the leader at last contact, so its payload may still be running. The \
         payload has been stopped only if a daemon replica there is running and can reach its API server. \
         Check that cluster or power it off. If {lost} will not come back: flagship fleet forget {lost} \
         --reason 'gone for good'"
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
            && !member.guarded
            && !matches!(member.state, State::Down | State::Left)
    })?;
    let message = format!(
        "{} is the leader, but {} is still stopping its payload: check the pods and the API server there",
        leader.name, former.name
    );
    Some(Condition::new(ConditionType::SplitBrainProtected, false, "StopOverdue", message))
}

/// In mode Quorum: why the payload that runs could not be stopped if its leader lost the lease now.
fn cannot_stop(view: &View<'_>, snapshot: &Snapshot) -> Option<Condition> {
    let not = |reason: &str, message: String| {
        Some(Condition::new(ConditionType::SplitBrainProtected, false, reason, message))
    };
    let until = "While this lasts, another member takes over only if its spec.hooks.beforePromote hook \
        fences the leader, or if an administrator forces it to lead";
    match &view.reach {
        Reachability::Up => {}
        Reachability::Down { since, error } => {
            let since = clock(*since);
            let message = format!("cannot stop the payload: API server unreachable since {since}: {error}");
            return not("ApiUnreachable", message);
        }
        Reachability::ReadOnly { since, error } => return not("ApiReadOnly", read_only(*since, error)),
    }
    match &view.progress.stops {
        Stops::Refused(error) => {
            return not(
                reasons::CANNOT_STOP,
                format!(
                    "this member would be unable to stop its payload if it lost leadership: {error}. \
                    {until}"
                ),
            );
        }
        Stops::Untried(None) => {
            let message = "checking with a dry run whether this member could stop its payload".to_owned();
            return not("StopUntried", message);
        }
        Stops::Untried(Some(why)) => {
            let message = format!("cannot check whether this member could stop its payload: {why}");
            return not("StopUntried", message);
        }
        Stops::Accepted | Stops::NotAsked => {}
    }
    let leads = |member: &&MemberSnapshot| {
        member.name != snapshot.member
            && member.state == State::Alive
            && matches!(member.role, Some(Role::Leader | Role::Stopping))
    };
    let leader =
        snapshot.members.iter().filter(leads).find(|leader| !leader.health.api && !leader.guarded)?;
    let message =
        format!("the leader {} reports that it would be unable to stop its payload. {until}", leader.name);
    not("LeaderCannotStop", message)
}

/// In mode Quorum, stored by all: whether a payload runs on here when this replica dies or hangs.
fn beside_a_lost_replica(snapshot: &Snapshot, view: &View<'_>) -> Condition {
    let which = ConditionType::SplitBrainProtected;
    let granted = "the leader is elected by a majority of the voters";
    let alone = "the payload would keep running here while another cluster takes over";
    let remedy = remedy(snapshot);
    match view.standby_replica {
        StandbyReplica::On { .. } if view.beside_only_api.is_some() && !is_fenced_off(snapshot) => {
            let here = view.beside_only_api.map(String::as_str).unwrap_or_default();
            let message = format!(
                "{granted}, and a second daemon replica is ready on another node. But the active replica \
                 shares node {here} with the only API server, so if that node fails, {alone}. Run the \
                 daemon on other nodes, or add API servers. {remedy}"
            );
            Condition::new(which, false, "ApiServerOnThisNode", message)
        }
        StandbyReplica::On { node } => {
            let message = format!(
                "{granted}, and if the active daemon replica crashes or hangs, the replica on node \
                 {node} takes over or stops the payload in time. This does not cover losing both \
                 replicas or all API servers of this cluster"
            );
            Condition::new(which, true, "SecondReplica", message)
        }
        _ if is_fenced_off(snapshot) => {
            let message = format!(
                "{granted}, and every other eligible member starts the payload only after its \
                 spec.hooks.beforePromote hook has fenced this cluster"
            );
            Condition::new(which, true, "FencingHook", message)
        }
        StandbyReplica::Unable { why } => {
            let message = format!(
                "the second daemon replica would be unable to stop the payload ({why}). If the active \
                 replica crashes or hangs, {alone}. Fix that cause. {remedy}"
            );
            Condition::new(which, false, "StandbyCannotStop", message)
        }
        StandbyReplica::Missing { here: Some(here) } => {
            let message = format!(
                "{granted}, but the daemon has only one replica, on node {here}. If it crashes or hangs, \
                 {alone}. Run a second replica on another node: kubectl --namespace \
                 kube-vip-multi-cluster-system scale deployment \
                 kube-vip-multi-cluster-controller-manager --replicas=2. {remedy}"
            );
            Condition::new(which, false, "OneReplica", message)
        }
        StandbyReplica::Beside { here: Some(here) } => {
            let message = format!(
                "{granted}, and a second daemon replica is ready, but both replicas appear to be on node \
                 {here}. If that node fails or hangs, {alone}. Move one replica to another node. Each \
                 replica reads its node from NODE_NAME, so set that on both as deploy/manager.yaml does. \
                 {remedy}"
            );
            Condition::new(which, false, "OneNode", message)
        }
        StandbyReplica::Beside { here: None } => {
            let message = format!(
                "{granted}, and a second daemon replica is ready, but NODE_NAME is not set, so the daemon \
                 cannot tell whether the replicas run on different nodes. If both share a node that fails \
                 or hangs, {alone}. Set NODE_NAME on both replicas as deploy/manager.yaml does. {remedy}"
            );
            Condition::new(which, false, "NodeUnknown", message)
        }
        StandbyReplica::Missing { here: None } => {
            let message = format!(
                "{granted}, but no second daemon replica has been seen. If this one crashes or hangs, \
                 {alone}. Run a second replica on another node. NODE_NAME is not set either, and the \
                 daemon needs it to tell that the nodes differ: set it as deploy/manager.yaml does. \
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
    let remedy = "Alternatively, give every other member a spec.hooks.beforePromote hook that fences the \
        previous leader";
    let unfenced = unfenced(snapshot);
    match unfenced.len() < others_that_may_lead(snapshot).count() {
        true => format!("{remedy}; that hook is missing on {}", names(&unfenced)),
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
        Fence::Pending => {
            Some(Condition::new(which, false, "NotYet", "creating the ValidatingAdmissionPolicy for fencing"))
        }
        Fence::Up { tells_processes: true } => {
            let message = "fencing is active: the API server rejects payload writes from a former leader \
                (an older election term), and from any daemon replica other than this member's active one";
            Some(Condition::new(which, true, "AdmissionPolicy", message))
        }
        Fence::Up { tells_processes: false } => {
            let message = "fencing is active: the API server rejects payload writes from a former leader \
                (an older election term). It cannot tell this member's daemon replicas apart, because the \
                daemon's token is not bound to a pod";
            Some(Condition::new(which, true, "TermOnly", message))
        }
        Fence::Missing { reason, message } => Some(Condition::new(which, false, reason, message.clone())),
    }
}

/// Whether the fleet goes by what this object asks for.
pub(crate) fn config_in_force(view: &View<'_>) -> Condition {
    let which = ConditionType::ConfigInForce;
    let Some(snapshot) = view.snapshot else {
        return Condition::unknown(which, "NotStarted", "this member has not joined its fleet yet");
    };
    if let Some(conflict) = &snapshot.config_conflict {
        return Condition::new(which, false, "Differs", conflict.clone());
    }
    if let Some(because) = snapshot.voters_refused.as_ref().map(reasons::voters) {
        let message = format!(
            "the leader's spec.election is not in effect yet: {because}. The fleet still uses {}",
            happenings::election_mode(&snapshot.config)
        );
        return Condition::new(which, false, "VotersRefused", message);
    }
    let equal = "the fleet uses this MultiCluster's election settings";
    // This looks at the voters that the object asks for. Those in force change one at a time, so they are even in
    // number at every second step, which is no mistake.
    let even = view.settings.and_then(Settings::warns_of_even_voters);
    let warning = even.as_ref().map(|even| format!(". However, {even}")).unwrap_or_default();
    match snapshot.config_missing.as_slice() {
        [] if even.is_some() => Condition::new(which, true, "EvenVoters", format!("{equal}{warning}")),
        [] => Condition::new(which, true, "Equal", equal),
        missing => {
            let missing = names(missing);
            let message = format!("{equal}, but they are not yet saved by {missing}{warning}");
            Condition::new(which, true, "NotStoredByAll", message)
        }
    }
}

#[cfg(test)]
#[path = "protection_tests.rs"]
mod tests;
