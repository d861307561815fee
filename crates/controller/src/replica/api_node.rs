//! Whether the only API server of this cluster runs on one node, and on which: a daemon that dies with it takes the way along
//! on which another replica would stop the payload.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use tokio::sync::watch;
use tracing::debug;

use crate::api::request::{Caller, Verb};
use crate::daemon::tasks::tell;

/// What kubeadm and those that build on it put on nodes with an API server. Managed clusters show none of these.
const LABEL: &str = "node-role.kubernetes.io/control-plane";
/// Nodes seldom change.
const AGAIN: Duration = Duration::from_secs(300);
const AFTER_FAILURE: Duration = Duration::from_secs(30);

/// Tells the node's name for as long as this is polled; `None`: there are more, or none that is known.
pub(crate) async fn look_out(client: Client, caller: Caller, told: watch::Sender<Option<String>>) {
    let nodes: Api<Node> = Api::all(client);
    let params = ListParams::default().labels(LABEL).limit(2);
    loop {
        let pause = match caller.call(Verb::Get, nodes.list_metadata(&params)).await {
            Ok(found) => {
                tell(&told, only(found.items.iter().map(ResourceExt::name_any).collect()));
                AGAIN
            }
            // Without the right to look nothing is claimed of it.
            Err(error) => {
                debug!(%error, "cannot determine which nodes the API server runs on");
                AFTER_FAILURE
            }
        };
        tokio::time::sleep(pause).await;
    }
}

fn only(mut nodes: Vec<String>) -> Option<String> {
    nodes.pop().filter(|_| nodes.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_of_several_is_not_the_only_one() {
        assert_eq!(only(vec!["n1".into()]), Some("n1".into()));
        assert_eq!(only(vec!["n1".into(), "n2".into()]), None);
        assert_eq!(only(Vec::new()), None);
    }
}
