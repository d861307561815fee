//! Runs the preset's rewind command in the halted pod, through `kubectl exec`.

use std::process::Stdio;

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
        let object = self.halt(object).await?;
        self.scene.say(&format!("Rewinding {}", self.copy))?;
        // No timeout: ending kubectl would not end the command in the pod.
        if let Err(error) = run(&mut self.rewind_command(&object)?).await {
            let advice = self.rebuild_instead("the command failed, and the copy stays halted");
            return Err(Stop::failure(format!("{advice}\n{error}")));
        }
        self.lift(&object).await
    }

    pub(super) fn rewind_command(&self, object: &Value) -> Result<Command, Stop> {
        let (copy, clusters) = (&self.copy, &self.args.fleet.clusters);
        let refusal = |cause| Stop::failure(self.rebuild_instead(cause));
        let rewind = copy.site.rewind().ok_or_else(|| refusal("the preset has no rewind command"))?;
        let pod = copy.site.probed_pod(object).ok_or_else(|| refusal("it has no pod"))?;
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
        command.args(&rewind.command);
        Ok(command)
    }

    pub(super) fn rebuild_instead(&self, cause: &str) -> String {
        format!(
            "cannot rewind {}: {cause}. Copy the data again: flagship database rebuild {}",
            self.copy, self.args.member
        )
    }
}

async fn run(command: &mut Command) -> Result<(), String> {
    let output = command.stdin(Stdio::null()).output().await.map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    let mut lines: Vec<_> =
        String::from_utf8_lossy(&text).lines().map(|line| as_text(&printable(line))).collect();
    lines.push(output.status.to_string());
    Err(lines[lines.len().saturating_sub(LAST_LINES)..].join("\n"))
}
