//! What can go wrong between a plan and a cluster.

use std::fmt;
use std::time::Duration;

use flagship_k8s_api::FENCING_MARK;
use flagship_types::{Denied, with_causes};

use crate::model::object::ObjectId;
use crate::model::observer::Verb;

/// A request to the API server that did not succeed. Whether a write happened is unknown after a timeout or a broken
/// connection, otherwise it did not.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApiError {
    /// No answer in time.
    #[error(
        "the API server request to {verb} {what} timed out after {}",
        flagship_types::format_duration(*.after),
        verb = .verb.as_str()
    )]
    Timeout {
        /// What was asked.
        verb: Verb,
        /// About what.
        what: String,
        /// How long was waited.
        after: Duration,
    },
    /// An answer that is a refusal.
    #[error("{}: {message} ({code}){hint}", refused_request(*.verb, .what))]
    Refused {
        /// What was asked.
        verb: Verb,
        /// About what.
        what: String,
        /// HTTP status.
        code: u16,
        /// Kubernetes' word for it.
        reason: String,
        /// The server's sentence.
        message: String,
        /// What to do, with the separator before it; empty if the sentence says it.
        hint: &'static str,
    },
    /// No connection, or an answer that makes no sense.
    #[error("the API server request to {verb} {what} failed: {message}", verb = .verb.as_str())]
    Transport {
        /// What was asked.
        verb: Verb,
        /// About what.
        what: String,
        /// The causes.
        message: String,
    },
    /// It does not list its kinds in the one form that is read.
    #[error(
        "the API server does not support aggregated discovery: use Kubernetes 1.27 or newer with the \
         feature gate AggregatedDiscoveryEndpoint enabled, and no proxy that drops the Accept header"
    )]
    NoDiscovery,
}

/// How [`ApiError::Refused`] names its request.
fn refused_request(verb: Verb, what: &str) -> String {
    if verb == Verb::DryRun {
        format!("a dry run of {what} failed")
    } else {
        format!("cannot {} {what}", verb.as_str())
    }
}

/// The longest message of a server that is passed on: a validation error of a large object lists every field.
const MAX_MESSAGE_CHARS: usize = 600;

/// How an API server begins to say that an applied object has a field its schema does not know.
pub(crate) const UNTYPED: &str = "failed to create typed patch object";

/// Cuts out the middle: the API server quotes a whole pod template before it says that the field is immutable.
fn shortened(message: &str) -> String {
    const TAIL: usize = 40;
    let length = message.chars().count();
    if length <= MAX_MESSAGE_CHARS {
        return message.into();
    }
    let head = message.chars().take(MAX_MESSAGE_CHARS - TAIL - 1);
    head.chain(['…']).chain(message.chars().skip(length - TAIL)).collect()
}

impl ApiError {
    pub(crate) fn from_kube(verb: Verb, what: String, error: &kube::Error) -> Self {
        let kube::Error::Api(status) = error else {
            let causes = match error {
                // What went wrong before anything was sent says so itself.
                kube::Error::Service(error) => with_causes(error.as_ref()),
                error => with_causes(error),
            };
            return Self::Transport { verb, what, message: causes.chars().take(MAX_MESSAGE_CHARS).collect() };
        };
        let hint = match status.code {
            401 => {
                "; authentication failed: check the token or certificate of the kubeconfig or ServiceAccount"
            }
            // Admission refuses with the same code, and no permission helps against it.
            403 if status.message.contains("\" cannot ") || status.message.contains("RBAC") => {
                "; grant the missing RBAC permission in a Role or ClusterRole"
            }
            _ => "",
        };
        let message = shortened(&status.message);
        Self::Refused { verb, what, code: status.code, reason: status.reason.clone(), message, hint }
    }

    /// HTTP status, 0 without an answer.
    pub fn code(&self) -> u16 {
        match self {
            Self::Refused { code, .. } => *code,
            Self::Timeout { .. } | Self::Transport { .. } | Self::NoDiscovery => 0,
        }
    }

    /// Whether asking again later may help although nobody changes anything.
    pub fn is_transient(&self) -> bool {
        // A field the schema does not have is answered as if the server were at fault.
        let says = |text| matches!(self, Self::Refused { message, .. } if message.contains(text));
        // The API server judges by a status that it read a moment ago, and a lead that is new may not be in it yet.
        says(FENCING_MARK) || (!says(UNTYPED) && matches!(self.code(), 0 | 408 | 409 | 410 | 429 | 500..))
    }
}

/// Why one object cannot be applied. It was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    /// The API server says so.
    #[error("{0}")]
    Api(#[from] ApiError),
    /// It exists and somebody else made it.
    #[error("already exists and was not created by this MultiCluster{by}: {}", adoption_advice(.by))]
    NotOurs {
        /// Who, with the words around it; empty if unknown.
        by: String,
    },
    /// Somebody else sets the same fields.
    #[error(
        "has fields that are also managed by {managers} ({message}): remove them from the payload, or set \
         spec.apply.force to take them over"
    )]
    Conflict {
        /// Who.
        managers: String,
        /// The server's sentence.
        message: String,
    },
    /// It is there, and one of its fields cannot be changed any more.
    #[error(
        "cannot be updated, because the payload changes the immutable field {field}: {advice} ({error})",
        advice = advice(*.holds_data)
    )]
    Immutable {
        /// Which field.
        field: String,
        /// With the object its data would go.
        holds_data: bool,
        /// What the API server says.
        error: ApiError,
    },
    /// A claim whose volume is gone.
    #[error(
        "has lost its PersistentVolume (phase Lost): restore the PersistentVolume, or rename the PVC in the \
         payload to start with an empty volume"
    )]
    Lost,
    /// What must be there before it is not, or an object of its name does not go.
    #[error("cannot be created yet: {why}")]
    NotYet {
        /// Why.
        why: String,
    },
}

/// How [`ObjectError::NotOurs`] begins to name an owner that `force` does not override.
pub(crate) const BELONGS_TO: &str = " (it belongs to MultiCluster ";

fn adoption_advice(by: &str) -> &'static str {
    if by.starts_with(BELONGS_TO) {
        "use another name or namespace in this payload (spec.apply.force does not take objects from another MultiCluster)"
    } else {
        "set spec.apply.force to adopt it, or use another name in the payload"
    }
}

/// What to do about a field that keeps its value.
fn advice(holds_data: bool) -> &'static str {
    match holds_data {
        false => {
            "revert the edit, or add the annotation kube-vip.io/recreate: \"true\" to have the object \
             deleted and recreated"
        }
        true => {
            "the object may hold data and is never recreated, so revert the edit or give the new object \
             another name"
        }
    }
}

impl ObjectError {
    /// Whether asking again later may help although nobody changes anything.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Api(error) => error.is_transient(),
            Self::NotYet { .. } => true,
            Self::NotOurs { .. } | Self::Conflict { .. } | Self::Immutable { .. } | Self::Lost => false,
        }
    }
}

/// What is wrong with which object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub struct Failure {
    /// Which.
    pub id: ObjectId,
    /// What.
    pub error: ObjectError,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.error {
            // It names the object by itself.
            ObjectError::Api(error) => error.fmt(f),
            error => write!(f, "{} {error}", self.id),
        }
    }
}

/// Everything that is wrong; at least one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failures(pub Vec<Failure>);

/// Failures spelt out in one message.
const SHOWN: usize = 5;

impl Failures {
    /// Whether all of them may pass by themselves.
    pub fn is_transient(&self) -> bool {
        self.0.iter().all(|failure| failure.error.is_transient())
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_some(f, &self.0, SHOWN)
    }
}

impl std::error::Error for Failures {}

pub(crate) fn write_some<T: fmt::Display>(
    f: &mut fmt::Formatter<'_>,
    all: &[T],
    shown: usize,
) -> fmt::Result {
    for (at, one) in all.iter().take(shown).enumerate() {
        write!(f, "{}{one}", if at > 0 { "; " } else { "" })?;
    }
    match all.len().saturating_sub(shown) {
        0 => Ok(()),
        more => write!(f, "; and {more} more"),
    }
}

/// Why an apply stopped. What was written is in the inventory; the rest was not touched.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// A write was not permitted.
    #[error("{0}")]
    Denied(#[from] Denied),
    /// Objects were refused.
    #[error("{0}")]
    Objects(#[from] Failures),
    /// Something else could not be asked.
    #[error("{0}")]
    Api(#[from] ApiError),
    /// What had to come first did not.
    #[error("timed out after {} waiting for {what}: {why}", flagship_types::format_duration(*.waited))]
    NotInTime {
        /// For what.
        what: String,
        /// Why not.
        why: String,
        /// How long.
        waited: Duration,
    },
}

impl ApplyError {
    /// Whether trying again later may help although nobody changes anything.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Denied(_) | Self::NotInTime { .. } => true,
            Self::Objects(failures) => failures.is_transient(),
            Self::Api(error) => error.is_transient(),
        }
    }
}

/// Why a delete stopped. What is gone is gone from the inventory, what is not is still in it, as `Deleting` if its
/// deletion was asked for. Running it again goes on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeleteError {
    /// A write was not permitted.
    #[error("{0}")]
    Denied(#[from] Denied),
    /// The API server could not be asked, or refused.
    #[error("{0}")]
    Api(#[from] ApiError),
    /// Something does not go.
    #[error(
        "timed out after {} waiting for the deletion of {}",
        flagship_types::format_duration(*.waited),
        Stuck::list(.stuck)
    )]
    Stuck {
        /// What, at most [`Stuck::MAX`] of them.
        stuck: Vec<Stuck>,
        /// How long was waited.
        waited: Duration,
    },
}

/// An object that does not go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stuck {
    /// Which.
    pub what: String,
    /// Its finalizers: each waits for a controller that removes it.
    pub finalizers: Vec<String>,
}

impl Stuck {
    /// The most that are named.
    pub const MAX: usize = 5;

    /// All of them, for people.
    pub fn list(all: &[Self]) -> String {
        let one = |stuck: &Self| stuck.to_string();
        all.iter().map(one).collect::<Vec<_>>().join("; ")
    }
}

impl fmt::Display for Stuck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.finalizers.is_empty() {
            true => f.write_str(&self.what),
            false => write!(f, "{} (blocked by finalizer {})", self.what, self.finalizers.join(", ")),
        }
    }
}

/// `None` for a read that was refused for good.
pub(crate) fn permitted<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Err(error) if error.is_transient() => Err(error),
        other => Ok(other.ok()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_denial_by_rbac_advises_a_permission() {
        let advises = |message: &str| {
            let status = kube::core::Status::failure(message, "Forbidden").with_code(403);
            let error = ApiError::from_kube(Verb::Apply, "Pod a/b".into(), &kube::Error::Api(status.boxed()));
            error.to_string().contains("grant the missing RBAC permission")
        };
        assert!(advises(r#"pods "b" is forbidden: User "x" cannot patch resource "pods" in API group """#));
        assert!(advises(r#"user "x" is attempting to grant RBAC permissions not currently held"#));
        assert!(!advises(r#"pods "b" is forbidden: violates PodSecurity "restricted:latest""#));
        assert!(!advises(r#"pods "b" is forbidden: exceeded quota: pods"#));
    }

    #[test]
    fn no_remedy_deletes_a_pvc() {
        let immutable =
            ObjectError::Immutable { field: "spec".into(), holds_data: true, error: ApiError::NoDiscovery };
        for error in [ObjectError::NotOurs { by: String::new() }, ObjectError::Lost, immutable] {
            let id = ObjectId::new("", "PersistentVolumeClaim", "shop", "data");
            let message = Failure { id, error }.to_string();
            assert!(!message.contains("delete") && !message.contains("kube-vip.io/recreate"), "{message}");
        }
    }

    #[test]
    fn a_refusal_by_the_fence_passes_and_names_no_right() {
        let refused = |message: &str| {
            let status = kube::core::Status { code: 403, message: message.into(), ..Default::default() };
            ApiError::from_kube(
                Verb::Apply,
                "ConfigMap default/one".into(),
                &kube::Error::Api(Box::new(status)),
            )
        };
        let fenced =
            refused(&format!("ValidatingAdmissionPolicy denied: {FENCING_MARK} newyork does not lead"));
        assert!(fenced.is_transient());
        assert!(!fenced.to_string().contains("Role"), "{fenced}");
        let forbidden = refused(r#"configmaps is forbidden: User "x" cannot patch resource "configmaps""#);
        assert!(!forbidden.is_transient());
        assert!(forbidden.to_string().contains("ClusterRole"), "{forbidden}");
    }
}
