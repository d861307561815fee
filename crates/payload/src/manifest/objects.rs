//! One value to the objects in it: lists taken apart, what every object needs, and whether a cluster can store it.

use std::io;

use serde_json::{Map, Value};

use super::footprint::{Footprint, MAX_OBJECT_FOOTPRINT};
use super::mistakes::what;
use super::{MAX_OBJECTS, ParseError};
use crate::model::object::{Manifest, Place};

/// The largest request that etcd takes unless it is told otherwise. An object travels as JSON, which is what is counted:
/// with escapes, and with `stringData` as base64.
const MAX_OBJECT_BYTES: usize = 3 << 19;

/// All objects as JSON, which is how a plan holds them. Only aliases and escapes make that much of a payload's text.
const MAX_PAYLOAD_JSON_BYTES: usize = 16 << 20;

/// The objects that were read so far, with their sizes.
#[derive(Default)]
pub(super) struct Collector {
    pub(super) manifests: Vec<Manifest>,
    pub(super) footprint: usize,
    json_bytes: usize,
}

impl Collector {
    /// Takes lists apart; `list` is the apiVersion and kind of the list an item stands in.
    pub(super) fn collect(
        &mut self,
        place: Place,
        value: Value,
        list: Option<(&str, &str)>,
    ) -> Result<(), ParseError> {
        let Value::Object(mut body) = value else {
            return Err(ParseError::NotAnObject { place, found: no_object(&value) });
        };
        // The items of a typed list, such as a ConfigMapList, need not repeat what they are.
        if let Some((api_version, list_kind)) = list
            && let Some(kind) = list_kind.strip_suffix("List").filter(|kind| !kind.is_empty())
        {
            body.entry("apiVersion").or_insert_with(|| api_version.into());
            body.entry("kind").or_insert_with(|| kind.into());
        }
        if let Some(found) = other_tools_file(&body) {
            return Err(ParseError::NotAnObject { place, found });
        }
        let kind = text(&body, "kind").unwrap_or_default();
        let api_version = text(&body, "apiVersion").unwrap_or_default();
        if kind.ends_with("List") && matches!(body.get("items"), Some(Value::Array(_) | Value::Null)) {
            let Some(Value::Array(items)) = body.remove("items") else { return Ok(()) };
            for (at, item) in items.into_iter().enumerate() {
                let place = Place { item: Some(at + 1), ..place.clone() };
                self.collect(place, item, Some((&api_version, &kind)))?;
            }
            return Ok(());
        }
        if self.manifests.len() >= MAX_OBJECTS {
            return Err(ParseError::TooMany);
        }
        let manifest = manifest(place, body, &api_version, kind)?;
        self.count(&manifest)?;
        self.manifests.push(manifest);
        Ok(())
    }

    /// Adds an object's sizes, and checks them against the limits.
    fn count(&mut self, manifest: &Manifest) -> Result<(), ParseError> {
        let (bytes, footprint) = (stored_bytes(manifest), Footprint::of(&manifest.body));
        self.json_bytes += bytes;
        self.footprint += footprint;
        let problem = if bytes > MAX_OBJECT_BYTES {
            let (size, most) = (mebibytes(bytes), mebibytes(MAX_OBJECT_BYTES));
            format!(
                "is {size} as JSON, above etcd's limit of {most} per object: split it into several objects"
            )
        } else if footprint > MAX_OBJECT_FOOTPRINT {
            let (size, most) = (mebibytes(footprint), MAX_OBJECT_FOOTPRINT >> 20);
            format!(
                "needs {size} of memory when parsed, above the limit of {most} MiB: split it into several objects"
            )
        } else if self.json_bytes > MAX_PAYLOAD_JSON_BYTES {
            let most = MAX_PAYLOAD_JSON_BYTES >> 20;
            format!(
                "takes the payload over the limit of {most} MiB as JSON: split the payload across several MultiClusters"
            )
        } else {
            return Ok(());
        };
        let namespace =
            manifest.namespace.iter().map(|namespace| format!("{namespace}/")).collect::<String>();
        let message = format!("{} {namespace}{} {problem}", manifest.kind, manifest.name);
        let Place { origin, document, line, .. } = manifest.place.clone();
        Err(ParseError::Syntax { origin, document, line, column: 1, message })
    }
}

fn manifest(
    place: Place,
    mut body: Map<String, Value>,
    api_version: &str,
    kind: String,
) -> Result<Manifest, ParseError> {
    let empty = Map::new();
    let metadata = body.get("metadata").and_then(Value::as_object).unwrap_or(&empty);
    let name = text(metadata, "name").unwrap_or_default();
    let named = |kind: &str| match (kind, name.as_str()) {
        ("", "") => "the object".to_owned(),
        ("", name) => format!("object {name:?}"),
        (kind, "") => format!("the {kind}"),
        (kind, name) => format!("{kind} {name:?}"),
    };
    let field =
        |field, expected| ParseError::Field { place: place.clone(), object: named(&kind), field, expected };
    if api_version.is_empty() {
        let expected = "set it to a string, for example `apiVersion: apps/v1`";
        return Err(field("apiVersion", misspelt(&body, "apiVersion").unwrap_or(expected)));
    }
    if kind.is_empty() {
        let expected = "set it to a string, for example `kind: Deployment`";
        return Err(field("kind", misspelt(&body, "kind").unwrap_or(expected)));
    }
    if name.is_empty() && metadata.contains_key("generateName") {
        return Err(ParseError::GenerateName { place, kind });
    }
    if name.is_empty() && kind.ends_with("List") {
        return Err(field("items", "list its objects under `items:`, or remove it"));
    }
    if name.is_empty() {
        let is_set = metadata.get("name").is_some_and(|name| !name.is_null());
        let what = if is_set { "valid metadata.name" } else { "metadata.name" };
        return Err(field(what, how_to_name(&body, metadata)));
    }
    let namespace = match metadata.get("namespace") {
        None | Some(Value::Null) => None,
        Some(Value::String(namespace)) => Some(namespace.clone()).filter(|namespace| !namespace.is_empty()),
        Some(_) => return Err(field("valid metadata.namespace", "set it to a string (quote numbers)")),
    };
    for map in ["labels", "annotations"] {
        if metadata.get(map).is_some_and(|value| !value.is_null() && !value.is_object()) {
            return Err(field("valid metadata.labels or metadata.annotations", "use a mapping of strings"));
        }
    }
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let (group, version) = (group.to_owned(), version.to_owned());
    strip_server_fields(&mut body);
    Ok(Manifest { group, version, kind, namespace, name, body, place })
}

/// What only a server may set and what exported objects carry along: applying it would be refused.
fn strip_server_fields(body: &mut Map<String, Value>) {
    if let Some(metadata) = body.get_mut("metadata").and_then(Value::as_object_mut) {
        let fields =
            ["managedFields", "resourceVersion", "uid", "creationTimestamp", "generation", "selfLink"];
        fields.into_iter().for_each(|field| {
            metadata.remove(field);
        });
    }
}

fn text(map: &Map<String, Value>, key: &str) -> Option<String> {
    map.get(key).and_then(Value::as_str).map(str::to_owned)
}

/// What stands where an object is expected.
fn no_object(value: &Value) -> &'static str {
    let file = |text: &str| [".yaml", ".yml", ".json"].iter().any(|end| text.trim_end().ends_with(end));
    match value {
        Value::String(text) if file(text) => "a file name: use the file's contents instead",
        value => what(value),
    }
}

/// Files that look like manifests and are input of another tool.
fn other_tools_file(body: &Map<String, Value>) -> Option<&'static str> {
    let has = |key| body.contains_key(key);
    let api_version = body.get("apiVersion").and_then(Value::as_str).unwrap_or_default();
    let lists_files =
        ["resources", "bases", "components"].iter().any(|key| body.get(*key).is_some_and(Value::is_array));
    if api_version.starts_with("kustomize.config.k8s.io/")
        || (!has("kind") && !has("metadata") && lists_files)
    {
        return Some("a kustomization.yaml: use the output of `kubectl kustomize` instead");
    }
    if !has("kind") && has("name") && has("version") && matches!(api_version, "v1" | "v2") {
        return Some("the Chart.yaml of a Helm chart: use the output of `helm template` instead");
    }
    if !has("kind") && !has("apiVersion") && body.get("services").is_some_and(Value::is_object) {
        return Some("a Docker Compose file: write a Deployment and a Service for each of its services");
    }
    None
}

/// What to do if a field is there in other letters.
fn misspelt(body: &Map<String, Value>, field: &str) -> Option<&'static str> {
    let found = body.keys().any(|key| key != field && key.eq_ignore_ascii_case(field));
    found.then_some("field names are case-sensitive: write `apiVersion` and `kind`")
}

fn how_to_name(body: &Map<String, Value>, metadata: &Map<String, Value>) -> &'static str {
    match (body.get("metadata"), metadata.get("name")) {
        (Some(Value::String(_)), _) => "`metadata` is a string: check for a missing space after `name:`",
        (None | Some(Value::Null), _) if body.contains_key("name") => {
            "`name` is at the same level as `metadata`: indent it under `metadata`"
        }
        (_, None | Some(Value::Null)) => "add one, as in `metadata: {name: web}`",
        _ => "set it to a string (quote numbers)",
    }
}

/// Rounded up, so that what is too large never looks as if it fitted.
fn mebibytes(bytes: usize) -> String {
    let hundredths = (bytes * 100).div_ceil(1 << 20);
    format!("{}.{:02} MiB", hundredths / 100, hundredths % 100)
}

fn stored_bytes(manifest: &Manifest) -> usize {
    let texts = match (manifest.group.as_str(), manifest.kind.as_str()) {
        ("", "Secret") => manifest.body.get("stringData").and_then(Value::as_object),
        _ => None,
    };
    let texts = texts.into_iter().flat_map(Map::values).filter_map(Value::as_str);
    let (written, encoded) = texts.fold((0, 0), |(written, encoded), text| {
        (written + json_bytes(&text), encoded + 2 + text.len().div_ceil(3) * 4)
    });
    json_bytes(&manifest.body) - written + encoded
}

fn json_bytes(value: &impl serde::Serialize) -> usize {
    struct Counter(usize);
    impl io::Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let mut counter = Counter(0);
    // A counter takes everything, and all keys are texts.
    serde_json::to_writer(&mut counter, value).map_or(usize::MAX, |()| counter.0)
}

#[cfg(test)]
#[path = "objects_tests.rs"]
mod tests;
