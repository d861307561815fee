//! The tree of commands. The reference page is generated from it.

use clap::{ArgMatches, FromArgMatches, Parser, Subcommand};

use crate::args::{CheckArgs, ClusterArgs, CompletionArgs, FleetArgs, RunArgs, StatusArgs};
use crate::connect::args::ConnectArgs;
use crate::dashboard::DashboardArgs;
use crate::hints::Hints;
use crate::install::args::{InstallArgs, MigrateArgs, UninstallArgs};
use crate::operator::args::{
    DatabaseCommand, DrainArgs, DrainedCluster, DrillArgs, ExplainArgs, ForceLeadArgs, HistoryArgs,
    PauseArgs, ResumeArgs, SwitchoverArgs,
};
use crate::payload::args::PayloadCommand;
use crate::pki::args::PkiCommand;
use crate::protect::args::{DatabaseArgs, ProtectArgs, UnprotectArgs};
use crate::repository::args::RepositoryCommand;
use crate::witness::WitnessArgs;

/// Runs a workload in one of several Kubernetes clusters, and fails it over when that cluster goes down.
#[derive(Debug, Parser)]
#[command(name = "flagship", version, propagate_version = true)]
#[command(after_long_help = crate::exit::HELP)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run the daemon, which manages the MultiClusters of one cluster
    #[command(args = crate::lockdown::flags(), args = crate::cluster_flags::of_run())]
    Run(Box<RunArgs>),
    /// Run a witness: a voter for one or more fleets that never leads and does not need Kubernetes
    #[command(args = crate::cluster_flags::of_witness())]
    Witness(Box<WitnessArgs>),
    /// Show each fleet's leader, members and problems
    Status(StatusArgs),
    /// Check whether a failover would succeed: configuration, certificates, connectivity, clocks and RBAC permissions
    Check(CheckArgs),
    /// Explain why each member is or is not the leader, and whether a failover would succeed right now
    Explain(ExplainArgs),
    /// Show a fleet's recent events, including each change of leader with its cause and duration
    History(HistoryArgs),
    /// Move leadership to another member: stop the payload on the current leader, then start it on the new one
    Switchover(SwitchoverArgs),
    /// Rehearse a failover: move the payload to a standby, measure how long it takes to become ready, and move it back
    Drill(DrillArgs),
    /// Pause automatic failover and failback for a whole fleet; the pause survives restarts
    Pause(PauseArgs),
    /// Resume automatic failover and failback after a pause
    Resume(ResumeArgs),
    /// Validate, render or diff a payload before the daemon applies it
    #[command(subcommand)]
    Payload(PayloadCommand),
    /// Print the manifests that install Flagship, for `kubectl apply -f -`
    Install(Box<InstallArgs>),
    /// Remove Flagship from clusters that have no MultiCluster left
    Uninstall(UninstallArgs),
    /// Remove kube-vip's multi-cluster proof of concept, keeping its MultiClusters and running payloads
    Migrate(MigrateArgs),
    /// Print the CustomResourceDefinition as YAML
    Crd,
    /// Create and inspect certificates for fleets and clusters
    #[command(subcommand)]
    Pki(PkiCommand),
    /// `fleet`, `drain` and `undrain`
    #[command(flatten)]
    Fleet(FleetCommand),
    /// Print a shell completion script
    Completion(CompletionArgs),
    /// Print the version
    Version,
}

impl Command {
    /// What the commands that it suggests have to repeat.
    pub(crate) fn hints(&self) -> Hints {
        match self {
            Self::Explain(ExplainArgs { fleet, .. })
            | Self::History(HistoryArgs { fleet, .. })
            | Self::Switchover(SwitchoverArgs { fleet, .. })
            | Self::Drill(DrillArgs { fleet, .. })
            | Self::Pause(PauseArgs { fleet, .. })
            | Self::Resume(ResumeArgs { fleet, .. })
            | Self::Fleet(FleetCommand::ForceLead(ForceLeadArgs { fleet, .. })) => fleet.hints(),
            Self::Fleet(FleetCommand::Admit(args) | FleetCommand::Forget(args)) => {
                Hints::new(&args.selected())
            }
            Self::Fleet(FleetCommand::Database(
                DatabaseCommand::Rewind(args) | DatabaseCommand::Rebuild(args),
            )) => args.fleet.hints(),
            Self::Fleet(FleetCommand::Unprotect(args)) => args.choice.hints(),
            Self::Payload(PayloadCommand::Apply(args)) => args.fleet.hints(),
            _ => Hints::new(&ClusterArgs::default()),
        }
    }
}

/// `flagship fleet`, `drain` and `undrain`. Callers match [`Command`] exhaustively, so new commands are added here.
#[derive(Debug)]
#[non_exhaustive]
pub enum FleetCommand {
    /// `flagship fleet admit`.
    Admit(FleetArgs),
    /// `flagship fleet forget`.
    Forget(FleetArgs),
    /// `flagship fleet force-lead`.
    ForceLead(ForceLeadArgs),
    /// The verbs that write files.
    Repository(RepositoryCommand),
    /// `flagship drain`.
    Drain(DrainArgs),
    /// `flagship undrain`.
    Undrain(DrainedCluster),
    /// `flagship connect`.
    Connect(Box<ConnectArgs>),
    /// `flagship protect`.
    Protect(Box<ProtectArgs>),
    /// `flagship unprotect`.
    Unprotect(Box<UnprotectArgs>),
    /// `flagship dashboard`.
    Dashboard(DashboardArgs),
    /// `flagship database`.
    Database(DatabaseCommand),
    /// `flagship protect` with flags for a database, which the released `ProtectArgs` cannot gain.
    ProtectDatabase(Box<ProtectArgs>, DatabaseArgs),
}

// How a `FleetCommand` is typed.
#[derive(Subcommand)]
enum Syntax {
    /// Install Flagship in clusters, give them certificates, and test the links between them
    #[command(display_order = 0)]
    Connect(Box<ConnectArgs>),
    /// Make a running application fail over to other clusters, without restarting a pod
    #[command(display_order = 0)]
    Protect {
        #[command(flatten)]
        args: Box<ProtectArgs>,
        #[command(flatten)]
        database: DatabaseArgs,
    },
    /// Turn off failover for an application; it keeps running in its current cluster only
    #[command(display_order = 0)]
    Unprotect(Box<UnprotectArgs>),
    /// Recover a fleet from lost members, or generate a Flux repository
    #[command(subcommand)]
    Fleet(FleetSyntax),
    /// Move every fleet's payload out of a cluster, and keep it out until `flagship undrain`
    Drain(DrainArgs),
    /// Let the members in a drained cluster become leaders again
    Undrain(DrainedCluster),
    /// Repair a copy of a database that cannot follow the primary
    #[command(subcommand)]
    Database(DatabaseCommand),
    /// Serve a live, read-only web page of all applications and clusters on localhost
    Dashboard(DashboardArgs),
}

#[derive(Subcommand)]
enum FleetSyntax {
    /// Allow a member that lost its saved election state to vote again
    Admit(FleetArgs),
    /// Declare a member permanently gone, so that the fleet stops waiting for it
    Forget(FleetArgs),
    /// Last resort: make a member the leader without the votes of unreachable members
    ForceLead(ForceLeadArgs),
    #[command(flatten)]
    Repository(RepositoryCommand),
}

impl FromArgMatches for FleetCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(match Syntax::from_arg_matches(matches)? {
            Syntax::Fleet(FleetSyntax::Admit(args)) => Self::Admit(args),
            Syntax::Fleet(FleetSyntax::Forget(args)) => Self::Forget(args),
            Syntax::Fleet(FleetSyntax::ForceLead(args)) => Self::ForceLead(args),
            Syntax::Fleet(FleetSyntax::Repository(command)) => Self::Repository(command),
            Syntax::Connect(args) => Self::Connect(args),
            Syntax::Protect { args, database } if database == DatabaseArgs::default() => Self::Protect(args),
            Syntax::Protect { args, database } => Self::ProtectDatabase(args, database),
            Syntax::Unprotect(args) => Self::Unprotect(args),
            Syntax::Drain(args) => Self::Drain(args),
            Syntax::Undrain(args) => Self::Undrain(args),
            Syntax::Database(command) => Self::Database(command),
            Syntax::Dashboard(args) => Self::Dashboard(args),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|parsed| *self = parsed)
    }
}

impl Subcommand for FleetCommand {
    fn augment_subcommands(command: clap::Command) -> clap::Command {
        Syntax::augment_subcommands(command)
    }

    fn augment_subcommands_for_update(command: clap::Command) -> clap::Command {
        Syntax::augment_subcommands_for_update(command)
    }

    fn has_subcommand(name: &str) -> bool {
        Syntax::has_subcommand(name)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use clap::CommandFactory as _;
    use flagship_types::OnShutdown;

    use super::*;
    use crate::args::BindAddress;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_daemon_takes_the_flags_of_existing_manifests() {
        let args = [
            "flagship",
            "run",
            "--leader-elect",
            "--health-probe-bind-address=:8081",
            "--metrics-bind-address=0",
        ];
        let Command::Run(run) = Cli::try_parse_from(args).unwrap().command else { panic!("not run") };
        assert!(run.leader_elect && !run.allow_cross_namespace);
        assert_eq!(run.process.metrics_bind_address, BindAddress(None));
        assert_eq!(run.process.expired_certificate_grace, Duration::from_secs(72 * 3600));
        assert_eq!(run.on_shutdown, OnShutdown::Hold);
        let args = ["flagship", "run", "--leader-elect=false", "--allow-cross-namespace=true"];
        let Command::Run(run) = Cli::try_parse_from(args).unwrap().command else { panic!("not run") };
        assert!(!run.leader_elect && run.allow_cross_namespace);
    }

    #[test]
    fn wrong_usage_is_refused_with_a_reason() {
        for (args, said) in [
            (&["run", "--metrics-bind-address", "8080"][..], "expected :PORT"),
            (&["run", "--expired-certificate-grace", "3d"], "is not a valid duration"),
            (&["run", "--on-shutdown", "explode"], "possible values: hold, handover"),
            (&["status", "-n", "a", "-A"], "cannot be used with"),
            (&["fleet", "forget", "newyork"], "--reason"),
            (&["fleet", "forget", "newyork", "--reason", " "], "must not be empty"),
            (&["fleet", "forget", "New York", "--reason", "x"], "lower-case"),
            (&["pause"], "--reason"),
            (&["resume", "--all", "--fleet", "shop"], "cannot be used with"),
            (&["drain"], "<CLUSTER>"),
            (&["drain", "newyork", "--parallel", "0"], "1..=64"),
            (&["pause", "--reason", &"é".repeat(200)], "at most 256 bytes"),
            (&["switchover", "--to", "New York"], "lower-case"),
            (&["fleet", "force-lead", "--reason", "x", "--i-have-stopped", "a"], "--above-term"),
            (&["fleet", "force-lead", "--reason", "x", "--above-term", "3"], "--i-have-stopped"),
            (&["pki", "init", "--fleet", "a/b", "--member", "x", "--out", "d"], "not allowed"),
            (&["pki", "init", "--fleet", "f", "--member", "x", "--out", "d", "--days", "0"], "1..=3650"),
        ] {
            let error = Cli::try_parse_from([&["flagship"], args].concat()).unwrap_err().to_string();
            assert!(error.contains(said), "{args:?}: {error}");
        }
    }
}
