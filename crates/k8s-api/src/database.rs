//! `spec.database` and `status.database`.

#![allow(unreachable_pub, reason = "KubeSchema derives a private copy of the struct")]

use std::time::Duration;

use flagship_types::parse_duration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::health::HealthSettings;
use crate::settings::{FieldError, duration};
use crate::spec::{DURATION, Mode, MultiClusterSpec};

/// Longer than the operator needs for a restart or a local failover.
const DEFAULT_FAILOVER_TIMEOUT: Duration = Duration::from_secs(45);
const ONE_PRESET: &str = "set exactly one of preset and presetConfigMap";
pub(crate) const NEEDS_QUORUM: &str = "a database fails over without loss only in Quorum mode: set election.mode to Quorum, or \
    set database.durability to Asynchronous";
pub(crate) const NOT_REMOTE: &str =
    "database cannot be used with apply.kubeConfig: run a daemon in the database's cluster";

/// A replicated database whose primary follows the leader. You create its object, and the daemon only changes its role.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[x_kube(validation = Rule::new("has(self.preset) != has(self.presetConfigMap)").message(ONE_PRESET))]
#[x_kube(validation = Rule::new("self.name == oldSelf.name")
    .message("name is immutable: remove database, wait until status.database is gone, and add it again"))]
#[serde(rename_all = "camelCase")]
pub struct DatabaseSpec {
    /// The built-in preset for the database's operator: cloudnative-pg.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub preset: Option<String>,
    /// A ConfigMap in this namespace whose key preset.yaml holds a preset of your own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub preset_config_map: Option<String>,
    /// The name of the database object in this namespace. It must be the same in both clusters.
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// Synchronous (the default): commits wait for the other cluster, and continue without automatic failover while it is
    /// lost. Strict: they hang while it is lost. Asynchronous: they never wait, and a failover needs force-lead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// How long the primary may be unable to commit before an in-sync standby takes over. 0s disables this failover.
    /// Default 45s, or health.promoteTimeout if that is shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) == duration('0s') || (duration(self) >= duration('1s') && duration(self) <= duration('24h'))").message("must be 0s, or between 1s and 24h"))]
    pub failover_timeout: Option<String>,
    /// Whether the daemon rewinds this member's copy after a failover that lost no acknowledged commit, so that it
    /// becomes the standby. It needs permission for pods/exec, and never rebuilds a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_rewind: bool,
}

impl DatabaseSpec {
    /// The key of the preset in its ConfigMap.
    pub const PRESET_KEY: &str = "preset.yaml";

    /// How long the primary may be unable to commit; `None`: without limit.
    pub fn failover_after(&self, health: &HealthSettings) -> Option<Duration> {
        match self.failover_timeout.as_deref().and_then(|text| parse_duration(text).ok()) {
            Some(timeout) => Some(timeout).filter(|timeout| !timeout.is_zero()),
            None => health.promote_timeout.map(|timeout| timeout.min(DEFAULT_FAILOVER_TIMEOUT)),
        }
    }
}

/// Whether commits wait for the other cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum Durability {
    /// Unless it is lost.
    #[default]
    Synchronous,
    /// Always.
    Strict,
    /// Never.
    Asynchronous,
}

impl From<Durability> for flagship_types::Durability {
    fn from(durability: Durability) -> Self {
        match durability {
            Durability::Synchronous => Self::Synchronous,
            Durability::Strict => Self::Strict,
            Durability::Asynchronous => Self::Asynchronous,
        }
    }
}

/// The database, as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseStatus {
    /// The name of the database object.
    pub name: String,
    /// The built-in preset in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset: Option<String>,
    /// The ConfigMap of the preset in use.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preset_config_map: Option<String>,
    /// The durability that applies while this member leads.
    #[serde(default)]
    pub durability: Durability,
    /// The members with a copy, this one first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<DatabaseMemberStatus>,
    /// Since when no standby is in sync. A member that was unreachable at that time may not know it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alone_since: Option<Time>,
    /// What is wrong with the database in this cluster, each with its remedy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// What should be changed in this cluster, each with its remedy. Unlike problems, these block nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Present in the leader's status while its database cannot commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commits_stopped: Option<CommitsStoppedStatus>,
    /// Whether the operator is about to restart this member's copy, as it does after a promotion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart_pending: bool,
}

/// Why the leader's database cannot commit, and what happens next.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CommitsStoppedStatus {
    /// PrimaryDown, PrimaryBehind, WaitingForStandby, WaitingForReplica or Promoting.
    pub reason: String,
    /// The cause, and what ends it.
    pub message: String,
    /// When commits stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// When the standby takes over, unless commits resume first. Absent if no failover is scheduled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_at: Option<Time>,
}

/// One member's copy of the database.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseMemberStatus {
    /// The member.
    pub name: String,
    /// Primary, Standby, Empty, Halted, Diverged, Unrelated or Unknown.
    pub role: String,
    /// Whether it has every acknowledged commit, according to the configuration stored here.
    #[serde(default)]
    pub in_sync: bool,
    /// How much of the primary's log it lacks. Present only in the leader's status, while the copy streams. Refreshed every
    /// 30 seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_bytes: Option<i64>,
    /// Why the database does not move away from a working primary: ReplayPaused, ReplayBehind or ParametersTooLow for a
    /// standby, and ArchiveFailing for the primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub move_blocked: Option<String>,
    /// Whether it may have acknowledged commits that the primary lacks. Present only in the leader's status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_ahead: bool,
}

impl DatabaseStatus {
    /// The spec that it was written for.
    pub fn spec(&self) -> DatabaseSpec {
        let Self { name, preset, preset_config_map, durability, .. } = self.clone();
        DatabaseSpec {
            preset,
            preset_config_map,
            name,
            durability: Some(durability),
            ..DatabaseSpec::default()
        }
    }
}

impl MultiClusterSpec {
    pub(crate) fn check_database(&self, wrong: &mut Vec<FieldError>) {
        let Some(database) = &self.database else { return };
        let (path, range) = ("spec.database.failoverTimeout", Duration::ZERO..=Duration::from_secs(86_400));
        duration(path, &database.failover_timeout, DEFAULT_FAILOVER_TIMEOUT, range, wrong);
        let waits = database.durability != Some(Durability::Asynchronous);
        let rules = [
            (database.preset.is_some() == database.preset_config_map.is_some(), ONE_PRESET),
            (waits && self.election.mode != Some(Mode::Quorum), NEEDS_QUORUM),
            (self.apply.kube_config.is_some(), NOT_REMOTE),
        ];
        wrong.extend(
            rules
                .iter()
                .filter(|(is_broken, _)| *is_broken)
                .map(|(_, message)| FieldError::new("spec.database", message)),
        );
    }
}
