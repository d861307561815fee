//! Finds and merges kubeconfig files by kubectl's rules.

use std::io;
use std::path::{Path, PathBuf};

use kube::config::Kubeconfig;

use crate::parse::{ParseError, merge, parse};

/// The longest file name on common file systems.
const NAME_MAX: usize = 255;

/// Why no kubeconfig was loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// There is no file. In a pod, kubectl then uses the service account.
    #[error("the file does not exist")]
    Missing,
    /// The setting holds a kubeconfig instead of its path.
    #[error("expected the path of a kubeconfig, not its content")]
    NotAPath,
    /// A file cannot be read. The path is given only if there are several.
    #[error("{}{}", prefix(.0.as_deref()), .1)]
    Read(Option<PathBuf>, io::Error),
    /// A file is not a valid kubeconfig. The path is given only if there are several.
    #[error("{}{}", prefix(.0.as_deref()), .1)]
    Parse(Option<PathBuf>, ParseError),
}

fn prefix(path: Option<&Path>) -> String {
    path.map(|path| format!("{}: ", path.display())).unwrap_or_default()
}

/// Loads this file, or else the files in `$KUBECONFIG`, or else `~/.kube/config`. Missing files in the list are skipped, and
/// the first definition of a name wins.
pub fn load(file: Option<&Path>) -> Result<Kubeconfig, LoadError> {
    let files = match (file, std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty())) {
        (Some(file), _) if is_content(file) => return Err(LoadError::NotAPath),
        (Some(file), _) => vec![file.to_owned()],
        (None, Some(list)) if is_content(list.as_ref()) => return Err(LoadError::NotAPath),
        (None, Some(list)) => std::env::split_paths(&list).collect(),
        (None, None) => Vec::from_iter(std::env::home_dir().map(|home| home.join(".kube/config"))),
    };
    let mut found = Vec::new();
    for file in &files {
        let named = (files.len() > 1).then(|| file.clone());
        let bytes = match std::fs::read(file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            Err(error) => return Err(LoadError::Read(named, error)),
        };
        let mut kubeconfig = parse(&bytes).map_err(|error| LoadError::Parse(named, error))?;
        resolve_paths(&mut kubeconfig, file.parent().unwrap_or(file));
        found.push(kubeconfig);
    }
    found.into_iter().reduce(merge).ok_or(LoadError::Missing)
}

/// The value of `--kubeconfig` or `$KUBECONFIG` for a message. CI jobs often put the file's content there by mistake.
pub fn shown_path(path: &Path) -> String {
    if is_content(path) { "<redacted>".into() } else { path.display().to_string() }
}

/// Whether this looks like YAML, JSON or base64 rather than a path.
fn is_content(path: &Path) -> bool {
    let text = path.to_string_lossy();
    let is_base64 =
        text.len() > NAME_MAX && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/= ".contains(c));
    (is_base64 || ["\n", ": ", "\":"].iter().any(|mark| text.contains(mark))) && !path.exists()
}

/// Paths are relative to the file that contains them. A command without a slash is looked up in `$PATH`.
fn resolve_paths(kubeconfig: &mut Kubeconfig, dir: &Path) {
    let clusters = kubeconfig.clusters.iter_mut().filter_map(|named| named.cluster.as_mut());
    let users = kubeconfig.auth_infos.iter_mut().filter_map(|named| named.auth_info.as_mut());
    let of_users = users.flat_map(|user| {
        let command = user.exec.as_mut().and_then(|exec| exec.command.as_mut());
        let command = command.filter(|command| command.contains('/'));
        [user.client_certificate.as_mut(), user.client_key.as_mut(), user.token_file.as_mut(), command]
    });
    for path in clusters.map(|cluster| cluster.certificate_authority.as_mut()).chain(of_users).flatten() {
        *path = dir.join(&*path).to_string_lossy().into_owned();
    }
}
