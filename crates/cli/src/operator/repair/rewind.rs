//! Runs the preset's rewind command in the halted pod, through `kubectl exec`.

use std::process::Stdio;

use flagship_database::Rewind;
use serde_json::Value;
use tokio::process::Command;

use super::Repair;
use crate::cluster::{IN_CLUSTER, contexts};
use crate::exit::Stop;
use crate::hints::as_text;
use crate::style::printable;

/// Lines of a failed command's output that are shown.
const LAST_LINES: usize = 20;

impl Repair<'_> {
    pub(super) async fn rewind(&self, object: &Value) -> Result<(), Stop> {
        run(Command::new("kubectl").args(["version", "--client"])).await.map_err(|error| {
            Stop::failure(format!("a rewind needs kubectl, which did not run ({error}): install it in $PATH"))
        })?;
        self.check_log(object).await?;
        let object = self.halt(object).await?;
        self.scene.say(&format!("Rewinding {}", self.copy))?;
        // No timeout: ending kubectl would not end the command in the pod.
        if let Err(error) = run(&mut self.rewind_command(&object)?).await {
            let advice = self.rebuild_instead("the command failed, and the copy stays halted");
            return Err(Stop::failure(format!("{advice}\n{error}")));
        }
        self.lift(&object).await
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
