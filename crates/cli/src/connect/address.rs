//! The address at which other clusters reach a Service.

use flagship_types::PeerAddress;
use serde_json::Value;

use crate::cluster::Cluster;
use crate::install::objects::{items, kind};
use crate::install::verify;
use crate::writer::{Polled, list};

/// `port` is one of the ports of this NodePort or LoadBalancer Service.
pub(crate) async fn exposed_at(cluster: &Cluster, service: &Value, port: &Value) -> Polled<PeerAddress> {
    let (host, port, missing) = match service["spec"]["type"] == "NodePort" {
        true => (
            node_address(&list(cluster, &kind("v1", "Node"), "", "").await?),
            &port["nodePort"],
            "no ready node has an internal IP address",
        ),
        false => {
            (verify::address(service).map(Into::into), &port["port"], "no load balancer has assigned one yet")
        }
    };
    let port = serde_json::from_value(port.clone());
    let address = host.and_then(|host: String| PeerAddress::parse(&host, port.ok()?).ok());
    Ok(address.ok_or_else(|| missing.into()))
}

fn node_address(nodes: &[Value]) -> Option<String> {
    let is_ready = |node: &&Value| {
        items(&node["status"]["conditions"]).any(|one| one["type"] == "Ready" && one["status"] == "True")
    };
    let mut addresses = nodes.iter().filter(is_ready).flat_map(|node| items(&node["status"]["addresses"]));
    addresses.find(|one| one["type"] == "InternalIP")?["address"].as_str().map(Into::into)
}
