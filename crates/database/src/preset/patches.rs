//! The writes to a database object. Each fails if the object has changed since it was read.

use serde_json::{Map, Value, json};

use super::check::combine;
use super::marker::{CONFIRMED_ANNOTATION, FOUNDING_ANNOTATION, Marker, ROLE_ANNOTATION, annotation, hash};
use super::schema::{FieldValue, Layout, is_name};
use super::{Site, selector};
use crate::observation::Settings;
use crate::record::Record;

impl Site {
    /// [`Self::role_patch_with`] the record that the object has, unless its role changes.
    pub fn role_patch(&self, object: &Value, settings: Settings, token: Option<&str>) -> Value {
        let keeps_role = self.schema.role.primary.holds(object) == settings.primary;
        let record = if keeps_role { Marker::of(object).record(object) } else { Record::default() };
        self.role_patch_with(object, settings, token, record)
    }

    /// Everything that Flagship owns of the object, for a server-side apply: what it leaves out is removed.
    pub fn role_patch_with(
        &self,
        object: &Value,
        settings: Settings,
        token: Option<&str>,
        record: Record,
    ) -> Value {
        let (old, paths) = (Marker::of(object), self.schema.token.as_ref());
        let marker = Marker {
            fleet: self.names.fleet.clone(),
            peer: self.names.peer.clone(),
            writes: old.writes.wrapping_add(1),
            halt: settings.halt,
            layout: self.layout_name(object, settings),
            promoted: settings.primary.then(|| self.local_instance(object)),
            old_token: match (self.schema.role.primary.holds(object), settings.primary) {
                (_, true) => None,
                (true, false) => paths.map(|token| hash(token.from.get(object))),
                (false, false) => old.old_token,
            },
            record: (record != Record::default()).then(|| (hash(&object["metadata"]["uid"]), record)),
        };
        let mut patch = self.fields(object, settings, record);
        if let Some(paths) = paths.filter(|_| settings.token)
            && let Some(token) = token.or(paths.to.text(object))
        {
            combine(&mut patch, paths.to.wrap(token.into()));
        }
        combine(&mut patch, self.header(object, ROLE_ANNOTATION, &json!(marker).to_string().into()));
        patch
    }

    /// The fields that stop the database, for a repair under another field manager.
    pub fn halt_fields(&self) -> &Value {
        &self.schema.role.halt
    }

    /// The names of the copy's other pods, each with the merge patch that it needs after a rewind.
    pub fn replica_patches(&self, object: &Value) -> Vec<(String, Value)> {
        let Some(replicas) = self.rewind().and_then(|rewind| rewind.replicas.as_ref()) else {
            return Vec::new();
        };
        let names = replicas.pods.get(object).as_array().into_iter().flatten().filter_map(Value::as_str);
        names
            .filter(|name| is_name(name) && self.probed_pod(object).is_some_and(|rewound| rewound != *name))
            .map(|name| (name.to_owned(), json!({"metadata": {"annotations": replicas.annotations}})))
            .collect()
    }

    /// The merge patch that has the operator create a new database; `None` if the object has it.
    pub fn founding_patch(&self, object: &Value) -> Option<Value> {
        let found = self.schema.found.as_ref()?;
        let original = found.replace.get(object).as_object()?;
        let kept: Map<_, _> =
            original.clone().into_iter().filter(|(key, _)| found.keep.contains(key)).collect();
        let mut patch = self.header(object, FOUNDING_ANNOTATION, &json!(original).to_string().into());
        combine(&mut patch, found.replace.wrap(Value::Null));
        combine(&mut patch, found.with.wrap(kept.into()));
        Some(patch)
    }

    /// The label selector of the Jobs that wait for the other member's data.
    pub fn waiting_jobs(&self) -> Option<String> {
        self.schema.found.as_ref().map(|found| selector(&found.jobs))
    }

    /// The merge patch that reverses [`Self::founding_patch`].
    pub fn founded_patch(&self, object: &Value) -> Value {
        let mut patch = self.header(object, FOUNDING_ANNOTATION, &Value::Null);
        let original =
            annotation(object, FOUNDING_ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        if let (Some(found), Some(original)) = (&self.schema.found, original) {
            combine(&mut patch, found.with.wrap(Value::Null));
            combine(&mut patch, found.replace.wrap(original));
        }
        patch
    }

    /// The object as a follower, without the synchronous settings and the token, which a rebuild's field manager must not own.
    pub fn without_role(&self, mut object: Value) -> Value {
        let schema = &self.schema;
        let exclusion = self.exclusion().filter(|_| Marker::of(&object).record(&object).excludes_replicas);
        combine(&mut object, schema.role.follow.clone());
        let owned = self
            .waiting()
            .map(|one| &one.field)
            .into_iter()
            .chain(schema.token.as_ref().map(|token| &token.to))
            .chain(exclusion.map(|exclusion| &exclusion.field));
        let mut unwanted = json!({"metadata": {"annotations": {ROLE_ANNOTATION: null, FOUNDING_ANNOTATION: null, CONFIRMED_ANNOTATION: null}}});
        owned.for_each(|path| combine(&mut unwanted, path.wrap(Value::Null)));
        combine(&mut unwanted, schema.role.halt.clone());
        remove(&mut object, &unwanted);
        object
    }

    pub(super) fn fields(&self, object: &Value, settings: Settings, record: Record) -> Value {
        let role = &self.schema.role;
        let mut fields = if settings.primary { role.lead.clone() } else { role.follow.clone() };
        if settings.halt {
            combine(&mut fields, role.halt.clone());
        }
        let value = self
            .layout(object, settings)
            .and_then(|layout| if settings.wait { Some(&layout.wait) } else { layout.alone.as_ref() });
        if let (Some(synchronous), Some(value)) = (&self.schema.synchronous, value) {
            combine(&mut fields, synchronous.field.wrap(value.clone()));
        }
        if let Some(exclusion) = self.exclusion().filter(|_| record.excludes_replicas) {
            combine(&mut fields, exclusion.field.wrap(exclusion.value.clone()));
        }
        fields
    }

    pub(super) fn exclusion(&self) -> Option<&FieldValue> {
        self.waiting()?.exclude_replicas.as_ref()
    }

    /// Without a matching layout, the first still makes commits wait for the other member.
    fn layout(&self, object: &Value, settings: Settings) -> Option<&Layout> {
        let synchronous = if settings.wait { self.schema.synchronous.as_ref() } else { self.waiting() }?;
        self.matching_layout(object, settings).or(synchronous.layouts.first())
    }

    pub(super) fn layout_name(&self, object: &Value, settings: Settings) -> Option<String> {
        self.layout(object, settings).map(|layout| layout.name.clone())
    }

    fn header(&self, object: &Value, key: &str, value: &Value) -> Value {
        let (of, metadata) = (&self.schema.object, &object["metadata"]);
        json!({"apiVersion": of.api_version, "kind": of.kind, "metadata": {
            "name": self.names.name,
            "uid": metadata["uid"],
            "resourceVersion": metadata["resourceVersion"],
            "annotations": {key: value},
        }})
    }
}

/// Removes the fields that are leaves of `unwanted`.
fn remove(object: &mut Value, unwanted: &Value) {
    if let Value::Object(fields) = object {
        fields.retain(|key, _| unwanted.get(key).is_none_or(Value::is_object));
        fields.iter_mut().for_each(|(key, value)| remove(value, &unwanted[key]));
    }
}
