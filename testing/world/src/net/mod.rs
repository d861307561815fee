//! The network between clusters: streams as TCP gives them, through packets that can be cut one way or both.
//!
//! What is sent arrives in order. While packets do not get through it is held, and arrives when they do again; a stream
//! whose data is not acknowledged for [`USER_TIMEOUT`] is lost at both ends.

mod datagrams;
mod joiner;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_node::{
    ConnectFailure, LinkEnd, LinkEvent, LinkId, Links, LocalHello, NodeHandle, PeerHello, PeerMessage,
};
use flagship_types::{CloseCode, PeerAddress, Verified};
use tokio::sync::mpsc;

pub(crate) use datagrams::{Datagrams, GUARD_SERVICE_IP, PodNetwork, REQUEST_LIFETIME};
pub(crate) use joiner::NetJoiner;

use crate::virt;

/// The shortest way of a message between two clusters, and how much longer it may take.
const LATENCY: Duration = Duration::from_millis(5);
const JITTER: Duration = Duration::from_millis(5);
/// What a TLS connection takes to come up: three times there and back.
const HANDSHAKE: Duration = Duration::from_millis(30);
/// How long a connection attempt waits for an answer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The transport sends another SYN this often while a dial is unanswered.
const HEDGE_DELAY: Duration = Duration::from_millis(250);
/// What unacknowledged data waits before its sender gives the stream up (TCP_USER_TIMEOUT).
const USER_TIMEOUT: Duration = Duration::from_secs(5);
/// What is sent again arrives so much later.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// The number of a cluster, from 0.
pub(crate) type ClusterId = usize;
/// The number of a process, never used again.
pub(crate) type ProcessId = u64;

/// Whether a process does its part of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Pulse {
    Runs,
    /// Its kernel takes what arrives, and nobody reads it.
    Stopped,
    /// Its machine is gone: nothing answers.
    Silent,
}

/// One end of streams: a node, or a replica that waits and only says so.
struct End {
    cluster: ClusterId,
    process: ProcessId,
    pulse: Pulse,
    /// `None`: it waits.
    node: Option<Listening>,
}

struct Listening {
    hello: LocalHello,
    events: mpsc::Sender<LinkEvent>,
    /// `None`: just being started.
    handle: Option<NodeHandle>,
}

/// A stream between two ends.
struct Stream {
    ends: [u64; 2],
    /// Since when data is not acknowledged.
    unacknowledged: Option<Duration>,
    /// What did not get through yet, with the place in `ends` where it goes.
    held: VecDeque<(usize, LinkEvent)>,
    /// Nothing overtakes what was sent before it, by where it goes.
    last_arrival: [Duration; 2],
}

/// What happens later.
enum Due {
    Dial { from: u64, address: PeerAddress, waited: Duration },
    Tell { to: u64, event: LinkEvent },
}

/// Ends, streams, and what is on its way.
#[derive(Default)]
struct Wires {
    due: BTreeMap<(Duration, u64), Due>,
    ends: BTreeMap<u64, End>,
    streams: BTreeMap<u64, Stream>,
    /// Between which clusters no packet gets through, from and to.
    cut: BTreeSet<(ClusterId, ClusterId)>,
    last: u64,
}

/// The one network of a world. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Network(Arc<Mutex<Wires>>);

/// Where a cluster's daemon is dialled.
pub(crate) fn address(cluster: ClusterId) -> String {
    format!("10.0.0.{}:9990", cluster + 1)
}

fn hello(of: &LocalHello) -> Verified<PeerHello> {
    Verified::first_hand(PeerHello {
        member: of.member.clone(),
        epoch: of.epoch,
        address: of.address.clone(),
        view_hash: of.view_hash,
        protocol: flagship_wire::PROTOCOL_MAX,
    })
}

impl Network {
    fn wires(&self) -> MutexGuard<'_, Wires> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Cuts the ways in this direction, or heals them.
    pub(crate) fn cut(&self, from: ClusterId, to: ClusterId, is_cut: bool) {
        let mut wires = self.wires();
        match is_cut {
            true => wires.cut.insert((from, to)),
            false => wires.cut.remove(&(from, to)),
        };
        wires.deliver_held();
    }

    /// Whether packets pass between two clusters in both directions.
    pub(crate) fn connects(&self, one: ClusterId, other: ClusterId) -> bool {
        let wires = self.wires();
        !wires.cut.contains(&(one, other)) && !wires.cut.contains(&(other, one))
    }

    /// The load balancer drops a process whose machine is gone.
    pub(crate) fn remove_silent(&self, process: ProcessId) {
        self.wires().ends.retain(|_, end| end.process != process || end.pulse != Pulse::Silent);
    }

    /// A process is stopped, or goes on.
    pub(crate) fn stop(&self, process: ProcessId, is_stopped: bool) {
        let pulse = if is_stopped { Pulse::Stopped } else { Pulse::Runs };
        self.wires().of_process(process).for_each(|end| end.pulse = pulse);
    }

    /// A process is gone. If its machine is, too, nobody hears of it.
    pub(crate) fn died(&self, process: ProcessId, with_its_machine: bool) {
        let mut wires = self.wires();
        if with_its_machine {
            return wires.of_process(process).for_each(|end| end.pulse = Pulse::Silent);
        }
        let ends = wires.ends.iter().filter(|(_, end)| end.process == process).map(|(id, _)| *id);
        ends.collect::<Vec<_>>().into_iter().for_each(|end| wires.leave(end));
    }

    /// The node that a process runs, if it does.
    pub(crate) fn node(&self, process: ProcessId) -> Option<NodeHandle> {
        let wires = self.wires();
        // One that was joined anew has a later number.
        let nodes = wires.ends.values().rev().filter(|end| end.process == process);
        nodes.filter_map(|end| end.node.as_ref()?.handle.clone()).next()
    }

    /// Brings what arrives until then.
    pub(crate) fn deliver(&self, until: Duration) {
        let mut wires = self.wires();
        while let Some(entry) = wires.due.first_entry().filter(|entry| entry.key().0 <= until) {
            match entry.remove() {
                Due::Dial { from, address, waited } => wires.dial(from, address, waited),
                Due::Tell { to, event } => wires.tell(to, event),
            }
        }
        wires.give_up(until);
    }
}

impl Wires {
    fn later(&mut self, after: Duration, due: Due) {
        self.at(virt::now() + after, due);
    }

    fn at(&mut self, at: Duration, due: Due) {
        self.last += 1;
        self.due.insert((at, self.last), due);
    }

    fn of_process(&mut self, process: ProcessId) -> impl Iterator<Item = &mut End> {
        self.ends.values_mut().filter(move |end| end.process == process)
    }

    /// Whether data gets from one end to the other, and whether its acknowledgement gets back.
    fn passes(&self, from: u64, to: u64) -> (bool, bool) {
        let (Some(from), Some(to)) = (self.ends.get(&from), self.ends.get(&to)) else { return (true, true) };
        let lives = from.pulse != Pulse::Silent && to.pulse != Pulse::Silent;
        let open = |from: ClusterId, to: ClusterId| lives && !self.cut.contains(&(from, to));
        (open(from.cluster, to.cluster), open(to.cluster, from.cluster))
    }

    fn tell(&mut self, to: u64, event: LinkEvent) {
        let Some(node) = self.ends.get(&to).and_then(|end| end.node.as_ref()) else { return };
        // Full only if nobody reads it for a minute: what is dropped then is missed as on a stream that is reset.
        let _ = node.events.try_send(event);
    }

    /// A load balancer in front of the replicas of a cluster gives the connection to one of them.
    fn dial(&mut self, from: u64, address: PeerAddress, waited: Duration) {
        let behind: Vec<u64> =
            self.ends.iter().filter(|(_, end)| is_at(end, &address)).map(|(id, _)| *id).collect();
        let chosen = virt::random().checked_rem(behind.len() as u64);
        let chosen = chosen.and_then(|place| behind.get(usize::try_from(place).ok()?)).copied();
        let (after, failure) = match chosen {
            None => (LATENCY, ConnectFailure::Refused),
            Some(to) if self.passes(from, to) != (true, true) && waited + HEDGE_DELAY < CONNECT_TIMEOUT => {
                return self.later(HEDGE_DELAY, Due::Dial { from, address, waited: waited + HEDGE_DELAY });
            }
            Some(to) if self.passes(from, to) != (true, true) || self.ends[&to].pulse != Pulse::Runs => {
                (CONNECT_TIMEOUT - waited, ConnectFailure::Unanswered)
            }
            Some(to) => match self.connect(from, to, &address) {
                true => return,
                false => (HANDSHAKE, ConnectFailure::Rejected(CloseCode::Standby)),
            },
        };
        let reason = format!("{failure:?}");
        self.later(
            after,
            Due::Tell {
                to: from,
                event: LinkEvent::ConnectFailed { address, failure, reason, refusal: None },
            },
        );
    }

    /// Makes a stream, if there is a node at both ends.
    fn connect(&mut self, from: u64, to: u64, address: &PeerAddress) -> bool {
        let hello_of = |end: u64| self.ends.get(&end)?.node.as_ref().map(|node| hello(&node.hello));
        let (Some(caller), Some(called)) = (hello_of(from), hello_of(to)) else { return false };
        self.last += 1;
        let link = self.last;
        let up = virt::now() + HANDSHAKE;
        let stream =
            Stream { ends: [from, to], unacknowledged: None, held: VecDeque::new(), last_arrival: [up; 2] };
        self.streams.insert(link, stream);
        let dialled = Some(address.clone());
        let event = LinkEvent::Up { link: LinkId(link), hello: called, dialled };
        self.at(up, Due::Tell { to: from, event });
        let event = LinkEvent::Up { link: LinkId(link), hello: caller, dialled: None };
        self.at(up, Due::Tell { to, event });
        true
    }

    /// Sends something from one end of a stream to the other.
    fn send(&mut self, from: u64, link: u64, event: LinkEvent) {
        let now = virt::now();
        let Some(ends) = self.streams.get(&link).map(|stream| stream.ends) else { return };
        let place = usize::from(ends[0] == from);
        let (arrives, is_acknowledged) = self.passes(from, ends[place]);
        let Some(stream) = self.streams.get_mut(&link) else { return };
        if !(arrives && is_acknowledged) {
            stream.unacknowledged.get_or_insert(now);
        }
        if !arrives || !stream.held.is_empty() {
            return stream.held.push_back((place, event));
        }
        let at = (now + LATENCY + virt::random_up_to(JITTER)).max(stream.last_arrival[place]);
        stream.last_arrival[place] = at;
        self.at(at, Due::Tell { to: ends[place], event });
    }

    /// Packets get through again somewhere: what was held is sent once more.
    fn deliver_held(&mut self) {
        let open: Vec<u64> = self
            .streams
            .iter()
            .filter(|(_, stream)| self.passes(stream.ends[0], stream.ends[1]) == (true, true))
            .map(|(link, _)| *link)
            .collect();
        for link in open {
            let Some(stream) = self.streams.get_mut(&link) else { continue };
            stream.unacknowledged = None;
            let (ends, held) = (stream.ends, std::mem::take(&mut stream.held));
            let at = virt::now() + RETRANSMISSION;
            if !held.is_empty() {
                stream.last_arrival = [at; 2];
            }
            for (place, event) in held {
                self.at(at, Due::Tell { to: ends[place], event });
            }
        }
    }

    /// Ends the streams whose data was not acknowledged for too long.
    fn give_up(&mut self, now: Duration) {
        let is_over =
            |stream: &Stream| stream.unacknowledged.is_some_and(|since| now >= since + USER_TIMEOUT);
        let over = self.streams.iter().filter(|(_, stream)| is_over(stream)).map(|(link, _)| *link);
        for link in over.collect::<Vec<_>>() {
            let Some(stream) = self.streams.remove(&link) else { continue };
            for to in stream.ends {
                self.tell(to, LinkEvent::Down { link: LinkId(link), end: LinkEnd::Lost });
            }
        }
    }

    /// One end closes a stream, with a word or without.
    fn close(&mut self, from: u64, link: u64, end: LinkEnd) {
        self.send(from, link, LinkEvent::Down { link: LinkId(link), end });
        // What could not be sent is noticed by the other end's own timeout.
        if self.streams.get(&link).is_some_and(|stream| stream.held.is_empty()) {
            self.streams.remove(&link);
        }
    }

    /// The process behind an end is gone, or answers there no more.
    fn leave(&mut self, end: u64) {
        // A machine without power closes nothing.
        if self.ends.get(&end).is_some_and(|end| end.pulse == Pulse::Silent) {
            return;
        }
        let links = self.streams.iter().filter(|(_, stream)| stream.ends.contains(&end));
        for link in links.map(|(link, _)| *link).collect::<Vec<_>>() {
            self.close(end, link, LinkEnd::Lost);
        }
        self.ends.remove(&end);
    }
}

fn is_at(end: &End, address: &PeerAddress) -> bool {
    address.to_string() == self::address(end.cluster)
}

/// The port of one node.
struct NetLinks {
    end: u64,
    network: Network,
}

impl Links for NetLinks {
    fn connect(&self, address: &PeerAddress) {
        let due = Due::Dial { from: self.end, address: address.clone(), waited: Duration::ZERO };
        self.network.wires().later(LATENCY, due);
    }

    fn send(&self, link: LinkId, message: PeerMessage) {
        let event = LinkEvent::Message { link, message: Verified::first_hand(message) };
        self.network.wires().send(self.end, link.0, event);
    }

    fn close(&self, link: LinkId, code: CloseCode) {
        self.network.wires().close(self.end, link.0, LinkEnd::Closed(code));
    }

    fn set_hello(&self, hello: LocalHello) {
        let mut wires = self.network.wires();
        if let Some(node) = wires.ends.get_mut(&self.end).and_then(|end| end.node.as_mut()) {
            node.hello = hello;
        }
    }
}
