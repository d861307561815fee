//! Which nodes a trial still has to pass on (E142). It does no IO.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use flagship_payload::TrialError;
use flagship_payload::internal::TrialNode;
use serde_json::Value;
use tokio::time::Instant;

/// How long a node without capacity is left alone.
const AFTER_FULL: Duration = Duration::from_secs(600);

/// What this process knows about the nodes, by UID.
#[derive(Default)]
pub(super) struct Coverage(BTreeMap<String, NodeResults>);

#[derive(Default)]
struct NodeResults {
    /// By what the trial needs of a node, so workloads share their passes.
    passed: BTreeMap<String, Instant>,
    /// By the trial's hash, because the cause may be the workload's labels.
    failed: BTreeMap<String, String>,
    full_at: Option<Instant>,
}

/// One trial's way through the nodes in one round. It ends at the first failure.
pub(super) struct Sweep<'a> {
    hash: &'a str,
    needs: &'a str,
    /// `None` leaves the choice to the scheduler.
    queue: VecDeque<(Priority, Option<&'a TrialNode>)>,
    /// A pod with the trial's own labels must pass on some node.
    is_due: bool,
    running: usize,
    pub has_passed: bool,
    /// A failure on a node that cannot be retried now.
    unmended: Option<String>,
    error: Option<TrialError>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    /// A real pod is blocked there.
    Suspect,
    Untried,
    Failed,
    /// Only for a trial that is due. The node that was tried longest ago comes first.
    Spare(Option<Instant>),
}

impl Coverage {
    /// Forgets deleted nodes, and the failures of trials that no longer exist.
    pub(super) fn retain(&mut self, nodes: &[TrialNode], is_current: impl Fn(&String) -> bool) {
        let mut before = std::mem::take(&mut self.0);
        self.0 = nodes.iter().filter_map(|node| before.remove_entry(&node.uid)).collect();
        self.0.values_mut().for_each(|results| results.failed.retain(|hash, _| is_current(hash)));
    }

    /// `spec` is that of the real pod. A cordoned or unready node is not waited for, but its earlier failure counts.
    pub(super) fn sweep<'a>(
        &self,
        (hash, needs): (&'a str, &'a str),
        spec: &Value,
        nodes: &'a [TrialNode],
        is_due: bool,
        is_suspect: impl Fn(&TrialNode) -> bool,
    ) -> Sweep<'a> {
        let (mut queue, mut unmended, unknown) = (Vec::new(), None, NodeResults::default());
        for node in nodes {
            let results = self.0.get(&node.uid).unwrap_or(&unknown);
            let is_full = results.full_at.is_some_and(|at| at.elapsed() < AFTER_FULL);
            let priority = match results.failed.get(hash).filter(|_| node.may_accept(spec)) {
                _ if node.is_ready && is_suspect(node) => Priority::Suspect,
                Some(_) if node.is_ready => Priority::Failed,
                Some(why) => {
                    unmended = Some(why.clone());
                    continue;
                }
                None if !node.accepts(spec) => continue,
                None if is_full => Priority::Spare(results.full_at),
                None => results.passed.get(needs).map_or(Priority::Untried, |at| Priority::Spare(Some(*at))),
            };
            queue.push((priority, Some(node)));
        }
        queue.sort_by_key(|(priority, _)| *priority);
        if queue.is_empty() {
            queue.push((Priority::Spare(None), None));
        }
        Sweep {
            hash,
            needs,
            queue: queue.into(),
            is_due,
            running: 0,
            has_passed: false,
            unmended,
            error: None,
        }
    }

    /// The place in the queue of the next node that needs a pod.
    fn position(&self, sweep: &Sweep<'_>) -> Option<usize> {
        let needs_own = sweep.is_due && !sweep.has_passed && sweep.running == 0;
        let has_passed =
            |node: &TrialNode| self.0.get(&node.uid).is_some_and(|it| it.passed.contains_key(sweep.needs));
        let at = sweep.queue.iter().position(|(priority, node)| match priority {
            Priority::Suspect | Priority::Failed => true,
            Priority::Untried => needs_own || !node.is_some_and(has_passed),
            Priority::Spare(_) => needs_own,
        });
        at.filter(|_| sweep.error.is_none())
    }

    /// The node for the next pod. The outer `None`: none is needed, unless a running one finds its node full.
    pub(super) fn next<'a>(&self, sweep: &mut Sweep<'a>) -> Option<Option<&'a TrialNode>> {
        let (_, node) = sweep.queue.remove(self.position(sweep)?)?;
        sweep.running += 1;
        Some(node)
    }

    /// Forgets the passes that no trial can use any more.
    pub(super) fn retain_passes(&mut self, is_needed: impl Fn(&String) -> bool) {
        self.0.values_mut().for_each(|results| results.passed.retain(|needs, _| is_needed(needs)));
    }

    pub(super) fn record(
        &mut self,
        sweep: &mut Sweep<'_>,
        node: Option<&TrialNode>,
        result: Result<(), TrialError>,
    ) {
        sweep.running = sweep.running.saturating_sub(1);
        let mut unplaced = NodeResults::default();
        let results = node.map_or(&mut unplaced, |node| self.0.entry(node.uid.clone()).or_default());
        let placed =
            |why: String| node.map_or_else(|| why.clone(), |node| format!("on node {}: {why}", node.name));
        match result {
            Ok(()) => {
                results.passed.insert(sweep.needs.into(), Instant::now());
                results.failed.remove(sweep.hash);
                (results.full_at, sweep.has_passed) = (None, true);
            }
            Err(TrialError::NodeFull) => {
                results.full_at = Some(Instant::now());
                sweep.unmended = sweep.unmended.take().or(results.failed.get(sweep.hash).cloned());
            }
            Err(TrialError::Failed(why)) => {
                let why = placed(why);
                results.passed.remove(sweep.needs);
                results.failed.insert(sweep.hash.into(), why.clone());
                sweep.error = Some(TrialError::Failed(why));
            }
            Err(TrialError::Inconclusive(why)) => {
                _ = sweep.error.get_or_insert(TrialError::Inconclusive(placed(why)));
            }
            Err(error) => _ = sweep.error.get_or_insert(error),
        }
    }

    /// Whether the sweep needs no more pods. None may be running.
    pub(super) fn is_over(&self, sweep: &Sweep<'_>) -> bool {
        self.position(sweep).is_none()
    }
}

impl<'a> Sweep<'a> {
    /// Takes back a pod that has not run.
    pub(super) fn retry(&mut self, node: Option<&'a TrialNode>) {
        self.running = self.running.saturating_sub(1);
        self.queue.push_front((Priority::Suspect, node));
    }

    pub(super) fn result(self) -> Result<(), TrialError> {
        match (self.error, self.unmended) {
            (Some(error), _) => Err(error),
            (None, Some(why)) => Err(TrialError::Inconclusive(why)),
            (None, None) if self.is_due && !self.has_passed => Err(TrialError::NodeFull),
            (None, None) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// A name says what is wrong with the node.
    fn nodes(names: &[&str], ready: &str) -> Vec<TrialNode> {
        let node = |name: &&str| {
            let taints =
                Vec::from_iter((*name == "tainted").then(|| json!({"key": "gpu", "effect": "NoSchedule"})));
            TrialNode::of(&json!({
                "metadata": {"name": name, "uid": name},
                "spec": {"unschedulable": *name == "cordoned", "taints": taints},
                "status": {"conditions": [{"type": "Ready", "status": if *name == "bad" { ready } else { "True" }}]},
            }))
        };
        names.iter().map(node).collect()
    }

    /// Returns the nodes that were tried, and whether the trial passed.
    fn round(coverage: &mut Coverage, hash: &str, nodes: &[TrialNode], is_due: bool) -> (String, bool) {
        coverage.retain(nodes, |_| true);
        let mut sweep = coverage.sweep((hash, "image"), &json!({}), nodes, is_due, |_| false);
        let mut tried = Vec::new();
        while let Some(node) = coverage.next(&mut sweep) {
            let name = node.map_or("any", |node| node.name.as_str());
            let result = match name {
                "bad" => Err(TrialError::Failed("no image".into())),
                "full" => Err(TrialError::NodeFull),
                _ => Ok(()),
            };
            coverage.record(&mut sweep, node, result);
            tried.push(name);
        }
        (tried.join(" "), sweep.result().is_ok())
    }

    #[test]
    fn every_eligible_node_is_tried_once_for_all_workloads() {
        let (mut coverage, mut all) =
            (Coverage::default(), nodes(&["a", "cordoned", "full", "tainted", "b"], "True"));
        assert_eq!(round(&mut coverage, "web", &all, true), ("a full b".into(), true));
        assert_eq!(round(&mut coverage, "web", &all, false), (String::new(), true));
        assert_eq!(round(&mut coverage, "api", &all, true), ("a".into(), true));
        all.extend(nodes(&["new"], "True"));
        assert_eq!(round(&mut coverage, "web", &all, false), ("new".into(), true));
        assert_eq!(round(&mut coverage, "web", &nodes(&["full"], "True"), true), ("full".into(), false));
        assert_eq!(round(&mut coverage, "web", &[], true), ("any".into(), true));
    }

    #[test]
    fn a_failure_counts_until_its_node_is_mended_or_deleted() {
        let mut coverage = Coverage::default();
        let mut with = |names: &[&str], ready| round(&mut coverage, "web", &nodes(names, ready), true);
        assert_eq!(with(&["a", "bad"], "False"), ("a".into(), true));
        assert_eq!(with(&["a", "bad"], "True"), ("bad".into(), false));
        assert_eq!(with(&["a", "bad"], "True"), ("bad".into(), false));
        assert_eq!(with(&["a", "bad"], "False"), ("a".into(), false));
        assert_eq!(with(&["a"], "True"), ("a".into(), true));
    }
}
