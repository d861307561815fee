//! What is typed to look at a payload before a daemon has it.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::args::{CheckOutput, ClusterArgs};
use crate::writer::WriterArgs;

/// `flagship payload`.
#[derive(Debug, Subcommand)]
pub enum PayloadCommand {
    /// Check a payload for errors and likely mistakes, without contacting a cluster
    Lint(LintArgs),
    /// Print a payload's objects in the form and order in which they would be applied, without contacting a cluster
    Render(RenderArgs),
    /// Show what a payload would change in a cluster. Exits with 0 for no changes, 1 for changes, and above 1 on errors
    Diff(DiffArgs),
    /// Release a change: update the leader's payload, and the standbys' once its rollout has succeeded
    Apply(ApplyArgs),
}

/// What is looked at.
#[derive(Debug, Clone, Args)]
pub struct InputArgs {
    /// File or directory with manifests, or with MultiClusters whose payload to use; - reads standard input
    #[arg(short = 'f', long = "filename", value_name = "FILE|DIR|-", required = true)]
    pub files: Vec<PathBuf>,
    /// Read directories recursively
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Name of the MultiCluster to select from the input, or that plain manifests belong to
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Allow payloads to contain objects outside their MultiCluster's namespace; set it to match the daemon
    #[arg(long, env = "FLAGSHIP_ALLOW_CROSS_NAMESPACE", num_args = 0..=1, default_missing_value = "true", default_value_t = false, require_equals = true, value_name = "BOOL")]
    pub allow_cross_namespace: bool,
}

/// `flagship payload lint`.
#[derive(Debug, Args)]
pub struct LintArgs {
    /// What is looked at.
    #[command(flatten)]
    pub input: InputArgs,
    /// Namespace for a MultiCluster that sets none [default: the namespace that all manifests share, otherwise `default`]
    #[arg(short, long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table)]
    pub output: CheckOutput,
}

/// `flagship payload render`.
#[derive(Debug, Args)]
pub struct RenderArgs {
    /// What is looked at.
    #[command(flatten)]
    pub input: InputArgs,
    /// Namespace for a MultiCluster that sets none [default: the namespace that all manifests share, otherwise `default`]
    #[arg(short, long, value_name = "NAMESPACE")]
    pub namespace: Option<String>,
}

/// `flagship payload diff`.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("fleet", crate::selection::flag))]
pub struct DiffArgs {
    /// What is looked at.
    #[command(flatten)]
    pub input: InputArgs,
    /// Path to the kubeconfig [default: $KUBECONFIG, then ~/.kube/config, then the pod's service account]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "CONTEXT")]
    pub context: Option<String>,
    /// Namespace for a MultiCluster that sets none [default: the namespace that all manifests share, otherwise the context's]
    #[arg(short, long, value_name = "NAMESPACE", conflicts_with = "all_namespaces")]
    pub namespace: Option<String>,
    /// Look for MultiClusters in all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Which fleet.
    #[arg(long)]
    pub fleet: Option<flagship_types::Callsign>,
}

impl DiffArgs {
    /// The one cluster that is asked.
    pub(super) fn cluster(&self) -> ClusterArgs {
        ClusterArgs {
            kubeconfig: self.kubeconfig.clone(),
            contexts: self.context.iter().cloned().collect(),
            namespace: self.namespace.clone(),
            all_namespaces: self.all_namespaces,
            fleet: self.fleet.clone(),
            ..ClusterArgs::default()
        }
    }
}

/// `flagship payload apply`.
#[derive(Debug, Args)]
pub struct ApplyArgs {
    /// File or folder with manifests, or - for standard input. They replace the payload's objects of the same name
    #[arg(short = 'f', long = "filename", value_name = "FILE|DIR|-", required_unless_present = "rollback")]
    pub files: Vec<PathBuf>,
    /// Read subfolders too
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Remove objects from the payload if they are not in the files. PVCs are not deleted from the clusters
    #[arg(long)]
    pub prune: bool,
    /// Adopt objects that already exist outside the payload, in a member with spec.apply.force
    #[arg(long)]
    pub take_over: bool,
    /// Undo a failed release: give the leader the payload that the standbys have kept
    #[arg(long, conflicts_with_all = ["files", "prune"])]
    pub rollback: bool,
    /// How long the payload has to stay ready before the standbys get it
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = flagship_types::parse_duration)]
    pub min_ready: Duration,
    /// Which fleet.
    #[command(flatten)]
    pub fleet: crate::operator::args::FleetChoice,
    /// How changes are made.
    #[command(flatten)]
    pub writer: WriterArgs,
}
