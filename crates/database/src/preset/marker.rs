//! What Flagship notes on the database object, in the same write as the role.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::record::Record;

/// Annotation on a database object that Flagship manages. Every role patch changes it.
pub const ROLE_ANNOTATION: &str = "kube-vip.io/database";
/// A person confirms with it what a rebuild requires. The new object does not inherit it.
pub(super) const CONFIRMED_ANNOTATION: &str = "kube-vip.io/rebuild-confirmed";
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
    /// With a hash of the object's UID, because a restore from a backup copies annotations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<(u64, Record)>,
}

impl Marker {
    pub(super) fn of(object: &Value) -> Self {
        annotation(object, ROLE_ANNOTATION)
            .and_then(|text| serde_json::from_str(text).ok())
            .unwrap_or_default()
    }

    pub(super) fn record(&self, object: &Value) -> Record {
        let own = self.record.filter(|(id, _)| *id == hash(&object["metadata"]["uid"]));
        own.map(|(_, record)| record).unwrap_or_default()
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
