//! The simulated API server of a cluster, with the controllers and nodes behind it.
//!
//! Requests run in a runtime of the servers, not in that of whoever sends them: what was sent is carried out, whatever
//! becomes of the sender. `conformance` holds it to what a real API server does.

mod admission;
mod apply;
mod deletion;
mod fields;
mod front;
mod guard;
mod kinds;
mod node_lifecycle;
mod nodes;
mod rbac;
mod request;
mod reviews;
mod sandbox;
mod selector;
mod server;
mod store;
mod watch;
mod workloads;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;
use tokio::runtime::Handle;

pub(crate) use admission::Objector;
pub(crate) use deletion::delete;
pub(crate) use node_lifecycle::{UNREACHABLE_AFTER, name as node_name};
pub(crate) use nodes::{ENDS_IN_MS, MISSING_IMAGE, Nodes, Outage, is_payload_pod};
pub(crate) use rbac::DAEMON_NAMESPACE;
pub(crate) use server::{DEFINITIONS, LATE_BINDING_CLASS, Server, merge_patch};
pub(crate) use store::Key;

use crate::net::ProcessId;
use crate::virt;

/// The client that RBAC does not restrict. No daemon has this number.
pub(crate) const ADMINISTRATOR: ProcessId = 0;
/// How often controllers, schedulers and kubelets look.
const ROUND: Duration = Duration::from_millis(25);

/// What is wrong with an API server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// Connections are refused.
    Down,
    /// Requests are taken, and neither carried out nor answered.
    Mute,
    /// Reads are answered, writes refused: its store is full.
    Full,
    /// Writes are done, their answers are lost.
    AnswersLost,
    /// Each request takes up to so long before it is carried out.
    Slow(Duration),
    /// The same of writes only, as behind a slow admission webhook.
    SlowWrites(Duration),
    /// Requests, answers and watch events wait until it ends: those of one process, or all.
    Stalled(Option<ProcessId>),
    /// This percentage of requests is answered with 429.
    Throttled(u64),
}

impl Trouble {
    fn blocks_writes(&self) -> bool {
        matches!(self, Self::Down | Self::Mute | Self::Full | Self::Stalled(None))
    }

    fn stalls(&self, process: ProcessId) -> bool {
        matches!(self, Self::Stalled(whose) if whose.is_none_or(|whose| whose == process))
    }
}

/// A request that changed something, or was to: for whoever looks from outside of the world.
#[derive(Debug, Clone)]
pub(crate) struct Sent {
    pub(crate) at: Duration,
    pub(crate) by: ProcessId,
    pub(crate) method: String,
    /// What it was about.
    pub(crate) key: Key,
    pub(crate) body: Value,
}

struct State {
    server: Server,
    nodes: Nodes,
    troubles: Vec<Trouble>,
    /// Processes whose way to this server is cut.
    cut_off: BTreeSet<ProcessId>,
    sent: Vec<Sent>,
    requests: u64,
    /// A hash of all requests and when they came: equal runs have equal ones.
    trail: u64,
    /// The version at the controllers' last round.
    seen: u64,
    next_round: Duration,
}

/// A cluster. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Cluster {
    state: Arc<Mutex<State>>,
    /// Where requests run.
    runtime: Handle,
    changed: tokio::sync::watch::Sender<u64>,
    /// Watches of an earlier number are cut.
    cuts: tokio::sync::watch::Sender<u64>,
}

impl Cluster {
    pub(crate) fn new(name: &str, runtime: Handle) -> Self {
        let state = State {
            server: Server::new(name),
            nodes: Nodes::default(),
            troubles: Vec::new(),
            cut_off: BTreeSet::new(),
            sent: Vec::new(),
            requests: 0,
            trail: 0,
            seen: 0,
            next_round: Duration::ZERO,
        };
        let (changed, cuts) = (tokio::sync::watch::Sender::new(0), tokio::sync::watch::Sender::new(0));
        Self { state: Arc::new(Mutex::new(state)), runtime, changed, cuts }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks at the server and the nodes, or changes them past everybody.
    pub(crate) fn with<T>(&self, look: impl FnOnce(&mut Server, &mut Nodes) -> T) -> T {
        let mut state = self.state();
        let state = &mut *state;
        let result = look(&mut state.server, &mut state.nodes);
        self.tell(state.server.store.version());
        result
    }

    fn tell(&self, version: u64) {
        self.changed.send_if_modified(|known| std::mem::replace(known, version) != version);
    }

    /// The version of the store: it grows with every change.
    pub(crate) fn version(&self) -> u64 {
        self.state().server.store.version()
    }

    /// Something is wrong with the server from now on.
    pub(crate) fn begin(&self, trouble: Trouble) {
        self.state().troubles.push(trouble);
    }

    /// That is over.
    pub(crate) fn end(&self, trouble: &Trouble) {
        let mut state = self.state();
        if let Some(at) = state.troubles.iter().position(|known| known == trouble) {
            state.troubles.remove(at);
        }
        // Watches deliver what they held back.
        self.changed.send_modify(|_| {});
    }

    /// Whether everything that is asked is done and answered in time.
    pub(crate) fn is_well(&self) -> bool {
        self.stores() && self.state().server.objectors.is_empty()
    }

    /// Whether a daemon that reaches the server can write its Lease and status in time.
    pub(crate) fn stores(&self) -> bool {
        self.state().troubles.iter().all(|one| matches!(one, Trouble::Stalled(Some(_))))
    }

    /// Whether a payload can be stopped here: its Deployment can be deleted.
    pub(crate) fn takes_deletes(&self) -> bool {
        let state = self.state();
        let mut troubles = state.troubles.iter();
        !troubles.any(Trouble::blocks_writes)
            && !state.server.objectors.iter().any(|one| one.objects_to("DELETE", "deployments"))
    }

    /// Cuts the way of a process to the server, or opens it.
    pub(crate) fn cut_off(&self, process: ProcessId, is_cut: bool) {
        let mut state = self.state();
        match is_cut {
            true => state.cut_off.insert(process),
            false => state.cut_off.remove(&process),
        };
    }

    /// Whether a process reaches the server.
    pub(crate) fn reaches(&self, process: ProcessId) -> bool {
        let state = self.state();
        !state.cut_off.contains(&process) && !state.troubles.iter().any(|one| one.stalls(process))
    }

    /// Ends all watches. Whoever takes one up from before finds that what it missed is not known any more.
    pub(crate) fn cut_watches(&self) {
        self.state().server.store.compact();
        self.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Writes that were sent since the last time.
    pub(crate) fn take_sent(&self) -> Vec<Sent> {
        std::mem::take(&mut self.state().sent)
    }

    /// How many requests there were, and the hash of all.
    pub(crate) fn trail(&self) -> (u64, u64) {
        let state = self.state();
        (state.requests, state.trail)
    }

    /// Time passes for controllers and nodes.
    pub(crate) fn go_on(&self, now: Duration) {
        let mut state = self.state();
        let state = &mut *state;
        state.nodes.go_on(now);
        let writes = !state.troubles.iter().any(Trouble::blocks_writes);
        if now < state.next_round || !writes {
            return;
        }
        state.next_round = now + ROUND;
        let version = state.server.store.version();
        if version != state.seen {
            state.seen = version;
            workloads::reconcile(&mut state.server);
            deletion::collect(&mut state.server);
        }
        state.nodes.report(&mut state.server, now);
        self.tell(state.server.store.version());
    }

    /// A client of a process, for use in that.
    pub(crate) fn client(&self, process: ProcessId) -> kube::Client {
        front::client(self.clone(), process)
    }
}

/// The hash of a trail that goes on with more.
fn extend(trail: u64, more: &[u8]) -> u64 {
    more.iter().fold(trail, |trail, byte| (trail ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

/// Now, as a part of a trail.
fn moment() -> [u8; 16] {
    virt::now().as_nanos().to_le_bytes()
}
