//! Why certificates could not be made, written or read.

use std::io;
use std::path::PathBuf;

use flagship_types::MemberName;

/// Why certificates could not be made, written or read. Unless a variant says otherwise nothing was written.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A key is there already.
    #[error("{} already exists: use another directory, or pass --force to replace it (certificates issued with \
         a replaced CA key stop working)", .0.display())]
    Exists(PathBuf),
    /// The same member twice.
    #[error("member {0} is listed twice: each member of a fleet needs a unique name")]
    Twice(MemberName),
    /// No authority there.
    #[error("{} is missing, so {} has no CA to sign with: set --out to the directory that flagship pki \
        init created for this fleet. Do not create a new CA, because the other members would reject \
        {member}", file.display(), dir.display())]
    NoAuthority {
        /// What was looked for.
        file: PathBuf,
        /// Where.
        dir: PathBuf,
        /// For whom a certificate was wanted.
        member: MemberName,
    },
    /// The authority's certificate does not name a fleet.
    #[error("{} does not identify a fleet (no URI spiffe://<trust-domain>/fleet/<callsign>), so flagship pki \
         init did not create it: issue member certificates with the tool that created this CA", .0.display())]
    ForeignAuthority(PathBuf),
    /// A validity that ends before it begins or beyond the year 9999.
    #[error("a validity of {0} days is out of range: use 1 to 36500 days")]
    Validity(u32),
    /// Not a certificate or key.
    #[error("{}: {problem}", path.display())]
    Malformed {
        /// Which file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
    /// Reading or writing failed; with several files some may have been written, each of them whole.
    #[error("{}: {source}", path.display())]
    Io {
        /// Which file or directory.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The certificate could not be made.
    #[error("cannot generate the certificate: {0}")]
    Generate(#[from] rcgen::Error),
}

impl PkiError {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}
