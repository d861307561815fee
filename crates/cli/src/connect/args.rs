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
    /// Container image of the daemon; every cluster must be able to pull it. Passing a new image upgrades the daemons
    #[arg(long, value_name = "IMAGE", value_parser = word)]
    pub image: Option<String>,
    /// Image pull Secret, in the daemon's namespace
    #[arg(long, value_name = "NAME", value_parser = word)]
    pub image_pull_secret: Option<String>,
    /// Install a witness (the third vote for Quorum mode) in this additional cluster
    #[arg(long, value_name = "CONTEXT", group = "third_vote")]
    pub witness: Option<String>,
    /// Use a witness that you run outside Kubernetes at HOST[:PORT], and issue its certificate
    #[arg(long, value_name = "ADDRESS", value_parser = address, group = "third_vote")]
    pub witness_address: Option<PeerAddress>,
    /// Confirm that the clusters' previous witness is permanently stopped
    #[arg(long, requires = "third_vote")]
    pub replace_witness: bool,
    /// Type of the Services through which the clusters reach each other [default: the existing type, otherwise LoadBalancer]
    #[arg(long, value_name = "TYPE", value_enum, ignore_case = true)]
    pub service_type: Option<ServiceType>,
    /// Annotation to add to the daemon and witness Services, for example to get an internal load balancer; repeat for each
    #[arg(long = "service-annotation", value_name = "KEY=VALUE", value_parser = annotation)]
    pub service_annotations: Vec<(String, String)>,
    /// Address where other clusters reach a cluster or the witness, if it differs from its Service's address; repeat for each
    #[arg(long = "address", value_name = "NAME=HOST[:PORT]", value_parser = named_address)]
    pub addresses: Vec<(MemberName, PeerAddress)>,
    /// Directory of the CA and its key [default: a subdirectory of ~/.config/flagship/pki]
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
    let (name, at) = text.split_once('=').ok_or("expected NAME=HOST[:PORT]")?;
    Ok((MemberName::new(name).map_err(|error| error.to_string())?, address(at)?))
}
