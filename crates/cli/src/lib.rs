//! The verbs of the command line: they read and write MultiClusters through the kubeconfig, and files of
//! certificates and of fleet repositories. They run no daemon and decide nothing for the fleet;
//! `run` and `witness` are only described here.

mod advice;
mod application;
mod args;
mod bounded;
mod check;
mod cluster;
mod cluster_flags;
mod command;
mod connect;
mod dashboard;
mod database;
mod exit;
mod fleet;
mod guard;
mod heirs;
mod hints;
mod install;
mod leases;
mod liveness;
mod lockdown;
mod manifests;
mod operator;
mod out;
mod outlook;
mod payload;
mod pki;
mod protect;
mod reference;
mod repository;
mod selection;
mod status;
mod style;
mod witness;
mod workloads;
mod writer;

use clap::{CommandFactory as _, FromArgMatches as _};

pub use args::{BindAddress, BindAddressError, LogFormat, ProcessArgs, RunArgs};
pub use cluster_flags::WitnessIdentity;
pub use command::{Cli, Command};
pub use exit::{Exit, Stop};
pub use flagship_k8s_api::{ClusterSettings, Lockdown};
pub use flagship_types::OnShutdown;
pub use reference::cli_reference;
pub use witness::{WitnessArgs, WitnessFleet};

/// Reads the command line. Under the name `kubectl-vip_multicluster` help and usage speak of
/// `kubectl vip-multicluster`. Ends the process for `--help`, `--version` and wrong usage.
pub fn parse() -> Cli {
    parse_with_flags().0
}

/// The flags of `run` and `witness` that are no fields of [`RunArgs`] and [`WitnessArgs`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ProcessFlags {
    /// The limits that a daemon sets for tenants.
    pub lockdown: Lockdown,
    /// The cluster identity of a daemon.
    pub cluster: Option<ClusterSettings>,
    /// That of a witness.
    pub witness: Option<WitnessIdentity>,
}

/// As [`parse`], with all flags. Whoever runs a daemon or a witness needs this one.
pub fn parse_with_flags() -> (Cli, ProcessFlags) {
    let mut command = Cli::command().bin_name(program());
    let matches = command.get_matches_mut();
    let cluster = cluster_flags::read_run(&matches)
        .unwrap_or_else(|error| command.error(clap::error::ErrorKind::TooManyValues, error).exit());
    let flags = ProcessFlags {
        lockdown: lockdown::read(&matches),
        cluster,
        witness: cluster_flags::read_witness(&matches),
    };
    (Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()), flags)
}

/// What is typed to call this program.
fn program() -> &'static str {
    let called = std::env::args_os().next().unwrap_or_default();
    let file = std::path::Path::new(&called).file_stem().unwrap_or_default();
    if file == PLUGIN { "kubectl vip-multicluster" } else { "flagship" }
}

/// The file name that makes this a kubectl plugin.
const PLUGIN: &str = "kubectl-vip_multicluster";

/// Carries out every command but `run` and `witness`, which are given back to the caller. Errors are for standard error: what
/// happened and what to do next.
pub async fn dispatch(command: Command) -> Result<Dispatched, Stop> {
    let hints = command.hints();
    // On the heap: it is as large as the largest command, and would be copied through every caller's stack.
    Box::pin(carry_out(command)).await.map_err(|stop| Stop::new(stop.exit, hints.complete(&stop.message)))
}

async fn carry_out(command: Command) -> Result<Dispatched, Stop> {
    let exit = match command {
        Command::Run(args) => return Ok(Dispatched::Run(args)),
        Command::Witness(args) => return Ok(Dispatched::Witness(args)),
        Command::Status(args) => status::run(&args).await?,
        Command::Check(args) if args.pre => install::check_defaults(&args).await?,
        Command::Check(args) => check::run(&args).await?,
        Command::Explain(args) => operator::explain::run(&args).await?,
        Command::History(args) => operator::history::run(&args).await?,
        Command::Switchover(args) => operator::switchover::run(&args).await?,
        Command::Drill(args) => operator::drill::run(&args).await?,
        Command::Pause(args) => operator::pause::pause(&args).await?,
        Command::Resume(args) => operator::pause::resume(&args).await?,
        Command::Payload(command) => payload::run(&command).await?,
        Command::Install(args) => install::run(&args).await?,
        Command::Uninstall(args) => install::uninstall::run(&args).await?,
        Command::Migrate(args) => install::migrate::run(&args).await?,
        Command::Crd => crd()?,
        Command::Pki(command) => pki::run(&command).await?,
        Command::Fleet(command) => fleet::run(&command).await?,
        Command::Completion(args) => completion(args.shell)?,
        Command::Version => out::print(&Cli::command().render_version()).map(|()| Exit::Success)?,
    };
    Ok(Dispatched::Done(exit))
}

/// As [`dispatch`], and gives back what the command would have written to standard output.
pub async fn dispatch_captured(command: Command) -> (Result<Dispatched, Stop>, String) {
    out::captured(dispatch(command)).await
}

/// What became of a command.
#[derive(Debug)]
pub enum Dispatched {
    /// It was carried out.
    Done(Exit),
    /// The daemon is to be run.
    Run(Box<RunArgs>),
    /// The witness is to be run.
    Witness(Box<WitnessArgs>),
}

fn crd() -> Result<Exit, Stop> {
    let yaml = flagship_k8s_api::crd_yaml();
    out::print(&yaml.map_err(|error| Stop::failure(format!("cannot render the CRD: {error}")))?)?;
    Ok(Exit::Success)
}

fn completion(shell: clap_complete::Shell) -> Result<Exit, Stop> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "flagship", &mut script);
    out::print(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Success)
}
