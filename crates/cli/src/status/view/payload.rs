//! Whether the payload runs exactly once: the first thing that anybody wants to know.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, conditions};

use super::{FleetView, MemberView};
use crate::guard;
use crate::liveness::left_behind;
use crate::workloads::Workloads;

/// A sentence, if it does not. `statuses` are those of the members found; `all_answered`: no cluster was unreachable.
pub(super) fn alarm(
    fleet: &FleetView,
    statuses: &[(&str, &MultiClusterStatus)],
    all_answered: bool,
) -> Option<String> {
    let leads = |name: &str| fleet.leaders.iter().any(|leader| leader.member == name);
    let may_lead = |name: &str| fleet.members.iter().any(|one| one.member == name && one.may_lead);
    let seen = |name: &str| fleet.members.iter().find(|one| one.member == name).map(|one| &one.workloads);
    let is_up = |name: &str| seen(name).is_some_and(|seen| !seen.up.is_empty());
    let has_it = |(name, status): &&(&str, &MultiClusterStatus)| {
        left_behind(status) > 0
            || is_up(name)
            || (status.leading && may_lead(name))
            || (status.leading && leads(name) && !is_unapplied(status))
    };
    let holders = statuses.iter().filter(has_it).map(|(name, _)| *name);
    let leader = statuses.iter().find(|(name, status)| status.leading && leads(name));
    let is_guarded = leader.is_some_and(|(_, status)| guard::protects(status));
    // A leader that was lost with its API server may have left its payload running.
    let lost = fleet
        .members
        .iter()
        .filter(|one| one.is_unasked() && one.may_lead && !is_guarded)
        .map(|one| one.member.as_str());
    let followed = fleet.followed.as_deref().filter(|name| !may_lead(name));
    let places: Vec<&str> = holders.chain(lost).chain(followed).collect();
    Some(match (places.as_slice(), leader) {
        ([], Some((name, _))) => {
            format!("THE PAYLOAD IS NOT RUNNING: the leader, {name}, has not applied it")
        }
        ([], None) if all_answered && !fleet.members.iter().any(MemberView::is_unasked) => {
            "THE PAYLOAD IS NOT RUNNING: the fleet has no leader".into()
        }
        ([], None) => {
            "THE PAYLOAD IS NOT RUNNING in any reachable cluster: none of them is the leader".into()
        }
        ([place], Some((name, status))) if place == name => not_serving(name, status, seen(name)?)?,
        ([place], Some((name, _))) => {
            format!(
                "THE PAYLOAD IS NOT ON THE LEADER: it is in {place}, and the leader, {name}, has not applied it"
            )
        }
        ([place], None) if seen(place).is_some_and(Workloads::all_down) => {
            format!("THE PAYLOAD IS DOWN: the fleet has no leader, and no pod is ready in {place}")
        }
        ([lost], None) if may_lead(lost) && !statuses.iter().any(|(name, _)| name == lost) => {
            format!(
                "THE PAYLOAD MAY NOT BE RUNNING: the last leader, {lost}, is Down, and no member has taken over"
            )
        }
        ([_], _) => return None,
        (several, _) if several.iter().filter(|name| leads(name) || is_up(name)).count() > 1 => {
            let strays = several.iter().filter(|name| !leads(name));
            let strays = strays.filter_map(|name| {
                Some(format!("; {name} is not the leader but runs {}", seen(name)?.up.first()?))
            });
            format!(
                "THE PAYLOAD IS RUNNING TWICE: in {}{}",
                several.join(" and "),
                strays.collect::<String>()
            )
        }
        (several, _) => format!("THE PAYLOAD MAY BE RUNNING TWICE: in {}", several.join(" and ")),
    })
}

/// A sentence, if the leader has the only copy and that does not serve.
fn not_serving(name: &str, status: &MultiClusterStatus, seen: &Workloads) -> Option<String> {
    let serving = conditions::get(&status.conditions, ConditionType::Serving);
    let (alarm, cause) = match serving.map(|serving| (serving.status.as_str(), &serving.message)) {
        Some(("False", why)) if seen.all_down() => ("IS DOWN", why.clone()),
        Some(("False", why)) if seen.up.is_empty() => ("IS NOT SERVING", why.clone()),
        Some(("False", why)) => ("IS PARTLY DOWN", why.clone()),
        _ if seen.all_down() => ("IS DOWN", format!("{} has no ready pod", seen.down.first()?)),
        Some(("True", _)) => return None,
        Some((_, why)) => ("MAY BE DOWN", why.clone()),
        // An older daemon reports only Ready.
        None => {
            return does_not_start(status)
                .then(|| format!("THE PAYLOAD IS NOT READY: the leader, {name}, is still waiting for it"));
        }
    };
    Some(format!("THE PAYLOAD {alarm} on the leader, {name}: {cause}"))
}

fn is_unapplied(status: &MultiClusterStatus) -> bool {
    conditions::get(&status.conditions, ConditionType::PayloadApplied)
        .is_some_and(|applied| applied.status == "False")
}

/// It has not been ready under this lead, or not for too long. A rolling update is neither.
fn does_not_start(status: &MultiClusterStatus) -> bool {
    let of_this_lead = status.history.iter().rev().filter(|entry| Some(entry.term) == status.held_term);
    let phases: Vec<_> = of_this_lead.filter_map(|entry| entry.phases).collect();
    let never_ready = !phases.is_empty() && phases.iter().all(|phases| phases.payload_ready_ms.is_none());
    conditions::get(&status.conditions, ConditionType::Ready).is_some_and(|ready| {
        ready.reason == "NotReadyInTime" || (ready.reason == "Progressing" && never_ready)
    })
}
