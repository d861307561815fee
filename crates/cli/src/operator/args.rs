//! What is typed to move the lead, to stop it from moving, and to find out why it is where it is.

use std::time::Duration;

use clap::{Args, Subcommand};
use flagship_types::{Callsign, MemberName};

use crate::args::{CheckOutput, ClusterArgs, Output, reason};
use crate::cluster::IN_CLUSTER;
use crate::hints::Hints;

/// Which fleet.
#[derive(Debug, Args)]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct FleetChoice {
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<Callsign>,
    /// Which clusters.
    #[command(flatten)]
    pub clusters: ClusterArgs,
}

impl FleetChoice {
    /// The clusters, limited to `--fleet`.
    pub(crate) fn selected(&self) -> ClusterArgs {
        self.clusters.of_fleet(self.fleet.as_ref())
    }

    pub(crate) fn hints(&self) -> Hints {
        Hints::new(&self.selected())
    }
}

/// `flagship pause`.
#[derive(Debug, Args)]
pub struct PauseArgs {
    /// Apply to every fleet, in all namespaces unless -n is set
    #[arg(long, conflicts_with = "fleet")]
    pub all: bool,
    /// Reason, shown in every member's status during the pause
    #[arg(long, value_name = "TEXT", value_parser = short_reason)]
    pub reason: String,
    /// How long to wait for all members to store the change
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// Apply to every fleet, in all namespaces unless -n is set
    #[arg(long, conflicts_with = "fleet")]
    pub all: bool,
    /// Reason, recorded in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// How long to wait for all members to store the change
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship switchover`.
#[derive(Debug, Args)]
pub struct SwitchoverArgs {
    /// Member to make the leader [default: the highest-ranked healthy standby]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// Show which member would become the leader and whether it is healthy, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Reason, recorded in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// Wait until the new leader's payload is ready, and show progress
    #[arg(long, num_args = 0..=1, default_missing_value = "true", default_value_t = true, require_equals = true, value_name = "BOOL", action = clap::ArgAction::Set)]
    pub wait: bool,
    /// How long to wait for the new leader's payload to become ready
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship undrain`, and the cluster of `flagship drain`.
#[derive(Debug, Args)]
#[non_exhaustive]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct DrainedCluster {
    /// Kubeconfig context of the cluster, or in-cluster when run in a pod. Covers all namespaces unless -n is set
    #[arg(value_name = "CLUSTER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub cluster: String,
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<Callsign>,
    /// The other clusters.
    #[command(flatten)]
    pub others: ClusterArgs,
}

impl DrainedCluster {
    /// This cluster and the others.
    pub(crate) fn clusters(&self) -> ClusterArgs {
        let mut clusters = self.others.whole().of_fleet(self.fleet.as_ref());
        let is_named = |list: &String| list.split(',').any(|context| context.trim() == self.cluster);
        if self.cluster != IN_CLUSTER && !clusters.contexts.iter().any(is_named) {
            clusters.contexts.push(self.cluster.clone());
        }
        clusters
    }
}

/// `flagship drain`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct DrainArgs {
    /// Maximum number of payloads to move concurrently
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub parallel: u16,
    /// Check whether each payload could move to another cluster, without draining or moving anything
    #[arg(long)]
    pub dry_run: bool,
    /// Reason, shown by flagship status and recorded in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// How long to wait for each move
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which cluster.
    #[command(flatten)]
    pub cluster: DrainedCluster,
}

/// `flagship drill`.
#[derive(Debug, Args)]
pub struct DrillArgs {
    /// Member to make the leader during the drill [default: the highest-ranked healthy standby]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// Show what would happen, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// How long to keep the payload on the drill's target member once it is ready
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = flagship_types::parse_duration)]
    pub hold: Duration,
    /// Reason, recorded in Events and in the history
    #[arg(long, value_name = "TEXT", default_value = "drill", value_parser = reason)]
    pub reason: String,
    /// How long to wait for each move
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table)]
    pub output: CheckOutput,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship fleet force-lead`.
#[derive(Debug, Args)]
pub struct ForceLeadArgs {
    /// Member to make the leader [default: the only member in the selected clusters whose daemon is running]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// Highest election term (the number of an election) known to any member, as shown by flagship status; the new leader uses a higher one
    #[arg(long, value_name = "TERM")]
    pub above_term: u64,
    /// Members that you have permanently stopped, including their payloads. List every unreachable member that might be leading
    #[arg(long, value_name = "MEMBER[,MEMBER]", value_delimiter = ',', num_args = 0.., required = true)]
    pub i_have_stopped: Vec<MemberName>,
    /// Reason, recorded in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: String,
    /// How long to wait for the member to become the leader
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship database`.
#[derive(Debug, Subcommand)]
#[non_exhaustive]
pub enum DatabaseCommand {
    /// Discard the changes in a member's copy that the primary lacks, so that it can follow again; needs kubectl
    Rewind(RepairArgs),
    /// Delete a member's copy with its volumes, and copy the data from the primary again
    Rebuild(RepairArgs),
}

/// `flagship database rewind` and `rebuild`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct RepairArgs {
    /// Member whose copy to repair. Its cluster and the leader's must be in --context
    #[arg(value_name = "MEMBER")]
    pub member: MemberName,
    /// Confirm that data is discarded. Without it, the command only checks whether the repair is allowed
    #[arg(long)]
    pub yes: bool,
    /// Continue although the copy may have acknowledged commits that the primary lacks
    #[arg(long)]
    pub discard_commits: bool,
    /// How long to wait for each step: the halt, the deletion, and the copy catching up
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Show only changes of leader
    #[arg(long)]
    pub leads: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Output::Table)]
    pub output: Output,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship explain`.
#[derive(Debug, Args)]
pub struct ExplainArgs {
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// It goes into the fleet configuration that every member stores.
fn short_reason(text: &str) -> Result<String, String> {
    let text = reason(text)?;
    let most = flagship_types::Pause::MAX_REASON;
    if text.len() > most {
        return Err(format!("the reason must be at most {most} bytes"));
    }
    Ok(text)
}
