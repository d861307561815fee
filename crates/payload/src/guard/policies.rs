//! The payload's own policies that may keep its pods from getting permits. A standby lacks them, so a trial there proves
//! nothing about them. Their rules are not evaluated: a trial counts only where they are in place.

use serde_json::Value;

use crate::model::json::items;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;

/// The network and admission policies of a payload that a trial depends on.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PodPolicies {
    /// They apply in every namespace, or to the daemon.
    global: Vec<PlannedObject>,
    /// They apply to the pods of their own namespace.
    local: Vec<PlannedObject>,
}

impl PodPolicies {
    /// Finds them in a plan.
    pub fn of(plan: &Plan, daemon_namespace: Option<&str>) -> Self {
        let mut found = Self::default();
        for object in plan.objects() {
            let is_global = !object.namespaced || daemon_namespace == Some(object.id.namespace.as_str());
            // Traffic to the daemon can also be denied at its end.
            let denies = is_network_policy(object) && (is_global || may_deny_egress(object));
            if denies || mutates_pods(object) || generates_network_policy(object) {
                if is_global { &mut found.global } else { &mut found.local }.push(object.clone());
            }
        }
        found
    }

    pub(super) fn affecting(&self, namespace: &str) -> Vec<PlannedObject> {
        let local = self.local.iter().filter(|policy| policy.id.namespace == namespace);
        self.global.iter().chain(local).cloned().collect()
    }
}

/// By name, which covers Cilium, Calico, Antrea, the admin network policies and cloud providers' kinds.
fn is_network_policy(object: &PlannedObject) -> bool {
    let kind = object.id.kind.as_str();
    // Calico does not enforce its staged policies.
    (kind.ends_with("NetworkPolicy") && !kind.starts_with("Staged")) || kind == "SecurityGroupPolicy"
}

fn may_deny_egress(policy: &PlannedObject) -> bool {
    // The daemon adds a rule for permits to these.
    if policy.id.is("networking.k8s.io", "NetworkPolicy") {
        return false;
    }
    let manifest = policy.manifest();
    let names_egress = |spec: &Value| {
        ["egress", "egressDeny", "securityGroups"].iter().any(|field| !spec[field].is_null())
            || ["types", "policyTypes"]
                .iter()
                .flat_map(|field| items(&spec[field]))
                .any(|one| one == "Egress")
            || spec["enableDefaultDeny"]["egress"] == true
    };
    names_egress(&manifest["spec"]) || items(&manifest["specs"]).any(names_egress)
}

/// Kyverno creates objects from rules.
fn generates_network_policy(object: &PlannedObject) -> bool {
    let spec = &object.manifest()["spec"];
    match (object.id.group.as_str(), object.id.kind.as_str()) {
        ("kyverno.io", "Policy" | "ClusterPolicy") => {
            items(&spec["rules"]).any(|rule| rule["generate"].to_string().contains("NetworkPolicy"))
        }
        // The objects are described in CEL, which may name a resource instead of a kind.
        ("policies.kyverno.io", "GeneratingPolicy" | "NamespacedGeneratingPolicy") => {
            spec.to_string().to_lowercase().contains("networkpolic")
        }
        _ => false,
    }
}

fn mutates_pods(object: &PlannedObject) -> bool {
    let names_pods = |rules: &Value| {
        items(rules)
            .flat_map(|rule| items(&rule["resources"]))
            .any(|one| one == "pods" || one == "*" || one == "*/*")
    };
    match (object.id.group.as_str(), object.id.kind.as_str()) {
        ("admissionregistration.k8s.io", "MutatingWebhookConfiguration") => {
            items(&object.manifest()["webhooks"]).any(|webhook| names_pods(&webhook["rules"]))
        }
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicy")
        | ("policies.kyverno.io", "MutatingPolicy" | "NamespacedMutatingPolicy") => {
            names_pods(&object.manifest()["spec"]["matchConstraints"]["resourceRules"])
        }
        ("kyverno.io", "Policy" | "ClusterPolicy") => {
            items(&object.manifest()["spec"]["rules"]).any(|rule| rule["mutate"].is_object())
        }
        ("admissionregistration.k8s.io", "MutatingAdmissionPolicyBinding")
        | ("mutations.gatekeeper.sh", _) => true,
        _ => false,
    }
}
