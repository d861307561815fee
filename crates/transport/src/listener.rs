//! Ports, shared by all members that use the same number, whatever address each of them listens on.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::task::Poll;
use std::time::Duration;

use flagship_node::RefusalReason;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{Instrument, debug, debug_span, warn};

use crate::accept::serve;
use crate::endpoint::{EndpointState, refused_for_all};
use crate::limits::MAX_HANDSHAKES;
use crate::reception;
use crate::resolve::prepare;
use crate::stats::Counters;
use crate::tls::is_scoped_name;

/// Connections that the kernel holds for us.
const BACKLOG: i32 = 1024;

/// After a failed accept: usually the process is out of file descriptors, and trying at once would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Which member answers to which server name on one port.
#[derive(Default)]
pub(crate) struct Routes(RwLock<BTreeMap<String, Arc<EndpointState>>>);

impl Routes {
    pub(crate) fn all(&self) -> Vec<Arc<EndpointState>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }

    /// The fleet that was asked for. Where only one fleet listens it answers to everybody, because then both
    /// sides learn in detail what does not match. A scoped fleet that is not here goes to the reception, if there is one.
    pub(crate) fn find(&self, server_name: Option<&str>) -> Option<Arc<EndpointState>> {
        let routes = self.0.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(name) = server_name.filter(|name| is_scoped_name(name)) {
            return routes.get(name).or_else(|| routes.get(reception::ROUTE)).cloned();
        }
        // Earlier releases take a cluster certificate for that of some other program.
        let mut plain = routes.values().filter(|state| !state.callsign.is_scoped());
        let only = || plain.next().filter(|_| plain.next().is_none());
        server_name.and_then(|name| routes.get(name)).or_else(only).cloned()
    }

    fn insert(&self, state: &Arc<EndpointState>) {
        let mut routes = self.0.write().unwrap_or_else(PoisonError::into_inner);
        routes.insert(state.server_name.clone(), state.clone());
    }

    fn remove(&self, state: &Arc<EndpointState>) {
        let mut routes = self.0.write().unwrap_or_else(PoisonError::into_inner);
        // Its successor may have taken the name already.
        if routes.get(&state.server_name).is_some_and(|present| Arc::ptr_eq(present, state)) {
            routes.remove(&state.server_name);
        }
    }
}

/// One port of the process, bound on the addresses that its members need.
pub(crate) struct Listener {
    routes: Arc<Routes>,
    counters: Arc<Counters>,
    handshakes: Arc<Semaphore>,
    bindings: Mutex<Bindings>,
}

#[derive(Default)]
struct Bindings {
    /// One entry for each [`Reservation`].
    wanted: Vec<Option<IpAddr>>,
    sockets: Vec<Accepting>,
}

/// A socket and the task that accepts on it. Dropping it closes the socket immediately, without waiting for the task.
struct Accepting {
    address: Option<IpAddr>,
    local: SocketAddr,
    socket: Arc<Mutex<Option<TcpListener>>>,
    _running: DropGuard,
}

impl Drop for Accepting {
    fn drop(&mut self) {
        lock(&self.socket).take();
    }
}

/// Keeps a port bound on one address.
pub(crate) struct Reservation {
    pub(crate) listener: Arc<Listener>,
    pub(crate) local: SocketAddr,
    address: Option<IpAddr>,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let Bindings { wanted, sockets } = &mut *lock(&self.listener.bindings);
        if let Some(at) = wanted.iter().position(|address| *address == self.address) {
            wanted.swap_remove(at);
        }
        sockets.retain(|socket| wanted.iter().any(|address| covers(socket.address, *address)));
    }
}

/// A member's place on a port.
pub(crate) struct Lease {
    reservation: Reservation,
    state: Arc<EndpointState>,
}

impl Lease {
    pub(crate) fn new(reservation: Reservation, state: Arc<EndpointState>) -> Self {
        reservation.listener.routes.insert(&state);
        Self { reservation, state }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.reservation.listener.routes.remove(&self.state);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether a socket on `bound` gets all connections to `wanted`. `None` is every address.
fn covers(bound: Option<IpAddr>, wanted: Option<IpAddr>) -> bool {
    match bound {
        None | Some(IpAddr::V6(Ipv6Addr::UNSPECIFIED)) => true,
        Some(IpAddr::V4(Ipv4Addr::UNSPECIFIED)) => {
            wanted.is_some_and(|wanted| wanted.to_canonical().is_ipv4())
        }
        Some(bound) => wanted.is_some_and(|wanted| wanted.to_canonical() == bound.to_canonical()),
    }
}

impl Listener {
    /// Nothing is bound yet.
    pub(crate) fn new(counters: Arc<Counters>, handshakes: Arc<Semaphore>) -> Arc<Self> {
        Arc::new(Self { routes: Arc::default(), counters, handshakes, bindings: Mutex::default() })
    }

    /// Whether binding this address would replace sockets of other members.
    pub(crate) fn would_widen(&self, address: Option<IpAddr>) -> bool {
        lock(&self.bindings).sockets.iter().any(|socket| covers(address, socket.address))
    }

    /// Accepts on this address, with a socket that covers it already or a new one. The kernel refuses a wildcard beside
    /// a narrower socket, so those are replaced: otherwise one member's address would take the port from all others.
    /// Established connections are not affected.
    pub(crate) fn reserve(self: &Arc<Self>, address: Option<IpAddr>, port: u16) -> io::Result<Reservation> {
        let Bindings { wanted, sockets } = &mut *lock(&self.bindings);
        let local = match sockets.iter().find(|socket| covers(socket.address, address)) {
            Some(shared) => {
                // A wildcard that fell back to IPv4 does not serve an IPv6 address: let the kernel say why.
                if shared.local.is_ipv4() && address.is_some_and(|address| address.to_canonical().is_ipv6()) {
                    probe(address, 0)?;
                }
                shared.local
            }
            None => {
                let narrower = sockets.extract_if(.., |socket| covers(address, socket.address));
                let closed: Vec<_> = narrower.map(|socket| socket.address).collect();
                let socket = self.accept_on(address, port).inspect_err(|_| {
                    for address in closed {
                        match self.accept_on(address, port) {
                            Ok(socket) => sockets.push(socket),
                            Err(error) => warn!(%error, ?address, port, "peers can no longer connect to \
                                this address: the daemon lost the port while trying to listen on all \
                                addresses. Stop any other process that uses the port, then restart the \
                                daemon"),
                        }
                    }
                })?;
                let local = socket.local;
                sockets.push(socket);
                local
            }
        };
        wanted.push(address);
        Ok(Reservation { listener: self.clone(), local, address })
    }

    fn accept_on(&self, address: Option<IpAddr>, port: u16) -> io::Result<Accepting> {
        let socket = bind(address, port, bind_to)?;
        let local = socket.local_addr()?;
        let (socket, stop) = (Arc::new(Mutex::new(Some(socket))), CancellationToken::new());
        let (routes, counters, handshakes) =
            (self.routes.clone(), self.counters.clone(), self.handshakes.clone());
        let span = debug_span!("listener", %local);
        tokio::spawn(accept(socket.clone(), routes, counters, handshakes, stop.clone()).instrument(span));
        Ok(Accepting { address, local, socket, _running: stop.drop_guard() })
    }
}

/// Whether [`Listener::reserve`] could have a port now. Takes it for a moment; waits for nothing.
pub(crate) fn probe(address: Option<IpAddr>, port: u16) -> io::Result<()> {
    bind(address, port, bind_to).map(drop)
}

/// Without an address, or with `::`: every address of both families, or of IPv4 where there is no IPv6.
fn bind<T>(
    address: Option<IpAddr>,
    port: u16,
    bind_to: impl Fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    match address.filter(|address| *address != Ipv6Addr::UNSPECIFIED) {
        Some(address) => bind_to((address, port).into()),
        None => match bind_to((Ipv6Addr::UNSPECIFIED, port).into()) {
            Err(e) if e.kind() != io::ErrorKind::AddrInUse => bind_to((Ipv4Addr::UNSPECIFIED, port).into()),
            other => other,
        },
    }
}

fn bind_to(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.ip() == IpAddr::V6(Ipv6Addr::UNSPECIFIED) {
        socket.set_only_v6(false)?;
    }
    // A restarted daemon must not wait for its old connections to time out.
    #[cfg(unix)]
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    TcpListener::from_std(socket.into())
}

async fn accept(
    socket: Arc<Mutex<Option<TcpListener>>>,
    routes: Arc<Routes>,
    counters: Arc<Counters>,
    handshakes: Arc<Semaphore>,
    stop: CancellationToken,
) {
    loop {
        let next = std::future::poll_fn(|context| {
            lock(&socket).as_ref().map_or(Poll::Pending, |socket| socket.poll_accept(context))
        });
        let accepted = tokio::select! {
            () = stop.cancelled() => return,
            accepted = next => accepted,
        };
        let (tcp, remote) = match accepted {
            Ok((tcp, remote)) => (tcp, SocketAddr::new(remote.ip().to_canonical(), remote.port())),
            Err(error) => {
                warn!(%error, "cannot accept a peer connection; retrying");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        if let Err(error) = prepare(&tcp) {
            debug!(%remote, %error, "the connection closed immediately after it was accepted");
            continue;
        }
        let Ok(permit) = handshakes.clone().try_acquire_owned() else {
            let sentence = format!(
                "refused a connection from {remote}: the limit of {MAX_HANDSHAKES} concurrent handshakes is reached"
            );
            refused_for_all(&routes.all(), &counters, remote, RefusalReason::Handshake, &sentence);
            continue;
        };
        let span = debug_span!("incoming", %remote);
        tokio::spawn(serve(routes.clone(), counters.clone(), tcp, remote, permit).instrument(span));
    }
}

#[cfg(test)]
mod tests {
    use nix::errno::Errno;

    use super::*;
    use crate::AttachError;

    fn without_ipv6(address: SocketAddr) -> io::Result<SocketAddr> {
        if address.is_ipv6() { Err(Errno::EAFNOSUPPORT.into()) } else { Ok(address) }
    }

    #[test]
    fn without_ipv6_wildcards_fall_back_and_an_ipv6_address_names_the_cause() {
        for wildcard in [None, Some(Ipv6Addr::UNSPECIFIED.into())] {
            assert_eq!(bind(wildcard, 9990, without_ipv6).unwrap().to_string(), "0.0.0.0:9990");
            assert_eq!(bind(wildcard, 9990, Ok).unwrap().to_string(), "[::]:9990");
        }
        let address = SocketAddr::from((Ipv6Addr::LOCALHOST, 9990));
        let source = bind(Some(address.ip()), 9990, without_ipv6).unwrap_err();
        let error = AttachError::Bind { address, source }.to_string();
        assert!(error.contains("[::1]:9990") && error.contains("IPv6 is disabled"), "{error}");
    }

    #[tokio::test]
    async fn a_wildcard_that_fell_back_is_not_shared_with_an_ipv6_address() {
        let listener = Listener::new(Arc::default(), Arc::new(Semaphore::new(1)));
        let mut socket = listener.accept_on(Some(Ipv4Addr::LOCALHOST.into()), 0).unwrap();
        socket.address = None;
        let port = socket.local.port();
        lock(&listener.bindings).sockets.push(socket);
        // No host has this address, so binding it fails with or without IPv6.
        assert!(listener.reserve("2001:db8::1".parse().ok(), port).is_err());
        assert!(listener.reserve(Some(Ipv6Addr::UNSPECIFIED.into()), port).is_ok());
    }
}
