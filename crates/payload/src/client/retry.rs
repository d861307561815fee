//! When to repeat a request that a busy API server rejected (429) or failed (5xx).

use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{Request, Response};
use kube::Client;
use kube::client::Body;
use kube::core::Status;
use serde_json::json;
use tokio::time::Instant;

use crate::model::error::UNTYPED;

/// The first pause without a Retry-After. It doubles with each retry.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
/// Cap on Retry-After, so a misconfigured proxy cannot park a payload for hours.
const MAX_PAUSE: Duration = Duration::from_secs(32);
/// No retry is scheduled this long after the first attempt; the caller reports the error instead.
const BUDGET: Duration = Duration::from_secs(10);
/// A 5xx that outlasts this many retries is an outage rather than a glitch.
const SERVER_ERROR_RETRIES: u32 = 3;
/// Pause and budget of a stop with a deadline, whose other requests must not wait for this one.
const URGENT_PAUSE: Duration = Duration::from_millis(50);
const URGENT_BUDGET: Duration = Duration::from_millis(500);

/// The retry schedule of one request.
#[derive(Debug)]
pub struct Retries {
    began: Instant,
    count: u32,
    urgent: bool,
}

impl Retries {
    /// For a request that is about to be sent for the first time.
    pub fn start() -> Self {
        Self { began: Instant::now(), count: 0, urgent: false }
    }

    /// Ignores Retry-After: after a lost lease, another cluster starts the payload on time regardless.
    pub(crate) fn urgent() -> Self {
        Self { urgent: true, ..Self::start() }
    }

    /// How long to wait before repeating the request after this error. `None`: do not repeat it.
    pub fn pause_after(&mut self, error: &kube::Error) -> Option<Duration> {
        let kube::Error::Api(status) = error else { return None };
        let is_retried = status.code == 429 || (is_glitch(status) && self.count < SERVER_ERROR_RETRIES);
        let backoff = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(self.count));
        self.count += 1;
        let (pause, budget) = match self.urgent {
            true => (URGENT_PAUSE, URGENT_BUDGET),
            false => (retry_after(status).unwrap_or(backoff).min(MAX_PAUSE), BUDGET),
        };
        (is_retried && self.began.elapsed() < budget).then_some(pause)
    }
}

/// Unknown fields and broken webhooks are reported as 500 too, and would fail the same way for every object.
fn is_glitch(status: &Status) -> bool {
    matches!(status.code, 500 | 502..=504)
        && ![UNTYPED, "webhook"].iter().any(|text| status.message.contains(text))
}

fn retry_after(status: &Status) -> Option<Duration> {
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

/// Copies the Retry-After header into the error's `Status`. kube drops headers, and a 429 may have a plain-text body.
pub(crate) fn keeping_retry_after(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    Client::new(tower::service_fn(move |request| send(client.clone(), request)), namespace)
}

async fn send(client: Client, request: Request<Body>) -> kube::Result<Response<Body>> {
    let response = client.send(request).await?;
    let code = response.status().as_u16();
    let seconds =
        response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
    let Some(seconds) = seconds.filter(|_| code == 429 || code >= 500) else { return Ok(response) };
    let (parts, body) = response.into_parts();
    let body = body.collect_bytes().await?;
    let status = serde_json::from_slice(&body)
        .unwrap_or_else(|_| Status::failure(String::from_utf8_lossy(&body).trim(), ""));
    let mut status = json!(status.with_code(code));
    status["details"]["retryAfterSeconds"] = seconds.into();
    Ok(Response::from_parts(parts, status.to_string().into_bytes().into()))
}

#[cfg(test)]
#[path = "retry_tests.rs"]
mod tests;
