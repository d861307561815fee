//! Starts the issuer, and finds what a guard needs to reach it: the Service, the key and the daemon's own image.

use std::convert::Infallible;
use std::future::pending;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use flagship_k8s_api::internal::MultiCluster;
use flagship_k8s_api::{GUARD_KEY_SECRET, GUARD_NAME, GUARD_PORT};
use flagship_payload::GuardConfig;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::Api;
use kube::api::{ListParams, ObjectMeta, PostParams};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::debug;

use super::referrals::{GuardService, Referrals};
use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::Context;
use crate::daemon::guard_issuer::Key;
use crate::daemon::tasks::until;
use crate::payload::step::Steps;

/// How soon a recreated Service or a deleted Secret is noticed.
const REFRESH: Duration = Duration::from_secs(30);
/// Short, because running pods wait for a replica that has just taken over.
const RETRY: Duration = Duration::from_millis(500);
const AFTER_REFUSAL: Duration = Duration::from_secs(3);
const SEED: &str = "seed";
const REINSTALL: &str = "apply this version's installation manifests or chart";

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("{0}: {REINSTALL}")]
    Api(#[from] CallError),
    #[error("{0}")]
    Unusable(String),
}

impl Error {
    fn is_transient(&self) -> bool {
        matches!(self, Self::Api(error) if !matches!(error.code(), 400 | 403 | 404 | 422))
    }
}

/// Runs for as long as it is polled.
pub(super) async fn keep(steps: &Steps) {
    loop {
        let config = match config(steps).await {
            Err(error) if error.is_transient() => {
                sleep(RETRY).await;
                continue;
            }
            config => config.map_err(|error| format!("the daemon cannot set up the guard: {error}")),
        };
        let pause = if config.is_ok() { REFRESH } else { AFTER_REFUSAL };
        steps.report_guard(|report| {
            if report.config.replace(config) != report.config {
                steps.guard.trial_needed.notify_one();
            }
        });
        sleep(pause).await;
    }
}

/// Listens in a replica that waits for a guarded member, so it can refer guards to the other replicas (E148).
pub(crate) async fn stand_by(
    context: &Context,
    mut object: watch::Receiver<Arc<MultiCluster>>,
) -> Infallible {
    // Replicas outside of pods may share a host, where the active one needs the port.
    let (Some(namespace), Some(_)) = (&context.options.lease_namespace, &context.options.node) else {
        return pending().await;
    };
    let caller = Caller::new(Arc::clone(&context.observer));
    let start = || async { listen(context, namespace, &service(context, &caller, namespace).await?).await };
    loop {
        until(&mut object, |object| object.status.as_ref().is_some_and(|status| status.guard.is_some()))
            .await;
        let _turn = context.issuer.standby_turn.lock().await;
        if context.issuer.listening.initialized() {
            break;
        }
        if let Err(error) = start().await {
            debug!(%error, "this standby replica cannot answer guards yet");
            sleep(if error.is_transient() { RETRY } else { AFTER_REFUSAL }).await;
        }
    }
    pending().await
}

async fn config(steps: &Steps) -> Result<GuardConfig, Error> {
    let issuer = &steps.context.issuer;
    let mut cached = issuer.config.lock().await;
    if let Some((config, _)) = cached.as_ref().filter(|(_, read)| read.elapsed() < REFRESH) {
        return Ok(config.clone());
    }
    let namespace = steps.context.options.lease_namespace.as_deref().ok_or_else(outside)?;
    let (service, seed) =
        tokio::try_join!(service(&steps.context, &steps.caller, namespace), stored_seed(steps, namespace))?;
    listen(&steps.context, namespace, &service).await?;
    let key = match issuer.key.get() {
        Some(key) => key,
        None => key_of(seed).map(|key| issuer.key.get_or_init(|| key))?,
    };
    let image = match &*cached {
        Some((config, _)) => config.image.clone(),
        None => own_image(steps, namespace).await?,
    };
    let config = GuardConfig {
        image,
        address: SocketAddr::new(service.ip, GUARD_PORT).to_string(),
        key: key.pair.public_key().as_ref().iter().map(|byte| format!("{byte:02x}")).collect(),
    };
    *cached = Some((config.clone(), Instant::now()));
    Ok(config)
}

fn outside() -> Error {
    Error::Unusable("it cannot find its own pod: run it in the cluster, with POD_UID and FLAGSHIP_LEASE_NAMESPACE set as in deploy/manager.yaml".into())
}

fn key_of(seed: Vec<u8>) -> Result<Key, Error> {
    let pair = Ed25519KeyPair::from_seed_unchecked(&seed).map_err(|_| {
        Error::Unusable(format!(
            "Secret {GUARD_KEY_SECRET} has no {SEED} of 32 bytes: restore it, or delete it to get a new key"
        ))
    })?;
    Ok(Key { seed, pair })
}

async fn listen(context: &Context, namespace: &str, service: &GuardService) -> Result<(), Error> {
    let any: IpAddr =
        if service.ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let start = || async {
        let socket = context.joiner.bind_guard(SocketAddr::new(any, GUARD_PORT)).await;
        let socket = socket.map_err(|error| {
            Error::Unusable(format!("it cannot listen on UDP port {GUARD_PORT}: {error}"))
        })?;
        let pods = Api::namespaced(context.client.clone(), namespace);
        let referrals = Referrals::start(pods, Caller::new(Arc::clone(&context.observer)), service);
        Ok(context.issuer.serve(socket, move |request| referrals.reply_to(request)))
    };
    context.issuer.listening.get_or_try_init(start).await.map(drop)
}

async fn service(context: &Context, caller: &Caller, namespace: &str) -> Result<GuardService, Error> {
    let api: Api<Service> = Api::namespaced(context.client.clone(), namespace);
    let service = caller.call(Verb::Get, api.get_opt(GUARD_NAME)).await?;
    let spec = service.and_then(|service| service.spec).unwrap_or_default();
    let ip = spec.cluster_ip.and_then(|ip| ip.parse().ok()).ok_or_else(|| {
        Error::Unusable(format!(
            "Service {namespace}/{GUARD_NAME} is missing or has no ClusterIP: {REINSTALL}"
        ))
    })?;
    let labels: Vec<_> =
        spec.selector.iter().flatten().map(|(key, value)| format!("{key}={value}")).collect();
    Ok(GuardService { ip, selector: labels.join(",") })
}

/// A deleted Secret is recreated with the key in use, which running pods depend on.
async fn stored_seed(steps: &Steps, namespace: &str) -> Result<Vec<u8>, Error> {
    let api: Api<Secret> = Api::namespaced(steps.context.client.clone(), namespace);
    if let Some(secret) = steps.caller.call(Verb::Get, api.get_opt(GUARD_KEY_SECRET)).await? {
        return Ok(secret.data.and_then(|mut data| data.remove(SEED)).unwrap_or_default().0);
    }
    let mut seed = vec![0; 32];
    match steps.context.issuer.key.get() {
        Some(key) => seed.clone_from(&key.seed),
        None => aws_lc_rs::rand::fill(&mut seed)
            .map_err(|_| Error::Unusable("it cannot generate a random key".into()))?,
    }
    let secret = Secret {
        metadata: ObjectMeta { name: Some(GUARD_KEY_SECRET.into()), ..ObjectMeta::default() },
        data: Some([(SEED.into(), ByteString(seed.clone()))].into()),
        immutable: Some(true),
        ..Secret::default()
    };
    steps.caller.call(Verb::Create, api.create(&PostParams::default(), &secret)).await?;
    Ok(seed)
}

/// Read from the pod, so it is right however the image was set.
async fn own_image(steps: &Steps, namespace: &str) -> Result<String, Error> {
    let api: Api<Pod> = Api::namespaced(steps.context.client.clone(), namespace);
    let pods = steps.caller.call(Verb::Get, api.list(&ListParams::default())).await?;
    let own = pods.into_iter().find(|pod| pod.metadata.uid.as_ref() == Some(&steps.context.options.holder));
    let containers = own.and_then(|pod| pod.spec).unwrap_or_default().containers;
    let daemon = containers.iter().find(|container| container.name == "manager").or(containers.first());
    daemon.and_then(|container| container.image.clone()).ok_or_else(outside)
}
