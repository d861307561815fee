//! Faults after which newyork takes over. Sheffield's pod must not write again, also when its cluster returns.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::time::sleep;

use super::fleet::{self, FAST_LEASE, Guard, Timings};
use super::workloads;
use super::writes::{self, Succession};
use crate::fault::{pause, stop};
use crate::lab::{Lab, holds};
use crate::{control_plane, pods};

const TAKEOVER: Duration = Duration::from_secs(60);
const FAST_TAKEOVER: Duration = Duration::from_secs(8);
/// Shorter timings count only after the leases and permits of the default ones have ended (E147).
const OLD_PROMISES: Duration = Duration::from_secs(25);
/// How long a fault lasts after the successor's first answer.
const LINGER: Duration = Duration::from_secs(2);
/// Longer than a permit, so the pod needs new ones while the API server is down.
const API_OUTAGE: Duration = Duration::from_secs(20);
/// Seconds that a busy machine may keep a process waiting.
const SCHEDULING: f64 = 1.0;
/// After a reboot the daemon may delete the old pod before the kubelet restarts it. The control shows no overlap then.
const REBOOT_RETRIES: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// Both replicas are killed, and get no replacements.
    Killed,
    /// Both replicas are frozen, and later continue.
    Hung,
    Paused,
    Rebooted,
    Cut,
    CutWithoutApi,
}

pub(super) async fn with_defaults(lab: &Lab, fault: Fault, guard: Guard) -> Result<String> {
    let (mut created, mut writes) = measure(lab, fault, guard, Timings::Default).await?;
    for _ in 0..REBOOT_RETRIES {
        if (guard, fault) == (Guard::Off, Fault::Rebooted) && writes.late.is_empty() {
            (created, writes) = measure(lab, fault, guard, Timings::Default).await?;
        }
    }
    match (guard, fault) {
        (Guard::Off, _) => ensure!(!writes.late.is_empty(), "no overlap even without the guard: {writes}"),
        (Guard::On, Fault::Paused) => ensure!(writes.overlap() < SCHEDULING, "the pod ran on: {writes}"),
        (Guard::On, _) => ensure!(writes.late.is_empty(), "overlap: {writes}"),
    }
    Ok(format!("payload created {created:.2?}, {writes}"))
}

pub(super) async fn fast(lab: &Lab) -> Result<String> {
    let was_default =
        lab.sheffield.watch.state().status("sheffield", "configuration")["leaseDuration"] != FAST_LEASE;
    if was_default {
        fleet::deploy(lab, Guard::On, Timings::Fast, workloads::deployment).await?;
        sleep(OLD_PROMISES).await;
    }
    let (created, writes) = measure(lab, Fault::Cut, Guard::On, Timings::Fast).await?;
    let result = format!("payload created {created:.2?}, {writes}");
    ensure!(created <= FAST_TAKEOVER && writes.late.is_empty(), "{result}");
    Ok(result)
}

/// Returns when newyork created the payload, and what was written until the lead was back.
async fn measure(lab: &Lab, fault: Fault, guard: Guard, timings: Timings) -> Result<(Duration, Succession)> {
    let Lab { newyork, sheffield, clients, .. } = lab;
    fleet::deploy(lab, guard, timings, workloads::deployment).await?;
    writes::reset(lab).await?;
    let replicas = sheffield.replicas().await?;
    match fault {
        Fault::Killed => {
            sheffield.kubectl(&["cordon", sheffield.control_plane(), sheffield.worker()]).await?;
        }
        Fault::CutWithoutApi => outlast_api_server(lab).await?,
        _ => {}
    }

    let (struck, timestamp) = (Instant::now(), writes::now());
    match fault {
        Fault::Killed => pods::kill(&replicas).await?,
        Fault::Hung => drop(pods::signal(&replicas, "-STOP").await?),
        Fault::Paused => pause(sheffield.node_names()).await?,
        Fault::Rebooted => stop(sheffield.node_names()).await?,
        Fault::Cut | Fault::CutWithoutApi => {
            lab.mute_sheffield().await?;
            lab.deafen_sheffield().await?;
        }
    }
    let state = newyork.watch.wait("newyork creates the payload", TAKEOVER, |state| {
        state.deployment_created_since(struck).is_some()
    });
    let created = state.await?.deployment_created_since(struck).context("no payload")? - struck;
    holds("newyork's payload answers", TAKEOVER, || clients.first(newyork.address, struck).is_some()).await?;
    for pod in pods::Pod::of_app(newyork, "web").await? {
        ensure!(pod.guard() == guard, "the successor's guard is {:?}", pod.guard());
    }
    sleep(LINGER).await;

    if fault == Fault::Hung {
        pods::signal(&replicas, "-CONT").await?;
    }
    fleet::repair(lab).await?;
    fleet::settle(lab, guard).await.context("failback")?;
    Ok((created, Succession::read(lab, timestamp).await?))
}

/// Stops the API server, which alone must not stop the pod.
async fn outlast_api_server(lab: &Lab) -> Result<()> {
    control_plane::stop_api_server(&lab.sheffield).await?;
    sleep(API_OUTAGE).await;
    let end = writes::now();
    let mut times = writes::by_pod(&[&lab.sheffield]).await?.concat();
    times.push(end);
    let gap = times.windows(2).map(|pair| pair[1] - pair[0]).fold(0.0, f64::max);
    ensure!(gap < SCHEDULING, "without an API server, the pod wrote nothing for {gap:.2}s");
    Ok(())
}
