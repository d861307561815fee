//! The standby replica tries whether it could stop the payload, as the acting one does: one that could not does not protect
//! anybody.

use std::convert::Infallible;
use std::sync::Arc;

use flagship_k8s_api::internal::MultiCluster;
use flagship_payload::{Inventory, Owner};
use tokio::sync::watch;
use tracing::warn;

use crate::daemon::context::Context;
use crate::daemon::tasks::tell;
use crate::member::fallback;
use crate::member::promised::Promised;
use crate::payload::connection::Connections;
use crate::payload::stops::{SOON, Trials};

/// Tells why this replica could not, for as long as this is polled, after two refusals in a row.
pub(crate) async fn try_to_stop(
    context: Arc<Context>,
    namespace: String,
    object: watch::Receiver<Arc<MultiCluster>>,
    unable: watch::Sender<Option<String>>,
) -> Infallible {
    let connections = Connections::default();
    let name = object.borrow().metadata.name.clone().unwrap_or_default();
    let mut trials = Trials::new(Arc::clone(&context), Owner { namespace: namespace.clone(), name });
    let mut refused_before = false;
    loop {
        let tried = {
            let object = object.borrow().clone();
            let status = object.status.as_ref();
            let promised = status.and_then(Promised::of);
            let inventory =
                status.map(|status| Inventory::from_status(&status.inventory)).unwrap_or_default();
            match (promised, fallback::effective(&object)) {
                (Some(promised), Some(settings)) if !inventory.is_empty() => {
                    let cluster = connections.to(&settings.destination, &context, &namespace);
                    trials.would_stop(&cluster, &inventory, promised.stop_grace).await.map(drop)
                }
                _ => {
                    trials.rest();
                    Ok(())
                }
            }
        };
        match tried {
            Ok(()) => {
                tell(&unable, None);
                refused_before = false;
                trials.pause().await;
            }
            Err(error) => {
                if refused_before && tell(&unable, Some(error.clone())) {
                    warn!(error, "this standby replica would be unable to stop the payload if it took over");
                }
                refused_before = true;
                tokio::time::sleep(SOON).await;
            }
        }
    }
}
