//! The name and addresses with which an object joins its fleet: its own, or those of its cluster.

use flagship_k8s_api::FieldError;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus, Settings};
use flagship_types::{Callsign, MemberName};
use kube::ResourceExt as _;

use crate::daemon::context::Context;

/// Why an object has no name under which it could join.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Nameless {
    #[error(
        "a spec.callsign that begins with ./ names this member after its cluster, but this daemon was \
         started without --cluster-name: see docs/cluster-identities.md"
    )]
    NoClusterName,
    #[error(
        "this member joined its fleet as cluster {stored}, but the daemon now has --cluster-name \
         {configured}. Restore the old name. To join as a new member instead, delete and recreate this \
         MultiCluster, which stops its payload in this cluster"
    )]
    Renamed { stored: String, configured: MemberName },
}

impl Nameless {
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::NoClusterName => "NoClusterIdentity",
            Self::Renamed { .. } => "ClusterRenamed",
        }
    }
}

impl Context {
    /// The object's settings, with the cluster's addresses as defaults.
    pub(crate) fn settings(&self, object: &MultiCluster) -> Result<Settings, Vec<FieldError>> {
        object.settings().map(|settings| self.complete(settings))
    }

    pub(crate) fn complete(&self, settings: Settings) -> Settings {
        match &self.cluster {
            Some(cluster) => settings.in_cluster(cluster),
            None => settings,
        }
    }

    /// The cluster's name if the member goes by it in this fleet. Votes are never carried over to another name: the
    /// cluster would count twice.
    pub(crate) fn cluster_name(
        &self,
        object: &MultiCluster,
        callsign: &Callsign,
        status: Option<&MultiClusterStatus>,
    ) -> Result<Option<MemberName>, Nameless> {
        if !callsign.is_scoped() {
            return Ok(None);
        }
        let configured = self.cluster.as_ref().ok_or(Nameless::NoClusterName)?.name.clone();
        let record = status.filter(|status| {
            status.callsign.as_deref() == Some(callsign.as_str())
                && status.object_uid.as_ref().is_none_or(|uid| Some(uid) == object.uid().as_ref())
        });
        match record.and_then(|status| status.member.clone()) {
            Some(stored) if stored != configured.as_str() => Err(Nameless::Renamed { stored, configured }),
            _ => Ok(Some(configured)),
        }
    }
}
