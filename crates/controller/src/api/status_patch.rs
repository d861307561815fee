//! What differs between two statuses: as a merge patch, as the names of fields, and for whom.

use std::collections::BTreeSet;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, InventoryEntry, ObjectState, conditions};
use flagship_node::State;
use flagship_types::Role;
use serde_json::{Map, Value};

use crate::api::reasons::CANNOT_STOP;

/// Whether it differs only in what a lost link or a starting payload changes again and again. A program may wait for anything
/// else: the other replica answers load balancers from the status and takes over with it, and commands read their result there.
pub(crate) fn is_only_for_people(old: &MultiClusterStatus, mut new: MultiClusterStatus) -> bool {
    let acted_on = |status: &MultiClusterStatus| {
        let reason = |which| conditions::get(&status.conditions, which).map(|one| one.reason.clone());
        (
            status.role.as_deref() == Some(Role::Leader.as_str()),
            reason(ConditionType::Stalled),
            reason(ConditionType::SplitBrainProtected).is_some_and(|reason| reason == CANNOT_STOP),
            reason(ConditionType::Followed).is_some(),
            status.confirms_drain(),
            status.serving.as_ref().and_then(|serving| serving.failed_in.clone()),
            status.serving.as_ref().is_some_and(|serving| serving.move_at.is_some()),
            // The next process would take a workload that is not listed for one that has never served.
            status.serving.as_ref().map_or(0, |serving| serving.workloads.len()),
            // The next process dials these, and a vanished object's payload is stopped only if another member could start it.
            status.members.iter().filter(|member| member.state != State::Left.as_str()).count(),
        )
    };
    if acted_on(old) != acted_on(&new) || !old.inventory.iter().map(id).eq(new.inventory.iter().map(id)) {
        return false;
    }
    // Uids are stored before any delete, and the next process reads how the objects are, unless they count as deleted.
    let is_deleting = |entry: &InventoryEntry| entry.state == ObjectState::Deleting;
    if old.inventory.iter().zip(&new.inventory).any(|(old, new)| is_deleting(old) && !is_deleting(new)) {
        return false;
    }
    new.inventory.clone_from(&old.inventory);
    new.serving.clone_from(&old.serving);
    if let (Some(new), Some(old)) = (&mut new.guard, &old.guard) {
        (new.pods, new.guarded_pods) = (old.pods, old.guarded_pods);
    }
    if new.leader.is_none() {
        (new.leader, new.leader_address) = (old.leader.clone(), old.leader_address.clone());
    }
    new.ready = old.ready;
    new.role.clone_from(&old.role);
    new.members.clone_from(&old.members);
    new.member_counts.clone_from(&old.member_counts);
    new.worst_case_failover_seconds.clone_from(&old.worst_case_failover_seconds);
    new.history.clone_from(&old.history);
    new.conditions.clone_from(&old.conditions);
    new.warnings.clone_from(&old.warnings);
    new.remedies.clone_from(&old.remedies);
    new.same_but_times(old)
}

fn id(entry: &InventoryEntry) -> [&str; 4] {
    [&entry.group, &entry.kind, &entry.namespace, &entry.name]
}

/// The fields that differ, as a merge patch: a field that is gone is null.
pub(crate) fn difference(old: &MultiClusterStatus, new: &MultiClusterStatus) -> Value {
    let fields = |status| match serde_json::to_value(status) {
        Ok(Value::Object(fields)) => fields,
        // A status is a struct of strings, numbers and lists: it always serialises to an object.
        Ok(_) | Err(_) => Map::new(),
    };
    let (old, new) = (fields(old), fields(new));
    let mut patch = Map::new();
    for key in old.keys().filter(|key| !new.contains_key(*key)) {
        patch.insert(key.clone(), Value::Null);
    }
    for (key, value) in new {
        if old.get(&key) != Some(&value) {
            let value = whole(old.get(&key), value);
            patch.insert(key, value);
        }
    }
    Value::Object(patch)
}

/// A merge patch merges objects: keys that an object lost have to be named.
fn whole(old: Option<&Value>, mut new: Value) -> Value {
    if let (Some(Value::Object(old)), Value::Object(new)) = (old, &mut new) {
        for (key, before) in old {
            let field = new.entry(key.clone()).or_insert(Value::Null);
            *field = whole(Some(before), field.take());
        }
    }
    new
}

/// The fields of `wanted` that are missing or different in `found`, as paths from the status.
pub(crate) fn missing(wanted: &MultiClusterStatus, found: &MultiClusterStatus) -> Vec<String> {
    let value = |status| serde_json::to_value(status).unwrap_or_default();
    let mut paths = Vec::new();
    compare("status", &value(wanted), &value(found), &mut paths);
    paths
}

/// The field of the status that a path leads to.
pub(crate) fn field(path: &str) -> &str {
    path.split('.').nth(1).unwrap_or(path)
}

/// The same for several.
pub(crate) fn fields(paths: &[String]) -> BTreeSet<String> {
    paths.iter().map(|path| field(path).to_owned()).collect()
}

fn compare(path: &str, wanted: &Value, found: &Value, paths: &mut Vec<String>) {
    match (wanted, found) {
        (Value::Object(wanted), Value::Object(found)) => {
            for (key, value) in wanted {
                compare(&format!("{path}.{key}"), value, found.get(key).unwrap_or(&Value::Null), paths);
            }
        }
        (wanted, found) if wanted != found => paths.push(path.to_owned()),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flagship_k8s_api::VoteStatus;
    use serde_json::json;

    #[test]
    fn what_the_next_process_cannot_read_from_the_cluster_is_not_paced() {
        let status = |state: &str, workloads: Value| -> MultiClusterStatus {
            let entry = json!({"group": "", "version": "v1", "kind": "Pod", "namespace": "a", "name": "b", "state": state});
            serde_json::from_value(json!({"inventory": [entry], "serving": {"workloads": workloads}}))
                .unwrap()
        };
        let web = |state| json!([{"object": "Pod a/b", "state": state}]);
        assert!(is_only_for_people(&status("Applied", web("New")), status("Ready", web("Proven"))));
        assert!(!is_only_for_people(&status("Applied", json!([])), status("Applied", web("Proven"))));
        assert!(!is_only_for_people(&status("Deleting", web("New")), status("Applied", web("New"))));
    }

    #[test]
    fn a_member_that_joins_or_leaves_is_not_paced_and_one_that_is_down_is() {
        let with = |state: State| -> MultiClusterStatus {
            serde_json::from_value(json!({"members": [{"name": "b", "state": state.as_str()}]})).unwrap()
        };
        assert!(is_only_for_people(&with(State::Alive), with(State::Down)));
        assert!(!is_only_for_people(&MultiClusterStatus::default(), with(State::Alive)));
        assert!(!is_only_for_people(&with(State::Alive), with(State::Left)));
    }

    #[test]
    fn a_field_that_was_dropped_is_named_with_its_path() {
        let vote = |stop_grace: Option<&str>| MultiClusterStatus {
            vote: Some(VoteStatus { term: 3, stop_grace: stop_grace.map(Into::into), ..Default::default() }),
            ..Default::default()
        };
        assert_eq!(missing(&vote(Some("10s")), &vote(None)), ["status.vote.stopGrace"]);
        assert_eq!(missing(&vote(Some("10s")), &MultiClusterStatus::default()), ["status.vote"]);
        assert!(missing(&vote(None), &vote(Some("10s"))).is_empty(), "what nobody wanted is no loss");
    }
}
