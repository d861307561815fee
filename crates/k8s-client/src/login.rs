//! Runs the login program of a kubeconfig (`exec`), as EKS, GKE and AKS have one. kube would run it three times for each
//! client, on the caller's thread, and wait for ever.

use std::io::{ErrorKind, IsTerminal as _};
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use flagship_types::format_duration;
use jiff::Timestamp;
use kube::config::{ExecConfig, ExecInteractiveMode};
use serde::Deserialize;
use serde_json::json;
use tokio::process::Command;
use tokio::sync::Mutex;

/// The clouds' programs take a few seconds; a click in a browser fits, too.
pub const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// One program at a time has the keyboard: a password must not go to another cluster's.
static KEYBOARD: Mutex<()> = Mutex::const_new(());

/// The status of an ExecCredential.
#[derive(Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Credential {
    pub(crate) token: Option<String>,
    pub(crate) client_certificate_data: Option<String>,
    pub(crate) client_key_data: Option<String>,
    pub(crate) expiration_timestamp: Option<Timestamp>,
}

/// The error is a sentence that names the program. Neither its arguments nor its output are in it: they may be secret.
pub(crate) async fn run(exec: &ExecConfig, timeout: Duration) -> Result<Credential, String> {
    let program = exec.command.as_deref().ok_or("the user's exec section has no command")?;
    // Arguments that were put into `command` by mistake may be secret too.
    let name =
        if Path::new(program).exists() { program } else { program.split(' ').next().unwrap_or_default() };
    ask(program, exec, timeout).await.map_err(|what| format!("the login program {name} {what}"))
}

async fn ask(program: &str, exec: &ExecConfig, timeout: Duration) -> Result<Credential, String> {
    let terminal = std::io::stdin().is_terminal();
    let alone = async || {
        let _turn = KEYBOARD.lock().await;
        attempt(program, exec, true, timeout).await
    };
    let output = match exec.interactive_mode {
        Some(ExecInteractiveMode::Always) if terminal => alone().await?,
        Some(ExecInteractiveMode::Always) => {
            return Err("needs a terminal, but standard input is not one".into());
        }
        Some(ExecInteractiveMode::IfAvailable) | None if terminal => match KEYBOARD.try_lock() {
            Ok(_turn) => attempt(program, exec, true, timeout).await?,
            // Most ask nothing, and need not wait for their turn.
            Err(_) => match attempt(program, exec, false, timeout).await? {
                output if output.status.success() => output,
                _ => alone().await?,
            },
        },
        _ => attempt(program, exec, false, timeout).await?,
    };
    if !output.status.success() {
        return Err(format!("failed ({})", output.status));
    }
    credential(&output.stdout)
        .ok_or_else(|| "did not print an ExecCredential with a token or a certificate".into())
}

async fn attempt(
    program: &str,
    exec: &ExecConfig,
    interactive: bool,
    timeout: Duration,
) -> Result<Output, String> {
    let child = command(program, exec, interactive).spawn().map_err(|error| {
        match (error.kind(), &exec.install_hint) {
            (ErrorKind::NotFound, _) if program.contains(' ') => {
                "was not found: if its command includes arguments, move them to args".into()
            }
            (ErrorKind::NotFound, Some(hint)) => format!("is not installed: {}", hint.trim()),
            (ErrorKind::NotFound, None) => "is not installed".into(),
            _ => format!("cannot be started: {error}"),
        }
    })?;
    (tokio::time::timeout(timeout, child.wait_with_output()).await)
        .map_err(|_| format!("did not finish within {}", format_duration(timeout)))?
        .map_err(|error| format!("failed: {error}"))
}

fn command(program: &str, exec: &ExecConfig, interactive: bool) -> Command {
    let mut info = json!({"apiVersion": exec.api_version, "kind": "ExecCredential", "spec": {"interactive": interactive}});
    if let Some(cluster) = &exec.cluster {
        info["spec"]["cluster"] = json!(cluster);
    }
    let mut command = Command::new(program);
    command
        .args(exec.args.iter().flatten())
        .envs(exec.env.iter().flatten().filter_map(|one| one.get("name").zip(one.get("value"))))
        .env("KUBERNETES_EXEC_INFO", info.to_string())
        .stdin(if interactive { Stdio::inherit() } else { Stdio::null() })
        // Standard error stays ours: there it says which page to open, or why it failed.
        .stdout(Stdio::piped())
        .kill_on_drop(true);
    command
}

fn credential(output: &[u8]) -> Option<Credential> {
    #[derive(Deserialize)]
    struct ExecCredential {
        status: Credential,
    }
    let ExecCredential { mut status } = serde_saphyr::from_slice(output).ok()?;
    for field in [&mut status.token, &mut status.client_certificate_data, &mut status.client_key_data] {
        field.take_if(|text| text.is_empty());
    }
    (status.token.is_some() || status.client_certificate_data.is_some()).then_some(status)
}
