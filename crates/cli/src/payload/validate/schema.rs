//! Checks a value against an OpenAPI schema. Messages name the field and the right form, and repeat no string values,
//! which may be secret.

use std::cell::RefCell;
use std::collections::BTreeMap;

use flagship_k8s_api::FieldError;
use flagship_types::parse_duration;
use k8s_openapi::ByteString;
use regex::Regex;
use serde::Deserialize as _;
use serde_json::{Map, Value};

/// Findings of each sort for one object. Whoever fixes these sees the next.
const MAX_FINDINGS: usize = 20;
/// Characters of a key or a number in a message.
const MAX_SHOWN: usize = 80;

/// What is wrong with a value.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) invalid: Vec<FieldError>,
    pub(super) unknown: Vec<UnknownField>,
}

/// A field that the schema does not have.
#[derive(Debug)]
pub(super) struct UnknownField {
    /// With the advice as its message.
    pub(super) error: FieldError,
    /// Whether it resembles a known field that is absent.
    pub(super) is_typo: bool,
}

impl Findings {
    pub(super) fn add(&mut self, path: impl Into<String>, message: impl ToString) {
        if self.invalid.len() < MAX_FINDINGS {
            self.invalid.push(FieldError::new(path, message));
        }
    }
}

/// Decides which of a schema's `required` fields are enforced.
pub(super) type IsRequired = fn(&str) -> bool;

pub(super) struct Validator<'a> {
    /// The document that `$ref`s point into.
    root: &'a Value,
    is_required: IsRequired,
    findings: Findings,
}

impl<'a> Validator<'a> {
    /// Checks the value at `path`. A null field counts as absent, as it does for the API server.
    pub(super) fn run(root: &'a Value, is_required: IsRequired, value: &Value, path: &str) -> Findings {
        let mut validator = Self { root, is_required, findings: Findings::default() };
        validator.check(root, value, path);
        validator.findings
    }

    fn resolve(&self, schema: &'a Value) -> &'a Value {
        let target = schema["$ref"].as_str().and_then(|target| self.root.pointer(target.strip_prefix('#')?));
        target.unwrap_or(schema)
    }

    fn check(&mut self, schema: &'a Value, value: &Value, path: &str) {
        let schema = self.resolve(schema);
        match (schema["type"].as_str(), value) {
            (None, Value::Bool(_) | Value::Array(_) | Value::Object(_))
                if schema["x-kubernetes-int-or-string"] == true =>
            {
                self.findings.add(path, format!("is {}: expected a number or a string", describe(value)));
            }
            (None, _) | (Some("boolean"), Value::Bool(_)) | (Some("number"), Value::Number(_)) => {}
            (Some("object"), Value::Object(fields)) => self.object(schema, fields, path),
            (Some("array"), Value::Array(items)) => self.array(schema, items, path),
            (Some("string"), Value::String(text)) => self.string(schema, text, path),
            (Some("integer"), Value::Number(number)) if number.is_i64() => self.integer(schema, value, path),
            (Some(_), _) => {
                self.findings.add(path, format!("is {}: {}", describe(value), form(schema, value)));
            }
        }
    }

    fn object(&mut self, schema: &'a Value, fields: &Map<String, Value>, path: &str) {
        let known = schema["properties"].as_object();
        for (key, value) in fields {
            let path = join(path, key);
            match known.map_or(Some(&schema["additionalProperties"]), |known| known.get(key)) {
                None => self.unknown(schema, fields, key, path),
                // The API server keeps a null in a nullable field, and then looks for it among the allowed values.
                Some(field)
                    if value.is_null() && !(field["nullable"] == true && field["enum"].is_array()) => {}
                Some(field) => self.check(field, value, &path),
            }
        }
        for key in strings(&schema["required"]).filter(|key| (self.is_required)(key)) {
            if fields.get(key).is_none_or(Value::is_null) {
                let form = form(self.resolve(&schema["properties"][key]), &Value::Null);
                self.findings.add(join(path, key), format!("is required: {form}"));
            }
        }
    }

    fn unknown(&mut self, schema: &'a Value, fields: &Map<String, Value>, key: &str, path: String) {
        if self.findings.unknown.len() >= MAX_FINDINGS {
            return;
        }
        let known = || schema["properties"].as_object().into_iter().flatten();
        let similar = closest(key, known().map(|(name, _)| name.as_str()));
        let is_its_parent = |field: &'a Value| self.resolve(field)["properties"].get(key).is_some();
        let advice = match (similar, known().find(|(_, field)| is_its_parent(field))) {
            (Some(name), _) => format!("did you mean {name}?"),
            (None, Some((parent, _))) => format!("move it under {parent}"),
            (None, None) => format!("remove it, or use one of {}", field_names(schema)),
        };
        let is_typo = similar.is_some_and(|name| !fields.contains_key(name));
        self.findings.unknown.push(UnknownField { error: FieldError::new(path, advice), is_typo });
    }

    fn array(&mut self, schema: &'a Value, items: &[Value], path: &str) {
        if let Some(most) = limit(&schema["maxItems"]).filter(|most| items.len() > *most) {
            return self.findings.add(path, format!("has {} entries: the maximum is {most}", items.len()));
        }
        for (at, item) in items.iter().enumerate() {
            self.check(&schema["items"], item, &format!("{path}[{at}]"));
        }
        let keys: Vec<&str> = strings(&schema["x-kubernetes-list-map-keys"]).collect();
        let is_same = |one: &Value, other: &Value| match schema["x-kubernetes-list-type"].as_str() {
            Some("set") => one == other,
            _ => keys.iter().all(|key| one[key] == other[key]),
        };
        // Quadratic, so only for lists of a bounded length.
        let is_unique = matches!(schema["x-kubernetes-list-type"].as_str(), Some("set" | "map"));
        for (at, item) in items.iter().enumerate().filter(|_| is_unique && schema["maxItems"].is_number()) {
            if let Some(first) = items[..at].iter().position(|other| is_same(item, other)) {
                self.findings
                    .add(format!("{path}[{at}]"), format!("duplicates {path}[{first}]: remove one of them"));
            }
        }
    }

    fn string(&mut self, schema: &Value, text: &str, path: &str) {
        let length = text.chars().count();
        let is_base64 = || ByteString::deserialize(&Value::from(text.replace(['\r', '\n'], ""))).is_ok();
        if let Some(most) = limit(&schema["maxLength"]).filter(|most| length > *most) {
            self.findings.add(path, format!("has {length} characters: the maximum is {most}"));
        } else if length == 0 && limit(&schema["minLength"]).is_some_and(|least| least > 0) {
            self.findings.add(path, format!("is empty: {}", form(schema, &Value::Null)));
        } else if let Some(least) = limit(&schema["minLength"]).filter(|least| length < *least) {
            self.findings.add(path, format!("has {length} characters: the minimum is {least}"));
        } else if !matches(schema, text)
            || (schema["enum"].is_array() && !strings(&schema["enum"]).any(|allowed| allowed == text))
            || (schema["format"] == "byte" && !is_base64())
        {
            self.findings.add(path, format!("is not valid: {}", form(schema, &Value::Null)));
        }
    }

    fn integer(&mut self, schema: &Value, value: &Value, path: &str) {
        let number = value.as_f64().unwrap_or_default();
        if schema["minimum"].as_f64().is_some_and(|least| number < least)
            || schema["maximum"].as_f64().is_some_and(|most| number > most)
        {
            self.findings.add(path, format!("is {value}: {}", form(schema, value)));
        }
    }
}

/// The candidate that `word` is probably a misspelling of.
pub(super) fn closest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let normal = |word: &str| word.to_lowercase().replace(['-', '_'], "");
    let word = normal(&shortened(word));
    let most = if word.len() < 6 { 1 } else { 2 };
    let distances = candidates.into_iter().map(|name| (strsim::osa_distance(&word, &normal(name)), name));
    distances.filter(|(distance, _)| *distance <= most).min().map(|(_, name)| name)
}

pub(super) fn join(path: &str, key: &str) -> String {
    if path.is_empty() { shortened(key) } else { format!("{path}.{}", shortened(key)) }
}

fn shortened(text: &str) -> String {
    text.chars().take(MAX_SHOWN).collect()
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

fn limit(value: &Value) -> Option<usize> {
    usize::try_from(value.as_u64()?).ok()
}

fn matches(schema: &Value, text: &str) -> bool {
    thread_local! {
        /// Bounded by the patterns of the built-in schemas.
        static COMPILED: RefCell<BTreeMap<String, Option<Regex>>> = const { RefCell::new(BTreeMap::new()) };
    }
    let Some(pattern) = schema["pattern"].as_str() else { return true };
    COMPILED.with_borrow_mut(|compiled| {
        let regex = compiled.entry(pattern.into()).or_insert_with(|| Regex::new(pattern).ok());
        regex.as_ref().is_none_or(|regex| regex.is_match(text))
    })
}

fn field_names(schema: &Value) -> String {
    let names = schema["properties"].as_object().into_iter().flat_map(Map::keys);
    names.map(String::as_str).collect::<Vec<_>>().join(", ")
}

fn describe(value: &Value) -> &'static str {
    match value {
        Value::Null => "empty",
        Value::Bool(_) => "a boolean",
        Value::Number(number) if number.is_i64() => "a number",
        Value::Number(_) => "a fraction or too large",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "a mapping",
    }
}

/// How to write a value of this schema, in place of `found`.
fn form(schema: &Value, found: &Value) -> String {
    match schema["type"].as_str() {
        Some("boolean") => "expected true or false, without quotes".into(),
        Some("integer") => match (schema["minimum"].as_f64(), schema["maximum"].as_f64()) {
            (Some(least), Some(most)) => {
                format!("expected a whole number from {least} to {most}, without quotes")
            }
            _ => "expected a whole number, without quotes".into(),
        },
        Some("array") => "expected a list, with `- ` before each entry".into(),
        Some("object") if schema["properties"].is_object() => {
            format!("expected a mapping with the fields {}", field_names(schema))
        }
        Some("object") => "expected a mapping of `key: value` lines".into(),
        Some("string") => string_form(schema, found),
        _ => "expected a number".into(),
    }
}

fn string_form(schema: &Value, found: &Value) -> String {
    if schema["enum"].is_array() {
        return format!("expected one of {}", strings(&schema["enum"]).collect::<Vec<_>>().join(", "));
    }
    if schema["format"] == "byte" {
        return "expected base64; for plain text in a Secret, use stringData".into();
    }
    let accepts = |good: &[&str], bad: &[&str]| {
        good.iter().all(|text| matches(schema, text)) && !bad.iter().any(|text| matches(schema, text))
    };
    let with_unit = format!("{}s", if found.is_number() { found } else { &Value::Null });
    match schema["pattern"].as_str() {
        Some(_) if accepts(&["1m30s"], &["a"]) => match parse_duration(&with_unit) {
            Ok(_) => format!("expected a duration with a unit, such as {with_unit}"),
            Err(_) => "expected a duration with a unit, such as 500ms, 30s or 1m30s".into(),
        },
        _ if found.is_number() || found.is_boolean() => "expected a string, in quotes".into(),
        Some(_) if accepts(&["a-1"], &["A", "a.b"]) => {
            "expected lower-case letters, digits and hyphens".into()
        }
        Some(pattern) => format!("expected a string that matches {pattern}"),
        None => "expected a string".into(),
    }
}
