//! What a MultiCluster asks for.

use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::database::{DatabaseSpec, NEEDS_QUORUM, NOT_REMOTE};
use crate::follow::Follow;
use crate::health::HealthSpec;
use crate::hooks::HooksSpec;
use crate::internal::MultiClusterStatus;

/// Go's form of a duration, without sign: `500ms`, `3s`, `1m30s`, `0`.
pub(crate) const DURATION: &str = r"^(0|([0-9]+(\.[0-9]+)?(ms|s|m|h))+)$";

/// Which cluster the payload is applied to stays as it was.
const SAME_CLUSTER: &str = "(has(self.apply) && has(self.apply.kubeConfig) ? self.apply.kubeConfig.secretRef.name + '/' + \
    (has(self.apply.kubeConfig.secretRef.key) ? self.apply.kubeConfig.secretRef.key : '') : '') == \
    (has(oldSelf.apply) && has(oldSelf.apply.kubeConfig) ? oldSelf.apply.kubeConfig.secretRef.name + '/' + \
    (has(oldSelf.apply.kubeConfig.secretRef.key) ? oldSelf.apply.kubeConfig.secretRef.key : '') : '')";

/// A payload in another cluster has no pods here, and is not at its daemon's address.
const FOLLOW_ELSEWHERE: &str = "!has(self.follow) || !has(self.apply) || !has(self.apply.kubeConfig) || \
    self.follow.all(f, has(f.addresses) && !has(f.local))";

const DATABASE_MODE: &str = "!has(self.database) || (has(self.database.durability) && self.database.durability == \
    'Asynchronous') || (has(self.election) && has(self.election.mode) && self.election.mode == 'Quorum')";

/// One cluster's membership in a fleet. All members with the same callsign elect a leader, and the leader
/// runs the payload in its cluster.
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
#[x_kube(validation = Rule::new(SAME_CLUSTER).message(
    "apply.kubeConfig is immutable, because the payload would be left running in the old cluster. To \
     change it, delete and recreate the MultiCluster, which stops the payload there"
))]
#[x_kube(validation = Rule::new(FOLLOW_ELSEWHERE).message(
    "with apply.kubeConfig the payload runs in a remote cluster, so each entry of follow must set \
     addresses and must not set local"
))]
#[x_kube(validation = Rule::new(DATABASE_MODE).message(NEEDS_QUORUM))]
#[x_kube(validation = Rule::new("!has(self.database) || !has(self.apply) || !has(self.apply.kubeConfig)").message(NOT_REMOTE))]
#[serde(rename_all = "camelCase")]
pub struct MultiClusterSpec {
    /// The address that the daemon listens on for this member: an IP address of its host. If empty, it
    /// listens on all addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 260))]
    pub address: Option<String>,
    /// The port that the daemon listens on and advertises to the other members.
    #[serde(default = "default_port")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: i64,
    /// The address at which other members reach this one: an IPv4 or IPv6 address or a DNS name, with an
    /// optional port. If both this and serviceRef are empty, this member can only make outgoing connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 260))]
    pub service_address: Option<String>,
    /// The LoadBalancer Service in front of the daemon. Its address is advertised to the other members and
    /// updated when it changes. Ignored if serviceAddress is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_ref: Option<ServiceRef>,
    /// Addresses of other members to join through: IPv4 or IPv6 addresses or DNS names, with an optional
    /// port. One reachable address is enough.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 260)))]
    #[x_kube(
        validation = Rule::new("self.all(a, size(a.trim()) > 0)").message("an address is empty: remove the entry, or set an IP address or DNS name"),
        merge_strategy = ListMerge::Atomic
    )]
    pub fleet: Vec<String>,
    /// The name of the fleet. It must not contain white space, control characters or / % ? #, except in the
    /// form `./NAME`, where NAME is a DNS label. That form means the fleet NAMESPACE/NAME, which this member
    /// joins with its cluster's identity and name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 128),
        regex(pattern = r"^(\./[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?|[^\s\x00-\x1f\x7f/%?#]*)$")
    )]
    pub callsign: Option<String>,
    /// This member's priority in elections. The highest rank is preferred; on a tie, the name that sorts
    /// first.
    #[serde(default)]
    pub rank: i64,
    /// Whether this member may bootstrap the fleet on its own. It does not affect who may lead once the fleet
    /// exists.
    #[serde(default)]
    pub ready: bool,
    /// Whether this member is eligible to lead. Default true. If false, it does not take over, and as the
    /// leader it hands over as soon as another member is healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<bool>,
    /// Suspends reconciliation. A payload running in this cluster is neither updated nor corrected, and rank,
    /// health and switchovers do not move it. A suspended standby does not become the leader. Split-brain
    /// protection still applies: a leader that has been replaced deletes its payload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,
    /// The Kubernetes objects that the leader applies, as YAML or JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1_048_576))]
    pub payload: Option<String>,
    /// Additional payload manifests, read from Secrets and ConfigMaps in this namespace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    #[x_kube(merge_strategy = ListMerge::Atomic)]
    pub payload_from: Vec<PayloadFrom>,
    /// Election, failover and failback settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub election: ElectionSpec,
    /// Heartbeat and failure detection settings.
    #[serde(default, skip_serializing_if = "is_default")]
    pub membership: MembershipSpec,
    /// How the payload is applied.
    #[serde(default, skip_serializing_if = "is_default")]
    pub apply: ApplySpec,
    /// Health requirements for this member to lead.
    #[serde(default, skip_serializing_if = "is_default")]
    pub health: HealthSpec,
    /// HTTP endpoints that are called when this member becomes the leader or steps down.
    #[serde(default, skip_serializing_if = "is_default")]
    pub hooks: HooksSpec,
    /// Services in this cluster that route to the payload in whichever cluster it runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["service".into()]))]
    pub follow: Vec<Follow>,
    /// A replicated database whose primary follows the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<DatabaseSpec>,
}

/// The port of a member that names none.
pub const DEFAULT_PORT: i64 = 9990;

pub(crate) fn default_port() -> i64 {
    DEFAULT_PORT
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A key of a Secret or of a ConfigMap: exactly one of the two.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.secretKeyRef) != has(self.configMapKeyRef)").message("set exactly one of secretKeyRef and configMapKeyRef")
)]
pub struct PayloadFrom {
    /// A key of a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyRef>,
    /// A key of a ConfigMap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyRef>,
}

/// A key of an object in the MultiCluster's namespace.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KeyRef {
    /// The object's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in its data.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// A name as Kubernetes wants it for Services and Namespaces: a DNS label.
pub(crate) const DNS_LABEL: &str = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$";
pub(crate) const OPTIONAL_DNS_LABEL: &str = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?)?$";

/// A Service of type LoadBalancer. The port used is, in order of preference: the one whose targetPort is
/// spec.port, the one whose name or targetPort is "fleet", the one whose port is spec.port, or the only port
/// unless it targets a different number.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ServiceRef {
    /// The Service's name.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub name: String,
    /// The Service's namespace. Defaults to the MultiCluster's. Any namespace is allowed, because only the
    /// address is read.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = OPTIONAL_DNS_LABEL))]
    pub namespace: Option<String>,
}

/// Election, failover and failback settings. The leader's settings apply to the whole fleet.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.mode) && self.mode == 'Quorum' ? has(self.voters) && self.voters.size() > 0 : !has(self.voters) || self.voters.size() == 0")
        .message("voters is required in Quorum mode and not allowed in any other mode"),
    validation = Rule::new("!has(self.guard) || !self.guard || (has(self.mode) && self.mode == 'Quorum')")
        .message("guard requires Quorum mode: set mode to Quorum, or remove guard"),
)]
pub struct ElectionSpec {
    /// Behavior during a network partition. Availability (default): each side elects a leader. Quorum: only
    /// the side with a majority of the voters has a leader, and a leader that loses the majority stops its
    /// payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
    /// Quorum mode only: the members, including witnesses, whose majority elects the leader. Use an odd
    /// number. The leader applies a change to this list one voter at a time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 9), inner(length(min = 1, max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub voters: Vec<String>,
    /// Quorum mode only: how long the leader lease lasts. A leader that cannot renew it with the voters stops
    /// after 80 % of this time. Default 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) >= duration('1s') && duration(self) <= duration('10m')").message("must be between 1s and 10m"))]
    pub lease_duration: Option<String>,
    /// Quorum mode only: how long a cluster may take to stop the payload after losing the leader lease. Pods
    /// get 2s less than this to terminate, and the next leader waits this long. Default 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) >= duration('3s') && duration(self) <= duration('1h')").message("must be between 3s and 1h"))]
    pub stop_grace: Option<String>,
    /// Extra protection against writes by a former leader. None (default), or AdmissionPolicy: the API server
    /// rejects writes from a replaced daemon replica or an older term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fencing: Option<Fencing>,
    /// Quorum mode only: makes the payload's pods in this cluster stop themselves when the leader lease runs
    /// out, even without a daemon or an API server. Every container must set its command. Changing this field
    /// rolls the workloads. Set it in every member. Default false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub guard: bool,
    /// How long to wait for the leader's daemon to restart, if it exits while its cluster is still reachable,
    /// before failing over. Default 3s; 0s fails over immediately.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) <= duration('10m')").message("must be at most 10m"))]
    pub restart_grace: Option<String>,
    /// Whether a higher-ranked member takes leadership back automatically. Default Automatic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failback: Option<Failback>,
    /// How long a higher-ranked member must be healthy before it takes leadership back. Default 1s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) <= duration('168h')").message("must be at most 168h"))]
    pub failback_delay: Option<String>,
}

/// Behavior during a network partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum Mode {
    /// Each side elects a leader.
    Availability,
    /// Only the side with a majority of the voters has a leader.
    Quorum,
}

/// Extra protection against writes by a former leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum Fencing {
    /// Only the daemon's own checks.
    None,
    /// The API server rejects such writes through a ValidatingAdmissionPolicy.
    AdmissionPolicy,
}

/// Whether a higher-ranked member takes leadership back automatically.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum Failback {
    /// The highest-ranked healthy member takes leadership back.
    Automatic,
    /// Leadership moves only after a failure or an administrator's command.
    Manual,
}

/// Heartbeat and failure detection settings.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MembershipSpec {
    /// How often this member sends a heartbeat. Default 1s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) >= duration('100ms') && duration(self) <= duration('10s')").message("must be between 100ms and 10s"))]
    pub beat_interval: Option<String>,
    /// The minimum time without heartbeats before a member is suspected to be down, if only one other member
    /// monitors it. Default 3s.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) >= duration('100ms') && duration(self) <= duration('10m')").message("must be between 100ms and 10m"))]
    pub silence_floor: Option<String>,
}

/// How the payload is applied.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplySpec {
    /// Whether to delete objects that were removed from the payload.
    #[serde(default = "yes")]
    pub prune: bool,
    /// Whether to adopt existing objects that Flagship did not create, and to override fields owned by other
    /// field managers.
    #[serde(default)]
    pub force: bool,
    /// How long an apply or a delete may take before the status reports what it is waiting for. Default 5m.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32), regex(pattern = DURATION))]
    #[x_kube(validation = Rule::new("duration(self) >= duration('1s') && duration(self) <= duration('24h')").message("must be between 1s and 24h"))]
    pub timeout: Option<String>,
    /// What happens to a payload running in this cluster when this MultiCluster is deleted. Default Delete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<DeletionPolicy>,
    /// A ServiceAccount in this namespace whose RBAC permissions are used to apply the payload. Defaults to
    /// the daemon's own.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub service_account_name: Option<String>,
    /// A remote cluster to apply the payload to. Defaults to this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kube_config: Option<KubeConfigSpec>,
}

/// How to connect to a remote cluster.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KubeConfigSpec {
    /// A Secret in this namespace that contains a kubeconfig, such as Cluster API's `NAME-kubeconfig`. The
    /// kubeconfig must be self-contained: no file references and no exec plugins.
    pub secret_ref: KubeConfigRef,
}

/// A Secret that contains a kubeconfig.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KubeConfigRef {
    /// The Secret's name.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in the Secret. Defaults to `value`, or else `value.yaml`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub key: Option<String>,
}

/// What happens to a payload running in this cluster when this MultiCluster is deleted. Delete (default): the
/// payload is deleted first, and another member takes over. Orphan: the payload is left running. Only the
/// last member can do that: while another known member could start a second copy, the deletion waits and this
/// member keeps working. Orphaned objects keep their labels, so a new MultiCluster with the same namespace
/// and name adopts them unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub enum DeletionPolicy {
    /// The payload is deleted first.
    Delete,
    /// The payload is left running, if no other member could start it.
    Orphan,
}

impl Default for ApplySpec {
    fn default() -> Self {
        Self {
            prune: true,
            force: false,
            timeout: None,
            deletion_policy: None,
            service_account_name: None,
            kube_config: None,
        }
    }
}

fn yes() -> bool {
    true
}
