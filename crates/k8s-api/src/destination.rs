//! Where a payload is applied, and with whose rights.

use crate::internal::MultiClusterSpec;
use crate::{ApplySpec, Fencing, FieldError, KubeConfigRef, Mode};

/// Where a payload is applied, and with whose rights.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Destination {
    /// The ServiceAccount of the object's namespace that it is applied as; `None`: the daemon itself.
    pub service_account: Option<String>,
    /// The Secret of the object's namespace that leads to another cluster; `None`: the daemon's own cluster.
    pub kube_config: Option<KubeConfigRef>,
}

impl ApplySpec {
    /// As it stands, also in a spec that is not valid otherwise: what is there has to be found.
    pub fn destination(&self) -> Destination {
        let service_account = self.service_account_name.clone().filter(|name| !name.is_empty());
        let mut kube_config = self.kube_config.as_ref().map(|kube_config| kube_config.secret_ref.clone());
        if let Some(secret) = &mut kube_config {
            secret.key.take_if(|key| key.is_empty());
        }
        Destination { service_account, kube_config }
    }
}

impl MultiClusterSpec {
    /// Where the payload goes. What promises that it ends in time, or that no old leader writes, holds in the daemon's own
    /// cluster only: another one may be cut off from it while it goes on.
    pub(crate) fn checked_destination(&self, wrong: &mut Vec<FieldError>) -> Destination {
        let destination = self.apply.destination();
        if destination.kube_config.is_some() {
            let mut refuse = |with: &str| {
                let message = format!(
                    "cannot be used with {with}, which works only in the daemon's own cluster: remove \
                     one of them, or run a daemon in the remote cluster"
                );
                wrong.push(FieldError::new("spec.apply.kubeConfig", message));
            };
            if self.election.mode == Some(Mode::Quorum) {
                refuse("spec.election.mode: Quorum");
            }
            if self.election.fencing == Some(Fencing::AdmissionPolicy) {
                refuse("spec.election.fencing: AdmissionPolicy");
            }
        }
        if destination.service_account.is_some() && self.election.fencing == Some(Fencing::AdmissionPolicy) {
            wrong.push(FieldError::new(
                "spec.apply.serviceAccountName",
                "cannot be used with spec.election.fencing: AdmissionPolicy, which covers only writes by \
                 the daemon's own ServiceAccount: remove one of them",
            ));
        }
        destination
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn spec(election: &serde_json::Value) -> MultiClusterSpec {
        let spec = json!({
            "callsign": "federation",
            "apply": {"serviceAccountName": "shop", "kubeConfig": {"secretRef": {"name": "edge-kubeconfig"}}},
            "election": election,
        });
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn it_is_read_as_it_stands() {
        let Destination { service_account, kube_config } = spec(&json!({})).settings().unwrap().destination;
        assert_eq!(service_account.as_deref(), Some("shop"));
        assert_eq!(kube_config, Some(KubeConfigRef { name: "edge-kubeconfig".into(), key: None }));
        assert_eq!(ApplySpec::default().destination(), Destination::default());
    }

    #[test]
    fn what_holds_in_this_cluster_only_is_refused_for_another() {
        let quorum = spec(&json!({"mode": "Quorum", "voters": ["a"]}));
        let fenced = spec(&json!({"fencing": "AdmissionPolicy"}));
        for (spec, named) in [(quorum, "Quorum"), (fenced, "AdmissionPolicy")] {
            let wrong = spec.settings().unwrap_err();
            assert_eq!(wrong[0].path, "spec.apply.kubeConfig");
            assert!(wrong[0].message.contains(named), "{}", wrong[0]);
        }
    }
}
