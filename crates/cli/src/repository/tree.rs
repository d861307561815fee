//! The directory of a repository. Changes are collected, and written together once nothing can refuse them any more.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::exit::Stop;
use crate::hints::quoted;

pub(super) struct Tree {
    root: PathBuf,
    /// By their paths below the root. `None` deletes.
    changes: BTreeMap<String, Option<String>>,
    /// Two commands at once could each name a founder.
    _lock: Option<File>,
}

impl Tree {
    pub(super) fn open(root: &Path) -> Self {
        // Not every file system has locks.
        let lock = File::open(root.join(".")).ok().filter(|dir| dir.lock().is_ok());
        Self { root: root.into(), changes: BTreeMap::new(), _lock: lock }
    }

    /// The root, as it is typed in a shell.
    pub(super) fn word(&self) -> String {
        quoted(&self.root.to_string_lossy())
    }

    /// Whether the root is in a git repository, and not at its top.
    pub(super) fn is_below_top(&self) -> bool {
        let root = self.root.canonicalize().or_else(|_| std::path::absolute(&self.root)).unwrap_or_default();
        root.ancestors().position(|dir| dir.join(".git").exists()) > Some(0)
    }

    /// Whether it is on disk.
    pub(super) fn has(&self, path: &str) -> bool {
        self.root.join(path).exists()
    }

    /// The names in a directory on disk.
    pub(super) fn list(&self, dir: &str) -> Result<BTreeSet<String>, Stop> {
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let names = self.read(dir, |dir| fs::read_dir(dir)?.map(|entry| entry.map(name)).collect())?;
        Ok(names.unwrap_or_default())
    }

    /// The files below a directory that are not to be deleted, without hidden ones.
    pub(super) fn remaining(&self, dir: &str) -> Result<Vec<String>, Stop> {
        let mut files = Vec::new();
        for name in self.list(dir)?.iter().filter(|name| !name.starts_with('.')) {
            let path = format!("{dir}/{name}");
            if self.root.join(&path).symlink_metadata().is_ok_and(|found| found.is_dir()) {
                files.extend(self.remaining(&path)?);
            } else if self.changes.get(&path) != Some(&None) {
                files.push(path);
            }
        }
        Ok(files)
    }

    /// A file as it is going to be.
    pub(super) fn text(&self, path: &str) -> Result<Option<String>, Stop> {
        self.changes.get(path).cloned().map_or_else(|| self.read(path, fs::read_to_string), Ok)
    }

    pub(super) fn documents(&self, path: &str) -> Result<Vec<Value>, Stop> {
        parse(path, &self.text(path)?.unwrap_or_default())
    }

    /// The first document, or null.
    pub(super) fn yaml(&self, path: &str) -> Result<Value, Stop> {
        Ok(self.documents(path)?.into_iter().next().unwrap_or_default())
    }

    pub(super) fn create(&mut self, path: &str, text: &str) -> Result<(), Stop> {
        match self.text(path)? {
            None => self.set(path, text.into()),
            Some(there) if there == text => {}
            Some(_) => {
                return Err(Stop::failure(format!(
                    "{path} already exists and would be overwritten: move it, or choose another name"
                )));
            }
        }
        Ok(())
    }

    pub(super) fn set(&mut self, path: &str, text: String) {
        self.changes.insert(path.into(), Some(text));
    }

    pub(super) fn delete(&mut self, path: &str) {
        if self.has(path) {
            self.changes.insert(path.into(), None);
        }
    }

    /// Makes all changes or none, and gives a line for each.
    pub(super) fn write(self) -> Result<String, Stop> {
        let mut steps = Vec::new();
        for (path, new) in &self.changes {
            if let Some(link) = self.up_from(path).find(|step| step.is_symlink()) {
                return Err(Stop::failure(format!(
                    "{} is a symbolic link, which Flux ignores: replace it with a copy",
                    link.display()
                )));
            }
            steps.push((path, self.read(path, fs::read_to_string)?, new));
        }
        for (done, (path, _, new)) in steps.iter().enumerate() {
            if let Err(error) = self.put(path, new.as_deref()) {
                let stuck = steps[..done]
                    .iter()
                    .filter(|(path, old, _)| self.put(path, old.as_deref()).is_err())
                    .count();
                let state = if stuck == 0 {
                    "Nothing was changed"
                } else {
                    "Other files were changed and could not be restored: do not commit them"
                };
                return Err(Stop::failure(format!("cannot write {path}: {error}. {state}")));
            }
        }
        let lines = steps.iter().map(|step| match step {
            (path, _, None) => format!("deleted {path}\n"),
            (path, None, _) => format!("created {path}\n"),
            (path, ..) => format!("changed {path}\n"),
        });
        Ok(lines.collect())
    }

    fn put(&self, path: &str, text: Option<&str>) -> io::Result<()> {
        let file = self.root.join(path);
        let Some(text) = text else {
            fs::remove_file(file)?;
            // Ends at the first directory that is not empty.
            _ = self.up_from(path).skip(1).try_for_each(fs::remove_dir);
            return Ok(());
        };
        let dir = file.parent().unwrap_or(&self.root);
        fs::create_dir_all(dir)?;
        let mode = file.metadata().map_or(Permissions::from_mode(0o666), |old| old.permissions());
        let mut new = tempfile::Builder::new().permissions(mode).tempfile_in(dir)?;
        new.write_all(text.as_bytes())?;
        new.persist(file)?;
        Ok(())
    }

    /// A file and its directories, without the root.
    fn up_from(&self, path: &str) -> impl Iterator<Item = PathBuf> {
        Path::new(path).ancestors().filter(|step| step.file_name().is_some()).map(|step| self.root.join(step))
    }

    /// `None`: it is not there.
    fn read<T>(&self, path: &str, read: impl FnOnce(PathBuf) -> io::Result<T>) -> Result<Option<T>, Stop> {
        match read(self.root.join(path)) {
            Ok(found) => Ok(Some(found)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => {
                Err(Stop::failure(format!("cannot read {}: {error}", self.root.join(path).display())))
            }
        }
    }
}

pub(super) fn parse(path: &str, text: &str) -> Result<Vec<Value>, Stop> {
    serde_saphyr::from_multiple(text.trim_start_matches('\u{feff}'))
        .map_err(|error| Stop::failure(format!("{path} is not valid YAML: {error}")))
}
