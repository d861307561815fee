//! Why admitted objects would still not run.

use std::fmt;

use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// The reason for an object that the payload refers to and cannot get here.
pub(super) const REFERENCE_MISSING: &str = "ReferenceMissing";

/// Why a payload would not run here, though its objects are accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hindrance {
    /// The API server would let none of its pods in: a quota, a policy, or a ServiceAccount that is not there.
    PodRefused {
        /// Whose pods.
        of: ObjectId,
        /// What the API server says.
        error: ApiError,
    },
    /// It names something that nobody has made.
    Missing {
        /// Who names it.
        by: ObjectId,
        /// What.
        what: ObjectId,
    },
    /// The nodes have too little left for what its pods ask for, as things are.
    NoRoom {
        /// Whose pods.
        of: ObjectId,
        /// What one of them asks for, in words.
        asks: String,
    },
}

impl Hindrance {
    /// Whether it is sure that the payload would not run. A volume may have a class that is a name only, and nodes may be
    /// added.
    pub fn is_certain(&self) -> bool {
        match self {
            Self::PodRefused { .. } => true,
            Self::Missing { what, .. } => what.kind != "StorageClass",
            Self::NoRoom { .. } => false,
        }
    }

    /// The reason of the Stalled condition.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::PodRefused { .. } => "CannotRun",
            Self::Missing { .. } => REFERENCE_MISSING,
            Self::NoRoom { .. } => "NoRoom",
        }
    }
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PodRefused { of, error } => {
                write!(f, "the API server would reject the pods of {of}: {error}")
            }
            Self::Missing { by, what } if what.kind == "PersistentVolume" => {
                write!(f, "{by} needs {what}, which does not exist: create it, or remove volumeName")
            }
            Self::Missing { by, what } => {
                write!(f, "{by} needs {what}, which does not exist: create it, or add it to the payload")
            }
            Self::NoRoom { of, asks } => {
                write!(f, "the nodes lack capacity for all pods of {of} (each requests {asks})")
            }
        }
    }
}

impl From<Hindrance> for Obstacle {
    fn from(hindrance: Hindrance) -> Self {
        let severity = if hindrance.is_certain() { Severity::Fatal } else { Severity::Warning };
        Self {
            severity,
            reason: hindrance.reason(),
            ..Self::new(Check::Admission, hindrance.to_string(), "")
        }
    }
}
