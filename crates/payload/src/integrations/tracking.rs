//! Custom resources that stand for manifests: those of Flux, kro and Crossplane. What their controllers make of them does
//! not name them as its owner, so the garbage collector knows of no tie. Labels tell, but people copy those: so the
//! maker's inventory or its controller's field manager has to agree.

use std::collections::BTreeSet;

use kube::core::ObjectMeta;
use serde_json::Value;

use crate::model::object::{GroupKind, ObjectId, is_dns_label};
use crate::model::stage::Stage;

/// Which of them a resource is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Maker {
    Kustomization,
    HelmRelease,
    KroInstance,
    CrossplaneClaim,
}

impl Maker {
    /// Those that their kind gives away.
    pub(crate) fn of_kind(kind: &GroupKind) -> Option<Self> {
        match (kind.group.as_str(), kind.kind.as_str()) {
            ("kustomize.toolkit.fluxcd.io", "Kustomization") => Some(Self::Kustomization),
            ("helm.toolkit.fluxcd.io", "HelmRelease") => Some(Self::HelmRelease),
            ("kro.run", kind) if kind != "ResourceGraphDefinition" => Some(Self::KroInstance),
            _ => None,
        }
    }

    /// The annotation, with its value, for which it leaves an object behind.
    pub(crate) fn keep_mark(self) -> Option<(&'static str, &'static str)> {
        match self {
            Self::Kustomization => Some(("kustomize.toolkit.fluxcd.io/prune", "disabled")),
            Self::HelmRelease => Some(("helm.sh/resource-policy", "keep")),
            Self::KroInstance | Self::CrossplaneClaim => None,
        }
    }

    /// What the names of its controller's field managers have in common.
    fn manager(self) -> &'static str {
        match self {
            Self::Kustomization => "kustomize-controller",
            Self::HelmRelease => "helm-controller",
            Self::KroInstance => "kro",
            Self::CrossplaneClaim => "crossplane",
        }
    }

    /// Whether an object has its mark.
    pub(crate) fn keeps(self, object: &ObjectMeta) -> bool {
        let mut notes = object.annotations.iter().flatten();
        notes.any(|(key, value)| self.keep_mark() == Some((key.as_str(), value.as_str())))
    }

    /// Of an object as the API server has it: people name the kinds of kro and Crossplane themselves.
    pub(crate) fn of(kind: &GroupKind, object: &Value) -> Option<Self> {
        let mut finalizers = object["metadata"]["finalizers"].as_array().into_iter().flatten();
        let is_instance = kind.group != "kro.run" && finalizers.any(|one| one == "kro.run/finalizer");
        // The API server fills it in.
        let is_claim = object["spec"]["compositeDeletePolicy"].is_string();
        Self::of_kind(kind)
            .or(is_instance.then_some(Self::KroInstance))
            .or(is_claim.then_some(Self::CrossplaneClaim))
    }
}

/// How to find what was made for one resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trail {
    maker: Maker,
    labels: Vec<(&'static str, String)>,
    /// What Flux says it has made.
    inventory: Option<BTreeSet<ObjectId>>,
    /// What the inventory lacks may be new rather than let go of: Flux writes it only after it has applied everything.
    may_lag: bool,
    /// Where its workloads may be.
    pub(crate) namespaces: BTreeSet<String>,
    /// The kinds that it says it has made, each with a namespace.
    pub(crate) places: BTreeSet<(GroupKind, String)>,
}

impl Trail {
    /// `None`: it is no maker, or has made nothing in this cluster.
    pub(crate) fn of(id: &ObjectId, object: &Value) -> Option<Self> {
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        let named = |name, namespace| vec![(name, id.name.clone()), (namespace, id.namespace.clone())];
        let maker = Maker::of(&id.group_kind(), object)?;
        let labels = match maker {
            Maker::Kustomization | Maker::HelmRelease if spec["kubeConfig"].is_object() => return None,
            Maker::Kustomization => {
                named("kustomize.toolkit.fluxcd.io/name", "kustomize.toolkit.fluxcd.io/namespace")
            }
            Maker::HelmRelease => named("helm.toolkit.fluxcd.io/name", "helm.toolkit.fluxcd.io/namespace"),
            Maker::KroInstance => vec![("kro.run/instance-id", metadata["uid"].as_str()?.to_owned())],
            Maker::CrossplaneClaim => {
                let mut labels = named("crossplane.io/claim-name", "crossplane.io/claim-namespace");
                // Claims of two kinds may have one name.
                labels.push(("crossplane.io/composite", spec["resourceRef"]["name"].as_str()?.to_owned()));
                labels
            }
        };
        let listed = flux_inventory(object).map(|made| (made.group_kind(), made.namespace));
        let places: BTreeSet<_> = listed.chain(apply_set(id, metadata)).collect();
        let running = places.iter().filter(|(kind, _)| Stage::of(kind) == Stage::Workload);
        let target = spec["targetNamespace"].as_str().unwrap_or(&id.namespace);
        let namespaces = running.map(|(_, namespace)| namespace.as_str()).chain([target, &id.namespace]);
        let namespaces = namespaces.filter(|name| is_dns_label(name)).map(str::to_owned).collect();
        let places = places.into_iter().filter(|(_, namespace)| is_dns_label(namespace)).collect();
        let status = &object["status"];
        // An uninstall takes the inventory away.
        let has_inventory = status["inventory"].is_object() || metadata["deletionTimestamp"].is_string();
        let inventory =
            (maker.keep_mark().is_some() && has_inventory).then(|| flux_inventory(object).collect());
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let is_ready = conditions.any(|one| one["type"] == "Ready" && one["status"] == "True");
        let may_lag = !status["inventory"].is_object() || (!is_ready && spec["prune"] != false);
        Some(Self { maker, labels, inventory, may_lag, namespaces, places })
    }

    /// Whether this object is proven to be made for it.
    pub(crate) fn leads_to(&self, id: &ObjectId, object: &ObjectMeta) -> bool {
        let labels = object.labels.as_ref();
        let is_labelled =
            self.labels.iter().all(|(key, value)| labels.and_then(|labels| labels.get(*key)) == Some(value));
        // What Crossplane writes belongs to a composite, which has no namespace and is never listed.
        let is_anothers = self.maker != Maker::CrossplaneClaim
            && object.owner_references.as_ref().is_some_and(|all| !all.is_empty());
        let mut managers =
            object.managed_fields.iter().flatten().filter_map(|fields| fields.manager.as_ref());
        let is_written = managers.any(|manager| manager.contains(self.maker.manager()));
        let is_proven = match &self.inventory {
            Some(inventory) => {
                inventory.contains(id) || (self.may_lag && is_written && !self.maker.keeps(object))
            }
            None => is_written,
        };
        is_labelled && is_proven && !is_anothers
    }
}

/// What a Flux object has made in namespaces. An entry reads `NAMESPACE_NAME_GROUP_KIND`; roles may have more underscores.
pub(crate) fn flux_inventory(object: &Value) -> impl Iterator<Item = ObjectId> {
    object["status"]["inventory"]["entries"].as_array().into_iter().flatten().filter_map(|entry| {
        let parts: Vec<String> = entry["id"].as_str()?.split('_').map(str::to_owned).collect();
        let [namespace, name, group, kind] = <[String; 4]>::try_from(parts).ok()?;
        (is_dns_label(&namespace) && name.split('.').all(is_dns_label)).then_some(ObjectId {
            group,
            kind,
            namespace,
            name,
        })
    })
}

/// The Namespaces that a Flux object has made.
pub(crate) fn flux_namespaces(object: &Value) -> Vec<ObjectId> {
    let entries = object["status"]["inventory"]["entries"].as_array().into_iter().flatten();
    let names =
        entries.filter_map(|entry| entry["id"].as_str()?.strip_prefix('_')?.strip_suffix("__Namespace"));
    let id = |name: &str| ObjectId {
        group: String::new(),
        kind: "Namespace".into(),
        namespace: String::new(),
        name: name.into(),
    };
    names.filter(|name| is_dns_label(name)).map(id).collect()
}

/// An instance of kro is the parent of an ApplySet.
fn apply_set(id: &ObjectId, metadata: &Value) -> Vec<(GroupKind, String)> {
    let list = |key: &str| metadata["annotations"][key].as_str().unwrap_or_default().split_terminator(',');
    let mut places = Vec::new();
    for namespace in list("applyset.kubernetes.io/additional-namespaces").chain([id.namespace.as_str()]) {
        for kind in list("applyset.kubernetes.io/contains-group-kinds") {
            let (kind, group) = kind.split_once('.').unwrap_or((kind, ""));
            places.push((GroupKind { group: group.into(), kind: kind.into() }, namespace.to_owned()));
        }
    }
    places
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn trail(group: &str, kind: &str, object: &Value) -> Option<Trail> {
        let id = ObjectId {
            group: group.into(),
            kind: kind.into(),
            namespace: "default".into(),
            name: "db".into(),
        };
        Trail::of(&id, object)
    }

    #[test]
    fn workloads_are_looked_for_where_the_inventory_has_some() {
        let ids =
            ["shop_web_apps_Deployment", "notes_a__b__ConfigMap", "../x_web_apps_Deployment", "nonsense"];
        let object = json!({"status": {"inventory": {"entries": ids.map(|id| json!({"id": id}))}}});
        let trail = trail("kustomize.toolkit.fluxcd.io", "Kustomization", &object).unwrap();
        assert_eq!(Vec::from_iter(trail.namespaces), ["default", "shop"]);
    }

    #[test]
    fn a_claim_is_told_from_others_of_its_name() {
        let claim = json!({"spec": {"compositeDeletePolicy": "Background", "resourceRef": {"name": "db-1"}}});
        let made_for = |composite: &str| -> ObjectMeta {
            let labels = json!({"crossplane.io/claim-name": "db", "crossplane.io/claim-namespace": "default",
                "crossplane.io/composite": composite});
            serde_json::from_value(json!({"labels": labels, "managedFields": [{"manager": "crossplane"}]}))
                .unwrap()
        };
        let of_claim = trail("example.com", "Database", &claim).unwrap();
        let id = ObjectId {
            group: "apps".into(),
            kind: "Deployment".into(),
            namespace: "default".into(),
            name: "db".into(),
        };
        assert!(of_claim.leads_to(&id, &made_for("db-1")) && !of_claim.leads_to(&id, &made_for("db-2")));
        assert_eq!(trail("cert-manager.io", "Certificate", &json!({"spec": {}})), None);
    }
}
