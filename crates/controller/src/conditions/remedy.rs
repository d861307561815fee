//! The command that ends a state in which the payload may run nowhere and waiting may not help.

use flagship_k8s_api::{ConditionType, HookPoint};
use flagship_node::{Snapshot, State, Waiting};
use flagship_payload::Inventory;
use flagship_types::Role;
use serde_json::json;

use crate::api::commands::{Advice, word};
use crate::api::status_writer::Condition;
use crate::conditions::obstacle::refused_as_full;
use crate::conditions::view::View;
use crate::payload::progress::Activity;

/// Appends the remedy to the conditions that describe such a state.
pub(crate) fn append(view: &View<'_>, mut condition: Condition) -> Condition {
    use ConditionType::{Ready, Reconciling, Stalled};
    let Some(snapshot) = view.snapshot.filter(|_| matches!(condition.which, Ready | Reconciling | Stalled))
    else {
        return condition;
    };
    let advice = match condition.reason.as_str() {
        "Joining" | "Electing" | "NoLeader" | "GateClosed" | "FailedAsLeader" => {
            match view.settings.and_then(|settings| refused_as_full(view, settings)) {
                Some(refused) => {
                    condition.message.push_str(&refused);
                    None
                }
                None => {
                    let advice = election(view, snapshot);
                    // These two messages do not say what the advice is for.
                    if advice.is_some()
                        && matches!(condition.reason.as_str(), "GateClosed" | "FailedAsLeader")
                    {
                        condition.message.push_str(&format!(". Also, {}", view.waiting()));
                    }
                    advice
                }
            }
        }
        "Suspended" if snapshot.leader.is_none() || (view.leads() && view.progress.inventory.is_empty()) => {
            Some(Advice::new(
                "To run the payload in this cluster",
                view.commands.patch(&json!({"suspend": false})),
            ))
        }
        "HookBlocks" => {
            let ignore = json!({"hooks": {HookPoint::BeforePromote.as_str(): {"failurePolicy": "Ignore"}}});
            Some(Advice::new(
                "If you have done the hook's work manually, ignore its failure",
                view.commands.patch(&ignore),
            ))
        }
        "PodsUnconfirmed" => {
            if let Activity::Deleting(Some(pod)) = &view.progress.activity {
                condition.message.push_str(&format!(". Waiting for {pod}"));
            }
            None
        }
        "PayloadFailed" if snapshot.role == Role::Stopping => Some(failed_stop(view)),
        _ => None,
    };
    condition.advising(advice)
}

fn election(view: &View<'_>, snapshot: &Snapshot) -> Option<Advice> {
    let patch = |spec| view.commands.patch(&spec);
    match snapshot.waiting_for.as_ref()? {
        Waiting::VoterRecords(_) => Some(Advice::new(
            "If the members that it waits for are permanently lost, let it vote without them",
            format!("flagship fleet admit {} --reason 'voters lost'", view.member),
        )),
        Waiting::Majority { .. } | Waiting::Unfenced(_) => force_lead(snapshot),
        Waiting::NobodyLeads => Some(Advice::new(
            "If its spec.candidate is false, set it to true",
            patch(json!({"candidate": true})),
        )),
        Waiting::FoundingByOthers => Some(Advice::new(
            "If no member sets spec.ready, set it on only one member",
            patch(json!({"ready": true})),
        )),
        _ => None,
    }
}

/// Only while members are Down: otherwise the election ends by itself.
fn force_lead(snapshot: &Snapshot) -> Option<Advice> {
    let absent = snapshot.members.iter().filter(|member| matches!(member.state, State::Down | State::Away));
    absent.clone().find(|member| member.state == State::Down)?;
    let absent = absent.map(|member| member.name.as_str()).collect::<Vec<_>>().join(",");
    Some(Advice::new(
        format!(
            "As a last resort, force this member to lead, but only after permanently stopping {absent} \
            and any payload running there"
        ),
        format!(
            "flagship fleet force-lead --to {} --above-term {} --i-have-stopped {absent} --reason 'members lost'",
            snapshot.member, snapshot.term
        ),
    ))
}

/// Suggests only the delete that the daemon itself sent: another object may be held back to protect its data.
fn failed_stop(view: &View<'_>) -> Advice {
    let error = view.progress.error.as_deref().unwrap_or_default();
    let error = error.strip_prefix("cannot ").unwrap_or(error);
    let ids = Inventory::from_status(&view.progress.inventory).ids();
    match ids.iter().find(|id| !id.namespace.is_empty() && error.starts_with(&format!("delete {id}: "))) {
        Some(id) => Advice::new(
            "To delete the object with your own permissions",
            format!(
                "kubectl delete {} {} --namespace {}",
                word(format!("{}.{}", id.kind.to_lowercase(), id.group).trim_end_matches('.')),
                word(&id.name),
                word(&id.namespace)
            ),
        ),
        None if error.contains("RBAC") => {
            Advice::new("To see how to grant the missing RBAC permissions", view.commands.check())
        }
        None => Advice::new("If this persists, look for the cause", view.commands.check()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conditions::status::tests::{Scene, running};
    use crate::fixtures::{peer, snapshot};
    use crate::payload::progress::Progress;

    fn leaderless(role: Role, waiting: Waiting, york: State) -> Scene {
        let mut snapshot = Snapshot { role, leader: None, waiting_for: Some(waiting), ..snapshot() };
        snapshot.members.push(peer("york", york));
        Scene::new(snapshot, Progress::default())
    }

    #[test]
    fn states_without_a_payload_print_the_command_that_ends_them() {
        let york = || "york".parse().unwrap();
        let majority = || Waiting::Majority { needed: 2, voters: 3, missing: vec![york()] };
        let force = ": flagship fleet force-lead --to newyork --above-term 7 --i-have-stopped york --reason";
        let mut suspended = leaderless(Role::Standby, Waiting::NobodyLeads, State::Down);
        suspended.settings.suspend = true;
        let mut hooked = Scene::new(snapshot(), Progress::default());
        hooked.progress.hooks.insert(HookPoint::BeforePromote, "refused".into());
        let mut refused = Scene::new(Snapshot { role: Role::Stopping, ..snapshot() }, running());
        refused.progress.error = Some("cannot delete Deployment default/web: denied (403)".into());
        for (scene, command) in [
            (leaderless(Role::Candidate, majority(), State::Down), force),
            (leaderless(Role::Standby, Waiting::Unfenced(york()), State::Down), force),
            (
                leaderless(Role::Joining, Waiting::VoterRecords(vec![york()]), State::Down),
                "fleet admit newyork",
            ),
            (leaderless(Role::Standby, Waiting::NobodyLeads, State::Down), r#"{"candidate":true}"#),
            (leaderless(Role::Standby, Waiting::FoundingByOthers, State::Alive), r#"{"ready":true}"#),
            (suspended, r#"{"suspend":false}"#),
            (hooked, r#"{"beforePromote":{"failurePolicy":"Ignore"}}"#),
            (refused, ": kubectl delete deployment.apps web --namespace default"),
        ] {
            let (.., message) = scene.says(ConditionType::Ready);
            assert_eq!(message.matches(command).count(), 1, "{message}");
            let remedies = scene.picture().status.remedies;
            assert_eq!(
                remedies.iter().filter(|one| message.ends_with(&one.suffix())).count(),
                1,
                "{remedies:?}"
            );
        }
        let (.., message) = leaderless(Role::Candidate, majority(), State::Alive).says(ConditionType::Ready);
        assert!(!message.contains("force-lead"), "{message}");
    }
}
