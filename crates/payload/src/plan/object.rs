//! One object of a plan.

use std::collections::BTreeMap;
use std::sync::Arc;

use flagship_k8s_api::{RECREATE_ANNOTATION, TERM_ANNOTATION};
use flagship_types::Term;
use kube::core::{ApiResource, DynamicObject, ObjectMeta};
use serde_json::{Map, Value, json};

use crate::manifest::footprint::Footprint;
use crate::model::object::{ObjectId, Place, annotations};
use crate::model::stage::Stage;
use crate::plan::exported::fields::Assigned;

/// An object with everything that is needed to write it.
#[derive(Debug, Clone, PartialEq)]
pub struct PlannedObject {
    /// Which.
    pub id: ObjectId,
    /// How its kind is addressed.
    pub resource: ApiResource,
    /// Whether it lives in a namespace.
    pub namespaced: bool,
    /// When.
    pub stage: Stage,
    /// Where it stands in the payload.
    pub place: Place,
    pub(super) hash: String,
    pub(super) body: Body,
    /// The fields of an export that were dropped from the body.
    pub(super) assigned: Arc<Assigned>,
}

/// A manifest, held as JSON and shared by the copies of a plan: parsed, it would take up to 100 times the memory.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Body {
    json: Arc<str>,
    /// Its parsed size.
    pub(super) footprint: usize,
    /// Only `metadata.labels` and `metadata.annotations`, which are read for every watch event.
    pub(super) head: Arc<Map<String, Value>>,
}

impl Body {
    pub(super) fn new(body: Map<String, Value>) -> Self {
        let (footprint, body) = (Footprint::of(&body), Value::Object(body));
        let metadata = &body["metadata"];
        let metadata = json!({"labels": metadata["labels"], "annotations": metadata["annotations"]});
        let head = Arc::new(Map::from_iter([("metadata".into(), metadata)]));
        Self { json: body.to_string().into(), footprint, head }
    }
}

impl PlannedObject {
    /// Of what the payload says of it, whatever the term; stands in its annotation.
    pub(crate) fn hash(&self) -> &str {
        &self.hash
    }

    /// Whether an object still has the labels and annotations that the payload gives it: they can change without a new
    /// generation.
    pub fn marks(&self, live: &ObjectMeta) -> bool {
        let has = |field: &str, live: Option<&BTreeMap<String, String>>| {
            let wanted = self.body.head.get("metadata").and_then(|metadata| metadata[field].as_object());
            let mut wanted = wanted.into_iter().flatten();
            wanted
                .all(|(key, value)| live.and_then(|live| live.get(key)).map(String::as_str) == value.as_str())
        };
        has("labels", live.labels.as_ref()) && has("annotations", live.annotations.as_ref())
    }

    /// Whether the cluster removes it once it has done its work.
    pub(crate) fn removes_itself(&self) -> bool {
        self.id.group == "batch"
            && self.id.kind == "Job"
            && !self.manifest()["spec"]["ttlSecondsAfterFinished"].is_null()
    }

    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        annotations(&self.body.head)
    }

    /// Whether it may be deleted and recreated.
    pub(crate) fn may_be_recreated(&self) -> bool {
        self.annotations().get(RECREATE_ANNOTATION).is_some_and(|word| word.trim() == "true")
    }

    /// The object as the payload has it, with namespace and label.
    pub(crate) fn manifest(&self) -> Value {
        // It was serialized from a value within the parser's depth limit.
        serde_json::from_str(&self.body.json).unwrap_or_default()
    }

    /// Puts those dropped fields of an export back into `body` that the live object has. Returns whether there were any.
    pub(crate) fn restore_assigned(&self, live: &DynamicObject, body: &mut Value) -> bool {
        if self.assigned.dropped.is_empty() {
            return false;
        }
        let live = serde_json::to_value(live).unwrap_or_default();
        self.assigned.dropped.iter().filter(|field| field.restore(&live, body)).count() > 0
    }

    /// The object as it is written under a term: the user's, with namespace, label and annotations.
    pub fn body(&self, term: Term) -> Value {
        let mut body = self.manifest();
        if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
            put(metadata, "annotations", TERM_ANNOTATION, term.to_string());
        }
        body
    }
}

pub(super) fn put(metadata: &mut Map<String, Value>, map: &str, key: &str, value: String) {
    let entry = metadata.entry(map).or_insert(Value::Null);
    if !entry.is_object() {
        *entry = Value::Object(Map::new());
    }
    if let Some(entry) = entry.as_object_mut() {
        entry.insert(key.into(), value.into());
    }
}
