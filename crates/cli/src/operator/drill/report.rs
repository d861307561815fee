//! What a drill found. The shape of `-o json`.

use std::fmt;
use std::time::Duration;

use flagship_k8s_api::LeadPhases;
use flagship_k8s_api::internal::MultiClusterStatus;
use serde::Serialize;

use crate::operator::history::seconds;
use crate::operator::scene::Found;
use crate::operator::switchover::lead_of;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    /// Absent if the drill was refused.
    #[serde(flatten)]
    pub(super) plan: Option<Summary>,
    pub(super) dry_run: bool,
    pub(super) passed: bool,
    /// The fleet is known to be as it was found.
    pub(super) restored: bool,
    /// Those that ended with a ready payload.
    pub(super) moves: Vec<Move>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Summary {
    pub(super) fleet: String,
    pub(super) leader: String,
    pub(super) target: String,
    pub(super) outlook: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Move {
    from: String,
    to: String,
    term: Option<i64>,
    /// From the order until the payload was seen to be ready.
    total_ms: i64,
    /// As the new leader measured them, and `flagship history` shows them.
    phases: LeadPhases,
}

impl Move {
    /// `status` is the new leader's.
    pub(super) fn new(from: &Found, to: &Found, took: Duration, status: &MultiClusterStatus) -> Self {
        Self {
            from: from.name.clone(),
            to: to.name.clone(),
            term: status.held_term,
            total_ms: i64::try_from(took.as_millis()).unwrap_or(i64::MAX),
            phases: lead_of(status).and_then(|lead| lead.phases).unwrap_or_default(),
        }
    }
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "The move took {}", seconds(self.total_ms))?;
        let phases = [
            ("old payload stopped after", self.phases.predecessor_stopped_ms),
            ("elected after", self.phases.elected_ms),
            ("new payload created after", self.phases.payload_created_ms),
            ("ready after", self.phases.payload_ready_ms),
        ];
        let known = phases.into_iter().filter_map(|(phase, ms)| Some(format!("{phase} {}", seconds(ms?))));
        match known.collect::<Vec<_>>().as_slice() {
            [] => Ok(()),
            known => write!(f, ". {} measured: {}", self.to, known.join(", ")),
        }
    }
}

/// What a member says of itself now.
pub(super) async fn standing(member: &Found) -> String {
    let says = match member.read().await {
        Ok(status) => {
            let ready = if status.ready { "ready" } else { "not ready" };
            let role = status.role.as_deref().unwrap_or("no role");
            format!("{role}, {ready}; payload objects: {}", status.inventory.len())
        }
        Err(error) => format!("UNREACHABLE: {error}"),
    };
    format!("{}: {says}", member.name)
}
