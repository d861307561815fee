//! The CLI, for commands whose output or refusal matters.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clusters::daemon::Flagship;
use tokio::process::Command;
use tokio::time::timeout;

use super::health::SLOW;
use super::member::Member;

pub(super) struct Output {
    pub(super) succeeded: bool,
    /// Standard output, and then standard error.
    pub(super) text: String,
}

/// Runs the CLI with the contexts of these members. Fails only if it does not end in time.
pub(super) async fn output(members: &[&Member], args: &[&str], limit: Duration) -> Result<Output> {
    let contexts: Vec<_> = members.iter().map(|member| format!("kind-{}", member.site.name)).collect();
    let mut command = Command::new(Flagship::find()?.path());
    command.args(args).args(["--context", &contexts.join(",")]).stdin(Stdio::null()).kill_on_drop(true);
    let ended = timeout(limit, command.output())
        .await
        .with_context(|| format!("`flagship {}` did not end within {limit:?}", args.join(" ")))??;
    let text = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).trim().to_owned();
    Ok(Output { succeeded: ended.status.success(), text })
}

pub(super) async fn succeed(members: &[&Member], args: &[&str]) -> Result<()> {
    let Output { succeeded, text } = output(members, args, SLOW).await?;
    ensure!(succeeded, "`flagship {}` failed: {text}", args.join(" "));
    Ok(())
}
