//! `/readyz` of two replicas, one of which restarts without its certificate.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::daemon::Daemon;
use clusters::fleet::{Member, Plan};
use flagship_e2e::{e2e, http_get};

const MINUTE: Duration = Duration::from_secs(60);

async fn answers(member: &Member, daemon: &Daemon, code: u16, text: &str) -> Result<()> {
    let deadline = Instant::now() + MINUTE;
    loop {
        let answer = http_get(daemon.health_address(&member.cluster), "/readyz").await;
        if answer.as_ref().is_ok_and(|answer| answer.0 == code && answer.1.contains(text)) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "expected {code} {text}: {answer:?}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn a_new_pod_is_ready_once_it_could_serve_and_stays_ready() {
    let plans = Plan::from_manifest("newyork").map(|plan| vec![Plan { replicas: 2, ..plan }]);
    e2e("a_new_pod_is_ready_once_it_could_serve_and_stays_ready", plans, async |world| {
        let member = world.member("newyork");
        member.apply().await?;
        member.wait_leading(MINUTE).await?;
        let (facts, old) = (world.facts("newyork")?, member.active()?);
        let new = member.daemons().find(|daemon| !std::ptr::eq(*daemon, old)).context("a second replica")?;
        let [certificates, hidden] = ["newyork", "hidden"].map(|name| world.fleet.tls_dir.join(name));
        new.terminate(&member.cluster, MINUTE).await?;
        std::fs::rename(&certificates, &hidden)?;
        new.start_again(&member.cluster).await?;
        answers(member, new, 503, "unable to manage MultiCluster default/newyork").await?;
        answers(member, old, 200, "ok").await?;
        std::fs::rename(&hidden, &certificates)?;
        answers(member, new, 200, "ok").await?;

        member.cluster.stop_api_server().await?;
        world.nothing_moves_of("newyork", &facts, Duration::from_secs(8)).await?;
        for daemon in [old, new] {
            answers(member, daemon, 200, "ok").await?;
        }
        member.cluster.start_api_server().await?;
        member.wait_leading(MINUTE).await.map(drop)
    });
}
