//! Switchovers that must be refused, because they would leave no working primary.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::commits::{self, Primary};
use super::fleet::Fleet;
use super::health::{Start, eventually, settle, within};
use super::member::Member;
use super::timeline::Step;
use super::{cli, moves, restarts};

const NOTICE: Duration = Duration::from_secs(45);
const REFUSAL: Duration = Duration::from_secs(30);

pub(super) async fn parameters(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    restarts::raise_max_connections(&[start.primary]).await?;
    eventually(async || {
        let state = start.standby.sql("select pg_get_wal_replay_pause_state()").await?;
        ensure!(state == "paused", "the standby's replay is {state}");
        Ok(())
    })
    .await?;
    let refused = refused(fleet, start, start.standby, &["ParametersTooLow", "ReplayPaused"])
        .await
        .context("the standby's replay is paused")?;
    restarts::raise_max_connections(&[start.standby]).await?;
    Ok(format!("{refused}. {}", unblocked(fleet, start, start.standby).await?))
}

pub(super) async fn archive_failing(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    let primary = start.primary;
    primary.applier.wanted.send_modify(|wanted| wanted.has_broken_archive = true);
    eventually(async || {
        primary.sql("select pg_switch_wal()").await?;
        let query =
            "select last_failed_time > coalesce(last_archived_time, '-infinity') from pg_stat_archiver";
        ensure!(primary.sql(query).await? == "t", "archiving works");
        Ok(())
    })
    .await?;
    let refused = refused(fleet, start, primary, &["ArchiveFailing"]).await.context("archiving fails")?;
    primary.applier.wanted.send_modify(|wanted| wanted.has_broken_archive = false);
    Ok(format!("{refused}. {}", unblocked(fleet, start, primary).await?))
}

/// Expects one of these reasons in the member's row, a refused switchover, and further commits.
async fn refused(fleet: &Fleet, start: Start<'_>, member: &Member, reasons: &[&str]) -> Result<String> {
    commits::await_next(start.primary).await?;
    let reason = within(NOTICE, async || {
        let row = row(start, member).await?;
        ensure!(
            reasons.iter().any(|reason| row["moveBlocked"] == *reason),
            "no moveBlocked {reasons:?}: {row}"
        );
        Ok(row["moveBlocked"].to_string())
    })
    .await?;
    let args = ["switchover", "--to", start.standby.site.name];
    let answer = cli::output(&fleet.members.each_ref(), &args, REFUSAL).await?;
    ensure!(!answer.succeeded, "the switchover was accepted: {}", answer.text);
    commits::await_next(start.primary).await?;
    let steps =
        [Step::PayloadGone, Step::FollowPatch].map(|step| start.primary.timeline.count(step, start.time));
    ensure!(steps == [0, 0], "the move began: {}", answer.text);
    Ok(format!("{reason}, refused with {:?}", answer.text))
}

async fn unblocked(fleet: &Fleet, start: Start<'_>, member: &Member) -> Result<String> {
    eventually(async || {
        let row = row(start, member).await?;
        ensure!(row["moveBlocked"].is_null(), "the move is still blocked: {row}");
        Ok(())
    })
    .await?;
    let audit = commits::verify(fleet, start, Primary::Stayed).await?;
    Ok(format!("{audit}. Switchover after the repair: {}", moves::lasting(fleet).await?))
}

/// The member's copy, in the leader's status.
async fn row(start: Start<'_>, member: &Member) -> Result<Value> {
    let status = start.primary.status().await?;
    let mut rows = status["database"]["members"].as_array().into_iter().flatten();
    rows.find(|row| row["name"] == member.site.name).cloned().context("the leader does not list the copy")
}
