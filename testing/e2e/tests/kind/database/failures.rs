//! The loss of a cluster, at each durability.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tokio::time::sleep;

use super::commits::{self, Primary};
use super::fleet::Fleet;
use super::health::{FOLLOWED, LIMIT, eventually, recover, settle};
use super::member::Member;
use super::timeline::{Step, now};
use super::{Results, cli, moves};
use crate::fault::{pause, stop};
use crate::lab::unblock;
use crate::site::Announced;

const RESUME: Duration = Duration::from_secs(15);
/// How much longer than it would take we watch for something that must not happen.
const MARGIN: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Killed,
    Cut,
    Paused,
    CutWithoutOperator,
    /// Replication continues.
    DaemonsCut,
}

pub(super) async fn failover(fleet: &Fleet, fault: Fault) -> Result<String> {
    let start = settle(fleet).await?;
    let (old, mut halted) = (start.primary, String::new());
    match fault {
        Fault::Killed => stop(old.site.node_names()).await?,
        Fault::Paused => pause(old.site.node_names()).await?,
        Fault::Cut => fleet.cut(old).await?,
        Fault::DaemonsCut => {
            for port in ["--sport", "--dport"] {
                fleet.cut_matching(old, &["-p", "tcp", port, "9990"]).await?;
            }
        }
        Fault::CutWithoutOperator => {
            old.scale_operator(0).await?;
            fleet.cut(old).await?;
            let struck = now();
            eventually(async || {
                ensure!(old.instances().await?.is_empty(), "the old primary still has pods");
                Ok(())
            })
            .await?;
            halted = format!("pods gone after {:.1} s; ", now() - struck);
        }
    }
    commits::await_next(start.standby).await?;
    let mended = now();
    fleet.undo_faults().await?;
    let (how, took) = (recover(fleet).await?, now() - mended);
    ensure!(
        fault != Fault::DaemonsCut || how == FOLLOWED,
        "the old primary diverged although replication worked"
    );
    let audit = commits::verify(fleet, start, Primary::Moved).await?;
    Ok(format!("{halted}{audit}; {} {how}, in sync {took:.0} s after its return", old.site.name))
}

pub(super) async fn standby_lost(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let start = settle(fleet).await?;
    let (primary, standby) = (start.primary, start.standby);
    let watched = primary.site.announced(Announced::Crash)? + MARGIN;
    fleet.cut(standby).await?;
    let (_, resumed) = commits::resumption(&[primary], now(), LIMIT).await?;
    results.target("resuming without the standby", resumed, RESUME.as_secs_f64());

    pause(primary.site.node_names()).await?;
    unblock().await?;
    eventually(async || {
        ensure!(standby.status().await?["memberCounts"]["alive"] == 2, "the standby has no majority");
        Ok(())
    })
    .await?;
    sleep(watched).await;
    let is_promoted = standby.timeline.count(Step::LeadPatch, start.time) > 0;
    ensure!(!is_promoted && standby.status().await?["role"] != "Leader", "the stale standby took over");
    fleet.undo_faults().await?;
    let audit = commits::verify(fleet, start, Primary::Stayed).await?;
    Ok(format!(
        "commits resumed after {resumed:.1} s; the stale standby was not promoted in {watched:?}; {audit}"
    ))
}

pub(super) async fn strict(fleet: &Fleet) -> Result<String> {
    fleet.edit(&json!({"database": {"durability": "Strict"}})).await?;
    let start = settle(fleet).await?;
    fleet.cut(start.standby).await?;
    let struck = now();
    sleep(RESUME + MARGIN).await;
    let alone = commits::read(start.primary, struck).await?.iter().filter(|one| one.start > struck).count();
    ensure!(alone == 0, "{alone} commits were acknowledged without the standby");
    unblock().await?;
    Ok(format!("commits hung; {}", commits::verify(fleet, start, Primary::Stayed).await?))
}

/// The control: shows that the audit notices a loss.
pub(super) async fn asynchronous(fleet: &Fleet) -> Result<String> {
    fleet.edit(&json!({"database": {"durability": "Asynchronous"}})).await?;
    let planned = moves::switchover(fleet).await.context("planned move")?;
    let start = settle(fleet).await?;
    let (old, new) = (start.primary, start.standby);
    let takeover = old.site.announced(Announced::Crash)?;
    fleet.cut(old).await?;
    sleep(takeover + MARGIN).await;
    ensure!(new.timeline.count(Step::LeadPatch, start.time) == 0, "promoted without force-lead");
    force_lead(new, &[old.site.name]).await?;
    commits::await_next(new).await?;
    unblock().await?;
    let how = recover(fleet).await?;
    fleet.restore().await?;
    let forced = commits::audit(fleet, start, Primary::Moved).await?;
    ensure!(forced.lost > 0, "the control lost nothing: {forced}");
    Ok(format!("planned: {planned}. Forced: {forced}; {} {how}", old.site.name))
}

pub(super) async fn force_lead(member: &Member, stopped: &[&str]) -> Result<()> {
    let status = member.status().await?;
    let term = status["term"].as_u64().max(status["vote"]["term"].as_u64()).context("no term")?;
    let (name, stopped) = (member.site.name, stopped.join(","));
    let command =
        format!("fleet force-lead --to {name} --above-term {term} --i-have-stopped {stopped} --reason test");
    cli::succeed(&[member], &command.split(' ').collect::<Vec<_>>()).await
}
