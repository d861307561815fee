//! Reads each URL once per run. The checks of every fleet need the same nodes, pods and discovery documents.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use http::header::ACCEPT;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use kube::Client;
use kube::client::Body;
use tokio::sync::OnceCell;

use crate::cluster::Cluster;

/// Kept per cluster. Beyond it, responses are requested again.
const MAX_BYTES: usize = 256 << 20;

type Entry = Arc<OnceCell<Response<Vec<u8>>>>;

struct Cache {
    client: Client,
    entries: Mutex<HashMap<(Uri, Option<HeaderValue>), Entry>>,
    bytes: AtomicUsize,
}

/// The same cluster, for reads that need not see a change.
pub(super) fn cached(cluster: &Cluster) -> Cluster {
    let cache =
        Arc::new(Cache { client: cluster.client.clone(), entries: Mutex::default(), bytes: 0.into() });
    let service = tower::service_fn(move |request| Arc::clone(&cache).send(request));
    Cluster { client: Client::new(service, cluster.client.default_namespace()), ..cluster.clone() }
}

impl Cache {
    async fn send(self: Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        if request.method() != Method::GET {
            return self.client.send(request).await;
        }
        let key = (request.uri().clone(), request.headers().get(ACCEPT).cloned());
        let entry =
            Arc::clone(self.entries.lock().unwrap_or_else(PoisonError::into_inner).entry(key).or_default());
        // The error is a result for this caller only.
        let read = entry.get_or_try_init(|| async {
            let response = self.read(request).await.map_err(Err)?;
            if self.keeps(&response) { Ok(response) } else { Err(Ok(Box::new(response))) }
        });
        let response = match read.await {
            Ok(kept) => kept.clone(),
            Err(once) => *once?,
        };
        Ok(response.map(Body::from))
    }

    async fn read(&self, request: Request<Body>) -> kube::Result<Response<Vec<u8>>> {
        let (head, body) = self.client.send(request).await?.into_parts();
        Ok(Response::from_parts(head, body.collect_bytes().await?.into()))
    }

    /// Not an error that a retry may cure.
    fn keeps(&self, response: &Response<Vec<u8>>) -> bool {
        [StatusCode::OK, StatusCode::FORBIDDEN, StatusCode::NOT_FOUND].contains(&response.status())
            && self.bytes.fetch_add(response.body().len(), Ordering::Relaxed) < MAX_BYTES
    }
}
