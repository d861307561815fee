//! Files, folders and standard input, as `kubectl apply -f` takes them.

use std::io::Read;
use std::path::{Path, PathBuf};

use flagship_payload::{Manifest, SourceText, parse};

use super::args::InputArgs;
use crate::exit::{Exit, Stop};

/// What a folder is searched for. A file that is named by itself may be called anything.
const ENDINGS: [&str; 3] = ["yaml", "yml", "json"];

/// All texts, in the order in which they were given; those of a folder by name.
pub(super) fn read(args: &InputArgs) -> Result<Vec<SourceText>, Stop> {
    texts(&args.files, args.recursive)
}

/// The manifests in those texts; none if no file is given.
pub(crate) fn manifests(files: &[PathBuf], recursive: bool) -> Result<Vec<Manifest>, Stop> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    parse(&texts(files, recursive)?).map_err(|error| Stop::failure(error.to_string()))
}

fn texts(files: &[PathBuf], recursive: bool) -> Result<Vec<SourceText>, Stop> {
    let mut texts = Vec::new();
    for path in files {
        if path.as_os_str() == "-" {
            let bytes = read_bounded(std::io::stdin().lock())
                .map_err(|error| Stop::new(Exit::Usage, format!("cannot read standard input: {error}")))?;
            texts.push(text("standard input".into(), bytes)?);
        } else if path.is_dir() {
            let files = within(path, recursive)?;
            if files.is_empty() {
                let deeper = if recursive { "" } else { ", or add -R to search subdirectories" };
                let message = format!(
                    "{} contains no *.yaml, *.yml or *.json files: pass the files by name{deeper}",
                    path.display()
                );
                return Err(Stop::new(Exit::NotFound, message));
            }
            texts.extend(files.iter().map(|file| read_file(file)).collect::<Result<Vec<_>, _>>()?);
        } else {
            texts.push(read_file(path)?);
        }
    }
    Ok(texts)
}

fn within(folder: &Path, recursive: bool) -> Result<Vec<PathBuf>, Stop> {
    let listed = std::fs::read_dir(folder).and_then(|entries| {
        let entry = |entry: std::io::Result<std::fs::DirEntry>| {
            // A link to a folder is no folder here, so that links cannot lead in circles.
            entry.and_then(|entry| Ok((entry.path(), entry.file_type()?.is_dir())))
        };
        entries.map(entry).collect::<std::io::Result<Vec<_>>>()
    });
    let mut entries = listed.map_err(|error| unreadable(folder, &error))?;
    entries.sort();
    let mut files = Vec::new();
    for (path, is_folder) in entries {
        let ending = path.extension().and_then(|ending| ending.to_str()).unwrap_or_default();
        match is_folder {
            true if recursive => files.extend(within(&path, recursive)?),
            false if ENDINGS.contains(&ending) => files.push(path),
            _ => {}
        }
    }
    Ok(files)
}

fn read_file(path: &Path) -> Result<SourceText, Stop> {
    let bytes = std::fs::File::open(path).and_then(read_bounded).map_err(|error| unreadable(path, &error))?;
    text(path.display().to_string(), bytes)
}

/// Stops one byte above the limit, which is enough to refuse the text.
fn read_bounded(source: impl Read) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    source.take(SourceText::MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path, error: &std::io::Error) -> Stop {
    match error.kind() {
        std::io::ErrorKind::NotFound => {
            let message = format!(
                "{} does not exist: pass a file, a directory, or - for standard input",
                path.display()
            );
            Stop::new(Exit::NotFound, message)
        }
        _ => Stop::new(Exit::Usage, format!("cannot read {}: {error}", path.display())),
    }
}

fn text(origin: String, bytes: Vec<u8>) -> Result<SourceText, Stop> {
    let what = origin.clone();
    SourceText::from_bytes(origin, bytes).map_err(|wrong| Stop::new(Exit::Usage, format!("{what} {wrong}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origins(folder: &Path, recursive: bool) -> Result<Vec<String>, Stop> {
        let args =
            InputArgs { files: vec![folder.into()], recursive, name: None, allow_cross_namespace: false };
        let name =
            |text: SourceText| Path::new(&text.origin).strip_prefix(folder).unwrap().display().to_string();
        Ok(read(&args)?.into_iter().map(name).collect())
    }

    #[test]
    fn a_folder_is_read_as_kubectl_reads_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert_eq!(origins(path, false).unwrap_err().exit, Exit::NotFound);
        std::fs::create_dir_all(path.join("c/deeper")).unwrap();
        for file in ["b.yml", "a.json", "d.yaml", "notes.txt", "c/one.yaml", "c/deeper/two.yaml"] {
            std::fs::write(path.join(file), "{}").unwrap();
        }
        std::os::unix::fs::symlink(path, path.join("c/back")).unwrap();
        assert_eq!(origins(path, false).unwrap(), ["a.json", "b.yml", "d.yaml"]);
        let all = ["a.json", "b.yml", "c/deeper/two.yaml", "c/one.yaml", "d.yaml"];
        assert_eq!(origins(path, true).unwrap(), all);
    }

    #[test]
    fn what_cannot_be_read_is_said() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("a.yaml");
        let error = read_file(&file).unwrap_err();
        assert!(error.exit == Exit::NotFound && error.message.contains("does not exist"), "{error}");
        std::fs::write(&file, [0xff, 0x00]).unwrap();
        assert!(read_file(&file).unwrap_err().message.contains("UTF-8"));
    }
}
