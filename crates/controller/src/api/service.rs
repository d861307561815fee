//! `spec.serviceRef`: where a Service of type LoadBalancer says that others reach this member. A watch follows it; what
//! was once known is kept for as long as the Service says nothing better.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::ServiceKey;
use flagship_types::PeerAddress;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{LoadBalancerIngress, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use tokio::sync::watch;
use tracing::debug;

use crate::api::lists;
use crate::api::watches::watch_objects;
use crate::daemon::context::Context;
use crate::daemon::relist::Relist;
use crate::daemon::tasks::{AbortOnDrop, tell};

/// How long a member waits for the first look at its Service before it joins or changes without it. An API server that
/// is there answers in milliseconds; one that is not must not keep a member from its fleet, whose restart grace is 3 s.
const FIRST_LOOK: Duration = Duration::from_millis(500);
/// The name of the right port, or of its target, where its number does not say so.
const PORT_NAME: &str = "fleet";
/// Which Service to watch, for a daemon that listens at which port. It may be in any namespace, also without
/// --allow-cross-namespace: that is about what a payload may write, and here one address is read that clients outside
/// know anyway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Watched {
    namespace: String,
    name: String,
    port: u16,
}

impl Watched {
    /// Of a MultiCluster in this namespace.
    pub(crate) fn new(key: &ServiceKey, namespace: &str, port: u16) -> Self {
        let namespace = key.namespace.clone().unwrap_or_else(|| namespace.to_owned());
        Self { namespace, name: key.name.clone(), port }
    }
}

impl std::fmt::Display for Watched {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Service {}/{}", self.namespace, self.name)
    }
}

/// Why the Service does not say where others reach this member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trouble {
    /// Nothing comes of it by itself: somebody has to change something.
    pub stalled: bool,
    /// CamelCase.
    pub reason: &'static str,
    /// What is missing, what to do about it, and what the other members are told until then.
    pub message: String,
}

/// What is known from the Service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Sight {
    /// Where others reach this member: as the Service says or, in trouble, as it last said.
    pub address: Option<PeerAddress>,
    pub trouble: Option<Trouble>,
    /// The API server has answered about this Service: it showed it, said that there is none, or refused.
    looked: bool,
}

/// A Service that is watched, once for all members that name it. Ends with the last of these.
pub(crate) struct ServiceWatch {
    watched: Watched,
    sight: watch::Receiver<Sight>,
    /// What was read of it last.
    last: Sight,
    _shared: Arc<(watch::Receiver<Sight>, AbortOnDrop)>,
}

impl ServiceWatch {
    pub(crate) fn start(context: &Context, watched: Watched) -> Self {
        let shared = context.shares.get(format!("{watched:?}"), || {
            let (sender, sight) = watch::channel(Sight::default());
            let task = follow(context.client.clone(), watched.clone(), context.relist.clone(), sender);
            (sight, AbortOnDrop(tokio::spawn(task)))
        });
        Self { watched, sight: shared.0.clone(), last: Sight::default(), _shared: shared }
    }

    pub(crate) fn watched(&self) -> &Watched {
        &self.watched
    }

    /// Reads what is known now. Returns what was read before, and this.
    pub(crate) fn read(&mut self) -> (Sight, Sight) {
        let now = self.sight.borrow_and_update().clone();
        (std::mem::replace(&mut self.last, now.clone()), now)
    }

    /// Why the address is not known or not sure, as it was read last.
    pub(crate) fn trouble(&self) -> Option<&Trouble> {
        self.last.trouble.as_ref()
    }

    /// Waits a short time for the first look.
    pub(crate) async fn first_look(&mut self) {
        // If the time is over first, the address becomes known later, and the others are told then.
        let _ = tokio::time::timeout(FIRST_LOOK, self.sight.wait_for(|sight| sight.looked)).await;
    }

    /// Until something else is known than was read last.
    pub(crate) async fn changed(&mut self) {
        if self.sight.changed().await.is_err() {
            // The task that tells ends only with this value.
            std::future::pending::<()>().await;
        }
    }
}

/// Keeps `sight` up to date for ever.
async fn follow(client: Client, watched: Watched, relist: Relist, sight: watch::Sender<Sight>) {
    let api: Api<Service> = Api::namespaced(client, &watched.namespace);
    let config = watcher::Config::default().fields(&format!("metadata.name={}", watched.name));
    let mut events = watch_objects(api, config, &relist);
    let mut listed = None;
    while let Some(event) = events.next().await {
        let seen = match event {
            Ok(Event::Init) => {
                listed = None;
                continue;
            }
            Ok(Event::InitApply(service)) => {
                listed = Some(service);
                continue;
            }
            Ok(Event::InitDone) => listed.take(),
            Ok(Event::Apply(service)) => Some(service),
            Ok(Event::Delete(_)) => None,
            Err(error) => {
                debug!(%error, service = %watched, "cannot watch the Service; retrying");
                let now = refused(&watched, &sight.borrow(), &error);
                tell(&sight, now);
                continue;
            }
        };
        let now = read(&watched, seen.as_ref(), &sight.borrow());
        tell(&sight, now);
    }
}

/// What a Service says; `None`: there is none.
fn read(watched: &Watched, service: Option<&Service>, before: &Sight) -> Sight {
    let known = before.address.clone();
    match address(watched, service, known.as_ref()) {
        Ok(address) => Sight { address: Some(address), trouble: None, looked: true },
        Err(trouble) => Sight { address: known, trouble: Some(trouble), looked: true },
    }
}

/// The API server does not show the Service. If it refused to, that is the trouble. If it did not answer, other
/// conditions say so.
fn refused(watched: &Watched, before: &Sight, error: &watcher::Error) -> Sight {
    let forbidden = |code: u16| code == 401 || code == 403;
    let refusal = match error {
        watcher::Error::InitialListFailed(kube::Error::Api(status))
        | watcher::Error::WatchStartFailed(kube::Error::Api(status))
        | watcher::Error::WatchFailed(kube::Error::Api(status)) => forbidden(status.code).then_some(status),
        watcher::Error::WatchError(status) => forbidden(status.code).then_some(status),
        _ => None,
    };
    let trouble = match refusal {
        Some(status) => Some(stalled(
            "ServiceForbidden",
            format!(
                "spec.serviceRef: the daemon has no RBAC permission to watch {watched}: {}. Grant its \
                 ServiceAccount get, list and watch on services, or set spec.serviceAddress instead; {}",
                status.message,
                meanwhile(before.address.as_ref())
            ),
        )),
        None => before.trouble.clone(),
    };
    // Without an answer nothing was looked at, but what was known before still counts.
    Sight { trouble, looked: before.looked || refusal.is_some(), ..before.clone() }
}

fn address(
    watched: &Watched,
    service: Option<&Service>,
    known: Option<&PeerAddress>,
) -> Result<PeerAddress, Trouble> {
    let meanwhile = meanwhile(known);
    let Some(service) = service else {
        return Err(stalled(
            "ServiceMissing",
            format!(
                "spec.serviceRef: {watched} does not exist: create it for the daemon's pods (kubectl \
                 expose deployment … --type=LoadBalancer --name={}), or set spec.serviceAddress instead; \
                 {meanwhile}",
                watched.name
            ),
        ));
    };
    let spec = service.spec.as_ref();
    let kind = spec.and_then(|spec| spec.type_.as_deref()).unwrap_or("ClusterIP");
    if kind != "LoadBalancer" {
        return Err(stalled(
            "ServiceType",
            format!(
                "spec.serviceRef: {watched} has type {kind}, but only LoadBalancer is supported (not \
                 externalIPs or node ports): change its type, or set spec.serviceAddress instead; \
                 {meanwhile}"
            ),
        ));
    }
    let ports = spec.and_then(|spec| spec.ports.as_deref()).unwrap_or_default();
    let port = port(ports, watched.port).ok_or_else(|| {
        let names = match ports.is_empty() {
            true => "no ports".to_owned(),
            false => format!("the ports {}", names(ports)),
        };
        stalled(
            "ServicePorts",
            format!(
                "spec.serviceRef: {watched} has {names}, and none is known to target the daemon's TCP \
                 port {wanted} (spec.port): set targetPort {wanted} on one port, or name it {PORT_NAME}; \
                 {meanwhile}",
                wanted = watched.port
            ),
        )
    })?;
    let status = service.status.as_ref().and_then(|status| status.load_balancer.as_ref());
    let ingress = status.and_then(|status| status.ingress.as_deref()).unwrap_or_default();
    let hosts = ingress.iter().filter_map(host);
    let addresses: Vec<_> = hosts.filter_map(|host| PeerAddress::parse(host, port).ok()).collect();
    // Of several, the one in use stays for as long as it is among them, whatever their order.
    let chosen = addresses.iter().find(|address| known == Some(*address)).or(addresses.first());
    chosen.cloned().ok_or_else(|| Trouble {
        stalled: false,
        reason: "NoServiceAddress",
        message: match known {
            None => format!("{watched} has no LoadBalancer address yet; {meanwhile}"),
            Some(_) => format!("{watched} has lost its LoadBalancer address; {meanwhile}"),
        },
    })
}

fn stalled(reason: &'static str, message: String) -> Trouble {
    Trouble { stalled: true, reason, message }
}

/// What holds until the trouble is over.
fn meanwhile(known: Option<&PeerAddress>) -> String {
    match known {
        None => "meanwhile this member can connect to other members, but they cannot connect to it".into(),
        Some(address) => format!("meanwhile this member keeps advertising its last address, {address}"),
    }
}

/// An entry holds an IP address or a DNS name.
fn host(ingress: &LoadBalancerIngress) -> Option<&str> {
    let given = |text: &'_ Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    let of = if given(&ingress.ip) { &ingress.ip } else { &ingress.hostname };
    of.as_deref().filter(|text| !text.is_empty())
}

/// The port of the Service that leads to our own; `None`: that cannot be told.
fn port(ports: &[ServicePort], own: u16) -> Option<u16> {
    let own = i32::from(own);
    let tcp: Vec<_> =
        ports.iter().filter(|port| matches!(port.protocol.as_deref(), None | Some("TCP"))).collect();
    let leads_to_own = |port: &ServicePort| match &port.target_port {
        Some(IntOrString::Int(target)) => *target == own,
        Some(IntOrString::String(_)) => false,
        None => port.port == own,
    };
    let is_named = |port: &ServicePort| {
        port.name.as_deref() == Some(PORT_NAME)
            || port.target_port == Some(IntOrString::String(PORT_NAME.into()))
    };
    let may_lead_to_own =
        |port: &ServicePort| port.port == own && !matches!(port.target_port, Some(IntOrString::Int(_)));
    // The only one, unless it says in numbers that it leads elsewhere: another fleet may listen there.
    let is_only_one =
        |port: &ServicePort| tcp.len() == 1 && matches!(port.target_port, Some(IntOrString::String(_)));
    let rules: [&dyn Fn(&ServicePort) -> bool; 4] =
        [&leads_to_own, &is_named, &may_lead_to_own, &is_only_one];
    let found = rules.into_iter().find_map(|rule| tcp.iter().find(|port| rule(port)))?;
    u16::try_from(found.port).ok().filter(|port| *port > 0)
}

fn names(ports: &[ServicePort]) -> String {
    let one = |port: &ServicePort| {
        let name = port.name.as_deref().map(|name| format!("{name} ")).unwrap_or_default();
        let protocol = port.protocol.as_deref().unwrap_or("TCP");
        let target = match &port.target_port {
            None => port.port.to_string(),
            Some(IntOrString::Int(target)) => target.to_string(),
            Some(IntOrString::String(target)) => target.clone(),
        };
        format!("{name}{}/{protocol} to {target}", port.port)
    };
    lists::names(&ports.iter().map(one).collect::<Vec<_>>())
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
