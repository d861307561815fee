//! The directories in which CAs are kept on this machine, and the Secret manifests in them.

use std::path::{Path, PathBuf};

use flagship_pki::{ClusterAuthority, is_issued_by};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use crate::exit::{Exit, Stop};

/// Below it, `connect` keeps one directory for each CA.
pub(crate) fn home() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    Some(
        variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?.join("flagship/pki"),
    )
}

/// The directories with a CA key among the given ones and their subdirectories. If none is given, those that `connect` and
/// the manual's commands write.
pub(crate) fn authorities(given: &[PathBuf]) -> Vec<PathBuf> {
    let usual = || home().into_iter().chain(["pki", "pki-clusters"].map(PathBuf::from)).collect();
    let roots: Vec<PathBuf> = if given.is_empty() { usual() } else { given.to_vec() };
    let all = roots.iter().flat_map(|root| std::iter::once(root.clone()).chain(subdirectories(root)));
    all.filter(|dir| dir.join("ca.key").is_file()).collect()
}

pub(crate) fn subdirectories(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(|path| path.is_dir()).collect();
    found.sort();
    found
}

/// The directory of the CA that signed a certificate.
pub(crate) fn issuer<'a>(authorities: &'a [PathBuf], certificate: &[u8]) -> Option<&'a PathBuf> {
    authorities
        .iter()
        .find(|dir| flagship_pki::signer(dir).is_ok_and(|ca| is_issued_by(certificate, ca.as_bytes())))
}

pub(super) fn cluster_authority(dir: &Path) -> Result<ClusterAuthority, Stop> {
    ClusterAuthority::open(dir)?.ok_or_else(|| {
        let message = format!(
            "cannot issue a certificate: the directory {} has no ca.key. Set --out to the directory that \
             flagship pki init-clusters created",
            dir.display()
        );
        Stop::new(Exit::NotFound, message)
    })
}

/// The Secret manifest in the directory of a member or cluster. It is written last, and whole.
pub(crate) fn secret(dir: &Path) -> Option<Value> {
    let secret: Value =
        serde_saphyr::from_str(&std::fs::read_to_string(dir.join("secret.yaml")).ok()?).ok()?;
    (secret["kind"] == "Secret").then_some(secret)
}

/// Stands in for the one that a dry run does not issue.
pub(crate) fn empty_secret() -> Value {
    json!({"apiVersion": "v1", "kind": "Secret"})
}

/// The value of a key in a Secret or its manifest; empty if it has none.
pub(crate) fn secret_key(secret: &Value, key: &str) -> Vec<u8> {
    match secret["stringData"][key].as_str() {
        Some(text) => text.into(),
        None => serde_json::from_value::<ByteString>(secret["data"][key].clone()).unwrap_or_default().0,
    }
}
