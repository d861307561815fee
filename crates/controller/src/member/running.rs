//! A member that takes part in its fleet: its node, and the tasks that work for it.

use flagship_k8s_api::internal::Settings;
use flagship_node::{Command, NodeEvent, NodeHandle};
use flagship_payload::Tracker;
use tokio::sync::{broadcast, mpsc, watch};
use tokio::task::JoinHandle;

use crate::api::happenings::Happening;
use crate::daemon::tasks::AbortOnDrop;
use crate::fencing::fence::Fence;
use crate::member::drain::Draining;
use crate::payload::gates::Gates;
use crate::payload::preflight::Preflight;
use crate::payload::progress::{Progress, Target};
use crate::traffic::follower::Traffic;

/// A member whose node runs.
pub(crate) struct Member {
    pub node: NodeHandle,
    pub events: broadcast::Receiver<NodeEvent>,
    pub ended: JoinHandle<()>,
    pub settings: Settings,
    /// The generation whose settings are in use.
    pub generation: Option<i64>,
    pub target: watch::Sender<Target>,
    pub progress: watch::Receiver<Progress>,
    /// What the payload worker deletes, and waits for.
    pub tracker: Tracker,
    pub happenings: mpsc::Receiver<Happening>,
    pub payload: AbortOnDrop,
    pub preflight: Preflight,
    pub drain: Draining,
    pub gates: watch::Receiver<Gates>,
    /// Whether the API server is to check writes, and what came of that.
    pub fenced: watch::Sender<bool>,
    pub fence: watch::Receiver<Fence>,
    pub traffic: watch::Receiver<Traffic>,
    /// Look at the gates, keep Services and the API server's check as they are wanted, tell the node until when it may
    /// vote, and ask another cluster that the payload goes to whether it is there.
    pub _tasks: Vec<AbortOnDrop>,
}

impl Drop for Member {
    /// However a session ends, its node ends with it: with nobody to carry out its directives it must not lead.
    fn drop(&mut self) {
        if !self.ended.is_finished() {
            let node = self.node.clone();
            tokio::spawn(async move { node.tell(Command::Shutdown).await });
        }
    }
}
