//! What is measured: one table, from which the registry, the reference page and its drift test are made.

use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Unit;

/// What a metric is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Only grows while the process lives.
    Counter,
    /// Goes up and down.
    Gauge,
    /// How often a value fell into which range.
    Histogram,
}

impl Kind {
    /// The word of the exposition formats.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }

    pub(crate) fn metric_type(self) -> MetricType {
        match self {
            Self::Counter => MetricType::Counter,
            Self::Gauge => MetricType::Gauge,
            Self::Histogram => MetricType::Histogram,
        }
    }
}

/// One metric family.
#[derive(Debug, PartialEq, Eq)]
pub struct Metric {
    /// Its name without prefix, unit and `_total`.
    pub name: &'static str,
    /// Its kind.
    pub kind: Kind,
    /// Whether it is in seconds or bytes.
    pub unit: Option<&'static str>,
    /// Its label names, in order.
    pub labels: &'static [&'static str],
    /// One sentence without a full stop.
    pub help: &'static str,
}

impl Metric {
    /// What all names begin with.
    pub const PREFIX: &'static str = "flagship";

    /// The name under which samples appear (histograms add `_bucket`, `_sum` and `_count`).
    pub fn full_name(&self) -> String {
        let unit = self.unit.map(|unit| format!("_{unit}")).unwrap_or_default();
        let total = if self.kind == Kind::Counter { "_total" } else { "" };
        format!("{}_{}{unit}{total}", Self::PREFIX, self.name)
    }

    pub(crate) fn unit(&self) -> Option<Unit> {
        self.unit.map(|unit| match unit {
            "seconds" => Unit::Seconds,
            "bytes" => Unit::Bytes,
            other => Unit::Other(other.into()),
        })
    }
}

const MEMBER: &[&str] = &["callsign", "member"];
const COPY: &[&str] = &["callsign", "member", "copy"];
const PEER: &[&str] = &["callsign", "member", "peer"];

macro_rules! metrics {
    ($($konst:ident = $name:literal $kind:ident $unit:expr, $labels:expr, $help:literal;)*) => {
        $(pub(crate) const $konst: &Metric =
            &Metric { name: $name, kind: Kind::$kind, unit: $unit, labels: $labels, help: $help };)*
        /// All metrics, in the order in which they are shown.
        pub const METRICS: &[&Metric] = &[$($konst),*];
    };
}

metrics! {
    BUILD_INFO = "build_info" Gauge None, &["version"], "Always 1; the label is the running version";
    ROLE = "role" Gauge None, &["callsign", "member", "role"], "1 for this member's current role (Joining, Standby, Candidate, Leader, Stopping, Witness), 0 for the others";
    TERM = "term" Gauge None, MEMBER, "Election term of the current leader (a number that increases with each election), as this member knows it";
    MEMBERS = "members" Gauge None, &["callsign", "member", "state"], "Number of fleet members by state (Alive, Suspect, Away, Down, Left) as seen by this member, including itself";
    PEER_DOWN = "peer_down" Gauge None, PEER, "1 for each peer that this member considers Down";
    CONDITION = "condition" Gauge None, &["callsign", "member", "object_namespace", "condition", "status", "reason"], "1 for each condition of the MultiCluster, with its status (True, False, Unknown) and reason; also reported for a member that cannot start";
    MODE = "mode" Gauge None, &["callsign", "member", "mode"], "1 for the fleet's active mode (Availability, Quorum), 0 for the other";
    LEADER_INFO = "leader_info" Gauge None, &["callsign", "member", "leader"], "Always 1; the leader label names the current leader, which may be this member; absent while no live leader is known";
    SUCCESSORS = "successors" Gauge None, MEMBER, "Number of standbys able to take over from the leader; 0 in Quorum mode if losing the leader would leave no majority of voters; absent while there is no leader";
    LEADER_SECONDS = "leader" Counter Some("seconds"), MEMBER, "Time this member has spent as leader since it started";
    LEADER_CHANGES = "leader_changes" Counter None, MEMBER, "Number of leader changes seen by this member, including to itself";
    ELECTIONS = "elections" Counter None, &["callsign", "member", "result"], "This member's elections and failed handovers, by result: elected (as first leader or in a planned handover), failover (elected after the leader failed), resumed (still leader after a restart), refused (another member objected), unanswered (timed out), handover_failed (this member, as leader, could not hand over to another)";
    FAILOVER_DURATION = "failover_duration" Histogram Some("seconds"), MEMBER, "Time from detecting the loss of the leader until this member was elected";
    LEAD_PHASE = "lead_phase" Histogram Some("seconds"), &["callsign", "member", "phase"], "Time that this member took to reach each phase of taking over as leader, counted from the previous leader's last heartbeat or from when it was seen to stop. Phases: detected, predecessor_stopped, elected, payload_created, payload_ready";
    GRANTS = "grants" Counter None, MEMBER, "Number of vote requests from other members that this member granted";
    HANDOVERS = "handovers" Counter None, MEMBER, "Number of handovers of leadership from this member to another";
    SPLIT_BRAIN_SECONDS = "split_brain" Counter Some("seconds"), MEMBER, "Time during which this member saw two members acting as leader (split brain)";
    SPLITS = "splits" Counter None, MEMBER, "Number of times a second leader was detected (split brain)";
    CONFIG_VERSION = "config_version" Gauge None, MEMBER, "Version number of the election settings that the fleet currently uses";
    CONFIG_CONFLICT = "config_conflict" Gauge None, MEMBER, "1 while the election settings in this member's MultiCluster differ from the fleet's active settings";
    PAUSED = "paused" Gauge None, MEMBER, "1 while an administrator has paused the fleet, which disables automatic failover and failback";
    NAME_IN_USE = "name_in_use" Gauge None, MEMBER, "1 while another process is running with this member's name; this member writes nothing meanwhile";
    INTERRUPTED = "interrupted" Gauge None, MEMBER, "1 after this member's process restarted or was suspended (CPU starvation or a paused VM), until it has caught up with its peers";
    PAUSES = "pauses" Counter None, MEMBER, "Number of times this process detected that it had been suspended (CPU starvation or a paused VM)";
    STORE_FAILURES = "store_failures" Counter None, MEMBER, "Number of failed attempts to persist the election state; each is retried";
    EVENTS_LOST = "events_lost" Counter None, MEMBER, "Number of internal events missing from these metrics because their queue overflowed";
    LINK_UP = "link_up" Gauge None, PEER, "1 while this member is connected to the peer";
    LINK_HEARD = "link_heard_age" Gauge Some("seconds"), PEER, "Time since the latest evidence that the peer is alive";
    LINK_RTT = "link_rtt" Histogram Some("seconds"), PEER, "Smoothed round-trip time to the peer, sampled once a second while connected";
    BEATS = "beats" Counter None, &["callsign", "member", "result"], "Number of heartbeats by result: sent, received, late (not received when expected)";
    SUSPICIONS = "suspicions" Counter None, MEMBER, "Number of times this member marked a peer Suspect";
    FALSE_SUSPICIONS = "false_suspicions" Counter None, MEMBER, "Number of times a peer that this member had marked Suspect proved to be alive";
    REFUTATIONS = "refutations" Counter None, MEMBER, "Number of times this member was wrongly reported as failed and told its peers that it is alive";
    DOWNS = "downs" Counter None, MEMBER, "Number of times this member saw a peer become Down";
    STALE_LINKS = "links_stale" Counter None, MEMBER, "Number of peer links closed because heartbeats timed out";
    HANDSHAKES = "handshakes" Counter None, &["callsign", "member", "result"], "Number of peer handshakes by result: ok, or the reason for the rejection";
    REFUSED_CONNECTIONS = "refused_connections" Counter None, &["reason"], "Number of connections rejected before their fleet was known, by reason";
    FRAMES = "frames" Counter None, &["direction", "kind"], "Number of peer protocol frames by direction (sent, received) and kind";
    FRAME_BYTES = "frame" Counter Some("bytes"), &["direction", "kind"], "Size of peer protocol frames by direction and kind, excluding TLS overhead";
    STATEMENTS = "statements" Counter None, &["result"], "Number of signature checks on membership updates and failure reports from peers, by result: verified, or refused (the update or report is dropped)";
    CERTIFICATE_EXPIRY = "certificate_expiry_timestamp" Gauge Some("seconds"), MEMBER, "Expiry time of this member's certificate, as a Unix timestamp";
    CERTIFICATE_LIFETIME = "certificate_lifetime" Gauge Some("seconds"), MEMBER, "Total validity period of this member's certificate";
    AUTHORITY_EXPIRY = "authority_expiry_timestamp" Gauge Some("seconds"), MEMBER, "Earliest expiry time of a root or intermediate CA in this member's certificate chain, as a Unix timestamp";
    AUTHORITY_LIFETIME = "authority_lifetime" Gauge Some("seconds"), MEMBER, "Total validity period of the CA that expires first in this member's certificate chain";
    PAYLOAD_READY = "payload_ready" Gauge None, MEMBER, "1 while the current leader, which may be this member, reports that its payload is ready";
    PAYLOAD_SERVING = "payload_serving" Gauge None, MEMBER, "1 while the current leader, which may be this member, reports that its payload is serving";
    PAYLOAD_OBJECTS = "payload_objects" Gauge None, MEMBER, "Number of payload objects known to exist in this member's cluster";
    GUARD_PODS = "guard_pods" Gauge None, MEMBER, "Number of unfinished payload pods in this member's cluster. Absent unless the guard is in use";
    GUARD_GUARDED_PODS = "guard_guarded_pods" Gauge None, MEMBER, "Number of payload pods in this member's cluster that stop themselves when the leader lease runs out. Absent unless the guard is in use";
    DATABASE_ROLE = "database_role" Gauge None, &["callsign", "member", "copy", "role"], "1 for the role of each copy of the database (Primary, Standby, Empty, Halted, Diverged, Unrelated, Unknown) as seen by this member, 0 for the others. Absent without a database";
    DATABASE_IN_SYNC = "database_in_sync" Gauge None, COPY, "1 while the copy has every acknowledged commit, according to the configuration that this member has stored; it need not be running. Absent without a database";
    DATABASE_LAG = "database_lag" Gauge Some("bytes"), COPY, "How much of the primary's log the copy lacks. Reported only by the primary's member, while the copy streams";
    DATABASE_COMMIT_WAIT = "database_commit_wait" Gauge Some("seconds"), MEMBER, "How long the leader's database has been unable to commit, or its oldest commit has waited; 0 while commits do not wait. Reported only by the leader";
    DATABASE_DURABILITY = "database_durability" Gauge None, &["callsign", "member", "durability"], "1 for the durability that applies while this member leads (Synchronous, Strict, Asynchronous), 0 for the others. Absent without a database";
    RECONCILE_ERRORS = "reconcile_errors" Counter None, MEMBER, "Number of reconcile operations for this member that failed and were retried";
    APPLY_DURATION = "payload_apply_duration" Histogram Some("seconds"), &["callsign", "member", "result"], "Time taken to apply the whole payload, by result: success, failure, or superseded (abandoned, for example because the leader changed)";
    DELETE_DURATION = "payload_delete_duration" Histogram Some("seconds"), &["callsign", "member", "result"], "Time taken to delete the whole payload, including its pods, by result: success, failure, or superseded (abandoned, for example because the leader changed)";
    WITNESS_FLEETS = "witness_fleets" Gauge None, &[], "Number of fleets that this witness serves at a cluster's request (callsigns of the form NAMESPACE/NAME)";
    WITNESS_FLEET_LIMIT = "witness_fleet_limit" Gauge None, &[], "Maximum number of fleets that this witness serves at the request of clusters (--max-fleets)";
    WITNESS_CLUSTER_FLEETS = "witness_cluster_fleets" Gauge None, &["peer"], "Number of fleets served by this witness that include the cluster in the peer label";
    WITNESS_REFUSALS = "witness_fleet_refusals" Counter None, &["peer"], "Number of times this witness refused to serve a fleet for the cluster in the peer label";
    API_REQUESTS = "api_requests" Counter None, &["verb", "code"], "Number of requests to the API server by verb and HTTP status code; the code is none if there was no response";
}

/// Upper bounds of the buckets for failover, apply and delete, in seconds: from a handover on a fast network to
/// a payload whose pods take their whole grace period.
pub(crate) const DURATION_BUCKETS: [f64; 14] =
    [0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 3.0, 4.0, 5.5, 10.0, 20.0, 45.0, 120.0, 300.0];
/// Upper bounds of the buckets for round trips, in seconds: from one rack to around the world.
pub(crate) const RTT_BUCKETS: [f64; 10] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0];
