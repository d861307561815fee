//! The preflight's inputs, events and messages (E130). The checks themselves are IO, so the driver runs them.

use std::time::Duration;

use flagship_types::MemberName;

use super::gossip::PayloadGossip;
use super::reason::ResignReason;

/// How long the checks of one preflight may take: a large payload needs thousands of dry runs.
pub const PREFLIGHT_TIMEOUT: Duration = Duration::from_secs(30);

/// From the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PreflightInput {
    /// The driver answers [`PreflightEvent`]s from now on. Without this, moves do not wait for a preflight.
    Enable,
    /// Sends a message to a peer.
    Send(MemberName, PreflightMessage),
    /// Answers [`PreflightEvent::Needed`].
    Done {
        /// The event's ID.
        id: u64,
        /// The cause and remedy; `None` if the move may go ahead.
        refusal: Option<String>,
    },
    /// Answers the event of a [`ResignReason::Handover`] without a result: the successor's next request raises it again.
    Postponed {
        /// The event's ID.
        id: u64,
    },
}

/// To the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PreflightEvent {
    /// An automatic move waits for a preflight.
    Needed {
        /// Matches the result to this event.
        id: u64,
        /// The successor.
        to: MemberName,
        /// Why the lead would move.
        reason: ResignReason,
    },
    /// A message from a peer.
    Received(MemberName, PreflightMessage),
}

/// Between a leader and its successor.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum PreflightMessage {
    /// Check now whether the payload would start. Repeated with the same ID until it is answered.
    Request(u64),
    /// The answer to the request with this ID.
    Reply(u64, Verdict),
    /// What a later move will need. Any member may send it, and it is never answered.
    Gossip(PayloadGossip),
}

/// The result of one member's checks. Each text names the cause and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The member cannot run a preflight: its build is older.
    Unsupported,
    /// The move can finish. The text has the warnings, and may be empty.
    Passed(String),
    /// The payload would serve, but without some of its pods.
    Degraded(String),
    /// The move would not finish.
    Failed(String),
}
