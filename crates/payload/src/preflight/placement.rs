//! Places a payload's pods on a model of the nodes. It is optimistic where the scheduler knows more: it ignores pod
//! affinity, topology spread, host ports and volume topology.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use super::demand::{Demand, EPSILON, Resources, Scale};
use super::node_filter::{is_selected, rejection};
use crate::preflight::obstacle::{Check, Obstacle, Severity};

/// Different causes in one message.
const MAX_CAUSES: usize = 3;

pub(super) struct Node {
    pub(super) object: Arc<Value>,
    free: Resources,
}

impl Node {
    pub(super) fn new(object: impl Into<Arc<Value>>) -> Self {
        let object = object.into();
        let mut free = Resources::parse(&object["status"]["allocatable"]);
        // Virtual nodes may not report these. An unreported extended resource, such as a GPU, is absent.
        for name in ["cpu", "memory", "ephemeral-storage", "pods"] {
            free.0.entry(name.into()).or_insert(f64::INFINITY);
        }
        Self { object, free }
    }

    pub(super) fn occupy(&mut self, requests: &Resources) {
        take(&mut self.free, requests);
    }
}

fn take(free: &mut Resources, requests: &Resources) {
    free.add(requests, -1.0);
    free.add_one("pods", -1.0);
}

/// How many more such pods fit; not rounded.
fn slots(free: &Resources, requests: &Resources) -> f64 {
    requests.0.iter().map(|(name, amount)| free.get(name) / amount).fold(free.get("pods"), f64::min) + EPSILON
}

/// The indices of the nodes that accept these pods.
pub(super) fn eligible(nodes: &[Node], demand: &Demand) -> Vec<usize> {
    (0..nodes.len()).filter(|at| rejection(&nodes[*at].object, demand).is_none()).collect()
}

/// The workloads that no node accepts, and one that lacks capacity.
pub(super) fn obstacles(nodes: &[Node], demands: &[Demand]) -> Vec<Obstacle> {
    let is_homeless = |demand: &&Demand| eligible(nodes, demand).is_empty();
    let homeless: Vec<_> = demands.iter().filter(is_homeless).collect();
    let others_run = homeless.len() < demands.len();
    let unplaced = homeless.into_iter().map(|demand| {
        // Charts ship DaemonSets for kinds of nodes that a cluster may not have.
        let is_optional = others_run
            && demand.is_daemon_set()
            && !nodes.iter().any(|node| is_selected(&node.object, &demand.spec));
        let cause = format!(
            "the pods of {} cannot be scheduled on any node ({})",
            demand.of,
            rejections(nodes, demand)
        );
        let obstacle = Obstacle::new(
            Check::Nodes,
            cause,
            "add, uncordon or untaint a node, or change the pods' selector or tolerations",
        );
        (demand, obstacle.at_most(if is_optional { Severity::Warning } else { demand.severity }))
    });
    let crowded = lacks_capacity(nodes, demands).map(|(demand, severity)| {
        let which = if severity == Severity::Fatal { "the required pods" } else { "all pods" };
        let cause = format!(
            "the nodes lack capacity for {which} of {} (each requests {})",
            demand.of,
            demand.describe_requests()
        );
        (
            demand,
            Obstacle::new(Check::Nodes, cause, "add nodes or lower the resource requests").at_most(severity),
        )
    });
    let weigh = |(demand, obstacle): (&Demand, Obstacle)| {
        if demand.is_predictable() { obstacle } else { obstacle.at_most(Severity::Warning) }
    };
    unplaced.chain(crowded).map(weigh).collect()
}

fn rejections(nodes: &[Node], demand: &Demand) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for cause in nodes.iter().filter_map(|node| rejection(&node.object, demand)) {
        *counts.entry(cause).or_default() += 1;
    }
    let causes: Vec<_> =
        counts.iter().take(MAX_CAUSES).map(|(cause, count)| format!("{count} {cause}")).collect();
    if causes.is_empty() { "the cluster has no nodes".into() } else { causes.join(", ") }
}

/// The workload with the most severe lack of capacity.
pub(super) fn lacks_capacity<'a>(
    nodes: &[Node],
    demands: impl IntoIterator<Item = &'a Demand>,
) -> Option<(&'a Demand, Severity)> {
    let placeable =
        demands.into_iter().map(|demand| (demand, eligible(nodes, demand))).filter(|(_, on)| !on.is_empty());
    let (mut essential, others): (Vec<_>, Vec<_>) = placeable.partition(|(demand, _)| demand.is_essential());
    // DaemonSets have no choice of node, so they go first; then the pods that fit least often.
    essential.sort_by_cached_key(|(demand, on)| {
        let choices: f64 = on.iter().map(|at| slots(&nodes[*at].free, &demand.requests).max(0.0)).sum();
        // The bits of non-negative floats sort like their values.
        (!demand.is_daemon_set(), choices.to_bits())
    });
    // Either heuristic alone misses placements that the other finds.
    let unplaced = |scale| {
        place(nodes, &essential, scale, Strategy::Pack)
            .and_then(|_| place(nodes, &essential, scale, Strategy::Spread))
    };
    if let Some(partial) = unplaced(Scale::Desired) {
        return Some(
            unplaced(Scale::Required)
                .map_or((partial, Severity::Degraded), |demand| (demand, Severity::Fatal)),
        );
    }
    let too_large = others.chunks(1).filter_map(|alone| place(nodes, alone, Scale::Required, Strategy::Pack));
    too_large.map(|demand| (demand, demand.severity)).max_by_key(|(_, severity)| *severity)
}

#[derive(Clone, Copy)]
enum Strategy {
    Pack,
    Spread,
}

/// Places the pods of each workload on its eligible nodes. Returns the first workload that does not fit.
fn place<'a>(
    nodes: &[Node],
    demands: &[(&'a Demand, Vec<usize>)],
    scale: Scale,
    strategy: Strategy,
) -> Option<&'a Demand> {
    let mut free: Vec<Resources> = nodes.iter().map(|node| node.free.clone()).collect();
    for (demand, on) in demands {
        let mut open: Vec<(usize, f64)> =
            on.iter().map(|at| (*at, slots(&free[*at], &demand.requests))).collect();
        let replicas = if demand.is_daemon_set() { on.len() as u64 } else { demand.replicas };
        for placed in 0..scale.pods(replicas, demand.threshold) {
            let fitting = open.iter_mut().filter(|(_, slots)| *slots >= 1.0);
            let chosen = match strategy {
                Strategy::Pack => fitting.min_by(|a, b| a.1.total_cmp(&b.1)),
                Strategy::Spread => fitting.max_by(|a, b| a.1.total_cmp(&b.1)),
            };
            let Some((at, slots)) = chosen else {
                // A full node here and there is normal for a DaemonSet.
                if demand.is_daemon_set() && placed >= Scale::Required.pods(replicas, demand.threshold) {
                    break;
                }
                return Some(demand);
            };
            take(&mut free[*at], &demand.requests);
            *slots = if demand.is_daemon_set() { 0.0 } else { *slots - 1.0 };
        }
    }
    None
}
