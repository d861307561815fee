//! One of the clusters to connect, and what is installed there.

use flagship_types::{ClusterIdentity, MemberName, PeerAddress};
use serde_json::Value;

use super::args::ConnectArgs;
use super::settings::{self, ADDRESS, Setting, WITNESS, WITNESS_ADDRESS};
use crate::application::objects::catalog;
use crate::cluster::Cluster;
use crate::exit::{Exit, Stop};
use crate::install::args::MAX_LABEL;
use crate::install::objects::{Named, kind};
use crate::install::{self, SYSTEM};
use crate::writer::read;

/// The witness's namespace, Deployment and Service in `deploy/witness/witness.yaml`.
pub(crate) const WITNESS_NAMESPACE: &str = "flagship-witness";

pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) name: MemberName,
    pub(super) is_witness: bool,
    pub(super) is_openshift: bool,
    pub(super) deployment: Option<Value>,
    pub(super) service: Option<Value>,
    pub(super) secret: Option<Value>,
}

impl Site {
    /// Reads all clusters, the witness's last. Fails unless each is reachable and is named once.
    pub(super) async fn read_all(args: &ConnectArgs) -> Result<Vec<Self>, Stop> {
        let mut sites: Vec<(Self, Value)> = Vec::new();
        let given =
            args.clusters.iter().map(|one| (one, false)).chain(args.witness.iter().map(|one| (one, true)));
        for (word, is_witness) in given {
            let site = Self::read(args, word, is_witness).await?;
            let system = read(&site.cluster, &Named::new(kind("v1", "Namespace"), "", "kube-system")).await?;
            let uid = system.unwrap_or_default()["metadata"]["uid"].take();
            if let Some((twin, _)) = sites.iter().find(|(_, other)| *other == uid && !uid.is_null()) {
                let remedy = match is_witness {
                    true => {
                        "a witness there would fail together with that cluster: use a third cluster, or \
                         --witness-address"
                    }
                    false => "name each cluster once",
                };
                let (one, other) = (&twin.cluster.context, &site.cluster.context);
                return Err(Stop::new(
                    Exit::Usage,
                    format!("contexts {one} and {other} are the same cluster; {remedy}"),
                ));
            }
            if sites.iter().any(|(other, _)| other.name == site.name)
                || (site.name.as_str() == WITNESS && !is_witness)
            {
                let message = format!(
                    "the name {} of context {} is taken by another cluster or reserved for the witness: \
                     choose another name by passing the cluster as NAME=CONTEXT",
                    site.name, site.cluster.context
                );
                return Err(Stop::new(Exit::Usage, message));
            }
            sites.push((site, uid));
        }
        Ok(sites.into_iter().map(|(site, _)| site).collect())
    }

    async fn read(args: &ConnectArgs, word: &str, is_witness: bool) -> Result<Self, Stop> {
        let named = word.split_once('=').filter(|_| !is_witness);
        let context = named.map_or(word, |(_, context)| context);
        let wanted = named.map(|(name, _)| name).or(is_witness.then_some(WITNESS));
        let flags = args.login.clusters().whole();
        let cluster = install::reach_one(&flags, context).await?;
        let name = wanted.map_or_else(|| name_of(context), Into::into);
        let name = MemberName::new(&name).map_err(|error| {
            Stop::new(
                Exit::Usage,
                format!("context {context} needs a valid cluster name ({error}): pass it as NAME={context}"),
            )
        })?;
        // Only the witness's pod has to be adapted to it.
        let is_openshift = is_witness
            && catalog(&cluster).await?.kinds().any(|one| one.resource.group == "security.openshift.io");
        let mut site =
            Self { cluster, name, is_witness, is_openshift, deployment: None, service: None, secret: None };
        site.deployment = read(&site.cluster, &site.deployment_name()).await?;
        site.service = read(&site.cluster, &site.service_name()).await?;
        site.secret = read(&site.cluster, &site.secret_name()).await?;
        match site.deployment.as_ref().map(settings::cluster_name) {
            Some(Some(name)) if wanted.is_none_or(|wanted| wanted == name.as_str()) => site.name = name,
            Some(Some(name)) => {
                return Err(Stop::failure(format!(
                    "cannot rename a cluster that is already set up: Flagship in context {context} runs \
                     with the cluster name {name}. Pass just {context}, without a new name"
                )));
            }
            Some(None) if is_witness => {
                return Err(Stop::failure(format!(
                    "{context} already runs a witness with per-fleet certificates, but this command needs \
                     one with a cluster certificate and --cluster-name: convert the witness \
                     (docs/cluster-identities.md#the-witness), or use another cluster"
                )));
            }
            Some(None) | None => {}
        }
        Ok(site)
    }

    fn namespace(&self) -> &'static str {
        if self.is_witness { WITNESS_NAMESPACE } else { SYSTEM }
    }

    pub(super) fn deployment_name(&self) -> Named {
        self.or_the_witnesses(install::deployment())
    }

    pub(super) fn service_name(&self) -> Named {
        self.or_the_witnesses(install::service())
    }

    fn or_the_witnesses(&self, daemons: Named) -> Named {
        if self.is_witness { Named::new(daemons.kind, WITNESS_NAMESPACE, WITNESS_NAMESPACE) } else { daemons }
    }

    pub(super) fn secret_name(&self) -> Named {
        let name = if self.is_witness { "flagship-tls" } else { ClusterIdentity::SECRET };
        Named::new(kind("v1", "Secret"), self.namespace(), name)
    }

    pub(super) fn address_setting(&self) -> Setting {
        if self.is_witness { WITNESS_ADDRESS } else { ADDRESS }
    }

    /// The address that it announces now.
    pub(super) fn installed_address(&self) -> Option<PeerAddress> {
        self.address_setting().addresses(self.deployment.as_ref()?).pop()
    }
}

/// The cluster's part of a context, as kind, kubeadm and the clouds name them.
fn name_of(context: &str) -> String {
    let parted: &[char] = if context.starts_with("gke_") { &['_'] } else { &['/', '@'] };
    let last = context.rsplit(parted).next().unwrap_or_default();
    let last = last.strip_prefix("kind-").unwrap_or(last);
    let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    last.chars().map(letter).take(MAX_LABEL).collect::<String>().trim_matches('-').into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_named_after_its_context() {
        for (context, name) in [
            ("east", "east"),
            ("kind-east", "east"),
            ("admin@East_1", "east-1"),
            ("gke_project_us-east1_shop", "shop"),
            ("arn:aws:eks:us-east-1:123456789012:cluster/prod", "prod"),
        ] {
            assert_eq!(name_of(context), name);
        }
    }
}
