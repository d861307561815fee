//! The invariants about outages: `NoHarm` and `Recovers`. Neither uses anything that a daemon reports.

use std::time::Duration;

use crate::api::Sent;
use crate::manifests::WEB;
use crate::net::ClusterId;
use crate::plan::{Fault, Plan};
use crate::site::Site;
use crate::timings::{self, RECONNECT, SETTLED};
use crate::world::World;

fn serves(site: &Site, workload: &str, now: Duration) -> bool {
    site.cluster.with(|_, nodes| nodes.serves(workload, now))
}

/// Whether a request deletes or scales to zero a workload that has a ready pod, or one of its dependents.
pub(super) fn stops_serving_pods(site: &Site, sent: &Sent, now: Duration) -> bool {
    let has_pods = sent.key.resource == "pods" || sent.key.resource.ends_with(".apps");
    let stops = sent.method == "DELETE" || sent.body["spec"]["replicas"] == 0;
    // Dependents are named after their workload.
    has_pods && stops && sent.key.name.split('-').next().is_some_and(|workload| serves(site, workload, now))
}

/// Under benign disturbances the payload stays where it is.
pub(super) struct NoHarm {
    is_benign: bool,
    /// Availability starts a second copy by design when the leader falls silent. The first must still survive.
    allows_second_copy: bool,
    /// Where the payload served once the fleet had settled.
    home: Option<ClusterId>,
}

impl NoHarm {
    pub(super) fn new(plan: &Plan) -> Self {
        let partitions =
            plan.faults.iter().any(|timed| matches!(timed.fault, Fault::Cut(_) | Fault::Apart(_)));
        Self { is_benign: plan.is_benign(), allows_second_copy: !plan.quorum && partitions, home: None }
    }

    /// Reports a payload that starts in another cluster, or that a guard stops.
    pub(super) fn observe(&mut self, world: &World) -> Option<String> {
        if !self.is_benign || world.now < SETTLED {
            return None;
        }
        let Some(home) = self.home else {
            self.home = world.sites.iter().position(|site| serves(site, WEB, world.now));
            return None;
        };
        if let Some(pod) = world.sites[home].cluster.with(|_, nodes| nodes.stopped_by_guard.clone()) {
            return Some(format!("a benign disturbance makes the guard stop {pod}"));
        }
        let runs = |site: &&Site| site.number != home && site.cluster.with(|_, nodes| nodes.running()) > 0;
        let other = world.sites.iter().find(runs).filter(|_| !self.allows_second_copy)?;
        Some(format!(
            "a benign disturbance makes {} start the payload of {}",
            other.name, world.sites[home].name
        ))
    }

    /// Judges a request that stops serving pods.
    pub(super) fn judge(&self, site: &Site, sent: &Sent) -> Option<String> {
        (self.home == Some(site.number))
            .then(|| format!("a benign disturbance makes {} delete {}, which serves", site.name, sent.key))
    }
}

/// No outage outlasts the faults by more than a fixed time.
pub(super) struct Recovers {
    limit: Duration,
    /// The last time that a payload served or a fault was active.
    since: Duration,
}

impl Recovers {
    pub(super) fn new(plan: &Plan) -> Self {
        let takeover = if plan.quorum { timings::takeover() } else { Duration::ZERO };
        let termination =
            Duration::from_millis(plan.payload.ends_in_ms.min(plan.payload.grace_seconds * 1_000));
        Self { limit: RECONNECT + takeover + termination, since: Duration::ZERO }
    }

    pub(super) fn observe(&mut self, world: &World) -> Option<String> {
        // Occasional 429s are a busy API server's normal state, so they do not stop the clock.
        let is_faulty = world.striking.iter().any(|one| !one.fault.is_light_throttling());
        if is_faulty || world.sites.iter().any(|site| serves(site, WEB, world.now)) {
            self.since = world.now;
        }
        (world.now > self.since + self.limit)
            .then(|| format!("no payload has served for {:.1?} without a fault", self.limit))
    }
}
