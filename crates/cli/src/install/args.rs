//! The flags of `install`, `uninstall` and `migrate`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use flagship_types::{MemberName, PeerAddress};

use crate::args::{CheckOutput, ClusterArgs};
use crate::witness::address;

/// The image of `deploy/manager.yaml`: a local name.
const IMAGE: &str = concat!("flagship:", env!("CARGO_PKG_VERSION"));
/// One that acts, and one that can stop the payload in its place.
const REPLICAS: u16 = 2;
/// The longest name of a namespace.
pub(crate) const MAX_LABEL: usize = 63;

/// `flagship install`.
#[derive(Debug, Args)]
pub struct InstallArgs {
    /// What is installed.
    #[command(flatten)]
    pub installation: Installation,
    /// Instead of printing manifests, check the prerequisites: Kubernetes version, RBAC permissions, nodes, load balancer
    #[arg(long, group = "report")]
    pub check: bool,
    /// Instead of printing manifests, check that the installed daemon is available and has an address
    #[arg(long, group = "report")]
    pub verify: bool,
    /// Which clusters are checked.
    #[command(flatten)]
    pub contexts: Contexts,
    /// Output format of --check and --verify
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table, requires = "report")]
    pub output: CheckOutput,
}

/// What can be chosen about an installation.
#[derive(Debug, Args)]
pub struct Installation {
    /// Container image of the daemon; the default only works on nodes that already have the image loaded
    #[arg(long, value_name = "IMAGE", default_value = IMAGE, value_parser = word)]
    pub image: String,
    /// Image pull Secret, in the daemon's namespace
    #[arg(long, value_name = "NAME", value_parser = word)]
    pub image_pull_secret: Option<String>,
    /// Number of daemon replicas; with only one, nothing stops the payload if the daemon dies
    #[arg(long, value_name = "NUMBER", default_value_t = REPLICAS, value_parser = clap::value_parser!(u16).range(1..))]
    pub replicas: u16,
    /// Comma-separated namespaces that payloads run in; the daemon is bound to the `edit` role in each
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',', default_value = "default", value_parser = namespace)]
    pub namespaces: Vec<String>,
    /// Allow payloads to contain objects outside their MultiCluster's namespace
    #[arg(long)]
    pub allow_cross_namespace: bool,
    /// Add the RBAC permissions that `election.fencing: AdmissionPolicy` requires
    #[arg(long)]
    pub fencing: bool,
    /// Type of the Service that other clusters use to reach the daemon
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true, default_value_t = ServiceType::LoadBalancer)]
    pub service_type: ServiceType,
    /// IP address to request from the load balancer [default: any]
    #[arg(long, value_name = "IP")]
    pub load_balancer_ip: Option<IpAddr>,
    /// Annotation to add to the Service, for example to configure its load balancer
    #[arg(long = "service-annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub service_annotations: Vec<(String, String)>,
    /// This cluster's name, as in its certificate. Needed only if MultiClusters use one certificate for the whole cluster instead of one per fleet, which they select by writing spec.callsign as ./NAME
    #[arg(long, value_name = "NAME")]
    pub cluster_name: Option<MemberName>,
    /// Address (HOST[:PORT]) where other clusters reach this one; the default for MultiClusters that use the cluster-wide certificate (see --cluster-name)
    #[arg(long, value_name = "ADDRESS", value_parser = address, requires = "cluster_name")]
    pub cluster_address: Option<PeerAddress>,
    /// Address (HOST[:PORT]) of another cluster or the witness; the default for MultiClusters that use the cluster-wide certificate (see --cluster-name)
    #[arg(long = "peer", value_name = "ADDRESS", value_delimiter = ',', value_parser = address, requires = "cluster_name")]
    pub peers: Vec<PeerAddress>,
}

impl Installation {
    /// The default one, for payloads in this namespace.
    pub(crate) fn for_namespace(namespace: &str) -> Self {
        Self {
            image: IMAGE.into(),
            image_pull_secret: None,
            replicas: REPLICAS,
            namespaces: vec![namespace.into()],
            allow_cross_namespace: false,
            fencing: false,
            service_type: ServiceType::LoadBalancer,
            load_balancer_ip: None,
            service_annotations: Vec::new(),
            cluster_name: None,
            cluster_address: None,
            peers: Vec::new(),
        }
    }
}

/// How the daemon is exposed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, serde::Serialize)]
#[value(rename_all = "verbatim")]
pub enum ServiceType {
    /// Expose the daemon through a load balancer
    LoadBalancer,
    /// Expose the daemon on a port of every node
    NodePort,
    /// Expose the daemon only inside the cluster, for example behind your own gateway
    ClusterIP,
}

/// `flagship uninstall`.
#[derive(Debug, Args)]
pub struct UninstallArgs {
    /// List what would be deleted, without deleting it
    #[arg(long)]
    pub dry_run: bool,
    /// Delete nothing; exit with an error if a MultiCluster still needs the daemon
    #[arg(long, conflicts_with = "dry_run")]
    pub check: bool,
    /// Which clusters.
    #[command(flatten)]
    pub contexts: Contexts,
}

/// `flagship migrate`.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    /// List what would be done, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// MultiCluster to delete when two in one cluster have the same callsign
    #[arg(long, value_name = "NAMESPACE/NAME[@CONTEXT]")]
    pub drop: Vec<String>,
    /// Also adopt objects that are listed in a payload but were not created by the old controller
    #[arg(long)]
    pub adopt_all: bool,
    /// Continue even if a fleet is found in only one cluster
    #[arg(long)]
    pub alone: bool,
    /// Which clusters.
    #[command(flatten)]
    pub contexts: Contexts,
}

/// Whole clusters: an installation is no matter of one namespace.
#[derive(Debug, Args)]
pub struct Contexts {
    /// Path to the kubeconfig [default: $KUBECONFIG, then ~/.kube/config, then the pod's service account]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Comma-separated kubeconfig contexts, for example east,west [default: the current context]
    #[arg(long = "context", env = "FLAGSHIP_CONTEXTS", value_name = "CONTEXTS")]
    pub contexts: Vec<String>,
    /// Timeout for a context's credential plugin [default: 30s]
    #[arg(long, env = "FLAGSHIP_LOGIN_TIMEOUT", value_name = "DURATION", value_parser = flagship_types::parse_duration)]
    pub login_timeout: Option<Duration>,
}

/// How to log in, for a command that names its contexts in flags of its own.
#[derive(Debug, Args)]
pub struct Login {
    /// Path to the kubeconfig [default: $KUBECONFIG, then ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Timeout for a context's credential plugin [default: 30s]
    #[arg(long, env = "FLAGSHIP_LOGIN_TIMEOUT", value_name = "DURATION", value_parser = flagship_types::parse_duration)]
    pub login_timeout: Option<Duration>,
}

impl Login {
    /// Without any context.
    pub(crate) fn clusters(&self) -> ClusterArgs {
        ClusterArgs {
            kubeconfig: self.kubeconfig.clone(),
            login_timeout: self.login_timeout,
            ..ClusterArgs::default()
        }
    }
}

impl Contexts {
    pub(crate) fn clusters(&self) -> ClusterArgs {
        let (kubeconfig, contexts) = (self.kubeconfig.clone(), self.contexts.clone());
        ClusterArgs {
            kubeconfig,
            contexts,
            namespace: None,
            all_namespaces: true,
            login_timeout: self.login_timeout,
            ..ClusterArgs::default()
        }
    }
}

pub(crate) fn word(text: &str) -> Result<String, &'static str> {
    let is_word = !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic());
    is_word.then(|| text.into()).ok_or("must be non-empty printable ASCII without spaces")
}

pub(crate) fn namespace(text: &str) -> Result<String, &'static str> {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_name =
        (1..=MAX_LABEL).contains(&text.len()) && text.chars().all(allowed) && text.trim_matches('-') == text;
    is_name.then(|| text.into()).ok_or("a namespace must be 1 to 63 lower-case letters, digits or dashes, and cannot start or end with a dash")
}

pub(crate) fn annotation(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').and_then(|(key, value)| Some((word(key).ok()?, value.into())));
    pair.ok_or("expected KEY=VALUE")
}
