//! The flags of `flagship protect` and `flagship unprotect`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, ValueEnum};
use flagship_types::{Callsign, MemberName};

use crate::args::ClusterArgs;
use crate::install::args::{Login, namespace};
use crate::operator::args::FleetChoice;
use crate::writer::WriterArgs;

/// `flagship protect`.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("what").required(true).multiple(true))]
pub struct ProtectArgs {
    /// The workloads of the application, as in deploy/shop, and its CloudNativePG database, as in cluster/db
    #[arg(value_name = "KIND/NAME", group = "what")]
    pub resources: Vec<String>,
    /// Select them by label, as in app=shop
    #[arg(short = 'l', long, value_name = "SELECTOR", group = "what")]
    pub selector: Option<String>,
    /// Select the objects that a file or folder names. Those that exist are adopted as they run; the others are created
    #[arg(short = 'f', long = "filename", value_name = "FILE|DIR|-", group = "what")]
    pub files: Vec<PathBuf>,
    /// Read subfolders too
    #[arg(short = 'R', long)]
    pub recursive: bool,
    /// Namespace of the application [default: the one that the files name, else that of the --from context]
    #[arg(short, long, value_name = "NAMESPACE", value_parser = namespace)]
    pub namespace: Option<String>,
    /// Context of the cluster in which it runs
    #[arg(long, value_name = "CONTEXT")]
    pub from: String,
    /// Contexts of the standby clusters, the preferred one first, as in west,north
    #[arg(long, value_name = "CONTEXTS", required = true, value_delimiter = ',')]
    pub to: Vec<String>,
    /// Name of the fleet and its MultiClusters [default: that of the first workload, or the label's value]
    #[arg(long, visible_alias = "name", value_name = "NAME")]
    pub fleet: Option<String>,
    /// What happens in a network partition [default: Quorum if there is a witness or a third cluster]
    #[arg(long, value_name = "MODE", value_enum, ignore_case = true)]
    pub mode: Option<Mode>,
    /// Name of a witness that `connect` did not set up
    #[arg(long, value_name = "NAME")]
    pub witness: Option<MemberName>,
    /// Make the pods stop themselves when the leader lease runs out. Needs Quorum mode, and rolls the pods once
    #[arg(long)]
    pub guard: bool,
    /// Confirm that Helm, Flux or Argo CD no longer manages the objects, and remove its marks from them
    #[arg(long)]
    pub take_over: bool,
    /// How to log in.
    #[command(flatten)]
    pub login: Login,
    /// How changes are made.
    #[command(flatten)]
    pub writer: WriterArgs,
}

impl ProtectArgs {
    pub(super) fn clusters(&self) -> ClusterArgs {
        let contexts = std::iter::once(&self.from).chain(&self.to).cloned().collect();
        ClusterArgs { contexts, ..self.login.clusters() }
    }
}

/// The flags of `flagship protect` for a database.
#[derive(Debug, Default, PartialEq, Eq, Args)]
#[non_exhaustive]
pub struct DatabaseArgs {
    /// Let the daemon rewind the database's old primary after a failover that lost no commit, and grant it pods/exec
    #[arg(long)]
    pub auto_rewind: bool,
}

/// `spec.election.mode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "verbatim")]
#[non_exhaustive]
pub enum Mode {
    /// Each side of a partition runs the application
    Availability,
    /// Only the side with the majority of the votes runs it
    Quorum,
}

/// `flagship unprotect`.
#[derive(Debug, Args)]
pub struct UnprotectArgs {
    /// The application's fleet, as for --fleet
    #[arg(value_name = "NAME", required_unless_present = "fleet", conflicts_with = "fleet")]
    pub name: Option<Callsign>,
    /// Which fleet.
    #[command(flatten)]
    pub choice: FleetChoice,
    /// How changes are made.
    #[command(flatten)]
    pub writer: WriterArgs,
}
