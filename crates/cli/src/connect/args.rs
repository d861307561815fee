//! The flags of `flagship connect`.

use std::path::PathBuf;

use clap::Args;
use flagship_types::{MemberName, PeerAddress};

use crate::install::args::{Login, ServiceType, annotation, word};
use crate::witness::address;
use crate::writer::WriterArgs;

/// `flagship connect`.
#[derive(Debug, Args)]
pub struct ConnectArgs {
    /// Kubeconfig contexts of the clusters. A cluster is named after its context, unless you write NAME=CONTEXT
    #[arg(value_name = "CONTEXT", required = true, num_args = 2..)]
    pub clusters: Vec<String>,
    /// Image of the daemon, which every cluster can pull. With another one than before, it upgrades the daemons
    #[arg(long, value_name = "IMAGE", value_parser = word)]
    pub image: Option<String>,
    /// Secret in the daemon's namespace with which the image is pulled
    #[arg(long, value_name = "NAME", value_parser = word)]
    pub image_pull_secret: Option<String>,
    /// Install a witness, the third vote for Quorum mode, in this further cluster
    #[arg(long, value_name = "CONTEXT", group = "third_vote")]
    pub witness: Option<String>,
    /// Use a witness that you run outside Kubernetes at HOST[:PORT], and issue its certificate
    #[arg(long, value_name = "ADDRESS", value_parser = address, group = "third_vote")]
    pub witness_address: Option<PeerAddress>,
    /// Confirm that the clusters' previous witness is stopped for good
    #[arg(long, requires = "third_vote")]
    pub replace_witness: bool,
    /// Type of the Services at which the clusters reach each other [default: as installed, else LoadBalancer]
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true)]
    pub service_type: Option<ServiceType>,
    /// Annotation of those Services, as for an internal load balancer; repeat it for each annotation
    #[arg(long = "service-annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub service_annotations: Vec<(String, String)>,
    /// Where the others reach a cluster or the witness, if not at its Service's address; repeat it for each
    #[arg(long = "address", value_name = "NAME=HOST[:PORT]", value_parser = named_address)]
    pub addresses: Vec<(MemberName, PeerAddress)>,
    /// Directory of the CA and its key [default: one under ~/.config/flagship/pki]
    #[arg(long, value_name = "DIR")]
    pub pki_dir: Option<PathBuf>,
    /// How to log in.
    #[command(flatten)]
    pub login: Login,
    /// How changes are made.
    #[command(flatten)]
    pub writer: WriterArgs,
}

fn named_address(text: &str) -> Result<(MemberName, PeerAddress), String> {
    let (name, at) = text.split_once('=').ok_or("write NAME=HOST[:PORT]")?;
    Ok((MemberName::new(name).map_err(|error| error.to_string())?, address(at)?))
}
