//! The format of a preset, which docs/databases.md describes, and its validation.

use std::collections::BTreeMap;

use flagship_types::DatabaseReport;
use serde::Deserialize;
use serde_json::Value;

use super::check::{Check, Pointer};

pub(super) type Labels = BTreeMap<String, String>;

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Schema {
    pub object: ObjectType,
    pub pods: Labels,
    #[serde(default)]
    pub require: Vec<Requirement>,
    #[serde(default)]
    pub warn: Vec<Requirement>,
    pub role: Role,
    pub token: Option<Token>,
    pub status: Status,
    pub synchronous: Option<Synchronous>,
    pub found: Option<Found>,
    pub probe: Probing,
    pub rebuild: Option<Vec<Requirement>>,
    pub rewind: Option<Rewind>,
    #[serde(default)]
    pub limits: Vec<Limit>,
}

/// The API type of the database object.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct ObjectType {
    /// GROUP/VERSION.
    pub api_version: String,
    /// Its kind.
    pub kind: String,
    /// Its plural name.
    pub resource: String,
}

/// The command that rewinds a halted copy, in the pod that is probed.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
#[non_exhaustive]
pub struct Rewind {
    /// Where it runs.
    pub container: String,
    /// The program and its arguments.
    pub command: Vec<String>,
    /// A command that changes nothing, and fails if the copy could not follow after a rewind.
    check: Option<Vec<String>>,
    /// The objects for which that is not needed.
    check_unless: Option<Check>,
    pub(super) replicas: Option<Replicas>,
}

/// How to have the copy's other instances recreated from the one that was rewound.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Replicas {
    pub pods: Pointer,
    pub annotations: Labels,
}

impl Rewind {
    /// The exit code with which the check says that only a rebuild can help.
    pub const LOG_GONE: i32 = 3;

    /// The command to run before this object's copy is halted.
    pub fn check(&self, object: &Value) -> Option<&[String]> {
        self.check.as_deref().filter(|_| self.check_unless.as_ref().is_none_or(|check| !check.holds(object)))
    }
}

/// A setting that a standby needs at least as high as the primary.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Limit {
    pub path: Pointer,
    pub default: u32,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Requirement {
    pub check: Check,
    pub remedy: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Role {
    pub field: Pointer,
    pub lead: Value,
    pub follow: Value,
    pub halt: Value,
    pub primary: Check,
    pub changing: Option<Check>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Token {
    pub from: Pointer,
    pub to: Pointer,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Status {
    pub has_data: Check,
    pub running: Check,
    pub identity: Pointer,
    pub instance: Vec<Pointer>,
    pub unready: Option<Check>,
    pub archive_failing: Option<Check>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Synchronous {
    pub field: Pointer,
    #[serde(default)]
    pub require: Vec<Requirement>,
    pub supported: Option<Requirement>,
    #[serde(default)]
    pub recommend: Vec<Requirement>,
    pub exclude_replicas: Option<FieldValue>,
    pub layouts: Vec<Layout>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FieldValue {
    pub field: Pointer,
    pub value: Value,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Layout {
    pub name: String,
    pub when: Check,
    pub enter_when: Option<Check>,
    pub wait: Value,
    pub alone: Option<Value>,
    #[serde(default)]
    pub local_replica: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Found {
    pub when: Check,
    pub replace: Pointer,
    pub with: Pointer,
    pub keep: Vec<String>,
    pub jobs: Labels,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct Probing {
    pub pod: Pointer,
    pub scheme: String,
    pub port: u16,
    pub path: String,
    pub primary: Pointer,
    pub stopped: Check,
    pub restart_pending: Option<Check>,
    pub written: Pointer,
    pub received: Pointer,
    pub streams: Pointer,
    pub peer: Check,
    pub synchronous: Check,
    pub flushed: Pointer,
    #[serde(default)]
    pub timeline: Vec<Pointer>,
    pub session: Option<Pointer>,
    pub replayed: Option<Pointer>,
    pub replay_paused: Option<Check>,
    pub disconnected: Option<Check>,
    #[serde(default)]
    pub recommend: Vec<Requirement>,
}

/// Whether the text is safe as one segment of a URL's path, or in a label selector.
pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

impl Schema {
    /// `name` is what `${NAME}` was replaced with.
    pub(super) fn validate(&self, name: &str) -> Result<(), &'static str> {
        let Self { object, role, probe, .. } = self;
        let selects_own = |labels: &Labels| {
            labels.values().any(|value| value.contains(name))
                && labels.iter().all(|(key, value)| key.split('/').all(is_name) && is_name(value))
        };
        let has_only = |value: &Value, keys: &[&str]| {
            value.as_object().is_some_and(|fields| {
                !fields.is_empty() && fields.keys().all(|key| keys.contains(&key.as_str()))
            })
        };
        let is_patch = |patch: &Value| {
            has_only(patch, &["spec", "metadata"])
                && patch.get("metadata").is_none_or(|metadata| has_only(metadata, &["annotations", "labels"]))
        };
        let mut written = (self.token.iter().map(|token| &token.to))
            .chain(self.synchronous.iter().map(|synchronous| &synchronous.field))
            .chain(self.synchronous.iter().flat_map(|one| &one.exclude_replicas).map(|one| &one.field))
            .chain(self.found.iter().flat_map(|found| [&found.replace, &found.with]));
        let rules = [
            (
                object.api_version.split_once('/').is_some_and(|(group, version)| {
                    [group, version, &object.kind, &object.resource].into_iter().all(is_name)
                }),
                "object must have an apiVersion of the form GROUP/VERSION, a kind and a resource name",
            ),
            (selects_own(&self.pods), "pods must be valid labels, and one value must contain ${NAME}"),
            (
                self.found.iter().all(|found| selects_own(&found.jobs)),
                "found.jobs must be valid labels, and one value must contain ${NAME}",
            ),
            (
                [&role.lead, &role.follow, &role.halt].into_iter().all(is_patch),
                "role.lead, role.follow and role.halt must set fields of spec, annotations or labels, and nothing else",
            ),
            (
                role.field.get(&role.lead) != role.field.get(&role.follow),
                "role.lead and role.follow must set different values at role.field",
            ),
            (
                role.primary.holds(&role.lead) && !role.primary.holds(&role.follow),
                "role.primary must hold for role.lead, and not for role.follow",
            ),
            (
                written.all(|path| matches!(&path.keys()[..], [first, _, ..] if first == "spec")),
                "token.to, synchronous.field, excludeReplicas.field, found.replace and found.with must be below /spec",
            ),
            (
                self.token.is_some() || self.synchronous.is_some(),
                "token or synchronous is required, or no move would be safe",
            ),
            (
                self.synchronous.iter().all(|one| {
                    !one.layouts.is_empty() && one.layouts.iter().all(|layout| !layout.wait.is_null())
                }),
                "synchronous.layouts must not be empty, and each must set wait",
            ),
            (["http", "https"].contains(&probe.scheme.as_str()), "probe.scheme must be http or https"),
            (
                probe.path.strip_prefix('/').is_some_and(|path| path.split('/').all(is_name)),
                "probe.path must be a plain path such as /status",
            ),
            (
                self.rewind
                    .iter()
                    .flat_map(|one| one.check.iter().chain([&one.command]))
                    .all(|words| !words.is_empty()),
                "rewind.command and rewind.check must not be empty",
            ),
            (self.limits.len() <= DatabaseReport::MAX_LIMITS, "limits must have at most 8 entries"),
        ];
        rules.into_iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, message)| Err(message))
    }
}
