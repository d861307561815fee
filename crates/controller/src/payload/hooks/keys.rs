//! What a hook needs before it can be called: an allowed URL, and the key that signs it. What is missing is shown before
//! the hook is needed.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::{Hook, HookPoint, KeyRef};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tokio::sync::watch;

use crate::api::commands::word;
use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::Context;
use crate::daemon::tasks::amend;
use crate::payload::progress::{Progress, Target, UnusableHook};

/// How often keys are looked for while all are there, and while somebody may be making one.
const AGAIN: Duration = Duration::from_secs(60);
const SOON: Duration = Duration::from_secs(5);

/// What is not there, in words.
enum NoKey {
    Secret(String),
    Value(String),
}

pub(super) async fn read_key(
    client: &kube::Client,
    caller: &Caller,
    namespace: &str,
    secret: &KeyRef,
) -> Result<Vec<u8>, String> {
    let found =
        find_key(client, caller, namespace, secret).await.map_err(|error| format!("secretRef: {error}"))?;
    found.map_err(|(NoKey::Secret(missing) | NoKey::Value(missing))| missing)
}

/// The key, or in words that it is not there.
async fn find_key(
    client: &kube::Client,
    caller: &Caller,
    namespace: &str,
    KeyRef { name, key }: &KeyRef,
) -> Result<Result<Vec<u8>, NoKey>, CallError> {
    let api: Api<Secret> = Api::namespaced(client.clone(), namespace);
    let Some(found) = caller.retrying(Verb::Get, || api.get_opt(name)).await? else {
        return Ok(Err(NoKey::Secret(format!("secretRef: Secret {namespace}/{name} does not exist"))));
    };
    let value = found.data.unwrap_or_default().remove(key).map(|value| value.0);
    let value = value.filter(|value| !value.is_empty());
    Ok(value.ok_or_else(|| {
        NoKey::Value(format!("secretRef: key {key:?} of Secret {namespace}/{name} is missing or empty"))
    }))
}

/// Why this daemon does not send the hook. The URL is left out: it may hold a token.
pub(super) fn not_allowed(context: &Context, point: HookPoint, hook: &Hook) -> Option<String> {
    (!context.lockdown.allows_hook(&hook.url)).then(|| {
        format!(
            "spec.hooks.{point}.url is not allowed by this daemon: use another URL, or ask an \
             administrator to add it to the daemon's --allow-hook-url"
        )
    })
}

/// Why a hook could not be called now.
pub(crate) async fn unusable(
    context: &Context,
    caller: &Caller,
    namespace: &str,
    point: HookPoint,
    hook: &Hook,
) -> Result<Option<UnusableHook>, CallError> {
    let found = match not_allowed(context, point, hook) {
        Some(message) => Some(("HookNotAllowed", message)),
        None => {
            let missing = missing_key(&context.client, caller, namespace, point, hook).await?;
            missing.map(|message| ("HookSecretMissing", message))
        }
    };
    Ok(found.map(|(reason, message)| UnusableHook { must_succeed: hook.must_succeed, reason, message }))
}

/// Why the hook's key cannot be read, and the way out.
async fn missing_key(
    client: &kube::Client,
    caller: &Caller,
    namespace: &str,
    point: HookPoint,
    hook: &Hook,
) -> Result<Option<String>, CallError> {
    let Some(secret) = &hook.secret else { return Ok(None) };
    let (name, key) = (word(&secret.name), word(&secret.key));
    match find_key(client, caller, namespace, secret).await {
        Ok(Ok(_)) => Ok(None),
        // No key is made up: the receiver would refuse it.
        Ok(Err(NoKey::Secret(missing))) => Ok(Some(format!(
            "spec.hooks.{point}.{missing}. Save the signing key that the hook's receiver expects in a \
             file named {key}, then create the Secret: kubectl create secret generic {name} --namespace \
             {namespace} --from-file={key}"
        ))),
        Ok(Err(NoKey::Value(missing))) => Ok(Some(format!(
            "spec.hooks.{point}.{missing}. Add the key, or use one that the Secret has: kubectl describe \
             secret {name} --namespace {namespace}"
        ))),
        Err(error) if matches!(error.code(), 401 | 403) => {
            Ok(Some(format!("spec.hooks.{point}.secretRef: {error}")))
        }
        Err(error) => Err(error),
    }
}

/// Shows the first hook that cannot be called, whether this member leads or not. Ends with the member.
pub(crate) async fn look_after_keys(
    context: Arc<Context>,
    caller: Caller,
    namespace: String,
    mut targets: watch::Receiver<Target>,
    progress: watch::Sender<Progress>,
) {
    loop {
        let hooks = targets.borrow_and_update().settings.hooks.clone();
        let mut hooks: Vec<_> =
            HookPoint::ALL.into_iter().filter_map(|point| Some((point, hooks.at(point)?))).collect();
        hooks.sort_by_key(|(_, hook)| !hook.must_succeed);
        let first_missing = async {
            for (point, hook) in hooks {
                if let Some(unusable) = unusable(&context, &caller, &namespace, point, hook).await? {
                    return Ok(Some(unusable));
                }
            }
            Ok::<_, CallError>(None)
        };
        let found = first_missing.await;
        let pause = if matches!(found, Ok(None)) { AGAIN } else { SOON };
        if let Ok(missing) = found {
            amend(&progress, |progress| progress.unusable_hook = missing);
        }
        if let Ok(Err(_)) = tokio::time::timeout(pause, targets.changed()).await {
            return;
        }
    }
}
