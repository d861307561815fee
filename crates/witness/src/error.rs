//! Why the state directory cannot be used.

use std::io;
use std::path::{Path, PathBuf};

use flagship_types::{Callsign, MemberName};

use crate::format::FormatError;

/// Why the state directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StateError {
    /// The directory is not there. Nothing was changed: one that is made anew would hide that a volume is not mounted.
    #[error("--state-dir {dir} does not exist. If this witness has run before, mount its volume; for a new \
         witness, create the directory: mkdir -m 700 {dir}", dir = .0.display())]
    NoDirectory(PathBuf),
    /// Another process uses it. Nothing was changed.
    #[error("--state-dir {} is locked by another flagship witness, and sharing it could cause double votes: \
         stop the other process, or use a separate directory", .0.display())]
    InUse(PathBuf),
    /// The system refused. The record in the file is the one from before, or the new one.
    #[error("cannot {action} {}: {source}{}", path.display(), advice(source, path))]
    Io {
        /// What was to be done.
        action: &'static str,
        /// With which file.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// There is a record that cannot be believed. Nothing was changed.
    #[error("{} {problem}. {}", file.display(), remedy(file, problem))]
    Unreadable {
        /// Which file.
        file: PathBuf,
        /// What is wrong with it.
        problem: FormatError,
    },
    /// The record is that of another fleet. Nothing was changed.
    #[error("{} is the voting record of fleet {found}, not of {callsign}: restore the file's original name", file.display())]
    OtherFleet {
        /// Which file.
        file: PathBuf,
        /// Whose it is.
        found: Callsign,
        /// Whose it should be.
        callsign: Callsign,
    },
    /// The record is that of another member of the fleet. Nothing was changed.
    #[error("{} is the voting record of member {found}, but this witness is {member}: use the certificate of \
         {found} (or --name {found}); if {found} is no longer a voter, move the file aside", file.display())]
    OtherMember {
        /// Which file.
        file: PathBuf,
        /// Whose it is.
        found: MemberName,
        /// Who asked.
        member: MemberName,
    },
}

impl StateError {
    /// For `map_err`.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }
}

/// What to do about a record that cannot be read.
fn remedy(file: &Path, problem: &FormatError) -> String {
    if matches!(problem, FormatError::Later(_)) {
        return "Keep the file, which is this witness's voting record, and run the newer version".into();
    }
    format!(
        "The witness cannot vote safely without its voting record. Move the file aside (mv {name} \
         {name}.bad) and restart; the witness votes again once it has fetched the records of all other \
         voters, or once you admit it (--admit, docs/witness.md). Do not restore an older copy: it lacks \
         the later votes",
        name = file.display()
    )
}

/// What to do about an error of the system, as the rest of a sentence.
fn advice(error: &io::Error, path: &Path) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => format!(
            ": {} and its directory must be owned by the user that runs the witness (systemd: \
             StateDirectory=, Kubernetes: fsGroup)",
            path.display()
        ),
        io::ErrorKind::ReadOnlyFilesystem => ": the state directory must be writable".into(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
            ": free some disk space (a voting record needs a few KiB)".into()
        }
        _ => String::new(),
    }
}
