//! The connection that a payload goes over: to the daemon's own cluster or to another one (`spec.apply.kubeConfig`), with
//! the daemon's rights or those of a ServiceAccount (`spec.apply.serviceAccountName`, `--default-service-account`).

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use flagship_k8s_api::{Destination, LOCAL_LEASE_POLL};
use flagship_payload::{CALL_TIMEOUT, Cluster, Verb, client_to};
use kube::Client;
use tracing::debug;

use crate::api::request::{self, Caller};
use crate::daemon::context::Context;
use crate::daemon::ports::Observer;

/// The payload's requests, counted with all others.
struct Counter(Arc<dyn Observer>);

impl flagship_payload::Observer for Counter {
    fn request(&self, verb: Verb, code: u16, _took: Duration) {
        self.0.api_request(verb.as_str(), code);
    }
}

fn cluster(context: &Context, client: Client) -> Cluster {
    Cluster::new(client, CALL_TIMEOUT, Arc::new(Counter(Arc::clone(&context.observer))))
}

/// A connection to the daemon's own cluster, with its own rights: for what a payload is read from, and for gates.
pub(crate) fn home(context: &Context) -> Cluster {
    cluster(context, context.client.clone())
}

/// Asks another cluster whether it is there, as often as the replica lease asks the own one. What it says, the caller knows.
pub(crate) async fn ask_whether_there(cluster: Cluster, caller: Caller) {
    loop {
        if let Err(error) = caller.call(request::Verb::Get, cluster.client().apiserver_version()).await {
            debug!(%error, "the payload's remote cluster is unreachable");
        }
        tokio::time::sleep(LOCAL_LEASE_POLL).await;
    }
}

/// Connections for the payload of one object. The last one is kept: the Secret that it was read from may go before the
/// payload does, as in a namespace that is deleted.
#[derive(Default)]
pub(crate) struct Connections {
    last: Mutex<Option<(Destination, Client)>>,
}

impl Connections {
    /// The connection to where the payload of an object in this namespace goes. Nothing is asked yet.
    pub(crate) fn to(&self, destination: &Destination, context: &Context, namespace: &str) -> Cluster {
        let destination = &context.lockdown.restrict(destination);
        if *destination == Destination::default() {
            return home(context);
        }
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let client = match last.take() {
            Some((known, client)) if known == *destination => client,
            _ => client_to(destination, &context.client, namespace),
        };
        *last = Some((destination.clone(), client.clone()));
        cluster(context, client).serving(destination).with_owners_in(context.client.clone())
    }
}
