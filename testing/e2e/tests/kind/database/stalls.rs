//! Commits wait for a copy that is up, but does not keep up.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use super::commits::{self, Primary};
use super::fleet::Fleet;
use super::health::{Start, settle};
use super::member::Member;
use super::timeline::{Step, now};
use super::{Results, instances};

const RESUME: Duration = Duration::from_secs(25);
/// How long we measure a late recovery, and watch one that must last.
const MARGIN: Duration = Duration::from_secs(15);
const COMMENT: &str = "flagship-kind-test";
/// 60 MB of log, in a session that does not wait for the standby.
const BULK_WRITE: &str = "set synchronous_commit = local; \
    select count(pg_logical_emit_message(true, 'bulk', repeat('x', 1000000))) from generate_series(1, 60)";

pub(super) async fn replica_blocked(fleet: &Fleet, results: &mut Results) -> Result<String> {
    instances::scale_to_three(fleet).await?;
    let start = settle(fleet).await?;
    let primary = start.primary;
    let query = "select application_name from pg_stat_replication where sync_state = 'sync' and application_name like 'db-%'";
    let name = primary.sql(query).await?;
    let replica = primary.instances().await?.into_iter().find(|pod| pod.name() == name);
    let replica = replica.with_context(|| format!("commits wait for no local replica: {name:?}"))?;
    let (from, to) = (replica.address().to_owned(), primary.primary_instance().await?.address().to_owned());
    let rule = format!("iptables -w -t mangle -I FORWARD -p tcp -m comment --comment {COMMENT} -j DROP");
    primary
        .on_node(&format!("{rule} -s {from} -d {to} --dport 5432; {rule} -s {to} -d {from} --sport 5432"))
        .await?;
    let resumed = resumption(fleet, start).await?;
    instances::await_streaming_probe(primary, true).await?;
    sleep(MARGIN).await;
    let finished = finish(fleet, start, 0, results).await?;
    instances::await_streaming_probe(primary, false).await?;
    Ok(format!("{name} blocked; commits resumed after {resumed:.1} s; {finished}"))
}

pub(super) async fn slow_link(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let start = settle(fleet).await?;
    let primary = start.primary;
    primary.on_node("tc qdisc replace dev eth0 root tbf rate 10mbit burst 128kb latency 100ms").await?;
    primary.sql(BULK_WRITE).await?;
    let resumed = resumption(fleet, start).await?;
    let admitted = primary.timeline.wait(Step::StandbyAdmitted, start.time).await?.time - start.time;
    sleep(MARGIN).await;
    let finished = finish(fleet, start, 1, results).await?;
    Ok(format!(
        "commits resumed after {resumed:.1} s; in sync on the slow link after {admitted:.0} s; {finished}"
    ))
}

/// Removes the faults of both cases from the member's node.
pub(super) async fn undo(member: &Member) -> Result<()> {
    let script = format!(
        "if tc qdisc show dev eth0 | grep -q tbf; then tc qdisc delete dev eth0 root; fi; \
         iptables -w -t mangle -S FORWARD | sed -n '/{COMMENT}/s/^-A/-D/p' | xargs -rL1 iptables -w -t mangle"
    );
    member.on_node(&script).await
}

async fn resumption(fleet: &Fleet, start: Start<'_>) -> Result<f64> {
    match commits::resumption(&[start.primary], now(), RESUME + MARGIN).await {
        Ok((_, seconds)) => Ok(seconds),
        Err(error) => Err(error.context(fleet.summary().await?)),
    }
}

async fn finish(fleet: &Fleet, start: Start<'_>, evictions: usize, results: &mut Results) -> Result<String> {
    fleet.undo_faults().await?;
    let audit = commits::verify(fleet, start, Primary::Stayed).await?;
    let seen = start.primary.timeline.count(Step::StandbyEvicted, start.time);
    ensure!(seen == evictions, "the standby left the set {seen} times instead of {evictions}");
    results.target("the longest stall", audit.longest, RESUME.as_secs_f64());
    Ok(audit.to_string())
}
