//! What happens in a world, as data: a plan can be written down, told and made smaller.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::api::Objector;
use crate::net::ClusterId;

/// The percentage of 429s that must not even delay a move.
pub(crate) const LIGHT_THROTTLING: u64 = 5;

/// A fleet, its payload, and what befalls it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    /// What it was drawn from.
    pub(crate) name: String,
    /// Members of the fleet, each a cluster. The last one has the highest rank.
    pub(crate) clusters: usize,
    /// Replicas of the daemon in each.
    pub(crate) replicas: usize,
    /// More MultiClusters in each cluster, which only hold their Leases. With any, the daemon has a process Lease.
    #[serde(default)]
    pub(crate) neighbours: usize,
    /// Mode Quorum, with all members as voters; else Availability.
    pub(crate) quorum: bool,
    pub(crate) payload: Payload,
    /// A merge patch for every member's spec. The checks still expect default timings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) spec: Option<serde_json::Value>,
    /// In the order in which they begin.
    pub(crate) faults: Vec<Timed>,
}

/// What runs in the leader's cluster: a Deployment and what it needs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Payload {
    pub(crate) pods: usize,
    /// The pods' `terminationGracePeriodSeconds`.
    pub(crate) grace_seconds: u64,
    /// How long they truly take to end.
    pub(crate) ends_in_ms: u64,
    /// Adds a StatefulSet with as many pods.
    #[serde(default)]
    pub(crate) stateful_set: bool,
    /// Additional ConfigMaps.
    #[serde(default)]
    pub(crate) config_maps: usize,
    /// Sets `spec.election.guard`, and gives the containers and clusters what it needs. Quorum only.
    #[serde(default)]
    pub(crate) guarded: bool,
}

/// A fault with its time.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Timed {
    pub(crate) at_ms: u64,
    pub(crate) lasts_ms: u64,
    /// Where it strikes.
    pub(crate) whose: Whose,
    pub(crate) fault: Fault,
}

/// A cluster, as it is known when a fault begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Whose {
    /// The one whose payload runs.
    Leader,
    /// This one.
    Cluster(ClusterId),
}

/// Which replicas of a cluster's daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Which {
    /// The one that holds the replica lease.
    Acting,
    /// All others.
    Waiting,
    All,
}

/// Which packets between a cluster and all others are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ways {
    Both,
    Out,
    In,
}

/// What goes wrong. All of it ends when its time is over.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Fault {
    /// SIGKILL. The container starts again afterwards.
    Killed(Which),
    /// SIGTERM, as when a pod is deleted. There is a new one afterwards.
    Ended(Which),
    /// SIGSTOP, or a machine without processor time.
    Stopped(Which),
    /// The cluster does not reach the others.
    Cut(Ways),
    /// It and this one do not reach each other, and both reach all others.
    Apart(ClusterId),
    /// Replicas do not reach their API server.
    CutOff(Which),
    /// The API server refuses connections.
    Down,
    /// It takes requests and neither carries them out nor answers.
    Mute,
    /// It answers reads and refuses writes.
    Full,
    /// It carries out writes and the answers are lost.
    AnswersLost,
    /// Each request may take so long before it is carried out.
    Slow { up_to_ms: u64 },
    /// Each write may take so long before it is carried out, also if who sent it is dead by then.
    LateWrites { up_to_ms: u64 },
    /// All watches end, and what they missed is not known any more.
    WatchesCut,
    /// Somebody puts an older status of the MultiCluster back, as it was so long ago.
    OldStatus { from_ms_ago: u64 },
    /// A backup is restored, and with it the payload that ran here when this cluster led.
    Restored,
    /// Another process takes the replica lease and gives it back afterwards.
    LeaseTaken,
    /// The definition of MultiClusters is an older one, without these fields of the status.
    OldDefinition { without: Vec<String> },
    /// A node loses its power on which pods of the payload run.
    NodeLost,
    /// Admission refuses some writes.
    Refused(Objector),
    /// An operator moves the lead to the best other member.
    Switchover,
    /// The cluster's wall clocks are wrong: this applies to processes that start from then on.
    WallClock { ahead_ms: i64 },
    /// These replicas' API requests hang, and complete afterwards. `All`: the API server itself hangs.
    Stalled(Which),
    /// The API server restarts: watches end, connections are refused, and its watch cache is lost.
    Restarted,
    /// The API server answers a share of the requests with 429 and `Retry-After: 1`.
    Throttled { percent: u64 },
    /// A rolling update of the daemon.
    Rollout,
    /// Daemons that start meanwhile handle Leases as release ed2d73d does.
    OlderRelease,
    /// This replica's node is drained, and uncordoned afterwards.
    Drained(Which),
    /// This replica's node loses power, with the replica and the payload's pods on it.
    NodeDead(Which),
    /// The payload is edited in every cluster, and reverted afterwards.
    Edited(Edit),
    /// The kubelet and the payload's pods on one node reach nobody, and keep running.
    NodeIsolated,
    /// The kubelet of a node with pods of the payload is stopped.
    KubeletDown,
    /// A user deletes a running guarded pod by force.
    ForceDeleted,
    /// A share of the datagrams between guards and daemon is lost, in each direction.
    PermitsLost { percent: u64 },
    /// The daemon's answers to guards take this long.
    PermitsLate { ms: u64 },
}

/// An edit after which the payload serves but never finishes rolling out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Edit {
    /// The Deployment gets an image that cannot be pulled.
    BadImage,
    /// A second Deployment with such an image is added.
    BadWorkload,
    /// A PVC is added that waits for a nightly CronJob.
    WaitingClaim,
}

impl Fault {
    pub(crate) fn is_light_throttling(&self) -> bool {
        matches!(self, Self::Throttled { percent } if *percent <= LIGHT_THROTTLING)
    }
}

impl Timed {
    pub(crate) fn begins(&self) -> Duration {
        Duration::from_millis(self.at_ms)
    }

    pub(crate) fn ends(&self) -> Duration {
        Duration::from_millis(self.at_ms + self.lasts_ms)
    }
}

impl Plan {
    /// When the last fault is over.
    pub(crate) fn is_quiet_from(&self) -> Duration {
        self.faults.iter().map(Timed::ends).max().unwrap_or_default()
    }

    /// One line for each fault.
    pub(crate) fn tell(&self) -> Vec<String> {
        let mode = if self.quorum { "Quorum" } else { "Availability" };
        let Payload { pods, grace_seconds, ends_in_ms, .. } = self.payload;
        let mut lines = vec![format!(
            "plan {}: {} clusters with {} replicas and {} more members each, mode {mode}; {pods} pods with {grace_seconds} s of grace, \
             which end within {ends_in_ms} ms",
            self.name, self.clusters, self.replicas, self.neighbours
        )];
        lines.extend(self.faults.iter().map(|timed| {
            let Timed { at_ms, lasts_ms, whose, fault } = timed;
            format!(
                "at {:.3} s, for {:.3} s: {fault:?} at {whose:?}",
                *at_ms as f64 / 1e3,
                *lasts_ms as f64 / 1e3
            )
        }));
        lines
    }
}
