//! Which missing objects a payload creates, or may create, once it runs.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::plan::references::{running_pod_spec, tls_secrets};

/// Makes OpenShift create a Secret with a certificate for a Service.
const SERVING_CERTIFICATE: [&str; 2] = [
    "service.beta.openshift.io/serving-cert-secret-name",
    "service.alpha.openshift.io/serving-cert-secret-name",
];
/// Make cert-manager create the TLS Secrets of an Ingress or a Gateway.
const ISSUER: [&str; 3] =
    ["cert-manager.io/issuer", "cert-manager.io/cluster-issuer", "kubernetes.io/tls-acme"];
/// The control plane puts these ConfigMaps into every new namespace.
const CA_BUNDLES: [&str; 2] = ["kube-root-ca.crt", "openshift-service-ca.crt"];

/// Whether an object that does not exist yet appears when the payload is applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Creation {
    Certain,
    /// With the possible creator, in words.
    Possible(String),
    Never,
}

/// The parts of a payload that create other objects.
pub(crate) struct Creators<'a> {
    plan: &'a Plan,
    /// The objects that it contains or is known to create.
    certain: BTreeSet<ObjectId>,
    /// The namespace and name prefix of the PVCs of each StatefulSet's template.
    pvc_prefixes: Vec<(&'a str, String)>,
    /// The TLS Secrets that are requested from a cert-manager that is not installed.
    unissued: BTreeSet<ObjectId>,
    /// The namespace and attributes of each CSI volume whose driver can create Secrets.
    csi_volumes: Vec<(&'a str, Value)>,
    /// Roles, their bindings, and custom resources whose controllers are unknown.
    open_ended: Vec<&'a PlannedObject>,
}

impl<'a> Creators<'a> {
    /// `has_cert_manager`: whether the cluster serves its kinds.
    pub(crate) fn new(plan: &'a Plan, has_cert_manager: bool) -> Self {
        let mut this = Self {
            plan,
            certain: plan.objects().iter().map(|object| object.id.clone()).collect(),
            pvc_prefixes: Vec::new(),
            unissued: BTreeSet::new(),
            csi_volumes: Vec::new(),
            open_ended: Vec::new(),
        };
        for object in plan.objects() {
            this.add(object);
        }
        if has_cert_manager {
            this.certain.append(&mut this.unissued);
        }
        this
    }

    fn add(&mut self, object: &'a PlannedObject) {
        let (id, body) = (&object.id, object.manifest());
        let (spec, annotations) = (&body["spec"], &body["metadata"]["annotations"]);
        if ISSUER.iter().any(|key| !matches!(text(&annotations[key]), "" | "false")) {
            self.unissued.extend(tls_secrets(id, spec));
        }
        for volume in running_pod_spec(id, &body).into_iter().flat_map(|pod| items(&pod["volumes"])) {
            let attributes = &volume["csi"]["volumeAttributes"];
            if text(&volume["csi"]["driver"]).contains("secret")
                || !attributes["secretProviderClass"].is_null()
            {
                self.csi_volumes.push((&id.namespace, attributes.clone()));
            }
        }
        let secret = |name: &str| ObjectId::new("", "Secret", &id.namespace, name);
        let or_own_name =
            |name: &Value| secret(name.as_str().filter(|name| !name.is_empty()).unwrap_or(&id.name));
        match (id.group.as_str(), id.kind.as_str()) {
            ("", "Service") => {
                self.certain.extend(SERVING_CERTIFICATE.map(|key| secret(text(&annotations[key]))));
            }
            ("", "Namespace") => {
                self.certain.extend(CA_BUNDLES.map(|name| ObjectId::new("", "ConfigMap", &id.name, name)));
            }
            ("apps", "StatefulSet") => {
                let names = items(&spec["volumeClaimTemplates"]).map(|pvc| text(&pvc["metadata"]["name"]));
                self.pvc_prefixes
                    .extend(names.map(|name| (id.namespace.as_str(), format!("{name}-{}-", id.name))));
            }
            ("cert-manager.io", "Certificate") => self.certain.extend([secret(text(&spec["secretName"]))]),
            // With a manifest, the target may be of any kind.
            ("external-secrets.io", "ExternalSecret") if spec["target"]["manifest"].is_null() => {
                let creates = !matches!(text(&spec["target"]["creationPolicy"]), "Merge" | "None");
                self.certain.extend(creates.then(|| or_own_name(&spec["target"]["name"])));
            }
            ("bitnami.com", "SealedSecret") => {
                self.certain.extend([secret(&id.name), or_own_name(&spec["template"]["metadata"]["name"])]);
            }
            // These only configure a controller.
            ("monitoring.coreos.com", "ServiceMonitor" | "PodMonitor" | "PrometheusRule" | "Probe")
            | ("gateway.networking.k8s.io" | "networking.istio.io", _)
            | ("external-secrets.io", "SecretStore" | "ClusterSecretStore")
            | ("secrets-store.csi.x-k8s.io", "SecretProviderClass") => {}
            ("rbac.authorization.k8s.io", _) => self.open_ended.push(object),
            _ if id.is_custom_resource() => self.open_ended.push(object),
            _ => {}
        }
    }

    pub(crate) fn creation(&self, id: &ObjectId) -> Creation {
        let is_its_pvc = |(namespace, prefix): &(&str, String)| {
            let ordinal = id.name.strip_prefix(prefix);
            *namespace == id.namespace && ordinal.is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
        };
        if self.certain.contains(id)
            || (id.kind == "PersistentVolumeClaim" && self.pvc_prefixes.iter().any(is_its_pvc))
        {
            return Creation::Certain;
        }
        let creator = if self.unissued.contains(id) {
            "cert-manager, which is not installed here,".into()
        } else if self.is_synced_on_mount(id) {
            "the CSI driver".into()
        } else if let Some(PlannedObject { id: by, .. }) =
            self.open_ended.iter().find(|by| self.may_create(by, id))
        {
            if by.is_custom_resource() {
                format!("the controller of {by}")
            } else {
                format!("a pod with {by}")
            }
        } else if self.plan.brings_namespace(&id.namespace) {
            "a controller that populates new namespaces".into()
        } else {
            return Creation::Never;
        };
        Creation::Possible(creator)
    }

    /// The Secrets Store CSI driver creates the Secrets of a SecretProviderClass while any pod mounts its volume.
    fn is_synced_on_mount(&self, id: &ObjectId) -> bool {
        let may_sync = |attributes: &Value| {
            let name = text(&attributes["secretProviderClass"]);
            let class = self.plan.objects().iter().find(|object| {
                object.id.kind == "SecretProviderClass"
                    && object.id.namespace == id.namespace
                    && object.id.name == name
            });
            class.is_none_or(|class| {
                items(&class.manifest()["spec"]["secretObjects"])
                    .any(|secret| secret["secretName"] == id.name)
            })
        };
        id.kind == "Secret"
            && self
                .csi_volumes
                .iter()
                .any(|(namespace, attributes)| *namespace == id.namespace && may_sync(attributes))
    }

    /// Charts have Jobs that write a Secret for the Deployment beside them, and operators write credentials.
    fn may_create(&self, by: &PlannedObject, id: &ObjectId) -> bool {
        let plural = format!("{}{}", id.kind.to_lowercase(), if id.kind.ends_with('s') { "es" } else { "s" });
        let allows = |rule: &Value| {
            let has =
                |field: &str, word: &str| items(&rule[field]).any(|given| given == word || given == "*");
            has("resources", &plural) && has("verbs", "create")
        };
        // Provisioners generate the names of volumes, so only an object that has this name in it may create it.
        if id.kind == "PersistentVolume" {
            return by.id.is_custom_resource()
                && by.manifest().to_string().contains(&format!("\"{}\"", id.name));
        }
        match by.id.kind.as_str() {
            _ if by.id.is_custom_resource() => true,
            "Role" | "ClusterRole" => items(&by.manifest()["rules"]).any(allows),
            // The rules of a role outside the payload are unknown.
            _ => {
                let role = &by.manifest()["roleRef"];
                !self
                    .open_ended
                    .iter()
                    .any(|other| role["name"] == other.id.name && role["kind"] == other.id.kind)
            }
        }
    }
}
