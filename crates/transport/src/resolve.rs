//! From an address to an open TCP connection.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};

use flagship_types::PeerAddress;
use futures::future::select_all;
use tokio::net::{TcpSocket, TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

use crate::ipv6;
use crate::limits::{CONNECT_TIMEOUT, HEDGE_DELAY, HEDGED_CONNECTS, MAX_ADDRESSES_PER_NAME, MAX_LINKS};

/// Why there is no TCP connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum TcpFailure {
    /// Every address behind the name refused: the host lives, nothing listens. Strong evidence, so nothing else
    /// may end up here.
    Refused(String),
    /// Anything else.
    Unanswered(String),
}

/// The socket address at which each DNS name last led to a member. An outage that breaks a link also drops DNS queries,
/// and resolvers retry only after seconds.
#[derive(Debug, Default)]
pub(crate) struct KnownAddresses(Mutex<HashMap<PeerAddress, SocketAddr>>);

impl KnownAddresses {
    /// Records whether a member answered at `remote`.
    pub(crate) fn record(&self, address: &PeerAddress, remote: SocketAddr, is_member: bool) {
        let mut known = self.lock();
        known.remove(address);
        if is_member && address.host().parse::<IpAddr>().is_err() && known.len() < MAX_LINKS {
            known.insert(address.clone(), remote);
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<PeerAddress, SocketAddr>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Dials once. A name is resolved every time; if that is slow or fails, its last known address is tried too.
pub(crate) async fn connect(address: &PeerAddress, known: &KnownAddresses) -> Result<TcpStream, TcpFailure> {
    let last = known.lock().get(address).copied();
    match last {
        Some(last) => with_fallback(resolve_and_connect(address), last).await,
        None => resolve_and_connect(address).await,
    }
}

/// Failures of the fallback are ignored: the name may have moved, so a refusal there is no evidence of an exit.
async fn with_fallback(
    resolved: impl Future<Output = Result<TcpStream, TcpFailure>>,
    last: SocketAddr,
) -> Result<TcpStream, TcpFailure> {
    let mut resolved = pin!(resolved);
    let mut fallback = pin!(async {
        sleep(HEDGE_DELAY).await;
        connect_to(last).await
    });
    tokio::select! {
        result = &mut resolved => match result {
            Err(failure @ TcpFailure::Unanswered(_)) => fallback.await.map_err(|_| failure),
            answered => answered,
        },
        result = &mut fallback => match result {
            Ok(stream) => Ok(stream),
            Err(_) => resolved.await,
        },
    }
}

async fn resolve_and_connect(address: &PeerAddress) -> Result<TcpStream, TcpFailure> {
    let addresses = resolve(address).await.map_err(TcpFailure::Unanswered)?;
    let mut refused = None;
    let mut unanswered = None;
    for ip in addresses {
        match connect_to(ip).await {
            Ok(stream) => return Ok(stream),
            Err(e) if e.kind() == io::ErrorKind::ConnectionRefused => refused = Some(refusal(ip)),
            Err(e) => unanswered = Some(failure(ip, &e)),
        }
    }
    Err(match (unanswered, refused) {
        (None, Some(sentence)) => TcpFailure::Refused(sentence),
        (Some(sentence), _) => TcpFailure::Unanswered(sentence),
        (None, None) => TcpFailure::Unanswered(format!("DNS returned no address for {}", address.host())),
    })
}

fn failure(address: SocketAddr, error: &io::Error) -> String {
    match ipv6::is_disabled(error) {
        true => format!(
            "cannot connect to {address}: IPv6 is disabled in this host's kernel: use the peer's IPv4 address"
        ),
        false => format!("cannot connect to {address}: {error}"),
    }
}

/// Without IPv6, a name's IPv6 addresses would crowd out its IPv4 addresses and hide how those answer.
fn dialable(mut addresses: Vec<SocketAddr>, has_ipv6: impl FnOnce() -> bool) -> Vec<SocketAddr> {
    let is_mixed = addresses.iter().any(SocketAddr::is_ipv4) && addresses.iter().any(SocketAddr::is_ipv6);
    if is_mixed && !has_ipv6() {
        addresses.retain(SocketAddr::is_ipv4);
    }
    addresses.truncate(MAX_ADDRESSES_PER_NAME);
    addresses
}

fn refusal(address: SocketAddr) -> String {
    format!("connection refused by {address}: no daemon is listening there")
}

async fn resolve(address: &PeerAddress) -> Result<Vec<SocketAddr>, String> {
    if let Ok(ip) = address.host().parse::<IpAddr>() {
        return Ok(vec![(ip, address.port()).into()]);
    }
    let host = address.host();
    match timeout(CONNECT_TIMEOUT, lookup_host((host, address.port()))).await {
        Ok(Ok(addresses)) => Ok(dialable(addresses.collect(), ipv6::is_available)),
        Ok(Err(e)) => {
            Err(format!("cannot resolve {host}: {e}. Check the DNS record, and the name in spec.fleet"))
        }
        Err(_) => Err(format!(
            "cannot resolve {host}: the DNS lookup timed out after {} s",
            CONNECT_TIMEOUT.as_secs()
        )),
    }
}

async fn connect_to(address: SocketAddr) -> io::Result<TcpStream> {
    let attempts = hedge(|| async move {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        socket.connect(address).await
    });
    let no_answer = || {
        io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {} s", CONNECT_TIMEOUT.as_secs()))
    };
    let stream = timeout(CONNECT_TIMEOUT, attempts).await.map_err(|_| no_answer())??;
    // On one host the kernel may pick the dialled port as the source port and connect the socket to itself:
    // nothing listens there.
    if stream.local_addr()? == stream.peer_addr()? {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    prepare(&stream)?;
    Ok(stream)
}

/// Starts staggered attempts and returns the first result, so a lost SYN does not cost TCP's retransmission timeout.
async fn hedge<F: Future>(attempt: impl Fn() -> F) -> F::Output {
    let mut attempts = Vec::new();
    for turn in 0..HEDGED_CONNECTS {
        let attempt = attempt();
        attempts.push(Box::pin(async move {
            if turn > 0 {
                sleep(HEDGE_DELAY * turn).await;
            }
            attempt.await
        }));
    }
    select_all(attempts).await.0
}

/// What both ends of every connection need.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    // Without it the first message waits 40 ms for an acknowledgement.
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(stream).set_tcp_user_timeout(Some(crate::limits::TCP_USER_TIMEOUT))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::{pending, ready};

    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn an_unanswered_attempt_is_overtaken_by_the_next() {
        for lost in 0..HEDGED_CONNECTS {
            let started = Cell::new(0);
            let attempts = hedge(|| async {
                if started.replace(started.get() + 1) < lost {
                    pending::<()>().await;
                }
            });
            timeout(CONNECT_TIMEOUT, attempts).await.unwrap();
            assert_eq!(started.get(), lost + 1);
        }
    }

    #[tokio::test]
    async fn the_last_address_is_used_when_dns_hangs_or_fails() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let last = listener.local_addr().unwrap();
        let no_dns = || TcpFailure::Unanswered("no DNS".into());
        assert_eq!(with_fallback(pending(), last).await.unwrap().peer_addr().unwrap(), last);
        assert!(with_fallback(ready(Err(no_dns())), last).await.is_ok());
        assert!(with_fallback(ready(Err(TcpFailure::Refused(String::new()))), last).await.is_err());
        drop(listener);
        assert_eq!(with_fallback(ready(Err(no_dns())), last).await.unwrap_err(), no_dns(), "not a refusal");
    }

    #[test]
    fn without_ipv6_a_name_is_dialled_at_its_ipv4_addresses() {
        let (v6, v4) = ("[::1]:1".parse().unwrap(), "127.0.0.1:1".parse().unwrap());
        let many = [vec![v6; MAX_ADDRESSES_PER_NAME], vec![v4]].concat();
        assert_eq!(dialable(many, || false), [v4]);
        assert_eq!(dialable(vec![v6, v4], || true), [v6, v4]);
        assert_eq!(dialable(vec![v6], || false), [v6], "so that the error names the cause");
        assert!(failure(v6, &nix::errno::Errno::EAFNOSUPPORT.into()).contains("IPv6 is disabled"));
    }

    #[test]
    fn an_address_without_a_member_is_forgotten() {
        let (known, name) = (KnownAddresses::default(), PeerAddress::parse("localhost", 1).unwrap());
        let remote = SocketAddr::from(([127, 0, 0, 1], 1));
        known.record(&name, remote, true);
        assert_eq!(known.lock().get(&name), Some(&remote));
        known.record(&name, remote, false);
        assert!(known.lock().is_empty());
    }
}
