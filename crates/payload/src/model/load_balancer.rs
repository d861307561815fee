//! Whether a LoadBalancer Service is kept for its address.

use serde_json::Value;

use crate::model::json::{items, text};

/// Parts of annotation keys that pin an address without spelling it out.
const PINNING: [&str; 6] = [
    "loadbalancerips",
    "eip-allocations",
    "private-ipv4-addresses",
    "pip-name",
    "ip-addresses",
    "lb-ipam-ips",
];
/// Parts of annotation keys that have the address published.
const PUBLISHING: [&str; 3] = ["external-dns", "dns.gardener.cloud/", "coredns.io/hostname"];

/// The addresses and host names that a provider has given a Service.
pub(crate) fn addresses(service: &Value) -> Vec<&str> {
    let ingress = items(&service["status"]["loadBalancer"]["ingress"])
        .filter(|_| service["spec"]["type"] == "LoadBalancer");
    ingress.filter_map(|one| one["ip"].as_str().or(one["hostname"].as_str())).collect()
}

/// Why the Service would keep drawing traffic in a cluster without its pods. `None`: it would not.
pub(crate) fn draws_traffic(service: &Value) -> Option<&'static str> {
    let spec = &service["spec"];
    let annotations = || service["metadata"]["annotations"].as_object().into_iter().flatten();
    let has_key = |parts: &[&str]| {
        annotations().any(|(key, _)| parts.iter().any(|part| key.to_ascii_lowercase().contains(part)))
    };
    let addresses = addresses(service);
    let names_address = annotations()
        .flat_map(|(_, value)| text(value).split(','))
        .any(|one| addresses.contains(&one.trim()));
    if has_key(&PUBLISHING) {
        Some("if the Service were kept, its address would stay in DNS with no pods behind it")
    } else if !text(&spec["loadBalancerIP"]).is_empty()
        || items(&spec["externalIPs"]).next().is_some()
        || names_address
        || has_key(&PINNING)
    {
        Some("its address is pinned and may be a floating IP that the next leader needs")
    } else if spec["selector"].as_object().is_none_or(serde_json::Map::is_empty) {
        Some("it has no selector, so if it were kept, it could still route traffic after the payload stops")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pinned_or_published_address_draws_traffic() {
        let draws = |key: &str, value: &str, spec: Value| {
            let mut service = json!({"metadata": {"annotations": {key: value}}, "spec": spec,
                "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}});
            service["spec"]["type"] = json!("LoadBalancer");
            draws_traffic(&service).is_some()
        };
        let plain = || json!({"selector": {"app": "web"}});
        assert!(!draws("service.beta.kubernetes.io/aws-load-balancer-type", "nlb", plain()));
        assert!(!draws("example.org/allow", "192.0.2.70", plain()));
        for (key, value) in [
            ("kube-vip.io/loadbalancerIPs", "0.0.0.0"),
            ("lbipam.cilium.io/ips", "2001:db8::7, 192.0.2.7"),
            ("service.beta.kubernetes.io/azure-pip-name", "shop"),
            ("external-dns.alpha.kubernetes.io/hostname", "shop.example.org"),
        ] {
            assert!(draws(key, value, plain()), "{key}");
        }
        assert!(draws("a", "b", json!({"selector": {"app": "web"}, "loadBalancerIP": "192.0.2.7"})));
        assert!(draws("a", "b", json!({})));
    }
}
