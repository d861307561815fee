//! Waits until the fleet is healthy and in sync, whoever leads.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::commits;
use super::fleet::Fleet;
use super::member::Member;
use super::timeline::now;
use crate::pods::Pod;
use crate::tell;

pub(super) const FOLLOWED: &str = "followed by itself";
pub(super) const LIMIT: Duration = Duration::from_secs(100);
/// Long enough for the operator to create instances.
pub(super) const SLOW: Duration = Duration::from_secs(240);
const POLL: Duration = Duration::from_millis(500);
const REPORT: Duration = Duration::from_secs(30);

/// A healthy moment, from which a run is measured.
#[derive(Clone, Copy)]
pub(super) struct Start<'a> {
    pub(super) primary: &'a Member,
    pub(super) standby: &'a Member,
    pub(super) time: f64,
}

pub(super) async fn settle(fleet: &Fleet) -> Result<Start<'_>> {
    eventually(async || check(fleet).await).await
}

/// Like [`settle`], but rewinds a copy that has diverged. Returns which way it went.
pub(super) async fn recover(fleet: &Fleet) -> Result<&'static str> {
    let has_replicas = fleet.members[0].applier.wanted().instances > 1;
    recover_within(fleet, if has_replicas { SLOW } else { LIMIT }).await
}

pub(super) async fn recover_within(fleet: &Fleet, limit: Duration) -> Result<&'static str> {
    let found = within(limit, async || match diverged(fleet).await? {
        Some(name) => Ok(Some(name)),
        None => check(fleet).await.map(|_| None),
    });
    let Some(name) = found.await? else { return Ok(FOLLOWED) };
    let timeout = format!("--timeout={}s", limit.as_secs());
    fleet.flagship(&["database", "rewind", name, "--yes", &timeout]).await?;
    within(limit, async || check(fleet).await).await.map(|_| "rewound")
}

/// The member whose copy has diverged from a healthy primary.
pub(super) async fn diverged(fleet: &Fleet) -> Result<Option<&'static str>> {
    let Start { primary, standby, .. } = roles(fleet).await?;
    let copies = &primary.status().await?["database"]["members"];
    if copies[0]["role"] != "Primary" || copies[1]["role"] != "Diverged" {
        return Ok(None);
    }
    check_cluster(primary).await.map(|()| Some(standby.site.name))
}

async fn roles(fleet: &Fleet) -> Result<Start<'_>> {
    let [first, second] = &fleet.members;
    let (one, other) = (first.status().await?["leader"].take(), second.status().await?["leader"].take());
    ensure!(one.is_string() && one == other, "the members name the leaders {one} and {other}");
    let (primary, standby) = if one == first.site.name { (first, second) } else { (second, first) };
    Ok(Start { primary, standby, time: now() })
}

pub(super) async fn check(fleet: &Fleet) -> Result<Start<'_>> {
    let start = roles(fleet).await?;
    for (member, role) in [(start.primary, "Primary"), (start.standby, "Standby")] {
        check_member(member, role).await.context(member.site.name)?;
        check_cluster(member).await.context(member.site.name)?;
    }
    for Member { site, .. } in &fleet.members {
        let pods = [site.replicas().await?, Pod::of_app(site, commits::WRITER).await?];
        let ready = pods.map(|pods| pods.iter().filter(|pod| pod.is_ready()).count());
        ensure!(ready == [2, 1], "ready daemons and writers in {}: {ready:?}", site.name);
    }
    commits::check_since(start.primary, start.time - POLL.as_secs_f64()).await?;
    Ok(Start { time: now(), ..start })
}

async fn check_member(member: &Member, role: &str) -> Result<()> {
    let object = member.multicluster().await?;
    let (spec, status) = (&object["spec"], &object["status"]);
    let (database, durability) =
        (&status["database"], spec["database"]["durability"].as_str().unwrap_or("Synchronous"));
    let in_sync = condition(&object, "DatabaseInSync")?;
    let reason = if durability == "Asynchronous" { durability } else { "StandbyInSync" };
    ensure!(in_sync["reason"] == reason, "{}: {}", in_sync["reason"], in_sync["message"]);
    ensure!(database["durability"] == durability && database["members"][0]["role"] == role, "{database}");
    ensure!(status["memberCounts"]["alive"] == 3, "members: {}", status["memberCounts"]);
    let guarded = (spec["election"]["guard"] == true).then_some("Guarded");
    for kind in ["Ready", "ConfigInForce", "Followed"].into_iter().chain(guarded) {
        let condition = condition(&object, kind)?;
        ensure!(condition["status"] == "True", "{condition}");
    }
    Ok(())
}

async fn check_cluster(member: &Member) -> Result<()> {
    member.applier.last_result()?;
    let status = &member.cluster().await?["status"];
    let (phase, ready) = (&status["phase"], &status["readyInstances"]);
    let is_complete = *ready == member.applier.wanted().instances;
    ensure!(phase == "Cluster in healthy state" && is_complete, "{phase} with {ready} ready instances");
    Ok(())
}

fn condition<'a>(object: &'a Value, kind: &str) -> Result<&'a Value> {
    let mut all = object["status"]["conditions"].as_array().into_iter().flatten();
    all.find(|one| one["type"] == kind && one["observedGeneration"] == object["metadata"]["generation"])
        .with_context(|| format!("no current condition {kind}"))
}

pub(super) async fn eventually<T>(check: impl AsyncFn() -> Result<T>) -> Result<T> {
    within(LIMIT, check).await
}

/// Repeats a check until it passes, and reports its error during a long wait.
pub(super) async fn within<T>(limit: Duration, check: impl AsyncFn() -> Result<T>) -> Result<T> {
    let (started, mut report) = (Instant::now(), REPORT);
    loop {
        match Box::pin(check()).await {
            Err(error) if started.elapsed() < limit => {
                if started.elapsed() > report {
                    tell(&format!("  waiting for {report:?}: {error:#}"));
                    report += REPORT;
                }
                tokio::time::sleep(POLL).await;
            }
            result => return result.with_context(|| format!("still after {limit:?}")),
        }
    }
}
