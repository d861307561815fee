//! How the rest of the daemon talks to a running node.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use flagship_election::{Directive, Input, NoForce, NoPause, NoSwitchover, PodLease, Spec};
use flagship_types::{
    ConfigVersion, DatabaseReport, DatabaseView, Denied, InSyncSet, Instant, MemberName, Pause, PeerAddress,
    Purpose, Term, WritePermit,
};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

use crate::clock::wall_ms;
use crate::ports::{FailedDial, Leadership, LinkRefusal, LinkWarning};
use crate::snapshot::Snapshot;

/// The loop publishes the pod lease four times a second. An older one is from before a freeze, in which the boot clock may
/// have stopped (E8).
const POD_LEASE_MAX_AGE_MS: u64 = 1000;

/// What the object says, as far as the node reads it.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeSpec {
    /// Rank, ready, candidate, proposal.
    pub election: Spec,
    /// Where this member can be dialled.
    pub address: Option<PeerAddress>,
    /// `spec.fleet`.
    pub seeds: Vec<PeerAddress>,
}

/// What a node can be told while it runs.
#[derive(Debug)]
pub enum Command {
    /// The object changed.
    Spec(NodeSpec),
    /// What the election takes in of this member: its fitness, how its payload does, an operator's word.
    Election(Input),
    /// An operator's order, answered at once.
    Order {
        /// What.
        order: Order,
        /// Whether it is carried out, or why not.
        reply: oneshot::Sender<Result<Accepted, OrderRefused>>,
    },
    /// The replica lease is held until then, of [`crate::boot_now`].
    HeldUntil(Instant),
    /// Whether a second replica waits on another node.
    StandbyReplica(bool),
    /// Whether the payload serves but is not ready.
    PayloadUnready(bool),
    /// How much longer than the restart grace the next process of this daemon needs.
    TakeoverSeconds(u8),
    /// Whether every pod of the payload is guarded.
    Guarded(bool),
    /// About this member's copy of the database.
    Database(DatabaseCommand),
    /// Announce an absence to everyone; the payload runs on.
    Away(Duration),
    /// Leave the fleet for good.
    Leave,
    /// Asks for a permit; answered by the loop itself, which is what makes the answer fresh.
    Permit {
        /// For what.
        purpose: Purpose,
        /// The answer.
        reply: oneshot::Sender<Result<WritePermit, Denied>>,
    },
    /// Flush what is queued, close the links with a code and end.
    Shutdown,
}

/// What the task that manages a database tells the node.
#[derive(Debug)]
#[non_exhaustive]
pub enum DatabaseCommand {
    /// What to advertise.
    Report(Option<DatabaseReport>),
    /// Replace the in-sync set of the configuration with this version.
    Propose(ConfigVersion, Option<Box<InSyncSet>>),
    /// Asks for a fresh view.
    View(oneshot::Sender<DatabaseView>),
    /// See [`NodeHandle::retire_for`].
    RetireFor(MemberName, oneshot::Sender<bool>),
}

/// What an operator asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Order {
    /// Nothing moves the lead by itself any more; `None`: it does again.
    Pause(Option<Pause>),
    /// Move the lead.
    Switchover {
        /// To whom; `None`: the best healthy candidate.
        to: Option<MemberName>,
        /// Only find out who would get it.
        try_only: bool,
    },
    /// Take the lead without the grants of those that cannot be asked.
    ForceLead {
        /// The highest term that the operator knows.
        above: Term,
        /// Whom he stopped.
        stopped: Vec<MemberName>,
    },
}

/// An order that is carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Accepted {
    /// The fleet configuration changes, or will once this member leads.
    Config,
    /// The lead goes, or would go, to this member.
    Target(MemberName),
    /// This member leads under that term as soon as it is stored.
    Term(Term),
}

/// Why an order is not carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OrderRefused {
    /// Of a pause, or its end.
    Pause(NoPause),
    /// Of a switchover.
    Switchover(NoSwitchover),
    /// Of a lead by force.
    ForceLead(NoForce),
    /// The node ended before it answered.
    NodeEnded,
}

/// What happened, for history, Events, metrics and logs.
#[derive(Debug, Clone)]
pub enum NodeEvent {
    /// From the membership core: only state changes, no beats.
    Member {
        /// Who.
        member: MemberName,
        /// Before.
        from: Option<flagship_membership::State>,
        /// After.
        to: flagship_membership::State,
        /// What it rests on.
        evidence: Option<flagship_membership::Evidence>,
    },
    /// From the election core.
    Election(flagship_election::Event),
    /// A link came up; the core may still close it as a duplicate.
    LinkUp(MemberName),
    /// A link or handshake was refused.
    LinkRefused(LinkRefusal),
    /// An attempt to dial failed; told each time. In a large fleet only if something answered.
    DialFailed(FailedDial),
    /// Certificates need a person soon, though links work.
    LinkWarning(LinkWarning),
    /// Another process with this member's name is alive.
    NameInUse,
    /// This process was not running for so long.
    Froze(Duration),
    /// The durable record could not be written; tried again.
    StoreFailed(String),
}

/// A running node. Cheap to clone; the node ends when told to, not when handles are dropped.
#[derive(Clone)]
pub struct NodeHandle {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) snapshot: Arc<ArcSwap<Snapshot>>,
    pub(crate) changed: watch::Receiver<u64>,
    pub(crate) directive: watch::Receiver<Directive>,
    pub(crate) events: broadcast::Sender<NodeEvent>,
    /// With the wall clock time of its publication.
    pub(crate) pod_lease: watch::Receiver<Option<(PodLease, u64)>>,
}

impl NodeHandle {
    /// Gives an operator's order and waits for the answer.
    pub async fn order(&self, order: Order) -> Result<Accepted, OrderRefused> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Order { order, reply }).await;
        answer.await.unwrap_or(Err(OrderRefused::NodeEnded))
    }

    /// The election's side of the database now. `None`: the node has ended.
    pub async fn database_view(&self) -> Option<DatabaseView> {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Database(DatabaseCommand::View(reply))).await;
        answer.await.ok()
    }

    /// Retires for a removal, unless this member leads and `successor` cannot take over. Returns whether it did. Unlike
    /// a check of the snapshot, this cannot miss that the successor has just retired too.
    pub async fn retire_for(&self, successor: MemberName) -> bool {
        let (reply, answer) = oneshot::channel();
        self.tell(Command::Database(DatabaseCommand::RetireFor(successor, reply))).await;
        answer.await.unwrap_or(false)
    }

    /// Tells the node. Lost only if the node has ended.
    pub async fn tell(&self, command: Command) {
        // A node that has ended has nothing to be told; its end is seen on its task.
        let _ = self.commands.send(command).await;
    }

    /// The newest picture.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// How long guarded pods may run; `None`: they get no permit now. Cheap enough to read for every request.
    pub fn pod_lease(&self) -> Option<PodLease> {
        self.pod_lease.has_changed().ok()?;
        let (lease, published) = (*self.pod_lease.borrow())?;
        (wall_ms().abs_diff(published) <= POD_LEASE_MAX_AGE_MS).then_some(lease)
    }

    /// Wakes at every change of the picture worth showing (not for ages and round trip times).
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.changed.clone()
    }

    /// What the payload worker has to do, always the newest.
    pub fn directive(&self) -> watch::Receiver<Directive> {
        self.directive.clone()
    }

    /// What happens from now on. A reader that lags loses the oldest and is told how many.
    pub fn events(&self) -> broadcast::Receiver<NodeEvent> {
        self.events.subscribe()
    }
}

#[async_trait::async_trait]
impl Leadership for NodeHandle {
    async fn permit(&self, purpose: Purpose) -> Result<WritePermit, Denied> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(Command::Permit { purpose, reply }).await.map_err(|_| Denied::NodeGone)?;
        answer.await.map_err(|_| Denied::NodeGone)?
    }
}
