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
    /// Print no manifests; say what the clusters lack for them: version, rights, nodes, load balancer
    #[arg(long, group = "report")]
    pub check: bool,
    /// Print no manifests; say whether the installed daemon is available and has an address
    #[arg(long, group = "report")]
    pub verify: bool,
    /// Which clusters are checked.
    #[command(flatten)]
    pub contexts: Contexts,
    /// How --check and --verify print
    #[arg(short, long, value_enum, default_value_t = CheckOutput::Table, requires = "report")]
    pub output: CheckOutput,
}

/// What can be chosen about an installation.
#[derive(Debug, Args)]
pub struct Installation {
    /// Image of the daemon; the default is a local name, for nodes that it was loaded into
    #[arg(long, value_name = "IMAGE", default_value = IMAGE, value_parser = word)]
    pub image: String,
    /// Secret in the daemon's namespace with which the image is pulled
    #[arg(long, value_name = "NAME", value_parser = word)]
    pub image_pull_secret: Option<String>,
    /// Replicas of the daemon; with one, nobody stops the payload if it dies
    #[arg(long, value_name = "NUMBER", default_value_t = REPLICAS, value_parser = clap::value_parser!(u16).range(1..))]
    pub replicas: u16,
    /// Namespaces of payloads, separated by commas: the daemon gets the role `edit` in each
    #[arg(long, value_name = "NAMESPACES", value_delimiter = ',', default_value = "default", value_parser = namespace)]
    pub namespaces: Vec<String>,
    /// Let payloads hold objects of other namespaces than their MultiCluster's
    #[arg(long)]
    pub allow_cross_namespace: bool,
    /// Add the rights that `election.fencing: AdmissionPolicy` needs
    #[arg(long)]
    pub fencing: bool,
    /// Type of the Service at which other clusters reach the daemon
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true, default_value_t = ServiceType::LoadBalancer)]
    pub service_type: ServiceType,
    /// Address to ask the load balancer for [default: any]
    #[arg(long, value_name = "IP")]
    pub load_balancer_ip: Option<IpAddr>,
    /// Annotation of the Service, for its load balancer; give it once per annotation
    #[arg(long = "service-annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub service_annotations: Vec<(String, String)>,
    /// The name in this cluster's certificate, for fleets whose callsign begins with ./
    #[arg(long, value_name = "NAME")]
    pub cluster_name: Option<MemberName>,
    /// Where other clusters reach this one in those fleets, HOST[:PORT]
    #[arg(long, value_name = "ADDRESS", value_parser = address, requires = "cluster_name")]
    pub cluster_address: Option<PeerAddress>,
    /// Another cluster or the witness of those fleets, HOST[:PORT]; give it once for each
    #[arg(long = "peer", value_name = "ADDRESS", value_delimiter = ',', value_parser = address, requires = "cluster_name")]
    pub peers: Vec<PeerAddress>,
}

impl Installation {
    /// The default one, for payloads in this namespace.
    pub(super) fn for_namespace(namespace: &str) -> Self {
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
    /// At an address that a load balancer gives it
    LoadBalancer,
    /// At a port of every node
    NodePort,
    /// Inside of the cluster only, or behind a gateway of yours
    ClusterIP,
}

/// `flagship uninstall`.
#[derive(Debug, Args)]
pub struct UninstallArgs {
    /// Delete nothing; list what would be deleted
    #[arg(long)]
    pub dry_run: bool,
    /// Delete nothing; only fail if a MultiCluster still needs the daemon
    #[arg(long, conflicts_with = "dry_run")]
    pub check: bool,
    /// Which clusters.
    #[command(flatten)]
    pub contexts: Contexts,
}

/// `flagship migrate`.
#[derive(Debug, Args)]
pub struct MigrateArgs {
    /// Change nothing; list what would be done
    #[arg(long)]
    pub dry_run: bool,
    /// Delete this MultiCluster where another one of its cluster has the same callsign; give it once per object
    #[arg(long, value_name = "NAMESPACE/NAME[@CONTEXT]")]
    pub drop: Vec<String>,
    /// Also adopt objects that a payload names but somebody else created
    #[arg(long)]
    pub adopt_all: bool,
    /// Go on although a fleet is found in one cluster only
    #[arg(long)]
    pub alone: bool,
    /// Which clusters.
    #[command(flatten)]
    pub contexts: Contexts,
}

/// Whole clusters: an installation is no matter of one namespace.
#[derive(Debug, Args)]
pub struct Contexts {
    /// Kubeconfig to read [default: $KUBECONFIG, else ~/.kube/config, else the pod's service account]
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Contexts of the clusters, as in east,west [default: the current context]
    #[arg(long = "context", env = "FLAGSHIP_CONTEXTS", value_name = "CONTEXTS")]
    pub contexts: Vec<String>,
    /// How long the login program of a context may take [default: 30s]
    #[arg(long, env = "FLAGSHIP_LOGIN_TIMEOUT", value_name = "DURATION", value_parser = flagship_types::parse_duration)]
    pub login_timeout: Option<Duration>,
}

impl Contexts {
    pub(super) fn clusters(&self) -> ClusterArgs {
        let (kubeconfig, contexts) = (self.kubeconfig.clone(), self.contexts.clone());
        ClusterArgs {
            kubeconfig,
            contexts,
            namespace: None,
            all_namespaces: true,
            login_timeout: self.login_timeout,
        }
    }
}

fn word(text: &str) -> Result<String, &'static str> {
    let is_word = !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic());
    is_word.then(|| text.into()).ok_or("write one word, without spaces")
}

pub(crate) fn namespace(text: &str) -> Result<String, &'static str> {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_name =
        (1..=MAX_LABEL).contains(&text.len()) && text.chars().all(allowed) && text.trim_matches('-') == text;
    is_name.then(|| text.into()).ok_or("a namespace has 1 to 63 lower-case letters, digits and inner dashes")
}

fn annotation(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').and_then(|(key, value)| Some((word(key).ok()?, value.into())));
    pair.ok_or("write KEY=VALUE")
}
