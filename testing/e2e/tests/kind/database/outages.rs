//! The primary fails, while its cluster and the payload keep running.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use super::commits::{self, Primary};
use super::fleet::Fleet;
use super::health::{Start, eventually, recover, settle, within};
use super::member::Member;
use super::timeline::now;
use super::{Results, cli, rewinds};

const FAILOVER: Duration = Duration::from_secs(75);
/// Shorter than the default `failoverTimeout`.
const ANNOUNCEMENT: Duration = Duration::from_secs(40);
const UPTIME: Duration = Duration::from_secs(8);
/// A late failover is still measured.
const GRACE: Duration = Duration::from_secs(15);
/// The commits that the snapshot lacks.
const ROLLED_BACK: usize = 30;

/// A copy of a running database is consistent if its control file is older, and its log is newer, than its data.
const SNAPSHOT: &str = "rm -rf snapshot; cp -a pgdata/global/pg_control .; cp -a pgdata snapshot; \
    mv pg_control snapshot/global; cp -au pgdata/pg_wal snapshot; rm snapshot/postmaster.pid";

pub(super) async fn primary_down(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let start = settle(fleet).await?;
    let site = &start.primary.site;
    site.kubectl(&["cordon", site.control_plane()]).await?;
    let struck = now();
    start.primary.primary_instance().await?.delete().await?;
    let seen = announced_takeover(fleet, start, struck, results).await?;
    Ok(format!("{seen}; {}", finish(fleet, start).await?))
}

pub(super) async fn crash_loop(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let start = settle(fleet).await?;
    let struck = now();
    let mut killed = kill_next(start.primary, "", Duration::ZERO).await?;
    let crashes = async {
        loop {
            match kill_next(start.primary, &killed, UPTIME).await {
                Ok(container) => killed = container,
                Err(_) => sleep(Duration::from_millis(500)).await,
            }
        }
    };
    let seen = tokio::select! {
        seen = announced_takeover(fleet, start, struck, results) => seen?,
        never = crashes => never,
    };
    Ok(format!("{seen}; {}", finish(fleet, start).await?))
}

/// Kills the primary's container after a delay, if a new one is running. Returns its ID.
async fn kill_next(member: &Member, previous: &str, delay: Duration) -> Result<String> {
    let pod = member.primary_instance().await?;
    let id = pod.container()["containerID"].as_str().context("no container")?;
    ensure!(id != previous && pod.container()["state"]["running"].is_object(), "no new container is running");
    sleep(delay).await;
    pod.init_process().await?.signal("-KILL").await?;
    Ok(id.to_owned())
}

pub(super) async fn rolled_back(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let start = settle(fleet).await?;
    let (old, new) = (start.primary, start.standby);
    old.sql("checkpoint").await?;
    // The copy fails if PostgreSQL removes a file meanwhile.
    eventually(async || old.in_volume(SNAPSHOT).await).await?;
    let copied = now();
    eventually(async || {
        ensure!(commits::read(old, copied).await?.len() > ROLLED_BACK, "too few commits since the snapshot");
        Ok(())
    })
    .await?;
    let process = old.primary_instance().await?.init_process().await?;
    old.in_volume("rm -rf replaced; mv pgdata replaced; mv snapshot pgdata").await?;
    process.signal("-KILL").await?;
    let struck = now();
    let acknowledged = commits::read(old, start.time).await?;

    let (writer, resumed) = commits::resumption(&[new, old], struck, FAILOVER + GRACE).await?;
    old.in_volume("rm -rf replaced").await?;
    let (name, lost) = (writer.site.name, commits::count_missing(writer, &acknowledged).await?);
    ensure!(lost == 0, "{name} commits again after {resumed:.1} s, without {lost} acknowledged ids");
    results.target("the failover from a rolled-back primary", resumed, FAILOVER.as_secs_f64());
    rewinds::await_divergence(fleet).await?;
    rewinds::refused_rewind(fleet, old).await?;
    fleet.flagship(&["database", "rebuild", old.site.name, "--yes"]).await?;
    let finished = commits::verify(fleet, start, Primary::Moved).await?;
    eventually(async || {
        let missing = commits::count_missing(old, &acknowledged).await?;
        ensure!(missing == 0, "the rolled-back copy is in sync, but lacks {missing} ids");
        Ok(())
    })
    .await?;
    Ok(format!("commits resumed after {resumed:.1} s; {finished}; rebuilt"))
}

async fn announced_takeover(
    fleet: &Fleet,
    start: Start<'_>,
    struck: f64,
    results: &mut Results,
) -> Result<String> {
    let standby = [start.standby];
    let (resumed, announced) = tokio::join!(
        commits::resumption(&standby, struck, FAILOVER + GRACE),
        within(ANNOUNCEMENT, async || announcement(fleet, start.primary).await),
    );
    let announced = announced.context("the outage is not announced");
    let (_, resumed) = resumed.with_context(|| match &announced {
        Ok(line) => format!("no failover, although status said {line:?}"),
        Err(error) => format!("{error:#}. No failover"),
    })?;
    results.target("the failover from a failed primary", resumed, FAILOVER.as_secs_f64());
    Ok(format!("commits resumed after {resumed:.1} s; status said {:?}", announced?))
}

/// Returns the first line of `flagship status`.
async fn announcement(fleet: &Fleet, leader: &Member) -> Result<String> {
    let status =
        cli::output(&fleet.members.each_ref(), &["status", "--fail-on-trouble"], ANNOUNCEMENT).await?;
    let line = status.text.lines().next().unwrap_or_default();
    ensure!(!status.succeeded, "status exits 0, and begins with {line:?}");
    let words = line.to_lowercase();
    ensure!(words.contains("commits") && words.contains("stopped"), "status begins with {line:?}");
    let stopped = &leader.status().await?["database"]["commitsStopped"];
    ensure!(stopped["failoverAt"].is_string(), "commitsStopped has no failoverAt: {stopped}");
    Ok(line.to_owned())
}

async fn finish(fleet: &Fleet, start: Start<'_>) -> Result<String> {
    fleet.undo_faults().await?;
    let how = recover(fleet).await?;
    Ok(format!("{}; {} {how}", commits::verify(fleet, start, Primary::Moved).await?, start.primary.site.name))
}
