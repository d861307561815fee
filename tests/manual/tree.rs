//! The project's files, found without git, which an unpacked archive does not have.

use std::fs;
use std::path::{Path, PathBuf};

/// What builds and tools leave in a checkout.
const NOT_OURS: [&str; 6] = [".git", "target", "dist", "corpus", "artifacts", "node_modules"];

/// All files below a directory. Cargo runs these tests in the project's root.
pub(crate) fn files(directory: impl AsRef<Path>) -> Vec<PathBuf> {
    fs::read_dir(directory)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| !path.is_symlink() && !NOT_OURS.iter().any(|name| path.ends_with(name)))
        .flat_map(|path| if path.is_dir() { files(path) } else { vec![path] })
        .collect()
}

pub(crate) fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// The text of a file, without the module of tests that ends a Rust file. Empty if it is no text.
pub(crate) fn source(path: &Path) -> String {
    let mut text = fs::read_to_string(path).unwrap_or_default();
    text.truncate(text.find("mod tests {").unwrap_or(text.len()));
    text
}
