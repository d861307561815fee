//! The flags of the verbs that write a fleet repository.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use flagship_types::{AddressError, PeerAddress};

use crate::install::args::namespace;

/// The port of the Service in front of the daemon.
const PORT: u16 = 9990;

/// What is added or removed.
#[derive(Debug, Subcommand)]
pub enum RepositoryCommand {
    /// Add a cluster to a Flux repository: its daemon, and a member for each app of its environments
    AddCluster(ClusterArgs),
    /// Remove a cluster's members from a Flux repository; its daemon and data are kept
    RemoveCluster(Entry),
    /// Add an environment to a Flux repository: each app gets a new fleet across the environment's clusters
    AddEnvironment(EnvironmentArgs),
    /// Remove an environment from a Flux repository; its namespaces and data are kept
    RemoveEnvironment(Entry),
    /// Add a tenant to a Flux repository: a namespace in each environment, with RBAC permissions for the daemon
    AddTenant(Entry),
    /// Remove a tenant and its apps from a Flux repository; its namespaces and data are kept
    RemoveTenant(Entry),
    /// Add an app to a Flux repository: one fleet in each environment
    AddApp(NewAppArgs),
    /// Remove an app from a Flux repository; its data is kept
    RemoveApp(AppArgs),
}

impl RepositoryCommand {
    pub(super) fn entry(&self) -> &Entry {
        match self {
            Self::AddCluster(ClusterArgs { entry, .. })
            | Self::AddEnvironment(EnvironmentArgs { entry, .. })
            | Self::AddApp(NewAppArgs { app: AppArgs { entry, .. }, .. })
            | Self::RemoveApp(AppArgs { entry, .. })
            | Self::RemoveCluster(entry)
            | Self::RemoveEnvironment(entry)
            | Self::AddTenant(entry)
            | Self::RemoveTenant(entry) => entry,
        }
    }
}

/// A cluster, environment, tenant or app of a repository.
#[derive(Debug, Args)]
pub struct Entry {
    /// Root directory of the repository
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Name, made of lower-case letters, digits and dashes
    #[arg(value_name = "NAME", value_parser = name)]
    pub name: String,
}

/// `flagship fleet add-cluster`.
#[derive(Debug, Args)]
pub struct ClusterArgs {
    /// Which cluster.
    #[command(flatten)]
    pub entry: Entry,
    /// Address where other clusters reach this cluster's daemon
    #[arg(long, value_name = "HOST[:PORT]", value_parser = address)]
    pub address: PeerAddress,
    /// Rank of this cluster's members; the highest rank is preferred as leader [default: 0]
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true)]
    pub rank: Option<i64>,
    /// Comma-separated environments to run in this cluster [default: the only environment]
    #[arg(long = "environment", value_name = "NAMES", value_delimiter = ',', value_parser = name)]
    pub environments: Vec<String>,
    /// For a cluster without Flux: the cluster whose Flux manages it, using the Secret NAME-kubeconfig
    #[arg(long, value_name = "CLUSTER", value_parser = name)]
    pub via: Option<String>,
}

/// `flagship fleet add-environment`.
#[derive(Debug, Args)]
pub struct EnvironmentArgs {
    /// Which environment.
    #[command(flatten)]
    pub entry: Entry,
    /// Comma-separated clusters that run this environment [default: all]
    #[arg(long = "cluster", value_name = "NAMES", value_delimiter = ',', value_parser = name)]
    pub clusters: Vec<String>,
}

/// An app of a tenant.
#[derive(Debug, Args)]
pub struct AppArgs {
    /// Which app.
    #[command(flatten)]
    pub entry: Entry,
    /// Tenant that owns the app
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub tenant: String,
}

/// `flagship fleet add-app`.
#[derive(Debug, Args)]
pub struct NewAppArgs {
    /// Which app.
    #[command(flatten)]
    pub app: AppArgs,
    /// Container image for the Deployment in the generated payload
    #[arg(long, value_name = "IMAGE", value_parser = image)]
    pub image: String,
}

/// Flux puts names into YAML without quotes, where some would turn into numbers or truth values.
pub(super) fn name(text: &str) -> Result<String, &'static str> {
    match text {
        "y" | "n" | "yes" | "no" | "on" | "off" | "true" | "false" | "null" => {
            Err("YAML would read this name as a boolean or null")
        }
        "kustomization" => Err("this name is reserved: Flux would ignore the other files beside a kustomization.yaml"),
        "flux-system" => Err("this name is reserved by Flux"),
        _ => (namespace(text).ok()).filter(|name| name.starts_with(char::is_alphabetic)).ok_or(
            "a name must be 1 to 63 lower-case letters, digits or dashes, start with a letter, and not end with a dash",
        ),
    }
}

pub(super) fn address(text: &str) -> Result<PeerAddress, AddressError> {
    PeerAddress::parse(&text.to_lowercase(), PORT)
}

fn image(text: &str) -> Result<String, &'static str> {
    let is_image =
        !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@[]".contains(c));
    is_image.then(|| text.into()).ok_or("expected an image reference such as registry.example.com/web:1.2")
}
