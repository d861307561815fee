//! One API server: what each request does to the store. It knows no time but the one on its clock, and no network.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::api::admission::{Objector, prune};
use crate::api::apply::{Writer, apply, note_update, timestamp};
use crate::api::fields::{Shape, without_nulls};
use crate::api::kinds::{Kind, discovery};
use crate::api::rbac::{DAEMON_NAMESPACE, Rbac};
use crate::api::request::{Answer, Refusal, Request, Target};
use crate::api::selector::Selector;
use crate::api::store::{Key, Store};
use crate::api::{deletion, node_lifecycle, reviews};

/// Where definitions of custom resources are.
pub(crate) const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";
/// A StorageClass that binds a PVC only for its first consumer.
pub(crate) const LATE_BINDING_CLASS: &str = "late";

/// An API server with its objects.
#[derive(Debug)]
pub(crate) struct Server {
    pub(crate) store: Store,
    builtin: Vec<Kind>,
    pub(crate) rbac: Rbac,
    /// Who may refuse writes.
    pub(crate) objectors: Vec<Objector>,
    /// What pods answer through the `proxy` subresource, by the request's path.
    pub(crate) proxied: BTreeMap<String, Value>,
    /// Makes uids, which are never used again.
    last_uid: u64,
    /// Begins every uid, so that those of two clusters differ.
    name: String,
}

/// A part of a definition.
struct Schema {
    definition: Arc<Value>,
    version: usize,
}

impl Schema {
    fn get(&self) -> &Value {
        &self.definition["spec"]["versions"][self.version]["schema"]["openAPIV3Schema"]
    }

    /// How lists and maps of a kind with this schema, or of a builtin one, are merged.
    fn shape(schema: Option<&Self>) -> Shape<'_> {
        schema.map_or(Shape::Builtin(""), |schema| Shape::Declared(schema.get()))
    }
}

/// A write that is about to be stored.
struct Write<'a> {
    kind: &'a Kind,
    key: &'a Key,
    subresource: &'a str,
    manager: &'a str,
    is_dry: bool,
}

impl Server {
    pub(crate) fn new(name: &str) -> Self {
        let (store, builtin) = (Store::default(), Kind::builtin());
        let mut server = Self {
            store,
            builtin,
            rbac: Rbac::shipped(),
            objectors: Vec::new(),
            proxied: BTreeMap::new(),
            last_uid: 0,
            name: name.into(),
        };
        for name in ["default", DAEMON_NAMESPACE] {
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "status": {"phase": "Active"}});
            server.place(&Key::new("namespaces", "", name), namespace);
        }
        let class = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
            "provisioner": "example.com/disk", "volumeBindingMode": "WaitForFirstConsumer",
        });
        server.place(&Key::new("storageclasses.storage.k8s.io", "", LATE_BINDING_CLASS), class);
        node_lifecycle::register(&mut server);
        server
    }

    /// Puts an object there as it is, past all that judges requests.
    pub(crate) fn place(&mut self, key: &Key, mut object: Value) {
        let metadata = &mut object["metadata"];
        metadata["name"] = json!(key.name);
        if !key.namespace.is_empty() {
            metadata["namespace"] = json!(key.namespace);
        }
        self.identify(&mut object, true);
        self.store.put(key, object);
    }

    /// Puts something else there in its place, past all that judges requests.
    pub(crate) fn replace(&mut self, key: &Key, object: &Value) {
        self.store.put(key, object.clone());
    }

    /// All kinds, those of definitions last.
    fn kinds(&self) -> impl Iterator<Item = Kind> {
        let defined = self.store.list(DEFINITIONS, "").flat_map(|(_, crd)| Kind::defined_by(crd));
        self.builtin.iter().cloned().chain(defined)
    }

    /// The kind that a path names.
    pub(crate) fn kind(&self, target: &Target) -> Option<Kind> {
        let is_it = |kind: &Kind| {
            kind.plural == target.plural && kind.group == target.group && kind.version == target.version
        };
        // Without a look at the definitions for what is asked for most.
        let builtin = self.builtin.iter().find(|kind| is_it(kind)).cloned();
        builtin.or_else(|| self.kinds().find(is_it))
    }

    /// The schema of a custom resource; `None`: a builtin one.
    fn schema(&self, kind: &Kind) -> Option<Schema> {
        let definition = self.store.get(&Key::new(DEFINITIONS, "", &kind.resource()))?;
        let versions = definition["spec"]["versions"].as_array()?;
        let version = versions.iter().position(|version| version["name"] == kind.version.as_str())?;
        Some(Schema { definition: Arc::clone(definition), version })
    }

    /// Carries out a request that is no watch.
    pub(crate) fn answer(&mut self, request: &Request) -> Answer {
        self.carry_out(request).unwrap_or_else(Refusal::answer)
    }

    fn carry_out(&mut self, request: &Request) -> Result<Answer, Refusal> {
        if request.path == "/api" || request.path == "/apis" {
            let kinds: Vec<Kind> = self.kinds().collect();
            return Ok(Answer { code: 200, body: discovery(kinds.iter(), request.path == "/api") });
        }
        if let Some(body) = self.proxied.get(&request.path) {
            return Ok(Answer { code: 200, body: body.clone() });
        }
        let Some(mut target) = Target::of(&request.path) else { return Ok(Answer::not_served()) };
        if let Some(answer) = reviews::answer(request, &target, &self.rbac) {
            return Ok(answer);
        }
        let Some(kind) = self.kind(&target) else { return Ok(Answer::not_served()) };
        if request.writes() {
            self.objectors.iter().try_for_each(|objector| objector.look(request, &target))?;
        }
        if request.method == "POST" && target.name.is_empty() {
            target.name = self.name_of_new(&request.body)?;
        } else if target.name.is_empty() {
            return match request.method.as_str() {
                "GET" => Ok(self.list(request, &target, &kind)),
                _ => Err(Refusal::new(405, "MethodNotAllowed", "the server does not allow this method")),
            };
        }
        let key = Key::new(&kind.resource(), &target.namespace, &target.name);
        let answer = self.one(request, &target, &kind, &key)?;
        Ok(match request.wants_metadata() && answer.body["kind"] != "Status" {
            true => Answer { body: metadata_of(&answer.body), ..answer },
            false => answer,
        })
    }

    /// A request about one object.
    fn one(&mut self, request: &Request, target: &Target, kind: &Kind, key: &Key) -> Result<Answer, Refusal> {
        let write = Write {
            kind,
            key,
            subresource: &target.subresource,
            manager: request.manager(),
            is_dry: request.is_dry(),
        };
        let live = self.store.get(key).cloned();
        match (request.method.as_str(), live) {
            ("GET", Some(live)) => Ok(Answer { code: 200, body: Value::clone(&live) }),
            ("POST", Some(_)) => Err(Refusal::new(409, "AlreadyExists", format!("{key} already exists"))),
            ("POST", None) => self.create(&write, &request.body),
            ("PUT", None) if kind.is_made_by_put => {
                let mut object = request.body.clone();
                if object["metadata"]["uid"].is_string() {
                    return Err(Refusal::conflict(&key.to_string()));
                }
                object["metadata"]["resourceVersion"].take();
                self.create(&write, &object)
            }
            ("PATCH", None) if request.is_apply() => {
                if !request.body["metadata"]["uid"].is_null() {
                    return Err(Refusal::conflict(&key.to_string()));
                }
                let object = self.applied(&write, None, request)?;
                self.create(&write, &object)
            }
            (_, None) => Err(Refusal::not_found(&key.to_string())),
            ("PUT", Some(live)) => {
                guard(&request.body, &live, key)?;
                self.update(&write, &live, &request.body, true)
            }
            ("PATCH", Some(live)) => {
                let uid = &request.body["metadata"]["uid"];
                if request.is_apply() && uid.is_string() && *uid != live["metadata"]["uid"] {
                    return Err(Refusal::invalid(format!(
                        "metadata.uid: Invalid value: {uid}: field is immutable"
                    )));
                }
                guard(&request.body, &live, key)?;
                if request.is_apply() {
                    let object = self.applied(&write, Some(&live), request)?;
                    return self.update(&write, &live, &object, false);
                }
                if !request.content_type.contains("merge-patch") || request.content_type.contains("strategic")
                {
                    let message = "this server takes merge patches and applies only";
                    return Err(Refusal::new(415, "UnsupportedMediaType", message));
                }
                let mut object = Value::clone(&live);
                merge_patch(&mut object, &request.body);
                self.update(&write, &live, &object, true)
            }
            ("DELETE", Some(live)) => deletion::ask(self, key, &live, request),
            _ => Err(Refusal::new(405, "MethodNotAllowed", "the server does not allow this method")),
        }
    }

    fn list(&self, request: &Request, target: &Target, kind: &Kind) -> Answer {
        let selector = Selector::of(&request.query);
        let resource = kind.resource();
        let objects = self.store.list(&resource, &target.namespace);
        let objects = objects.map(|(_, object)| object).filter(|object| selector.selects(object));
        let only_metadata = request.wants_metadata();
        let is_builtin = self.builtin.contains(kind);
        let one = |object: &Value| {
            if only_metadata {
                return metadata_of(object);
            }
            let mut object = object.clone();
            // The list says of what kind they are.
            if let Some(fields) = object.as_object_mut().filter(|_| is_builtin) {
                fields.retain(|key, _| key != "apiVersion" && key != "kind");
            }
            object
        };
        let items: Vec<Value> = objects.map(|object| one(object)).collect();
        let (api_version, list) = match only_metadata {
            true => ("meta.k8s.io/v1".to_owned(), "PartialObjectMetadataList".to_owned()),
            false => (kind.api_version(), format!("{}List", kind.kind)),
        };
        let version = self.store.version().to_string();
        let body = json!({"kind": list, "apiVersion": api_version, "metadata": {"resourceVersion": version}, "items": items});
        Answer { code: 200, body }
    }

    /// The name that a new object gives itself, or a part of one.
    fn name_of_new(&mut self, object: &Value) -> Result<String, Refusal> {
        if let Some(name) = object["metadata"]["name"].as_str() {
            return Ok(name.to_owned());
        }
        let Some(begin) = object["metadata"]["generateName"].as_str() else {
            return Err(Refusal::invalid("metadata.name: Required value: name or generateName is required"));
        };
        Ok(self.new_name(begin))
    }

    /// A name that begins like this and was never used.
    pub(crate) fn new_name(&mut self, begin: &str) -> String {
        self.last_uid += 1;
        format!("{begin}{:05x}", self.last_uid)
    }

    /// Gives an object what only the server knows.
    fn identify(&mut self, object: &mut Value, has_generation: bool) {
        self.last_uid += 1;
        let metadata = &mut object["metadata"];
        metadata["uid"] = json!(format!("{}-{}", self.name, self.last_uid));
        metadata["creationTimestamp"] = json!(timestamp());
        if has_generation {
            metadata["generation"] = json!(1);
        }
    }

    fn applied(&self, write: &Write<'_>, live: Option<&Value>, request: &Request) -> Result<Value, Refusal> {
        let schema = self.schema(write.kind);
        let shape = Schema::shape(schema.as_ref());
        let api_version = write.kind.api_version();
        let writer =
            Writer { manager: write.manager, api_version: &api_version, subresource: write.subresource };
        let mut configuration = request.body.clone();
        if let Some(schema) = &schema {
            prune(&mut configuration, schema.get());
        }
        if let Some(metadata) = configuration["metadata"].as_object_mut() {
            metadata.remove("uid");
        }
        apply(live, &configuration, writer, request.query.is("force", "true"), shape)
    }

    fn create(&mut self, write: &Write<'_>, object: &Value) -> Result<Answer, Refusal> {
        let Write { kind, key, .. } = write;
        self.takes_new(kind, key)?;
        let mut object = without_nulls(object);
        if object["metadata"]["resourceVersion"].as_str().is_some_and(|version| !version.is_empty()) {
            let message = "resourceVersion should not be set on objects to be created";
            return Err(Refusal::new(500, "", message));
        }
        (object["apiVersion"], object["kind"]) = (json!(kind.api_version()), json!(kind.kind));
        object["metadata"]["name"] = json!(key.name);
        if kind.namespaced {
            object["metadata"]["namespace"] = json!(key.namespace);
        }
        if let Some(fields) = object.as_object_mut().filter(|_| kind.has_status) {
            fields.remove("status");
        }
        if matches!(kind.plural.as_str(), "pods" | "persistentvolumeclaims") {
            object["status"] = json!({"phase": "Pending"});
        }
        if let Some(schema) = self.schema(kind) {
            prune(&mut object, schema.get());
        }
        if object["metadata"]["managedFields"].as_array().is_none_or(Vec::is_empty) {
            self.note(write, None, &mut object);
        }
        if write.is_dry {
            let uids = self.last_uid;
            self.identify(&mut object, kind.has_generation);
            self.last_uid = uids;
            return Ok(Answer { code: 201, body: object });
        }
        self.identify(&mut object, kind.has_generation);
        Ok(Answer { code: 201, body: Value::clone(&self.store.put(key, object)) })
    }

    /// # Errors
    /// There is no such namespace, or it goes.
    fn takes_new(&self, kind: &Kind, key: &Key) -> Result<(), Refusal> {
        if !kind.namespaced {
            return Ok(());
        }
        let namespace = Key::new("namespaces", "", &key.namespace);
        let Some(found) = self.store.get(&namespace) else {
            return Err(Refusal::not_found(&namespace.to_string()));
        };
        match found["metadata"]["deletionTimestamp"].is_string() {
            true => Err(Refusal::new(
                403,
                "Forbidden",
                format!(
                    "{key} is forbidden: unable to create new content in namespace {} because it is being terminated",
                    key.namespace
                ),
            )),
            false => Ok(()),
        }
    }

    fn note(&self, write: &Write<'_>, before: Option<&Value>, after: &mut Value) {
        let schema = self.schema(write.kind);
        let shape = Schema::shape(schema.as_ref());
        let api_version = write.kind.api_version();
        let writer =
            Writer { manager: write.manager, api_version: &api_version, subresource: write.subresource };
        note_update(before, after, writer, shape);
    }

    /// Stores an object as it is to be. If that makes no difference nothing is written.
    fn update(
        &mut self,
        write: &Write<'_>,
        live: &Value,
        next: &Value,
        is_update: bool,
    ) -> Result<Answer, Refusal> {
        let Write { kind, key, .. } = write;
        let mut object = without_nulls(next);
        if write.subresource == "status" {
            let status = std::mem::take(&mut object["status"]);
            let managers = object["metadata"]["managedFields"].take();
            object = live.clone();
            object["status"] = status;
            object["metadata"]["managedFields"] = managers;
        } else if kind.has_status {
            object["status"] = live["status"].clone();
        }
        for fixed in [
            "name",
            "namespace",
            "uid",
            "creationTimestamp",
            "generation",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
            "resourceVersion",
        ] {
            object["metadata"][fixed] = live["metadata"][fixed].clone();
        }
        (object["apiVersion"], object["kind"]) = (live["apiVersion"].clone(), live["kind"].clone());
        object = without_nulls(&object);
        if let Some(schema) = self.schema(kind) {
            prune(&mut object, schema.get());
        }
        if is_update {
            self.note(write, Some(live), &mut object);
        }
        if object == *live {
            return Ok(Answer { code: 200, body: object });
        }
        if kind.has_generation && write.subresource.is_empty() && is_edited(live, &object) {
            object["metadata"]["generation"] =
                json!(live["metadata"]["generation"].as_u64().unwrap_or(0) + 1);
        }
        if write.is_dry {
            return Ok(Answer { code: 200, body: object });
        }
        if deletion::is_over(&object) {
            self.store.remove(key);
            return Ok(Answer { code: 200, body: object });
        }
        Ok(Answer { code: 200, body: Value::clone(&self.store.put(key, object)) })
    }

    /// A controller of this cluster changes an object, if it is still there.
    pub(crate) fn change(
        &mut self,
        key: &Key,
        manager: &str,
        subresource: &str,
        change: impl FnOnce(&mut Value),
    ) {
        let Some(live) = self.store.get(key).cloned() else { return };
        let Some(kind) = self.kinds().find(|kind| kind.resource() == key.resource) else { return };
        let mut object = Value::clone(&live);
        change(&mut object);
        let write = Write { kind: &kind, key, subresource, manager, is_dry: false };
        // Nothing refuses what is there already.
        let _ = self.update(&write, &live, &object, true);
    }

    /// A controller of this cluster makes an object.
    pub(crate) fn make(&mut self, key: &Key, manager: &str, object: &Value) {
        let Some(kind) = self.kinds().find(|kind| kind.resource() == key.resource) else { return };
        let write = Write { kind: &kind, key, subresource: "", manager, is_dry: false };
        // One that cannot be made now, as its namespace goes, is not made.
        let _ = self.create(&write, object);
    }
}

/// Whether more than metadata and status differs.
fn is_edited(before: &Value, after: &Value) -> bool {
    let own = |object: &Value| {
        let fields = object.as_object().into_iter().flatten();
        let own = fields.filter(|(key, _)| *key != "metadata" && *key != "status");
        own.map(|(key, value)| (key.clone(), value.clone())).collect::<Vec<_>>()
    };
    own(before) != own(after)
}

/// # Errors
/// What is written was made of another version, or of another object of that name.
fn guard(written: &Value, live: &Value, key: &Key) -> Result<(), Refusal> {
    let fits = |field: &str| {
        let wanted = written["metadata"][field].as_str().filter(|text| !text.is_empty());
        wanted.is_none_or(|wanted| live["metadata"][field] == wanted)
    };
    if fits("uid") && fits("resourceVersion") { Ok(()) } else { Err(Refusal::conflict(&key.to_string())) }
}

/// RFC 7386.
pub(crate) fn merge_patch(into: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        *into = patch.clone();
        return;
    };
    if !into.is_object() {
        *into = json!({});
    }
    let Some(fields) = into.as_object_mut() else { return };
    for (key, value) in patch {
        match value {
            Value::Null => drop(fields.remove(key)),
            value => merge_patch(fields.entry(key.clone()).or_insert(Value::Null), value),
        }
    }
}

/// An object without its body.
pub(crate) fn metadata_of(object: &Value) -> Value {
    json!({"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": object["metadata"]})
}
