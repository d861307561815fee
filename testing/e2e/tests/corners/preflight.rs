//! A voluntary move that cannot finish is refused before anything stops.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clusters::cluster::Signal;
use clusters::fleet::Member;
use flagship_e2e::cli::{flagship, refused};
use flagship_e2e::{World, e2e};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);

async fn patch_node(member: &Member, patch: Value) -> Result<()> {
    let nodes: Api<Node> = Api::all(member.cluster.client().await?);
    let (name, params) = (format!("{}-node-1", member.name()), PatchParams::default());
    match patch.get("status") {
        Some(_) => nodes.patch_status(&name, &params, &Patch::Merge(&patch)).await?,
        None => nodes.patch(&name, &params, &Patch::Merge(&patch)).await?,
    };
    Ok(())
}

/// The switchover and its dry run are both refused with this text.
fn no_switchover(world: &World, because: &str) -> Result<()> {
    refused(world, &["switchover", "--dry-run"], because)?;
    refused(world, &["switchover", "--timeout", "5s"], because)
}

fn check_fails(world: &World, because: &str) -> Result<()> {
    let error = flagship(world, &["check", "-o", "json"]).err().context("check passed")?.to_string();
    let json = &error[error.find('{').context("no report")?..];
    let report: Value =
        serde_json::Deserializer::from_str(json).into_iter().next().context("no report")??;
    let mut findings = report["findings"].as_array().into_iter().flatten();
    ensure!(
        findings.any(|one| one["level"] == "fail" && one["message"].to_string().contains(because)),
        "no failure says {because:?}"
    );
    Ok(())
}

#[test]
fn preflight_sees_the_successors_nodes_and_quota_as_they_are_now() {
    e2e("preflight_sees_the_successors_nodes_and_quota_as_they_are_now", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        world.condition("newyork", "Ready", "True", "Standby").await?;
        let since = Instant::now();
        patch_node(sheffield, json!({"spec": {"unschedulable": true}})).await?;
        refused(world, &["drill", "--dry-run"], "might not return to sheffield")?;

        // The standby's next periodic trial is minutes away.
        patch_node(newyork, json!({"spec": {"taints": [{"key": "repair", "effect": "NoSchedule"}]}})).await?;
        check_fails(world, "untolerated taint repair")?;
        sheffield.patch(&json!({"spec": {"rank": 0}})).await?;
        world.event(sheffield, "leadership does not move to newyork").await?;
        world.condition("newyork", "Ready", "False", "untolerated taint repair").await?;
        no_switchover(world, "ignore-preflight=nodes")?;
        flagship(world, &["pause", "--reason", "only switchovers from here on"])?;

        let autoscaler = json!({"name": "cluster-autoscaler-status", "namespace": "kube-system"});
        newyork
            .cluster
            .apply(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": autoscaler}))
            .await?;
        ensure!(flagship(world, &["switchover", "--dry-run"])?.contains("node autoscaler"), "no warning");
        patch_node(newyork, json!({"spec": {"taints": null}})).await?;

        let quota = |pods: &str| json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "team", "namespace": "default"}, "spec": {"hard": {"pods": pods}}});
        newyork.cluster.apply(quota("1")).await?;
        no_switchover(world, "ResourceQuota default/team has 1 left")?;
        world.untouched_since(since)?;
        newyork.cluster.apply(quota("10")).await?;
        flagship(world, &["switchover"]).map(drop)
    });
}

#[test]
fn preflight_and_check_name_a_dead_node() {
    e2e("preflight_and_check_name_a_dead_node", World::two(), async |world| {
        let (newyork, sheffield) = world.settle().await?;
        world.condition("newyork", "Ready", "True", "Standby").await?;
        let (since, dead) = (Instant::now(), "node sheffield-node-1 is unreachable");
        sheffield.cluster.signal("kwok", Signal::Stop).await?;
        patch_node(sheffield, json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}))
            .await?;
        no_switchover(world, dead)?;
        check_fails(world, dead)?;
        sheffield.patch(&json!({"spec": {"candidate": false}})).await?;
        world.event(sheffield, "leadership does not move to newyork").await?;
        world.untouched_since(since)?;

        // With the override the move begins, and hangs on the node.
        sheffield
            .patch(
                &json!({"metadata": {"annotations": {"kube-vip.io/ignore-preflight": "unreachable-nodes"}}}),
            )
            .await?;
        world.condition("sheffield", "Reconciling", "True", "waiting for Pod").await?;
        check_fails(world, dead)?;
        sheffield.cluster.signal("kwok", Signal::Continue).await?;
        newyork.wait_leading(MINUTE).await.map(drop)
    });
}

#[test]
fn preflight_keeps_the_lead_beside_an_unmanaged_copy() {
    e2e("preflight_keeps_the_lead_beside_an_unmanaged_copy", World::two_in_quorum(), async |world| {
        let (newyork, sheffield) = world.settle_in_quorum().await?;
        let blog = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "blog", "namespace": "default"},
            "spec": {"selector": {"matchLabels": {"app": "blog"}}, "template": {"metadata": {"labels": {"app": "blog"}},
                "spec": {"containers": [{"name": "web", "image": "nginx"}]}}}});
        sheffield.cluster.apply(blog.clone()).await?;
        for member in [newyork, sheffield] {
            member.patch(&json!({"spec": {"payload": blog.to_string()}})).await?;
        }
        world.condition("sheffield", "Stalled", "True", "PayloadRefused").await?;
        let unmanaged = "Deployment default/blog is in the payload but already runs here unmanaged";
        no_switchover(world, unmanaged)?;
        world.condition("sheffield", "SplitBrainProtected", "False", unmanaged).await?;
        check_fails(world, unmanaged)?;
        sheffield.patch(&json!({"spec": {"candidate": false}})).await?;
        world.event(sheffield, "leadership does not move to newyork").await?;
        ensure!(world.get(newyork, "apps/v1", "Deployment", "blog").await?.is_none(), "it runs twice");

        sheffield.patch(&json!({"spec": {"apply": {"force": true}}})).await?;
        world.condition("newyork", "Ready", "True", "Leading").await?;
        ensure!(world.get(sheffield, "apps/v1", "Deployment", "blog").await?.is_none(), "it runs twice");
        world.condition("sheffield", "SplitBrainProtected", "False", "OneReplica").await
    });
}

#[test]
fn preflight_protects_pods_that_no_other_cluster_would_start() {
    e2e("preflight_protects_pods_that_no_other_cluster_would_start", World::two(), async |world| {
        let (_, sheffield) = world.settle().await?;
        let plans = World::two()?;
        let payload = plans[0].object["spec"]["payload"].as_str().context("a payload")?;
        sheffield.patch(&json!({"spec": {"payload": payload.replace("app: nginx", "app: renamed")}})).await?;
        world.condition("sheffield", "Stalled", "True", "selector").await?;
        no_switchover(world, "the current payload could not be applied")?;
        let paused = payload.replace("  replicas:", "  paused: true\n  replicas:");
        sheffield.patch(&json!({"spec": {"payload": paused}})).await?;
        no_switchover(world, "is paused, so another cluster")?;
        let stuck =
            payload.replace("      containers:", "      nodeSelector: {no-such: node}\n      containers:");
        sheffield.patch(&json!({"spec": {"payload": stuck}})).await?;
        world.condition("sheffield", "Serving", "True", "Unschedulable").await?;
        no_switchover(world, "only pods of an older revision are serving")
    });
}
