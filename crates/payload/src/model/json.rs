//! Reads and hashes JSON, whose fields may be absent.

use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

/// The elements of a JSON array; none if it is absent.
pub(crate) fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The status of an object's condition.
pub(crate) fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a str> {
    items(&object["status"]["conditions"]).find(|one| one["type"] == kind)?["status"].as_str()
}

pub(crate) fn is_finished(pod: &Value) -> bool {
    matches!(text(&pod["status"]["phase"]), "Succeeded" | "Failed")
}

/// The first 64 bits of the SHA-256 of its JSON, whose keys are sorted. Stored on objects and sent to peers: it must not change.
pub(crate) fn hash(value: &impl Serialize) -> u64 {
    let digest = Sha256::digest(serde_json::to_vec(value).unwrap_or_default());
    digest.iter().take(8).fold(0, |hash, byte| (hash << 8) | u64::from(*byte))
}

/// [`hash`] as 16 hexadecimal digits.
pub(crate) fn hex_hash(value: &impl Serialize) -> String {
    format!("{:016x}", hash(value))
}
