//! Fields of an export that its cluster assigned. A value that a person may have pinned is dropped only if the rest of
//! the object shows that it was assigned.

use flagship_k8s_api::{APPLIED_ANNOTATION, OUTSIDE_ANNOTATION, TERM_ANNOTATION};
use serde_json::{Map, Value};

use crate::model::json::{items, text};
use crate::model::object::GroupKind;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Annotations in which controllers keep their state. Dropping them needs no warning.
const STATE_ANNOTATIONS: &[&str] = &[
    LAST_APPLIED,
    APPLIED_ANNOTATION,
    OUTSIDE_ANNOTATION,
    TERM_ANNOTATION,
    "autoscaling.alpha.kubernetes.io/conditions",
    "autoscaling.alpha.kubernetes.io/current-metrics",
    "batch.kubernetes.io/job-tracking",
    "cloud.google.com/neg-status",
    "cni.projectcalico.org/containerID",
    "cni.projectcalico.org/podIP",
    "cni.projectcalico.org/podIPs",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
    "deployment.kubernetes.io/revision",
    "deployment.kubernetes.io/revision-history",
    "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/last-change-trigger-time",
    "field.cattle.io/publicEndpoints",
    "k8s.v1.cni.cncf.io/network-status",
    "kube-vip.io/vipHost",
    "metallb.io/ip-allocated-from-pool",
    "metallb.universe.tf/ip-allocated-from-pool",
];

/// Finalizers that the control plane adds where it also removes them.
const FINALIZERS: &[&str] = &[
    "batch.kubernetes.io/job-tracking",
    "foregroundDeletion",
    "kubernetes.io/pv-protection",
    "kubernetes.io/pvc-protection",
    "service.kubernetes.io/load-balancer-cleanup",
];

const JOB_UID_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
const JOB_NAME_LABELS: [&str; 2] = ["batch.kubernetes.io/job-name", "job-name"];

/// A field or list item that was dropped from a manifest.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Dropped {
    /// JSON pointer to the mapping that held it.
    parent: &'static str,
    key: String,
    value: Value,
    /// Whether `value` is one item of the list under `key`.
    is_item: bool,
}

impl Dropped {
    /// Puts it back if the live object has that value: the export is from this cluster, or an earlier release applied it.
    /// Server-side apply would otherwise remove the field, or fail because it is immutable. Returns whether it did.
    pub(crate) fn restore(&self, live: &Value, body: &mut Value) -> bool {
        let Some(live) = live.pointer(self.parent).map(|parent| &parent[&self.key]) else { return false };
        let is_live =
            if self.is_item { items(live).any(|item| *item == self.value) } else { *live == self.value };
        let Some(parent) = body.pointer_mut(self.parent).and_then(Value::as_object_mut).filter(|_| is_live)
        else {
            return false;
        };
        if !self.is_item {
            parent.insert(self.key.clone(), self.value.clone());
        } else if let Value::Array(list) = parent.entry(&self.key).or_insert(Value::Array(Vec::new())) {
            list.push(self.value.clone());
        }
        true
    }
}

/// The result of [`drop_assigned`].
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Assigned {
    pub(crate) dropped: Vec<Dropped>,
    /// Each continues a sentence that begins with the object.
    pub(crate) warnings: Vec<String>,
}

/// Drops the assigned fields. `status` is the one that the manifest came with.
pub(crate) fn drop_assigned(
    kind: &GroupKind,
    body: &mut Map<String, Value>,
    status: Option<Value>,
) -> Assigned {
    let status = status.unwrap_or_default();
    let mut export =
        Export { body: Value::Object(std::mem::take(body)), status, assigned: Assigned::default() };
    match (&*kind.group, &*kind.kind) {
        ("", "Service") => export.service(),
        ("", "Pod") => export.pod(),
        ("", "PersistentVolumeClaim") => export.pvc(),
        ("", "PersistentVolume") => export.volume(),
        ("", "Secret") => export.token(),
        ("batch", "Job") => export.job(),
        _ => {}
    }
    export.metadata();
    if let Value::Object(map) = export.body {
        *body = map;
    }
    export.assigned
}

struct Export {
    body: Value,
    status: Value,
    assigned: Assigned,
}

impl Export {
    fn remove(&mut self, parent: &str, key: &str) -> Option<Value> {
        self.body.pointer_mut(parent)?.as_object_mut()?.remove(key)
    }

    /// Drops fields so that they can be restored. Returns the keys that were there.
    fn drop_fields(&mut self, parent: &'static str, keys: &[&str]) -> Vec<String> {
        let mut found = Vec::new();
        for &key in keys {
            if let Some(value) = self.remove(parent, key) {
                self.assigned.dropped.push(Dropped { parent, key: key.into(), value, is_item: false });
                found.push(key.to_owned());
            }
        }
        found
    }

    fn warn_dropped(&mut self, prefix: &str, keys: &[String], advice: &str) {
        if !keys.is_empty() {
            let fields = keys.iter().map(|key| format!("{prefix}{key}")).collect::<Vec<_>>().join(", ");
            let warning = format!(
                "looks like an export from a cluster, so it is applied without {fields}, which that \
                 cluster had assigned{advice}"
            );
            self.assigned.warnings.push(warning);
        }
    }

    /// The spec that its author last gave to `kubectl apply`; null if unknown.
    fn authored_spec(&self) -> Value {
        /// Bounds the memory of parsing it. The API server allows no more for all annotations.
        const MAX_BYTES: usize = 256 << 10;
        let json = text(&self.body["metadata"]["annotations"][LAST_APPLIED]);
        let authored = (json.len() <= MAX_BYTES).then(|| serde_json::from_str::<Value>(json).ok()).flatten();
        authored.and_then(|mut authored| authored.get_mut("spec").map(Value::take)).unwrap_or_default()
    }

    fn metadata(&mut self) {
        for key in STATE_ANNOTATIONS {
            self.remove("/metadata/annotations", key);
        }
        self.remove("/metadata", "deletionTimestamp");
        self.remove("/metadata", "deletionGracePeriodSeconds");
        // With an owner UID that does not exist here, the garbage collector would delete the object.
        if self.remove("/metadata", "ownerReferences").is_some_and(|owners| items(&owners).next().is_some()) {
            self.warn_dropped("metadata.", &["ownerReferences".into()], "");
        }
        let Some(Value::Array(finalizers)) = self.body.pointer_mut("/metadata/finalizers") else { return };
        let assigned = finalizers.extract_if(.., |finalizer| FINALIZERS.contains(&text(finalizer)));
        let dropped = |value| Dropped { parent: "/metadata", key: "finalizers".into(), value, is_item: true };
        self.assigned.dropped.extend(assigned.map(dropped));
        if finalizers.is_empty() {
            self.remove("/metadata", "finalizers");
        }
    }

    fn service(&mut self) {
        let (spec, authored) = (&self.body["spec"], self.authored_spec());
        // The API server fills these in. `kubectl create --dry-run` prints a status too, but none of the others.
        let has_defaults = spec["clusterIPs"].is_array() && spec["sessionAffinity"].is_string();
        if !has_defaults {
            return;
        }
        let is_export = self.status.is_object() || !authored.is_null();
        let is_authored = |key: &str| !authored[key].is_null();
        let keeps_address =
            spec["clusterIP"] == "None" || is_authored("clusterIP") || is_authored("clusterIPs");
        let node_ports =
            |spec: &Value| items(&spec["ports"]).filter(|port| port["nodePort"].is_number()).count();
        // Firewalls and external load balancers may depend on them.
        if is_export && node_ports(spec) > node_ports(&authored) {
            let warning = "keeps the nodePort of the cluster it was exported from, which must be free in every cluster: \
                           remove it unless clients depend on it";
            self.assigned.warnings.push(warning.into());
        }
        if !is_export {
            if !keeps_address {
                let warning = "pins spec.clusterIP, which must be free and within the Service range of every cluster: \
                               remove clusterIP and clusterIPs if they come from an export";
                self.assigned.warnings.push(warning.into());
            }
            return;
        }
        let mut keys = if keeps_address { Vec::new() } else { vec!["clusterIP", "clusterIPs"] };
        keys.extend((!is_authored("healthCheckNodePort")).then_some("healthCheckNodePort"));
        let dropped = self.drop_fields("/spec", &keys);
        let advice = "; this is usually right. To keep the exported values, remove status and the \
             last-applied-configuration annotation from the manifest";
        self.warn_dropped("spec.", &dropped, advice);
    }

    fn pod(&mut self) {
        if !self.status["phase"].is_string() {
            return;
        }
        let mut keys = vec!["ephemeralContainers"];
        keys.extend(self.authored_spec()["nodeName"].is_null().then_some("nodeName"));
        let dropped = self.drop_fields("/spec", &keys);
        self.warn_dropped(
            "spec.",
            &dropped,
            "; this is usually right. To keep the exported values, remove status from the manifest",
        );
    }

    /// With `bind-completed` and without its volume, a PVC becomes Lost instead of Pending.
    fn pvc(&mut self) {
        const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
        let is_assigned = |key: &&String| {
            key.starts_with("pv.kubernetes.io/")
                || key.starts_with("volume.kubernetes.io/")
                || *key == "volume.beta.kubernetes.io/storage-provisioner"
        };
        let annotations = self.body["metadata"]["annotations"].as_object().into_iter().flat_map(Map::keys);
        let keys: Vec<String> = annotations.filter(is_assigned).cloned().collect();
        // On its own, it is how people choose the node of a local volume.
        if keys == [SELECTED_NODE] {
            return;
        }
        let keys: Vec<&str> = keys.iter().map(String::as_str).collect();
        let dropped = self.drop_fields("/metadata/annotations", &keys);
        self.warn_dropped("annotation ", &dropped, "");
    }

    /// A volume that is bound to the UID of another cluster's PVC is Released here, and may be reclaimed.
    fn volume(&mut self) {
        let dropped = self.drop_fields("/spec/claimRef", &["uid", "resourceVersion"]);
        self.warn_dropped("spec.claimRef.", &dropped, "");
    }

    /// The token controller deletes a Secret with another account's UID, and fills in one without a token.
    fn token(&mut self) {
        if self.body["type"] == "kubernetes.io/service-account-token"
            && self.remove("/metadata/annotations", "kubernetes.io/service-account.uid").is_some()
        {
            let dropped = self.drop_fields("/data", &["token", "ca.crt", "namespace"]);
            self.warn_dropped("data.", &dropped, "; each cluster issues its own token");
        }
    }

    /// The API server refuses a generated selector that holds another Job's UID.
    fn job(&mut self) {
        let spec = &self.body["spec"];
        let is_generated =
            JOB_UID_LABELS.iter().any(|label| spec["selector"]["matchLabels"][label].is_string());
        if !is_generated || spec["manualSelector"] == true {
            return;
        }
        let dropped = self.drop_fields("/spec", &["selector"]);
        for labels in ["/metadata/labels", "/spec/template/metadata/labels"] {
            self.drop_fields(labels, &JOB_UID_LABELS);
            self.drop_fields(labels, &JOB_NAME_LABELS);
        }
        self.warn_dropped("spec.", &dropped, "");
    }
}
