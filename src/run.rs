//! `flagship run`: composes the daemon from its rooms and ends it in order.

use std::sync::Arc;

use anyhow::{Context, Result, anyhow};
use flagship_cli::{ProcessFlags, RunArgs};
use flagship_controller::{Controller, Options, connect};
use flagship_telemetry::Telemetry;
use kube::{Client, Config};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::joiner::TransportJoiner;
use crate::observer::TelemetryObserver;
use crate::{logging, process};

/// Runs until SIGTERM or SIGINT; a second signal ends the process at once.
pub(crate) async fn run(args: RunArgs, flags: ProcessFlags) -> Result<()> {
    let _counting =
        logging::init(args.process.log_format, &args.process.log_level).map_err(|error| anyhow!(error))?;
    let telemetry = Telemetry::new();
    // Before any member listens, so that no spec.port can take these ports.
    let bound = process::bind(&telemetry, &args.process).await?;
    let client = client(&args)?;
    let transport = process::transport(&telemetry, &args.process);
    let joiner = Arc::new(TransportJoiner::new(transport.clone()));
    let observer = Arc::new(TelemetryObserver::new(telemetry.clone()));
    let controller =
        Controller::configured(client, options(&args), flags.lockdown, flags.cluster, joiner, observer);

    let stop = CancellationToken::new();
    process::stop_at_signals(&stop)?;
    // The servers go on while the members end, so that a probe does not call an orderly end a failure.
    let serving = CancellationToken::new();
    let servers = tokio::spawn(bound.serve(serving.clone()));
    let certificates = tokio::spawn(process::show_certificates(telemetry, transport));
    info!(version = env!("CARGO_PKG_VERSION"), "flagship daemon started");
    controller.run(stop).await;
    certificates.abort();
    serving.cancel();
    servers.await.context("the metrics and health probe servers failed")?;
    info!("flagship shut down cleanly");
    Ok(())
}

fn client(args: &RunArgs) -> Result<Client> {
    let config = match &args.kubeconfig {
        Some(path) => {
            let unusable = |error: &dyn std::fmt::Display| {
                anyhow!(
                    "--kubeconfig {}: {error}; pass the kubeconfig of the cluster that this daemon \
                     should manage",
                    flagship_k8s_client::shown_path(path)
                )
            };
            let kubeconfig = flagship_k8s_client::load(Some(path)).map_err(|error| unusable(&error))?;
            flagship_k8s_client::config(&kubeconfig, None).map_err(|error| unusable(&error))?
        }
        None => Config::incluster().map_err(|error| anyhow!("{}", no_cluster(&error)))?,
    };
    connect(config).context("cannot set up the connection to the API server")
}

/// What to say where there is neither a kubeconfig nor a service account.
fn no_cluster(error: &dyn std::error::Error) -> String {
    format!(
        "no cluster configured: neither --kubeconfig nor FLAGSHIP_KUBECONFIG is set, and the pod's \
         ServiceAccount credentials in /var/run/secrets/kubernetes.io/serviceaccount cannot be used \
         ({error}). The daemon does not read KUBECONFIG or ~/.kube/config by default. Outside a cluster: \
         flagship run --kubeconfig ~/.kube/config, with current-context set to the cluster to manage; in \
         a pod: set automountServiceAccountToken: true"
    )
}

fn options(args: &RunArgs) -> Options {
    Options {
        namespace: args.namespace.clone(),
        lease_namespace: args.lease_namespace.clone(),
        allow_cross_namespace: args.allow_cross_namespace,
        holder: holder(args),
        node: std::env::var("NODE_NAME").ok().filter(|node| !node.is_empty()),
        on_shutdown: args.on_shutdown,
    }
}

/// The pod's uid, which a restarted container keeps and no other replica has. Outside of a pod the host and the
/// metrics address, which two daemons on one host cannot share.
fn holder(args: &RunArgs) -> String {
    let host = || std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_else(|_| "localhost".into());
    match std::env::var("POD_UID") {
        Ok(uid) if !uid.is_empty() => uid,
        _ => match args.process.metrics_bind_address.0 {
            Some(address) => format!("{}/{address}", host().trim()),
            None => format!("{}/{}", host().trim(), std::process::id()),
        },
    }
}
