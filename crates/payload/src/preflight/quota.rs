//! Whether the whole payload fits into the ResourceQuotas. A dry run charges each object alone, and one pod per workload.

use std::collections::BTreeSet;

use serde_json::Value;

use super::demand::{Demand, EPSILON, Resources, Scale, format_amount};
use super::node_filter::satisfies;
use crate::client::cluster::Cluster;
use crate::model::error::{ApiError, permitted};
use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::model::quantity::quantity;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// What the payload adds to one namespace.
pub(super) struct Additions<'a> {
    pub(super) objects: Vec<&'a PlannedObject>,
    pub(super) demands: Vec<&'a Demand>,
    /// The PVCs that exist, which a StatefulSet reuses; `None` if they cannot be listed.
    pub(super) existing_pvcs: Option<BTreeSet<String>>,
}

impl Cluster {
    pub(super) async fn check_quotas(
        &self,
        plan: &Plan,
        created: &[&PlannedObject],
        demands: &[Demand],
    ) -> Result<Vec<Obstacle>, ApiError> {
        let mut namespaces: BTreeSet<&str> =
            plan.objects().iter().map(|object| object.id.namespace.as_str()).collect();
        namespaces.remove("");
        let mut found = Vec::new();
        for namespace in namespaces {
            let mut quotas = Vec::new();
            match self.for_each("ResourceQuota", namespace, |quota| quotas.push(quota)).await {
                Err(error) if error.code() != 404 => found.push(Obstacle::skipped(Check::Quota, error)?),
                _ => {}
            }
            // The payload replaces the quotas that it brings.
            quotas.retain(|quota| !plan.contains(&quota_id(quota)));
            if quotas.is_empty() {
                continue;
            }
            let mut pvcs = BTreeSet::new();
            let note = |pvc: Value| pvcs.extend([text(&pvc["metadata"]["name"]).to_owned()]);
            let listed = permitted(self.for_each("PersistentVolumeClaim", namespace, note).await)?;
            let additions = Additions {
                objects: created.iter().copied().filter(|object| object.id.namespace == namespace).collect(),
                demands: demands.iter().filter(|demand| demand.of.namespace == namespace).collect(),
                existing_pvcs: listed.map(|()| pvcs),
            };
            found.extend(quotas.iter().filter_map(|quota| additions.exceed(quota)));
        }
        Ok(found)
    }
}

fn quota_id(quota: &Value) -> ObjectId {
    let [namespace, name] = ["namespace", "name"].map(|field| text(&quota["metadata"][field]).to_owned());
    ObjectId { group: String::new(), kind: "ResourceQuota".into(), namespace, name }
}

impl Additions<'_> {
    pub(super) fn exceed(&self, quota: &Value) -> Option<Obstacle> {
        let (hard, used) =
            (Resources::parse(&quota["spec"]["hard"]), Resources::parse(&quota["status"]["used"]));
        let shortfall = |scale| {
            let charges = self.charges(quota, scale);
            let mut rows =
                hard.0.iter().map(|(name, hard)| (name, charges.get(name), (hard - used.get(name)).max(0.0)));
            rows.find(|(_, needed, left)| *needed > left + EPSILON)
        };
        let (name, needed, left) = shortfall(Scale::Desired)?;
        let [needed, left] = [needed, left].map(|amount| format_amount(name, amount));
        let cause = format!("the payload needs {needed} {name}, but {} has {left} left", quota_id(quota));
        let severity =
            if shortfall(Scale::Required).is_some() { Severity::Fatal } else { Severity::Degraded };
        Some(Obstacle::new(Check::Quota, cause, "raise the quota").at_most(severity))
    }

    /// The charges to this quota.
    fn charges(&self, quota: &Value, scale: Scale) -> Resources {
        let plain = items(&quota["spec"]["scopes"])
            .map(|name| serde_json::json!({"scopeName": name, "operator": "Exists"}));
        let scopes: Vec<Value> =
            plain.chain(items(&quota["spec"]["scopeSelector"]["matchExpressions"]).cloned()).collect();
        let mut charges = Resources::default();
        for demand in &self.demands {
            if demand.is_essential() && scopes.iter().all(|scope| is_in_scope(scope, demand)) {
                charges.add(&pod_charges(demand), scale.pods(demand.replicas, demand.threshold).into());
            }
        }
        for object in self.objects.iter().filter(|object| scopes.is_empty() && object.id.kind != "Pod") {
            let manifest = object.manifest();
            charge_object(&mut charges, &object.id.group, &object.resource.plural, &manifest["spec"]);
            let Some(existing) = self.existing_pvcs.as_ref().filter(|_| object.id.kind == "StatefulSet")
            else {
                continue;
            };
            let Some(set) = self.demands.iter().find(|demand| demand.of == object.id) else { continue };
            for template in items(&manifest["spec"]["volumeClaimTemplates"]) {
                for ordinal in 0..scale.pods(set.replicas, set.threshold) {
                    let name =
                        format!("{}-{}-{ordinal}", text(&template["metadata"]["name"]), object.id.name);
                    if !existing.contains(&name) && !self.objects.iter().any(|other| other.id.name == name) {
                        charge_object(&mut charges, "", "persistentvolumeclaims", &template["spec"]);
                    }
                }
            }
        }
        charges
    }
}

fn pod_charges(demand: &Demand) -> Resources {
    let mut charges = demand.requests.clone();
    for field in ["requests", "limits"] {
        for (name, amount) in Resources::of_pod(&demand.spec, field).0 {
            charges.add_one(format!("{field}.{name}"), amount);
        }
    }
    charge_object(&mut charges, "", "pods", &demand.spec);
    charges
}

fn charge_object(charges: &mut Resources, group: &str, plural: &str, spec: &Value) {
    if !group.is_empty() {
        return charges.add_one(format!("count/{plural}.{group}"), 1.0);
    }
    charges.add_one(format!("count/{plural}"), 1.0);
    charges.add_one(plural, 1.0);
    match plural {
        "services" if spec["type"] == "LoadBalancer" => charges.add_one("services.loadbalancers", 1.0),
        "persistentvolumeclaims" => {
            let storage = quantity(&spec["resources"]["requests"]["storage"]).unwrap_or_default();
            let class = format!("{}.storageclass.storage.k8s.io", text(&spec["storageClassName"]));
            charges.add_one("requests.storage", storage);
            charges.add_one(format!("{class}/requests.storage"), storage);
            charges.add_one(format!("{class}/{plural}"), 1.0);
        }
        _ => {}
    }
}

fn is_in_scope(scope: &Value, demand: &Demand) -> bool {
    let is_best_effort = !["cpu", "memory"].iter().any(|name| demand.requests.0.contains_key(*name));
    let has_deadline = demand.spec["activeDeadlineSeconds"].is_number();
    match text(&scope["scopeName"]) {
        "BestEffort" => is_best_effort,
        "NotBestEffort" => !is_best_effort,
        "Terminating" => has_deadline,
        "NotTerminating" => !has_deadline,
        "PriorityClass" => satisfies(scope, demand.spec["priorityClassName"].as_str()),
        _ => false,
    }
}
