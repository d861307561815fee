//! What the daemon's Leases say, beyond their holder.

use std::collections::BTreeMap;

use flagship_k8s_api::{NODE_ANNOTATION, PROCESS_LEASE_LABEL, UNABLE_ANNOTATION};
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

/// On a process Lease: its [`Claims`] as JSON.
const CLAIMS_ANNOTATION: &str = "kube-vip.io/claims";
/// Causes that one process Lease spells out, and their length: annotations may have 256 KiB in all.
const MAX_CAUSES: usize = 32;
const MAX_CAUSE_CHARS: usize = 512;
const OMITTED_CAUSE: &str = "see that replica's log for the cause";

/// What a replica does, as its process Lease tells the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Claims {
    /// It holds the replica lease of at least one member.
    pub acts: bool,
    pub is_ending: bool,
    /// The members that it would take over, by [`flagship_k8s_api::short_hash`] of their standby Lease's name; with the reason if
    /// it could not stop their payload.
    pub waits: BTreeMap<String, Option<String>>,
}

impl Claims {
    /// `None`: it is no process Lease.
    pub(super) fn of(lease: &Lease) -> Option<Self> {
        lease.labels().get(PROCESS_LEASE_LABEL)?;
        let claims = lease.annotations().get(CLAIMS_ANNOTATION);
        Some(claims.and_then(|claims| serde_json::from_str(claims).ok()).unwrap_or_default())
    }

    pub(super) fn write_to(mut self, lease: &mut Lease) {
        for (number, cause) in self.waits.values_mut().flatten().enumerate() {
            let kept = if number < MAX_CAUSES { cause.as_str() } else { OMITTED_CAUSE };
            *cause = kept.chars().take(MAX_CAUSE_CHARS).collect();
        }
        lease.labels_mut().insert(PROCESS_LEASE_LABEL.into(), "true".into());
        annotate(lease, CLAIMS_ANNOTATION, serde_json::to_string(&self).ok());
    }
}

/// Empty: nobody holds it.
pub(super) fn holder(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}

/// Its resource version, which etcd counts up.
pub(super) fn revision(lease: &Lease) -> Option<u64> {
    lease.metadata.resource_version.as_ref()?.parse().ok()
}

/// The node of the process that holds a Lease, if it said so.
pub(super) fn node_of(lease: &Lease) -> Option<String> {
    lease.annotations().get(NODE_ANNOTATION).filter(|node| !node.is_empty()).cloned()
}

/// Why its holder could not stop the payload, if it said so.
pub(super) fn unable(lease: &Lease) -> Option<String> {
    lease.annotations().get(UNABLE_ANNOTATION).cloned()
}

/// Sets an annotation, or removes it.
pub(super) fn annotate(lease: &mut Lease, key: &str, value: Option<String>) {
    match value {
        Some(value) => lease.annotations_mut().insert(key.into(), value),
        None => lease.annotations_mut().remove(key),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thousand_members_that_cannot_be_stopped_fit_into_one_lease() {
        let waits = (0..1000).map(|member| (format!("{member:012x}"), Some("\u{1}".repeat(4096)))).collect();
        let mut lease = Lease::default();
        Claims { waits, ..Claims::default() }.write_to(&mut lease);
        assert!(lease.annotations()[CLAIMS_ANNOTATION].len() < 256 * 1024);
        assert_eq!(Claims::of(&lease).unwrap().waits.values().flatten().count(), 1000);
    }
}
