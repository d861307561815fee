//! What Flagship notes on the database object, in the same write as the role.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// Annotation on a database object that Flagship manages. Every role patch changes it.
pub const ROLE_ANNOTATION: &str = "kube-vip.io/database";
/// Holds the part of the spec that founding has replaced.
pub(super) const FOUNDING_ANNOTATION: &str = "kube-vip.io/founding";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Marker {
    pub fleet: String,
    pub peer: Option<String>,
    pub writes: u64,
    /// Tells Flagship's halt from that of the operator or a person.
    pub halt: bool,
    pub layout: Option<String>,
    /// A hash of the local instance that was promoted.
    pub promoted: Option<u64>,
    /// A hash of the token that the object had before the last demotion.
    pub old_token: Option<u64>,
}

impl Marker {
    pub(super) fn of(object: &Value) -> Self {
        annotation(object, ROLE_ANNOTATION)
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }
}

/// The other member at the time of the last role patch.
pub fn stored_peer(object: &Value) -> Option<String> {
    Marker::of(object).peer.filter(|peer| super::schema::is_name(peer))
}

pub(super) fn annotation<'a>(object: &'a Value, key: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][key].as_str()
}

/// Never 0. These hashes are stored, so the function must not change.
pub(super) fn hash(value: &Value) -> u64 {
    Sha256::digest(value.to_string()).iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte)).max(1)
}
