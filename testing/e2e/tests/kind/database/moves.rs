//! Planned moves.

use std::fmt;

use anyhow::{Context, Result, ensure};

use super::Results;
use super::commits::{self, Audit, Primary};
use super::fleet::Fleet;
use super::health::{LIMIT, Start, eventually, settle};
use super::member::Member;
use super::timeline::{Step, now};
use crate::{pods, tell};

const OWN_SHARE_SECONDS: f64 = 2.0;

/// The steps after which a daemon is killed, one per run.
pub(super) const KILLS: [Step; 8] = [
    Step::SuccessorStored,
    Step::PayloadGone,
    Step::FollowPatch,
    Step::TokenIssued,
    Step::TokenStored,
    Step::PrimaryStored,
    Step::LeadPatch,
    Step::PayloadCreated,
];

/// Its phases are in seconds.
pub(super) struct Switchover {
    audit: Audit,
    until_follow: f64,
    demotion: f64,
    until_lead: f64,
    promotion: f64,
}

impl Switchover {
    fn own_share(&self) -> f64 {
        self.until_follow + self.until_lead
    }
}

pub(super) async fn switchover(fleet: &Fleet) -> Result<Switchover> {
    let start = settle(fleet).await?;
    order(fleet, start).await?;
    finish(fleet, start).await
}

/// Waits for the command, and fails if the new primary restarts after its report of success.
pub(super) async fn lasting(fleet: &Fleet) -> Result<Switchover> {
    let start = settle(fleet).await?;
    let timeout = format!("--timeout={}s", LIMIT.as_secs());
    fleet.flagship(&["switchover", "--to", start.standby.site.name, &timeout]).await?;
    let reported = now();
    await_last_restart(start.standby).await?;
    let done = finish(fleet, start).await?;
    let late = start.standby.start_time().await? - reported;
    ensure!(late < 0.0, "the new primary restarted {late:.1} s after the command had reported success");
    Ok(done)
}

/// After a promotion, the operator changes `archive_mode`, which takes a restart.
pub(super) async fn await_last_restart(primary: &Member) -> Result<()> {
    let query =
        "select current_setting('archive_mode') = 'on' and not bool_or(pending_restart) from pg_settings";
    eventually(async || {
        ensure!(primary.sql(query).await? == "t", "the new primary has yet to restart");
        Ok(())
    })
    .await
}

pub(super) async fn measured(fleet: &Fleet, results: &mut Results) -> Result<String> {
    let done = lasting(fleet).await?;
    let line = done.to_string();
    results.target("Flagship's share of a switchover", done.own_share(), OWN_SHARE_SECONDS);
    results.switchovers.push(done);
    Ok(line)
}

pub(super) async fn with_killed_daemon(fleet: &Fleet, index: usize) -> Result<String> {
    let (step, start) = (KILLS[index % KILLS.len()], settle(fleet).await?);
    let victim = match step {
        Step::PrimaryStored | Step::LeadPatch | Step::PayloadCreated => start.standby,
        _ => start.primary,
    };
    // Looked up in advance, because the next step follows quickly.
    let pod = victim.site.active_replica().await?;
    let process = pod.init_process().await?;
    let kill = async {
        let seen = victim.timeline.wait(step, start.time).await?;
        process.signal("-STOP").await?;
        let delay = now() - seen.time;
        pods::kill(&[pod]).await.map(|()| delay)
    };
    let (ordered, delay) = tokio::join!(order(fleet, start), kill);
    // If the answer was not stored yet, the next replica replies that a move is already under way.
    if let Err(error) = ordered {
        tell(&format!("{error:#}"));
    }
    let what = format!("{}'s daemon killed {:.2} s after {step:?}", victim.site.name, delay?);
    let done = finish(fleet, start).await.context(what.clone())?;
    Ok(format!("{what}: {done}"))
}

async fn order(fleet: &Fleet, start: Start<'_>) -> Result<()> {
    fleet.flagship(&["switchover", "--to", start.standby.site.name, "--wait=false"]).await
}

async fn finish(fleet: &Fleet, start: Start<'_>) -> Result<Switchover> {
    let (old, new) = (&start.primary.timeline, &start.standby.timeline);
    let follow = old.wait(Step::FollowPatch, start.time).await?;
    let token = old.wait(Step::TokenIssued, start.time).await?;
    let lead = new.wait(Step::LeadPatch, start.time).await?;
    let created = new.wait(Step::PayloadCreated, start.time).await?;
    let audit = commits::verify(fleet, start, Primary::Moved).await?;
    let gone = old.wait(Step::PayloadGone, start.time).await?;
    ensure!(
        gone.revision < follow.revision,
        "the payload outlived the demotion by {:.2} s",
        gone.time - follow.time
    );
    let promoted = eventually(async || promotion_time(start.standby).await).await?;
    ensure!(promoted > start.time, "PostgreSQL started no new timeline");
    ensure!(
        promoted < created.time,
        "the payload was created {:.2} s before the promotion",
        promoted - created.time
    );
    Ok(Switchover {
        audit,
        until_follow: follow.time - gone.time,
        demotion: token.time - follow.time,
        until_lead: lead.time - token.time,
        promotion: promoted - lead.time,
    })
}

/// PostgreSQL writes a history file when it is promoted. That is independent of the probe that Flagship relies on.
async fn promotion_time(member: &Member) -> Result<f64> {
    let (pod, script) = (member.primary_pod().await?, "stat -c %.3Y \"$PGDATA\"/pg_wal/*.history");
    let times = member.site.kubectl(&["exec", &pod, "-c", "postgres", "--", "sh", "-c", script]).await?;
    Ok(times.lines().last().context("no history file")?.parse()?)
}

pub(super) fn summarize(all: &[Switchover]) {
    let Some(last) = all.len().checked_sub(1) else { return };
    let spread = |of: fn(&Switchover) -> f64| {
        let mut times: Vec<_> = all.iter().map(of).collect();
        times.sort_by(f64::total_cmp);
        format!("median {:.2} s, worst {:.2} s", times[last / 2].midpoint(times[all.len() / 2]), times[last])
    };
    let (interrupted, own) = (spread(|one| one.audit.interrupted), spread(Switchover::own_share));
    tell(&format!("{} switchovers: without a commit {interrupted}; Flagship's share {own}", all.len()));
}

impl fmt::Display for Switchover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { audit, until_follow, demotion, until_lead, promotion } = self;
        write!(
            f,
            "{audit}; Flagship {until_follow:.2} + {until_lead:.2} s, demotion {demotion:.1} s, promotion {promotion:.1} s"
        )
    }
}
