//! Runs the preset's rewind command in the halted pod, through `kubectl exec`.

use std::process::Stdio;

use flagship_database::Rewind;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::Value;
use tokio::process::Command;

use super::Repair;
use crate::cluster::{IN_CLUSTER, contexts};
use crate::database::Database;
use crate::exit::Stop;
use crate::hints::as_text;
use crate::style::printable;
use crate::writer::request;

/// Lines of a failed command's output that are shown.
const LAST_LINES: usize = 20;

impl Repair<'_> {
    pub(super) async fn rewind(&self, object: &Value) -> Result<(), Stop> {
        run(Command::new("kubectl").args(["version", "--client"])).await.map_err(|error| {
            Stop::failure(format!("a rewind needs kubectl, which did not run ({error}): install it in $PATH"))
        })?;
        self.check_log(object).await?;
        self.mark_replicas(object, true).await?;
        let object = self.halt(object).await?;
        self.scene.say(&format!("Rewinding {}", self.copy))?;
        // No timeout: ending kubectl would not end the command in the pod.
        if let Err(error) = run(&mut self.rewind_command(&object)?).await {
            let advice = self.rebuild_instead("the command failed, and the copy stays halted");
            return Err(Stop::failure(format!("{advice}\n{error}")));
        }
        self.mark_replicas(&object, false).await.map_err(|stop| {
            Stop::new(stop.exit, format!("{stop}\nThe copy stays halted: run this command again"))
        })?;
        self.lift(&object).await
    }

    /// The copy's other instances have diverged too, so the operator must recreate them from the rewound one.
    async fn mark_replicas(&self, object: &Value, dry_run: bool) -> Result<(), Stop> {
        let Database { cluster, site, name } = &self.copy;
        let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), &name.namespace);
        let params = PatchParams { dry_run, ..PatchParams::default() };
        for (pod, patch) in site.replica_patches(object) {
            let patch = Patch::Merge(patch);
            let mark = || pods.patch_metadata(&pod, &params, &patch);
            if request(cluster, &format!("patch pod {pod}"), &[404], mark).await?.is_some() && !dry_run {
                self.scene.say(&format!("The operator recreates {pod} from the rewound instance"))?;
            }
        }
        Ok(())
    }

    /// A rewound copy starts only if the primary still has the log from where the two diverged.
    async fn check_log(&self, object: &Value) -> Result<(), Stop> {
        let Some(check) = self.preset_rewind()?.check(object) else { return Ok(()) };
        run(&mut self.in_pod(object, check)?).await.map_err(|error| {
            Stop::failure(match error.code {
                Some(Rewind::LOG_GONE) => {
                    format!(
                        "{}\n{error}",
                        self.rebuild_instead("the log that it needs is gone. Nothing was changed")
                    )
                }
                _ => {
                    format!("cannot check whether {} can be rewound. Nothing was changed\n{error}", self.copy)
                }
            })
        })
    }

    pub(super) fn rewind_command(&self, object: &Value) -> Result<Command, Stop> {
        self.in_pod(object, &self.preset_rewind()?.command)
    }

    fn preset_rewind(&self) -> Result<&Rewind, Stop> {
        self.copy
            .site
            .rewind()
            .ok_or_else(|| Stop::failure(self.rebuild_instead("the preset has no rewind command")))
    }

    fn in_pod(&self, object: &Value, words: &[String]) -> Result<Command, Stop> {
        let (copy, clusters, rewind) = (&self.copy, &self.args.fleet.clusters, self.preset_rewind()?);
        let pod = copy
            .site
            .probed_pod(object)
            .ok_or_else(|| Stop::failure(self.rebuild_instead("it has no pod")))?;
        let mut command = Command::new("kubectl");
        if let Some(file) = &clusters.kubeconfig {
            command.arg("--kubeconfig").arg(file);
        }
        // In a pod there are no contexts.
        if !contexts(clusters).is_empty() || copy.cluster.context != IN_CLUSTER {
            command.args(["--context", &copy.cluster.context]);
        }
        command.args([
            "exec",
            "--namespace",
            &copy.name.namespace,
            pod,
            "--container",
            &rewind.container,
            "--",
        ]);
        command.args(words);
        Ok(command)
    }

    pub(super) fn rebuild_instead(&self, cause: &str) -> String {
        format!(
            "cannot rewind {}: {cause}. Copy the data again: flagship database rebuild {}",
            self.copy, self.args.member
        )
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{output}")]
struct Failed {
    code: Option<i32>,
    output: String,
}

async fn run(command: &mut Command) -> Result<(), Failed> {
    let output = command.stdin(Stdio::null()).output().await;
    let output = output.map_err(|error| Failed { code: None, output: error.to_string() })?;
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    let mut lines: Vec<_> =
        String::from_utf8_lossy(&text).lines().map(|line| as_text(&printable(line))).collect();
    lines.push(output.status.to_string());
    Err(Failed {
        code: output.status.code(),
        output: lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"),
    })
}
