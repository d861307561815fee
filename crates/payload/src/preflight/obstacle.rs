//! The findings of the checks.

use std::fmt;

use crate::model::error::ApiError;

/// Annotation on a MultiCluster: comma-separated names of checks whose findings in that member are only warnings.
pub const IGNORE_PREFLIGHT_ANNOTATION: &str = "kube-vip.io/ignore-preflight";

/// One preflight check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Check {
    /// Pods are admitted, and the objects they refer to exist.
    Admission,
    /// The whole payload fits into the ResourceQuotas.
    Quota,
    /// Nodes would take the pods.
    Nodes,
    /// No pod of the payload is on an unreachable node.
    UnreachableNodes,
    /// No workload named in the payload runs unmanaged.
    Unmanaged,
    /// The API server accepts the deletes of a stop.
    Deletes,
    /// The serving pods are of the revision that another cluster would start.
    Rollout,
    /// The other checks ran to their end in time.
    Incomplete,
    /// A stop would lose no volume, and the payload would find each again.
    Volumes,
    /// The nodes could take all payloads that stand by in this cluster at once. Only ever a warning.
    SharedCapacity,
}

impl Check {
    /// Every check.
    pub const ALL: &[Self] = &[
        Self::Admission,
        Self::Quota,
        Self::Nodes,
        Self::UnreachableNodes,
        Self::Unmanaged,
        Self::Deletes,
        Self::Rollout,
        Self::Incomplete,
        Self::Volumes,
        Self::SharedCapacity,
    ];

    /// Its name in [`IGNORE_PREFLIGHT_ANNOTATION`].
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Admission => "admission",
            Self::Quota => "quota",
            Self::Nodes => "nodes",
            Self::UnreachableNodes => "unreachable-nodes",
            Self::Unmanaged => "unmanaged",
            Self::Deletes => "deletes",
            Self::Rollout => "rollout",
            Self::Incomplete => "incomplete",
            Self::Volumes => "volumes",
            Self::SharedCapacity => "shared-capacity",
        }
    }

    /// Whether this value of [`IGNORE_PREFLIGHT_ANNOTATION`] names the check.
    pub fn is_in(self, annotation: &str) -> bool {
        annotation.split(',').any(|name| name.trim() == self.as_str())
    }
}

/// How much an obstacle weighs, least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// The move may well succeed.
    Warning,
    /// The payload would serve, but some of its pods would not run.
    Degraded,
    /// The payload would not serve, or the stop would not finish.
    Fatal,
}

/// The finding of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Obstacle {
    /// The check that found it.
    pub check: Check,
    /// Its weight.
    pub severity: Severity,
    /// The reason of the Stalled condition if it makes a standby unfit.
    pub reason: &'static str,
    /// The cause, with the names of the objects.
    pub cause: String,
    /// What an administrator can do; may be empty.
    pub remedy: String,
}

impl Obstacle {
    /// A fatal obstacle.
    pub fn new(check: Check, cause: String, remedy: impl Into<String>) -> Self {
        Self { check, severity: Severity::Fatal, reason: "CannotRun", cause, remedy: remedy.into() }
    }

    pub(super) fn at_most(self, severity: Severity) -> Self {
        Self { severity: self.severity.min(severity), ..self }
    }

    /// The warning for a read that was refused for good. A transient error is passed on.
    pub(super) fn skipped(check: Check, error: ApiError) -> Result<Self, ApiError> {
        if error.is_transient() {
            return Err(error);
        }
        let cause = format!(
            "the \"{}\" check, which tests whether the payload can move safely, is incomplete: {error}",
            check.as_str()
        );
        Ok(Self::new(check, cause, "").at_most(Severity::Warning))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.remedy.as_str() {
            "" => f.write_str(&self.cause),
            remedy => write!(f, "{}: {remedy}", self.cause),
        }
    }
}
