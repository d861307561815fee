//! Whether a payload's pods would be admitted. The API server accepts a Deployment without looking at its pods, so a standby
//! dry-runs one pod of each workload.

use kube::api::{DynamicObject, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use crate::client::cluster::{Cluster, concurrently};
use crate::model::error::ApiError;
use crate::model::observer::Verb;
use crate::model::pod_template::{pod_template, runs_something};
use crate::plan::Plan;
use crate::plan::object::PlannedObject;
use crate::preflight::demand::Demand;
use crate::preflight::hindrance::Hindrance;

/// The name of a pod that is never made.
const TRIAL: &str = "flagship-tries-this";
/// The uid of its owner, which there is not.
const NOBODY: &str = "00000000-0000-0000-0000-000000000000";

impl Cluster {
    /// Why the payload would not run here, by dry runs and reads. It need not be complete: what only its own controllers know
    /// nobody can try. [`Cluster::preflight_start`] also reports the findings that are no [`Hindrance`].
    ///
    /// # Errors
    /// The API server did not say; asking again may help.
    pub async fn would_run(&self, plan: &Plan) -> Result<Vec<Hindrance>, ApiError> {
        let (mut found, demands) = self.try_admission(plan).await?;
        found.extend(self.check_references(plan).await?.hindrances);
        found.extend(self.capacity_hindrance(&demands).await);
        Ok(found)
    }

    /// Dry-runs one pod of each workload. Also returns the pods as they were admitted.
    pub(crate) async fn try_admission(&self, plan: &Plan) -> Result<(Vec<Hindrance>, Vec<Demand>), ApiError> {
        let pods =
            plan.objects().iter().map(|object| async move { (object, self.try_pod(plan, object).await) });
        let mut pods = concurrently(Vec::from_iter(pods)).await;
        pods.sort_by_key(|(object, _)| &object.id);
        let (mut found, mut demands) = (Vec::new(), Vec::new());
        for (object, tried) in pods {
            let admitted = match tried {
                Ok(admitted) => admitted,
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => {
                    found.push(Hindrance::PodRefused { of: object.id.clone(), error });
                    None
                }
            };
            demands.extend(Demand::new(&object.id, &object.manifest(), admitted));
        }
        Ok((found, demands))
    }

    /// The admitted spec of the object's pods; `None` if it has none, or a dry run cannot tell.
    pub(crate) async fn try_pod(
        &self,
        plan: &Plan,
        object: &PlannedObject,
    ) -> Result<Option<Value>, ApiError> {
        // A bare Pod was tried as what it is.
        if object.id.kind == "Pod" || !runs_something(&object.manifest()) {
            return Ok(None);
        }
        Ok(self.admitted_pod(plan, object).await?.and_then(|pod| pod.data.get("spec").cloned()))
    }

    /// One of the object's pods as it would be admitted, even if it runs none at the moment.
    pub(crate) async fn admitted_pod(
        &self,
        plan: &Plan,
        object: &PlannedObject,
    ) -> Result<Option<DynamicObject>, ApiError> {
        let Some(mut pod) = trial_pod(object) else { return Ok(None) };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod"));
        let api = self.api(&resource, &object.id.namespace);
        let params = PostParams { dry_run: true, ..Default::default() };
        let what = format!("a pod of {}", object.id);
        let mut tried = self.ask(Verb::DryRun, &what, || api.create(&params, &pod)).await;
        // The payload's own ServiceAccount does not exist yet, and admission stops there. The default one stands in.
        if tried
            .as_ref()
            .is_err_and(|error| concerns_account(error) && plan.brings_what_is_missing(&object.id, error))
            && let Some(spec) = pod.data["spec"].as_object_mut()
        {
            spec.retain(|field, _| !field.starts_with("serviceAccount"));
            tried = self.ask(Verb::DryRun, &what, || api.create(&params, &pod)).await;
            if tried.as_ref().is_err_and(concerns_account) {
                return Ok(None);
            }
        }
        match tried {
            Ok(admitted) => Ok(Some(admitted)),
            Err(error) if plan.brings_what_is_missing(&object.id, &error) || !says_anything(&error) => {
                Ok(None)
            }
            Err(error) if error.code() == 403 && plan.rules_over_pods(&object.id.namespace) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// Whether a refusal may depend on the pod's ServiceAccount, as OpenShift's security context constraints do.
fn concerns_account(error: &ApiError) -> bool {
    let ApiError::Refused { message, .. } = error else { return false };
    let message = message.to_lowercase().replace([' ', '-'], "");
    message.contains("serviceaccount") || message.contains("securitycontextconstraint")
}

/// One pod as the workload's controller would make it.
fn trial_pod(object: &PlannedObject) -> Option<DynamicObject> {
    let manifest = object.manifest();
    let template = pod_template(&object.id, &manifest)?;
    // Policies refuse pods that nobody looks after.
    let owner = json!({"apiVersion": object.resource.api_version, "kind": object.id.kind, "name": object.id.name,
        "uid": NOBODY, "controller": true});
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": TRIAL,
            "namespace": object.id.namespace,
            "labels": template["metadata"]["labels"],
            "annotations": template["metadata"]["annotations"],
            "ownerReferences": [owner],
        },
        "spec": template["spec"],
    });
    // A StatefulSet puts its claims among the pod's volumes.
    let claims = manifest["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten();
    for claim in claims {
        let name = &claim["metadata"]["name"];
        let claimed = format!("{}-{}-0", name.as_str().unwrap_or_default(), object.id.name);
        let volume = json!({"name": name, "persistentVolumeClaim": {"claimName": claimed}});
        match &mut pod["spec"]["volumes"] {
            Value::Array(volumes) => {
                volumes.retain(|other| other["name"] != *name);
                volumes.push(volume);
            }
            none => *none = json!([volume]),
        }
    }
    serde_json::from_value(pod).ok()
}

/// Whether a refusal says that pods would be refused, too. Controllers make them, who may do so though we may not; and a
/// webhook with side effects is not asked in a dry run.
fn says_anything(error: &ApiError) -> bool {
    let ApiError::Refused { message, .. } = error else { return true };
    !message.contains("cannot create resource \"pods\"") && !message.contains("does not support dry run")
}
