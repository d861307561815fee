//! `flagship status --discover`: which contexts of the kubeconfig have members.

use std::collections::BTreeSet;

use flagship_k8s_api::internal::MultiCluster;
use futures::future::join_all;

use crate::args::ClusterArgs;
use crate::cluster::{Cluster, ClusterError, Connection, connect_all};
use crate::hints::quoted;

/// What was found.
pub(super) struct Discovery {
    /// The clusters that have members, each once, and those that could not be asked.
    pub(super) connections: Vec<Connection>,
    /// What asks the former again.
    pub(super) args: ClusterArgs,
}

pub(super) async fn discover(args: &ClusterArgs) -> Discovery {
    let searches = connect_all(args)
        .await
        .into_iter()
        .map(async |(context, cluster)| (context, async { search(cluster?, args).await }.await));
    let mut found =
        Discovery { connections: Vec::new(), args: ClusterArgs { contexts: Vec::new(), ..args.clone() } };
    let (mut contexts, mut seen) = (Vec::new(), BTreeSet::new());
    for (context, result) in join_all(searches).await {
        match result {
            Ok((cluster, objects)) => {
                // Several contexts may lead to one cluster, and its members would be shown twice.
                let before = seen.len();
                seen.extend(objects.into_iter().map(identity));
                if seen.len() > before {
                    found.args.all_namespaces |= cluster.namespace.is_none();
                    contexts.push(context.clone());
                    found.connections.push((context, Ok(cluster)));
                }
            }
            Err(error) => found.connections.push((context, Err(error))),
        }
    }
    let can_be_a_list = !contexts.is_empty() && !contexts.iter().any(|context| context.contains(','));
    found.args.contexts = if can_be_a_list { vec![contexts.join(",")] } else { contexts };
    found
}

/// Tells objects apart, by whatever address their cluster is reached. One that was cloned with its etcd has another holder.
fn identity(object: MultiCluster) -> [Option<String>; 3] {
    [object.metadata.uid, object.metadata.name, object.status.and_then(|status| status.holder)]
}

/// The members of a cluster, and the cluster as it has to be asked for them: in all namespaces only if need be.
async fn search(cluster: Cluster, args: &ClusterArgs) -> Result<(Cluster, Vec<MultiCluster>), ClusterError> {
    let everywhere = Cluster { namespace: args.named_namespace().map(Into::into), ..cluster.clone() };
    // Whoever may not look into all namespaces may still look into their own.
    let (all, own) = tokio::join!(everywhere.objects_if_installed(), cluster.objects_if_installed());
    match all {
        Ok(Some(all)) if all.iter().any(|one| one.metadata.namespace != cluster.namespace) => {
            Ok((everywhere, all))
        }
        Ok(all) => Ok((cluster, all.unwrap_or_default())),
        // With none there, it is not known whether the cluster has members.
        Err(error) => own?.filter(|own| !own.is_empty()).map(|own| (cluster, own)).ok_or(error),
    }
}

impl Discovery {
    /// How to do without the search next time.
    pub(super) fn advice(&self) -> String {
        let namespaces = match (&self.args.namespace, self.args.all_namespaces) {
            (Some(namespace), _) => format!(" (also pass -n {namespace} to each command)"),
            (None, true) => " (also pass -A to each command)".into(),
            (None, false) => String::new(),
        };
        match self.args.contexts.as_slice() {
            [] => "No MultiClusters found in any reachable context.\n".into(),
            [list] => format!(
                "To use these clusters by default{namespaces}:\nexport FLAGSHIP_CONTEXTS={}\n",
                quoted(list)
            ),
            _ => format!(
                "A context name contains a comma, so pass each context with its own --context{namespaces}.\n"
            ),
        }
    }
}
