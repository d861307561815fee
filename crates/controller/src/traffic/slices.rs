//! The EndpointSlices of a Service that follows the lead. Pure: `follower` reads and writes them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{FOLLOWS_LABEL, LEADER_ANNOTATION, owner_label};
use k8s_openapi::api::core::v1::ServicePort;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{Resource, ResourceExt};

use crate::daemon::context::Identity;

/// The label by which Kubernetes knows the Service of a slice.
pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// Keeps Kubernetes' own controllers away from a slice.
const MANAGED_BY: (&str, &str) = ("endpointslice.kubernetes.io/managed-by", "flagship.kube-vip.io");

/// To the pods that the slices of the local Service have. A port of theirs belongs to the one of `ports` with its name,
/// or to the only one.
pub(crate) fn to_pods(ports: &[ServicePort], local: &[&EndpointSlice]) -> Vec<EndpointSlice> {
    let copy = |slice: &&EndpointSlice| {
        let theirs = slice.ports.as_deref().unwrap_or_default();
        let number = |port: &ServicePort| match (ports, theirs) {
            ([_], [only]) => only.port,
            _ => theirs.iter().find(|their| is_named_as(their, port))?.port,
        };
        let ports = ports.iter().filter_map(|port| Some(leading_to(number(port)?, port))).collect();
        EndpointSlice { ports: Some(ports), ..(*slice).clone() }
    };
    local.iter().map(copy).collect()
}

/// To these addresses, at the Service's target ports.
pub(crate) fn to_addresses(ports: &[ServicePort], addresses: &[IpAddr]) -> Vec<EndpointSlice> {
    let endpoint = |address: &IpAddr| Endpoint {
        addresses: vec![address.to_string()],
        // Kubernetes takes silence for ready, but not every gateway does.
        conditions: Some(EndpointConditions {
            ready: Some(true),
            serving: Some(true),
            terminating: Some(false),
        }),
        ..Endpoint::default()
    };
    let (v4, v6): (Vec<IpAddr>, _) = addresses.iter().partition(|address| address.is_ipv4());
    let families = [("IPv4", v4), ("IPv6", v6)].into_iter().filter(|(_, addresses)| !addresses.is_empty());
    let slices = families.map(|(family, addresses)| EndpointSlice {
        address_type: family.into(),
        endpoints: Some(addresses.iter().map(endpoint).collect()),
        ports: Some(ports.iter().map(|port| leading_to(target(port), port)).collect()),
        ..EndpointSlice::default()
    });
    slices.collect()
}

/// Names and marks them as this member's slices of `service`. The names are the same whoever leads, so that one write
/// moves the traffic. There is always one, if only to remember the leader.
pub(crate) fn marked(
    mut slices: Vec<EndpointSlice>,
    identity: &Identity,
    service: &str,
    leader: &str,
) -> Vec<EndpointSlice> {
    if slices.is_empty() {
        let (address_type, endpoints) = ("IPv4".into(), Some(Vec::new()));
        slices.push(EndpointSlice { address_type, endpoints, ..EndpointSlice::default() });
    }
    let follower = owner_label(&identity.namespace, &identity.name);
    let labels = [MANAGED_BY, (SERVICE_LABEL, service), (FOLLOWS_LABEL, &follower)];
    let owner = OwnerReference {
        api_version: MultiCluster::api_version(&()).into(),
        kind: MultiCluster::kind(&()).into(),
        name: identity.name.clone(),
        uid: identity.uid.clone(),
        ..OwnerReference::default()
    };
    let mut numbers = BTreeMap::new();
    for slice in &mut slices {
        // The family of a slice cannot be changed, so it is a part of the name.
        let family = slice.address_type.to_lowercase();
        let number = numbers.entry(family.clone()).and_modify(|number| *number += 1).or_insert(1);
        slice.metadata = ObjectMeta {
            name: Some(format!("{service}-{:.8}-{family}-{number}", identity.uid)),
            labels: Some(labels.map(|(key, value)| (key.into(), value.into())).into()),
            annotations: Some([(LEADER_ANNOTATION.into(), leader.into())].into()),
            owner_references: Some(vec![owner.clone()]),
            ..ObjectMeta::default()
        };
    }
    slices
}

/// The port at the leader's address.
pub(crate) fn target(port: &ServicePort) -> i32 {
    match port.target_port {
        Some(IntOrString::Int(target)) => target,
        // A name means something only to a pod.
        Some(IntOrString::String(_)) | None => port.port,
    }
}

pub(crate) fn is_of(slice: &EndpointSlice, service: &str) -> bool {
    slice.labels().get(SERVICE_LABEL).is_some_and(|name| name == service)
}

pub(crate) fn is_own(slice: &EndpointSlice, identity: &Identity) -> bool {
    slice.labels().get(FOLLOWS_LABEL) == Some(&owner_label(&identity.namespace, &identity.name))
}

/// The member that it was written for; empty if nobody had led.
pub(crate) fn leader_of(slice: &EndpointSlice) -> &str {
    slice.annotations().get(LEADER_ANNOTATION).map_or("", String::as_str)
}

/// Whether it gives a client of this port somewhere to go.
pub(crate) fn serves(slice: &EndpointSlice, port: &ServicePort) -> bool {
    let is_ready = |endpoint: &Endpoint| endpoint.conditions.as_ref().and_then(|it| it.ready) != Some(false);
    slice.ports.iter().flatten().any(|own| is_named_as(own, port))
        && slice.endpoints.iter().flatten().any(is_ready)
}

fn is_named_as(own: &EndpointPort, port: &ServicePort) -> bool {
    own.name.as_deref().unwrap_or_default() == port.name.as_deref().unwrap_or_default()
}

fn leading_to(number: i32, port: &ServicePort) -> EndpointPort {
    EndpointPort {
        name: Some(port.name.clone().unwrap_or_default()),
        port: Some(number),
        protocol: port.protocol.clone(),
        app_protocol: port.app_protocol.clone(),
    }
}
