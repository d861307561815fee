//! The certificates of the clusters: finds or creates their CA, and issues those that are missing.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flagship_k8s_api::short_hash;
use flagship_pki::{CertificateReport, ClusterAuthority, SecretSettings, Validity, is_issued_by};
use flagship_types::{MemberName, TrustDomain};
use jiff::Timestamp;
use serde_json::Value;

use super::args::ConnectArgs;
use super::site::Site;
use crate::exit::Stop;
use crate::pki::store::{self, secret_key};
use crate::writer::WriterArgs;

pub(super) struct Identities {
    /// `None`: all certificates exist, and come from a CA that is not on this machine.
    pub(super) dir: Option<PathBuf>,
}

impl Identities {
    /// Checks the certificates that the clusters have, and finds their CA. Changes nothing.
    pub(super) fn find(args: &ConnectArgs, sites: &[Site]) -> Result<Self, Stop> {
        let issued: Vec<_> = sites.iter().filter_map(|site| Some((site, site.secret.as_ref()?))).collect();
        for (site, secret) in &issued {
            check(site, secret, &issued)?;
        }
        let Some((first, secret)) = issued.first() else {
            // Two estates may have the same cluster names.
            let first =
                sites.iter().min_by_key(|site| &site.name).map(|site| (&site.name, &site.cluster.server));
            let name = first
                .map(|(name, server)| format!("{name}-{}", &short_hash(server)[..8]))
                .unwrap_or_default();
            let dir = args.pki_dir.clone().or_else(|| Some(store::home()?.join(name)));
            let dir = dir
                .ok_or_else(|| Stop::failure("$HOME is not set: choose the CA's directory with --pki-dir"))?;
            return Ok(Self { dir: Some(dir) });
        };
        let dir = store::issuer(&store::authorities(args.pki_dir.as_slice()), &secret_key(secret, "tls.crt"))
            .cloned();
        if dir.is_none() && (issued.len() < sites.len() || args.witness_address.is_some()) {
            return Err(Stop::failure(format!(
                "cannot issue another certificate: the key of the CA that signed the certificate of {} was \
                 not found on this machine. Pass the directory that contains its ca.key with --pki-dir",
                first.name
            )));
        }
        Ok(Self { dir })
    }

    /// The Secret for a cluster or the witness. A certificate from an earlier run is used again unless it is due for renewal.
    pub(super) fn secret(
        &self,
        writer: &WriterArgs,
        name: &MemberName,
        settings: &SecretSettings,
    ) -> Result<Value, Stop> {
        let dir = self.dir.as_deref().ok_or_else(|| {
            Stop::failure(
                "cannot issue a certificate: no CA was found. Pass the directory that contains ca.key with \
                 --pki-dir",
            )
        })?;
        let stored = store::secret(&dir.join(name.as_str())).filter(|secret| is_usable(secret, dir));
        if stored.is_none() && !writer.dry_run {
            let authority = match ClusterAuthority::open(dir)? {
                Some(authority) => authority,
                None => create(dir)?,
            };
            authority.add(std::slice::from_ref(name), Validity::MEMBER, settings, dir, true)?;
        }
        if stored.is_none() {
            writer.changed(name.as_str(), "certificate issued")?;
        }
        let mut secret = store::secret(&dir.join(name.as_str())).unwrap_or_else(store::empty_secret);
        secret["metadata"] = serde_json::json!({"name": settings.name, "namespace": settings.namespace});
        Ok(secret)
    }
}

fn create(dir: &Path) -> Result<ClusterAuthority, Stop> {
    let domain = TrustDomain::new(TrustDomain::DEFAULT).map_err(|error| Stop::failure(error.to_string()))?;
    let authority = ClusterAuthority::create(domain, Validity::AUTHORITY, SystemTime::now())?;
    authority.init(&[], Validity::MEMBER, &SecretSettings::for_cluster(), dir, false)?;
    Ok(authority)
}

fn is_usable(secret: &Value, dir: &Path) -> bool {
    let certificate = secret_key(secret, "tls.crt");
    store::issuer(&[dir.to_owned()], &certificate).is_some()
        && CertificateReport::of_pem(&certificate, Timestamp::now())
            .is_some_and(|report| report.cluster().is_some() && report.warnings.is_empty())
}

/// An existing Secret is never replaced: fleets may depend on it.
fn check(site: &Site, secret: &Value, all: &[(&Site, &Value)]) -> Result<(), Stop> {
    let (context, name) = (&site.cluster.context, site.secret_name());
    let certificate = secret_key(secret, "tls.crt");
    let holder =
        CertificateReport::of_pem(&certificate, Timestamp::now()).and_then(|report| report.cluster());
    match holder {
        Some(holder) if holder.name == site.name => {}
        Some(holder) => {
            return Err(Stop::failure(format!(
                "{context}: {name} holds the certificate of cluster {0}, not {1}. To keep the name {0}, \
                 pass this cluster as {0}={context}",
                holder.name, site.name
            )));
        }
        None => {
            return Err(Stop::failure(format!(
                "{context}: {name} exists but holds no cluster certificate: if nothing uses the Secret, \
                 delete it and run this command again"
            )));
        }
    }
    let trusts = |other: &Value| {
        ["ca.crt", "trust.crt"].iter().any(|key| is_issued_by(&certificate, &secret_key(other, key)))
    };
    match all.iter().find(|(_, other)| !trusts(other)) {
        None => Ok(()),
        Some((other, _)) => Err(Stop::failure(format!(
            "{} does not trust the CA of {}: they were set up separately, with different CAs. To give both \
             the same CA, follow docs/operations.md#replace-the-authority",
            other.name, site.name
        ))),
    }
}
