//! The resource's types as released in 4e222293. They are exhaustive, so they never gain a field: reading an object into
//! them skips later fields. Their schema is the current one. The crates of this workspace use [`crate::internal`].

#![allow(clippy::disallowed_types)]
#![allow(missing_docs, reason = "docs/reference/api.md describes the fields")]
#![allow(
    unreachable_pub,
    clippy::duplicated_attributes,
    reason = "KubeSchema derives a private copy of each struct"
)]

mod conversions;
mod methods;

use std::time::Duration;

use flagship_types::{Callsign, FleetConfig, PeerAddress, Rank};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::spec::{default_port, is_default};
use crate::{
    ApplySettings, ApplySpec, ConfigurationStatus, Destination, Durability, ElectionSpec, FailedLead, Follow,
    GuardStatus, HealthSettings, HealthSpec, HistoryEntry, HookSettings, HooksSpec, InventoryEntry, JobRun,
    KeptObject, MemberCounts, MemberStatus, MembershipSpec, OrderAnswer, PayloadFrom, PayloadSource,
    PromiseStatus, RemedyStatus, ServiceKey, ServiceRef, ServingStatus, UnfencedLead, VoteStatus,
    WarningStatus, WorstCaseStatus, internal,
};

// A doc comment would replace the description in the schema.
#[cfg_attr(doc, doc = "One cluster's membership in a fleet.")]
#[derive(CustomResource, KubeSchema, Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[kube(
    group = "kube-vip.io",
    version = "v1alpha1",
    kind = "MultiCluster",
    plural = "multiclusters",
    shortname = "mc",
    shortname = "vipmc",
    namespaced,
    status = "MultiClusterStatus",
    derive = "PartialEq",
    derive = "Default",
    doc = "One cluster's membership in a fleet. The members elect a leader, which runs the payload, and fail over to another cluster when it is lost.",
    printcolumn(name = "Role", type_ = "string", json_path = ".status.role"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Term", type_ = "integer", json_path = ".status.term"),
    printcolumn(name = "Members", type_ = "string", json_path = ".status.memberCounts.summary"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Worst Failover",
        type_ = "integer",
        json_path = ".status.worstCaseFailoverSeconds.crash",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[schemars(with = "internal::MultiClusterSpec")]
#[serde(rename_all = "camelCase")]
pub struct MultiClusterSpec {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    #[serde(default = "default_port")]
    pub port: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_ref: Option<ServiceRef>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fleet: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callsign: Option<String>,
    #[serde(default)]
    pub rank: i64,
    #[serde(default)]
    pub ready: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub payload_from: Vec<PayloadFrom>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub election: ElectionSpec,
    #[serde(default, skip_serializing_if = "is_default")]
    pub membership: MembershipSpec,
    #[serde(default, skip_serializing_if = "is_default")]
    pub apply: ApplySpec,
    #[serde(default, skip_serializing_if = "is_default")]
    pub health: HealthSpec,
    #[serde(default, skip_serializing_if = "is_default")]
    pub hooks: HooksSpec,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub follow: Vec<Follow>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<DatabaseSpec>,
}

#[cfg_attr(doc, doc = "The state of a member, written by the daemon in its cluster.")]
#[derive(KubeSchema, Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[schemars(with = "internal::MultiClusterStatus")]
#[serde(rename_all = "camelCase")]
pub struct MultiClusterStatus {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_address: Option<String>,
    #[serde(default)]
    pub ready: bool,
    #[serde(default)]
    pub leading: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lead_since: Option<Time>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<MemberStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_counts: Option<MemberCounts>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worst_case_failover_seconds: Option<WorstCaseStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inventory: Vec<InventoryEntry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept: Vec<KeptObject>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub job_runs: Vec<JobRun>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<HistoryEntry>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callsign: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vote: Option<VoteStatus>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promise: Option<PromiseStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_term: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopping: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub released_term: Option<i64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub chosen: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_uid: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unpromoted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forgotten: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfenced: Option<UnfencedLead>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_lead: Option<FailedLead>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serving: Option<ServingStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guard: Option<GuardStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<Box<DatabaseStatus>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub configuration: Option<ConfigurationStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced_configuration: Option<ConfigurationStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub configuration_missing: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_order: Option<OrderAnswer>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<WarningStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remedies: Vec<RemedyStatus>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

/// A replicated database whose primary follows the leader.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[schemars(with = "internal::DatabaseSpec")]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSpec {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset_config_map: Option<String>,
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
}

/// The database, as one member sees it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(with = "internal::DatabaseStatus")]
#[serde(rename_all = "camelCase")]
pub struct DatabaseStatus {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset_config_map: Option<String>,
    #[serde(default)]
    pub durability: Durability,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<DatabaseMemberStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alone_since: Option<Time>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
}

/// One member's copy of the database.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(with = "internal::DatabaseMemberStatus")]
#[serde(rename_all = "camelCase")]
pub struct DatabaseMemberStatus {
    pub name: String,
    pub role: String,
    #[serde(default)]
    pub in_sync: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
}

/// A validated spec, with its defaults.
#[derive(Debug, Clone, PartialEq)]
pub struct Settings {
    pub callsign: Callsign,
    pub rank: Rank,
    pub ready: bool,
    pub candidate: bool,
    pub suspend: bool,
    pub listen: Option<PeerAddress>,
    pub port: u16,
    pub advertised: Option<PeerAddress>,
    pub service: Option<ServiceKey>,
    pub seeds: Vec<PeerAddress>,
    pub proposal: FleetConfig,
    pub fenced: bool,
    pub guard: bool,
    pub database: Option<DatabaseSpec>,
    pub beat_interval: Duration,
    pub silence_floor: Duration,
    pub apply: ApplySettings,
    pub destination: Destination,
    pub sources: Vec<PayloadSource>,
    pub health: HealthSettings,
    pub hooks: HookSettings,
    pub follow: Vec<Follow>,
}
