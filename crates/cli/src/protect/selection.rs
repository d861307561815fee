//! Decides which objects of a namespace belong to an application. It reads no cluster.
//!
//! Whatever is in the payload is deleted when the application moves. So an object that anything else relies on is left out
//! of it, or the application is refused.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_payload::{ObjectId, backends, dependencies, deployer, export, is_tool, pod_labels};
use kube::core::SelectorExt as _;
use serde_json::{Value, json};

use super::namespace::Objects;
use crate::application::objects::{controller, listed, metadata};
use crate::install::objects::{items, selector};

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";
/// The kinds whose pods and ReplicaSets stand for their owner.
const OWNERS: [&str; 7] =
    ["CronJob", "DaemonSet", "Deployment", "Job", "ReplicaSet", "ReplicationController", "StatefulSet"];

/// What is known about the namespace.
pub(super) struct Facts<'a> {
    /// All that was read from it.
    pub(super) live: &'a Objects,
    /// The owner labels of its MultiClusters, with their names.
    pub(super) fleets: &'a BTreeMap<String, String>,
    /// What other protected applications need, wherever they run now.
    pub(super) needed_by_fleets: &'a BTreeSet<ObjectId>,
    pub(super) take_over: bool,
}

#[derive(Debug, Default)]
pub(super) struct Selection {
    pub(super) payload: Objects,
    /// What the application needs in every cluster, and why it is not in the payload.
    pub(super) left_out: BTreeMap<ObjectId, String>,
    /// The objects without which its pods do not start.
    pub(super) required: BTreeSet<ObjectId>,
    /// The deployment tools that the user has taken the application from.
    pub(super) former_tools: BTreeSet<String>,
    pub(super) warnings: Vec<String>,
    pub(super) errors: Vec<String>,
}

/// Whether each cluster may have its own, without the application running there.
pub(super) fn is_supporting(id: &ObjectId) -> bool {
    id.group == RBAC_GROUP
        || (id.group.is_empty()
            && ["ConfigMap", "PersistentVolumeClaim", "Secret", "ServiceAccount"].contains(&id.kind.as_str()))
}

/// Whether a label selects it as part of an application. Jobs and pods are mostly runs of one, and are taken by name only.
pub(super) fn is_selectable(id: &ObjectId, object: &Value) -> bool {
    let is_run = ["Job", "Pod"].contains(&id.kind.as_str());
    // A StatefulSet's PVCs have the labels of its pods. Those that pods mount are found through them.
    controller(object).is_none() && !is_run && id.kind != "PersistentVolumeClaim"
}

/// The controller or tool that maintains an object, and that every cluster therefore needs.
pub(super) fn maintainer(object: &Value) -> Option<String> {
    let is_token = object["type"] == "kubernetes.io/service-account-token";
    let tool = || deployer(&metadata(object)).map(|tool| tool.name);
    controller(object).or_else(tool).or(is_token.then(|| "each cluster's token controller".into()))
}

impl Facts<'_> {
    /// The workloads that are not part of the application and may still run pods.
    fn other_workloads<'a>(&'a self, ours: &'a Objects) -> impl Iterator<Item = (&'a ObjectId, &'a Value)> {
        self.live.iter().filter(|(id, object)| {
            let is_owned = items(&object["metadata"]["ownerReferences"])
                .any(|owner| OWNERS.iter().any(|kind| owner["kind"] == *kind));
            let status = &object["status"];
            let has_ended = ["Succeeded", "Failed"].iter().any(|phase| status["phase"] == *phase)
                || items(&status["conditions"]).any(|one| {
                    (one["type"] == "Complete" || one["type"] == "Failed") && one["status"] == "True"
                });
            !ours.contains_key(id) && pod_labels(id, object).is_some() && !is_owned && !has_ended
        })
    }

    /// Adds the Services, routes, autoscalers and policies that are there for these workloads.
    pub(super) fn attach(&self, roots: Objects) -> Selection {
        let mut selection = Selection { payload: roots, ..Selection::default() };
        // Routes are found through the Services.
        for routes in [false, true] {
            for (id, object) in
                self.live.iter().filter(|(id, object)| backends(id, object).is_empty() != routes)
            {
                let is_named = selection.payload.contains_key(id);
                let ours = &selection.payload;
                let is_for_us = ours.iter().any(|target| refers_to((id, object), target));
                if !is_named && (!is_for_us || controller(object).is_some()) {
                    continue;
                }
                let services = self.live.iter().filter(|(id, _)| routes && !ours.contains_key(id));
                let others = self
                    .other_workloads(ours)
                    .chain(services)
                    .filter(|target| refers_to((id, object), *target));
                let others = listed(others.map(|(id, _)| id));
                let is_for_all =
                    object["spec"]["podSelector"] == json!({}) || object["spec"]["selector"] == json!({});
                if id.kind == "Service" && !others.is_empty() {
                    selection.errors.push(format!(
                        "{id} also selects the pods of {others}. A failover would move the Service away \
                         from those pods: add {others} to this command's arguments"
                    ));
                } else if !others.is_empty() || (is_for_all && id.kind != "Service") {
                    let others = if others.is_empty() { "the whole namespace" } else { &others };
                    selection.left_out.insert(id.clone(), format!("it also applies to {others}"));
                    selection.payload.remove(id);
                } else {
                    selection.payload.insert(id.clone(), object.clone());
                }
            }
        }
        selection
    }

    /// Adds the configuration, PVCs and ServiceAccounts, which [`Self::live`] has to hold by now, and checks the whole.
    pub(super) fn complete(&self, mut selection: Selection) -> Selection {
        let mut needed = self.needs(selection.payload.iter());
        selection.required.extend(needed.iter().filter(|(_, required)| **required).map(|(id, _)| id.clone()));
        needed.extend(selection.payload.keys().filter(|id| is_supporting(id)).map(|id| (id.clone(), false)));
        needed.extend(self.bindings(&needed).into_iter().map(|id| (id, false)));
        selection.former_tools = (selection.payload.values().filter(|_| self.take_over))
            .filter_map(|object| Some(deployer(&metadata(object))?.name))
            .collect();
        let default_account = self.live.iter().find(|(id, _)| is_default_account(id));
        let inherited =
            default_account.map(|(id, account)| dependencies(id, &export(id, account))).unwrap_or_default();
        for id in needed.into_keys() {
            if is_default_account(&id) && inherited.is_empty() {
                selection.payload.remove(&id);
                continue;
            }
            let Some(object) = self.live.get(&id).or(selection.payload.get(&id)).cloned() else {
                let missing = selection
                    .required
                    .contains(&id)
                    .then(|| format!("{id} does not exist, and the application needs it"));
                selection.errors.extend(missing);
                continue;
            };
            selection.payload.remove(&id);
            let others = self.live.iter().filter(|(id, object)| {
                !backends(id, object).is_empty() && !selection.payload.contains_key(id)
            });
            let users = self.other_workloads(&selection.payload).chain(others);
            let users = listed(
                users.filter(|user| self.needs([*user].into_iter()).contains_key(&id)).map(|(id, _)| id),
            );
            let maintainer = maintainer(&object).filter(|name| !selection.former_tools.contains(name));
            let why = if self.fleet_of(&object).is_some() {
                None
            } else if id.kind == "PersistentVolumeClaim" && !users.is_empty() {
                selection.errors.push(mounted_by(&id, &users));
                continue;
            } else if let Some(maintainer) = maintainer {
                Some(format!("{maintainer} manages it"))
            } else if is_default_account(&id) || inherited.contains_key(&id) {
                Some("all pods of the namespace may use it".into())
            } else if !users.is_empty() {
                Some(format!("{users} also uses it"))
            } else if self.needed_by_fleets.contains(&id) {
                Some("another protected application also uses it".into())
            } else if id.group == RBAC_GROUP {
                Some("the daemon gets no permission to manage RBAC objects".into())
            } else {
                writer_of_keys(&object).map(|writer| format!("{writer} writes to it"))
            };
            match why {
                Some(why) => drop(selection.left_out.insert(id, why)),
                None => drop(selection.payload.insert(id, object)),
            }
        }
        for (user, object) in self.other_workloads(&selection.payload) {
            let is_ours =
                |pvc: &ObjectId| selection.payload.iter().any(|(set, object)| creates(set, object, pvc));
            let shared: Vec<_> = dependencies(user, object).into_keys().filter(is_ours).collect();
            selection.errors.extend(shared.iter().map(|pvc| mounted_by(pvc, &user.to_string())));
        }
        let refusals: BTreeSet<String> =
            selection.payload.iter().filter_map(|(id, object)| self.refusal(id, object)).collect();
        selection.errors.extend(refusals);
        selection
    }

    fn needs<'a>(
        &self,
        objects: impl Iterator<Item = (&'a ObjectId, &'a Value)>,
    ) -> BTreeMap<ObjectId, bool> {
        let mut needed = BTreeMap::new();
        for (id, required) in objects.flat_map(|(id, object)| dependencies(id, object)) {
            let through = self
                .live
                .get(&id)
                .map(|account| dependencies(&id, &export(&id, account)))
                .unwrap_or_default();
            for (id, required) in through.into_iter().chain([(id, required)]) {
                *needed.entry(id).or_default() |= required;
            }
        }
        needed
    }

    /// The RoleBindings of these ServiceAccounts, and their Roles.
    fn bindings(&self, needed: &BTreeMap<ObjectId, bool>) -> Vec<ObjectId> {
        let mut found = Vec::new();
        for (id, binding) in self.live.iter().filter(|(id, _)| id.kind == "RoleBinding") {
            let is_ours = |subject: &Value| {
                let is_it =
                    |account: &ObjectId| subject["kind"] == *account.kind && subject["name"] == *account.name;
                subject["namespace"].as_str().is_none_or(|namespace| namespace == id.namespace)
                    && needed.keys().any(is_it)
            };
            if items(&binding["subjects"]).any(is_ours) {
                let role =
                    binding["roleRef"]["name"].as_str().filter(|_| binding["roleRef"]["kind"] == "Role");
                found.extend(role.map(|name| ObjectId {
                    kind: "Role".into(),
                    name: name.into(),
                    ..id.clone()
                }));
                found.push(id.clone());
            }
        }
        found
    }

    fn fleet_of(&self, object: &Value) -> Option<&String> {
        self.fleets.get(object["metadata"]["labels"][MULTICLUSTER_LABEL].as_str()?)
    }

    /// Why an object cannot be adopted.
    fn refusal(&self, id: &ObjectId, object: &Value) -> Option<String> {
        if !self.live.contains_key(id) {
            return None;
        }
        if let Some(fleet) = self.fleet_of(object) {
            return Some(format!(
                "{id} already belongs to the application {fleet} and moves with it: give this application its own, or add it \
                 to {fleet} with flagship payload apply"
            ));
        }
        if let Some(controller) = controller(object) {
            return Some(format!("{id} is created by {controller}: protect that instead"));
        }
        if object["metadata"]["deletionTimestamp"].is_string() {
            return Some(format!("{id} is being deleted"));
        }
        let tool = deployer(&metadata(object)).filter(|_| !self.take_over)?;
        Some(format!(
            "{} manages this application, and would recreate it here after a move. To hand it over, {}. Then run this again \
             with --take-over",
            tool.name, tool.release
        ))
    }

    /// The payload as manifests.
    pub(super) fn manifests(&self, selection: &Selection) -> Vec<Value> {
        let manifest = |(id, object): (&ObjectId, &Value)| {
            if !self.live.contains_key(id) {
                return object.clone();
            }
            unmarked(id, object)
        };
        selection.payload.iter().map(manifest).collect()
    }
}

/// The manifest of a live object, without the marks of the tool that deployed it.
pub(super) fn unmarked(id: &ObjectId, object: &Value) -> Value {
    let mut manifest = export(id, object);
    for key in deployer(&metadata(object)).map(|tool| tool.marks).unwrap_or_default() {
        for map in ["labels", "annotations"] {
            manifest["metadata"].get_mut(map).and_then(Value::as_object_mut).map(|map| map.remove(*key));
        }
    }
    manifest
}

/// Every namespace has its own, and it may list pull secrets for all pods.
pub(super) fn is_default_account(id: &ObjectId) -> bool {
    id.kind == "ServiceAccount" && id.name == "default"
}

/// Whether a StatefulSet creates a PVC of this name.
fn creates(set: &ObjectId, object: &Value, pvc: &ObjectId) -> bool {
    let stem =
        pvc.name.rsplit_once('-').filter(|(_, ordinal)| ordinal.parse::<u32>().is_ok()).map(|(stem, _)| stem);
    let mut templates =
        items(&object["spec"]["volumeClaimTemplates"]).filter_map(|one| one["metadata"]["name"].as_str());
    pvc.kind == "PersistentVolumeClaim"
        && templates.any(|template| stem == Some(&format!("{template}-{}", set.name)))
}

fn mounted_by(pvc: &ObjectId, users: &str) -> String {
    format!("{pvc} is also mounted by {users}, which would be left with old data after a move: name that too")
}

fn scales(autoscaler: &Value, id: &ObjectId) -> bool {
    let target = &autoscaler["spec"]["scaleTargetRef"];
    target["name"] == *id.name && target["kind"].as_str().unwrap_or("Deployment") == id.kind
}

/// Whether a Service, route, autoscaler or policy is there for the target, which is a workload or a Service.
fn refers_to((id, object): (&ObjectId, &Value), (target, body): (&ObjectId, &Value)) -> bool {
    let spec = &object["spec"];
    let selects = |field: &Value| {
        selector(field)
            .zip(pod_labels(target, body))
            .is_some_and(|(selector, labels)| selector.matches(&labels))
    };
    match id.kind.as_str() {
        "Service" if target.kind == "StatefulSet" && body["spec"]["serviceName"] == *id.name => true,
        "Service" => match spec["selector"]["statefulset.kubernetes.io/pod-name"].as_str() {
            Some(pod) => {
                target.kind == "StatefulSet"
                    && pod.rsplit_once('-').is_some_and(|(set, _)| set == target.name)
            }
            None => {
                spec["selector"].as_object().is_some_and(|all| !all.is_empty())
                    && selects(&json!({"matchLabels": spec["selector"]}))
            }
        },
        "PodDisruptionBudget" => selects(&spec["selector"]),
        "NetworkPolicy" => selects(&spec["podSelector"]),
        "HorizontalPodAutoscaler" | "ScaledObject" => scales(object, target),
        _ => target.kind == "Service" && backends(id, object).contains(&target.name),
    }
}

/// A program that has written keys of a Secret or ConfigMap. The daemon would revert its next write.
fn writer_of_keys(object: &Value) -> Option<String> {
    let entries = metadata(object).managed_fields.unwrap_or_default();
    let mut others = entries
        .into_iter()
        .filter(|entry| !is_tool(entry) && entry.manager.as_deref() != Some(flagship_k8s_api::FIELD_MANAGER));
    others
        .find(|entry| entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:data"].is_object()))?
        .manager
}

#[cfg(test)]
#[path = "selection_tests.rs"]
mod tests;
