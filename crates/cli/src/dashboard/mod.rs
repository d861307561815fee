//! `flagship dashboard`: a read-only web page on localhost. Its verdicts are those of `status` and `explain`.
//!
//! [`poll`] reads each cluster at its own pace. Requests from browsers are answered from memory and never reach a cluster.

mod detail;
mod estate;
mod grid;
mod payload;
mod poll;
mod server;
mod verdict;

use std::net::Ipv4Addr;

use clap::Args;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::args::{ClusterArgs, DAEMON_ACCOUNT, MEMBER_SECRET};
use crate::cluster::{connect, contexts};
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::operator::args::FleetChoice;
use crate::out::print;
use poll::{Scope, Site};

/// `flagship dashboard`.
#[derive(Debug, Args)]
#[command(
    mut_arg("namespace", |arg| arg.help("Show only this namespace [default: all]"))
)]
#[non_exhaustive]
pub struct DashboardArgs {
    /// Port on 127.0.0.1; 0 picks a free one
    #[arg(long, default_value_t = 9980)]
    pub port: u16,
    /// Which fleets.
    #[command(flatten)]
    pub fleet: FleetChoice,
    /// Secret with a member's certificates, as for `flagship check`
    #[arg(long, value_name = "NAME", default_value = MEMBER_SECRET)]
    pub secret: String,
    /// The daemon's ServiceAccount; certificates are read from its namespace
    #[arg(
        long,
        value_name = "NAMESPACE:NAME",
        default_value = DAEMON_ACCOUNT
    )]
    pub service_account: String,
}

pub(crate) async fn run(args: &DashboardArgs) -> Result<Exit, Stop> {
    let clusters = args.fleet.selected().whole();
    let scopes = scopes(&clusters).await?;
    let cannot_listen = |error: std::io::Error| {
        Stop::failure(format!("cannot listen on 127.0.0.1:{}: {error}; choose another --port", args.port))
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await.map_err(cannot_listen)?;
    let address = listener.local_addr().map_err(cannot_listen)?;

    let (mut pollers, mut sites) = (JoinSet::new(), Vec::new());
    for (context, clusters) in scopes {
        let (site, receiver) = watch::channel(Site::new(context));
        let scope =
            Scope { clusters, secret: args.secret.clone(), service_account: args.service_account.clone() };
        pollers.spawn(poll::run(scope, site));
        sites.push(receiver);
    }
    print(&format!("Dashboard: http://{address}/ (Ctrl-C stops it)\n"))?;
    let serving = axum::serve(listener, server::router(sites, Hints::new(&clusters)));
    tokio::select! {
        _ = tokio::signal::ctrl_c() => Ok(Exit::Success),
        Err(error) = serving.into_future() => Err(Stop::failure(format!("the dashboard stopped: {error}"))),
    }
}

/// Each context with the arguments that select only it, so one slow login does not delay the others.
async fn scopes(args: &ClusterArgs) -> Result<Vec<(String, ClusterArgs)>, Stop> {
    let only = |context: String| (context.clone(), ClusterArgs { contexts: vec![context], ..args.clone() });
    let mut scopes: Vec<_> = contexts(args).into_iter().map(only).collect();
    if scopes.is_empty() {
        for (context, cluster) in connect(args).await {
            cluster.map_err(|error| Stop::new(Exit::Unreachable, error.to_string()))?;
            scopes.push((context, args.clone()));
        }
    }
    Ok(scopes)
}
