//! The two Services of a database in each cluster: `NAME-local` exposes this cluster's copy to the other cluster, and
//! `NAME-leader` routes clients to the primary.

use std::net::IpAddr;

use flagship_k8s_api::ConditionType;
use flagship_payload::ObjectId;
use flagship_types::PeerAddress;
use kube::api::Patch;
use serde_json::{Value, json};

use crate::application::member::Member;
use crate::application::objects::{FLEET_ANNOTATION, id_of};
use crate::cluster::Cluster;
use crate::connect::address::exposed_at;
use crate::exit::Stop;
use crate::install;
use crate::install::objects::{Named, items, kind};
use crate::protect::selection::unmarked;
use crate::writer::{Polled, WriterArgs, list, read};

pub(super) const PORT: u16 = 5432;
const CLUSTER_LABEL: &str = "cnpg.io/cluster";
/// Endings of annotations that name one particular load balancer or address, which two Services cannot share.
const IDENTIFYING: [&str; 7] = ["name", "-id", "/id", ".id", "allocations", "addresses", "dns-label"];
/// The annotations with which cloud providers make a load balancer internal.
const INTERNAL: [(&str, &str); 10] = [
    ("service.beta.kubernetes.io/aws-load-balancer-scheme", "internal"),
    ("service.beta.kubernetes.io/aws-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/aws-load-balancer-internal", "0.0.0.0/0"),
    ("service.beta.kubernetes.io/azure-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/alibaba-cloud-loadbalancer-address-type", "intranet"),
    ("service.beta.kubernetes.io/oci-load-balancer-internal", "true"),
    ("service.beta.kubernetes.io/openstack-internal-load-balancer", "true"),
    ("service.kubernetes.io/ibm-load-balancer-cloud-provider-ip-type", "private"),
    ("networking.gke.io/load-balancer-type", "Internal"),
    ("cloud.google.com/load-balancer-type", "Internal"),
];
const RESTRICT: &str =
    "spec.loadBalancerSourceRanges or your provider's annotation for an internal load balancer";

pub(super) struct Services {
    /// The manifest of `NAME-local`.
    pub(super) local: Value,
    /// Why they cannot be used or created.
    pub(super) errors: Vec<String>,
    /// Whether the user has created `NAME-local`.
    pub(super) is_users: bool,
    leader_metadata: Value,
    live_leader: Option<Value>,
}

pub(super) fn local_name(database: &ObjectId) -> String {
    format!("{}-local", database.name)
}

pub(super) fn leader_name(database: &ObjectId) -> String {
    format!("{}-leader", database.name)
}

/// Whether `protect` has created this Service.
pub(super) fn is_generated(service: &Value) -> bool {
    service["metadata"]["annotations"][FLEET_ANNOTATION].is_string()
}

/// Stands in for an address in checks and dry runs.
pub(super) fn pending() -> Result<PeerAddress, Stop> {
    PeerAddress::parse("pending.invalid", PORT).map_err(|error| Stop::failure(error.to_string()))
}

/// The ports of `NAME-leader`.
pub(super) fn ports(target: u16) -> Value {
    json!([{"name": "postgres", "port": PORT, "protocol": "TCP", "targetPort": target}])
}

impl Services {
    pub(super) async fn read(cluster: &Cluster, database: &ObjectId, fleet: &str) -> Result<Self, Stop> {
        let (context, namespace) = (&cluster.context, &database.namespace);
        let [local_name, leader_name] = [local_name(database), leader_name(database)]
            .map(|name| Named::new(kind("v1", "Service"), namespace, &name));
        let metadata = |of: &Named| json!({"name": of.name, "namespace": namespace, "annotations": {FLEET_ANNOTATION: fleet}});
        let mut errors = Vec::new();
        let own = format!(
            "create {local_name} yourself, as a LoadBalancer or NodePort Service like the one in \
             examples/database/services.yaml"
        );
        let local = match read(cluster, &local_name).await? {
            Some(live) => {
                let selector = &live["spec"]["selector"];
                let selects_primary = selector[CLUSTER_LABEL] == *database.name
                    && (selector["cnpg.io/instanceRole"] == "primary" || selector["role"] == "primary");
                if !selects_primary || !is_exposed(&live) {
                    errors.push(format!(
                        "{context}: {local_name} exists, but does not expose the database's primary: delete it, or {own}"
                    ));
                }
                let mut manifest = unmarked(&id_of(&live, namespace), &live);
                manifest["metadata"]["namespace"] = namespace.clone().into();
                manifest
            }
            None => {
                let daemon = read(cluster, &install::service()).await?.unwrap_or_default();
                if !is_exposed(&daemon) {
                    errors.push(format!(
                        "{context}: the daemon has no Service that the database's could imitate: {own}"
                    ));
                } else if let Some(why) = why_public(&daemon) {
                    errors.push(format!(
                        "{context}: the daemon's load balancer {why}, and one like it could expose PostgreSQL to the \
                         internet: {own}, with {RESTRICT}"
                    ));
                }
                like_the_daemons(&daemon, metadata(&local_name), &database.name)
            }
        };
        let live_leader = read(cluster, &leader_name).await?;
        if live_leader
            .as_ref()
            .is_some_and(|live| !is_generated(live) && live["spec"]["selector"].is_object())
        {
            errors.push(format!(
                "{context}: {leader_name} has a selector, so the daemon cannot route it: delete it"
            ));
        }
        Ok(Self {
            is_users: !is_generated(&local),
            local,
            errors,
            leader_metadata: metadata(&leader_name),
            live_leader,
        })
    }

    /// The manifest of `NAME-leader`. The daemon sends its traffic to the other cluster at the target port.
    pub(super) fn leader(&self, peer: &PeerAddress) -> Value {
        json!({"apiVersion": "v1", "kind": "Service", "metadata": self.leader_metadata, "spec": {"ports": ports(peer.port())}})
    }

    /// Whether `NAME-leader` still has the selector that `unprotect` gave it.
    pub(super) fn has_selector(&self) -> bool {
        self.live_leader.as_ref().is_some_and(|live| live["spec"]["selector"].is_object())
    }

    pub(super) async fn address(&self, cluster: &Cluster) -> Polled<PeerAddress> {
        let name = Named::of_manifest(&self.local);
        let service = read(cluster, &name).await?.unwrap_or_default();
        // The daemon's may be private because of a setting that was not copied, such as a fixed address.
        if let Some(why) = why_public(&service).filter(|_| !self.is_users) {
            return Err(Stop::failure(format!(
                "{}: {name} {why}, so it may be exposing PostgreSQL to the internet: delete it now, and create your \
                 own with {RESTRICT}",
                cluster.context
            )));
        }
        let ports = &service["spec"]["ports"];
        let port = items(ports).find(|port| port["targetPort"] == PORT).unwrap_or(&ports[0]);
        exposed_at(cluster, &service, port).await
    }

    pub(super) async fn wait_for_address(
        &self,
        writer: &WriterArgs,
        cluster: &Cluster,
    ) -> Result<PeerAddress, Stop> {
        if writer.dry_run {
            return self.address(cluster).await?.or_else(|_| pending());
        }
        let what = format!("the address of {}", Named::of_manifest(&self.local));
        writer.poll(&cluster.context, &what, async || self.address(cluster).await).await
    }

    /// Updates a `NAME-leader` that an earlier run has left. The fleet must have a leader.
    pub(super) async fn route_by_daemon(
        &self,
        writer: &WriterArgs,
        member: &Member,
        peer: &PeerAddress,
    ) -> Result<(), Stop> {
        let cluster = &member.cluster;
        let Some(live) = &self.live_leader else { return Ok(()) };
        let name = Named::of_manifest(&self.leader(peer));
        let mut ports = live["spec"]["ports"].clone();
        for port in ports.as_array_mut().into_iter().flatten() {
            port["targetPort"] = peer.port().into();
        }
        let patch = json!({"spec": {"selector": null, "ports": ports}});
        if super::manifests::changes(live, &patch) {
            writer.patch(cluster, &name, &Patch::Merge(&patch), "is routed by the daemon").await?;
        }
        // Kubernetes keeps the endpoints of a removed selector, which would send clients to a standby.
        let endpoints = kube::core::ApiResource { plural: "endpoints".into(), ..kind("v1", "Endpoints") };
        let endpoints = Named::new(endpoints, &name.namespace, &name.name);
        if read(cluster, &endpoints).await?.is_some() {
            // Clients depend on them until the daemon has written its own.
            wait_until_routed(writer, member).await?;
            writer.delete(cluster, &endpoints).await?;
        }
        let selector = format!(
            "kubernetes.io/service-name={},endpointslice.kubernetes.io/managed-by=endpointslice-controller.k8s.io",
            name.name
        );
        for slice in
            list(cluster, &kind("discovery.k8s.io/v1", "EndpointSlice"), &name.namespace, &selector).await?
        {
            writer.delete(cluster, &Named::of_manifest(&slice)).await?;
        }
        Ok(())
    }
}

pub(super) async fn wait_until_routed(writer: &WriterArgs, member: &Member) -> Result<(), Stop> {
    let is_routed = async || {
        let (state, which) = (member.state().await?, ConditionType::Followed);
        Ok(state.holds(which).map(drop).ok_or_else(|| state.why_not(which)))
    };
    writer.wait(member.context(), "the Service for clients", is_routed).await
}

fn is_exposed(service: &Value) -> bool {
    service["spec"]["type"] == "LoadBalancer" || service["spec"]["type"] == "NodePort"
}

/// Why the internet may reach this load balancer. Continues a sentence about it.
fn why_public(service: &Value) -> Option<&'static str> {
    let ranges: Vec<_> =
        items(&service["spec"]["loadBalancerSourceRanges"]).filter_map(Value::as_str).collect();
    let is_restricted = !ranges.is_empty() && !ranges.iter().any(|range| range.trim().ends_with("/0"));
    if is_restricted || service["spec"]["type"] != "LoadBalancer" {
        return None;
    }
    let is_internal = INTERNAL.iter().any(|(key, value)| service["metadata"]["annotations"][key] == *value);
    items(&service["status"]["loadBalancer"]["ingress"]).find_map(|ingress| {
        match ingress["ip"].as_str().and_then(|ip| ip.parse().ok()) {
            Some(ip) => (!is_private(ip)).then_some("has a public IP address"),
            None => (ingress["hostname"].is_string() && !is_internal)
                .then_some("has a host name and is not known to be internal"),
        }
    })
}

fn is_private(ip: IpAddr) -> bool {
    match ip {
        // 100.64.0.0/10 is shared address space, which VPNs use.
        IpAddr::V4(ip) => ip.is_private() || ip.is_loopback() || matches!(ip.octets(), [100, 64..=127, ..]),
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_loopback(),
    }
}

/// With the type and settings of the daemon's Service, such as those that make a load balancer internal.
fn like_the_daemons(daemon: &Value, mut metadata: Value, database: &str) -> Value {
    let daemon = unmarked(&id_of(daemon, ""), daemon);
    for (key, value) in daemon["metadata"]["annotations"].as_object().into_iter().flatten() {
        let is_address = value
            .as_str()
            .is_some_and(|text| text.split(',').any(|one| one.trim().parse::<IpAddr>().is_ok()));
        if !is_address && !IDENTIFYING.iter().any(|ending| key.ends_with(ending)) {
            metadata["annotations"][key] = value.clone();
        }
    }
    let mut spec = json!({"selector": {CLUSTER_LABEL: database, "cnpg.io/instanceRole": "primary"}, "ports": ports(PORT)});
    for field in ["type", "loadBalancerClass", "loadBalancerSourceRanges"] {
        json_patch::merge(&mut spec, &json!({field: daemon["spec"][field]}));
    }
    json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
}
