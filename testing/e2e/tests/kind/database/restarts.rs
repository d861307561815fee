//! Routine restarts, which must move nothing.

use anyhow::{Result, ensure};
use futures::future::try_join_all;

use super::Results;
use super::commits::{self, Primary};
use super::fleet::Fleet;
use super::health::{eventually, settle};
use super::member::{Member, OPERATOR_NAMESPACE};
use super::timeline::{Step, now};
use crate::pods::Pod;

const IN_SYNC_SECONDS: f64 = 30.0;
/// Restarts with less than 10 s of commits between them are a crash loop.
const UPTIME_SECONDS: f64 = 12.0;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Restart {
    /// Its pod is deleted, and in every second run its container is killed.
    Primary,
    /// Both copies restart for a new parameter.
    Parameter,
    Operator,
}

pub(super) async fn run(
    fleet: &Fleet,
    restart: Restart,
    index: usize,
    results: &mut Results,
) -> Result<String> {
    let start = settle(fleet).await?;
    let (primary, timeline) = (start.primary, &start.primary.timeline);
    eventually(async || commits::check_since(primary, start.time + UPTIME_SECONDS).await).await?;
    match restart {
        Restart::Primary => {
            let pod = primary.primary_instance().await?;
            match index % 2 {
                0 => pod.delete().await?,
                _ => pod.init_process().await?.signal("-KILL").await?,
            }
            eventually(async || {
                ensure!(primary.start_time().await? > start.time, "PostgreSQL has not restarted");
                Ok(())
            })
            .await?;
        }
        Restart::Parameter => raise_max_connections(&fleet.members.each_ref()).await?,
        Restart::Operator => drop(try_join_all(fleet.members.iter().map(restart_operator)).await?),
    }
    let restarted = now();
    commits::await_next(primary).await?;
    let audit = commits::verify(fleet, start, Primary::Stayed).await?;
    ensure!(timeline.count(Step::PayloadGone, start.time) == 0, "the payload was stopped");
    let evictions = timeline.count(Step::StandbyEvicted, start.time);
    if evictions == 0 {
        return Ok(format!("{audit}; the standby stayed in sync"));
    }
    // The standby may be down for longer than commits wait for it.
    ensure!(restart == Restart::Parameter, "the standby left the set {evictions} times; {audit}");
    let seconds = timeline.wait(Step::StandbyAdmitted, start.time).await?.time - restarted;
    results.target("the standby's return after a restart", seconds, IN_SYNC_SECONDS);
    Ok(format!("{audit}; in sync {seconds:.1} s after the restart"))
}

/// Raises the parameter in these manifests, and waits until PostgreSQL has restarted with it. A standby must never have less
/// than its primary, so no case lowers it.
pub(super) async fn raise_max_connections(members: &[&Member]) -> Result<()> {
    for member in members {
        member.applier.wanted.send_modify(|wanted| wanted.max_connections += 1);
    }
    eventually(async || {
        for member in members {
            let wanted = member.applier.wanted().max_connections.to_string();
            let current = member.sql("show max_connections").await?;
            ensure!(current == wanted, "{} has max_connections {current}, not {wanted}", member.site.name);
        }
        Ok(())
    })
    .await
}

async fn restart_operator(member: &Member) -> Result<()> {
    member.site.kubectl(&["-n", OPERATOR_NAMESPACE, "delete", "pods", "--all"]).await?;
    eventually(async || {
        let pods = Pod::list(&member.site, OPERATOR_NAMESPACE, "").await?;
        ensure!(pods.iter().any(Pod::is_ready), "the operator is not ready");
        Ok(())
    })
    .await
}
