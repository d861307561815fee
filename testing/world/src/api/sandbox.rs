//! A guarded pod or a trial pod on its node: its processes, their restarts, and what its kubelet reports.

use std::time::Duration;

use flagship_guard::{EXIT_NO_PERMIT, Output};
use serde_json::{Value, json};

use crate::api::apply::timestamp;
use crate::api::deletion;
use crate::api::guard::{Arguments, Guard};
use crate::api::nodes::{MISSING_IMAGE, Outage, STARTS_IN, ends_in, pod_conditions};
use crate::api::server::Server;
use crate::api::store::Key;
use crate::net::Datagrams;

/// How long a kubelet takes to start the next container.
const CREATION: Duration = Duration::from_millis(200);
/// The kubelet's back-off before each restart, in seconds.
const BACK_OFF: [u64; 7] = [1, 10, 20, 40, 80, 160, 300];
/// Between two attempts to pull an image.
const PULL_BACK_OFF: Duration = Duration::from_secs(10);
const EXIT_TERMINATED: u8 = 143;

/// The state of the pod's current container.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Waiting(&'static str),
    Running { started_at: String },
    Exited(u8),
}

/// All that the pod's status is made from.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Status {
    /// The init container has completed, or there is none.
    is_initialized: bool,
    state: State,
    restarts: usize,
    /// The exit code before the last restart.
    last_exit: Option<u8>,
    is_ready: bool,
    is_terminal: bool,
}

#[derive(Debug)]
pub(super) struct Sandbox {
    pub(super) pod: Key,
    pub(super) node: usize,
    arguments: Arguments,
    has_image: bool,
    pub(super) has_guard_image: bool,
    /// Its packets are dropped, while its node works.
    pub(super) is_isolated: bool,
    /// How long the application takes to exit after SIGTERM.
    ends_in: Duration,
    grace: Duration,
    status: Status,
    reported: Option<Status>,
    guard: Option<Guard>,
    /// When the kubelet starts the next container.
    starts_at: Option<Duration>,
    /// Since when the application runs.
    running_since: Option<Duration>,
    /// When the application exits, once it has got SIGTERM.
    ends_at: Option<Duration>,
    /// When the kubelet learned of the pod's deletion.
    deleted_at: Option<Duration>,
}

impl Sandbox {
    /// `None`: the pod has no guard.
    pub(super) fn new(key: &Key, pod: &Value, node: usize, now: Duration) -> Option<Self> {
        let arguments = Arguments::of(pod)?;
        let status = Status {
            is_initialized: arguments.is_probe,
            state: State::Waiting("PodInitializing"),
            restarts: 0,
            last_exit: None,
            is_ready: false,
            is_terminal: false,
        };
        Some(Self {
            pod: key.clone(),
            node,
            arguments,
            has_image: pod["spec"]["containers"][0]["image"] != MISSING_IMAGE,
            has_guard_image: true,
            is_isolated: false,
            ends_in: ends_in(pod),
            grace: Duration::from_secs(pod["spec"]["terminationGracePeriodSeconds"].as_u64().unwrap_or(30)),
            status,
            reported: None,
            guard: None,
            starts_at: Some(now + CREATION),
            running_since: None,
            ends_at: None,
            deleted_at: None,
        })
    }

    /// Whether the application's process exists.
    pub(super) fn runs(&self) -> bool {
        self.running_since.is_some()
    }

    pub(super) fn is_probe(&self) -> bool {
        self.arguments.is_probe
    }

    pub(super) fn is_ready(&self, now: Duration) -> bool {
        self.running_since.is_some_and(|since| now >= since + STARTS_IN) && self.ends_at.is_none()
    }

    /// Time passes. Returns whether the guard has just begun to stop an application that was meant to run.
    pub(super) fn go_on(&mut self, network: &mut Datagrams, outage: Option<Outage>, now: Duration) -> bool {
        if outage.is_some() {
            // The node controller may change the status meanwhile.
            self.reported = None;
        }
        let has_kubelet = outage != Some(Outage::Kubelet);
        if has_kubelet && self.starts_at.take_if(|at| *at <= now).is_some() {
            self.start(network, now);
        }
        let Some(guard) = &mut self.guard else { return false };
        let is_killed = has_kubelet && self.deleted_at.is_some_and(|at| now >= at + self.grace);
        if is_killed || self.ends_at.is_some_and(|at| at <= now) {
            let code = if guard.is_terminating() { EXIT_NO_PERMIT } else { EXIT_TERMINATED };
            self.exit(code, now);
            return false;
        }
        let is_connected = outage != Some(Outage::Network) && !self.is_isolated;
        let Some(output) = guard.poll(is_connected.then_some(network), now) else {
            return false;
        };
        let was_undisturbed = self.runs() && self.ends_at.is_none();
        match output {
            Output::Start if self.arguments.is_probe || !self.status.is_initialized => self.exit(0, now),
            Output::Start => self.running_since = Some(now),
            Output::Terminate => _ = self.ends_at.get_or_insert(now + self.ends_in),
            _ => self.exit(EXIT_NO_PERMIT, now),
        }
        was_undisturbed
    }

    fn start(&mut self, network: &mut Datagrams, now: Duration) {
        let is_application = self.status.is_initialized && !self.is_probe();
        let has_image = if is_application { self.has_image } else { self.has_guard_image };
        if !has_image {
            self.status.state = State::Waiting("ImagePullBackOff");
            self.starts_at = Some(now + PULL_BACK_OFF);
            return;
        }
        if let State::Exited(code) = self.status.state {
            (self.status.restarts, self.status.last_exit) = (self.status.restarts + 1, Some(code));
        }
        self.status.state = State::Running { started_at: timestamp() };
        self.guard = Some(Guard::new(self.arguments.clone(), network.new_address(), now));
    }

    fn exit(&mut self, code: u8, now: Duration) {
        (self.guard, self.starts_at, self.running_since, self.ends_at) = (None, None, None, None);
        let status = &mut self.status;
        status.state = State::Exited(code);
        if self.arguments.is_probe || self.deleted_at.is_some() {
            status.is_terminal = true;
        } else if code == 0 {
            (status.is_initialized, status.state, status.restarts) =
                (true, State::Waiting("PodInitializing"), 0);
            self.starts_at = Some(now + CREATION);
        } else {
            self.starts_at =
                Some(now + Duration::from_secs(BACK_OFF[status.restarts.min(BACK_OFF.len() - 1)]));
        }
    }

    /// The kubelet sends SIGTERM, because the pod is terminating or has vanished.
    pub(super) fn terminate(&mut self, now: Duration) {
        self.deleted_at.get_or_insert(now);
        if self.runs() {
            self.ends_at.get_or_insert(now + self.ends_in);
        } else if !self.status.is_terminal {
            self.exit(EXIT_TERMINATED, now);
        }
    }

    /// The kubelet reads the pod and reports on it. It deletes a pod only after it has reported a terminal phase.
    pub(super) fn sync(&mut self, server: &mut Server, pod: &Value, now: Duration) {
        if let Some(grace) = pod["metadata"]["deletionGracePeriodSeconds"].as_u64() {
            self.grace = Duration::from_secs(grace);
            self.terminate(now);
        }
        self.status.is_ready = self.is_ready(now);
        if self.reported.as_ref() != Some(&self.status) {
            self.reported = Some(self.status.clone());
            server.change(&self.pod, "kubelet", "status", |pod| {
                pod["status"] = self.status.render(&pod["spec"]);
            });
        } else if self.status.is_terminal && self.deleted_at.is_some() {
            deletion::delete(server, &self.pod, Some(0), false);
        }
    }
}

impl Status {
    fn render(&self, spec: &Value) -> Value {
        let statuses = |list: &str, state: &State, restarts: usize| {
            let container = spec[list].get(0)?;
            let state = match state {
                State::Waiting(reason) => json!({"waiting": {"reason": reason}}),
                State::Running { started_at } => json!({"running": {"startedAt": started_at}}),
                State::Exited(0) => json!({"terminated": {"exitCode": 0, "reason": "Completed"}}),
                State::Exited(code) => json!({"terminated": {"exitCode": code, "reason": "Error"}}),
            };
            let last =
                self.last_exit.filter(|_| restarts > 0).map(|code| json!({"terminated": {"exitCode": code}}));
            Some(json!([{
                "name": container["name"], "image": container["image"], "imageID": "",
                "ready": self.is_ready, "restartCount": restarts, "state": state, "lastState": last.unwrap_or_else(|| json!({})),
            }]))
        };
        let current = |list| statuses(list, &self.state, self.restarts);
        let (init, main) = match self.is_initialized {
            true => (statuses("initContainers", &State::Exited(0), 0), current("containers")),
            false => {
                (current("initContainers"), statuses("containers", &State::Waiting("PodInitializing"), 0))
            }
        };
        let phase = match self.state {
            State::Exited(0) if self.is_terminal => "Succeeded",
            _ if self.is_terminal => "Failed",
            State::Running { .. } | State::Exited(_) if self.is_initialized => "Running",
            _ => "Pending",
        };
        let mut conditions = pod_conditions(self.is_ready);
        conditions
            .push(json!({"type": "ContainersReady", "status": if self.is_ready { "True" } else { "False" }}));
        json!({"phase": phase, "conditions": conditions, "initContainerStatuses": init, "containerStatuses": main})
    }
}
