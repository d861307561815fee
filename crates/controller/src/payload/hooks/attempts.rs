//! Delivers to one hook, with as many attempts as it has, and says in words how that went.

use std::time::Duration;

use flagship_k8s_api::{Hook, HookPoint};
use flagship_types::{Term, format_duration};

use crate::api::happenings::Happening;
use crate::api::request::Caller;
use crate::daemon::context::Context;
use crate::payload::hooks::delivery::Delivery;
use crate::payload::hooks::keys::{not_allowed, read_key};
use crate::payload::hooks::post::post;

/// The pause after the first failed attempt, and the longest.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// Delivers, with as many attempts as the hook has. The error is a sentence.
pub(super) async fn deliver(
    context: &Context,
    caller: &Caller,
    namespace: &str,
    hook: &Hook,
    delivery: &Delivery,
) -> Result<(), String> {
    if let Some(refusal) = not_allowed(context, delivery.point, hook) {
        return Err(refusal);
    }
    let mut pause = PAUSE;
    let mut left = hook.retries;
    loop {
        let attempt = async {
            // Read each time: a key that was changed counts at once.
            let key = match &hook.secret {
                Some(secret) => Some(read_key(&context.client, caller, namespace, secret).await?),
                None => None,
            };
            post(hook, delivery, key.as_deref()).await.map_err(|error| error.to_string())
        };
        let error = match attempt.await {
            Ok(()) => return Ok(()),
            Err(error) => error,
        };
        if left == 0 {
            let times = match hook.retries {
                0 => String::new(),
                retries => format!(" ({} attempts)", retries + 1),
            };
            return Err(format!("spec.hooks.{}: {error}{times}", delivery.point));
        }
        left -= 1;
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(MAX_PAUSE);
    }
}

pub(super) fn delivered(point: HookPoint, term: Term, took: Duration) -> Happening {
    let note = format!("called the {point} hook for term {term} in {}", format_duration(took));
    Happening::normal("HookCalled", note).event_only()
}

pub(super) fn failed(point: HookPoint, term: Term, error: &str) -> Happening {
    let note = format!("the {point} hook failed in term {term}: {error}");
    Happening::warning("HookFailed", note).under(term).throttled(format!("hook/{point}/{error}"))
}
