//! What users stored with a release opens whole in this build. The files beside this are what the releases wrote,
//! and are frozen: README.md says why, docs/dev/formats.md what to do when a format has to change.

#![allow(clippy::unwrap_used, reason = "a test; clippy exempts only its test functions")]

mod cluster;
mod deprecated;
mod ed2d73d;
mod frozen_messages;
mod frozen_resource;
mod multicluster;
mod other_builds;
mod payload;
mod pki;
mod release_4e222293;
mod rust_api;
mod witness;

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

/// Where the files of one format are.
fn released(format: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(format)
}

/// One of them, if it is JSON.
fn read(file: &str) -> Value {
    let path = released(file);
    let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// A copy that a test may write to, with a key that its owner alone can read, as it was written: git keeps no such thing.
fn copy_of(format: &str) -> tempfile::TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_into(&released(format), copy.path());
    copy
}

fn copy_into(from: &Path, to: &Path) {
    use std::os::unix::fs::PermissionsExt as _;
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            fs::create_dir(&to).unwrap();
            copy_into(&from, &to);
        } else {
            fs::copy(&from, &to).unwrap();
            fs::set_permissions(&to, fs::Permissions::from_mode(0o600)).unwrap();
        }
    }
}
