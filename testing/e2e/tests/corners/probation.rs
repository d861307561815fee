//! The lead returns from a successor that passes the preflight and then does not serve.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use flagship_e2e::{World, e2e};
use serde_json::{Value, json};

/// A patch after which the payload passes the preflight and does not start.
pub(crate) fn unschedulable() -> Result<Value> {
    // Only the scheduler knows that no pod matches this affinity.
    let term =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "absent"}}});
    let affinity = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    let plans = World::two()?;
    let payload = plans[0].object["spec"]["payload"].as_str().context("a payload")?;
    let payload =
        payload.replace("      containers:", &format!("      affinity: {affinity}\n      containers:"));
    Ok(json!({"spec": {"payload": payload}}))
}

#[test]
fn the_lead_returns_long_before_the_promote_timeout() {
    e2e("the_lead_returns_long_before_the_promote_timeout", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        newyork.patch(&unschedulable()?).await?;
        world.condition("newyork", "Ready", "True", "Standby").await?;
        let kubeconfig = world.kubeconfig().display().to_string();
        let args = [
            "switchover",
            "--timeout=90s",
            "--kubeconfig",
            &kubeconfig,
            "--context=newyork",
            "--context=sheffield",
        ];
        let flagship = world.fleet.flagship.clone();
        let args = args.map(str::to_owned);
        let result =
            tokio::task::spawn_blocking(move || flagship.run(&args.each_ref().map(String::as_str))).await?;
        let said = result.err().context("the switchover succeeded")?.to_string();
        ensure!(said.contains("gave up leadership") && said.contains("sheffield leads now"), "{said}");
        sheffield.wait_leading(Duration::from_secs(60)).await?;
        world.condition("newyork", "Ready", "False", "FailedAsLeader").await
    });
}
