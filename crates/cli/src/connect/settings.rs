//! The cluster settings of an installed daemon or witness, as its Deployment has them.
//!
//! `connect` writes them as environment variables: `kubectl apply` and Helm merge those by name, so an upgrade by either
//! keeps them. They would replace the list of arguments.

use flagship_types::{MemberName, PeerAddress};
use serde_json::{Value, json};

use crate::install::objects::items;
use crate::witness::address;

/// Annotation on the daemon's Deployment: the address of the witness among its peers.
pub(super) const WITNESS_ANNOTATION: &str = "kube-vip.io/witness";
/// The name of the witness that `connect` sets up.
pub(crate) const WITNESS: &str = "witness";

/// A flag, and the variable that stands in for it.
#[derive(Clone, Copy)]
pub(super) struct Setting {
    pub(super) flag: &'static str,
    pub(super) variable: &'static str,
}

pub(super) const NAME: Setting = Setting { flag: "--cluster-name", variable: "FLAGSHIP_CLUSTER_NAME" };
pub(super) const ADDRESS: Setting =
    Setting { flag: "--cluster-address", variable: "FLAGSHIP_CLUSTER_ADDRESS" };
pub(super) const PEERS: Setting = Setting { flag: "--peer", variable: "FLAGSHIP_PEER" };
pub(super) const WITNESS_ADDRESS: Setting =
    Setting { flag: "--service-address", variable: "FLAGSHIP_SERVICE_ADDRESS" };

/// The container that runs Flagship. Sidecars may have been added before it.
pub(super) fn container(deployment: &Value) -> &Value {
    let all = &deployment["spec"]["template"]["spec"]["containers"];
    items(all).find(|one| one["name"] == "manager" || one["name"] == "witness").unwrap_or(&all[0])
}

impl Setting {
    /// Its values among the arguments, which win over the variable.
    pub(super) fn flags(self, deployment: &Value) -> Vec<&str> {
        let args: Vec<&str> = items(&container(deployment)["args"]).filter_map(Value::as_str).collect();
        let value = |(at, arg): (usize, &&str)| match arg.strip_prefix(self.flag)? {
            "" => args.get(at + 1).copied(),
            _ => args[at].split_once('=').filter(|(flag, _)| *flag == self.flag).map(|(_, value)| value),
        };
        args.iter().enumerate().filter_map(value).flat_map(|value| value.split(',')).collect()
    }

    pub(super) fn values(self, deployment: &Value) -> Vec<&str> {
        let mut values = self.flags(deployment);
        if values.is_empty() {
            let variable = items(&container(deployment)["env"]).filter(|one| one["name"] == self.variable);
            values
                .extend(variable.filter_map(|one| one["value"].as_str()).flat_map(|value| value.split(',')));
        }
        values
    }

    pub(super) fn addresses(self, deployment: &Value) -> Vec<PeerAddress> {
        self.values(deployment).into_iter().filter_map(|value| address(value).ok()).collect()
    }

    pub(super) fn to(self, value: &str) -> Value {
        json!({"name": self.variable, "value": value})
    }
}

/// The name in its cluster identity; `None` if it has none.
pub(crate) fn cluster_name(deployment: &Value) -> Option<MemberName> {
    MemberName::new(NAME.values(deployment).first()?).ok()
}

/// Whether the daemon runs with `--allow-cross-namespace`.
pub(crate) fn allows_cross_namespace(deployment: &Value) -> bool {
    let setting = Setting { flag: "--allow-cross-namespace", variable: "FLAGSHIP_ALLOW_CROSS_NAMESPACE" };
    items(&container(deployment)["args"]).any(|arg| arg == setting.flag)
        || setting.values(deployment) == ["true"]
}

/// Where the daemon's witness is, if `connect` has set one up.
pub(crate) fn witness_address(deployment: &Value) -> Option<PeerAddress> {
    address(deployment["metadata"]["annotations"][WITNESS_ANNOTATION].as_str()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_win_over_variables_in_every_spelling() {
        let deployment = |args: Value| {
            let manager =
                json!({"name": "manager", "args": args, "env": [NAME.to("east"), PEERS.to("a,b:1")]});
            json!({"spec": {"template": {"spec": {"containers": [{"name": "sidecar"}, manager]}}}})
        };
        let plain = deployment(json!(["run", "--peers-of-a-later-release=x"]));
        assert_eq!((NAME.values(&plain), PEERS.values(&plain)), (vec!["east"], vec!["a", "b:1"]));
        let flagged = deployment(json!(["run", "--cluster-name", "west", "--peer=c,d", "--peer", "e"]));
        assert_eq!((NAME.values(&flagged), PEERS.values(&flagged)), (vec!["west"], vec!["c", "d", "e"]));
    }
}
