//! The files under `--tls-dir`.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use flagship_types::{Callsign, ClusterIdentity, MemberName, TlsNames};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::certificate::Leaf;
use super::trust::NAME_CONSTRAINTS;
use crate::limits::MAX_TLS_FILE_BYTES;

/// Why a member's certificates cannot be used. Nothing was changed: certificates in use stay in use.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// There is none.
    #[error("there is no certificate for {}: {} is missing", holder(callsign, member), file.display())]
    Missing {
        /// The file that was looked for.
        file: PathBuf,
        /// For which fleet.
        callsign: Callsign,
        /// For which member.
        member: MemberName,
    },
    /// It cannot be read.
    #[error("cannot read {}: {source}", file.display())]
    Read {
        /// Which file.
        file: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// It is not what its name says.
    #[error("{} {problem}", file.display())]
    Malformed {
        /// Which file.
        file: PathBuf,
        /// What is wrong with it and what to do.
        problem: String,
    },
    /// The key is not that of the certificate.
    #[error("the private key {} does not match the certificate in the same directory: install a certificate and \
         key that were issued together", .0.display())]
    KeyMismatch(PathBuf),
    /// The certificate is for another member of the same fleet.
    #[error("the certificate is for {found}, not for {member} ({})", file.display())]
    OtherMember {
        /// Which file.
        file: PathBuf,
        /// For whom it is.
        found: MemberName,
        /// For whom one is needed.
        member: MemberName,
    },
    /// The certificate is for a member of the same name in another fleet.
    #[error("the callsign is {callsign}, but the certificate is for fleet {found} ({})", file.display())]
    OtherFleet {
        /// Which file.
        file: PathBuf,
        /// For which fleet it is.
        found: Callsign,
        /// For which fleet one is needed.
        callsign: Callsign,
    },
    /// Its authority may not issue for a member's name.
    #[error("{} {NAME_CONSTRAINTS}", .0.display())]
    NameConstraints(PathBuf),
    /// The certificate is for another member of another fleet.
    #[error("{} is for {found}, not for member {member} of fleet {callsign}. Check that the certificate, \
        the member name and the callsign are the intended ones. Each additional fleet needs its own \
        certificate in {callsign}/{member}/ under --tls-dir", file.display())]
    WrongIdentity {
        /// Which file.
        file: PathBuf,
        /// For whom it is.
        found: String,
        /// For which fleet one is needed.
        callsign: Callsign,
        /// For which member one is needed.
        member: MemberName,
    },
    /// The certificate was signed by an authority that is not in `ca.crt`.
    #[error("{} is not signed by any CA in the same directory (ca.crt, or SPIRE's bundle): use a certificate \
         and CA from the same issuer", .0.display())]
    NotSigned(PathBuf),
}

fn holder(callsign: &Callsign, member: &MemberName) -> String {
    if callsign.is_scoped() {
        format!("the cluster named {member}")
    } else {
        format!("member {member} of fleet {callsign}")
    }
}

/// The command that makes a member's certificate anew, and what to do with it. `to` is where this process reads it, unless
/// it is another's. Which cluster and Secret that is only the command line knows, and so it is with who
/// issued it: a certificate from another issuer would cut the member off.
pub(crate) fn renewal(callsign: &str, member: impl Display, to: Option<&Path>) -> String {
    let to = to.map_or("the daemon's --tls-dir".into(), |to| to.display().to_string());
    if callsign.parse().as_ref().is_ok_and(Callsign::is_scoped) {
        return format!(
            "renew it through cert-manager or SPIRE if they issued it; otherwise run: flagship pki \
             add-cluster --cluster {member} --out pki-clusters --force; pki-clusters is the directory with \
             the clusters' ca.key. Then apply pki-clusters/{member}/secret.yaml, or copy that directory's \
             files to {to}; no restart is needed"
        );
    }
    format!(
        "renew it through cert-manager or SPIRE if they issued it; otherwise run: flagship pki add-member \
         --fleet {callsign} --member {member} --out pki --force; pki is the directory with the fleet's \
         ca.key. Then copy pki/{member}/* to {to}; no restart is needed. To get the commands for a pod, \
         run: flagship check"
    )
}

/// The contents of a member's files; two that are equal need no reload.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct TlsFiles {
    pub(crate) dir: PathBuf,
    pub(crate) names: TlsNames,
    pub(crate) authorities: Vec<u8>,
    pub(crate) also_trusted: Option<Vec<u8>>,
    pub(crate) certificate: Vec<u8>,
    pub(crate) key: Vec<u8>,
    pub(crate) revoked: Option<Vec<u8>>,
}

/// `--tls-dir`: one pair, or `<callsign>/<member>/` with one each and `cluster/` with that of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct TlsDirectory(pub(crate) PathBuf);

impl TlsDirectory {
    /// Reads a member's files. Blocks.
    pub(crate) fn read(&self, callsign: &Callsign, member: &MemberName) -> Result<TlsFiles, TlsError> {
        let dir = self.dir_of(callsign, member);
        let file = |name: &str| {
            let file = dir.join(name);
            match read_bounded(&file) {
                Ok(content) => Ok(content),
                Err(e) if e.kind() == io::ErrorKind::NotFound => {
                    Err(TlsError::Missing { file, callsign: callsign.clone(), member: member.clone() })
                }
                Err(source) => Err(TlsError::Read { file, source }),
            }
        };
        let optional = |name: &str| match file(name) {
            Err(TlsError::Missing { .. }) => Ok(None),
            other => other.map(Some),
        };
        let names = file_names(&dir);
        Ok(TlsFiles {
            names,
            certificate: file(names.certificate)?,
            key: file(names.key)?,
            authorities: file(names.authorities)?,
            also_trusted: optional(TlsNames::ALSO_TRUSTED)?.filter(|pem| !pem.trim_ascii().is_empty()),
            revoked: optional("crl.pem")?,
            dir: dir.clone(),
        })
    }

    /// The members of a fleet that certificates are there for, by name: what its pair says, and what those in
    /// `<callsign>/<member>/` say of themselves. Blocks.
    pub(crate) fn members(&self, callsign: &Callsign) -> Result<Vec<MemberName>, TlsError> {
        let mut names = self.names_in(&self.0, callsign)?;
        if !callsign.as_str().starts_with('.') {
            let own = self.0.join(callsign.as_str());
            let entries = match std::fs::read_dir(&own) {
                Ok(entries) => entries.collect(),
                Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                    Vec::new()
                }
                Err(source) => return Err(TlsError::Read { file: own, source }),
            };
            for entry in entries {
                let dir = entry.map_err(|source| TlsError::Read { file: own.clone(), source })?.path();
                // What lies under another name than its own is never read for a member.
                let is_its_own = |name: &MemberName| dir.file_name().is_some_and(|dir| dir == name.as_str());
                names.extend(self.names_in(&dir, callsign)?.into_iter().filter(is_its_own));
            }
        }
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// Whom the certificate of one directory is for, in one fleet.
    fn names_in(&self, dir: &Path, callsign: &Callsign) -> Result<Vec<MemberName>, TlsError> {
        let identities = self.leaf_in(dir)?.into_iter().flat_map(|leaf| leaf.identities);
        Ok(identities
            .filter(|identity| identity.callsign == *callsign)
            .map(|identity| identity.member)
            .collect())
    }

    fn leaf_in(&self, dir: &Path) -> Result<Option<Leaf>, TlsError> {
        let file = dir.join(file_names(dir).certificate);
        let content = match read_bounded(&file) {
            Ok(content) => content,
            Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            Err(source) => return Err(TlsError::Read { file, source }),
        };
        let malformed = |problem: String| TlsError::Malformed { file: file.clone(), problem };
        let first = CertificateDer::pem_slice_iter(&content).next();
        let first = first.ok_or_else(|| malformed("contains no PEM certificate".into()))?;
        let first = first.map_err(|e| malformed(format!("is not a valid PEM certificate file: {e}")))?;
        Leaf::read(&first).map(Some).map_err(|e| malformed(format!("cannot be used: {e}")))
    }

    fn dir_of(&self, callsign: &Callsign, member: &MemberName) -> PathBuf {
        if callsign.is_scoped() {
            let own = self.0.join(ClusterIdentity::DIRECTORY);
            let is_on_top =
                || self.leaf_in(&self.0).ok().flatten().is_some_and(|leaf| leaf.cluster.is_some());
            let is_there = own.join(file_names(&own).certificate).exists();
            return if !is_there && is_on_top() { self.0.clone() } else { own };
        }
        // A plain callsign holds no '/', but `..` would still lead out of the directory.
        if !callsign.as_str().starts_with('.') {
            let own = self.0.join(callsign.as_str()).join(member.as_str());
            if own.is_dir() {
                return own;
            }
        }
        self.0.clone()
    }
}

fn file_names(dir: &Path) -> TlsNames {
    TlsNames::find(|name| dir.join(name).exists())
}

fn read_bounded(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    File::open(path)?.take(MAX_TLS_FILE_BYTES + 1).read_to_end(&mut content)?;
    if content.len() as u64 > MAX_TLS_FILE_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the file is larger than {MAX_TLS_FILE_BYTES} bytes"),
        ));
    }
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The commands in a sentence, as somebody copies them.
    fn commands(sentence: &str) -> Vec<&str> {
        let starts = ["flagship pki ", "kubectl "].iter().flat_map(|word| sentence.match_indices(word));
        let command = |(at, _): (usize, &str)| sentence[at..].split(';').next().unwrap_or_default();
        starts.map(command).filter(|command| command.contains(" -")).collect()
    }

    fn check(sentence: &str, count: usize) {
        let commands = commands(sentence);
        assert_eq!(commands.len(), count, "{sentence}");
        for command in commands {
            let clean = |word: &str| !word.ends_with([',', '.', ':']) && !word.contains(['(', ')', '*']);
            assert!(command.split(' ').all(clean), "{command:?} in {sentence}");
            let last = command.rsplit(' ').next().unwrap();
            assert!(["DIR", "--force"].contains(&last), "{command:?}");
        }
    }

    #[test]
    fn commands_work_as_printed() {
        let (callsign, member): (Callsign, MemberName) =
            ("federation".parse().unwrap(), "newyork".parse().unwrap());
        let ours = renewal(callsign.as_str(), &member, Some(Path::new("/srv/tls")));
        check(&ours, 1);
        assert!(ours.starts_with("renew it through cert-manager or SPIRE if they issued it"), "{ours}");
        let theirs = renewal(callsign.as_str(), "ITS-NAME", None);
        check(&theirs, 1);
        let of_cluster = renewal("shop/web", "east", None);
        check(&of_cluster, 1);
        assert!(of_cluster.contains("add-cluster --cluster east"), "{of_cluster}");
        assert!(ours.contains("copy pki/newyork/* to /srv/tls;"), "{ours}");
        assert!(theirs.contains("copy pki/ITS-NAME/* to the daemon's --tls-dir"), "{theirs}");
        check(&super::super::certificate::LeafError::Rsa.to_string(), 1);
    }
}
