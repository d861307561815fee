//! Creates an autoscaled workload at a given size, and leaves its replicas to the autoscaler from then on.

use std::ops::RangeInclusive;

use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use kube::api::{DynamicObject, ListParams};
use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::client::ownership::is_own;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::plan::object::PlannedObject;
use crate::plan::{Plan, scale_target};

/// KEDA's default for `maxReplicaCount`.
const KEDA_MAX_REPLICAS: u32 = 100;
/// KEDA holds the workload at this size.
const KEDA_PAUSED_REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";

impl Cluster {
    /// The sizes that this cluster's autoscaler allows an object; `None` if it has none.
    pub(crate) async fn replica_bounds(&self, plan: &Plan, id: &ObjectId) -> Option<RangeInclusive<u32>> {
        if let Some(bounds) = planned_bounds(plan, id) {
            return Some(bounds);
        }
        let hpa = self.hpa_of(id).await.ok()??;
        bounds(&serde_json::to_value(hpa).ok()?)
    }

    /// The HorizontalPodAutoscaler in the cluster that scales this object.
    pub(crate) async fn hpa_of(&self, id: &ObjectId) -> Result<Option<HorizontalPodAutoscaler>, ApiError> {
        let (api, all) = (self.typed::<HorizontalPodAutoscaler>(&id.namespace), ListParams::default());
        let hpas = self.ask(Verb::List, "HorizontalPodAutoscalers", || api.list(&all)).await?;
        Ok(hpas.items.into_iter().find(|hpa| {
            let target = &hpa.spec.scale_target_ref;
            target.kind == id.kind && target.name == id.name
        }))
    }

    /// Puts the initial size into the body of a new object, unless admission refuses that: a smaller workload is better
    /// than none.
    pub(super) async fn set_initial_size(&self, replicas: u32, object: &PlannedObject, body: &mut Value) {
        let mut sized = body.clone();
        let Some(spec) = sized.get_mut("spec").and_then(Value::as_object_mut) else { return };
        spec.insert("replicas".into(), replicas.into());
        match self.dry_run(object, &sized, false).await {
            Err(error) if !error.is_transient() => {
                tracing::warn!(object = %object.id, replicas, %error, "cannot create the workload with its \
                     autoscaled replica count; using the replica count in its manifest instead");
            }
            _ => *body = sized,
        }
    }
}

fn planned_bounds(plan: &Plan, id: &ObjectId) -> Option<RangeInclusive<u32>> {
    let target = Some((id.namespace.clone(), id.kind.clone(), id.name.clone()));
    bounds(&plan.objects().iter().find(|object| scale_target(object) == target)?.manifest())
}

/// The bounds of a HorizontalPodAutoscaler or a ScaledObject. Never an empty range.
fn bounds(autoscaler: &Value) -> Option<RangeInclusive<u32>> {
    let number = |field: &str| u32::try_from(autoscaler["spec"][field].as_u64()?).ok();
    let paused = autoscaler["metadata"]["annotations"][KEDA_PAUSED_REPLICAS].as_str();
    let (min, max) = match paused.and_then(|replicas| replicas.parse().ok()) {
        _ if autoscaler["kind"] != "ScaledObject" => {
            (number("minReplicas").unwrap_or(1), number("maxReplicas")?)
        }
        Some(replicas) => (replicas, replicas),
        None => {
            (number("minReplicaCount").unwrap_or(0), number("maxReplicaCount").unwrap_or(KEDA_MAX_REPLICAS))
        }
    };
    (min <= max).then_some(min..=max)
}

/// Whether we applied `spec.replicas` and nobody has changed it since.
fn owns_replicas(live: &DynamicObject) -> bool {
    let ours = live.metadata.managed_fields.iter().flatten().filter(|entry| is_own(entry));
    ours.filter_map(|entry| entry.fields_v1.as_ref())
        .any(|fields| !fields.0["f:spec"]["f:replicas"].is_null())
}

/// Whether we gave the object another size than its manifest has.
pub(super) fn has_initial_size(object: &PlannedObject, live: &DynamicObject) -> bool {
    owns_replicas(live) && live.data["spec"]["replicas"].as_u64() != object.replicas().map(u64::from)
}

/// Keeps `spec.replicas` in the body while we own it: applying without it would reset the workload to one replica.
pub(super) fn keep_initial_size(live: &DynamicObject, body: &mut Value) {
    if let Some(spec) = body.get_mut("spec").and_then(Value::as_object_mut).filter(|_| owns_replicas(live)) {
        spec.entry("replicas").or_insert(Value::Null);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::outline::tests::plan;

    #[test]
    fn bounds_come_from_the_autoscaler_of_that_workload() {
        let (hpa, keda) =
            ("autoscaling/v2, kind: HorizontalPodAutoscaler", "keda.sh/v1alpha1, kind: ScaledObject");
        let paused = format!("{KEDA_PAUSED_REPLICAS}: '4'");
        for (kind, annotations, target, fields, expected) in [
            (hpa, "", "web", "minReplicas: 2, maxReplicas: 20", Some(2..=20)),
            (hpa, "", "web", "maxReplicas: 5", Some(1..=5)),
            (hpa, "", "other", "maxReplicas: 5", None),
            (hpa, "", "web", "minReplicas: 6, maxReplicas: 5", None),
            (keda, "", "web", "", Some(0..=100)),
            (keda, "", "web", "minReplicaCount: 3, maxReplicaCount: 7", Some(3..=7)),
            (keda, paused.as_str(), "web", "maxReplicaCount: 7", Some(4..=4)),
        ] {
            let yaml = format!(
                "{{apiVersion: {kind}, metadata: {{name: a, annotations: {{{annotations}}}}}, \
                 spec: {{scaleTargetRef: {{kind: Deployment, name: {target}}}, {fields}}}}}"
            );
            let [group, kind, namespace, name] = ["apps", "Deployment", "default", "web"].map(String::from);
            let web = ObjectId { group, kind, namespace, name };
            assert_eq!(planned_bounds(&plan("default", "paris", &yaml), &web), expected, "{yaml}");
        }
    }
}
