//! Runs a trial: first the checks that need no pod, then a pod on a node.

use std::time::Duration;

use flagship_k8s_api::{APPLIED_ANNOTATION, GUARD_NAME};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::client::cluster::Cluster;
use crate::guard::admission::breakage;
use crate::guard::blocked::is_unstartable;
use crate::guard::pod::AVOIDS;
use crate::guard::policies::PodPolicies;
use crate::guard::trial::{GuardTrial, TIMEOUT, TRIAL_LABEL, TrialError};
use crate::guard::trial_node::TrialNode;
use crate::model::error::{ApiError, permitted};
use crate::model::guard::restricts_egress;
use crate::model::json::{hex_hash, items, text};
use crate::model::object::{ObjectId, annotation};
use crate::model::observer::Verb;
use crate::model::owner::Owner;
use crate::plan::Plan;
use crate::plan::references::service_account;
use crate::status::serving::PodReason;

const POLL: Duration = Duration::from_millis(500);
/// A name that no Secret has. Admission adds a ServiceAccount's pull Secrets only to pods that name none.
const NO_PULL_SECRET: &str = "flagship-no-pull-secret";

/// A trial whose workload would be admitted with a working guard.
#[derive(Debug)]
pub struct PreparedTrial {
    /// The real pod's spec, as far as possible after admission. It decides which nodes must pass.
    pub spec: Value,
    /// The same for trials that need the same of a node: the image, the credentials to pull it, and a route to the daemon.
    pub node_needs: String,
    /// Set while a policy of the payload is not in place: a pod that passes then proves too little.
    pub unproven: Option<String>,
    trial: GuardTrial,
    owner: Owner,
    account: Value,
    label_sets: Vec<Value>,
}

impl PreparedTrial {
    /// Makes only reads and dry runs.
    pub async fn new(cluster: &Cluster, plan: &Plan, trial: &GuardTrial) -> Result<Self, TrialError> {
        // Only pods that the daemon sees get permits.
        let (api, one) = (cluster.pods(&trial.namespace), ListParams::default().limit(1));
        cluster.ask(Verb::List, "pods", || api.list_metadata(&one)).await?;
        let account = cluster.trial_account(trial).await?;
        let mut pod = cluster.admitted_guard(plan, trial, &account).await?;
        if !pod["spec"].is_object() {
            pod = json!({"spec": {}});
        }
        let mut spec = pod["spec"].take();
        let own = service_account(&trial.template["spec"], &trial.namespace);
        if account["metadata"]["name"] != own.name && trial.template["spec"]["imagePullSecrets"][0].is_null()
        {
            // The real pod gets the pull Secrets of its own account, not those of the stand-in.
            let planned = plan.objects().iter().find(|object| object.id == own);
            match planned.map(|account| account.manifest()["imagePullSecrets"].clone()) {
                Some(secrets) if secrets[0].is_object() => spec["imagePullSecrets"] = secrets,
                _ if account["imagePullSecrets"][0].is_null() => {}
                _ => spec["imagePullSecrets"] = json!([{"name": NO_PULL_SECRET}]),
            }
        }
        if trial.workload.as_ref().is_some_and(|workload| workload.id.is("apps", "DaemonSet")) {
            // Its controller adds this.
            let cordons = json!({"key": "node.kubernetes.io/unschedulable", "operator": "Exists", "effect": "NoSchedule"});
            spec["tolerations"] = items(&spec["tolerations"]).cloned().chain([cordons]).collect();
        }
        let mut label_sets = vec![pod["metadata"]["labels"].clone()];
        if trial.workload.is_none() {
            // The labels of operators' pods are not known in advance, so every policy that could select them is tried.
            let visit = |policy: Value| {
                let labels = &policy["spec"]["podSelector"]["matchLabels"];
                if restricts_egress(&policy) && !label_sets.contains(labels) {
                    label_sets.push(labels.clone());
                }
            };
            cluster.for_each_in("networking.k8s.io", "NetworkPolicy", &trial.namespace, visit).await?;
        }
        let needs = ["hostNetwork", "imagePullSecrets", "runtimeClassName"].map(|field| &spec[field]);
        let (config, name) = (&trial.config, &account["metadata"]["name"]);
        Ok(Self {
            node_needs: hex_hash(&(&trial.namespace, name, needs, &config.image, &config.address)),
            unproven: cluster.missing_policy(trial).await?,
            spec,
            trial: trial.clone(),
            owner: plan.owner().clone(),
            account,
            label_sets,
        })
    }

    /// Runs its pods on this node, or where the scheduler puts them. The caller deletes them with
    /// [`Cluster::delete_guard_trials`].
    pub async fn run(&self, cluster: &Cluster, node: Option<&str>) -> Result<(), TrialError> {
        let api = cluster.pods(&self.trial.namespace);
        for labels in &self.label_sets {
            let mut pod = self.trial.pod(&self.owner, &self.spec, labels, &self.account);
            // The pod bypasses the scheduler, because the anti-affinity of the workload's pods would repel its labels.
            if let Some(node) = node {
                pod["spec"]["nodeName"] = node.into();
            }
            let created = cluster.create_trial_pod(&self.trial, &pod, false).await?;
            check_admission(&pod, &json!(created))?;
            // The workload's pods start only if the daemon may remove their gate.
            let (name, params) = (created.name_any(), PatchParams::default());
            let patch = Patch::Merge(json!({"metadata": {"annotations": {AVOIDS: ""}}}));
            match cluster.ask(Verb::Apply, "a trial pod", || api.patch(&name, &params, &patch)).await {
                Err(error) if error.code() != 404 => return Err(error.into()),
                _ => cluster.await_trial_pod(&ObjectId::new("", "Pod", &self.trial.namespace, &name)).await?,
            }
        }
        Ok(())
    }
}

fn check_admission(sent: &Value, admitted: &Value) -> Result<(), TrialError> {
    breakage(sent, admitted).map_or(Ok(()), |change| {
        Err(TrialError::Failed(format!(
            "after admission, {change}: exclude these pods from the webhook or policy that changes them"
        )))
    })
}

impl Cluster {
    /// Runs a trial on one node, which `attempt` picks. The caller deletes the pods with [`Self::delete_guard_trials`].
    pub async fn try_guard(&self, plan: &Plan, trial: &GuardTrial, attempt: usize) -> Result<(), TrialError> {
        let prepared =
            PreparedTrial::new(self, plan, &trial.clone().under(&PodPolicies::of(plan, None))).await?;
        if let Some(why) = prepared.unproven {
            return Err(TrialError::Inconclusive(why));
        }
        let mut nodes = TrialNode::list(self).await?;
        nodes.retain(|node| node.accepts(&prepared.spec));
        prepared.run(self, nodes.get(attempt % nodes.len().max(1)).map(|node| node.name.as_str())).await
    }

    /// Checks what admission does to the workload's guarded pod, and returns the closest thing to that pod.
    async fn admitted_guard(
        &self,
        plan: &Plan,
        trial: &GuardTrial,
        account: &Value,
    ) -> Result<Value, TrialError> {
        let Some(workload) = &trial.workload else { return Ok(Value::Null) };
        let guarded = workload.with_guard(&trial.config, &plan.owner().label());
        match self.admitted_pod(plan, &guarded).await {
            Ok(Some(admitted)) => {
                let admitted = json!(admitted);
                check_admission(&guarded.template_to_guard().unwrap_or_default(), &admitted)?;
                return Ok(admitted);
            }
            Err(error) if error.is_transient() => return Err(error.into()),
            // A full quota also refuses the pod without a guard, and says nothing about the guard.
            Err(error) if permitted(self.admitted_pod(plan, workload).await)?.is_some() => {
                return Err(error.into());
            }
            _ => {}
        }
        // A refusal does not show the changed pod. A trial pod with the same metadata is the next best thing.
        let (metadata, spec) = (&trial.template["metadata"], &trial.template["spec"]);
        let mut pod = trial.pod(plan.owner(), spec, &metadata["labels"], account);
        let mut annotations = metadata["annotations"].as_object().cloned().unwrap_or_default();
        // These must name a container of the pod.
        annotations.retain(|name, _| !name.starts_with("container.apparmor."));
        pod["metadata"]["annotations"] = annotations.into();
        let mut admitted = json!(self.create_trial_pod(trial, &pod, true).await?);
        check_admission(&pod, &admitted)?;
        for field in ["affinity", "nodeName"] {
            if let (Some(value), Some(admitted)) = (spec.get(field), admitted["spec"].as_object_mut()) {
                admitted.insert(field.into(), value.clone());
            }
        }
        Ok(admitted)
    }

    async fn missing_policy(&self, trial: &GuardTrial) -> Result<Option<String>, ApiError> {
        for policy in &trial.policies {
            let live = permitted(self.read(policy).await)?.flatten().map(|live| live.metadata);
            let live = live.filter(|live| live.deletion_timestamp.is_none());
            if live.is_none_or(|live| annotation(&live, APPLIED_ANNOTATION) != Some(policy.hash())) {
                return Ok(Some(format!(
                    "{} may keep pods from getting permits, and cannot be tested until the payload is applied in this \
                     cluster: move it out of the payload, and apply it in every cluster",
                    policy.id
                )));
            }
        }
        Ok(None)
    }

    /// On a standby the payload's own ServiceAccount does not exist yet, and the default one stands in.
    async fn trial_account(&self, trial: &GuardTrial) -> Result<Value, TrialError> {
        let own = service_account(&trial.template["spec"], &trial.namespace);
        for account in [own, ObjectId::new("", "ServiceAccount", &trial.namespace, "default")] {
            if let Some(account) = self.whole(&account, "v1").await? {
                return Ok(account);
            }
        }
        Err(TrialError::Failed(format!(
            "namespace {} or its default ServiceAccount does not exist: create it",
            trial.namespace
        )))
    }

    async fn create_trial_pod(
        &self,
        trial: &GuardTrial,
        pod: &Value,
        dry_run: bool,
    ) -> Result<DynamicObject, TrialError> {
        let mut pod: DynamicObject = serde_json::from_value(pod.clone())
            .map_err(|error| TrialError::Failed(format!("the pod template is invalid: {error}")))?;
        let (api, params) = (self.pods(&trial.namespace), PostParams { dry_run, ..PostParams::default() });
        let verb = if dry_run { Verb::DryRun } else { Verb::Apply };
        let is_quota = |error: &ApiError| matches!(error, ApiError::Refused { code: 403, message, .. } if message.contains("exceeded quota"));
        let mut created = self.call(verb, "a trial pod", api.create(&params, &pod)).await;
        if created.as_ref().is_err_and(|error| error.code() == 403) {
            // A LimitRange may demand more, and admits the workload's own resources.
            pod.data["spec"]["containers"][0] = trial.config.container(&["probe"], &trial.template["spec"]);
            created = self.call(verb, "a trial pod", api.create(&params, &pod)).await;
        }
        created.map_err(|error| if is_quota(&error) { TrialError::QuotaFull(error) } else { error.into() })
    }

    async fn await_trial_pod(&self, id: &ObjectId) -> Result<(), TrialError> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            sleep(POLL).await;
            let pod = self.whole(id, "v1").await?.unwrap_or_default();
            if let Some(verdict) = verdict(&pod, Instant::now() >= deadline) {
                return verdict;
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

/// `None` while it runs. The container decides, because an injected sidecar may keep the pod from ending.
pub(super) fn verdict(pod: &Value, is_late: bool) -> Option<Result<(), TrialError>> {
    let probe = items(&pod["status"]["containerStatuses"]).find(|one| one["name"] == GUARD_NAME);
    let state = probe.map_or(&Value::Null, |probe| &probe["state"]);
    let message: String = text(&state["terminated"]["message"]).trim().chars().take(400).collect();
    let reason = || PodReason::of(pod).map_or_else(|| "timed out".into(), |reason| reason.text);
    Some(Err(match state["terminated"]["exitCode"].as_i64() {
        Some(0) => return Some(Ok(())),
        _ if pod.is_null() || pod["metadata"]["deletionTimestamp"].is_string() => {
            TrialError::Inconclusive("the pod was deleted".into())
        }
        _ if text(&pod["status"]["reason"]).starts_with("OutOf") => TrialError::NodeFull,
        // The kubelet has rejected or evicted it.
        _ if pod["status"]["phase"] == "Failed" && pod["status"]["reason"].is_string() => {
            TrialError::Inconclusive(reason())
        }
        Some(_) => TrialError::Failed(if message.is_empty() { reason() } else { message }),
        None if is_late && is_unstartable(state) => TrialError::Failed(reason()),
        None if is_late || pod["status"]["phase"] == "Failed" => TrialError::Inconclusive(reason()),
        None => return None,
    }))
}
