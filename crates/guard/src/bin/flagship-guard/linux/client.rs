//! The sockets and the outstanding requests. A network error is never fatal: only time ends a permit.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::rc::Rc;
use std::time::Duration;

use flagship_guard::{Answer, DecodeError, MAX_PACKET, RETRY_INTERVAL, Referral, Request};

use super::config::Config;

/// How long an answer may take. It also bounds the number of sockets.
const REQUEST_LIFETIME: Duration = Duration::from_secs(5);

struct Outstanding {
    socket: Rc<UdpSocket>,
    bytes: Vec<u8>,
    sent: Duration,
}

pub(super) struct Client<'a> {
    config: &'a Config,
    probe: bool,
    random: File,
    outstanding: Vec<Outstanding>,
    /// Its conntrack entry leads to the active replica.
    kept: Option<Rc<UdpSocket>>,
    /// The end of the last permit that came on the kept socket.
    kept_until: Duration,
    referral: Referral,
    /// Counts the searches, which go to the replicas in turn.
    searches: usize,
    // For the exit message.
    last_answered: Option<Duration>,
    error: Option<io::Error>,
    wrong_key: bool,
}

impl<'a> Client<'a> {
    pub(super) fn new(config: &'a Config, probe: bool) -> io::Result<Self> {
        Ok(Self {
            config,
            probe,
            random: File::open("/dev/urandom")?,
            outstanding: Vec::new(),
            kept: None,
            kept_until: Duration::ZERO,
            referral: Referral::default(),
            searches: 0,
            last_answered: None,
            error: None,
            wrong_key: false,
        })
    }

    pub(super) fn sockets(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.outstanding.iter().map(|request| request.socket.as_fd())
    }

    pub(super) fn ask(&mut self, now: Duration, new_port: bool) {
        self.outstanding.retain(|request| now < request.sent + REQUEST_LIFETIME);
        self.last_answered = self.last_answered.filter(|sent| now < *sent + RETRY_INTERVAL * 4);
        // The kept socket is always used: it still works when the conntrack table is full.
        let new = if new_port { self.search() } else { Vec::new() };
        for socket in self.kept.clone().map(Ok).into_iter().chain(new) {
            if let Err(error) = socket.and_then(|socket| self.send(now, socket)) {
                self.error = Some(error);
            }
        }
    }

    /// Reads at most one datagram. Returns a verified answer, and when its request was sent.
    pub(super) fn receive(&mut self) -> Option<(Duration, Answer)> {
        let mut buffer = [0; MAX_PACKET];
        let length = self.outstanding.iter().find_map(|request| match request.socket.recv(&mut buffer) {
            Ok(length) => Some(length),
            Err(error) if error.kind() == ErrorKind::WouldBlock => None,
            Err(error) => {
                self.error = Some(error);
                None
            }
        })?;
        let referral = |request: &Outstanding| Referral::decode(&buffer[..length], &request.bytes).ok();
        if let Some(referral) = self.outstanding.iter().find_map(referral) {
            self.referral = referral;
            return None;
        }
        let (index, answer) = self.outstanding.iter().enumerate().find_map(|(index, request)| {
            let decoded = Answer::decode(&buffer[..length], &request.bytes, &self.config.key);
            self.wrong_key |= decoded == Err(DecodeError::Signature);
            Some((index, decoded.ok()?))
        })?;
        let Outstanding { socket, sent, .. } = self.outstanding.remove(index);
        // If two replicas answer, stay with the one whose permits end later.
        if sent + answer.valid_for + RETRY_INTERVAL >= self.kept_until {
            (self.kept, self.kept_until) = (Some(socket), sent + answer.valid_for);
        }
        (self.last_answered, self.error, self.wrong_key) = (Some(sent), None, false);
        Some((sent, answer))
    }

    /// Why there is no permit, and what to do.
    pub(super) fn diagnosis(&self) -> String {
        let daemon = format!("the Flagship daemon at UDP {}", self.config.address);
        if self.wrong_key {
            return format!("{daemon} signs with another key. Delete this pod");
        }
        if self.last_answered.is_some() {
            return format!(
                "{daemon} granted no more time, or this container was paused. Check the MultiCluster's \
                 conditions"
            );
        }
        let error = self.error.as_ref().map(|error| format!(" ({})", error.kind())).unwrap_or_default();
        let leads = if self.probe { "" } else { "this cluster leads and that " };
        format!("{daemon} did not answer{error}. Check that {leads}NetworkPolicies allow this traffic")
    }

    /// A new socket to the Service, and one to a replica, because the Service's endpoints may be out of date (E148).
    fn search(&mut self) -> Vec<io::Result<Rc<UdpSocket>>> {
        self.searches = self.searches.wrapping_add(1);
        let replicas = &self.referral.replicas;
        let replica = self.searches.checked_rem(replicas.len()).map(|turn| replicas[turn]);
        // A new port would only add a conntrack entry.
        let direct = replica.map(|ip| {
            let mut sockets = self.outstanding.iter().map(|request| &request.socket);
            let open = sockets.find(|socket| socket.peer_addr().is_ok_and(|peer| peer.ip() == ip));
            open.map_or_else(|| self.connect(ip), |socket| Ok(Rc::clone(socket)))
        });
        direct.into_iter().chain([self.connect(self.config.address.ip())]).collect()
    }

    fn connect(&self, ip: IpAddr) -> io::Result<Rc<UdpSocket>> {
        let any: IpAddr =
            if ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0))?;
        socket.set_nonblocking(true)?;
        socket.connect((ip, self.config.address.port()))?;
        Ok(Rc::new(socket))
    }

    fn send(&mut self, now: Duration, socket: Rc<UdpSocket>) -> io::Result<()> {
        let mut nonce = [0; 16];
        self.random.read_exact(&mut nonce)?;
        let bytes = Request { nonce, pod: self.config.pod.clone(), probe: self.probe }.encode();
        socket.send(&bytes)?;
        self.outstanding.push(Outstanding { socket, bytes, sent: now });
        Ok(())
    }
}
