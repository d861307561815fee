//! One guard process: the shipped state machine and packets, driven as the guard's binary drives them.

use std::net::SocketAddr;
use std::time::Duration;

use flagship_guard::{Answer, Machine, Output, RETRY_INTERVAL, Request};
use flagship_k8s_api::GUARD_PORT;
use serde_json::Value;

use crate::net::{Datagrams, GUARD_SERVICE_IP, REQUEST_LIFETIME};
use crate::{bugs, virt};

const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// What a guard reads from its command line and environment.
#[derive(Debug, Clone)]
pub(super) struct Arguments {
    uid: String,
    key: [u8; 32],
    names_service: bool,
    pub(super) is_probe: bool,
}

impl Arguments {
    /// `None`: the pod's first container is not a guard.
    pub(super) fn of(pod: &Value) -> Option<Self> {
        let first = pod["spec"]["initContainers"].get(0).unwrap_or(&pod["spec"]["containers"][0]);
        let command = first["command"].as_array()?;
        let flag = |name: &str| command.iter().skip_while(|word| *word != name).nth(1)?.as_str();
        let hex = flag("--key")?;
        let byte = |at: usize| u8::from_str_radix(hex.get(at * 2..at * 2 + 2)?, 16).ok();
        Some(Self {
            uid: pod["metadata"]["uid"].as_str()?.to_owned(),
            key: (0..32).map(byte).collect::<Option<Vec<_>>>()?.try_into().ok()?,
            names_service: flag("--address")? == format!("{GUARD_SERVICE_IP}:{GUARD_PORT}"),
            is_probe: first["command"][1] == "probe",
        })
    }
}

#[derive(Debug)]
struct Outstanding {
    bytes: Vec<u8>,
    sent: Duration,
    replica: usize,
}

#[derive(Debug)]
pub(super) struct Guard {
    arguments: Arguments,
    address: SocketAddr,
    started: Duration,
    machine: Machine,
    outstanding: Vec<Outstanding>,
    /// The replica that the kept source port leads to, and the end of its last permit.
    kept: Option<(usize, Duration)>,
}

impl Guard {
    pub(super) fn new(arguments: Arguments, address: SocketAddr, now: Duration) -> Self {
        Self {
            arguments,
            address,
            started: now,
            machine: Machine::new(now),
            outstanding: Vec::new(),
            kept: None,
        }
    }

    pub(super) fn is_terminating(&self) -> bool {
        self.machine.is_terminating()
    }

    /// What happens to the container now. A probe that passes returns `Start`. An isolated node has no `network`.
    pub(super) fn poll(&mut self, mut network: Option<&mut Datagrams>, now: Duration) -> Option<Output> {
        while let Some(bytes) = network.as_mut().and_then(|network| network.receive(self.address, now)) {
            if let Some(output) = self.receive(&bytes, now) {
                return Some(output);
            }
        }
        if self.arguments.is_probe && now >= self.started + PROBE_TIMEOUT {
            return Some(Output::GiveUp);
        }
        match self.machine.handle_timeout(now)? {
            Output::Ask { new_port } => {
                self.ask(network.filter(|_| self.arguments.names_service)?, new_port, now);
                None
            }
            output => Some(output),
        }
    }

    fn ask(&mut self, network: &Datagrams, new_port: bool, now: Duration) {
        self.outstanding.retain(|request| now < request.sent + REQUEST_LIFETIME);
        let (kept, new) = (self.kept.map(|(replica, _)| replica), network.route().filter(|_| new_port));
        for replica in kept.into_iter().chain(new) {
            let nonce = u128::from(virt::random()).to_le_bytes();
            let bytes =
                Request { nonce, pod: self.arguments.uid.clone(), probe: self.arguments.is_probe }.encode();
            network.send(&bytes, self.address, replica);
            self.outstanding.push(Outstanding { bytes, sent: now, replica });
        }
    }

    fn receive(&mut self, bytes: &[u8], now: Duration) -> Option<Output> {
        let (index, answer) = self.outstanding.iter().enumerate().find_map(|(index, request)| {
            Some((index, Answer::decode(bytes, &request.bytes, &self.arguments.key).ok()?))
        })?;
        if self.arguments.is_probe {
            return Some(Output::Start);
        }
        let Outstanding { sent, replica, .. } = self.outstanding.remove(index);
        if self.kept.is_none_or(|(_, until)| sent + answer.valid_for + RETRY_INTERVAL >= until) {
            self.kept = Some((replica, sent + answer.valid_for));
        }
        self.machine.handle_answer(now, if bugs::counts_from_receipt() { now } else { sent }, answer)
    }
}
