//! The commands that end a stuck stop. Each overrides a safety check, so the advice first says what to verify.

use flagship_k8s_api::DELETION_ANNOTATION;
use k8s_openapi::jiff::Timestamp;
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use crate::inventory::grace::OVERDUE;
use crate::model::object::ObjectId;

/// For a custom resource that may still have pods. Its finalizers stay, so its operator can clean up later.
pub(crate) fn resource(id: &ObjectId, is_terminating: bool) -> String {
    if !is_terminating {
        // The annotation would stay on the object and exempt it from every later stop.
        return format!(
            "Check that its operator keeps the data on deletion, and only then delete it yourself: kubectl \
             delete {} --cascade=foreground --wait=false",
            arguments(id)
        );
    }
    let keep = json!({"annotations": {DELETION_ANNOTATION: "keep"}});
    format!(
        "Once you have checked that no pod of {} {} is running, tell the daemon to stop waiting: {}",
        id.kind,
        id.name,
        patch(id, &keep)
    )
}

/// For a workload or pod that should be gone by now.
pub(crate) fn workload(id: &ObjectId, live: &ObjectMeta) -> Option<String> {
    if Timestamp::now().duration_since(live.deletion_timestamp.as_ref()?.0) <= OVERDUE {
        return None;
    }
    if live.finalizers.as_ref().is_some_and(|finalizers| !finalizers.is_empty()) {
        return Some(format!(
            "if its finalizers will never finish, remove them: {}",
            patch(id, &json!({"finalizers": null}))
        ));
    }
    (id.kind == "Pod").then(|| {
        format!(
            "only if its node is powered off, force the deletion: kubectl delete {} --force",
            arguments(id)
        )
    })
}

fn patch(id: &ObjectId, metadata: &Value) -> String {
    format!("kubectl patch --type=merge --patch '{}' {}", json!({"metadata": metadata}), arguments(id))
}

fn arguments(ObjectId { group, kind, namespace, name }: &ObjectId) -> String {
    let dot = if group.is_empty() { "" } else { "." };
    let flag = if namespace.is_empty() { "" } else { " --namespace " };
    format!("{}{dot}{group} {name}{flag}{namespace}", kind.to_lowercase())
}
