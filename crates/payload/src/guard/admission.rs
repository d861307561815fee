//! Whether the guard still works in a pod that admission has changed.

use flagship_k8s_api::{GUARD_LABEL, GUARD_NAME};
use serde_json::Value;

use crate::model::guard::{CONTAINER_LISTS, DIRECTORY, is_wrapped, pod_obstacles};
use crate::model::json::{items, text};

fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    CONTAINER_LISTS.iter().flat_map(|list| items(&pod["spec"][list]))
}

/// The change that breaks the guard. `sent` is a guarded pod or template, or a trial pod.
pub(super) fn breakage(sent: &Value, admitted: &Value) -> Option<String> {
    if let Some(obstacle) = pod_obstacles(&admitted["spec"]).into_iter().next() {
        return Some(obstacle.split(':').next().unwrap_or_default().into());
    }
    if sent["metadata"]["labels"][GUARD_LABEL] != admitted["metadata"]["labels"][GUARD_LABEL] {
        return Some(format!("the label {GUARD_LABEL} is changed"));
    }
    let mounts_guard = |container: &Value| {
        items(&container["volumeMounts"])
            .any(|mount| mount["name"] == GUARD_NAME && mount["mountPath"] == DIRECTORY)
    };
    for before in containers(sent).filter(|one| one["name"] == GUARD_NAME || is_wrapped(one)) {
        let name = text(&before["name"]);
        let Some(after) = containers(admitted).find(|one| one["name"] == name) else {
            // Without a container, nothing needs its guard.
            if name == GUARD_NAME {
                return Some(format!("container {name} is removed"));
            }
            continue;
        };
        // Words may be added to the application's command, but a wrapper in front may not leave the guard as PID 1.
        let prefix = |container: &Value| -> Vec<Value> {
            items(&container["command"]).take_while(|word| *word != "--").cloned().collect()
        };
        if prefix(before) != prefix(after) {
            return Some(format!("the command of container {name} is changed"));
        }
        if mounts_guard(before) && !mounts_guard(after) {
            return Some(format!("container {name} no longer mounts the volume {GUARD_NAME}"));
        }
    }
    let installer =
        containers(admitted).take_while(|one| !is_wrapped(one)).find(|one| one["name"] == GUARD_NAME);
    let Some(installer) = installer else {
        return Some(format!("a guarded container starts before container {GUARD_NAME}"));
    };
    if !items(&installer["env"]).any(|variable| variable["name"] == "POD_UID") {
        return Some(format!("container {GUARD_NAME} loses its variable POD_UID"));
    }
    let effective = |field: &str| {
        installer["securityContext"].get(field).unwrap_or(&admitted["spec"]["securityContext"][field])
    };
    (*effective("runAsUser") == 0 && *effective("runAsNonRoot") == true)
        .then(|| format!("runAsUser is 0, but container {GUARD_NAME} has runAsNonRoot"))
}
