//! Cluster identities: the fleet and member name of a MultiCluster, and the settings that its daemon supplies.

use flagship_types::{Callsign, MemberName, PeerAddress};

use crate::internal::{MultiCluster, Settings};

/// What a daemon is told once for all fleets that use its cluster's identity.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterSettings {
    /// The name in the cluster's certificate, and its member name in those fleets.
    pub name: MemberName,
    /// Where other clusters reach it.
    pub address: Option<PeerAddress>,
    /// The other clusters and the witness.
    pub peers: Vec<PeerAddress>,
}

impl ClusterSettings {
    /// Without an address or peers.
    pub fn new(name: MemberName) -> Self {
        Self { name, address: None, peers: Vec::new() }
    }
}

impl Settings {
    /// Fills in the addresses that the spec of a scoped fleet leaves out.
    pub fn in_cluster(mut self, cluster: &ClusterSettings) -> Self {
        if !self.callsign.is_scoped() {
            return self;
        }
        if self.advertised.is_none() && self.service.is_none() {
            self.advertised.clone_from(&cluster.address);
        }
        if self.seeds.is_empty() {
            // All clusters may be given the same list.
            self.seeds
                .extend(cluster.peers.iter().filter(|peer| Some(*peer) != cluster.address.as_ref()).cloned());
        }
        self
    }
}

impl MultiCluster {
    /// Whether `spec.callsign` has the form `./NAME`.
    pub fn uses_cluster_identity(&self) -> bool {
        self.spec.callsign.as_deref().is_some_and(|callsign| callsign.starts_with(Callsign::RELATIVE))
    }

    /// The fleet that the spec names, valid or not; empty without a callsign.
    pub fn fleet(&self) -> String {
        let callsign = self.spec.callsign.as_deref().unwrap_or_default();
        match callsign.strip_prefix(Callsign::RELATIVE) {
            Some(name) => format!("{}/{name}", self.metadata.namespace.as_deref().unwrap_or_default()),
            None => callsign.to_owned(),
        }
    }

    /// Its name in the fleet. `None`: that is its cluster's name, which no daemon has written yet.
    pub fn member_name(&self) -> Option<&str> {
        let stored = self.status.as_ref().and_then(|status| status.member.as_deref());
        stored.or(self.metadata.name.as_deref().filter(|_| !self.uses_cluster_identity()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn addresses(spec: &Value) -> (Option<String>, Vec<String>) {
        let mut object = MultiCluster::new("web", serde_json::from_value(spec.clone()).unwrap());
        object.metadata.namespace = Some("shop".into());
        let address = |host| PeerAddress::parse(host, 9990).unwrap();
        let mut cluster = ClusterSettings::new("east".parse().unwrap());
        (cluster.address, cluster.peers) = (Some(address("east")), vec![address("east"), address("west")]);
        let settings = object.settings().unwrap().in_cluster(&cluster);
        assert_eq!(settings.callsign.as_str(), object.fleet());
        let host = |address: &PeerAddress| address.host().to_owned();
        (settings.advertised.as_ref().map(host), settings.seeds.iter().map(host).collect())
    }

    #[test]
    fn the_clusters_addresses_are_defaults_for_scoped_fleets_only() {
        assert_eq!(addresses(&json!({"callsign": "./web"})), (Some("east".into()), vec!["west".into()]));
        assert_eq!(addresses(&json!({"callsign": "web"})), (None, vec![]));
        let own = json!({"callsign": "./web", "serviceAddress": "lb", "fleet": ["north"]});
        assert_eq!(addresses(&own), (Some("lb".into()), vec!["north".into()]));
        assert_eq!(addresses(&json!({"callsign": "./web", "serviceRef": {"name": "lb"}})).0, None);
    }
}
