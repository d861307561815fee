//! One member's guarded pods and their permits: which pod may still run, and which is provably dead (E141, E144, E145). It
//! does no IO and reads no clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_guard::{Answer, START_TIMEOUT};
use flagship_node::PodLease;
use flagship_payload::GuardedPod;
use flagship_types::Instant;

use crate::daemon::planted::{self, PlantedBug};

/// For a guard to exit on a busy node.
const EXIT_MARGIN: Duration = Duration::from_millis(1250);
/// For a working kubelet to report a change of a container.
const REPORT_DELAY: Duration = Duration::from_secs(3);
/// However short the permits are, a kubelet may restart without losing its pods.
const MIN_SILENCE: Duration = Duration::from_secs(15);
/// For a working kubelet to notice a deletion: after an API outage its watch backs off for up to a minute.
const WATCH_DELAY: Duration = Duration::from_secs(120);
/// How long new pods avoid a lost node. Kubernetes taints it 50 s after the failure.
pub(crate) const AVOID_NODE: Duration = Duration::from_secs(60);

/// After this time a pod with such a permit is dead, even if its clock is 5 % slow.
pub(crate) fn with_margin(permit: Duration) -> Duration {
    permit + permit / 20 + EXIT_MARGIN
}

struct Entry {
    pod: GuardedPod,
    first_seen: Instant,
    /// When its kubelet last reported a change.
    reported: Option<Instant>,
    terminating_since: Option<Instant>,
    /// Its last request, answered or not.
    heard: Option<Instant>,
    /// When the permits of this process have surely ended.
    dead_at: Instant,
    /// It no longer exists in the API server, but may still run.
    is_deleted: bool,
}

pub(crate) struct Ledger {
    /// By UID. Bounded by the pods that exist, and those deleted within one permit.
    entries: BTreeMap<String, Entry>,
    /// When the permits of earlier processes have surely ended. `None`: one of them may still issue some.
    inherited_until: Option<Instant>,
    /// When each was found to be lost.
    lost_nodes: BTreeMap<String, Instant>,
    /// The payload has been deleted, so no pod gets a permit.
    pub is_closed: bool,
    /// The payload is being deleted, and is down until its last pod is gone.
    pub is_stopping: bool,
}

/// What has to happen to a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Removal {
    /// Its kubelet does not respond: store that it gets no more permits.
    Revoke,
    /// It is revoked, and its last permit has ended.
    Delete,
    /// It was never scheduled, and avoids a node that it may need.
    Reschedule,
}

impl Ledger {
    /// `inherits`: the payload was here before this process joined.
    pub(crate) fn new(inherits: bool) -> Self {
        let inherited_until = (!inherits).then_some(Instant::ZERO);
        Self {
            entries: BTreeMap::new(),
            inherited_until,
            lost_nodes: BTreeMap::new(),
            is_closed: false,
            is_stopping: false,
        }
    }

    /// No other process of this member issues permits any more.
    pub(crate) fn exclusive(&mut self, permit: Duration, now: Instant) {
        self.inherited_until.get_or_insert(now + with_margin(permit));
    }

    pub(crate) fn observe(&mut self, pod: GuardedPod, is_deleted: bool, now: Instant) {
        let entry = self.entries.entry(pod.uid.clone()).or_insert_with(|| Entry {
            pod: pod.clone(),
            first_seen: now,
            reported: None,
            terminating_since: None,
            heard: None,
            dead_at: Instant::ZERO,
            is_deleted,
        });
        if entry.pod.report != pod.report {
            entry.reported = Some(now);
            self.lost_nodes.retain(|node, _| !(pod.is_reported && pod.node.as_ref() == Some(node)));
        }
        entry.terminating_since = entry.terminating_since.or(pod.terminating.map(|_| now));
        (entry.pod, entry.is_deleted) = (pod, is_deleted);
    }

    /// A list of the namespace had only these UIDs.
    pub(crate) fn listed(&mut self, namespace: &str, uids: &BTreeSet<String>) {
        for entry in self.entries.values_mut().filter(|entry| entry.pod.namespace == namespace) {
            entry.is_deleted |= !uids.contains(&entry.pod.uid);
        }
    }

    /// The permit for a request that has just arrived.
    pub(crate) fn request(
        &mut self,
        uid: &str,
        now: Instant,
        lease: impl FnOnce() -> Option<PodLease>,
    ) -> Option<Answer> {
        let entry = self.entries.get_mut(uid)?;
        entry.heard = Some(now);
        if self.is_closed || entry.is_deleted || entry.pod.is_revoked || entry.pod.has_ended {
            return None;
        }
        // A stop must end even if the kubelet is down. Otherwise the pod may as well serve until the kubelet ends it.
        if self.is_stopping && entry.is_overdue(Instant::ZERO, now) {
            return None;
        }
        let lease = lease().filter(|lease| lease.until > now)?;
        let valid_for = lease.until.since(now);
        entry.dead_at = entry.dead_at.max(now + with_margin(valid_for));
        Some(Answer { valid_for, notice: lease.notice })
    }

    fn existing(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values().filter(|entry| !entry.is_deleted && !entry.pod.has_ended)
    }

    /// The unfinished pods.
    pub(crate) fn pods(&self) -> impl Iterator<Item = &GuardedPod> {
        self.existing().map(|entry| &entry.pod)
    }

    /// Those that have not started their guard.
    pub(crate) fn unstarted(&self) -> impl Iterator<Item = &GuardedPod> {
        self.existing().filter(|entry| entry.heard.is_none() && !entry.pod.is_revoked).map(|entry| &entry.pod)
    }

    /// Those that a kubelet has reported on, and that have requested no permit for this long.
    pub(crate) fn silent(&self, time: Duration, now: Instant) -> impl Iterator<Item = &GuardedPod> {
        let is_silent = move |entry: &&Entry| {
            entry.pod.is_reported && now.since(entry.heard.unwrap_or(entry.first_seen)) >= time
        };
        self.existing().filter(is_silent).map(|entry| &entry.pod)
    }

    pub(crate) fn lost_nodes(&self) -> Vec<String> {
        self.lost_nodes.keys().cloned().collect()
    }

    /// A pod whose permit has not ended, and whose end no kubelet has reported.
    pub(crate) fn still_permitted(&self, now: Instant) -> Option<&GuardedPod> {
        self.entries
            .values()
            .find(|entry| entry.is_permitted(self.inherited_until, now))
            .map(|entry| &entry.pod)
    }

    /// How long a pod may still run that was force-deleted before this process joined, and so is unknown to it.
    pub(crate) fn inherited_for(&self, permit: Duration, joined: Instant, now: Instant) -> Duration {
        self.inherited_until.unwrap_or(joined + with_margin(permit)).since(now)
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.entries.retain(|_, entry| !entry.is_deleted || entry.is_permitted(self.inherited_until, now));
        self.lost_nodes.retain(|_, since| now.since(*since) < AVOID_NODE);
    }

    /// The pods to remove now. Since `watching`, every request and every report of a kubelet could have been seen.
    pub(crate) fn removals(
        &mut self,
        permit: Duration,
        watching: Instant,
        now: Instant,
    ) -> Vec<(GuardedPod, Removal)> {
        let is_early = planted::has(PlantedBug::ForcedTooEarly);
        let silence = if is_early { REPORT_DELAY } else { with_margin(permit).max(MIN_SILENCE) };
        let removal = |entry: &Entry| {
            let Some(node) = &entry.pod.node else {
                return entry
                    .pod
                    .avoids
                    .iter()
                    .any(|node| !self.lost_nodes.contains_key(node))
                    .then_some(Removal::Reschedule);
            };
            let is_dead =
                is_early || self.inherited_until.is_some_and(|until| now >= until.max(entry.dead_at));
            // Without a grace period, only a finalizer keeps it.
            if !is_dead || !entry.pod.is_covered || entry.pod.terminating == Some(0) {
                return None;
            }
            if entry.pod.is_revoked {
                return Some(Removal::Delete);
            }
            let deadline = if self.is_stopping { now } else { now - WATCH_DELAY };
            let is_overdue = entry.is_overdue(watching, deadline);
            (is_overdue || entry.is_abandoned(silence, self.lost_nodes.contains_key(node), watching, now))
                .then_some(Removal::Revoke)
        };
        let due: Vec<_> =
            self.existing().filter_map(|entry| Some((entry.pod.clone(), removal(entry)?))).collect();
        for (pod, _) in due.iter().filter(|(pod, removal)| *removal == Removal::Delete && pod.is_running) {
            // A pod that fails to terminate says nothing about its node.
            let is_stuck = self.entries.get(&pod.uid).is_some_and(|entry| entry.is_overdue(watching, now));
            let has_reported = |other: &Entry| {
                other.pod.node == pod.node
                    && other.pod.is_reported
                    && other.reported.is_some_and(|at| now.since(at) < MIN_SILENCE)
            };
            if !is_stuck && !self.entries.values().any(has_reported) {
                self.lost_nodes.extend(pod.node.clone().map(|node| (node, now)));
            }
        }
        due
    }
}

impl Entry {
    fn is_permitted(&self, inherited_until: Option<Instant>, now: Instant) -> bool {
        !self.pod.has_ended
            && self.pod.node.is_some()
            && now < self.dead_at.max(inherited_until.unwrap_or_default())
    }

    /// Whether it is being deleted, and its grace period is long over.
    fn is_overdue(&self, watching: Instant, now: Instant) -> bool {
        let pod = &self.pod;
        self.terminating_since.zip(pod.terminating).is_some_and(|(since, grace)| {
            let patience = if pod.is_reported {
                Duration::from_secs(grace).saturating_add(MIN_SILENCE)
            } else {
                REPORT_DELAY
            };
            now.since(since.max(watching)) >= patience
        })
    }

    /// Whether a working kubelet would have reported something by now. Silence alone is ordinary: a pod may be pulling an
    /// image, or waiting to be restarted.
    fn is_abandoned(&self, silence: Duration, is_node_lost: bool, watching: Instant, now: Instant) -> bool {
        let (pod, heard) = (&self.pod, self.heard.unwrap_or(self.first_seen));
        let quiet_for = now.since(heard.max(watching).max(self.reported.unwrap_or_default()));
        if pod.is_running {
            // A guard that started without reaching the daemon runs until it times out.
            let may_be_waiting = self.reported.is_some_and(|at| at > heard + REPORT_DELAY);
            let silence = if may_be_waiting { silence.max(START_TIMEOUT + MIN_SILENCE) } else { silence };
            // A Job may have completed while its kubelet was restarting, and must not run again for that.
            let may_have_completed = pod.may_complete && pod.terminating.is_none() && !pod.is_on_unready_node;
            return quiet_for >= silence && !may_have_completed;
        }
        quiet_for >= REPORT_DELAY && is_node_lost && (!pod.is_pinned || pod.terminating.is_some())
    }
}

#[cfg(test)]
#[path = "guard_ledger_tests.rs"]
mod tests;
