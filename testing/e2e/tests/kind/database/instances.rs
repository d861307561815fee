//! Three instances in each cluster.

use anyhow::{Context, Result, ensure};

use super::commits::{self, Audit, Primary};
use super::failures::{self, Fault};
use super::fleet::Fleet;
use super::health::{self, SLOW, eventually, settle, within};
use super::member::Member;
use super::moves;

const PROBE: &str = "probes.readiness";

pub(super) async fn local_failovers(fleet: &Fleet) -> Result<String> {
    let start = settle(fleet).await?;
    let is_scaled = start.standby.applier.wanted().instances == 3;
    let refusal =
        if is_scaled { "2 not tried" } else { refuse_two(start.standby).await.map(|()| "2 refused")? };
    scale_to_three(fleet).await?;
    let scaled = commits::verify(fleet, start, Primary::Stayed).await.context("scale to 3")?;
    let primary = local_failover(fleet, start.primary).await.context("failover in the primary's cluster")?;
    let standby = local_failover(fleet, start.standby).await.context("failover in the standby's cluster")?;
    let planned = moves::switchover(fleet).await.context("switchover")?;
    Ok(format!(
        "{refusal}. Scaling to 3: {scaled}. Local failover of the primary: {primary}. Of the standby: {standby}. \
         Switchover: {planned}"
    ))
}

/// The old primary's local replicas diverge with it, and must follow again after its rewind.
pub(super) async fn cut(fleet: &Fleet) -> Result<String> {
    scale_to_three(fleet).await?;
    let old = settle(fleet).await?.primary;
    let failed_over = failures::failover(fleet, Fault::Cut).await?;
    eventually(async || {
        let count = old.sql("select count(*) from pg_stat_replication where state = 'streaming'").await?;
        ensure!(count == "2", "{count} local replicas stream");
        Ok(())
    })
    .await?;
    Ok(format!("{failed_over}. Switchover back: {}", moves::switchover(fleet).await?))
}

/// Waits until the daemon has set the streaming readiness probe, or removed it.
pub(super) async fn await_streaming_probe(member: &Member, is_set: bool) -> Result<()> {
    eventually(async || {
        let probe = &member.cluster().await?["spec"]["probes"]["readiness"];
        ensure!((probe["type"] == "streaming") == is_set, "the readiness probe is {probe}");
        Ok(())
    })
    .await
}

/// Shortens the readiness probe's period only when the daemon asks for it, as a user would.
pub(super) async fn scale_to_three(fleet: &Fleet) -> Result<()> {
    for member in &fleet.members {
        member.applier.wanted.send_modify(|wanted| wanted.instances = 3);
    }
    within(SLOW, async || {
        let mut is_asked = false;
        for member in &fleet.members {
            let database = &member.status().await?["database"];
            if ["problems", "warnings"].iter().any(|list| database[list].to_string().contains(PROBE)) {
                member.applier.wanted.send_modify(|wanted| wanted.has_short_probe_period = true);
                is_asked = true;
            }
        }
        ensure!(!is_asked, "a daemon asks for {PROBE}");
        health::check(fleet).await.map(drop)
    })
    .await
}

async fn refuse_two(member: &Member) -> Result<()> {
    member.applier.wanted.send_modify(|wanted| wanted.instances = 2);
    eventually(async || {
        let problems = member.status().await?["database"]["problems"].to_string();
        ensure!(problems.contains("spec.instances"), "2 instances are not refused: {problems}");
        Ok(())
    })
    .await
}

async fn local_failover(fleet: &Fleet, member: &Member) -> Result<Audit> {
    let start = settle(fleet).await?;
    let pod = member.primary_instance().await?;
    let name = pod.name();
    // A clean shutdown would send the replicas everything.
    pod.init_process().await?.signal("-KILL").await?;
    pod.delete().await?;
    eventually(async || {
        ensure!(member.primary_pod().await? != name, "no instance has taken over from {name}");
        Ok(())
    })
    .await?;
    commits::verify(fleet, start, Primary::Stayed).await
}
