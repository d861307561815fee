//! What a trial stands for, and its short-lived pod, which proves that a workload's pods could start the guard and reach the
//! daemon (E142).

use std::time::Duration;

use flagship_k8s_api::{GUARD_LABEL, MULTICLUSTER_LABEL};
use serde_json::{Value, json};

use crate::guard::policies::PodPolicies;
use crate::model::error::ApiError;
use crate::model::guard::GuardConfig;
use crate::model::json::hex_hash;
use crate::model::owner::Owner;
use crate::plan::object::PlannedObject;

/// Names the MultiCluster of a trial pod. Also a readiness gate that nobody opens, so Services send the pod no traffic.
pub(super) const TRIAL_LABEL: &str = "kube-vip.io/guard-trial";
/// Allows for pulling the image.
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
/// The fields that a trial pod takes from the pod that it stands for.
const POD_FIELDS: [&str; 6] =
    ["hostNetwork", "imagePullSecrets", "nodeSelector", "runtimeClassName", "securityContext", "tolerations"];

/// Why a trial did not pass.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrialError {
    /// A request failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The pod did not start, or got no answer.
    #[error("{0}")]
    Failed(String),
    /// Its node had no capacity, which says nothing about the guard.
    #[error("its node had no capacity for it; retrying on the next node")]
    NodeFull,
    /// A ResourceQuota had no capacity, which says nothing about the guard.
    #[error(transparent)]
    QuotaFull(ApiError),
    /// Nothing was proven or disproven, as with a slow pull or an unresponsive node.
    #[error("{0}")]
    Inconclusive(String),
}

/// A pod that NetworkPolicies treat like those of a workload.
#[derive(Debug, Clone, PartialEq)]
pub struct GuardTrial {
    /// Changes with all that the result depends on.
    pub hash: String,
    /// Where its pod runs.
    pub namespace: String,
    pub(super) template: Value,
    pub(super) config: GuardConfig,
    /// `None` for the pods of operators.
    pub(super) workload: Option<PlannedObject>,
    /// Those of the payload that must be in place.
    pub(super) policies: Vec<PlannedObject>,
}

impl GuardTrial {
    /// For a workload; `None` if it cannot be guarded.
    pub fn of(workload: &PlannedObject, config: &GuardConfig) -> Option<Self> {
        let template = workload.template_to_guard().filter(|_| workload.guard_obstacles().is_empty())?;
        Some(Self { workload: Some(workload.clone()), ..Self::new(&workload.id.namespace, template, config) })
    }

    /// For the pods of operators in a namespace.
    pub fn of_operators(namespace: &str, config: &GuardConfig) -> Self {
        Self::new(namespace, Value::Null, config)
    }

    fn new(namespace: &str, template: Value, config: &GuardConfig) -> Self {
        let GuardConfig { image, address, key } = config;
        let fields = POD_FIELDS.iter().chain(&["affinity", "nodeName", "serviceAccountName"]);
        let spec = Vec::from_iter(fields.map(|field| &template["spec"][field]));
        let hash = hex_hash(&json!([
            namespace,
            template.is_null(),
            template["metadata"]["labels"],
            template["metadata"]["annotations"],
            spec,
            image,
            address,
            key
        ]));
        Self {
            hash,
            namespace: namespace.into(),
            template,
            config: config.clone(),
            workload: None,
            policies: Vec::new(),
        }
    }

    /// The same trial under the payload's policies.
    #[doc(hidden)]
    #[must_use]
    pub fn under(mut self, policies: &PodPolicies) -> Self {
        self.policies = policies.affecting(&self.namespace);
        if !self.policies.is_empty() {
            self.hash =
                hex_hash(&(&self.hash, Vec::from_iter(self.policies.iter().map(PlannedObject::hash))));
        }
        self
    }

    /// Whether this is a trial pod, which has its workload's labels but is not part of the payload.
    pub fn is_pod(pod: &Value) -> bool {
        pod["metadata"]["labels"][TRIAL_LABEL].is_string()
    }

    /// Whose pods it stands for.
    pub fn subject(&self) -> String {
        self.workload
            .as_ref()
            .map_or_else(|| "the pods of operators".into(), |workload| workload.id.to_string())
    }

    /// `like` is the spec of the pod that it stands for. `account` is its ServiceAccount and also its controller, so no
    /// workload adopts it. It has no annotations: they may claim the real pod's IP address, or inject containers that wait
    /// for the payload.
    pub(super) fn pod(&self, owner: &Owner, like: &Value, labels: &Value, account: &Value) -> Value {
        let account = &account["metadata"];
        let mut container = self.config.container(&["probe"], like);
        // With less CPU, a busy node takes many seconds to start the container.
        container["resources"] =
            json!({"requests": {"cpu": "50m", "memory": "4Mi"}, "limits": {"cpu": "1", "memory": "32Mi"}});
        let mut labels = labels.as_object().cloned().unwrap_or_default();
        labels.retain(|name, _| name != MULTICLUSTER_LABEL && name != GUARD_LABEL);
        labels.insert(TRIAL_LABEL.into(), owner.label().into());
        let mut pod = json!({
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {
                "generateName": "flagship-guard-trial-",
                "namespace": self.namespace,
                "labels": labels,
                "ownerReferences": [{"apiVersion": "v1", "kind": "ServiceAccount", "name": account["name"], "uid": account["uid"], "controller": true}],
            },
            "spec": {
                "containers": [container],
                "serviceAccountName": account["name"],
                "restartPolicy": "Never",
                "readinessGates": [{"conditionType": TRIAL_LABEL}],
                "activeDeadlineSeconds": TIMEOUT.as_secs() * 2,
                "terminationGracePeriodSeconds": 1,
            },
        });
        for field in POD_FIELDS {
            if let Some(value) = like.get(field) {
                pod["spec"][field] = value.clone();
            }
        }
        pod
    }
}
