//! The flags of `flagship pki`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use flagship_types::MemberName;

use crate::install::args::Contexts;
use crate::writer::WriterArgs;

/// `flagship pki`.
#[derive(Debug, Subcommand)]
pub enum PkiCommand {
    /// Create a CA for one fleet, and issue a certificate for each member
    Init(PkiInitArgs),
    /// Issue or renew a member's certificate, using the CA that `init` created
    AddMember(PkiAddArgs),
    /// Create a CA, and issue a certificate for each cluster that is valid in all fleets with a callsign ./NAME
    #[command(mut_arg("secret_name", cluster_secret), mut_arg("days", cluster_days))]
    InitClusters(PkiInitClustersArgs),
    /// Issue or renew a cluster's certificate, using the CA that `init-clusters` created
    #[command(mut_arg("secret_name", cluster_secret), mut_arg("days", cluster_days))]
    AddCluster(PkiClusterArgs),
    /// Renew the certificates of clusters, members and witnesses, each in its own Secret
    Renew(RenewArgs),
    /// Show the identity, issuer and expiry of certificates
    Show(PkiShowArgs),
}

/// `flagship pki init`.
#[derive(Debug, Args)]
pub struct PkiInitArgs {
    /// Callsign of the fleet
    #[arg(long, value_name = "CALLSIGN", value_parser = flagship_types::Callsign::new)]
    pub fleet: flagship_types::Callsign,
    /// Name of a member (metadata.name of its MultiCluster); repeat for each member
    #[arg(long = "member", value_name = "NAME", required = true)]
    pub members: Vec<MemberName>,
    /// SPIFFE trust domain of all certificates
    #[arg(long, value_name = "DOMAIN", default_value = flagship_types::TrustDomain::DEFAULT, value_parser = flagship_types::TrustDomain::new)]
    pub trust_domain: flagship_types::TrustDomain,
    /// Output directory; must not already contain a CA
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Shared settings.
    #[command(flatten)]
    pub issue: IssueArgs,
}

/// `flagship pki add-member`.
#[derive(Debug, Args)]
pub struct PkiAddArgs {
    /// Callsign of the fleet
    #[arg(long, value_name = "CALLSIGN", value_parser = flagship_types::Callsign::new)]
    pub fleet: flagship_types::Callsign,
    /// Name of a member (metadata.name of its MultiCluster); repeat for each member
    #[arg(long = "member", value_name = "NAME", required = true)]
    pub members: Vec<MemberName>,
    /// Directory created by `flagship pki init`
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Shared settings.
    #[command(flatten)]
    pub issue: IssueArgs,
}

/// `flagship pki init-clusters`.
#[derive(Debug, Args)]
pub struct PkiInitClustersArgs {
    /// For whom, and where.
    #[command(flatten)]
    pub clusters: PkiClusterArgs,
    /// SPIFFE trust domain of all certificates
    #[arg(long, value_name = "DOMAIN", default_value = flagship_types::TrustDomain::DEFAULT, value_parser = flagship_types::TrustDomain::new)]
    pub trust_domain: flagship_types::TrustDomain,
}

/// `flagship pki add-cluster`.
#[derive(Debug, Args)]
pub struct PkiClusterArgs {
    /// Name of a cluster or witness, matching its --cluster-name; repeat for each
    #[arg(long = "cluster", value_name = "NAME", required = true)]
    pub names: Vec<MemberName>,
    /// Directory of the clusters' CA
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Shared settings.
    #[command(flatten)]
    pub issue: IssueArgs,
}

fn cluster_secret(arg: clap::Arg) -> clap::Arg {
    arg.default_value(flagship_types::ClusterIdentity::SECRET).help("Name of the generated Secrets")
}

fn cluster_days(arg: clap::Arg) -> clap::Arg {
    arg.help("Validity of the cluster certificates, in days")
}

/// How certificates are issued.
#[derive(Debug, Args)]
pub struct IssueArgs {
    /// Namespace of the generated Secrets; must be the daemon's namespace
    #[arg(long, value_name = "NAMESPACE", default_value = "kube-vip-multi-cluster-system")]
    pub namespace: String,
    /// Name of the generated Secrets; use a different name for each fleet on the same daemon
    #[arg(long, value_name = "NAME", default_value = "flagship-tls")]
    pub secret_name: String,
    /// Validity of the member certificates, in days
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub days: u32,
    /// Overwrite existing files
    #[arg(long)]
    pub force: bool,
}

/// `flagship pki show`.
#[derive(Debug, Args)]
pub struct PkiShowArgs {
    /// A certificate file, or a directory with certificates
    #[arg(value_name = "FILE|DIR")]
    pub path: PathBuf,
}

/// `flagship pki renew`.
#[derive(Debug, Args)]
pub struct RenewArgs {
    /// Names of the clusters, members or witnesses whose certificates to renew
    #[arg(value_name = "NAME", required_unless_present = "all")]
    pub names: Vec<MemberName>,
    /// Renew every certificate in the clusters' Secrets, and all others that the same CAs issued on this machine
    #[arg(long, conflicts_with = "names")]
    pub all: bool,
    /// Update the Secrets in the clusters. Without it, the new certificates are only written to the CA's directory
    #[arg(long, conflicts_with = "export")]
    pub apply: bool,
    /// Directory that contains a CA's ca.key, directly or in subdirectories; can be repeated [default: ~/.config/flagship/pki, pki and pki-clusters]
    #[arg(long = "pki-dir", value_name = "DIR")]
    pub pki_dirs: Vec<PathBuf>,
    /// How many days the new certificates are valid
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub days: u32,
    /// Also renew certificates that were issued in the last 24 hours with the same --days, which are otherwise skipped
    #[arg(long)]
    pub force: bool,
    /// Which clusters.
    #[command(flatten)]
    pub contexts: Contexts,
    /// How changes are made.
    #[command(flatten)]
    pub writer: WriterArgs,
}
