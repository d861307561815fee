//! Where one Service has to lead now, and what is wrong with it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use flagship_k8s_api::Follow;
use flagship_node::{Snapshot, State};
use flagship_types::{MemberName, PeerAddress, Role};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::ResourceExt;

use crate::daemon::context::Identity;
use crate::traffic::slices;

/// Until a name is resolved, clients are still sent to the last leader.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// As many as Kubernetes puts into one slice.
const MAX_ADDRESSES: usize = 100;

/// What traffic has to know of the fleet.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Fleet {
    pub leader: Option<String>,
    /// The leader and those that could take over, each with the host of its daemon.
    pub hosts: BTreeMap<String, Option<String>>,
}

impl Fleet {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let is_down = |name: &MemberName| {
            snapshot.members.iter().any(|member| member.name == *name && member.state == State::Down)
        };
        // A standby remembers a lost leader for as long as it waits for the next.
        let leader = snapshot.leader.as_ref().filter(|leader| !is_down(leader));
        let members = snapshot.members.iter().filter(|member| {
            let stands_by = member.state == State::Alive && member.role == Some(Role::Standby);
            leader == Some(&member.name) || (stands_by && member.unfit.is_none())
        });
        let hosts = members.map(|member| {
            (member.name.to_string(), member.address.as_ref().map(|address| address.host().to_owned()))
        });
        Self { leader: leader.map(ToString::to_string), hosts: hosts.collect() }
    }
}

/// Why a Service does not lead to the payload, or would not after a failover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Astray {
    /// CamelCase.
    pub reason: &'static str,
    pub message: String,
}

/// One entry of `spec.follow`, with all that was read for it.
pub(crate) struct Route<'a> {
    pub follow: &'a Follow,
    pub identity: &'a Identity,
    pub fleet: &'a Fleet,
    pub service: Option<&'a Service>,
    /// Of the Service and of the local one, whoever wrote them.
    pub found: &'a [EndpointSlice],
}

impl Route<'_> {
    /// The slices that this member has to have for the Service, and where they lead, in words.
    pub(crate) async fn plan(&self) -> (Vec<EndpointSlice>, Result<String, Astray>) {
        let ports = match self.ports() {
            Ok(ports) => ports,
            Err(astray) => return (Vec::new(), Err(astray)),
        };
        // A payload runs on while its daemon restarts, so traffic stays where it is until somebody else leads.
        let last = self.own().next().map_or("", slices::leader_of);
        let leader = self.fleet.leader.as_deref().unwrap_or(last);
        let (wanted, outcome) = match self.local_for(leader) {
            Some(local) => self.to_pods(ports, local),
            None => match self.addresses(leader).await {
                Ok((host, addresses)) => {
                    (slices::to_addresses(ports, &addresses), Ok(format!("{leader} at {host}")))
                }
                // Old addresses are better than none, unless they are those of a member that was replaced.
                Err(astray) => (
                    self.own().filter(|own| slices::leader_of(own) == leader).cloned().collect(),
                    Err(astray),
                ),
            },
        };
        let service = &self.follow.service;
        let outcome = self.traffic_policy().and(self.doubts()).and(outcome);
        let outcome = outcome.map(|place| format!("Service {service} routes to {place}"));
        (slices::marked(wanted, self.identity, service, leader), outcome)
    }

    /// Whether the Service could follow each member that may lead next.
    pub(crate) async fn try_successors(&self) -> Result<(), Astray> {
        let remote = self.fleet.hosts.keys().filter(|member| self.local_for(member).is_none());
        join_all(remote.map(|member| self.addresses(member)))
            .await
            .into_iter()
            .try_for_each(|found| found.map(drop))
            .map_err(|astray| Astray { reason: "NoStandbyAddress", ..astray })
    }

    fn ports(&self) -> Result<&[ServicePort], Astray> {
        let Some(spec) = self.service.and_then(|service| service.spec.as_ref()) else {
            let problem = "is listed in spec.follow but does not exist: create it without a selector, \
                outside the payload";
            return Err(self.astray("ServiceCannotFollow", problem));
        };
        if spec.selector.as_ref().is_some_and(|selector| !selector.is_empty()) || spec.external_name.is_some()
        {
            let problem = "has a selector or an externalName, so Flagship cannot route it to the leader: \
                remove the selector or externalName";
            return Err(self.astray("ServiceCannotFollow", problem));
        }
        let ports = spec.ports.as_deref().unwrap_or_default();
        if is_headless(spec) && ports.iter().any(|port| slices::target(port) != port.port) {
            let problem =
                "is headless, so its ports are not translated: make each port equal to its targetPort";
            return Err(self.astray("ServiceCannotFollow", problem));
        }
        Ok(ports)
    }

    /// Under a Local policy kube-proxy uses only endpoints on its own node, and another cluster's address is on none. The
    /// slices are written regardless: they serve the traffic that the policy does not cover, and the leader's own nodes.
    fn traffic_policy(&self) -> Result<(), Astray> {
        let Some(spec) = self.service.and_then(|service| service.spec.as_ref()) else { return Ok(()) };
        let is_local = |policy: &Option<String>| policy.as_deref() == Some("Local");
        let is_exposed = matches!(spec.type_.as_deref(), Some("NodePort" | "LoadBalancer"))
            || spec.external_ips.as_ref().is_some_and(|addresses| !addresses.is_empty());
        let (field, traffic) = if is_headless(spec) {
            // kube-proxy ignores such a Service.
            return Ok(());
        } else if is_local(&spec.internal_traffic_policy) {
            ("internalTrafficPolicy", "to its cluster IP")
        } else if is_exposed && is_local(&spec.external_traffic_policy) {
            ("externalTrafficPolicy", "from outside the cluster")
        } else {
            return Ok(());
        };
        let problem = format!(
            "has {field}: Local, so traffic {traffic} is dropped while the payload runs in another cluster: set it to Cluster"
        );
        Err(self.astray("ServiceCannotFollow", &problem))
    }

    fn local_for(&self, leader: &str) -> Option<&str> {
        self.follow.local.as_deref().filter(|_| leader == self.identity.member.as_str())
    }

    fn to_pods(&self, ports: &[ServicePort], local: &str) -> (Vec<EndpointSlice>, Result<String, Astray>) {
        let theirs = self.found.iter().filter(|slice| slices::is_of(slice, local));
        // Were the Service its own local one, the last leader's address would be copied for ever.
        let theirs: Vec<_> = theirs.filter(|slice| !slices::is_own(slice, self.identity)).collect();
        let wanted = slices::to_pods(ports, &theirs);
        let outcome = match ports.iter().find(|port| !wanted.iter().any(|slice| slices::serves(slice, port)))
        {
            None => Ok(format!("the local pods of Service {local}")),
            Some(port) => {
                let problem = format!(
                    "has no endpoints for port {}: it forwards to the pods of Service {local}, which is \
                     missing, has no ready pod, or has no port with the same name",
                    port.port
                );
                Err(self.astray("NoEndpoints", &problem))
            }
        };
        (wanted, outcome)
    }

    /// A list that lacks a member is not filled up from the daemons' addresses: that would hide a misspelt name.
    fn host(&self, member: &str) -> Result<&str, Astray> {
        let host = match self.follow.addresses.is_empty() {
            true => self.fleet.hosts.get(member).and_then(Option::as_ref),
            false => self.follow.addresses.get(member),
        };
        host.map(String::as_str).ok_or_else(|| {
            self.astray(
                "NoAddress",
                &format!(
                    "has no address for member {member}, so it cannot route traffic there: add one \
                    to this Service's addresses in spec.follow"
                ),
            )
        })
    }

    async fn addresses(&self, leader: &str) -> Result<(&str, Vec<IpAddr>), Astray> {
        let host = self.host(leader)?;
        let unusable = |why: &str| {
            self.astray("NoAddress", &format!("cannot use address {host} of member {leader}: {why}"))
        };
        // No text can name port 0, so it stands for none.
        let parsed = PeerAddress::parse(host, 0).ok().filter(|parsed| parsed.port() == 0);
        let parsed = parsed.ok_or_else(|| unusable("use an IP address or a DNS name, without a port"))?;
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((parsed.host(), 0))).await;
        let found = found
            .map_err(|_| unusable("the DNS lookup timed out"))?
            .map_err(|error| unusable(&error.to_string()))?;
        let found = found.map(|found| found.ip().to_canonical());
        let mut addresses: Vec<_> = found.filter(|address| self.can_lead_to(*address)).collect();
        // DNS shuffles its answers, and every difference would be a write.
        addresses.sort_unstable();
        addresses.dedup();
        addresses.truncate(MAX_ADDRESSES);
        if addresses.is_empty() {
            return Err(unusable(
                "it is a loopback or link-local address, or its IP family differs from the Service's",
            ));
        }
        Ok((host, addresses))
    }

    fn can_lead_to(&self, address: IpAddr) -> bool {
        let (family, is_link_local) = match address {
            IpAddr::V4(address) => ("IPv4", address.is_link_local()),
            IpAddr::V6(address) => ("IPv6", address.is_unicast_link_local()),
        };
        let families = self.service.and_then(|service| service.spec.as_ref()?.ip_families.as_ref());
        families.is_none_or(|families| families.iter().any(|one| one == family))
            && !(is_link_local || address.is_loopback() || address.is_unspecified() || address.is_multicast())
    }

    /// What is wrong, wherever the slices lead.
    fn doubts(&self) -> Result<(), Astray> {
        if self.fleet.leader.is_none() {
            return Err(self.astray(
                "NoLeader",
                "cannot follow the leader, because the fleet currently has none. Until one is elected, any \
                 endpoints that the Service still has point to the last leader",
            ));
        }
        let mut foreign = self.slices().filter(|slice| !slices::is_own(slice, self.identity));
        if let Some(slice) = foreign.find(|slice| slice.endpoints.iter().flatten().next().is_some()) {
            let problem = format!(
                "also routes to EndpointSlice {}, which this MultiCluster does not manage, so some traffic \
                 may miss the leader: find out what writes that EndpointSlice, and delete it if it is a \
                 leftover",
                slice.name_any()
            );
            return Err(self.astray("ForeignEndpoints", &problem));
        }
        Ok(())
    }

    fn slices(&self) -> impl Iterator<Item = &EndpointSlice> {
        self.found.iter().filter(|slice| slices::is_of(slice, &self.follow.service))
    }

    fn own(&self) -> impl Iterator<Item = &EndpointSlice> {
        self.slices().filter(|slice| slices::is_own(slice, self.identity))
    }

    fn astray(&self, reason: &'static str, problem: &str) -> Astray {
        Astray { reason, message: format!("Service {} {problem}", self.follow.service) }
    }
}

fn is_headless(spec: &ServiceSpec) -> bool {
    spec.cluster_ip.as_ref().is_some_and(|address| address.parse::<IpAddr>().is_err())
}

#[cfg(test)]
#[path = "route_tests.rs"]
mod tests;
