//! Two teams on one daemon, each with a namespace of its own: `default` and `blog`.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clusters::fleet::{Member, Plan};
use flagship_e2e::{Expect, World, e2e};
use kube::api::{Api, DeleteParams, DynamicObject, Patch, PatchParams};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};

const MINUTE: Duration = Duration::from_secs(60);
/// Sorts before `default`, so its objects are listed first.
const BLOG: &str = "blog";
const PAYLOAD: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: blog}}";

/// Only newyork, whose daemon has these flags.
fn one(args: &[&str]) -> Result<Vec<Plan>> {
    let mut plans = World::two()?;
    plans.truncate(1);
    plans[0].args = args.iter().map(ToString::to_string).collect();
    Ok(plans)
}

fn edit_binding(namespace: &str, account_namespace: &str, account: &str) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
        "metadata": {"name": account, "namespace": namespace},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
        "subjects": [{"kind": "ServiceAccount", "name": account, "namespace": account_namespace}],
    })
}

pub(crate) async fn add_blog_namespace(member: &Member) -> Result<()> {
    member
        .cluster
        .apply(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": BLOG}}))
        .await?;
    let daemon = "kube-vip-multi-cluster-controller-manager";
    member.cluster.apply(edit_binding(BLOG, member.cluster.lease_namespace(), daemon)).await.map(drop)
}

/// The member's manifest in the other namespace, with another payload.
fn copy(member: &Member) -> Value {
    let mut copy = member.plan.object.clone();
    copy["metadata"]["namespace"] = json!(BLOG);
    copy["spec"]["payload"] = json!(PAYLOAD);
    copy
}

pub(crate) async fn multiclusters(member: &Member, namespace: &str) -> Result<Api<DynamicObject>> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("kube-vip.io", "v1alpha1", "MultiCluster"));
    Ok(Api::namespaced_with(member.cluster.client().await?, namespace, &kind))
}

/// Waits until the status of newyork in this namespace is as wanted, and returns it.
async fn status(api: &Api<DynamicObject>, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
    let deadline = Instant::now() + MINUTE;
    loop {
        let status = api.get("newyork").await?.data["status"].take();
        if wanted(&status) {
            return Ok(status);
        }
        ensure!(Instant::now() < deadline, "not as wanted after a minute: {status:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

pub(crate) fn has_reason(status: &Value, reason: &str) -> bool {
    status["conditions"].as_array().into_iter().flatten().any(|condition| condition["reason"] == reason)
}

pub(crate) fn leads(status: &Value) -> bool {
    status["leading"] == true && status["ready"] == true
}

#[test]
fn a_copied_manifest_never_takes_the_fleet_and_a_move_does() {
    e2e("a_copied_manifest_never_takes_the_fleet_and_a_move_does", one(&[]), async |world| {
        world.expect(Expect::Either("there is one cluster"));
        let newyork = world.member("newyork");
        let (shop, blog) = (multiclusters(newyork, "default").await?, multiclusters(newyork, BLOG).await?);
        add_blog_namespace(newyork).await?;
        newyork.apply().await?;
        newyork.wait_leading(MINUTE).await?;
        let facts = world.facts("newyork")?;
        newyork.cluster.apply(copy(newyork)).await?;
        status(&blog, |status| has_reason(status, "CallsignTaken")).await?;

        for with_status in [false, true, false] {
            let before = status(&shop, leads).await?;
            newyork.terminate(MINUTE).await?;
            // Otherwise without conditions, to see the next process refuse it.
            let written = if with_status { before.clone() } else { json!({"conditions": null}) };
            let patch = Patch::Merge(json!({"status": written}));
            blog.patch_status("newyork", &PatchParams::default(), &patch).await?;
            newyork.start_again().await?;
            let refused = status(&blog, |status| has_reason(status, "CallsignTaken")).await?;
            ensure!(refused["callsign"].is_null() && refused["inventory"].is_null(), "{refused:#}");
            ensure!(
                refused.to_string().contains("is already used by the MultiCluster default/newyork"),
                "{refused:#}"
            );
            status(&shop, |status| status["epoch"] != before["epoch"] && leads(status)).await?;
        }
        ensure!(world.facts("newyork")? == facts, "the first team's payload was touched");

        shop.delete("newyork", &DeleteParams::default()).await?;
        status(&blog, leads).await.map(drop)
    });
}

#[test]
fn the_daemons_own_ports_cannot_be_taken() {
    e2e("the_daemons_own_ports_cannot_be_taken", one(&[]), async |world| {
        let newyork = world.member("newyork");
        let (daemon, cluster) = (&newyork.daemon, &newyork.cluster);
        newyork.terminate(MINUTE).await?;
        newyork.apply().await?;
        for (_, port) in [daemon.metrics_address(cluster), daemon.health_address(cluster)] {
            newyork.patch(&json!({"spec": {"port": port}})).await?;
            newyork.start_again().await?;
            world.condition("newyork", "Stalled", "True", &format!("cannot listen on [::]:{port}")).await?;
            newyork.terminate(MINUTE).await?;
        }
        Ok(())
    });
}

#[test]
fn a_lockdown_limits_payloads_and_hooks() {
    let flags = ["--default-service-account=deployer", "--allow-hook-url=none"];
    e2e("a_lockdown_limits_payloads_and_hooks", one(&flags), async |world| {
        let newyork = world.member("newyork");
        let mut object = newyork.plan.object.clone();
        object["metadata"]["namespace"] = json!("default");
        object["spec"]["hooks"] = json!({"beforePromote": {"url": "http://127.0.0.1:1/fence"}});
        object["spec"]["election"] = json!({"fencing": "AdmissionPolicy"});
        newyork.cluster.apply(object).await?;
        let refused = "User \"system:serviceaccount:default:deployer\" cannot";
        world.condition("newyork", "Stalled", "True", refused).await?;
        newyork.cluster.apply(edit_binding("default", "default", "deployer")).await?;
        world.condition("newyork", "Fenced", "False", "Impersonated").await?;
        world.condition("newyork", "Ready", "False", "--allow-hook-url").await?;
        ensure!(!newyork.state().present(), "the payload started without its fence");

        newyork.patch(&json!({"spec": {"hooks": null}})).await?;
        newyork.wait_leading(MINUTE).await?;
        newyork.delete().await
    });
}
