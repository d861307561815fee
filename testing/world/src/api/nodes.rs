//! The scheduler, the kubelets, and what truly runs on their nodes, whatever the API server knows of it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::GUARD_LABEL;
use serde_json::{Value, json};

use crate::api::apply::timestamp;
use crate::api::deletion;
use crate::api::node_lifecycle::{self, NODES, UNREACHABLE_AFTER, name};
use crate::api::rbac::DAEMON_NAMESPACE;
use crate::api::sandbox::Sandbox;
use crate::api::server::Server;
use crate::api::store::Key;
use crate::net::PodNetwork;

/// An image that cannot be pulled.
pub(crate) const MISSING_IMAGE: &str = "web:missing";
/// How often Node objects are updated.
const MONITOR_PERIOD: Duration = Duration::from_secs(1);
/// What a container takes until it is ready.
pub(super) const STARTS_IN: Duration = Duration::from_millis(900);
/// What a container takes to end if its pod does not say.
const ENDS_IN: Duration = Duration::from_millis(200);
/// Annotation of a pod: how long its containers take to end once they are asked, in milliseconds.
pub(crate) const ENDS_IN_MS: &str = "world.example.com/ends-in-ms";

/// What a node has lost. In each case its kubelet reports nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outage {
    Power,
    /// Its processes run, and reach nobody.
    Network,
    /// Its processes run, and reach the daemon.
    Kubelet,
}

/// What runs for a pod without a guard.
#[derive(Debug)]
struct Container {
    pod: Key,
    node: usize,
    ready_at: Duration,
    /// When its kubelet heard that it has to end.
    asked_at: Option<Duration>,
    /// `None`: it is not asked to end.
    ends_at: Option<Duration>,
}

/// All nodes of a cluster.
#[derive(Debug, Default)]
pub(crate) struct Nodes {
    /// By the uid of their pod.
    containers: BTreeMap<String, Container>,
    /// Guarded pods and trial pods, by uid.
    sandboxes: BTreeMap<String, Sandbox>,
    pub(crate) network: PodNetwork,
    /// The last pod whose application was stopped for lack of a permit.
    pub(crate) stopped_by_guard: Option<Key>,
    /// Nodes whose kubelets report nothing, and since when.
    lost: BTreeMap<usize, (Outage, Duration)>,
    /// Nodes that are cordoned, and whose pods are evicted.
    pub(crate) drained: BTreeSet<usize>,
    /// Nodes that cannot pull the daemon's image.
    pub(crate) without_guard_image: BTreeSet<usize>,
    /// Guarded pods reach nobody, for a reason that does not apply to trial pods.
    pub(crate) isolates_guarded_pods: bool,
    next_monitor: Duration,
}

impl Container {
    fn is_ready(&self, now: Duration) -> bool {
        self.ready_at <= now && self.ends_at.is_none()
    }
}

impl Nodes {
    /// How many applications run.
    pub(crate) fn running(&self) -> usize {
        self.containers.len() + self.guarded().count()
    }

    /// The pods of those that run under a guard.
    pub(crate) fn guarded(&self) -> impl Iterator<Item = &Key> {
        self.sandboxes.values().filter(|one| one.runs()).map(|one| &one.pod)
    }

    fn ready_pods(&self, now: Duration) -> impl Iterator<Item = &Key> {
        let guarded = self.sandboxes.values().filter(move |one| one.is_ready(now)).map(|one| &one.pod);
        self.containers.values().filter(move |one| one.is_ready(now)).map(|one| &one.pod).chain(guarded)
    }

    /// How many applications are ready, and not ending.
    pub(crate) fn ready(&self, now: Duration) -> usize {
        self.ready_pods(now).count()
    }

    /// Whether a pod of this workload is ready.
    pub(crate) fn serves(&self, workload: &str, now: Duration) -> bool {
        self.ready_pods(now).any(|pod| pod.name.starts_with(workload))
    }

    /// The nodes that take new pods.
    pub(crate) fn schedulable(&self) -> Vec<usize> {
        (0..NODES).filter(|node| !self.lost.contains_key(node) && !self.drained.contains(node)).collect()
    }

    /// The nodes on which something runs.
    pub(crate) fn busy(&self) -> BTreeSet<usize> {
        let guarded = self.sandboxes.values().filter(|one| one.runs()).map(|one| one.node);
        self.containers.values().map(|container| container.node).chain(guarded).collect()
    }

    /// A node stops responding.
    pub(crate) fn lose(&mut self, node: usize, outage: Outage, now: Duration) {
        self.lost.insert(node, (outage, now));
        if outage == Outage::Power {
            self.containers.retain(|_, container| container.node != node);
            self.sandboxes.retain(|_, sandbox| sandbox.node != node);
        }
    }

    /// A node is back.
    pub(crate) fn restore(&mut self, node: usize) {
        self.lost.remove(&node);
    }

    /// Time passes on the nodes, whether the API server is there or not.
    pub(crate) fn go_on(&mut self, now: Duration) {
        self.containers.retain(|_, container| container.ends_at.is_none_or(|end| end > now));
        for sandbox in self.sandboxes.values_mut() {
            let outage = self.lost.get(&sandbox.node).map(|(outage, _)| *outage);
            sandbox.is_isolated = self.isolates_guarded_pods && !sandbox.is_probe();
            sandbox.has_guard_image = !self.without_guard_image.contains(&sandbox.node);
            if sandbox.go_on(&mut self.network.lock(), outage, now) {
                self.stopped_by_guard = Some(sandbox.pod.clone());
            }
        }
    }

    /// Scheduler and kubelets talk to the API server.
    pub(crate) fn report(&mut self, server: &mut Server, now: Duration) {
        if now >= self.next_monitor {
            self.next_monitor = now + MONITOR_PERIOD;
            for node in 0..NODES {
                let silent_for = self.lost.get(&node).map_or(Duration::ZERO, |(_, since)| now - *since);
                node_lifecycle::reconcile(server, node, silent_for, self.drained.contains(&node));
            }
        }
        let pods = server.store.list("pods", "").map(|(key, pod)| (key.clone(), Arc::clone(pod)));
        let pods: Vec<_> = pods.filter(|(key, _)| key.namespace != DAEMON_NAMESPACE).collect();
        let there: BTreeSet<&str> =
            pods.iter().filter_map(|(_, pod)| pod["metadata"]["uid"].as_str()).collect();
        for container in self.containers.iter_mut().filter(|(uid, _)| !there.contains(uid.as_str())) {
            // Deleted by force.
            container.1.ends_at.get_or_insert(now + ENDS_IN);
        }
        self.sandboxes.retain(|uid, sandbox| {
            if there.contains(uid.as_str()) || self.lost.contains_key(&sandbox.node) {
                return true;
            }
            sandbox.terminate(now);
            sandbox.runs()
        });
        for (key, pod) in &pods {
            match pod["spec"]["nodeName"].as_str() {
                None => self.schedule(server, key, pod, now),
                Some(node) if self.lost.keys().any(|lost| name(*lost) == node) => {}
                Some(node) => self.serve(server, key, pod, node, now),
            }
        }
    }

    fn schedule(&self, server: &mut Server, key: &Key, pod: &Value, now: Duration) {
        if pod["metadata"]["deletionTimestamp"].is_string() || pod["spec"]["schedulingGates"][0].is_object() {
            return;
        }
        // Spreads the pods of each workload.
        let load = |node: &usize| {
            let siblings = server
                .store
                .list("pods", "")
                .filter(|(_, one)| one["metadata"]["labels"] == pod["metadata"]["labels"]);
            siblings.filter(|(_, one)| one["spec"]["nodeName"] == name(*node)).count()
        };
        // Until a lost node is tainted, only the daemon keeps guarded pods away from it.
        let noticed_after = if pod["metadata"]["labels"][GUARD_LABEL].is_string() {
            UNREACHABLE_AFTER
        } else {
            Duration::ZERO
        };
        let seems_well =
            |node: &usize| self.lost.get(node).is_none_or(|(_, since)| now < *since + noticed_after);
        let free = (0..NODES)
            .filter(|node| seems_well(node) && !self.drained.contains(node) && !avoids(pod, *node))
            .min_by_key(load);
        if let Some(node) = free {
            server.change(key, "kube-scheduler", "", |pod| pod["spec"]["nodeName"] = json!(name(node)));
        }
    }

    fn serve(&mut self, server: &mut Server, key: &Key, pod: &Value, node: &str, now: Duration) {
        let uid = pod["metadata"]["uid"].as_str().unwrap_or_default();
        if let Some(sandbox) = self.sandboxes.get_mut(uid) {
            return sandbox.sync(server, pod, now);
        }
        let going = pod["metadata"]["deletionTimestamp"].is_string();
        let Some(container) = self.containers.get_mut(uid) else {
            let node = (0..NODES).find(|one| name(*one) == node).unwrap_or_default();
            // It has ended, or a node that was lost is back and begins anew.
            if let Some(sandbox) = Sandbox::new(key, pod, node, now) {
                self.sandboxes.insert(uid.to_owned(), sandbox);
            } else if going {
                deletion::delete(server, key, Some(0), false);
            } else if pod["spec"]["containers"][0]["image"] == MISSING_IMAGE {
                if pod["status"]["containerStatuses"].is_null() {
                    server.change(key, "kubelet", "status", |pod| set_status(pod, Some("ImagePullBackOff")));
                }
            } else {
                let (pod, ready_at) = (key.clone(), now + STARTS_IN);
                let container = Container { pod, node, ready_at, asked_at: None, ends_at: None };
                self.containers.insert(uid.to_owned(), container);
                server.change(key, "kubelet", "status", |pod| set_status(pod, Some("ContainerCreating")));
            }
            return;
        };
        debug_assert_eq!(container.pod, *key, "a uid is of one pod");
        if going {
            let grace = pod["metadata"]["deletionGracePeriodSeconds"].as_u64().unwrap_or(0);
            let asked_at = *container.asked_at.get_or_insert(now);
            let end = asked_at + ends_in(pod).min(Duration::from_secs(grace));
            container.ends_at = Some(container.ends_at.map_or(end, |known| known.min(end)));
        } else if container.ready_at <= now && pod["status"]["phase"] != "Running" {
            server.change(key, "kubelet", "status", |pod| set_status(pod, None));
        }
    }
}

/// Whether this is a pod, and neither a replica of the daemon nor a trial pod.
pub(crate) fn is_payload_pod(key: &Key) -> bool {
    key.resource == "pods"
        && key.namespace != DAEMON_NAMESPACE
        && !key.name.starts_with("flagship-guard-trial-")
}

/// How long a pod's application takes to exit after SIGTERM.
pub(super) fn ends_in(pod: &Value) -> Duration {
    let own = pod["metadata"]["annotations"][ENDS_IN_MS].as_str().and_then(|ms| ms.parse().ok());
    own.map_or(ENDS_IN, Duration::from_millis)
}

/// Whether every term of a pod's node affinity excludes a node by name.
fn avoids(pod: &Value, node: usize) -> bool {
    let required = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let exclusion = json!({"key": "metadata.name", "operator": "NotIn", "values": [name(node)]});
    let excludes = |term: &Value| term["matchFields"].as_array().is_some_and(|all| all.contains(&exclusion));
    required["nodeSelectorTerms"].as_array().is_some_and(|terms| terms.iter().all(excludes))
}

/// Reports a pod as ready, or why its container is waiting.
fn set_status(pod: &mut Value, waiting: Option<&str>) {
    let (phase, state) = match waiting {
        Some(reason) => ("Pending", json!({"waiting": {"reason": reason}})),
        None => ("Running", json!({"running": {"startedAt": timestamp()}})),
    };
    let (container, ready) = (&pod["spec"]["containers"][0], waiting.is_none());
    let container = json!({
        "name": container["name"], "image": container["image"], "imageID": "",
        "ready": ready, "restartCount": 0, "state": state,
    });
    pod["status"] =
        json!({"phase": phase, "conditions": pod_conditions(ready), "containerStatuses": [container]});
}

pub(super) fn pod_conditions(ready: bool) -> Vec<Value> {
    vec![
        json!({"type": "PodScheduled", "status": "True"}),
        json!({"type": "Ready", "status": if ready { "True" } else { "False" }, "lastTransitionTime": timestamp()}),
    ]
}
