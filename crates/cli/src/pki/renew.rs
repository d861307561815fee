//! `flagship pki renew`: new certificates from the CAs on this machine. Which Secret holds which identity is read from the
//! clusters, so no certificate can end up in another's Secret.

use std::path::{Path, PathBuf};

use flagship_pki::{CertificateReport, SecretSettings, Validity};
use flagship_types::MemberName;
use jiff::Timestamp;
use kube::api::Patch;
use serde_json::{Value, json};

use super::args::RenewArgs;
use super::store::{self, secret_key};
use crate::application::objects::{controller, metadata};
use crate::cluster::Cluster;
use crate::connect::WITNESS_NAMESPACE;
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::install::objects::{Named, kind};
use crate::install::{SYSTEM, reach_all};
use crate::writer::{list, say};

const DAY: i64 = 86_400;

/// A certificate of a member or cluster.
struct Held {
    name: MemberName,
    report: CertificateReport,
    secret: Value,
}

impl Held {
    fn of(secret: Value) -> Option<Self> {
        let report = CertificateReport::of_pem(&secret_key(&secret, "tls.crt"), Timestamp::now())?;
        let member = report.identity.as_ref().map(|identity| identity.member.clone());
        Some(Self { name: member.or(report.cluster().map(|cluster| cluster.name))?, report, secret })
    }

    fn is_fresh(&self, days: u32) -> bool {
        let left = self.report.not_after.as_second() - Timestamp::now().as_second();
        (0..DAY).contains(&(i64::from(days) * DAY - left))
    }

    fn describe(&self) -> String {
        let fleet = self.report.identity.as_ref().map(|identity| format!(" in fleet {}", identity.callsign));
        format!("the certificate of {}{}", self.name, fleet.unwrap_or_default())
    }

    fn until(&self) -> String {
        self.report.not_after.strftime("%Y-%m-%d").to_string()
    }
}

struct Renewal<'a> {
    args: &'a RenewArgs,
    authorities: Vec<PathBuf>,
    /// The directories whose certificate is new in this run.
    renewed: Vec<PathBuf>,
    /// Those whose certificate is in one of the clusters.
    seen: Vec<PathBuf>,
    failed: bool,
}

pub(super) async fn run(args: &RenewArgs) -> Result<Exit, Stop> {
    let authorities = store::authorities(&args.pki_dirs);
    let mut renewal = Renewal { args, authorities, renewed: Vec::new(), seen: Vec::new(), failed: false };
    let is_wanted = |held: &Held| args.all || args.names.contains(&held.name);
    let (mut found, mut used) = (Vec::new(), Vec::new());
    for cluster in reach_all(&args.contexts).await? {
        for namespace in [SYSTEM, WITNESS_NAMESPACE] {
            for held in
                list(&cluster, &kind("v1", "Secret"), namespace, "").await?.into_iter().filter_map(Held::of)
            {
                used.extend(
                    store::issuer(&renewal.authorities, &secret_key(&held.secret, "tls.crt")).cloned(),
                );
                if is_wanted(&held) {
                    renewal.in_cluster(&cluster, &held).await?;
                    found.push(held.name);
                }
            }
        }
    }
    // The default directories may also hold the CAs of unrelated clusters.
    let relevant: Vec<_> = renewal
        .authorities
        .iter()
        .filter(|dir| used.contains(dir) || !args.pki_dirs.is_empty())
        .cloned()
        .collect();
    for ca in &relevant {
        for dir in store::subdirectories(ca) {
            let held = store::secret(&dir)
                .and_then(Held::of)
                .filter(|held| is_wanted(held) && !renewal.seen.contains(&dir));
            if let Some(held) = held {
                renewal.elsewhere(ca, &held)?;
                found.push(held.name);
            }
        }
    }
    if let Some(name) = args.names.iter().find(|name| !found.contains(name)) {
        return Err(Stop::new(
            Exit::NotFound,
            format!("no certificate of {name} was found: add its cluster with --context"),
        ));
    }
    if found.is_empty() {
        return Err(Stop::new(
            Exit::NotFound,
            "these clusters hold no Flagship certificate: select the clusters that run Flagship with \
             --context",
        ));
    }
    Ok(if renewal.failed { Exit::Failure } else { Exit::Success })
}

impl Renewal<'_> {
    async fn in_cluster(&mut self, cluster: &Cluster, held: &Held) -> Result<(), Stop> {
        let (args, context, name) = (self.args, &cluster.context, Named::of_manifest(&held.secret));
        let (what, meta) = (held.describe(), metadata(&held.secret));
        if let Some(controller) = controller(&held.secret).filter(|_| {
            held.secret["metadata"]["annotations"]["cert-manager.io/certificate-name"].is_string()
        }) {
            return say(&format!("{context}: skipped {what}, because {controller} renews it"));
        }
        let Some(ca) = store::issuer(&self.authorities, &secret_key(&held.secret, "tls.crt")).cloned() else {
            self.failed = true;
            return say(&format!(
                "{context}: error: {what} in {name} was not renewed, because the key of its CA was not \
                 found: pass the directory that contains its ca.key with --pki-dir"
            ));
        };
        let dir = ca.join(held.name.as_str());
        self.seen.push(dir.clone());
        if held.is_fresh(args.days) && !args.force {
            return say(&format!(
                "{context}: {what} is already valid until {} and was issued recently; add --force to renew \
                 it anyway",
                held.until()
            ));
        }
        let new = self.issue(&ca, held)?;
        let until = new.as_ref().map(|new| format!(", valid until {}", new.until())).unwrap_or_default();
        // The CAs to trust and the revocation list stay: the cluster's may be newer than those on this machine.
        let key = |key| {
            json!(k8s_openapi::ByteString(
                new.as_ref().map(|new| secret_key(&new.secret, key)).unwrap_or_default()
            ))
        };
        let data = json!({"tls.crt": key("tls.crt"), "tls.key": key("tls.key")});
        if let Some(export) = &args.writer.export {
            let mut secret = json!({"apiVersion": "v1", "kind": "Secret", "type": held.secret["type"], "data": held.secret["data"],
                "metadata": {"name": name.name, "namespace": name.namespace}});
            (secret["data"]["tls.crt"], secret["data"]["tls.key"]) =
                (data["tls.crt"].clone(), data["tls.key"].clone());
            return args.writer.export(export, held.name.as_str(), &name.name, &[secret]);
        }
        let manager = controller(&held.secret).or(flagship_payload::deployer(&meta).map(|tool| tool.name));
        if let Some(manager) = manager.filter(|_| args.apply) {
            self.failed = true;
            return say(&format!(
                "{context}: error: {manager} manages {name} and would undo the change: use --export to \
                 write the change to files instead"
            ));
        }
        if !args.apply {
            let file = dir.join("secret.yaml").display().to_string();
            return args.writer.changed(
                context,
                &format!("{what} is renewed in {}{until}; add --apply to update {name}", quoted(&file)),
            );
        }
        let change = format!(
            "has a new certificate for {}{until}; Flagship loads it within 90 s, without a restart",
            held.name
        );
        args.writer.patch(cluster, &name, &Patch::Merge(&json!({"data": data})), &change).await
    }

    /// A certificate that is in none of the clusters, as that of a witness outside Kubernetes.
    fn elsewhere(&mut self, ca: &Path, held: &Held) -> Result<(), Stop> {
        self.issue(ca, held)?;
        say(&format!(
            "warning: {} is in none of these clusters, so it is renewed only in the local directory {}. \
             Add its cluster with --context, or copy that directory to the host that uses the certificate",
            held.describe(),
            ca.join(held.name.as_str()).display()
        ))
    }

    /// Writes the files, unless an earlier run has just done so. `None` in a dry run.
    fn issue(&mut self, ca: &Path, held: &Held) -> Result<Option<Held>, Stop> {
        if self.args.writer.dry_run {
            return Ok(None);
        }
        let (dir, name) = (ca.join(held.name.as_str()), Named::of_manifest(&held.secret));
        let stored = || store::secret(&dir).and_then(Held::of);
        let is_new = stored().is_some_and(|stored| {
            let is_same =
                stored.report.uris == held.report.uris && Named::of_manifest(&stored.secret) == name;
            is_same && stored.is_fresh(self.args.days) && (!self.args.force || self.renewed.contains(&dir))
        });
        if !is_new {
            let (validity, secret) = (
                Validity::days(self.args.days)?,
                SecretSettings { namespace: name.namespace, name: name.name },
            );
            match held.report.identity {
                Some(_) => flagship_pki::add_member(ca, &held.name, validity, &secret, true)?,
                None => store::cluster_authority(ca)?.add(
                    std::slice::from_ref(&held.name),
                    validity,
                    &secret,
                    ca,
                    true,
                )?,
            };
            self.renewed.push(dir.clone());
        }
        match stored().filter(|new| new.report.uris == held.report.uris) {
            Some(new) => Ok(Some(new)),
            None => Err(Stop::failure(format!(
                "{} has URI SANs that Flagship cannot reproduce: renew it with the tool that issued it",
                held.describe()
            ))),
        }
    }
}
