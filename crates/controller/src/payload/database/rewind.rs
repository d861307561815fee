//! Runs the preset's rewind commands in the database's pod, beside the loop that observes it.

use std::time::Duration;

use flagship_database::{Action, Rewind};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::Api;
use kube::api::{AttachParams, Patch, PatchParams};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::object::Writer;

const CHECK_TIMEOUT: Duration = Duration::from_secs(60);
/// The command goes on in its pod after this, and the next attempt finds it running or finished.
const REWIND_TIMEOUT: Duration = Duration::from_secs(1800);
/// How much of the end of a command's error output goes into the status.
const KEPT_BYTES: usize = 240;

/// At most one command at a time. Dropping it closes the connection.
#[derive(Default)]
pub(super) struct Rewinder {
    running: JoinSet<Result<(), String>>,
    action: Option<Action>,
    /// Why the last command failed.
    pub error: Option<String>,
}

impl Rewinder {
    /// Even a failure to start is reported by [`Self::poll`].
    pub(super) async fn start(&mut self, action: &Action, writer: &Writer<'_>) {
        let (site, is_check) = (writer.site, *action == Action::CheckRewind);
        let target = writer.permitted().await.and_then(|()| {
            let rewind = site.rewind().ok_or("the preset has no rewind command")?;
            let pod = site.probed_pod(writer.object).ok_or("the database has no pod")?;
            let command =
                if is_check { rewind.check(writer.object) } else { Some(rewind.command.as_slice()) };
            Ok(command.map(|command| (pod.to_owned(), rewind.container.clone(), command.to_vec())))
        });
        let pods = Api::namespaced(writer.api.client.clone(), &writer.api.namespace);
        let (member, limit) =
            (site.names().member.clone(), if is_check { CHECK_TIMEOUT } else { REWIND_TIMEOUT });
        let replicas = site.replica_patches(writer.object);
        self.action = Some(action.clone());
        self.running.spawn(async move {
            let failed = |error| format!("the automatic rewind failed, and is retried: {error}");
            let run = async {
                let outcome = match target? {
                    Some((pod, container, command)) => exec(&pods, &pod, &container, command).await?,
                    None => (0, String::new()),
                };
                if outcome.0 == 0 {
                    mark_replicas(&pods, replicas, is_check).await?;
                }
                Ok(outcome)
            };
            let rebuild = format!("flagship database rebuild {member}");
            match timeout(limit, run).await.unwrap_or_else(|_| Err("timed out".into())).map_err(failed)? {
                (0, _) => Ok(()),
                (Rewind::LOG_GONE, output) if is_check => {
                    Err(format!("this copy cannot be rewound: {output}. Copy the data again: {rebuild}"))
                }
                (code, output) => {
                    Err(failed(format!("exit code {code}: {output}. If it keeps failing, run {rebuild}")))
                }
            }
        });
    }

    /// The action that has ended, and whether it succeeded.
    pub(super) fn poll(&mut self) -> Option<(Action, bool)> {
        self.error = self.running.try_join_next()?.unwrap_or_else(|error| Err(error.to_string())).err();
        Some((self.action.take()?, self.error.is_none()))
    }
}

async fn mark_replicas(pods: &Api<Pod>, patches: Vec<(String, Value)>, dry_run: bool) -> Result<(), String> {
    let params = PatchParams { dry_run, ..PatchParams::default() };
    for (pod, patch) in patches {
        match pods.patch_metadata(&pod, &params, &Patch::Merge(patch)).await {
            Err(kube::Error::Api(error)) if error.code == 404 => {}
            result => drop(result.map_err(|error| format!("{error}. It needs permission to patch pods"))?),
        }
    }
    Ok(())
}

/// The exit code, and the end of the error output.
async fn exec(
    pods: &Api<Pod>,
    pod: &str,
    container: &str,
    command: Vec<String>,
) -> Result<(i32, String), String> {
    let params = AttachParams::default().container(container).stdout(false);
    let mut process = Box::pin(pods.exec(pod, command, &params))
        .await
        .map_err(|error| format!("{error}. It needs permission to get and create pods/exec"))?;
    let (Some(stderr), Some(status)) = (process.stderr(), process.take_status()) else {
        return Err("the command did not start".into());
    };
    let output = tail(stderr).await;
    let status = status.await.ok_or("the connection was lost before the command ended")?;
    Ok((exit_code(&status).ok_or_else(|| status.message.clone().unwrap_or_default())?, output))
}

fn exit_code(status: &Status) -> Option<i32> {
    if status.status.as_deref() == Some("Success") {
        return Some(0);
    }
    let causes = status.details.as_ref()?.causes.as_ref()?;
    let cause = causes.iter().find(|cause| cause.reason.as_deref() == Some("ExitCode"))?;
    cause.message.as_ref()?.parse().ok().filter(|code| *code != 0)
}

async fn tail(mut stream: impl AsyncRead + Unpin) -> String {
    let mut kept = Vec::with_capacity(4096);
    while stream.read_buf(&mut kept).await.is_ok_and(|read| read > 0) {
        kept.drain(..kept.len().saturating_sub(KEPT_BYTES));
    }
    String::from_utf8_lossy(&kept).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_success_is_exit_code_0() {
        let code = |status| exit_code(&serde_json::from_value(status).unwrap());
        let exited = |code| json!({"status": "Failure", "details": {"causes": [{"reason": "ExitCode", "message": code}]}});
        assert_eq!(code(json!({"status": "Success"})), Some(0));
        assert_eq!(code(exited("3")), Some(3));
        assert_eq!([code(exited("0")), code(json!({"status": "Failure"})), code(json!({}))], [None; 3]);
    }

    #[tokio::test]
    async fn long_output_is_cut_to_its_end() {
        let kept = tail(format!("{}\nthe end\n", "x".repeat(100_000)).as_bytes()).await;
        assert!(kept.ends_with("x the end") && kept.len() < KEPT_BYTES, "{kept}");
    }
}
