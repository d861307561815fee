//! What is typed to move the lead, to stop it from moving, and to find out why it is where it is.

use std::time::Duration;

use clap::Args;
use flagship_types::{Callsign, MemberName};

use crate::args::{CheckOutput, ClusterArgs, Output, reason};
use crate::cluster::IN_CLUSTER;
use crate::hints::Hints;

/// Which fleet.
#[derive(Debug, Args)]
pub struct FleetChoice {
    /// Callsign of the fleet; needed if the clusters hold more than one
    #[arg(long, value_name = "CALLSIGN")]
    pub fleet: Option<Callsign>,
    /// Which clusters.
    #[command(flatten)]
    pub clusters: ClusterArgs,
}

impl FleetChoice {
    pub(crate) fn hints(&self) -> Hints {
        Hints::new(&self.clusters).of_fleet(self.fleet.as_ref().map(Callsign::as_str))
    }
}

/// `flagship pause`.
#[derive(Debug, Args)]
pub struct PauseArgs {
    /// Every fleet, in all namespaces unless -n names one
    #[arg(long, conflicts_with = "fleet")]
    pub all: bool,
    /// Why; shown by every member for as long as the pause lasts
    #[arg(long, value_name = "TEXT", value_parser = short_reason)]
    pub reason: String,
    /// How long to wait until everybody has stored it
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship resume`.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// Every fleet, in all namespaces unless -n names one
    #[arg(long, conflicts_with = "fleet")]
    pub all: bool,
    /// Why; shown in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// How long to wait until everybody has stored it
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship switchover`.
#[derive(Debug, Args)]
pub struct SwitchoverArgs {
    /// The member that is to lead [default: the best healthy one]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// Ask the leader who would get the lead and whether that one is fit; nothing moves
    #[arg(long)]
    pub dry_run: bool,
    /// Why; shown in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// Wait until the new leader's payload is ready, and show how far it is
    #[arg(long, num_args = 0..=1, default_missing_value = "true", default_value_t = true, require_equals = true, value_name = "BOOL", action = clap::ArgAction::Set)]
    pub wait: bool,
    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship undrain`, and the cluster of `flagship drain`.
#[derive(Debug, Args)]
#[non_exhaustive]
pub struct DrainedCluster {
    /// Context of the cluster, or in-cluster in a pod; all its namespaces, unless -n names one
    #[arg(value_name = "CLUSTER", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub cluster: String,
    /// The other clusters.
    #[command(flatten)]
    pub others: ClusterArgs,
}

impl DrainedCluster {
    /// This cluster and the others.
    pub(crate) fn clusters(&self) -> ClusterArgs {
        let mut clusters = self.others.whole();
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
    /// How many payloads may be moving at a time
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub parallel: u16,
    /// Only run each fleet's preflight; nothing is drained or moved
    #[arg(long)]
    pub dry_run: bool,
    /// Why; shown by flagship status, in Events and in the history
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
    /// The member that is to lead for a while [default: the best healthy one]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// Only say what would happen; nothing moves
    #[arg(long)]
    pub dry_run: bool,
    /// How long the payload stays there once it is ready
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = flagship_types::parse_duration)]
    pub hold: Duration,
    /// Why; shown in Events and in the history
    #[arg(long, value_name = "TEXT", default_value = "drill", value_parser = reason)]
    pub reason: String,
    /// How long to wait for each move
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// How to print
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table)]
    pub output: CheckOutput,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship fleet force-lead`.
#[derive(Debug, Args)]
pub struct ForceLeadArgs {
    /// The member that is to lead [default: the only one of the clusters given whose daemon runs]
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<MemberName>,
    /// The highest term that anybody knows, as in flagship status; the new one is above it
    #[arg(long, value_name = "TERM")]
    pub above_term: u64,
    /// Members that you have stopped for good, payload and all: everybody that cannot be reached and might lead
    #[arg(long, value_name = "MEMBER[,MEMBER]", value_delimiter = ',', num_args = 0.., required = true)]
    pub i_have_stopped: Vec<MemberName>,
    /// Why; shown in Events and in the history
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: String,
    /// How long to wait until it leads
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: FleetChoice,
}

/// `flagship history`.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Only how leads began
    #[arg(long)]
    pub leads: bool,
    /// How to print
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
        return Err(format!("at most {most} bytes: a sentence, not a report"));
    }
    Ok(text)
}
