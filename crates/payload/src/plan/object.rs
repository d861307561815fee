//! One object of a plan.

use std::collections::BTreeMap;

use flagship_k8s_api::{RECREATE_ANNOTATION, TERM_ANNOTATION};
use flagship_types::Term;
use kube::core::{ApiResource, ObjectMeta};
use serde_json::{Map, Value};

use crate::model::object::{ObjectId, Place, annotations};
use crate::model::stage::Stage;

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
    pub(super) body: Map<String, Value>,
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
            let wanted = self.body.get("metadata").and_then(|metadata| metadata[field].as_object());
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
            && self.body.get("spec").is_some_and(|spec| !spec["ttlSecondsAfterFinished"].is_null())
    }

    pub(crate) fn annotations(&self) -> BTreeMap<String, String> {
        annotations(&self.body)
    }

    /// Whether it may be deleted to make it anew.
    pub(crate) fn may_be_recreated(&self) -> bool {
        self.annotations().get(RECREATE_ANNOTATION).is_some_and(|word| word.trim() == "true")
    }

    /// The object as the payload has it, with namespace and label.
    pub(crate) fn manifest(&self) -> Value {
        Value::Object(self.body.clone())
    }

    /// The object as it is written under a term: the user's, with namespace, label and annotations.
    pub fn body(&self, term: Term) -> Value {
        let mut body = self.body.clone();
        if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
            put(metadata, "annotations", TERM_ANNOTATION, term.to_string());
        }
        Value::Object(body)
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
