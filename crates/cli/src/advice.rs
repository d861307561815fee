//! The warnings and remedies in a daemon's status.

use flagship_k8s_api::WarningStatus;
use flagship_k8s_api::internal::MultiClusterStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::hints::for_cluster;

/// How `flagship check` reads in a status after [`aim_at_cluster`].
const CHECK: &str = "flagship check";
/// The reason whose message advises to rewind or rebuild a copy of the database.
pub(crate) const DIVERGED: &str = "Diverged";

/// Makes the `kubectl` commands in a status address its cluster, and quotes those that the daemon only repeats.
pub(crate) fn aim_at_cluster(status: &mut MultiClusterStatus, kubectl: &str) {
    let declared: Vec<String> = status.remedies.iter().map(|remedy| remedy.command.clone()).collect();
    let database = status.database.iter_mut().flat_map(|database| {
        let database = &mut **database;
        let stopped = database.commits_stopped.iter_mut().map(|stopped| &mut stopped.message);
        stopped.chain(&mut database.warnings)
    });
    let texts = (status.conditions.iter_mut().map(|condition| &mut condition.message))
        .chain(status.history.iter_mut().map(|entry| &mut entry.message))
        .chain(database)
        .chain(status.warnings.iter_mut().map(|warning| &mut warning.message))
        .chain(status.remedies.iter_mut().flat_map(|remedy| [&mut remedy.description, &mut remedy.command]));
    for text in texts {
        *text = for_cluster(text, kubectl, &declared);
    }
}

/// The problems that leave a member Ready.
pub(crate) fn warnings(status: &MultiClusterStatus) -> Vec<WarningStatus> {
    match status.warnings.is_empty() {
        true => older_daemons::warnings(status),
        false => status.warnings.clone(),
    }
}

/// Whether this status says that a copy of the database may be the only complete one. Only the leader knows that, so the
/// other member may still advise to discard it.
pub(crate) fn reports_copy_ahead(status: &MultiClusterStatus) -> bool {
    status.database.iter().flat_map(|database| &database.members).any(|copy| copy.may_be_ahead)
}

/// Whether a condition of this status advises to rewind or rebuild a copy. Ready repeats the warnings.
pub(crate) fn advises_repair(status: &MultiClusterStatus, condition: &Condition) -> bool {
    let repeats = |warning: &WarningStatus| warning.reason == DIVERGED && condition.type_ == "Ready";
    condition.reason == DIVERGED || status.warnings.iter().any(repeats)
}

/// The condition's message without the advice to run `flagship check`, for a reader who is doing just that.
pub(crate) fn without_check<'a>(status: &MultiClusterStatus, condition: &'a Condition) -> &'a str {
    let message = condition.message.as_str();
    if status.remedies.is_empty() {
        return older_daemons::without_check(message);
    }
    let mut checks = status.remedies.iter().filter(|remedy| remedy.command == CHECK);
    checks.find_map(|remedy| message.strip_suffix(&remedy.suffix())).unwrap_or(message)
}

/// Reads the same from prose. Older daemons write nothing else, and an older CRD drops the structured fields.
mod older_daemons {
    use flagship_k8s_api::internal::MultiClusterStatus;
    use flagship_k8s_api::{ConditionType, WarningStatus, conditions};

    pub(super) fn warnings(status: &MultiClusterStatus) -> Vec<WarningStatus> {
        let ready = conditions::get(&status.conditions, ConditionType::Ready);
        let warning = ready.filter(|ready| ready.status == "True").and_then(|ready| {
            let (_, text) = ready.message.split_once(WarningStatus::MARKER)?;
            Some(WarningStatus::new(&ready.reason, text))
        });
        Vec::from_iter(warning)
    }

    pub(super) fn without_check(message: &str) -> &str {
        let advised = message.strip_suffix(": flagship check").and_then(|rest| rest.rsplit_once(". "));
        advised.map_or(message, |(cause, _)| cause)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A status as the commands see it, with one condition Ready.
    fn status(ready: &str, message: &str, mut fields: Value) -> MultiClusterStatus {
        fields["conditions"] = json!([{
            "type": "Ready", "status": ready, "reason": "Why", "message": message,
            "lastTransitionTime": "2026-01-02T12:00:00Z"
        }]);
        let mut status = serde_json::from_value(fields).unwrap();
        aim_at_cluster(&mut status, "kubectl --context a");
        status
    }

    fn remedy(description: &str, command: &str) -> Value {
        json!({"remedies": [{"reason": "Why", "description": description, "command": command}]})
    }

    #[test]
    fn warnings_are_read_from_the_list_whatever_the_message_says() {
        let listed = json!({"warnings": [{"reason": "Preflight", "message": "it answers: helm delete x"}]});
        assert_eq!(
            warnings(&status("True", "any words", listed)),
            [WarningStatus::new("Preflight", r#"it answers: "helm" delete x"#)]
        );
        assert_eq!(warnings(&status("True", "any words", json!({}))), []);
    }

    #[test]
    fn warnings_of_an_older_daemon_are_read_from_its_message() {
        let message = "standing by for york. Worth a look: the nodes have no room";
        assert_eq!(
            warnings(&status("True", message, json!({}))),
            [WarningStatus::new("Why", "the nodes have no room")]
        );
        assert_eq!(warnings(&status("False", message, json!({}))), []);
    }

    #[test]
    fn the_advice_to_check_is_dropped_for_new_and_older_daemons() {
        let cause = |message, fields| {
            let status = status("False", message, fields);
            without_check(&status, &status.conditions[0]).to_owned()
        };
        let check = "flagship check -n shop";
        assert_eq!(cause("no link. One. Two: flagship check -n shop", remedy("One. Two", check)), "no link");
        assert_eq!(cause("no link. To find out why: flagship check -n shop", json!({})), "no link");
        let other = "paused. To go on: flagship resume";
        assert_eq!(cause(other, remedy("To go on", "flagship resume")), other);
    }

    #[test]
    fn a_command_counts_as_advice_if_the_daemon_declares_it() {
        let message = |command: &str, declared| {
            let fields = if declared { remedy("Run", command) } else { json!({}) };
            status("False", &format!("x. Run: {command}"), fields).conditions.remove(0).message
        };
        assert_eq!(message("kubectl delete job a", true), "x. Run: kubectl --context a delete job a");
        assert_eq!(message("kubectl delete job a", false), r#"x. Run: "kubectl" delete job a"#);
        assert_eq!(message("kubectl delete job $(a)", true), r#"x. Run: "kubectl" delete job $(a)"#);
    }
}
