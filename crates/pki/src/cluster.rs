//! The CA of cluster identities. Its directory is laid out as that of a fleet, with one subdirectory per cluster.

use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use flagship_types::{ClusterIdentity, MemberName, TrustDomain};
use rcgen::{Issuer, KeyPair};

use crate::authority::{leaf, self_signed, subject, uris_of};
use crate::directory::{authority_files, each_once, finish, member_files, signer_of};
use crate::files::NewFile;
use crate::{Issued, PkiError, SecretSettings, Validity, Written};

const ORGANIZATION: &str = "flagship clusters";

/// Issues certificates that name a cluster, and are valid in every fleet `NAMESPACE/NAME`.
pub struct ClusterAuthority {
    trust_domain: TrustDomain,
    /// Its own certificate, and others while the CA is being replaced.
    trusted: String,
    issuer: Issuer<'static, KeyPair>,
}

impl ClusterAuthority {
    /// Creates a CA. Nothing is written.
    pub fn create(trust_domain: TrustDomain, validity: Validity, now: SystemTime) -> Result<Self, PkiError> {
        let uri = format!("spiffe://{trust_domain}");
        let (trusted, issuer) = self_signed(subject(ORGANIZATION, ORGANIZATION), uri, validity, now)?;
        Ok(Self { trust_domain, trusted, issuer })
    }

    /// Loads the CA that [`Self::init`] wrote; `None` if `dir` has no `ca.key`.
    pub fn open(dir: &Path) -> Result<Option<Self>, PkiError> {
        let (key_file, file) = (dir.join("ca.key"), dir.join("ca.crt"));
        let key = match fs::read_to_string(&key_file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            key => key.map_err(PkiError::io(key_file))?,
        };
        let trusted = fs::read_to_string(&file).map_err(PkiError::io(&file))?;
        let own = signer_of(&trusted, &key, &file)?;
        let domain = |uri: &String| TrustDomain::new(uri.strip_prefix("spiffe://")?).ok();
        let Some(trust_domain) = uris_of(&own).iter().flatten().find_map(domain) else {
            let problem = "not a CA for per-cluster certificates: use the directory that flagship pki \
                init-clusters created";
            return Err(PkiError::Malformed { path: file, problem: problem.into() });
        };
        let issuer = Issuer::from_ca_cert_pem(&own, KeyPair::from_pem(&key)?)?;
        Ok(Some(Self { trust_domain, trusted, issuer }))
    }

    /// The content of `ca.crt`.
    pub fn certificates(&self) -> &str {
        &self.trusted
    }

    /// Creates a key and a certificate for a cluster or a witness. Nothing is written.
    pub fn issue(
        &self,
        cluster: &MemberName,
        validity: Validity,
        now: SystemTime,
    ) -> Result<Issued, PkiError> {
        let uri = ClusterIdentity::new(self.trust_domain.clone(), cluster.clone()).to_string();
        leaf(&self.issuer, subject(cluster.as_str(), ORGANIZATION), uri, validity, now)
    }

    /// Writes this CA and a certificate for each cluster. Replaces no file unless `force` is set.
    pub fn init(
        &self,
        clusters: &[MemberName],
        validity: Validity,
        secret: &SecretSettings,
        dir: &Path,
        force: bool,
    ) -> Result<Written, PkiError> {
        let mut files = authority_files(dir, &self.trusted, self.issuer.key().serialize_pem());
        files.extend(self.files(clusters, validity, secret, dir)?);
        finish(files, clusters.to_vec(), force)
    }

    /// As [`Self::init`], without the files of the CA: for further clusters, and for renewals.
    pub fn add(
        &self,
        clusters: &[MemberName],
        validity: Validity,
        secret: &SecretSettings,
        dir: &Path,
        force: bool,
    ) -> Result<Written, PkiError> {
        finish(self.files(clusters, validity, secret, dir)?, clusters.to_vec(), force)
    }

    fn files(
        &self,
        clusters: &[MemberName],
        validity: Validity,
        secret: &SecretSettings,
        dir: &Path,
    ) -> Result<Vec<NewFile>, PkiError> {
        each_once(clusters)?;
        let mut files = Vec::new();
        for cluster in clusters {
            let issued = self.issue(cluster, validity, SystemTime::now())?;
            files.extend(member_files(dir, cluster, &self.trusted, &issued, secret));
        }
        Ok(files)
    }
}
