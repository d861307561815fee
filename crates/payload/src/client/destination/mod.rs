//! The way to where a payload is applied, with the rights that it is applied with.

mod remote;
mod service_account;

use std::time::Duration;

use flagship_k8s_api::Destination;
use kube::{Client, Config};

/// How long a connection to an API server may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a watch may be silent before it is taken up anew: an API server sends a bookmark about every minute,
/// so more than that means that nobody is there. (Every other call has a much shorter timeout of its own.)
const READ_TIMEOUT: Duration = Duration::from_secs(90);

/// A client as payloads need it. It retries nothing itself, because a repeated write needs a fresh permit.
pub fn connect(mut config: Config) -> kube::Result<Client> {
    config.default_retry = false;
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    flagship_k8s_client::client(config).map(crate::client::retry::keeping_retry_after)
}

/// A client for the payload of an object in this namespace, made from one for the object's own cluster. Nothing is asked
/// yet.
pub fn client_to(destination: &Destination, home: &Client, namespace: &str) -> Client {
    let client = match &destination.kube_config {
        Some(secret) => remote::client(home.clone(), namespace, secret.clone()),
        None => home.clone(),
    };
    match &destination.service_account {
        Some(account) => service_account::client(client, namespace, account),
        None => client,
    }
}
