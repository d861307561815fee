//! What Kubernetes does to the daemon's pods: rolling updates, evictions, and replacing those of a dead node.

use std::time::Duration;

use super::{Numbers, Replica, Site};
use crate::api::UNREACHABLE_AFTER;
use crate::plan::Which;

/// `minReadySeconds` in deploy/manager.yaml.
const MIN_READY: Duration = Duration::from_secs(10);
/// The daemon's `tolerationSeconds` for an unreachable node, also from there.
const TOLERATION: Duration = Duration::from_secs(5);
/// From a pod's creation to the start of its process.
const STARTS_IN: Duration = Duration::from_secs(2);

/// A pending step of the daemon's Deployment.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// A new pod starts.
    Add,
    /// The pod at this place is deleted.
    Delete(usize),
}

impl Site {
    /// Starts a rolling update with `maxSurge: 1` and `maxUnavailable: 0`.
    pub(crate) fn roll_out(&mut self, now: Duration) {
        self.rollouts += 1;
        self.outdated = self.places(Which::All);
        if crate::virt::random().is_multiple_of(2) {
            self.outdated.reverse();
        }
        self.steps.push((now + STARTS_IN, Step::Add));
    }

    pub(crate) fn is_rolling_out(&self) -> bool {
        !self.outdated.is_empty()
    }

    /// Replaces the next old pod once the newest one has been ready for long enough.
    fn continue_rollout(&mut self, now: Duration) {
        let ready_since = self.replicas.last().and_then(|newest| newest.probe.ready_since.get());
        if self.steps.is_empty()
            && ready_since.is_some_and(|since| now >= *since + MIN_READY)
            && let Some(place) = self.outdated.pop()
        {
            self.steps.push((now, Step::Delete(place)));
            if self.is_rolling_out() {
                self.steps.push((now + STARTS_IN, Step::Add));
            }
        }
    }

    /// Evicts the daemon's pods from a node one at a time, as its PodDisruptionBudget demands.
    pub(crate) fn evict_from(&mut self, node: usize, now: Duration) {
        let mut at = now;
        for place in self.places_on(node) {
            self.steps.extend([(at, Step::Delete(place)), (at + STARTS_IN, Step::Add)]);
            at += STARTS_IN + MIN_READY;
        }
    }

    /// The daemon's pods on a node die without closing their connections.
    pub(crate) fn power_off(&mut self, node: usize, now: Duration) {
        let evicted = now + UNREACHABLE_AFTER + TOLERATION;
        for place in self.places_on(node) {
            self.network.died(self.replicas[place].id, true);
            self.replicas[place].process = None;
            self.replicas[place].is_deleted = true;
            self.steps.extend([(evicted, Step::Delete(place)), (evicted + STARTS_IN, Step::Add)]);
        }
    }

    /// Takes the steps that are due.
    pub(crate) fn manage_pods(&mut self, numbers: &mut Numbers, now: Duration) {
        self.continue_rollout(now);
        while let Some(due) = self.steps.iter().position(|(at, _)| *at <= now) {
            match self.steps.remove(due).1 {
                Step::Add => {
                    let nodes = self.cluster.with(|_, nodes| nodes.schedulable());
                    let node = nodes.into_iter().min_by_key(|node| self.places_on(*node).len());
                    self.replicas.push(Replica::on(node.unwrap_or(0)));
                    self.start(self.replicas.len() - 1, true, numbers, now);
                }
                Step::Delete(place) => {
                    self.replicas[place].is_deleted = true;
                    self.end(place, now);
                    self.network.remove_silent(self.replicas[place].id);
                }
            }
        }
    }

    fn places_on(&self, node: usize) -> Vec<usize> {
        let is_on = |replica: &Replica| replica.node == node && !replica.is_deleted;
        (0..self.replicas.len()).filter(|place| is_on(&self.replicas[*place])).collect()
    }
}
