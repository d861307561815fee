//! The warnings and remedies in the conditions' messages, as data for programs: `status.warnings` and `status.remedies`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::bounded;

/// A problem that leaves the member Ready but may affect a failover.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct WarningStatus {
    /// The kind of problem, in CamelCase: Preflight, ImagePull, FailbackDisabled, or the reason that a hook is unusable.
    pub reason: String,
    /// The problem, in words.
    pub message: String,
}

impl WarningStatus {
    /// A preflight check found something that the payload may lack in this cluster.
    pub const PREFLIGHT: &str = "Preflight";
    /// An image could not be pulled in advance.
    pub const IMAGE_PULL: &str = "ImagePull";
    /// The payload failed here so often that rank no longer moves it back.
    pub const FAILBACK_DISABLED: &str = "FailbackDisabled";
    /// Precedes the warnings in the message of the condition Ready. Released command lines search for these words.
    pub const MARKER: &str = "Worth a look: ";

    /// Truncates the message like a condition's.
    pub fn new(reason: &str, message: &str) -> Self {
        Self { reason: reason.into(), message: bounded(message) }
    }
}

/// A command that the daemon suggests at the end of a condition's message.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct RemedyStatus {
    /// The reason of the conditions that it applies to.
    pub reason: String,
    /// When to run the command, or what it does.
    pub description: String,
    /// The shell command, without a kubeconfig context.
    pub command: String,
}

impl RemedyStatus {
    /// For the conditions with this reason.
    pub fn new(reason: &str, description: &str, command: &str) -> Self {
        Self { reason: reason.into(), description: description.into(), command: command.into() }
    }

    /// The text that a condition's message ends with.
    pub fn suffix(&self) -> String {
        format!(". {}: {}", self.description, self.command)
    }
}
