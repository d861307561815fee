//! What a daemon says of its MultiCluster.

use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::advice::{RemedyStatus, WarningStatus};
use crate::conditions;
use crate::configuration::ConfigurationStatus;
use crate::database::DatabaseStatus;
use crate::guard::GuardStatus;
use crate::orders::OrderAnswer;
use crate::serving::ServingStatus;

/// The state of this member, written by the daemon in this cluster. The daemon restores `term`, `epoch`,
/// `vote`, `heldTerm`, `chosen`, `stopping`, `releasedTerm`, `holder`, `callsign`, `member`, `forgotten`,
/// `configuration` and `jobRuns` after a restart; the other fields are informational.
///
/// Roles and states are strings rather than enums, so that an older daemon can read values added by later
/// versions.
#[derive(KubeSchema, Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MultiClusterStatus {
    /// The `metadata.generation` that this status describes; -1 until a daemon has seen the object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The address of the leader, with its port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_address: Option<String>,
    /// Whether this member is healthy; mirrors the Ready condition.
    #[serde(default)]
    pub ready: bool,
    /// Whether this member is the leader.
    #[serde(default)]
    pub leading: bool,
    /// The port the daemon listens on for this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<i64>,
    /// Joining, Standby, Candidate, Leader or Stopping.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The current leader, as far as this member knows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The highest election term that this member has seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// When this member became the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lead_since: Option<Time>,
    /// The members of the fleet, including this one. At most 32 are listed: voters take priority, then the
    /// leader and unhealthy members, then higher ranks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub members: Vec<MemberStatus>,
    /// The number of members in each state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_counts: Option<MemberCounts>,
    /// The longest time that the fleet would have no leader if the leader failed now, given the current
    /// settings and members. Absent if no member could take over, or if no majority of the voters would
    /// remain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worst_case_failover_seconds: Option<WorstCaseStatus>,
    /// The payload objects that were applied in this cluster and may still exist.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub inventory: Vec<InventoryEntry>,
    /// The objects that were retained when the payload left this cluster. They are reused when it returns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub kept: Vec<KeptObject>,
    /// The Jobs with `ttlSecondsAfterFinished` that this leader has created. They are not recreated after the
    /// cluster deletes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub job_runs: Vec<JobRun>,
    /// The last 20 events, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub history: Vec<HistoryEntry>,
    /// When the daemon process that last wrote this status started this member, in milliseconds since the
    /// Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// The fleet that the saved election state belongs to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callsign: Option<String>,
    /// This member's name, if it uses its cluster's identity. If absent, the name is that of the
    /// MultiCluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// This member's vote in the highest term in which it has voted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vote: Option<VoteStatus>,
    /// Set while this voter has lost its voting record: the lease that it may have granted, and waits out
    /// before voting again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<PromiseStatus>,
    /// The term in which this member is the leader, or was when it last wrote this status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_term: Option<i64>,
    /// The term whose payload is being deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopping: Option<i64>,
    /// The term in which this member stepped down. Cleared once a newer term is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub released_term: Option<i64>,
    /// Whether this member became the leader through an administrator's switchover. If so, there is no
    /// automatic failback to a higher rank.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub chosen: bool,
    /// The UID of the MultiCluster that this status was written for. It differs from `metadata.uid` after a
    /// restore from a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_uid: Option<String>,
    /// Whether the payload objects in this cluster are left from an earlier term and the `beforePromote` hook
    /// has not succeeded yet in the current one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unpromoted: bool,
    /// The daemon replica that is active for this member: its pod's UID, or its host name and process ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    /// Members that an administrator declared permanently gone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub forgotten: Vec<String>,
    /// Quorum mode only: a leader that became unreachable while it was unable to stop its payload. No member
    /// takes over until a hook fences it or an administrator forces a new leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfenced: Option<UnfencedLead>,
    /// Set if this member stepped down because its payload was unavailable. Cleared after it has been healthy
    /// for an hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_lead: Option<FailedLead>,
    /// The payload's availability since this member became the leader, and any pending failover. Absent on a
    /// standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serving: Option<ServingStatus>,
    /// The state of the guard. Present while spec.election.guard is true, and afterwards until no pod in this
    /// cluster depends on the daemon's permits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guard: Option<GuardStatus>,
    /// The state of the database. Present while spec.database is set, and afterwards until the leader has released it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<Box<DatabaseStatus>>,
    /// The fleet configuration saved by this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<ConfigurationStatus>,
    /// The previous fleet configuration. On the leader it stays in effect until majorities of both the old
    /// and the new voters have saved the new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_configuration: Option<ConfigurationStatus>,
    /// The voters, and eligible members that are not Down, that have not saved the leader's configuration
    /// yet, at most 32. Reported only by the leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub configuration_missing: Vec<String>,
    /// The result of the last command that an administrator sent through this MultiCluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_order: Option<OrderAnswer>,
    /// Problems that leave this member Ready but may affect a failover, at most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub warnings: Vec<WarningStatus>,
    /// Commands that the messages of the conditions suggest, at most one for each condition.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub remedies: Vec<RemedyStatus>,
    /// Ready, Reconciling, Stalled, Joined, Leading, PayloadApplied, SplitBrainProtected, ConfigInForce, Fenced,
    /// Paused, Followed, Serving.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// A member of the fleet, as seen by this one.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The member's name.
    pub name: String,
    /// Alive, Suspect, Away, Down or Left.
    pub state: String,
    /// Joining, Standby, Candidate, Leader or Stopping; absent if the member has never been reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The member's rank; absent if it has never been reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rank: Option<i64>,
    /// The member's advertised address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// When the member entered this state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// Why the member could not take over now. Reported only by the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unfit: Option<String>,
    /// When the member last started, in milliseconds since the Unix epoch by its own clock. Used to ignore
    /// messages from its earlier processes after a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    /// Whether its payload differs from the leader's, apart from the values of Secrets. Absent for the leader, and if
    /// that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_differs: Option<bool>,
}

/// Failures of the payload to become or stay available while this member was the leader.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedLead {
    /// The number of consecutive failures.
    pub times: i64,
    /// Until this time the member is not a target for failover or failback. A time in the past has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
}

/// The number of members in each state, including this one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberCounts {
    /// Alive members out of all that have not left, such as `2/3`.
    pub summary: String,
    /// Members that are reachable.
    pub alive: i64,
    /// Members that have missed heartbeats and may be down.
    #[serde(default)]
    pub suspect: i64,
    /// Members that announced a short absence, such as a restart.
    #[serde(default)]
    pub away: i64,
    /// Members that are considered down.
    #[serde(default)]
    pub down: i64,
}

impl MemberCounts {
    /// From the numbers, with the summary.
    pub fn new(alive: i64, suspect: i64, away: i64, down: i64) -> Self {
        let mut counts = Self { summary: String::new(), alive, suspect, away, down };
        counts.summary = format!("{alive}/{}", counts.all());
        counts
    }

    /// All that have not left.
    pub fn all(&self) -> i64 {
        [self.alive, self.suspect, self.away, self.down].into_iter().fold(0, i64::saturating_add)
    }
}

/// The longest time without a leader, in seconds, rounded up. It covers the election and any wait for the old
/// payload to stop, but not the time that the payload takes to become ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorstCaseStatus {
    /// If the leader's daemon or cluster fails without warning.
    pub crash: i64,
    /// If the leader announces a restart, for example for an upgrade, and does not come back.
    pub announced_restart: i64,
}

/// An object of the payload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InventoryEntry {
    /// API group; empty for the core group.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// API version without the group.
    pub version: String,
    /// Kind.
    pub kind: String,
    /// Namespace; empty for cluster-scoped objects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Name.
    pub name: String,
    /// The object's UID when it was last applied or observed; empty before that.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// The object's generation when it was last applied; 0 for kinds without one.
    #[serde(default)]
    pub generation: i64,
    /// Pending, Applied, Ready, Failed or Deleting.
    pub state: ObjectState,
}

/// An object that was retained when the rest of the payload was deleted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KeptObject {
    /// API group; empty for the core group.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub group: String,
    /// Kind.
    pub kind: String,
    /// Namespace; empty for cluster-scoped objects.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Why it was retained. Data: it holds data or contains other objects. Marked: an annotation asks to keep
    /// it. Held: it was deleted, but a finalizer or the API server is blocking that; it runs no pods.
    pub reason: String,
}

/// A Job with a `ttlSecondsAfterFinished`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobRun {
    /// The Job's namespace.
    pub namespace: String,
    /// The Job's name.
    pub name: String,
    /// The hash of the applied manifest. A Job runs again when this changes.
    pub hash: String,
}

/// How a payload object is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(from = "String", into = "String")]
#[schemars(with = "String")]
pub enum ObjectState {
    /// About to be applied: it may or may not exist.
    Pending,
    /// Applied, not ready yet.
    Applied,
    /// Applied and ready.
    Ready,
    /// Applied, and it says itself that it has failed.
    Failed,
    /// Being deleted: it, or what it owns, may still run.
    Deleting,
    /// A state of a later version.
    Unknown,
}

impl ObjectState {
    /// The word in the status.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Applied => "Applied",
            Self::Ready => "Ready",
            Self::Failed => "Failed",
            Self::Deleting => "Deleting",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<String> for ObjectState {
    fn from(word: String) -> Self {
        let all = [Self::Pending, Self::Applied, Self::Ready, Self::Failed, Self::Deleting];
        all.into_iter().find(|state| state.as_str() == word).unwrap_or(Self::Unknown)
    }
}

impl From<ObjectState> for String {
    fn from(state: ObjectState) -> Self {
        state.as_str().into()
    }
}

/// An event in this member's history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    /// When the event happened.
    pub time: Time,
    /// The reason of the corresponding Kubernetes Event.
    #[serde(rename = "type")]
    pub kind: String,
    /// The election term of the event; 0 if it has none.
    #[serde(default)]
    pub term: i64,
    /// A description of the event.
    pub message: String,
    /// For an election: why this member became the leader. Founded, Regained, Rank, Crash, Silence, Handover,
    /// Switchover, Removal, Unhealthy, Found or Forced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For an election: how long each phase took.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phases: Option<LeadPhases>,
}

/// When each phase of a change of leader finished, in milliseconds after its cause. The cause is the failed
/// leader's last heartbeat, or the moment that it was seen to stop; without either, the moment that the fleet
/// was known to have no leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LeadPhases {
    /// This member detected the failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected_ms: Option<i64>,
    /// The previous leader reported that its payload was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub predecessor_stopped_ms: Option<i64>,
    /// This member won the election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elected_ms: Option<i64>,
    /// All payload objects were applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_created_ms: Option<i64>,
    /// All payload objects were ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_ready_ms: Option<i64>,
}

/// A vote in a leader election.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VoteStatus {
    /// The election term.
    pub term: i64,
    /// The member that received the vote.
    pub candidate: String,
    /// The version of the fleet configuration that this member had when it voted.
    #[serde(default)]
    pub config_version: i64,
    /// Quorum mode only: how long this voter refuses to elect another member after each lease renewal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_duration: Option<String>,
    /// Quorum mode only: how long the leader's payload may keep running after the lease expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop_grace: Option<String>,
}

/// A former leader whose payload may still be running and cannot be stopped.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnfencedLead {
    /// The term in which it was the leader.
    pub term: i64,
    /// The member's name.
    pub member: String,
}

/// The leader lease that a voter may have granted. If it has a voting record, these values are in the vote
/// instead.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PromiseStatus {
    /// How long this voter refuses to elect any member.
    pub lease_duration: String,
    /// How long a previous leader's payload may keep running after the lease expires.
    pub stop_grace: String,
}

/// To the millisecond and readable again: two members must store the same configuration.
pub fn exact_duration(duration: Duration) -> String {
    let ms = duration.as_millis();
    match ms % 1000 {
        0 => format!("{}s", ms / 1000),
        _ => format!("{ms}ms"),
    }
}

impl MultiClusterStatus {
    /// The most members listed.
    pub const MAX_MEMBERS: usize = 32;
    /// The most warnings listed.
    pub const MAX_WARNINGS: usize = 16;
    /// The most history kept.
    pub const MAX_HISTORY: usize = 20;
    /// The most objects a payload may have: beyond it the object grows too large for its status to be written.
    pub const MAX_INVENTORY: usize = 1000;

    /// What the API server shows while no daemon has written a status. Flux and Helm take an object without any for ready.
    pub fn unobserved() -> Self {
        Self { observed_generation: Some(-1), ..Self::default() }
    }

    /// Whether everybody it counts is listed, too. Who left is listed and not counted.
    pub fn lists_all_members(&self) -> bool {
        let Some(counts) = &self.member_counts else {
            return self.members.len() < Self::MAX_MEMBERS;
        };
        let listed = self.members.iter().filter(|member| member.state != "Left").count();
        usize::try_from(counts.all()).is_ok_and(|all| listed >= all)
    }

    /// Whether both say the same, timestamps aside: a write that changes only times would cause itself.
    pub fn same_but_times(&self, other: &Self) -> bool {
        let strip = |status: &Self| {
            let mut status = status.clone();
            status.lead_since = None;
            if let Some(failed) = &mut status.failed_lead {
                failed.until = None;
            }
            status.conditions = conditions::without_times(&status.conditions);
            for member in &mut status.members {
                member.since = None;
            }
            for entry in &mut status.history {
                entry.time = Time(jiff::Timestamp::UNIX_EPOCH);
            }
            status
        };
        strip(self) == strip(other)
    }

    /// Adds what happened and drops the oldest beyond [`Self::MAX_HISTORY`].
    pub fn record(&mut self, entry: HistoryEntry) {
        let message = conditions::bounded(&entry.message);
        self.history.push(HistoryEntry { message, ..entry });
        let surplus = self.history.len().saturating_sub(Self::MAX_HISTORY);
        self.history.drain(..surplus);
    }
}
