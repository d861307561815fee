//! Fields that the payload names and somebody else sets by design. They stay as they are in the cluster: to write them
//! back would be a fight that nobody wins.

use flagship_k8s_api::APPLIED_ANNOTATION;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use serde_json::Value;

use crate::apply::autoscaling::{has_initial_size, keep_initial_size};
use crate::client::cluster::Cluster;
use crate::client::ownership::{RESTARTED_AT, is_own};
use crate::model::json::text;
use crate::model::object::annotation;
use crate::model::quantity::quantity;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;

/// Puts what the cluster has into the object that is about to be written, where that is its business. Returns whether it
/// changed anything: the write is then good for the version that was looked at only.
/// `scaled`: an autoscaler decides how many replicas there are.
pub(crate) fn ignore_fields(
    object: &PlannedObject,
    live: &DynamicObject,
    body: &mut Value,
    scaled: bool,
) -> bool {
    let replicas = live.data.pointer("/spec/replicas");
    // Also once the autoscaler is gone: its removal must not shrink the workload to one replica.
    let scaled = scaled || (body["spec"]["replicas"].is_null() && replicas.is_some_and(|count| *count != 0));
    if scaled && replicas.is_some() {
        keep_initial_size(live, body);
    }
    let mut fields = vec![("/spec/replicas", replicas.filter(|_| scaled))];
    if object.id.kind == "PersistentVolumeClaim" {
        // A claim can only grow.
        let place = "/spec/resources/requests/storage";
        fields.push((place, live.data.pointer(place).filter(|live| is_larger(live, body.pointer(place)))));
    }
    // An exported manifest has the time of an earlier restart.
    let restarted = format!("/spec/template/metadata/annotations/{}", RESTARTED_AT.replace('/', "~1"));
    let time = |value: Option<&Value>| value?.as_str()?.parse::<Timestamp>().ok();
    let newer =
        live.data.pointer(&restarted).filter(|live| time(Some(live)) > time(body.pointer(&restarted)));
    fields.push((&restarted, newer));
    let mut ignored = object.restore_assigned(live, body) | ignore_filled_keys(object, live, body);
    for (place, live) in fields {
        if let (Some(live), Some(field)) = (live, body.pointer_mut(place))
            && field != live
        {
            *field = live.clone();
            ignored = true;
        }
    }
    ignore_ca_bundles(&live.data, body) || ignored
}

/// An empty value in a Secret is a placeholder once somebody else has filled it in.
fn ignore_filled_keys(object: &PlannedObject, live: &DynamicObject, body: &mut Value) -> bool {
    let Some(data) =
        body.get_mut("data").and_then(Value::as_object_mut).filter(|_| object.id.is("", "Secret"))
    else {
        return false;
    };
    let others = || live.metadata.managed_fields.iter().flatten().filter(|entry| !is_own(entry));
    let is_filled = |key: &str| {
        let wrote = |fields: &FieldsV1| fields.0["f:data"][format!("f:{key}")].is_object();
        !text(&live.data["data"][key]).is_empty()
            && others().filter_map(|entry| entry.fields_v1.as_ref()).any(wrote)
    };
    let before = data.len();
    data.retain(|key, value| !(text(value).is_empty() && is_filled(key)));
    data.len() < before
}

impl Cluster {
    /// Whether an autoscaler decides how many replicas an object has: one of the payload, or one that somebody made beside
    /// it. That is looked for only where one has written or the size was carried over, as traces outlive it.
    pub(crate) async fn is_scaled(&self, plan: &Plan, object: &PlannedObject, live: &DynamicObject) -> bool {
        let wrote = |entry: &ManagedFieldsEntry| entry.subresource.as_deref() == Some("scale");
        if plan.autoscales(&object.id) {
            return true;
        }
        let was_scaled = live.metadata.managed_fields.iter().flatten().any(wrote);
        if !was_scaled && !has_initial_size(object, live) {
            return false;
        }
        match self.hpa_of(&object.id).await {
            Ok(hpa) => hpa.is_some(),
            // In doubt the replicas stay, unless only an edit of the manifest made them differ.
            Err(_) => was_scaled || annotation(&live.metadata, APPLIED_ANNOTATION) == Some(object.hash()),
        }
    }
}

/// A certificate manager fills in whom a webhook's or a conversion's server is to be trusted by, where the payload has
/// nothing or a placeholder.
fn ignore_ca_bundles(live: &Value, body: &mut Value) -> bool {
    /// No certificate is as short.
    const PLACEHOLDER: usize = 64;
    let mut ignored = false;
    match (live, body) {
        (Value::Object(live), Value::Object(body)) => {
            for (key, live) in live {
                let Some(field) = body.get_mut(key) else { continue };
                let short = |value: &Value| value.as_str().is_none_or(|text| text.len() < PLACEHOLDER);
                if key == "caBundle" && short(field) && !short(live) {
                    *field = live.clone();
                    ignored = true;
                } else {
                    ignored |= ignore_ca_bundles(live, field);
                }
            }
        }
        (Value::Array(live), Value::Array(body)) if live.len() == body.len() => {
            for (live, body) in live.iter().zip(body) {
                ignored |= ignore_ca_bundles(live, body);
            }
        }
        _ => {}
    }
    ignored
}

fn is_larger(live: &Value, wanted: Option<&Value>) -> bool {
    match (quantity(live), wanted.and_then(quantity)) {
        (Some(live), Some(wanted)) => live > wanted,
        _ => false,
    }
}

#[cfg(test)]
#[path = "ignored_fields_tests.rs"]
mod tests;
