//! Proves with a short-lived pod that a workload's pods could start the guard and reach the daemon (E142).

use std::time::Duration;

use flagship_k8s_api::{GUARD_NAME, MULTICLUSTER_LABEL};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::client::cluster::Cluster;
use crate::guard::pod::AVOIDS;
use crate::model::error::{ApiError, permitted};
use crate::model::guard::{GuardConfig, restricts_egress};
use crate::model::json::{hex_hash, items, text};
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::model::owner::Owner;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::preflight::node_filter::accepts;
use crate::status::serving::PodReason;

/// Names the MultiCluster of a trial pod. Also a readiness gate that nobody opens, so Services send the pod no traffic.
const TRIAL_LABEL: &str = "kube-vip.io/guard-trial";
/// Allows for pulling the image.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(500);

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
}

/// A pod that NetworkPolicies treat like those of a workload.
#[derive(Debug, Clone, PartialEq)]
pub struct GuardTrial {
    /// Changes with all that the result depends on.
    pub hash: String,
    /// Where its pod runs.
    pub namespace: String,
    template: Value,
    config: GuardConfig,
    /// `None` for the pods of operators.
    workload: Option<PlannedObject>,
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
        let spec = ["hostNetwork", "imagePullSecrets", "nodeSelector", "serviceAccountName"]
            .map(|field| &template["spec"][field]);
        let hash = hex_hash(&json!([
            namespace,
            template.is_null(),
            template["metadata"]["labels"],
            spec,
            image,
            address,
            key
        ]));
        Self { hash, namespace: namespace.into(), template, config: config.clone(), workload: None }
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

    /// `account` is its ServiceAccount and also its controller, so no workload adopts it.
    pub(super) fn pod(&self, owner: &Owner, labels: &Value, account: &Value) -> Value {
        let (like, account) = (&self.template["spec"], &account["metadata"]);
        let mut container = self.config.container(&["probe"], like);
        // With less CPU, a busy node takes many seconds to start the container.
        container["resources"] =
            json!({"requests": {"cpu": "50m", "memory": "4Mi"}, "limits": {"cpu": "1", "memory": "32Mi"}});
        let mut labels = labels.as_object().cloned().unwrap_or_default();
        labels.remove(MULTICLUSTER_LABEL);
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
        for field in [
            "hostNetwork",
            "imagePullSecrets",
            "nodeSelector",
            "runtimeClassName",
            "securityContext",
            "tolerations",
        ] {
            if let Some(value) = like.get(field) {
                pod["spec"][field] = value.clone();
            }
        }
        pod
    }
}

impl Cluster {
    /// Runs a trial. `attempt` picks the node. The caller deletes the pods with [`Self::delete_guard_trials`].
    pub async fn try_guard(&self, plan: &Plan, trial: &GuardTrial, attempt: usize) -> Result<(), TrialError> {
        let mut label_sets = vec![trial.template["metadata"]["labels"].clone()];
        match &trial.workload {
            Some(workload) => {
                // A full quota also refuses the pod without a guard, and says nothing about the guard.
                if let Err(error) =
                    self.try_pod(plan, &workload.with_guard(&trial.config, &plan.owner().label())).await
                    && (error.is_transient() || self.try_pod(plan, workload).await.is_ok())
                {
                    return Err(error.into());
                }
            }
            // Their labels are not known in advance, so every policy that could select them is tried.
            None => {
                let visit = |policy: Value| {
                    let labels = &policy["spec"]["podSelector"]["matchLabels"];
                    if restricts_egress(&policy) && !label_sets.contains(labels) {
                        label_sets.push(labels.clone());
                    }
                };
                self.for_each_in("networking.k8s.io", "NetworkPolicy", &trial.namespace, visit).await?;
            }
        }
        // Only pods that the daemon sees get permits.
        let (api, one) = (self.pods(&trial.namespace), ListParams::default().limit(1));
        self.ask(Verb::List, "pods", || api.list_metadata(&one)).await?;
        let account = self.trial_account(trial).await?;
        // The pod bypasses the scheduler, because the anti-affinity of the workload's pods would repel its labels.
        let mut nodes = permitted(self.ready_nodes().await)?.unwrap_or_default();
        nodes.retain(|node| accepts(node, &trial.template["spec"]));
        for labels in &label_sets {
            let mut pod = trial.pod(plan.owner(), labels, &account);
            if let Some(node) = nodes.get(attempt % nodes.len().max(1)) {
                pod["spec"]["nodeName"] = node["metadata"]["name"].clone();
            }
            let name = self.create_trial_pod(trial, pod).await?;
            // The workload's pods start only if the daemon may remove their gate.
            let params = PatchParams::default();
            let patch = Patch::Merge(json!({"metadata": {"annotations": {AVOIDS: ""}}}));
            self.ask(Verb::Apply, "a trial pod", || api.patch(&name, &params, &patch)).await?;
            self.await_trial_pod(&ObjectId::new("", "Pod", &trial.namespace, &name)).await?;
        }
        Ok(())
    }

    /// On a standby the payload's own ServiceAccount does not exist yet, and the default one stands in.
    async fn trial_account(&self, trial: &GuardTrial) -> Result<Value, TrialError> {
        let own = trial.template["spec"]["serviceAccountName"].as_str().filter(|name| !name.is_empty());
        for name in [own, Some("default")].into_iter().flatten() {
            if let Some(account) =
                self.whole(&ObjectId::new("", "ServiceAccount", &trial.namespace, name), "v1").await?
            {
                return Ok(account);
            }
        }
        Err(TrialError::Failed(format!(
            "namespace {} or its default ServiceAccount does not exist: create it",
            trial.namespace
        )))
    }

    async fn create_trial_pod(&self, trial: &GuardTrial, pod: Value) -> Result<String, TrialError> {
        let mut pod: DynamicObject = serde_json::from_value(pod)
            .map_err(|error| TrialError::Failed(format!("the pod template is invalid: {error}")))?;
        let (api, params) = (self.pods(&trial.namespace), PostParams::default());
        let mut created = self.call(Verb::Apply, "a trial pod", api.create(&params, &pod)).await;
        if created.as_ref().is_err_and(|error| error.code() == 403) {
            // A LimitRange may demand more, and admits the workload's own resources.
            pod.data["spec"]["containers"][0] = trial.config.container(&["probe"], &trial.template["spec"]);
            created = self.call(Verb::Apply, "a trial pod", api.create(&params, &pod)).await;
        }
        Ok(created?.name_any())
    }

    async fn await_trial_pod(&self, id: &ObjectId) -> Result<(), TrialError> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            sleep(POLL).await;
            let pod = self
                .whole(id, "v1")
                .await?
                .ok_or_else(|| TrialError::Failed("the pod was deleted".into()))?;
            if is_node_full(&pod) {
                return Err(TrialError::NodeFull);
            }
            if let Some(verdict) = verdict(&pod, Instant::now() >= deadline) {
                return verdict.map_err(TrialError::Failed);
            }
        }
    }

    /// Deletes this member's trial pods in a namespace, including those of an earlier process.
    pub async fn delete_guard_trials(&self, owner: &Owner, namespace: &str) -> Result<(), ApiError> {
        let (api, params) = (self.pods(namespace), DeleteParams::default());
        let selector = ListParams::default().labels(&format!("{TRIAL_LABEL}={}", owner.label()));
        for pod in self.ask(Verb::List, "pods", || api.list_metadata(&selector)).await? {
            let name = pod.name_any();
            match self.ask(Verb::Delete, "a trial pod", || api.delete(&name, &params)).await {
                Err(error) if error.code() != 404 => return Err(error),
                _ => {}
            }
        }
        Ok(())
    }
}

/// Whether the kubelet rejected the pod for lack of a resource.
pub(super) fn is_node_full(pod: &Value) -> bool {
    text(&pod["status"]["reason"]).starts_with("OutOf")
}

/// `None` while it runs. The container decides, because an injected sidecar may keep the pod from ending.
pub(super) fn verdict(pod: &Value, is_late: bool) -> Option<Result<(), String>> {
    let probe = items(&pod["status"]["containerStatuses"]).find(|one| one["name"] == GUARD_NAME);
    let ended = probe.map_or(&Value::Null, |probe| &probe["state"]["terminated"]);
    let message: String = text(&ended["message"]).trim().chars().take(400).collect();
    match ended["exitCode"].as_i64() {
        Some(0) => Some(Ok(())),
        Some(_) if !message.is_empty() => Some(Err(message)),
        code if code.is_some() || is_late || pod["status"]["phase"] == "Failed" => {
            Some(Err(PodReason::of(pod).map_or_else(|| "timed out".into(), |reason| reason.text)))
        }
        _ => None,
    }
}
