//! UDP between the guards of one cluster and the daemon's replicas behind their Service.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_controller::GuardSocket;
use tokio::sync::mpsc;

use crate::virt;

/// The ClusterIP of the guard's Service.
pub(crate) const GUARD_SERVICE_IP: &str = "10.96.0.91";
/// The datagrams that the kernel queues for a frozen replica.
const RECEIVE_BUFFER: usize = 256;
const JITTER: Duration = Duration::from_millis(20);
const USUAL_LOSS_PERCENT: u64 = 1;
/// How long a guard keeps the socket of an unanswered request.
pub(crate) const REQUEST_LIFETIME: Duration = Duration::from_secs(5);

type Datagram = (Vec<u8>, SocketAddr);

/// The pod network of a cluster. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct PodNetwork(Arc<Mutex<Datagrams>>);

#[derive(Debug, Default)]
pub(crate) struct Datagrams {
    /// The places of the replicas behind the Service, whether they listen or not.
    pub(crate) endpoints: Vec<usize>,
    /// In each direction.
    pub(crate) loss_percent: u64,
    pub(crate) answer_delay: Duration,
    sockets: BTreeMap<usize, mpsc::Sender<Datagram>>,
    /// Each with its time of arrival.
    answers: Vec<(Duration, Datagram)>,
    last_address: u32,
}

impl PodNetwork {
    pub(crate) fn lock(&self) -> MutexGuard<'_, Datagrams> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The socket of the replica at a place.
    pub(super) fn bind(&self, place: usize) -> Box<dyn GuardSocket> {
        let (sender, requests) = mpsc::channel(RECEIVE_BUFFER);
        self.lock().sockets.insert(place, sender);
        Box::new(Socket { requests: requests.into(), network: self.clone() })
    }
}

impl Datagrams {
    pub(crate) fn new_address(&mut self) -> SocketAddr {
        self.last_address += 1;
        (Ipv4Addr::from(self.last_address), 1).into()
    }

    /// The replica to which the Service routes a new source port.
    pub(crate) fn route(&self) -> Option<usize> {
        let chosen = virt::random().checked_rem(self.endpoints.len() as u64)?;
        self.endpoints.get(usize::try_from(chosen).ok()?).copied()
    }

    pub(crate) fn send(&self, request: &[u8], from: SocketAddr, place: usize) {
        if let Some(socket) = self.sockets.get(&place).filter(|_| !self.drops()) {
            // A full or closed socket drops it.
            let _ = socket.try_send((request.to_vec(), from));
        }
    }

    /// The next answer that has arrived at an address.
    pub(crate) fn receive(&mut self, address: SocketAddr, now: Duration) -> Option<Vec<u8>> {
        let index = self.answers.iter().position(|(at, (_, to))| *at <= now && *to == address)?;
        let (_, (answer, _)) = self.answers.remove(index);
        Some(answer)
    }

    fn drops(&self) -> bool {
        virt::random() % 100 < self.loss_percent.max(USUAL_LOSS_PERCENT)
    }
}

struct Socket {
    requests: tokio::sync::Mutex<mpsc::Receiver<Datagram>>,
    network: PodNetwork,
}

#[async_trait::async_trait]
impl GuardSocket for Socket {
    async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let (request, from) = self.requests.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
        Ok((io::Read::read(&mut request.as_slice(), buffer)?, from))
    }

    fn reply(&self, datagram: &[u8], to: SocketAddr) {
        let (mut network, now) = (self.network.lock(), virt::now());
        network.answers.retain(|(at, _)| now < *at + REQUEST_LIFETIME);
        if !network.drops() {
            let at = now + network.answer_delay + virt::random_up_to(JITTER);
            network.answers.push((at, (datagram.to_vec(), to)));
        }
    }
}
