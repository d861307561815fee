//! One cluster of the world: its API server, and the replicas of the daemon in it.

use std::sync::Arc;
use std::time::Duration;

use flagship_controller::{Controller, OnShutdown, Options};
use flagship_k8s_api::lease_name;
use serde_json::Value;

use crate::api::{Cluster, DAEMON_NAMESPACE, DEFINITIONS, Key, is_payload_pod, node_name};
use crate::manifests::{idle_member, member};
use crate::net::{ClusterId, NetJoiner, Network, ProcessId};
use crate::observer::ReadinessProbe;
use crate::plan::{Plan, Which};
use crate::process::Process;

mod daemon_pods;
mod guard;

/// Where the objects of the world are.
pub(crate) const NAMESPACE: &str = "default";
/// The kind of the members' objects, as keys name it.
const MEMBERS: &str = "multiclusters.kube-vip.io";
const LEASES: &str = "leases.coordination.k8s.io";
/// How long a daemon that was told to end may take, as its manifest says, before it is killed.
const END_GRACE: Duration = Duration::from_secs(40);

/// A place for a replica of the daemon: a pod of the daemon's Deployment.
pub(crate) struct Replica {
    process: Option<Process>,
    probe: Arc<ReadinessProbe>,
    pub(crate) id: ProcessId,
    /// The name of its pod.
    pub(crate) holder: String,
    /// On which node it is.
    pub(crate) node: usize,
    /// Its pod was deleted, and its replacement has another place.
    is_deleted: bool,
    pub(crate) is_stopped: bool,
    /// When it is killed, if it was told to end.
    ends_at: Option<Duration>,
}

impl Replica {
    fn on(node: usize) -> Self {
        Self {
            process: None,
            probe: Arc::default(),
            id: 0,
            holder: String::new(),
            node,
            is_deleted: false,
            is_stopped: false,
            ends_at: None,
        }
    }

    /// Whether its process exists, and is neither frozen nor terminating.
    pub(crate) fn runs(&self) -> bool {
        self.process.is_some() && !self.is_stopped && self.ends_at.is_none()
    }

    pub(crate) fn is_terminating(&self) -> bool {
        self.process.is_some() && self.ends_at.is_some()
    }
}

/// A cluster.
pub(crate) struct Site {
    pub(crate) number: ClusterId,
    pub(crate) name: &'static str,
    pub(crate) cluster: Cluster,
    pub(crate) replicas: Vec<Replica>,
    steps: Vec<(Duration, daemon_pods::Step)>,
    /// The places of the pods that a rolling update has yet to replace.
    outdated: Vec<usize>,
    /// How many rolling updates have begun. Each has a new image.
    rollouts: usize,
    is_guarded: bool,
    network: Network,
    /// How far the wall clock of new processes is ahead, in nanoseconds.
    pub(crate) wall_ahead: i64,
    /// New processes are of release ed2d73d.
    pub(crate) starts_older: bool,
}

/// The names of members, by number.
pub(crate) const NAMES: [&str; 5] = ["ant", "bee", "cat", "dog", "eel"];

/// Process numbers, never used again.
#[derive(Default)]
pub(crate) struct Numbers(ProcessId);

impl Numbers {
    fn next(&mut self) -> ProcessId {
        self.0 += 1;
        self.0
    }
}

impl Site {
    /// With its definition and its member, and no daemon yet.
    pub(crate) fn new(number: ClusterId, plan: &Plan, cluster: Cluster, network: Network) -> Self {
        let name = NAMES[number];
        cluster.with(|server, _| {
            let definition = serde_json::to_value(flagship_k8s_api::crd()).unwrap_or_default();
            server.place(&Key::new(DEFINITIONS, "", MEMBERS), definition);
            server.place(&Key::new(MEMBERS, NAMESPACE, name), member(number, plan));
            if plan.payload.guarded {
                guard::install(server, name);
            }
            for neighbour in 0..plan.neighbours {
                server.place(&Key::new(MEMBERS, NAMESPACE, &format!("neighbour-{neighbour}")), idle_member());
            }
        });
        let replicas = (0..plan.replicas).map(Replica::on).collect();
        Self {
            number,
            name,
            cluster,
            replicas,
            steps: Vec::new(),
            outdated: Vec::new(),
            rollouts: 0,
            is_guarded: plan.payload.guarded,
            network,
            wall_ahead: 0,
            starts_older: false,
        }
    }

    /// Where its member is.
    pub(crate) fn member(&self) -> Key {
        Key::new(MEMBERS, NAMESPACE, self.name)
    }

    /// Where its replica lease is.
    pub(crate) fn lease(&self) -> Key {
        Key::new(LEASES, DAEMON_NAMESPACE, &lease_name(NAMESPACE, self.name))
    }

    /// Whether a key is of what the daemon writes for itself.
    pub(crate) fn is_daemons_own(&self, key: &Key) -> bool {
        key.resource == MEMBERS
            || key.resource == LEASES
            || key.resource.starts_with("events")
            || key.namespace == DAEMON_NAMESPACE
            || (key.resource == "pods" && !is_payload_pod(key))
    }

    /// Starts the replica at a place, unless it runs. A new pod has a new name, a container that starts again keeps it.
    pub(crate) fn start(&mut self, place: usize, new_pod: bool, numbers: &mut Numbers, now: Duration) {
        let Some(replica) =
            self.replicas.get_mut(place).filter(|replica| replica.process.is_none() && !replica.is_deleted)
        else {
            return;
        };
        replica.id = numbers.next();
        if new_pod || replica.holder.is_empty() {
            replica.holder = format!("pod-{}-{}", self.name, replica.id);
        }
        (replica.is_stopped, replica.ends_at) = (false, None);
        let options = Options {
            namespace: None,
            lease_namespace: Some(DAEMON_NAMESPACE.to_owned()),
            allow_cross_namespace: false,
            holder: replica.holder.clone(),
            node: Some(node_name(replica.node)),
            on_shutdown: OnShutdown::Hold,
        };
        let pod_network = self.cluster.with(|_, nodes| nodes.network.clone());
        let joiner = NetJoiner {
            cluster: self.number,
            process: replica.id,
            network: self.network.clone(),
            pod_network,
            place,
        };
        let (cluster, process, is_older) = (self.cluster.clone(), replica.id, self.starts_older);
        replica.probe = Arc::default();
        let probe = Arc::clone(&replica.probe);
        replica.process = Some(Process::start(now, self.wall_ahead, |end| async move {
            let client = cluster.client(process);
            let controller = Controller::new(client, options, Arc::new(joiner), probe);
            if is_older { controller.without_process_lease() } else { controller }.run(end).await;
        }));
        if self.is_guarded && new_pod {
            self.withdraw_pod(place);
            self.publish_pod(place);
        }
    }

    /// SIGKILL.
    pub(crate) fn kill(&mut self, place: usize, now: Duration) {
        let Some(replica) = self.replicas.get_mut(place) else { return };
        if let Some(process) = replica.process.take() {
            crate::virt::stand_at(now);
            drop(process);
            self.network.died(replica.id, false);
            if replica.is_deleted {
                self.withdraw_pod(place);
            }
        }
    }

    /// SIGTERM.
    pub(crate) fn end(&mut self, place: usize, now: Duration) {
        let Some(replica) = self.replicas.get_mut(place) else { return };
        if let Some(process) = &replica.process {
            process.terminate();
            replica.ends_at = Some(now + END_GRACE);
        }
    }

    /// SIGSTOP, or SIGCONT.
    pub(crate) fn stop(&mut self, place: usize, is_stopped: bool) {
        let Some(replica) = self.replicas.get_mut(place) else { return };
        replica.is_stopped = is_stopped && replica.process.is_some();
        self.network.stop(replica.id, replica.is_stopped);
    }

    /// The places of these replicas.
    pub(crate) fn places(&self, which: Which) -> Vec<usize> {
        let acting = self.acting();
        let fits = |place: &usize| match which {
            Which::Acting => acting == Some(*place),
            Which::Waiting => acting != Some(*place),
            Which::All => true,
        };
        (0..self.replicas.len()).filter(|place| !self.replicas[*place].is_deleted).filter(fits).collect()
    }

    /// The node of the first of these replicas.
    pub(crate) fn node_of(&self, which: Which) -> usize {
        self.places(which).first().map_or(0, |place| self.replicas[*place].node)
    }

    /// The place of the replica that holds the replica lease.
    pub(crate) fn acting(&self) -> Option<usize> {
        let holder = self.cluster.with(|server, _| {
            let lease = server.store.get(&self.lease())?;
            Some(lease["spec"]["holderIdentity"].as_str()?.to_owned())
        })?;
        self.replicas.iter().position(|replica| replica.holder == holder)
    }

    /// Whether a replica is there that runs and reaches the API server.
    pub(crate) fn has_daemon(&self) -> bool {
        self.replicas.iter().any(|replica| self.works(replica))
    }

    /// Whether a replica runs and reaches the API server.
    pub(crate) fn works(&self, replica: &Replica) -> bool {
        replica.runs() && self.cluster.reaches(replica.id)
    }

    /// Each process gets its turn.
    pub(crate) fn run_until(&mut self, now: Duration) {
        for place in 0..self.replicas.len() {
            let replica = &mut self.replicas[place];
            let Some(process) = replica.process.as_mut().filter(|_| !replica.is_stopped) else { continue };
            process.run_until(now);
            if process.has_ended() || replica.ends_at.is_some_and(|end| end <= now) {
                self.kill(place, now);
            }
        }
    }

    /// The object of the member, as the API server has it.
    pub(crate) fn object(&self) -> Value {
        let object = self.cluster.with(|server, _| server.store.get(&self.member()).cloned());
        object.map(|object| Value::clone(&object)).unwrap_or_default()
    }
}
