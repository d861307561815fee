//! Leave to write: what is asked before every single write to a payload, and what is answered.

use std::time::Duration;

use crate::{Instant, Term};

/// What a payload write is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Create or change an object of the payload: only under a held term.
    Apply,
    /// Delete what left the payload, the leader's own tidying: only under a held term.
    Prune,
    /// Delete the payload because it must not be here: in a stop, or what a former lead left behind. Never while this
    /// member leads.
    Delete,
}

impl Purpose {
    /// The word shown to users and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Apply => "apply",
            Self::Prune => "prune",
            Self::Delete => "delete",
        }
    }
}

/// Leave to make one write, taken anew for every attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WritePermit {
    /// Under which term.
    pub term: Term,
    /// No write may be sent after this time, on the clock that whoever gives the permit names.
    pub not_after: Instant,
}

impl WritePermit {
    /// How long a permit is valid.
    pub const VALIDITY: Duration = Duration::from_millis(500);
}

/// Why a write may not happen. Nothing was changed by it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// This member does not hold the lead that the write needs.
    #[error(
        "a write to the payload was skipped: this member is not the leader any more, or is stepping down. \
        It writes again only as the leader, so no action is needed"
    )]
    NotLeading,
    /// This member leads, so its payload stays: the stop that asks was called off.
    #[error(
        "the payload was not deleted, because stopping it was cancelled and this member is the leader. No \
        action is needed"
    )]
    Leading,
    /// It is not known yet whether this member leads.
    #[error("a write to the payload was skipped: the leader is not known yet")]
    Unsettled,
    /// The node does not answer: shutting down, or its machine was paused.
    #[error(
        "a write to the payload was skipped: the daemon is shutting down or stalled, and cannot check \
        its leadership"
    )]
    NodeGone,
    /// Something else than the election stands in the way.
    #[error("a write to the payload was skipped: {0}")]
    Refused(String),
    /// The permit lapsed before the request could be sent.
    #[error(
        "a write to the payload was skipped: the daemon was delayed, so its check of who is the \
        leader had expired"
    )]
    Lapsed,
    /// The permit is for another term than the work at hand.
    #[error(
        "a write to the payload was skipped: there has been an election since it was planned (planned \
        in term {work}, now term {permit})"
    )]
    OtherTerm {
        /// Of the plan.
        work: Term,
        /// Of the permit.
        permit: Term,
    },
}
