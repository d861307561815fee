//! The lead moves when the payload does not serve and a move can help, and only then.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clusters::fleet::{Member, Plan, leads};
use clusters::watch::State;
use flagship_e2e::{World, e2e};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::pair::{self, payload};

const MINUTE: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(10);

fn workload(kind: &str, name: &str, replicas: u32) -> Value {
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "namespace": "default"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "main", "image": "web:1"}]}}}})
}

/// Its pods never start, and no dry run shows that.
fn broken(mut workload: Value) -> Value {
    workload["spec"]["template"]["spec"]["schedulingGates"] = json!([{"name": "example.org/never"}]);
    workload
}

fn fleet(objects: &[Value]) -> Result<Vec<Plan>> {
    let mut plans = pair::fleet(objects)?;
    for plan in &mut plans {
        plan.set("health", json!({"promoteTimeout": format!("{}s", TIMEOUT.as_secs())}));
        // A restart must not depend on the machine's load.
        plan.set("election", json!({"restartGrace": "30s"}));
    }
    Ok(plans)
}

async fn start(world: &World) -> Result<(&Member, &Member)> {
    let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
    newyork.apply().await?;
    sheffield.apply().await?;
    world.condition("newyork", "PayloadApplied", "True", "").await?;
    world.condition("sheffield", "Ready", "True", "Standby").await?;
    world.condition("newyork", "Ready", "True", "Leading").await?;
    Ok((newyork, sheffield))
}

async fn release(world: &World, objects: &[Value]) -> Result<()> {
    for member in &world.fleet.members {
        member.patch(&json!({"spec": {"payload": payload(objects)}})).await?;
    }
    Ok(())
}

/// Fails if the standby is given the lead within this time.
async fn stays_standby(standby: &Member, time: Duration) -> Result<()> {
    let moved = standby.watch.wait("a move", time, |state| leads(state, standby.name())).await;
    ensure!(moved.is_err(), "the lead moved to {}", standby.name());
    Ok(())
}

/// Plays the kubelet for the pods whose names start with this.
async fn set_ready(member: &Member, prefix: &str, ready: bool) -> Result<()> {
    let api: Api<Pod> = Api::namespaced(member.cluster.client().await?, "default");
    let state =
        if ready { json!({"running": {}}) } else { json!({"waiting": {"reason": "CrashLoopBackOff"}}) };
    let patch = Patch::Merge(json!({"status": {
        "conditions": [{"type": "Ready", "status": if ready { "True" } else { "False" }}],
        "containerStatuses": [{"name": "main", "image": "web:1", "imageID": "", "ready": ready, "state": state}]}}));
    let pods = api.list(&ListParams::default()).await?;
    for name in pods.iter().map(ResourceExt::name_any).filter(|name| name.starts_with(prefix)) {
        match api.patch_status(&name, &PatchParams::default(), &patch).await {
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            result => drop(result?),
        }
    }
    Ok(())
}

#[test]
fn a_stuck_rollout_stays_even_against_a_higher_rank() {
    let web = || workload("Deployment", "web", 3);
    e2e("a_stuck_rollout_stays_even_against_a_higher_rank", fleet(&[web()]), async |world| {
        let (_, sheffield) = start(world).await?;
        release(world, &[broken(web())]).await?;
        stays_standby(sheffield, TIMEOUT * 2).await?;
        world.condition("newyork", "Serving", "True", "RolloutStuck").await?;
        world.condition("newyork", "Serving", "True", "SchedulingGated").await?;
        world.condition("newyork", "Ready", "False", "NotReadyInTime").await?;
        world.condition("sheffield", "Serving", "False", "NotLeading").await?;
        sheffield.patch(&json!({"spec": {"rank": 30}})).await?;
        stays_standby(sheffield, TIMEOUT).await?;
        release(world, &[web()]).await?;
        world.condition("sheffield", "Serving", "True", "Available").await
    });
}

#[test]
fn a_bad_release_spares_the_other_workloads_across_a_restart() {
    let (web, mut worker) = (workload("Deployment", "web", 2), workload("Deployment", "worker", 1));
    worker["spec"]["strategy"] = json!({"type": "Recreate"});
    let plans = fleet(&[web.clone(), worker.clone()]);
    e2e("a_bad_release_spares_the_other_workloads_across_a_restart", plans, async |world| {
        let (newyork, sheffield) = start(world).await?;
        release(world, &[web, broken(worker)]).await?;
        stays_standby(sheffield, TIMEOUT * 2).await?;
        world.condition("newyork", "Serving", "False", "BadRelease").await?;
        newyork.kill().await?;
        newyork.start_again().await?;
        stays_standby(sheffield, TIMEOUT * 2).await?;
        world.condition("newyork", "Serving", "False", "Deployment default/worker").await?;
        // A workload that has served still fails over.
        set_ready(newyork, "web", false).await?;
        world.condition("sheffield", "Leading", "True", "").await
    });
}

#[test]
fn one_lost_replica_moves_nothing_until_the_threshold_is_missed() {
    let mut cache = workload("StatefulSet", "cache", 3);
    cache["metadata"]["annotations"] = json!({"kube-vip.io/min-available": "2"});
    let plans = fleet(&[workload("Deployment", "web", 3), cache]);
    e2e("one_lost_replica_moves_nothing_until_the_threshold_is_missed", plans, async |world| {
        let (newyork, sheffield) = start(world).await?;
        set_ready(newyork, "cache-2", false).await?;
        stays_standby(sheffield, TIMEOUT * 2).await?;
        world.condition("newyork", "Serving", "True", "Degraded").await?;
        set_ready(newyork, "cache-1", false).await?;
        for text in ["1 of 3 pods are available, 2 required", "CrashLoopBackOff", "healthy standby within"] {
            world.condition("newyork", "Serving", "False", text).await?;
        }
        world.condition("sheffield", "Serving", "True", "").await
    });
}

#[test]
fn objects_that_wait_by_design_are_ready_and_serve() {
    let pvc = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "dumps"}, "spec": {
        "storageClassName": "late", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "dump"}, "spec": {"suspend": true,
        "template": {"spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "task:1"}]}}}});
    let mut paused = workload("Deployment", "paused", 1);
    paused["spec"]["paused"] = true.into();
    let plans =
        fleet(&[workload("Deployment", "web", 2), workload("StatefulSet", "off", 0), pvc, job, paused]);
    e2e("objects_that_wait_by_design_are_ready_and_serve", plans, async |world| {
        for member in &world.fleet.members {
            let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "late"},
                "provisioner": "example.org/disk", "volumeBindingMode": "WaitForFirstConsumer"});
            member.cluster.apply(class).await?;
        }
        let (_, sheffield) = start(world).await?;
        stays_standby(sheffield, TIMEOUT * 3 / 2).await?;
        world.condition("newyork", "Serving", "True", "every workload").await
    });
}

#[test]
fn a_crash_loop_that_is_briefly_ready_loses_the_lead() {
    let plans = fleet(&[workload("Deployment", "web", 1)]);
    e2e("a_crash_loop_that_is_briefly_ready_loses_the_lead", plans, async |world| {
        let (newyork, sheffield) = start(world).await?;
        let began = Instant::now();
        while !leads(&sheffield.state(), "sheffield") {
            ensure!(began.elapsed() < MINUTE, "newyork keeps the lead");
            for (ready, seconds) in [(false, 4), (true, 2)] {
                set_ready(newyork, "web", ready).await?;
                tokio::time::sleep(Duration::from_secs(seconds)).await;
            }
        }
        world.condition("sheffield", "Serving", "True", "").await
    });
}

#[test]
fn a_revision_that_failed_in_two_clusters_stops_moving() {
    let web = || workload("Deployment", "web", 1);
    e2e("a_revision_that_failed_in_two_clusters_stops_moving", fleet(&[broken(web())]), async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.apply().await?;
        sheffield.apply().await?;
        world.condition("sheffield", "Ready", "False", "NotReadyInTime").await?;
        sheffield.kill().await?;
        sheffield.start_again().await?;
        // newyork counts as failed for a minute.
        stays_standby(newyork, MINUTE + TIMEOUT).await?;
        world.condition("sheffield", "Serving", "False", "FailedInTwoClusters").await?;
        release(world, &[web()]).await?;
        world.condition("newyork", "Serving", "True", "").await
    });
}

#[test]
fn the_status_names_a_quota_that_refuses_pods() {
    let web = || workload("Deployment", "web", 1);
    e2e("the_status_names_a_quota_that_refuses_pods", fleet(&[web()]), async |world| {
        let (newyork, _) = start(world).await?;
        let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota",
            "metadata": {"name": "tight", "namespace": "default"}, "spec": {"hard": {"pods": "1"}}});
        newyork.cluster.apply(quota).await?;
        let began = Instant::now();
        let is_enforced = |quota: kube::api::DynamicObject| quota.data["status"]["used"].is_object();
        while !world.get(newyork, "v1", "ResourceQuota", "tight").await?.is_some_and(is_enforced) {
            ensure!(began.elapsed() < MINUTE, "the quota has no status");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        for (kind, reason) in [("Deployment", "ReplicaFailure"), ("StatefulSet", "(FailedCreate")] {
            release(world, &[web(), workload(kind, "more", 1)]).await?;
            world.condition("newyork", "Serving", "False", reason).await?;
            world.condition("newyork", "Serving", "False", "exceeded quota: tight").await?;
        }
        Ok(())
    });
}

#[test]
fn neither_a_refused_extra_nor_an_inherited_bad_release_costs_the_pods() {
    let web = || workload("Deployment", "web", 1);
    let refused =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "extra"}, "data": {"a/b": ""}});
    let plans = fleet(&[web(), refused]);
    e2e("neither_a_refused_extra_nor_an_inherited_bad_release_costs_the_pods", plans, async |world| {
        let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
        newyork.apply().await?;
        sheffield.apply().await?;
        world.condition("newyork", "Serving", "True", "").await?;
        release(world, &[web(), broken(workload("Deployment", "worker", 1))]).await?;
        world.condition("newyork", "Serving", "False", "BadRelease").await?;
        newyork.patch(&json!({"spec": {"candidate": false}})).await?;
        world.condition("sheffield", "Serving", "False", "BadRelease").await
    });
}

fn cron_job(name: &str, schedule: &str) -> Value {
    json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": {
        "schedule": schedule, "jobTemplate": {"spec": {"template": {"spec": {"restartPolicy": "Never",
            "containers": [{"name": "main", "image": "task:1"}]}}}}}})
}

fn serves_beside_a_refused_cron_job(test: &str, applied: Value) {
    e2e(test, fleet(&[applied, cron_job("backup", "never")]), async |world| {
        world.member("newyork").apply().await?;
        world.condition("newyork", "Stalled", "True", "CronJob default/backup").await?;
        world.condition("newyork", "Serving", "True", "").await
    });
}

#[test]
fn a_refused_cron_job_does_not_cost_the_pods() {
    serves_beside_a_refused_cron_job(
        "a_refused_cron_job_does_not_cost_the_pods",
        workload("Deployment", "web", 1),
    );
}

#[test]
fn a_refused_cron_job_does_not_cost_another_one() {
    serves_beside_a_refused_cron_job(
        "a_refused_cron_job_does_not_cost_another_one",
        cron_job("report", "@daily"),
    );
}

#[test]
fn a_move_does_not_replace_pods_with_an_untried_on_delete_edit() {
    let mut db = workload("StatefulSet", "db", 1);
    db["spec"]["updateStrategy"] = json!({"type": "OnDelete"});
    e2e("a_move_does_not_replace_pods_with_an_untried_on_delete_edit", fleet(&[db.clone()]), async |world| {
        let (newyork, _) = start(world).await?;
        release(world, &[broken(db)]).await?;
        let is_edited =
            |state: &State| state.status("newyork", "serving")["workloads"][0]["state"] != "Proven";
        newyork.watch.wait("the edit is noticed", MINUTE, is_edited).await?;
        newyork.patch(&json!({"spec": {"candidate": false}})).await?;
        world.event(newyork, "only pods of an older revision are serving").await
    });
}
