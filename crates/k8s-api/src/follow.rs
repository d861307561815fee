//! Services that lead to wherever the payload runs: `spec.follow`. What the schema lets through never makes the spec
//! invalid: a misspelt address must not keep a leader from joining its fleet.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::spec::DNS_LABEL;

/// A Service that routes to the payload in whichever cluster it runs.
#[derive(KubeSchema, Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Follow {
    /// The Service that clients use. Create it in the MultiCluster's namespace, without a selector and
    /// outside the payload; the daemon manages its EndpointSlices.
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub service: String,
    /// The Service that selects the payload's pods. Its endpoints are used while this member is the leader.
    /// If unset, this member's own address is used, as for any other leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = DNS_LABEL))]
    pub local: Option<String>,
    /// For each member that can lead, the IP address or DNS name at which other clusters reach its payload,
    /// on the Service's targetPorts. Defaults to the address of the leader's daemon.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub addresses: BTreeMap<String, String>,
}
