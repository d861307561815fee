//! How an old primary that has diverged becomes the standby.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::time::sleep;

use super::commits::{self, Primary};
use super::example::ROOT;
use super::fleet::Fleet;
use super::health::{Start, diverged, eventually, recover, settle};
use super::member::Member;
use super::timeline::{Step, now};
use super::{cli, failures, moves};
use crate::site::Announced;
use crate::tell;
use crate::witness::{self, Witness};

const REFUSAL: Duration = Duration::from_secs(20);
/// Longer than an automatic rewind takes.
const UNTOUCHED: Duration = Duration::from_secs(60);
/// More than the operator's default `wal_keep_size` of 32 segments.
const SWITCH_LOG: &str =
    "select pg_logical_emit_message(false, 'filler', ''), pg_switch_wal() from generate_series(1, 40)";

pub(super) async fn automatic(fleet: &Fleet) -> Result<String> {
    let start = opt_in(fleet).await?;
    cut_and_diverge(fleet, start).await?;
    commits::await_next(start.standby).await?;
    fleet.undo_faults().await?;
    let healed = now();
    let took = settle(fleet).await.context("no automatic rewind")?.time - healed;
    let audit = commits::verify(fleet, start, Primary::Moved).await?;
    Ok(format!("{audit}; in sync {took:.0} s after the cut ended, with no command"))
}

/// The standby is in sync, but needs `force-lead` because the witness is lost too.
pub(super) async fn not_after_force_lead(fleet: &Fleet) -> Result<String> {
    let start = opt_in(fleet).await?;
    let (old, new) = (start.primary, start.standby);
    let takeover = old.site.announced(Announced::Crash)?;
    Witness.stop().await?;
    let marker = cut_and_diverge(fleet, start).await?;
    sleep(takeover).await;
    ensure!(new.timeline.count(Step::LeadPatch, start.time) == 0, "promoted without a majority");
    failures::force_lead(new, &[old.site.name, witness::NAME]).await?;
    commits::await_next(new).await?;
    fleet.undo_faults().await?;
    await_divergence(fleet).await?;
    sleep(UNTOUCHED).await;
    let search = format!("grep -rqaF {marker} pgdata/pg_wal");
    old.in_volume(&search).await.context("the old primary has lost its local commit")?;
    ensure!(diverged(fleet).await?.is_some(), "the old primary is no longer diverged");
    let how = recover(fleet).await?;
    let audit = commits::verify(fleet, start, Primary::Moved).await?;
    Ok(format!("{audit}; untouched for {UNTOUCHED:?}, then {how} by a command"))
}

pub(super) async fn log_gone(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    let (old, new) = (start.primary, start.standby);
    cut_and_diverge(fleet, start).await?;
    commits::await_next(new).await?;
    moves::await_last_restart(new).await?;
    discard_log(new).await?;
    fleet.undo_faults().await?;
    await_divergence(fleet).await?;
    let refusal = refused_rewind(fleet, old).await;
    // Also after a failure, because nothing else repairs this copy.
    let rebuilt = fleet.flagship(&["database", "rebuild", old.site.name, "--yes"]).await;
    if let (Err(_), Err(error)) = (&refusal, &rebuilt) {
        tell(&format!("{error:#}"));
    }
    let refusal = refusal?;
    rebuilt?;
    Ok(format!("{refusal}; rebuilt; {}", commits::verify(fleet, start, Primary::Moved).await?))
}

/// Makes the primary remove the log that it has written so far.
async fn discard_log(primary: &Member) -> Result<()> {
    let segment = primary.sql("select substr(pg_walfile_name(pg_current_wal_lsn()), 9)").await?;
    primary.sql(SWITCH_LOG).await?;
    let kept = format!(
        "checkpoint; select count(*) from pg_ls_waldir() where length(name) = 24 and substr(name, 9) <= '{segment}'"
    );
    eventually(async || {
        ensure!(primary.sql(&kept).await? == "0", "the old log is still there");
        Ok(())
    })
    .await
}

pub(super) async fn refused_rewind(fleet: &Fleet, member: &Member) -> Result<String> {
    let (args, started) = (["database", "rewind", member.site.name, "--yes"], Instant::now());
    let answer = cli::output(&fleet.members.each_ref(), &args, REFUSAL).await;
    let took = started.elapsed();
    let managers = member.cluster().await?["metadata"]["managedFields"].to_string();
    ensure!(!managers.contains("flagship-repair"), "rewind halted a copy that it cannot repair");
    let cli::Output { succeeded, text } = answer?;
    let outcome = format!("rewind ended after {took:.1?} with {text:?}");
    ensure!(!text.contains("Halting"), "the copy was halted: {outcome}");
    ensure!(!succeeded && text.contains("database rebuild"), "no refusal that names rebuild: {outcome}");
    Ok(outcome)
}

async fn opt_in(fleet: &Fleet) -> Result<Start<'_>> {
    fleet.edit(&json!({"database": {"autoRewind": true}})).await?;
    for member in &fleet.members {
        ensure!(has_opted_in(member).await?, "the CRD has no spec.database.autoRewind");
        member.site.kubectl(&["apply", "-f", &permissions()]).await?;
    }
    settle(fleet).await
}

async fn has_opted_in(member: &Member) -> Result<bool> {
    Ok(member.multicluster().await?["spec"]["database"]["autoRewind"] == true)
}

/// Removes the permissions of the opt-in, so that the other cases run without them.
pub(super) async fn revoke(member: &Member) -> Result<()> {
    if has_opted_in(member).await? {
        member.site.kubectl(&["delete", "--ignore-not-found", "-f", &permissions()]).await?;
    }
    Ok(())
}

fn permissions() -> String {
    format!("{ROOT}/deploy/extra/cloudnative-pg-rewind.yaml")
}

/// Returns a text that only the old primary's log has.
async fn cut_and_diverge(fleet: &Fleet, start: Start<'_>) -> Result<String> {
    fleet.cut(start.primary).await?;
    let marker = format!("unreplicated-{}", start.time);
    // Twice, because a page header can split one.
    let commit = format!(
        "set synchronous_commit = local; select pg_logical_emit_message(true, 'test', '{marker} {marker}')"
    );
    start.primary.sql(&commit).await.map(|_| marker)
}

pub(super) async fn await_divergence(fleet: &Fleet) -> Result<()> {
    eventually(async || diverged(fleet).await?.map(drop).context("the old primary has not diverged")).await
}
