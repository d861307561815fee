//! The classes of kinds, and the order in which they are applied.

use crate::model::builtin::is_builtin_group;
use crate::model::object::{GroupKind, ObjectId};

/// When an object is applied. Deleting goes the other way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// What others live in, are instances of, or name when they are admitted.
    Foundation,
    /// What workloads need: everything else.
    Support,
    /// What runs.
    Workload,
    /// What judges later writes: it would judge the payload itself while its own server does not run yet.
    Webhook,
    /// Custom resources whose definition comes with the payload, as the operator that serves them does: only that can
    /// finish them before it goes itself.
    Instance,
}

impl Stage {
    /// All, in the order of applying.
    pub const ALL: [Self; 5] =
        [Self::Foundation, Self::Support, Self::Workload, Self::Webhook, Self::Instance];

    /// The stage of a kind whose definition does not come with the payload.
    pub fn of(kind: &GroupKind) -> Self {
        match (kind.group.as_str(), kind.kind.as_str()) {
            ("apiextensions.k8s.io", "CustomResourceDefinition") => Self::Foundation,
            ("", "Namespace" | "ServiceAccount" | "LimitRange" | "ResourceQuota") => Self::Foundation,
            ("rbac.authorization.k8s.io", "Role" | "ClusterRole") => Self::Foundation,
            // StorageClass, PriorityClass, RuntimeClass, IngressClass, GatewayClass and the like.
            (group, kind) if group.ends_with(".k8s.io") && kind.ends_with("Class") => Self::Foundation,
            ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet") => Self::Workload,
            ("batch", "Job" | "CronJob") | ("", "Pod" | "ReplicationController") => Self::Workload,
            ("admissionregistration.k8s.io", _) | ("apiregistration.k8s.io", "APIService") => Self::Webhook,
            _ => Self::Support,
        }
    }
}

/// Whether Kubernetes itself does not define this kind, so only its own controller knows what it runs. A name does not tell:
/// the groups of Gateway API and of volume snapshots end in `.k8s.io` too.
pub(crate) fn is_custom_resource(kind: &GroupKind) -> bool {
    !is_builtin_group(&kind.group)
}

impl ObjectId {
    /// Whether it is of a built-in kind that can keep pods running. Jobs and CronJobs are not.
    pub fn is_long_running_kind(&self) -> bool {
        matches!(
            (self.group.as_str(), self.kind.as_str()),
            ("apps", "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet")
                | ("", "Pod" | "ReplicationController")
        )
    }

    /// Whether it is a custom resource.
    pub fn is_custom_resource(&self) -> bool {
        is_custom_resource(&self.group_kind())
    }
}
