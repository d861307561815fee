//! Where an object differs from what the payload wants, and who made it so.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{FieldsV1, ManagedFieldsEntry};
use kube::api::DynamicObject;
use serde_json::Value;

use crate::client::ownership::is_own;

/// A field that somebody else set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rival {
    /// Where: `spec.replicas`.
    pub field: String,
    /// The field manager that set it, if that is known.
    pub manager: Option<String>,
}

impl fmt::Display for Rival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.manager {
            Some(manager) => write!(f, "{} (set by {manager})", self.field),
            None => f.write_str(&self.field),
        }
    }
}

/// One step down into an object.
enum Step<'a> {
    Key(&'a str),
    Item(usize, &'a Value),
}

/// What no payload sets and every write changes.
fn without_bookkeeping(object: &DynamicObject) -> Value {
    let mut value = serde_json::to_value(object).unwrap_or(Value::Null);
    if let Some(metadata) = value.get_mut("metadata").and_then(Value::as_object_mut) {
        for field in ["managedFields", "resourceVersion", "generation"] {
            metadata.remove(field);
        }
    }
    value
}

/// Whether a dry run would change anything that counts.
pub(crate) fn differs(live: &DynamicObject, result: &DynamicObject) -> bool {
    without_bookkeeping(live) != without_bookkeeping(result)
}

/// The first field in which the object is not as a dry run would make it, with whoever set it.
pub(crate) fn rival(live: &DynamicObject, result: &DynamicObject) -> Option<Rival> {
    let (is, wanted) = (without_bookkeeping(live), without_bookkeeping(result));
    let mut path = Vec::new();
    if !descend(&is, &wanted, &mut path) {
        return None;
    }
    let field = path.iter().map(|step| match step {
        Step::Key(key) if key.contains(['.', '/']) => format!("[{key}]"),
        Step::Key(key) => format!(".{key}"),
        Step::Item(at, item) => match item["name"].as_str() {
            Some(name) => format!("[{name}]"),
            None => format!("[{at}]"),
        },
    });
    let field = field.collect::<String>().trim_start_matches('.').to_owned();
    let others = live.metadata.managed_fields.iter().flatten().filter(|entry| !is_own(entry));
    let setter = others.filter(|entry| set(entry, &path)).max_by_key(|entry| entry.time.clone());
    Some(Rival { field, manager: setter.and_then(|entry| entry.manager.clone()) })
}

/// Goes down to the first difference. Returns whether there is one.
fn descend<'a>(is: &'a Value, wanted: &'a Value, path: &mut Vec<Step<'a>>) -> bool {
    match (is, wanted) {
        (Value::Object(is), Value::Object(wanted)) => {
            let mut keys = is.keys().chain(wanted.keys().filter(|key| !is.contains_key(*key)));
            keys.any(|key| below(Step::Key(key), is.get(key), wanted.get(key), path))
        }
        (Value::Array(is), Value::Array(wanted)) if is.len() == wanted.len() => {
            let mut items = is.iter().zip(wanted).enumerate();
            items.any(|(at, (is, wanted))| below(Step::Item(at, is), Some(is), Some(wanted), path))
        }
        (is, wanted) => is != wanted,
    }
}

fn below<'a>(
    step: Step<'a>,
    is: Option<&'a Value>,
    wanted: Option<&'a Value>,
    path: &mut Vec<Step<'a>>,
) -> bool {
    path.push(step);
    let found = match (is, wanted) {
        (Some(is), Some(wanted)) => descend(is, wanted, path),
        (None, None) => false,
        _ => true,
    };
    if !found {
        path.pop();
    }
    found
}

/// Whether a manager set this field, or all that it stands in.
fn set(entry: &ManagedFieldsEntry, path: &[Step<'_>]) -> bool {
    let Some(FieldsV1(mut fields)) =
        entry.fields_v1.as_ref().map(|FieldsV1(fields)| FieldsV1(fields.clone()))
    else {
        return false;
    };
    for (depth, step) in path.iter().enumerate() {
        let Some(map) = fields.as_object_mut() else { return false };
        if map.is_empty() {
            return depth > 0;
        }
        let key = match step {
            Step::Key(key) => Some(format!("f:{key}")),
            Step::Item(_, item) => map.keys().find(|key| names(key, item)).cloned(),
        };
        match key.and_then(|key| map.remove(&key)) {
            Some(next) => fields = next,
            None => return false,
        }
    }
    true
}

/// Whether a key such as `k:{"name":"web"}` means this item of a list.
fn names(key: &str, item: &Value) -> bool {
    let Some(keys) = key.strip_prefix("k:").and_then(|keys| serde_json::from_str::<Value>(keys).ok()) else {
        return false;
    };
    keys.as_object().is_some_and(|keys| keys.iter().all(|(key, value)| item.get(key) == Some(value)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(value: Value) -> DynamicObject {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn only_what_counts_is_compared() {
        let base = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "resourceVersion": "1"}, "data": {"k": "v"}});
        let mut other = base.clone();
        other["metadata"]["resourceVersion"] = json!("2");
        assert!(!differs(&object(base.clone()), &object(other.clone())));
        other["data"]["k"] = json!("w");
        assert!(differs(&object(base), &object(other)));
    }

    #[test]
    fn the_field_and_whoever_set_it_are_named() {
        let live = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "managedFields": [
            {"manager": "flagship", "operation": "Apply", "fieldsV1": {"f:spec": {"f:replicas": {}}}},
            {"manager": "scaler", "operation": "Update", "time": "2020-01-01T00:00:00Z", "fieldsV1": {"f:spec": {"f:replicas": {}}}},
            {"manager": "rewriter", "operation": "Update", "time": "2020-01-01T00:00:00Z",
             "fieldsV1": {"f:spec": {"f:containers": {"k:{\"name\":\"web\"}": {"f:image": {}}}}}}]},
            "spec": {"replicas": 5, "containers": [{"name": "web", "image": "mirror/web"}]}});
        let mut wanted = live.clone();
        wanted["spec"]["replicas"] = json!(2);
        let found = rival(&object(live.clone()), &object(wanted)).unwrap();
        assert_eq!(found.to_string(), "spec.replicas (set by scaler)");
        let mut wanted = live.clone();
        wanted["spec"]["containers"][0]["image"] = json!("web");
        let found = rival(&object(live.clone()), &object(wanted)).unwrap();
        assert_eq!(found.to_string(), "spec.containers[web].image (set by rewriter)");
        assert_eq!(rival(&object(live.clone()), &object(live)), None);
    }
}
