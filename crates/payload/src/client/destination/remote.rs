//! Another cluster, reached by the kubeconfig in a Secret.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flagship_k8s_api::KubeConfigRef;
use http::{Request, Response, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use kube::client::Body;
use kube::config::Kubeconfig;
use kube::{Api, Client};
use tokio::sync::Mutex;
use tower::service_fn;
use tracing::info;

use super::{CONNECT_TIMEOUT, connect};
use crate::client::sources::{Keys, keys_of_secret};

/// Where tools put a kubeconfig.
const KEYS: [&str; 2] = ["value", "value.yaml"];

/// Why the other cluster cannot be asked.
#[derive(Debug, thiserror::Error)]
enum Unusable {
    #[error("cannot be read from the daemon's own cluster: {0}")]
    Unread(kube::Error),
    #[error("cannot be read, because the API server of the daemon's own cluster did not respond in time")]
    Mute,
    #[error("does not exist: create it (to use a different Secret, you must recreate the MultiCluster)")]
    Missing,
    #[error(
        "has no key named \"{wanted}\" (found: {known}): add that key to the Secret (to change \
         secretRef.key, you must recreate the MultiCluster)"
    )]
    NoKey { wanted: String, known: String },
    #[error("is not a valid kubeconfig: {0}")]
    Invalid(String),
    #[error("{0}, which is not allowed: embed the certificates or the token in the kubeconfig")]
    Foreign(&'static str),
}

/// The other cluster, and what its connection was made from.
struct Remote {
    secrets: Api<Secret>,
    secret: KubeConfigRef,
    open: Mutex<Option<(Vec<u8>, Client)>>,
    /// The other cluster did not answer, or does not know us: the Secret may have been renewed.
    refused: AtomicBool,
}

/// A client for the cluster that a Secret leads to. It is read when it is first needed, and again when the other cluster
/// does not answer or knows us no more: certificates are renewed, clusters move.
pub(super) fn client(home: Client, namespace: &str, secret: KubeConfigRef) -> Client {
    let elsewhere = Arc::new(Remote {
        secrets: Api::namespaced(home, namespace),
        secret,
        open: Mutex::default(),
        refused: AtomicBool::new(false),
    });
    let service = service_fn(move |request| {
        let elsewhere = Arc::clone(&elsewhere);
        async move { elsewhere.send(request).await }
    });
    Client::new(service, namespace)
}

impl Remote {
    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, tower::BoxError> {
        // In a task of its own: a watch that is not polled for a while must not keep the lock.
        let remote = Arc::clone(&self);
        let client = tokio::spawn(async move { remote.client().await }).await?.map_err(|unusable| {
            let name = &self.secret.name;
            format!("spec.apply.kubeConfig: Secret {name} {unusable}")
        })?;
        let answer = client.send(request).await;
        if answer.as_ref().map_or(true, |answer| answer.status() == StatusCode::UNAUTHORIZED) {
            self.refused.store(true, Ordering::Relaxed);
        }
        Ok(answer?)
    }

    async fn client(&self) -> Result<Client, Unusable> {
        let mut open = self.open.lock().await;
        if let Some((_, client)) = &*open
            && !self.refused.swap(false, Ordering::Relaxed)
        {
            return Ok(client.clone());
        }
        let read = tokio::time::timeout(CONNECT_TIMEOUT, self.read()).await;
        let found = match read.unwrap_or(Err(Unusable::Mute)) {
            Ok(text) => match &*open {
                Some((known, client)) if *known == text => return Ok(client.clone()),
                _ => reach(&text).map(|client| (text, client)),
            },
            Err(unusable) => Err(unusable),
        };
        match (found, &*open) {
            (Ok((text, client)), _) => {
                info!(
                    secret = self.secret.name,
                    "created a new client for the remote cluster from the kubeconfig Secret"
                );
                *open = Some((text, client.clone()));
                Ok(client)
            }
            // The Secret may be gone before the payload is.
            (Err(_), Some((_, client))) => Ok(client.clone()),
            (Err(unusable), None) => Err(unusable),
        }
    }

    async fn read(&self) -> Result<Vec<u8>, Unusable> {
        let secret = self.secrets.get_opt(&self.secret.name).await.map_err(Unusable::Unread)?;
        let mut keys = keys_of_secret(secret.ok_or(Unusable::Missing)?);
        let wanted: Vec<&str> = self.secret.key.as_deref().map_or(KEYS.to_vec(), |key| vec![key]);
        let text = wanted.iter().find_map(|key| keys.remove(*key));
        text.ok_or_else(|| Unusable::NoKey { wanted: wanted.join("\" or \""), known: names(&keys) })
    }
}

fn names(keys: &Keys) -> String {
    keys.keys().map(String::as_str).collect::<Vec<_>>().join(", ")
}

fn reach(text: &[u8]) -> Result<Client, Unusable> {
    let invalid = |error: &dyn std::fmt::Display| Unusable::Invalid(error.to_string());
    let kubeconfig = flagship_k8s_client::parse(text).map_err(|error| invalid(&error))?;
    is_whole(&kubeconfig)?;
    let config = flagship_k8s_client::config(&kubeconfig, None).map_err(|error| invalid(&error))?;
    connect(config).map_err(|error| invalid(&error))
}

/// Whoever may write the Secret must not have the daemon run programs or send its own files, such as its token, to a
/// server of their choice.
fn is_whole(kubeconfig: &Kubeconfig) -> Result<(), Unusable> {
    for user in kubeconfig.auth_infos.iter().filter_map(|user| user.auth_info.as_ref()) {
        if user.exec.is_some() || user.auth_provider.is_some() {
            return Err(Unusable::Foreign("uses an exec or auth-provider plugin"));
        }
        if user.token_file.is_some() || user.client_certificate.is_some() || user.client_key.is_some() {
            return Err(Unusable::Foreign("refers to a token, certificate or key file"));
        }
    }
    let clusters = kubeconfig.clusters.iter().filter_map(|cluster| cluster.cluster.as_ref());
    if clusters.into_iter().any(|cluster| cluster.certificate_authority.is_some()) {
        return Err(Unusable::Foreign("refers to a CA file"));
    }
    Ok(())
}

#[cfg(test)]
#[path = "remote_tests.rs"]
mod tests;
