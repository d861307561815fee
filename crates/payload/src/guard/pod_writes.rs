//! Lets guarded pods be scheduled, and removes those on lost nodes.

use flagship_k8s_api::GUARD_LABEL;
use flagship_types::Purpose;
use kube::Api;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, Preconditions};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::guard::pod::{AVOIDS, GuardedPod, REVOKED};
use crate::model::error::{ApiError, DeleteError};
use crate::model::json::items;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

impl GuardedPod {
    /// Its kind, namespace and name.
    pub fn id(&self) -> ObjectId {
        ObjectId::new("", "Pod", &self.namespace, &self.name)
    }

    /// The merge patch that removes the guard's gate. A pod's node affinity can be narrowed only while it is gated.
    pub(super) fn ungating(&self, lost_nodes: &[String]) -> Value {
        let spec = self.gated.as_ref().unwrap_or(&Value::Null);
        let gates: Vec<_> =
            items(&spec["schedulingGates"]).filter(|gate| gate["name"] != GUARD_LABEL).collect();
        let mut patch =
            json!({"metadata": {"resourceVersion": self.version}, "spec": {"schedulingGates": gates}});
        patch["metadata"]["annotations"] = json!({AVOIDS: lost_nodes.join(",")});
        if lost_nodes.is_empty() {
            return patch;
        }
        let narrowed = |term: &Value| {
            // A field requirement takes one value only.
            let avoid = lost_nodes
                .iter()
                .map(|node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node]}));
            let fields: Vec<_> = items(&term["matchFields"]).cloned().chain(avoid).collect();
            json!({"matchExpressions": Vec::from_iter(items(&term["matchExpressions"])), "matchFields": fields})
        };
        let mut terms: Vec<_> =
            items(&spec["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"]).map(narrowed).collect();
        if terms.is_empty() {
            terms.push(narrowed(&Value::Null));
        }
        patch["spec"]["affinity"] = json!({"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": terms}}});
        patch
    }
}

impl Cluster {
    /// The pods of a namespace.
    pub fn pods(&self, namespace: &str) -> Api<DynamicObject> {
        self.api(&ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod")), namespace)
    }

    /// Lets a gated pod be scheduled, on any node but these. It takes no write permit: the pod needs its own permit to run.
    pub async fn ungate(&self, pod: &GuardedPod, lost_nodes: &[String]) -> Result<(), ApiError> {
        let (api, params) = (self.pods(&pod.namespace), PatchParams::default());
        let patch = Patch::Merge(pod.ungating(lost_nodes));
        self.ask(Verb::Apply, pod.id(), || api.patch(&pod.name, &params, &patch)).await.map(drop)
    }

    /// Records that a pod gets no more permits. Fails if the pod has changed since it was seen.
    pub async fn revoke(
        &self,
        pod: &GuardedPod,
        permits: &dyn Permits,
        purpose: Purpose,
    ) -> Result<(), DeleteError> {
        let (api, params) = (self.pods(&pod.namespace), PatchParams::default());
        // The UID keeps the annotation from applying to a copy that is restored from a backup.
        let patch = Patch::Merge(
            json!({"metadata": {"resourceVersion": pod.version, "annotations": {REVOKED: pod.uid}}}),
        );
        let permit = || Self::permitted(permits, purpose, None);
        self.retrying(permit, Verb::Apply, pod.id(), || api.patch(&pod.name, &params, &patch)).await??;
        Ok(())
    }

    /// Deletes a pod without waiting for its kubelet. Fails if the pod has changed since it was seen.
    pub async fn force_delete(
        &self,
        pod: &GuardedPod,
        permits: &dyn Permits,
        purpose: Purpose,
    ) -> Result<(), DeleteError> {
        let unchanged =
            Preconditions { uid: Some(pod.uid.clone()), resource_version: Some(pod.version.clone()) };
        let (api, params) =
            (self.pods(&pod.namespace), DeleteParams::default().grace_period(0).preconditions(unchanged));
        let permit = || Self::permitted(permits, purpose, None);
        self.retrying(permit, Verb::Delete, pod.id(), || api.delete(&pod.name, &params)).await??;
        Ok(())
    }

    /// Whether a PVC can be used on only one node at a time.
    pub async fn is_single_node_claim(&self, namespace: &str, name: &str) -> Result<bool, ApiError> {
        let claim = self.whole(&ObjectId::new("", "PersistentVolumeClaim", namespace, name), "v1").await?;
        let is_shared = |mode: &Value| mode == "ReadWriteMany" || mode == "ReadOnlyMany";
        Ok(claim.is_some_and(|claim| !items(&claim["spec"]["accessModes"]).any(is_shared)))
    }
}
