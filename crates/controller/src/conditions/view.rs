//! Everything that is known of a member when its status is written.

use std::time::Duration;

use flagship_k8s_api::internal::Settings;
use flagship_k8s_api::{FieldError, HistoryEntry, OrderAnswer};
use flagship_node::Snapshot;
use flagship_types::{Instant, MemberName, Role};
use jiff::Timestamp;

use crate::api::commands::Commands;
use crate::api::lists::clauses;
use crate::api::reasons;
use crate::api::request::Reachability;
use crate::api::service::Trouble;
use crate::conditions::link_failures::LinkFailures;
use crate::fencing::fence::Fence;
use crate::payload::gates::Gates;
use crate::payload::progress::Progress;
use crate::replica::standby_lease::StandbyReplica;
use crate::traffic::follower::Traffic;

/// Fields listed in one condition.
const MAX_FIELDS: usize = 5;

/// Why nothing goes on until somebody changes something.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stall {
    pub reason: String,
    pub message: String,
}

impl Stall {
    /// What is wrong with a spec, with the fields' paths.
    pub(crate) fn invalid_spec(wrong: &[FieldError]) -> Self {
        Self { reason: "InvalidSpec".into(), message: clauses(wrong, MAX_FIELDS) }
    }
}

/// Everything the status is made of.
pub(crate) struct View<'a> {
    pub commands: Commands<'a>,
    pub member: &'a MemberName,
    pub generation: Option<i64>,
    /// How many other members the daemon has, and how many objects their payloads have.
    pub other_fleets: (usize, usize),
    /// The stop grace that this member has promised the leader, as a voter.
    pub promised_grace: Option<Duration>,
    /// The settings in use; `None` if there never were usable ones.
    pub settings: Option<&'a Settings>,
    /// `None` while no node runs.
    pub snapshot: Option<&'a Snapshot>,
    pub progress: &'a Progress,
    pub gates: &'a Gates,
    pub reach: Reachability,
    pub stall: Option<&'a Stall>,
    pub link_failures: &'a LinkFailures,
    /// Whether another replica of this daemon is ready to act.
    pub standby_replica: &'a StandbyReplica,
    /// This replica's node, if the only API server runs there, too.
    pub beside_only_api: Option<&'a String>,
    /// Whether the API server checks writes, too.
    pub fence: &'a Fence,
    pub traffic: &'a Traffic,
    /// Why it is not known, or not sure, where others reach this member.
    pub service: Option<&'a Trouble>,
    /// The object is being deleted.
    pub removal: bool,
    pub history: &'a [HistoryEntry],
    /// The answer to the last order that an operator gave through this object.
    pub last_order: Option<&'a OrderAnswer>,
    /// Since when the leader that is followed leads, as far as was seen here.
    pub leader_since: Option<Timestamp>,
    pub wall: Timestamp,
    pub boot: Instant,
}

impl View<'_> {
    /// Whether this member leads, its stop included: its payload may still run.
    pub(crate) fn leads(&self) -> bool {
        self.snapshot.is_some_and(|snapshot| matches!(snapshot.role, Role::Leader | Role::Stopping))
    }

    /// Whether what is known of the payload's validity is about the object as it is now. Flux and Helm take the first
    /// status of a generation for the verdict on it.
    pub(crate) fn is_judged(&self) -> bool {
        self.generation.is_none_or(|now| self.progress.judged == Some(now))
    }

    /// Why what runs here is not what the object asks for, after an edit.
    pub(crate) fn outdated(&self) -> Option<String> {
        let (_, applied) = self.progress.applied?;
        (applied != self.generation?).then(|| {
            format!(
                "the latest edit of the MultiCluster is not applied \
            yet; the payload is at generation {applied}"
            )
        })
    }

    /// What suspending this object means now.
    pub(crate) fn suspended(&self) -> Option<&'static str> {
        let suspend = self.settings.is_some_and(|settings| settings.suspend);
        suspend.then(|| match self.leads() {
            _ if self.stall.is_some_and(|stall| stall.reason == "InvalidSpec") => {
                "the spec is invalid, so the daemon leaves the payload unchanged until you fix the error in \
                 the Stalled condition"
            }
            true => {
                "spec.suspend is true: the payload in this cluster is not updated, and leadership is not \
                 moved"
            }
            false => "spec.suspend is true: this member will not become the leader",
        })
    }

    /// What the member waits for.
    pub(crate) fn waiting(&self) -> String {
        let Some(snapshot) = self.snapshot else { return "this member is starting".into() };
        snapshot
            .waiting_for
            .as_ref()
            .map_or_else(|| "determining which member is the leader".into(), reasons::waiting)
    }
}

/// The time of day, to be compared with logs.
pub(crate) fn clock(at: Timestamp) -> String {
    at.strftime("%H:%M:%SZ").to_string()
}
