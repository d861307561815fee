//! How the commands that set things up change clusters: each change is printed, and `--dry-run` and `--export` make none.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use flagship_payload::{SourceText, parse};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::core::{ApiResource, Status};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::exit::{Exit, Stop};
use crate::install::objects::{self, Named, items};
use crate::out::print;
use crate::style::{INDENT, Style, printable, wrap};

/// Not the daemon's field manager, which would mark an object as part of a payload.
pub(crate) const FIELD_MANAGER: &str = "flagship-cli";
/// Pauses before a request that timed out or met a busy API server is repeated.
const RETRIES: [Duration; 3] = [Duration::from_millis(300), Duration::from_secs(1), Duration::from_secs(3)];
const POLL: Duration = Duration::from_millis(300);
/// The shortest time between two lines about one wait.
const REPORT_EVERY: Duration = Duration::from_secs(3);
/// Exported files with this ending hold Secrets.
const SECRET_FILES: &str = ".secret.yaml";

/// The flags of commands that set things up.
#[derive(Debug, Clone, Args)]
pub struct WriterArgs {
    /// Check and list the changes, but make none
    #[arg(long)]
    pub dry_run: bool,
    /// Write the manifests into DIR/CLUSTER/ for GitOps, and change no cluster
    #[arg(long, value_name = "DIR")]
    pub export: Option<PathBuf>,
    /// How long to wait for each step, such as a rollout
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = flagship_types::parse_duration)]
    pub timeout: Duration,
}

/// The result of one poll: a value, or what is still missing.
pub(crate) type Polled<T> = Result<Result<T, String>, Stop>;

impl WriterArgs {
    /// Whether clusters are changed.
    pub(crate) fn is_live(&self) -> bool {
        !self.dry_run && self.export.is_none()
    }

    /// Reports a change.
    pub(crate) fn changed(&self, place: &str, change: &str) -> Result<(), Stop> {
        say(&format!("{place}: {change}{}", if self.dry_run { " (dry run)" } else { "" }))
    }

    /// Creates an object, and leaves one that exists as it is. Returns whether it was missing.
    pub(crate) async fn create(&self, cluster: &Cluster, manifest: &Value) -> Result<bool, Stop> {
        let name = Named::of_manifest(manifest);
        if read(cluster, &name).await?.is_some() {
            return Ok(false);
        }
        if !self.dry_run {
            let object = serde_json::from_value(manifest.clone()).map_err(unwritable)?;
            let params = PostParams { field_manager: Some(FIELD_MANAGER.into()), ..PostParams::default() };
            let api = name.api(cluster);
            // 409: an attempt that timed out has arrived after all.
            request(cluster, &format!("create {name}"), &[409], || api.create(&params, &object)).await?;
        }
        self.changed(&cluster.context, &format!("{name} created")).map(|()| true)
    }

    /// Server-side apply, which fails rather than overwrite what somebody else has set. Prints nothing.
    pub(crate) async fn apply(&self, cluster: &Cluster, manifest: &Value) -> Result<(), Stop> {
        self.send(cluster, &Named::of_manifest(manifest), &Patch::Apply(manifest)).await
    }

    /// `change` continues a sentence that begins with the object.
    pub(crate) async fn patch(
        &self,
        cluster: &Cluster,
        name: &Named,
        patch: &Patch<&Value>,
        change: &str,
    ) -> Result<(), Stop> {
        self.send(cluster, name, patch).await?;
        self.changed(&cluster.context, &format!("{name} {change}"))
    }

    async fn send(&self, cluster: &Cluster, name: &Named, patch: &Patch<&Value>) -> Result<(), Stop> {
        if self.dry_run {
            return Ok(());
        }
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
        let api = name.api(cluster);
        request(cluster, &format!("update {name}"), &[], || api.patch(&name.name, &params, patch))
            .await
            .map(drop)
    }

    /// Patches an object based on its current state, and starts over if it changes meanwhile. `edit` returns a merge patch,
    /// or `None` to leave it alone. Returns the patched object.
    pub(crate) async fn edit(
        &self,
        cluster: &Cluster,
        name: &Named,
        edit: impl Fn(&Value) -> Result<Option<Value>, Stop>,
    ) -> Result<Option<Value>, Stop> {
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
        let (api, what) = (name.api(cluster), format!("update {name}"));
        let attempt = async || {
            let Some(live) = read(cluster, name).await? else { return Ok(Ok(None)) };
            let Some(mut patch) = edit(&live)? else { return Ok(Ok(None)) };
            if self.dry_run {
                return Ok(Ok(Some(live)));
            }
            patch["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"].clone();
            let patch = Patch::Merge(&patch);
            let patched = request(cluster, &what, &[409], || api.patch(&name.name, &params, &patch)).await?;
            Ok(patched
                .map(|object| Some(json!(object)))
                .ok_or_else(|| "another client keeps modifying it, so the update conflicts".to_owned()))
        };
        self.poll(&cluster.context, &format!("the update of {name}"), attempt).await
    }

    /// Adds the items of a manifest's list `field` that the live object lacks. `change` is reported if there were any.
    pub(crate) async fn append(
        &self,
        cluster: &Cluster,
        manifest: &Value,
        field: &str,
        change: &str,
    ) -> Result<(), Stop> {
        let name = Named::of_manifest(manifest);
        let append = |live: &Value| {
            let has = || items(&live[field]);
            let missing: Vec<_> =
                items(&manifest[field]).filter(|one| has().all(|other| other != *one)).collect();
            Ok((!missing.is_empty()).then(|| json!({field: has().chain(missing).collect::<Vec<_>>()})))
        };
        match self.edit(cluster, &name, append).await? {
            Some(_) => self.changed(&cluster.context, &format!("{name} {change}")),
            None => Ok(()),
        }
    }

    /// Does not wait for finalizers.
    pub(crate) async fn delete(&self, cluster: &Cluster, name: &Named) -> Result<(), Stop> {
        if !self.dry_run {
            let (api, params) = (name.api(cluster), DeleteParams::background());
            request(cluster, &format!("delete {name}"), &[404], || api.delete(&name.name, &params)).await?;
        }
        Ok(())
    }

    /// Polls until there is a value, and prints what is still missing whenever that changes. An unreachable cluster is
    /// waited for too.
    pub(crate) async fn poll<T>(
        &self,
        place: &str,
        what: &str,
        poll: impl AsyncFnMut() -> Polled<T>,
    ) -> Result<T, Stop> {
        poll_for(self.timeout, place, what, "Run the same command again to continue.", poll).await
    }

    /// As [`Self::poll`], for the effect of a change, which a dry run does not have.
    pub(crate) async fn wait(
        &self,
        place: &str,
        what: &str,
        poll: impl AsyncFnMut() -> Polled<()>,
    ) -> Result<(), Stop> {
        if self.dry_run { Ok(()) } else { self.poll(place, what, poll).await }
    }

    /// Writes `DIR/CLUSTER/NAME.yaml`. Secrets go into a file of their own, which only its owner can read and Git ignores.
    pub(crate) fn export(
        &self,
        dir: &Path,
        cluster: &str,
        name: &str,
        manifests: &[Value],
    ) -> Result<(), Stop> {
        let (secrets, others): (Vec<_>, Vec<_>) = manifests.iter().partition(|one| one["kind"] == "Secret");
        for (manifests, ending, mode) in [(others, ".yaml", 0o644), (secrets, SECRET_FILES, 0o600)] {
            if manifests.is_empty() {
                continue;
            }
            let file = dir.join(cluster).join(format!("{name}{ending}"));
            let is_secret = ending == SECRET_FILES;
            if !self.dry_run {
                let text = yaml(manifests)?;
                let written = std::fs::create_dir_all(dir.join(cluster))
                    .and_then(|()| if is_secret { ignore_secrets(dir) } else { Ok(()) })
                    .and_then(|()| write_file(&file, &text, mode));
                written
                    .map_err(|error| Stop::failure(format!("cannot write {}: {error}", file.display())))?;
            }
            let note = if is_secret {
                ", with Secrets: Git ignores it (see .gitignore), so encrypt it before committing, or \
                 apply it with kubectl"
            } else {
                ""
            };
            self.changed(cluster, &format!("wrote {}{note}", file.display()))?;
        }
        Ok(())
    }
}

/// As [`WriterArgs::poll`]. `remedy` follows the message of a timeout.
pub(crate) async fn poll_for<T>(
    timeout: Duration,
    place: &str,
    what: &str,
    remedy: &str,
    mut poll: impl AsyncFnMut() -> Polled<T>,
) -> Result<T, Stop> {
    let start = Instant::now();
    let (mut reported, mut reported_at) = (None, start);
    loop {
        let (missing, exit) = match poll().await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(missing)) => (missing, Exit::Failure),
            Err(stop) if stop.exit == Exit::Unreachable => (stop.message, stop.exit),
            Err(stop) => return Err(stop),
        };
        if start.elapsed() >= timeout {
            let waited = flagship_types::format_duration(timeout);
            let cause =
                printable(&format!("{place}: timed out after {waited} waiting for {what}: {missing}"));
            return Err(Stop::new(exit, format!("{cause}\n{remedy}")));
        }
        if reported_at.elapsed() >= REPORT_EVERY && reported.as_ref() != Some(&missing) {
            say(&format!("{place}: waiting for {what}: {missing}"))?;
            (reported, reported_at) = (Some(missing), Instant::now());
        }
        tokio::time::sleep(POLL).await;
    }
}

fn ignore_secrets(dir: &Path) -> std::io::Result<()> {
    let (file, pattern) = (dir.join(".gitignore"), format!("*{SECRET_FILES}"));
    let text = std::fs::read(&file).unwrap_or_default();
    if String::from_utf8_lossy(&text).lines().any(|line| line.trim() == pattern) {
        return Ok(());
    }
    let gap = if text.is_empty() || text.ends_with(b"\n") { "" } else { "\n" };
    writeln!(std::fs::OpenOptions::new().create(true).append(true).open(file)?, "{gap}{pattern}")
}

/// Through a rename, so that an interruption never leaves half a manifest for a GitOps tool to apply.
fn write_file(file: &Path, text: &str, mode: u32) -> std::io::Result<()> {
    let partial = file.with_file_name(format!(".partial-{mode:o}{SECRET_FILES}"));
    let mut options = std::fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(mode).open(&partial)?.write_all(text.as_bytes())?;
    std::fs::rename(partial, file)
}

/// Several YAML documents. One that would not be read back the same, as kubectl's YAML 1.1 has its own rules for quoting, is
/// written as JSON.
pub(crate) fn yaml<'a>(manifests: impl IntoIterator<Item = &'a Value>) -> Result<String, Stop> {
    let body = |text: &str| {
        let manifests = parse(&[SourceText { origin: String::new(), text: text.into() }]).ok()?;
        Some(manifests.into_iter().next()?.body)
    };
    let document = |manifest: &Value| {
        let (yaml, json) =
            (serde_saphyr::to_string(manifest).map_err(unwritable)?, format!("{manifest:#}\n"));
        Ok(if body(&yaml) == body(&json) { yaml } else { json })
    };
    Ok(manifests.into_iter().map(document).collect::<Result<Vec<_>, Stop>>()?.join("---\n"))
}

fn unwritable(error: impl std::fmt::Display) -> Stop {
    Stop::failure(format!("cannot serialize a manifest: {error}"))
}

/// Prints a paragraph, as wide as the terminal.
pub(crate) fn say(text: &str) -> Result<(), Stop> {
    print(&(wrap(text, 0, INDENT, Style::detect().width) + "\n"))
}

/// The object, if it exists.
pub(crate) async fn read(cluster: &Cluster, name: &Named) -> Result<Option<Value>, Stop> {
    let api = name.api(cluster);
    let object = request(cluster, &format!("get {name}"), &[404], || api.get(&name.name)).await?;
    Ok(object.map(|object| json!(object)))
}

/// The objects of a kind, each with its `apiVersion` and `kind`.
pub(crate) async fn list(
    cluster: &Cluster,
    kind: &ApiResource,
    namespace: &str,
    selector: &str,
) -> Result<Vec<Value>, Stop> {
    let listed = objects::list(cluster, kind, namespace, selector).await.map_err(|error| {
        let message = format!("{}: cannot list {}: {}", cluster.context, kind.plural, error.what);
        Stop::new(Exit::Unreachable, printable(&message))
    })?;
    let typed = listed.into_iter().map(|(_, object)| {
        let mut object = json!(object);
        (object["apiVersion"], object["kind"]) = (json!(kind.api_version), json!(kind.kind));
        object
    });
    Ok(typed.collect())
}

/// Sends a request that is safe to repeat. `None`: the answer had one of the `expected` status codes.
pub(crate) async fn request<T, F: Future<Output = kube::Result<T>>>(
    cluster: &Cluster,
    what: &str,
    expected: &[u16],
    send: impl Fn() -> F,
) -> Result<Option<T>, Stop> {
    let is_final = |status: &Status| status.code < 500 && status.code != 429;
    let failed = |exit, cause: &str| {
        Stop::new(exit, printable(&format!("{}: cannot {what}: {cause}", cluster.context)))
    };
    let mut pauses = RETRIES.iter();
    loop {
        let answer = cluster.call(async {
            match send().await {
                Err(kube::Error::Api(status)) if is_final(&status) => Ok(Err(status)),
                other => other.map(Ok),
            }
        });
        match (answer.await, pauses.next()) {
            (Ok(Ok(value)), _) => return Ok(Some(value)),
            (Ok(Err(status)), _) if expected.contains(&status.code) => return Ok(None),
            (Ok(Err(status)), _) => return Err(failed(Exit::Failure, &status.message)),
            (Err(error), None) => return Err(failed(Exit::Unreachable, &error.to_string())),
            (Err(_), Some(pause)) => tokio::time::sleep(*pause).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn exported_secrets_are_private_and_ignored_by_git() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str| dir.path().join(name);
        std::fs::write(file(".gitignore"), "target").unwrap();
        let manifests =
            [json!({"kind": "Secret", "data": {"a": "aHVudGVyMg=="}}), json!({"kind": "Service"})];
        let mut writer = WriterArgs { dry_run: true, export: None, timeout: Duration::ZERO };
        writer.export(dir.path(), "east", "shop", &manifests).unwrap();
        assert!(!file("east").exists());

        writer.dry_run = false;
        for _ in 0..2 {
            writer.export(dir.path(), "east", "shop", &manifests).unwrap();
        }
        assert_eq!(std::fs::read_to_string(file(".gitignore")).unwrap(), "target\n*.secret.yaml\n");
        assert_eq!(std::fs::read_to_string(file("east/shop.yaml")).unwrap(), "kind: Service\n");
        assert_eq!(file("east/shop.secret.yaml").metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(file("east")).unwrap().count(), 2);
    }
}
