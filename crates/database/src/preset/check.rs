//! Paths into a JSON document, and conditions on it.

use serde::Deserialize;
use serde_json::{Value, json};

/// A JSON Pointer (RFC 6901).
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Pointer(String);

impl TryFrom<String> for Pointer {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        match (text.is_empty() || text.starts_with('/')) && text.matches('/').count() <= Self::MAX_DEPTH {
            true => Ok(Self(text)),
            false => Err(format!(
                "{text:?} is not a JSON Pointer such as /spec/replica, with at most {} parts",
                Self::MAX_DEPTH
            )),
        }
    }
}

impl Pointer {
    const MAX_DEPTH: usize = 16;

    /// Null if it is absent.
    pub(super) fn get<'a>(&self, document: &'a Value) -> &'a Value {
        document.pointer(&self.0).unwrap_or(&Value::Null)
    }

    pub(super) fn text<'a>(&self, document: &'a Value) -> Option<&'a str> {
        self.get(document).as_str().filter(|text| !text.is_empty())
    }

    pub(super) fn keys(&self) -> Vec<String> {
        self.0.split('/').skip(1).map(|key| key.replace("~1", "/").replace("~0", "~")).collect()
    }

    /// A document that has only this value, here.
    pub(super) fn wrap(&self, value: Value) -> Value {
        self.keys().into_iter().rfold(value, |inner, key| json!({key: inner}))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged, deny_unknown_fields, rename_all_fields = "camelCase")]
#[serde(
    expecting = "a check must have all, any or not, or a path (a JSON Pointer) with one of oneOf, contains, anyItem, atLeast and minVersion"
)]
pub(super) enum Check {
    All { all: Vec<Check> },
    Any { any: Vec<Check> },
    Not { not: Box<Check> },
    OneOf { path: Pointer, one_of: Vec<Value> },
    Contains { path: Pointer, contains: Value },
    AnyItem { path: Pointer, any_item: Box<Check> },
    AtLeast { path: Pointer, at_least: i64 },
    MinVersion { path: Pointer, min_version: String },
}

impl Check {
    pub(super) fn holds(&self, document: &Value) -> bool {
        match self {
            Self::All { all } => all.iter().all(|check| check.holds(document)),
            Self::Any { any } => any.iter().any(|check| check.holds(document)),
            Self::Not { not } => !not.holds(document),
            Self::OneOf { path, one_of } => one_of.contains(path.get(document)),
            Self::Contains { path, contains: part } => contains(path.get(document), part),
            Self::AnyItem { path, any_item } => {
                path.get(document).as_array().into_iter().flatten().any(|item| any_item.holds(item))
            }
            Self::AtLeast { path, at_least } => path.get(document).as_i64() >= Some(*at_least),
            Self::MinVersion { path, min_version } => {
                path.text(document).map(version) >= Some(version(min_version))
            }
        }
    }
}

/// The numbers of a version such as `v1.30.2-rc1`, without its suffix.
fn version(text: &str) -> Vec<u64> {
    text.trim_start_matches('v').split(['.', '-', '+']).map_while(|part| part.parse().ok()).collect()
}

/// Whether `whole` has every field and list item of `part`.
fn contains(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (_, Value::Object(fields)) if fields.is_empty() => whole.is_object(),
        (_, Value::Object(fields)) => fields.iter().all(|(key, value)| contains(&whole[key], value)),
        (Value::Array(all), Value::Array(items)) => {
            items.iter().all(|item| all.iter().any(|one| contains(one, item)))
        }
        _ => whole == part,
    }
}

/// Whether `patch` would change nothing. Lists must be equal: one more name among the standbys voids the guarantee.
pub(super) fn is_applied(object: &Value, patch: &Value) -> bool {
    match patch {
        Value::Object(fields) => fields.iter().all(|(key, value)| is_applied(&object[key], value)),
        _ => object == patch,
    }
}

/// Adds the fields of one patch to another, and keeps nulls.
pub(super) fn combine(patch: &mut Value, more: Value) {
    match (patch, more) {
        (Value::Object(fields), Value::Object(more)) => {
            for (key, value) in more {
                combine(fields.entry(key).or_insert(Value::Null), value);
            }
        }
        (patch, more) => *patch = more,
    }
}
