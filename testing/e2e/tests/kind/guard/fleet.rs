//! Configures the fleet for a case, and brings it back to rest.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::control_plane;
use crate::lab::{Lab, SETTLE, unblock};
use crate::pods::Pod;
use crate::site::{NAMESPACE, Site, documents};

pub(super) const FAST_LEASE: &str = "2s";
const FAST_GRACE: &str = "5s";
const POLL: Duration = Duration::from_millis(300);

/// `spec.election.guard`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Guard {
    Off,
    On,
}

#[derive(Clone, Copy)]
pub(super) enum Timings {
    Default,
    Fast,
}

impl Guard {
    /// Sets it in both clusters with default timings, and waits for the rollout.
    pub(crate) async fn set(self, lab: &Lab) -> Result<()> {
        for site in lab.sites() {
            site.edit(&json!({"election": self.election(Timings::Default)})).await?;
        }
        settle(lab, self).await
    }

    fn election(self, timings: Timings) -> Value {
        let (lease, grace) = matches!(timings, Timings::Fast).then_some((FAST_LEASE, FAST_GRACE)).unzip();
        json!({"guard": (self == Self::On).then_some(true), "leaseDuration": lease, "stopGrace": grace})
    }
}

/// Gives both members these settings and this payload, and waits until they are in effect.
pub(super) async fn deploy(
    lab: &Lab,
    guard: Guard,
    timings: Timings,
    payload: impl Fn(&Site) -> Vec<Value>,
) -> Result<()> {
    for site in lab.sites() {
        site.edit(&json!({"election": guard.election(timings), "payload": documents(&payload(site))}))
            .await?;
    }
    settle(lab, guard).await
}

/// Waits until sheffield alone serves, and no rollout is in progress.
pub(super) async fn settle(lab: &Lab, guard: Guard) -> Result<()> {
    let Lab { newyork, sheffield, clients, .. } = lab;
    eventually(async || {
        for site in lab.sites() {
            check_member(site, guard).await.context(site.name)?;
        }
        ensure!(sheffield.leads().await, "sheffield's daemon does not lead");
        ensure!(Pod::of_app(newyork, "web").await?.is_empty(), "newyork has pods");
        for pod in Pod::of_app(sheffield, "web").await? {
            ensure!(pod.is_ready() && pod.guard() == guard, "pod {}: {}", pod.name(), pod.container());
        }
        ensure!(clients.answers_now(sheffield.address), "sheffield's payload does not answer");
        Ok(())
    })
    .await
}

async fn check_member(site: &Site, guard: Guard) -> Result<()> {
    let path = format!("/apis/kube-vip.io/v1alpha1/namespaces/{NAMESPACE}/multiclusters/{}", site.name);
    let member = site.get(&path).await?;
    let status = &member["status"];
    ensure!(status["leader"] == "sheffield", "the leader is {}", status["leader"]);
    ensure!(status["memberCounts"]["alive"] == 3, "members: {}", status["memberCounts"]);
    for kind in ["Ready", "ConfigInForce"].into_iter().chain((guard == Guard::On).then_some("Guarded")) {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let condition =
            conditions.find(|one| one["type"] == kind).with_context(|| format!("no condition {kind}"))?;
        let is_current = condition["observedGeneration"] == member["metadata"]["generation"];
        ensure!(is_current && condition["status"] == "True", "{condition}");
    }
    match guard {
        Guard::On => {
            ensure!(site.protected() == "True, Guarded", "SplitBrainProtected: {}", site.protected());
        }
        Guard::Off => ensure!(status["guard"].is_null(), "status.guard: {}", status["guard"]),
    }
    let replicas = site.replicas().await?;
    ensure!(replicas.len() == 2 && replicas.iter().all(Pod::is_ready), "the daemon lacks two ready replicas");
    site.active_replica().await.map(drop)
}

/// Undoes every fault of these cases.
pub(super) async fn repair(lab: &Lab) -> Result<()> {
    unblock().await?;
    lab.sheffield.wake().await?;
    control_plane::start_api_server(&lab.sheffield).await?;
    lab.sheffield.schedule_anywhere().await?;
    lab.mend().await
}

/// Repeats a check until it passes, or fails with its last error.
pub(super) async fn eventually<T>(check: impl AsyncFn() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match check().await {
            Err(_) if started.elapsed() < SETTLE => tokio::time::sleep(POLL).await,
            result => return result.with_context(|| format!("still after {SETTLE:?}")),
        }
    }
}
