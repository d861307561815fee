//! The daemon of a release, for fleets in which two builds meet.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::daemon::{self, Flagship};
use crate::progress;

/// Names a directory with `COMMIT/flagship` and `COMMIT/deploy` for each release, to use instead of building them.
const VARIABLE: &str = "FLAGSHIP_RELEASES";
const BINARY: &str = "flagship";
/// The debug information of an earlier commit's daemon. Crates from a registry have none, whatever this says.
const OWN_DEBUG: &str = "line-directives-only";
const MANIFESTS: &str = "deploy";

impl Flagship {
    /// The release of this commit. Unless `$FLAGSHIP_RELEASES` has it, it is built from the history and kept with its
    /// manifests below `target/releases`. Concurrent callers build it once.
    ///
    /// # Errors
    /// If the clone lacks the commit, or if its build fails.
    pub fn release(commit: &str) -> Result<Self> {
        if let Some(dir) = std::env::var_os(VARIABLE).filter(|dir| !dir.is_empty()) {
            return released(&Path::new(&dir).join(commit)).context(VARIABLE);
        }
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let dirs = Directories::of(&root)?;
        let dir = dirs.target.join("releases");
        fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
        let lock = File::create(dir.join("lock")).context("create the lock of the release builds")?;
        lock.lock().context("lock the release builds")?;
        let profile = if cfg!(debug_assertions) { "debug" } else { "release" };
        let kept = dir.join(format!("{commit}.{profile}"));
        if !kept.is_dir() {
            build(&root, commit, &dir, &dirs.build, &kept)
                .with_context(|| format!("the daemon of commit {commit}"))?;
        }
        released(&kept)
    }
}

/// The binary and the manifests in a directory.
fn released(dir: &Path) -> Result<Flagship> {
    let (binary, manifests) = (dir.join(BINARY), dir.join(MANIFESTS));
    if !manifests.join("install.yaml").is_file() {
        bail!("{} has no install.yaml", manifests.display());
    }
    let binary = binary.canonicalize().with_context(|| format!("find {}", binary.display()))?;
    Ok(Flagship::with_manifests(binary, manifests))
}

/// Runs git and returns what it said, without the end of the line.
fn git(root: &Path, args: &[&str], index: Option<&Path>) -> Result<String> {
    let mut command = Command::new("git");
    command.arg("-C").arg(root).args(args).stdin(Stdio::null());
    if let Some(index) = index {
        command.env("GIT_INDEX_FILE", index);
    }
    let output = command.output().context("run git")?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        bail!("git {} failed ({}): {}", args.join(" "), output.status, said.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Where cargo keeps what it makes.
struct Directories {
    target: PathBuf,
    build: PathBuf,
}

impl Directories {
    fn of(root: &Path) -> Result<Self> {
        let metadata = metadata(root)?;
        let named = |name: &str| metadata[name].as_str().map(PathBuf::from);
        let target = named("target_directory").context("cargo names no target directory")?;
        Ok(Self { build: named("build_directory").unwrap_or_else(|| target.clone()), target })
    }
}

fn metadata(root: &Path) -> Result<Value> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut command = Command::new(cargo);
    command.args(["metadata", "--no-deps", "--offline", "--format-version=1"]).current_dir(root);
    let output = command.stdin(Stdio::null()).output().context("run cargo")?;
    if !output.status.success() {
        bail!("cargo metadata failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    serde_json::from_slice(&output.stdout).context("read cargo's metadata")
}

/// Makes the directory `kept` with the binary and the manifests of a commit, at once or not at all.
fn build(root: &Path, commit: &str, dir: &Path, shared: &Path, kept: &Path) -> Result<()> {
    let (source, half) = (dir.join("source"), dir.join("half"));
    // What a killed run left.
    for left in [&source, &half] {
        remove(left)?;
    }
    check_out(root, commit, dir, &source)?;
    progress::say(&format!("building the daemon of commit {commit} in {} (once)", dir.display()));
    let built = daemon::build_in(&source, |command| {
        let target = dir.join("build");
        command.args(["--locked", "--target-dir"]).arg(&target);
        command.env("CARGO_INCREMENTAL", "0");
        if cfg!(debug_assertions) {
            // The crates of others are those of this checkout, and are compiled already. The workspace's own are not: but
            // cargo takes a crate at the same place in both for the same one, unless its profile differs. Nobody else
            // asks for this one.
            command.env("CARGO_BUILD_BUILD_DIR", shared).env("CARGO_PROFILE_DEV_DEBUG", OWN_DEBUG);
            // b94a776 lacks this setting and default members, and would share no dependency without them.
            command.args(["--config", r#"profile.dev.package."*".debug=false"#, "--workspace"]);
        } else {
            command.env("CARGO_BUILD_BUILD_DIR", &target);
        }
    })?;
    fs::create_dir(&half).with_context(|| format!("create {}", half.display()))?;
    fs::copy(built, half.join(BINARY)).context("keep the binary")?;
    fs::rename(source.join(MANIFESTS), half.join(MANIFESTS)).context("keep the manifests")?;
    fs::rename(&half, kept).with_context(|| format!("create {}", kept.display()))?;
    remove(&source)
}

/// Writes the files of a commit, without a trace in the repository. They are as old as now, so that cargo sees
/// whatever differs from the last ones here.
fn check_out(root: &Path, commit: &str, dir: &Path, to: &Path) -> Result<()> {
    let index = dir.join("index");
    git(root, &["read-tree", commit], Some(&index))
        .with_context(|| format!("fetch the history (git fetch --unshallow), or set {VARIABLE}"))?;
    let prefix = format!("--prefix={}/", to.to_str().context("the target directory's name is not UTF-8")?);
    git(root, &["checkout-index", "--all", "--force", &prefix], Some(&index))?;
    fs::remove_file(&index).context("remove the index")
}

fn remove(dir: &Path) -> Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A repository with these commits; each writes the files it names. Returns their ids.
    fn repository(dir: &Path, commits: &[&[&str]]) -> Vec<String> {
        let me = ["-c", "user.name=me", "-c", "user.email=me@localhost", "-c", "commit.gpgsign=false"];
        let run = |args: &[&str]| git(dir, &[&me, args].concat(), None).unwrap();
        run(&["init", "--quiet"]);
        let write = |(number, files): (usize, &&[&str])| {
            for file in *files {
                let path = dir.join(file);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, number.to_string()).unwrap();
            }
            run(&["add", "--all"]);
            run(&["commit", "--quiet", "--message", "one more"]);
            run(&["rev-parse", "HEAD"])
        };
        commits.iter().enumerate().map(write).collect()
    }

    #[test]
    fn a_shallow_clone_is_told_how_to_get_a_release() {
        let [dir, copy, out] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let commits = repository(dir.path(), &[&["src/main.rs"], &["crates/a.rs"]]);
        let url = format!("file://{}", dir.path().display());
        git(dir.path(), &["clone", "--quiet", "--depth=1", &url, copy.path().to_str().unwrap()], None)
            .unwrap();
        let error = check_out(copy.path(), &commits[0], out.path(), &out.path().join("source")).unwrap_err();
        assert!(error.to_string().contains("git fetch --unshallow"), "{error:#}");
    }

    #[test]
    fn the_files_of_a_commit_are_written_and_the_repository_stays_as_it_is() {
        let (dir, out) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let commits = repository(dir.path(), &[&["src/main.rs"], &["src/main.rs", "src/other.rs"]]);
        let to = out.path().join("source");
        check_out(dir.path(), &commits[0], out.path(), &to).unwrap();
        assert_eq!(fs::read_to_string(to.join("src/main.rs")).unwrap(), "0");
        assert!(!to.join("src/other.rs").exists());
        assert_eq!(git(dir.path(), &["status", "--porcelain"], None).unwrap(), "");
        assert_eq!(git(dir.path(), &["rev-parse", "HEAD"], None).unwrap(), commits[1]);
    }

    #[test]
    fn a_binary_without_its_manifests_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(BINARY), "").unwrap();
        assert!(released(dir.path()).is_err());
        fs::create_dir(dir.path().join(MANIFESTS)).unwrap();
        fs::write(dir.path().join(MANIFESTS).join("install.yaml"), "").unwrap();
        let found = released(dir.path()).unwrap();
        assert_eq!(found.deploy(), dir.path().join(MANIFESTS));
    }
}
