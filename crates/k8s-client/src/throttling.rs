//! Retries a request that the API server throttled, as kubectl does.

use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;

/// Waits as long as a 429 response asks, up to `budget` in total for each request. The server has not processed such a request,
/// so writes are safe to repeat too.
pub fn retrying_when_throttled(client: Client, budget: Duration) -> Client {
    let namespace = client.default_namespace().to_owned();
    Client::new(tower::service_fn(move |request| send(client.clone(), request, budget)), namespace)
}

async fn send(
    client: Client,
    mut request: Request<Body>,
    mut budget: Duration,
) -> kube::Result<Response<Body>> {
    loop {
        let (head, body) = request.into_parts();
        let copy = body.try_clone().map(|body| Request::from_parts(head.clone(), body));
        let response = client.send(Request::from_parts(head, body)).await?;
        let Some((copy, pause)) = copy.zip(pause(&response).filter(|pause| *pause <= budget)) else {
            return Ok(response);
        };
        tokio::time::sleep(pause).await;
        (request, budget) = (copy, budget - pause);
    }
}

fn pause(response: &Response<Body>) -> Option<Duration> {
    let seconds: u64 = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    // At least a second, so that the budget runs out.
    (response.status() == StatusCode::TOO_MANY_REQUESTS).then(|| Duration::from_secs(seconds.max(1)))
}
