//! A StatefulSet whose worker node is stopped.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::daemon::Flagship;
use clusters::readiness::until;

use super::fleet::{self, Guard, Timings, eventually};
use super::workloads;
use super::writes::{self, Succession};
use crate::fault::stop;
use crate::lab::{Lab, SETTLE, holds};
use crate::placement::Where;
use crate::pods::Pod;
use crate::site::Site;

const SERVES_WITHIN: Duration = Duration::from_secs(45);

/// The pod is replaced on the other node.
pub(super) async fn replacement(lab: &Lab, active: Where) -> Result<String> {
    prepare(lab, active, &["writes"]).await?;
    let (outage, timestamp) = stop_worker(lab, &lab.sheffield).await?;
    fleet::repair(lab).await?;
    fleet::settle(lab, Guard::On).await?;
    let writes = Succession::read(lab, timestamp).await?;
    let result = format!("serves again {outage:.2?}, {writes}");
    ensure!(outage <= SERVES_WITHIN && writes.late.is_empty(), "{result}");
    Ok(result)
}

/// The pod's volume cannot move, so the lead does.
pub(super) async fn handover(lab: &Lab) -> Result<String> {
    prepare(lab, Where::ControlPlane, &["writes", "local"]).await?;
    let (outage, timestamp) = stop_worker(lab, &lab.newyork).await?;
    fleet::repair(lab).await?;
    // A member that resigned as unhealthy gets no automatic failback for a while.
    let flagship = Flagship::find()?;
    let back = ["switchover", "--context=kind-newyork,kind-sheffield", "--to=sheffield", "--wait=false"];
    eventually(async || flagship.run(&back)).await?;
    fleet::settle(lab, Guard::On).await?;
    let writes = Succession::read(lab, timestamp).await?;
    let result = format!("newyork serves {outage:.2?}, {writes}");
    ensure!(outage <= SERVES_WITHIN && writes.late.is_empty(), "{result}");
    Ok(result)
}

/// Puts the pod on the worker, and one replica of the daemon on each node.
async fn prepare(lab: &Lab, active: Where, claims: &[&str]) -> Result<()> {
    let site = &lab.sheffield;
    // At least once, because the active replica avoids the worker that it lost in the previous run.
    until("the active replica is on its node", SETTLE, async || {
        eventually(async || site.active_replica().await).await?.delete().await?;
        fleet::deploy(lab, Guard::On, Timings::Default, |site| workloads::stateful_set(site, claims)).await?;
        let node = active.node(site);
        let is_spread = site.replicas().await?.iter().any(|pod| pod.node() != node);
        Ok((is_spread && site.active_replica().await?.node() == node).then_some(()))
    })
    .await?;
    eventually(async || {
        let pod = Pod::of_app(site, "web").await?.pop().filter(Pod::is_ready).context("no ready pod")?;
        let is_placed = pod.node() == site.worker();
        if !is_placed {
            pod.delete().await?;
        }
        is_placed.then_some(()).context("the pod is not on the worker")
    })
    .await?;
    fleet::settle(lab, Guard::On).await?;
    writes::reset(lab).await
}

/// Returns how long it took until `successor` answered, and the timestamp of the stop.
async fn stop_worker(lab: &Lab, successor: &Site) -> Result<(Duration, f64)> {
    let (struck, timestamp) = (Instant::now(), writes::now());
    stop([lab.sheffield.worker()]).await?;
    let serving = || lab.sites().into_iter().find(|site| lab.clients.answers_now(site.address));
    holds("the payload is down", SERVES_WITHIN, || serving().is_none()).await?;
    let site = until("the payload answers again", SETTLE, async || Ok(serving())).await?;
    let outage = struck.elapsed();
    ensure!(site.name == successor.name, "{} answered after {outage:.2?}, not {}", site.name, successor.name);
    Ok((outage, timestamp))
}
