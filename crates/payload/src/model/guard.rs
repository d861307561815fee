//! Adds the guard to a pod template, finds it there, and removes it.
//!
//! The result of [`inject`] is a stored format: any change to it rolls every guarded workload when the daemon is upgraded.
//! `deploy/extra/guard-operators.yaml` does the same for the pods of operators.

use flagship_k8s_api::{GUARD_EXEMPT_ANNOTATION, GUARD_LABEL, GUARD_NAME, GUARD_PORT};
use serde_json::{Value, json};

use crate::model::json::{items, text};

const IN_IMAGE: &str = "/flagship-guard";
pub(crate) const DIRECTORY: &str = "/.flagship-guard";
const INSTALLED: &str = "/.flagship-guard/flagship-guard";
pub(crate) const CONTAINER_LISTS: [&str; 2] = ["initContainers", "containers"];
/// Without it, the guard's emptyDir would keep the cluster autoscaler from removing the node.
const EVICTABLE: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
/// s6-overlay and systemd, which run only as PID 1.
const INIT_SYSTEMS: [&str; 5] =
    ["/init", "/sbin/init", "/usr/sbin/init", "/lib/systemd/systemd", "/usr/lib/systemd/systemd"];

/// Where a pod gets its guard and its permits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GuardConfig {
    /// The image that contains the guard.
    pub image: String,
    /// The IP address and port of the daemon's Service.
    pub address: String,
    /// The public key that verifies permits, in hexadecimal.
    pub key: String,
}

impl GuardConfig {
    /// That of a pod or pod template; `None` if it has no guard.
    pub(crate) fn of(template: &Value) -> Option<Self> {
        let installer = items(&template["spec"]["initContainers"]).find(|one| one["name"] == GUARD_NAME)?;
        let flag = |name: &str| {
            items(&installer["command"])
                .skip_while(|word| *word != name)
                .nth(1)
                .map(|word| text(word).to_owned())
        };
        Some(Self {
            image: text(&installer["image"]).into(),
            address: flag("--address")?,
            key: flag("--key")?,
        })
    }

    /// A container that runs this subcommand from the guard's image in a pod with this spec.
    pub(crate) fn container(&self, subcommand: &[&str], spec: &Value) -> Value {
        let command = [&[IN_IMAGE], subcommand, &["--address", &self.address, "--key", &self.key]].concat();
        json!({
            "name": GUARD_NAME,
            "image": self.image,
            "imagePullPolicy": "IfNotPresent",
            "command": command,
            "env": [{"name": "POD_UID", "valueFrom": {"fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.uid"}}}],
            "resources": resources(spec),
            "securityContext": {
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "readOnlyRootFilesystem": true,
                "runAsNonRoot": spec["securityContext"]["runAsUser"] != 0,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        })
    }
}

/// Those of the first container, so the pod's requests, QoS class and quota usage stay the same.
fn resources(spec: &Value) -> Value {
    let mut copied = json!({});
    for bound in ["requests", "limits"] {
        for name in ["cpu", "memory", "ephemeral-storage"] {
            if let Some(quantity) = spec["containers"][0]["resources"][bound].get(name) {
                copied[bound][name] = quantity.clone();
            }
        }
    }
    copied
}

/// The containers that must stop with the lease.
pub(crate) fn applications(template: &Value) -> impl Iterator<Item = &Value> {
    let exempt = text(&template["metadata"]["annotations"][GUARD_EXEMPT_ANNOTATION]);
    CONTAINER_LISTS.iter().flat_map(|list| items(&template["spec"][list])).filter(move |container| {
        container["name"] != GUARD_NAME && !exempt.split(',').any(|name| container["name"] == name.trim())
    })
}

pub(crate) fn is_wrapped(container: &Value) -> bool {
    container["command"][0] == INSTALLED
}

/// The [`obstacles`] that affect every container of a pod.
pub(crate) fn pod_obstacles(spec: &Value) -> Vec<String> {
    let mut found = Vec::new();
    for field in ["hostPID", "shareProcessNamespace"].into_iter().filter(|field| spec[field] == true) {
        found.push(format!("{field} keeps the guard from being PID 1: remove it"));
    }
    if spec["os"]["name"] == "windows" || spec["nodeSelector"]["kubernetes.io/os"] == "windows" {
        found.push("the guard does not run on Windows: use a fencing hook".into());
    }
    found
}

/// Why these pods cannot be guarded, each with its remedy.
pub(crate) fn obstacles(template: &Value) -> Vec<String> {
    let mut found = pod_obstacles(&template["spec"]);
    for container in applications(template) {
        let (name, image) = (text(&container["name"]), text(&container["image"]));
        match container["command"][0].as_str() {
            None => found.push(format!(
                "container {name} has no command: set command to the ENTRYPOINT of the image {image}, followed \
                 by its CMD unless the container sets args"
            )),
            Some(program) if INIT_SYSTEMS.contains(&program) => found.push(format!(
                "container {name} runs {program}, which must be PID 1: set command to the application itself"
            )),
            Some(_) => {}
        }
    }
    found
}

/// The field of an object, created if absent. `None` in a malformed manifest, which the API server will reject.
fn field<'a>(parent: &'a mut Value, name: &str, empty: Value) -> Option<&'a mut Value> {
    let value = parent.as_object_mut()?.entry(name).or_insert(Value::Null);
    if value.is_null() {
        *value = empty;
    }
    Some(value)
}

fn list<'a>(parent: &'a mut Value, name: &str) -> Option<&'a mut Vec<Value>> {
    field(parent, name, json!([]))?.as_array_mut()
}

fn containers_mut(template: &mut Value) -> impl Iterator<Item = &mut Value> {
    let fields = template.get_mut("spec").and_then(Value::as_object_mut).into_iter().flatten();
    fields
        .filter(|(name, _)| CONTAINER_LISTS.contains(&name.as_str()))
        .filter_map(|(_, all)| all.as_array_mut())
        .flatten()
}

/// Guards a template without [`obstacles`]. `None`: it is malformed, and was changed only in part.
pub(crate) fn inject(template: &mut Value, config: &GuardConfig, owner: &str, gated: bool) -> Option<()> {
    let names: Vec<Value> = applications(template).map(|container| container["name"].clone()).collect();
    for container in containers_mut(template).filter(|container| names.contains(&container["name"])) {
        let log = container["terminationMessagePath"].as_str().unwrap_or("/dev/termination-log");
        let wrapper = [INSTALLED, "run", "--termination-log", log, "--"].map(Value::from);
        list(container, "command")?.splice(..0, wrapper);
        list(container, "volumeMounts")?
            .push(json!({"name": GUARD_NAME, "mountPath": DIRECTORY, "readOnly": true}));
    }
    let spec = template.get_mut("spec")?;
    let mut installer = config.container(&["install", "--dir", DIRECTORY], spec);
    installer["volumeMounts"] = json!([{"name": GUARD_NAME, "mountPath": DIRECTORY}]);
    list(spec, "initContainers")?.insert(0, installer);
    list(spec, "volumes")?.push(json!({"name": GUARD_NAME, "emptyDir": {}}));
    if gated && text(&spec["nodeName"]).is_empty() {
        list(spec, "schedulingGates")?.push(json!({"name": GUARD_LABEL}));
    }
    let metadata = field(template, "metadata", json!({}))?;
    field(metadata, "labels", json!({}))?.as_object_mut()?.insert(GUARD_LABEL.into(), owner.into());
    let evictable = field(field(metadata, "annotations", json!({}))?, EVICTABLE, json!(""))?;
    *evictable = format!("{},{GUARD_NAME}", text(evictable)).trim_start_matches(',').into();
    Some(())
}

/// Undoes [`inject`] in a manifest that was exported from a cluster: its address and key work nowhere else.
pub(crate) fn strip(template: &mut Value) {
    if GuardConfig::of(template).is_none() {
        return;
    }
    let remove = |parent: &mut Value, field: &str, name: &str| {
        let Some(all) = list(parent, field) else { return };
        all.retain(|one| one["name"] != name);
        if all.is_empty()
            && let Some(parent) = parent.as_object_mut()
        {
            parent.remove(field);
        }
    };
    for container in containers_mut(template).filter(|container| is_wrapped(container)) {
        container["command"] =
            items(&container["command"]).skip_while(|word| *word != "--").skip(1).cloned().collect();
        remove(container, "volumeMounts", GUARD_NAME);
    }
    for (field, name) in
        [("initContainers", GUARD_NAME), ("volumes", GUARD_NAME), ("schedulingGates", GUARD_LABEL)]
    {
        remove(&mut template["spec"], field, name);
    }
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(Value::as_object_mut) {
        labels.remove(GUARD_LABEL);
    }
    if let Some(annotations) = template.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut)
        && let Some(volumes) = annotations.remove(EVICTABLE)
        && volumes != GUARD_NAME
    {
        annotations.insert(EVICTABLE.into(), text(&volumes).replace(&format!(",{GUARD_NAME}"), "").into());
    }
}

pub(crate) fn restricts_egress(policy: &Value) -> bool {
    let spec = &policy["spec"];
    items(&spec["policyTypes"]).any(|direction| direction == "Egress")
        || (spec["policyTypes"][0].is_null() && !spec["egress"][0].is_null())
}

/// Lets the pods that a NetworkPolicy selects request permits. `None`: they already can.
pub(crate) fn allow_permits(policy: &mut Value) -> Option<()> {
    let daemon = json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": "flagship"}}});
    let rule = json!({"to": [daemon], "ports": [{"protocol": "UDP", "port": GUARD_PORT}]});
    let rules = list(restricts_egress(policy).then_some(policy)?.get_mut("spec")?, "egress")?;
    (!rules.contains(&rule)).then(|| rules.push(rule))
}
