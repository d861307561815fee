//! The soak test: disturbances that plain Kubernetes survives must neither move the lead nor cost a pod. The fleet is in
//! mode Quorum with default settings. A real failover at the end shows that it was not simply inert.

mod disturbance;
mod kills;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::readiness::until;

use crate::fault::stop;
use crate::guard::Guard;
use crate::lab::{Lab, Promise, SETTLE, holds};
use crate::pods::Pod;
use crate::site::{DEPLOYMENT, Facts, NAMESPACE, Release, SYSTEM, Site};
use crate::{control_plane, tell};
use disturbance::Disturbance;
use kills::Kills;

/// The default `health.promoteTimeout`, and time to act on it. The last bad release stays for at least this long.
const STUCK_ROLLOUT: Duration = Duration::from_secs(630);
/// The least time between two disturbances: two partitions back to back would be one long one.
const GAP: Duration = Duration::from_secs(2);
/// An evicted pod refuses connections until kube-proxy has caught up.
const LONGEST_SILENCE: Duration = Duration::from_secs(5);

pub(crate) async fn run(guard: Guard) -> Result<()> {
    let seed = std::env::var("SOAK_SEED").map_or(Ok(1), |seed| seed.parse()).context("SOAK_SEED")?;
    let lab = Lab::open(Promise::Quorum).await?;
    lab.steady().await?;
    for site in [&lab.newyork, &lab.sheffield] {
        control_plane::prepare(site).await?;
    }
    recover(&lab).await?;
    guard.set(&lab).await?;
    let facts = lab.steady().await?;
    let kills = Kills::watch(&lab.sheffield);
    let baseline =
        Baseline { guard, kills, facts, deletes: deletes(&lab).await?.len(), since: Instant::now() };

    let schedule = disturbance::schedule(seed);
    let mut released = baseline.since;
    for (number, disturbance) in (1..).zip(&schedule) {
        tell(&format!("{:>5} s  {number:>3}  {disturbance:?}", baseline.since.elapsed().as_secs()));
        let recovered = async {
            disturbance.inject(&lab).await?;
            tokio::time::sleep(GAP).await;
            recover(&lab).await
        };
        let recovered = recovered.await;
        // Harm comes first: it is the likely cause of a failed recovery.
        let outcome = baseline.unharmed(&lab).await.and(recovered);
        outcome.with_context(|| format!("seed {seed}, disturbance {number}: {disturbance:?}"))?;
        if matches!(disturbance, Disturbance::BadRelease(_)) {
            released = Instant::now();
        }
    }
    tokio::time::sleep_until((released + STUCK_ROLLOUT).into()).await;
    let stuck = released.elapsed();
    disturbance::release(&lab, Release::Good).await?;
    baseline.unharmed(&lab).await?;
    tell(&format!(
        "seed {seed}: {} disturbances in {:.0?}, a rollout stuck for {stuck:.0?}: no move, no container killed, nothing deleted by Flagship, \
         longest time without an answer {:.2?}",
        schedule.len(),
        baseline.since.elapsed(),
        lab.clients.longest_silence(baseline.since, Instant::now())
    ));

    fail_over(&lab).await?;
    ensure!(deletes(&lab).await?.len() > baseline.deletes, "the audit log missed the deletes of a real move");
    Guard::Off.set(&lab).await?;
    lab.close().await
}

/// The state before the first disturbance.
struct Baseline {
    guard: Guard,
    kills: Kills,
    facts: Facts,
    /// Setting the fleet up may have moved the payload.
    deletes: usize,
    since: Instant,
}

impl Baseline {
    async fn unharmed(&self, lab: &Lab) -> Result<()> {
        let deleted: Vec<String> = deletes(lab).await?.into_iter().skip(self.deletes).collect();
        ensure!(deleted.is_empty(), "Flagship deleted:\n{}", deleted.join("\n"));
        let killed = self.kills.seen();
        ensure!(killed.is_empty(), "containers were killed: {killed:#?}");
        for pod in Pod::of_app(&lab.sheffield, "web").await? {
            ensure!(pod.guard() == self.guard, "the guard of {} is {:?}", pod.name(), pod.guard());
        }
        let moved = lab.newyork.watch.state().deployment_created_since(self.since);
        ensure!(moved.is_none(), "newyork started the payload");
        ensure!(lab.sheffield.facts()?.uid == self.facts.uid, "the Deployment was recreated");
        let silence = lab.clients.longest_silence(self.since, Instant::now());
        ensure!(silence <= LONGEST_SILENCE, "the client got no answer for {silence:.2?}");
        Ok(())
    }
}

/// The daemons' delete requests in both clusters, oldest first.
async fn deletes(lab: &Lab) -> Result<Vec<String>> {
    let mut all = control_plane::deletes(&lab.newyork).await?;
    all.extend(control_plane::deletes(&lab.sheffield).await?);
    all.sort();
    Ok(all)
}

/// Waits until the fleet is complete again. `Ready` cannot tell: it is False during a bad release.
async fn recover(lab: &Lab) -> Result<()> {
    for site in [&lab.newyork, &lab.sheffield] {
        let what = format!("{} has two daemon replicas and follows sheffield", site.name);
        until(&what, SETTLE, async || Ok(has_recovered(site).await.unwrap_or(false).then_some(()))).await?;
    }
    until("sheffield's daemon leads", SETTLE, async || Ok(lab.sheffield.leads().await.then_some(()))).await
}

async fn has_recovered(site: &Site) -> Result<bool> {
    let daemon = site.get(&format!("/apis/apps/v1/namespaces/{SYSTEM}/deployments/{DEPLOYMENT}")).await?;
    let rolled_out = daemon["status"]["observedGeneration"] == daemon["metadata"]["generation"]
        && ["replicas", "updatedReplicas", "readyReplicas"].iter().all(|count| daemon["status"][count] == 2);
    // After an API restart, the Deployment's status may still count a pod that was deleted.
    let ready = site.replicas().await?.iter().filter(|pod| pod.is_ready()).count();
    let path = format!("/apis/kube-vip.io/v1alpha1/namespaces/{NAMESPACE}/multiclusters/{}", site.name);
    let status = &site.get(&path).await?["status"];
    Ok(rolled_out && ready == 2 && status["memberCounts"]["alive"] == 3 && status["leader"] == "sheffield")
}

async fn fail_over(lab: &Lab) -> Result<()> {
    let Lab { newyork, sheffield, clients, .. } = lab;
    lab.steady().await?;
    let stopped = Instant::now();
    stop(sheffield.node_names()).await?;
    holds("newyork's payload answers", SETTLE, || clients.first(newyork.address, stopped).is_some()).await?;
    let answered = stopped.elapsed();
    let created = newyork.watch.wait("newyork creates the payload", SETTLE, |state| {
        state.deployment_created_since(stopped).is_some()
    });
    let created = created.await?.deployment_created_since(stopped).context("no payload")? - stopped;
    tell(&format!(
        "sheffield stopped: newyork created the payload after {created:.2?}, and answered after {answered:.2?}"
    ));
    lab.mend().await?;
    lab.steady().await.map(drop)
}
