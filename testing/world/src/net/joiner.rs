//! The port of the controller that joins members to their fleets, over the simulated network.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use flagship_controller::{GuardSocket, JoinError, Joined, Joiner, MemberStart, Probe, Waiting};
use flagship_node::{Proof, Statement};
use tokio::sync::mpsc;

use super::{ClusterId, End, Listening, NetLinks, Network, PodNetwork, ProcessId, Pulse};
use crate::bugs;

/// Events that wait for a node: more than come in a minute.
const EVENTS: usize = 8192;

/// Joins the members of one process.
pub(crate) struct NetJoiner {
    pub(crate) cluster: ClusterId,
    pub(crate) process: ProcessId,
    pub(crate) network: Network,
    pub(crate) pod_network: PodNetwork,
    /// The place of its replica.
    pub(crate) place: usize,
}

impl NetJoiner {
    fn attach(&self, node: Option<Listening>) -> u64 {
        let mut wires = self.network.wires();
        wires.last += 1;
        let end = wires.last;
        let (cluster, process) = (self.cluster, self.process);
        wires.ends.insert(end, End { cluster, process, pulse: Pulse::Runs, node });
        end
    }
}

/// A place where a replica answers that it waits.
struct Place {
    end: u64,
    network: Network,
}

impl Drop for Place {
    fn drop(&mut self) {
        self.network.wires().leave(self.end);
    }
}

#[async_trait::async_trait]
impl Joiner for NetJoiner {
    async fn join(&self, start: MemberStart) -> Result<Joined, JoinError> {
        let hello = start.machine.hello();
        let (events, heard) = mpsc::channel(EVENTS);
        let end = self.attach(Some(Listening { hello, events, handle: None }));
        let links = Arc::new(NetLinks { end, network: self.network.clone() });
        // Nobody passes on what others say: every member is linked to every other one.
        let signer = Arc::new(|_: &Statement| None::<Proof>);
        let (node, told, task) = bugs::spawn_node(start.machine, links, signer, heard, start.store);
        if let Some(listening) = self.network.wires().ends.get_mut(&end).and_then(|end| end.node.as_mut()) {
            listening.handle = Some(node.clone());
        }
        let place = Place { end, network: self.network.clone() };
        let ended = tokio::spawn(async move {
            // A node that panicked has ended, too; the panic was told.
            let _ = task.await;
            drop(place);
        });
        Ok(Joined { node, events: told, ended })
    }

    async fn wait_at(&self, _: Probe) -> Result<Waiting, JoinError> {
        Ok(Waiting::new(Place { end: self.attach(None), network: self.network.clone() }))
    }

    async fn probe(&self, _: Probe) -> Result<(), JoinError> {
        Ok(())
    }

    async fn bind_guard(&self, _: SocketAddr) -> io::Result<Box<dyn GuardSocket>> {
        Ok(self.pod_network.bind(self.place))
    }
}
