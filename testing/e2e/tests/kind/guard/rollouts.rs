//! What turning the guard on or off, and upgrading the daemon, do to a serving payload.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::fleet::{self, Guard, Timings};
use crate::lab::{Lab, SETTLE, load_image, run};
use crate::pods::Pod;
use crate::site::{DEPLOYMENT, NAMESPACE, Release, SYSTEM, Site, payload};
use crate::witness::IMAGE;

const NEXT_IMAGE: &str = "flagship:guard-test";
/// Longer than a permit with default timings.
const PERMIT: Duration = Duration::from_secs(20);

/// Without the hook, any rollout would lose requests until kube-proxy has caught up.
fn draining(site: &Site) -> Vec<Value> {
    let mut objects = payload(site, Release::Good);
    let pod = &mut objects[0]["spec"]["template"]["spec"];
    pod["terminationGracePeriodSeconds"] = json!(10);
    pod["containers"][0]["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 8}}});
    objects.into()
}

pub(super) async fn toggle(lab: &Lab) -> Result<String> {
    fleet::deploy(lab, Guard::Off, Timings::Default, draining).await?;
    let mut results = Vec::new();
    for guard in [Guard::On, Guard::Off] {
        let (before, since) = (revision(lab).await?, Instant::now());
        guard.set(lab).await?;
        let took = since.elapsed();
        let requests = all_answered(lab, since).await?;
        let rollouts = revision(lab).await? - before;
        ensure!(rollouts == 1, "{guard:?} caused {rollouts} rollouts");
        results.push(format!("{guard:?}: one rollout in {took:.1?}, {requests}"));
    }
    Ok(results.join("; "))
}

pub(super) async fn upgrade(lab: &Lab) -> Result<String> {
    let site = &lab.sheffield;
    run("docker", &["tag", IMAGE, NEXT_IMAGE]).await?;
    load_image(NEXT_IMAGE).await?;
    run("docker", &["image", "rm", NEXT_IMAGE]).await?;
    fleet::deploy(lab, Guard::On, Timings::Default, draining).await?;
    let (before, since) = ((revision(lab).await?, containers(site).await?), Instant::now());
    for image in [NEXT_IMAGE, IMAGE] {
        let old = site.watch.state().status(site.name, "guard")["verified"].clone();
        site.kubectl(&["-n", SYSTEM, "set", "image", "deployment", DEPLOYMENT, &format!("manager={image}")])
            .await?;
        site.scale(2).await?;
        // Only after that could the daemon put its new image into the payload.
        let tried = site.watch.wait("a trial of the new image passes", SETTLE, |state| {
            let verified = &state.status(site.name, "guard")["verified"];
            verified.is_array() && *verified != old
        });
        tried.await?;
        fleet::settle(lab, Guard::On).await?;
    }
    let requests = all_answered(lab, since).await?;
    let after = (revision(lab).await?, containers(site).await?);
    ensure!(after == before, "the revision or the containers changed from {before:?} to {after:?}");
    Ok(format!("to another tag and back: the same {} containers, {requests}", after.1.len()))
}

/// Replaces every replica while the guard's Service keeps its old endpoints, as it may after an API outage (E148).
pub(super) async fn behind_stale_service(lab: &Lab) -> Result<String> {
    let site = &lab.sheffield;
    fleet::deploy(lab, Guard::On, Timings::Default, draining).await?;
    let (before, since) = (containers(site).await?, Instant::now());
    let outcome = async {
        signal_kube_proxy(site, "-STOP").await?;
        site.roll().await?;
        tokio::time::sleep(PERMIT).await;
        site.kill_active_replica().await?;
        tokio::time::sleep(PERMIT).await;
        ensure!(containers(site).await? == before, "containers were restarted");
        all_answered(lab, since).await
    };
    let outcome = outcome.await;
    signal_kube_proxy(site, "-CONT").await?;
    outcome
}

async fn signal_kube_proxy(site: &Site, signal: &str) -> Result<()> {
    for node in site.node_names() {
        run("docker", &["exec", node, "pkill", signal, "-x", "kube-proxy"]).await?;
    }
    Ok(())
}

async fn all_answered(lab: &Lab, since: Instant) -> Result<String> {
    let [answered, failed] = lab.clients.tally(lab.sheffield.address, since).await;
    let result = format!("{answered} requests answered, {failed} failed");
    ensure!(answered > 0 && failed == 0, "{result}");
    Ok(result)
}

async fn revision(lab: &Lab) -> Result<i64> {
    let web = lab.sheffield.get(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments/web")).await?;
    let revision = web["metadata"]["annotations"]["deployment.kubernetes.io/revision"].as_str();
    Ok(revision.context("the Deployment has no revision")?.parse()?)
}

async fn containers(site: &Site) -> Result<Vec<Value>> {
    Ok(Pod::of_app(site, "web").await?.iter().map(|pod| pod.container()["containerID"].clone()).collect())
}
