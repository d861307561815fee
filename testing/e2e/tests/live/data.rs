//! A payload with data: its claims stay where they are, whatever becomes of the rest.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clusters::fleet::{Member, Plan};
use flagship_e2e::{World, e2e};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

/// The Deployment of the other tests, whose pod writes to a claim.
const PAYLOAD: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  storageClassName: by-hand
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: nginx-deployment2}
spec:
  selector: {matchLabels: {app: nginx}}
  template:
    metadata: {labels: {app: nginx}}
    spec:
      containers:
      - name: nginx
        image: nginx:latest
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
";

fn plans() -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    for plan in &mut plans {
        plan.set("payload", json!(PAYLOAD));
    }
    Ok(plans)
}

/// Nobody provisions volumes in these clusters.
fn volume() -> Value {
    json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "by-hand"}, "spec": {
        "storageClassName": "by-hand", "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/nowhere"}}})
}

/// The uid of a member's claim, which nobody may have deleted.
async fn claim(world: &World, member: &Member) -> Result<String> {
    let claim = world.get(member, "v1", "PersistentVolumeClaim", "data").await?;
    let metadata = claim.with_context(|| format!("the claim has gone from {}", member.name()))?.metadata;
    ensure!(metadata.deletion_timestamp.is_none(), "the claim in {} is being deleted", member.name());
    metadata.uid.context("a claim without a uid")
}

#[test]
fn claims_stay_when_the_payload_moves_and_when_its_object_goes() {
    let name = "claims_stay_when_the_payload_moves_and_when_its_object_goes";
    e2e(name, plans(), async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.cluster.apply(volume()).await?;
        sheffield.cluster.apply(volume()).await?;
        newyork.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        let in_newyork = claim(world, newyork).await?;

        sheffield.apply().await?;
        sheffield.wait_leading(MINUTE).await?;
        ensure!(claim(world, newyork).await? == in_newyork, "newyork has another claim after the move");
        let in_sheffield = claim(world, sheffield).await?;
        world.event(newyork, "1 object in").await?;
        world.event(newyork, "PersistentVolumeClaim default/data is retained").await?;

        // A daemon that finds nothing but the claim has no payload, and nothing to remove.
        let before = world.facts("sheffield")?;
        newyork.kill().await?;
        newyork.start_again().await?;
        world.nothing_moves("sheffield", &before, Duration::from_secs(8)).await?;
        let events = world.events(newyork).await?;
        ensure!(!events.iter().any(|event| event.starts_with("LeftoversDeleted")), "{events:#?}");

        world.patch(newyork, json!({"spec": {"rank": 20}})).await?;
        newyork.wait_leading(MINUTE).await?;
        ensure!(claim(world, newyork).await? == in_newyork, "newyork did not take its claim up again");
        world.condition("newyork", "PayloadApplied", "True", "2 objects applied").await?;

        // The standby's object, then that of the last member.
        sheffield.delete().await?;
        newyork.delete().await?;
        newyork.wait_gone(MINUTE).await?;
        ensure!(claim(world, sheffield).await? == in_sheffield, "sheffield has another claim");
        ensure!(claim(world, newyork).await? == in_newyork, "newyork has another claim");

        newyork.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        ensure!(claim(world, newyork).await? == in_newyork, "the new object did not take the claim up again");
        Ok(())
    });
}
