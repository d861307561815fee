//! The guard's names in a cluster, and `status.guard`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Label on a guarded pod, whose value is [`crate::owner_label`]. Also the name of its scheduling gate.
pub const GUARD_LABEL: &str = "kube-vip.io/guard";
/// Annotation on a pod template: comma-separated names of containers that may outlive the lease, such as a proxy.
pub const GUARD_EXEMPT_ANNOTATION: &str = "kube-vip.io/guard-exempt";
/// The name of the guard's init container and volume, and of the Service in the daemon's namespace that issues permits.
pub const GUARD_NAME: &str = "flagship-guard";
/// The Secret in the daemon's namespace with the key that signs permits.
pub const GUARD_KEY_SECRET: &str = "flagship-guard-key";
/// The UDP port on which the daemon issues permits.
pub const GUARD_PORT: u16 = 9991;

/// The state of the guard in this cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GuardStatus {
    /// How many unfinished pods the payload has in this cluster.
    #[serde(default)]
    pub pods: i64,
    /// How many of them stop themselves when the leader lease runs out.
    #[serde(default)]
    pub guarded_pods: i64,
    /// The longest permit that a pod may hold. After the timings are shortened, it keeps its value until the
    /// older permits have ended.
    #[serde(default)]
    pub permit_seconds: i64,
    /// Hashes of the trial pods that have reached the daemon.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verified: Vec<String>,
    /// The parameters of the MutatingAdmissionPolicy that guards the pods of operators.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operators: Option<OperatorGuard>,
}

/// Which pods of operators are guarded at admission, and how.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub struct OperatorGuard {
    /// The image that contains the guard.
    pub image: String,
    /// The IP address and port at which pods request permits.
    pub address: String,
    /// The public key that verifies permits, in hexadecimal.
    pub key: String,
    /// The value of the pods' label kube-vip.io/guard.
    pub label: String,
    /// The owners in this namespace whose pods are guarded, each as GROUP/KIND/NAME.
    pub owners: Vec<String>,
}
