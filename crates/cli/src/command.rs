//! The tree of commands. The reference page is generated from it.

use clap::{ArgMatches, FromArgMatches, Parser, Subcommand};

use crate::args::{CheckArgs, ClusterArgs, CompletionArgs, FleetArgs, PkiCommand, RunArgs, StatusArgs};
use crate::connect::args::ConnectArgs;
use crate::hints::Hints;
use crate::install::args::{InstallArgs, MigrateArgs, UninstallArgs};
use crate::operator::args::{
    DrainArgs, DrainedCluster, DrillArgs, ExplainArgs, ForceLeadArgs, HistoryArgs, PauseArgs, ResumeArgs,
    SwitchoverArgs,
};
use crate::payload::args::PayloadCommand;
use crate::protect::args::{ProtectArgs, UnprotectArgs};
use crate::repository::args::RepositoryCommand;
use crate::witness::WitnessArgs;

/// Keeps one workload running in exactly one of several Kubernetes clusters.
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
    /// Run the daemon: serve the MultiClusters of one cluster
    #[command(args = crate::lockdown::flags(), args = crate::cluster_flags::of_run())]
    Run(Box<RunArgs>),
    /// Be a witness: a voter that never leads and needs no Kubernetes, for one fleet or many
    #[command(args = crate::cluster_flags::of_witness())]
    Witness(Box<WitnessArgs>),
    /// Show who leads, who is there and what is wrong
    Status(StatusArgs),
    /// Check that a failover would succeed: certificates, links, clocks, rights, agreement
    Check(CheckArgs),
    /// Explain why each member leads or not, and whether a failover would succeed right now
    Explain(ExplainArgs),
    /// Show what happened in a fleet: who came to lead, why, and how long it took
    History(HistoryArgs),
    /// Move the lead to another member: the payload stops first, then starts there
    Switchover(SwitchoverArgs),
    /// Rehearse a failover: move the lead, measure how long the payload takes, and move it back
    Drill(DrillArgs),
    /// Stop everything that moves the lead by itself, in the whole fleet and through restarts
    Pause(PauseArgs),
    /// End a pause
    Resume(ResumeArgs),
    /// See what the daemon would do with a payload, before it does it
    #[command(subcommand)]
    Payload(PayloadCommand),
    /// Print the manifests that install Flagship, for `kubectl apply -f -`
    Install(Box<InstallArgs>),
    /// Remove Flagship from clusters that have no MultiCluster left
    Uninstall(UninstallArgs),
    /// Remove kube-vip's multi-cluster proof of concept, and keep its MultiClusters and running payload
    Migrate(MigrateArgs),
    /// Print the CustomResourceDefinition as YAML
    Crd,
    /// Make and show the certificates of fleets and clusters
    #[command(subcommand)]
    Pki(PkiCommand),
    /// `fleet`, `drain` and `undrain`
    #[command(flatten)]
    Fleet(FleetCommand),
    /// Print a completion script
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
            Self::Fleet(FleetCommand::Admit(args) | FleetCommand::Forget(args)) => Hints::new(&args.clusters),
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
}

// How a `FleetCommand` is typed.
#[derive(Subcommand)]
enum Syntax {
    /// Install Flagship in clusters, give them certificates, and test the links between them
    #[command(display_order = 0)]
    Connect(Box<ConnectArgs>),
    /// Make a running application fail over to other clusters, without restarting a pod
    #[command(display_order = 0)]
    Protect(Box<ProtectArgs>),
    /// End an application's protection: it keeps running where it runs, and nowhere else
    #[command(display_order = 0)]
    Unprotect(Box<UnprotectArgs>),
    /// Tell the fleet what it cannot find out by itself, or write its repository for Flux
    #[command(subcommand)]
    Fleet(FleetSyntax),
    /// Move every lead off a cluster, and keep them off
    Drain(DrainArgs),
    /// End a drain
    Undrain(DrainedCluster),
}

#[derive(Subcommand)]
enum FleetSyntax {
    /// Vouch for a member that lost its voter record, so that it may vote again
    Admit(FleetArgs),
    /// Say that a member will not come back, so that nobody waits for it
    Forget(FleetArgs),
    /// Have a member lead without the grants of those that cannot be asked: the last resort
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
            Syntax::Protect(args) => Self::Protect(args),
            Syntax::Unprotect(args) => Self::Unprotect(args),
            Syntax::Drain(args) => Self::Drain(args),
            Syntax::Undrain(args) => Self::Undrain(args),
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
            (&["run", "--metrics-bind-address", "8080"][..], "write :PORT"),
            (&["run", "--expired-certificate-grace", "3d"], "is not a duration"),
            (&["run", "--on-shutdown", "explode"], "possible values: hold, handover"),
            (&["status", "-n", "a", "-A"], "cannot be used with"),
            (&["fleet", "forget", "newyork"], "--reason"),
            (&["fleet", "forget", "newyork", "--reason", " "], "say why"),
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
