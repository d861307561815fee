//! A move carries the sizes of autoscaled workloads and the last runs of CronJobs, and respects running Jobs.

use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use clusters::fleet::{Member, leads};
use flagship_e2e::{World, e2e};
use serde_json::{Value, json};

use crate::pair::{fleet, payload};
use crate::user::User;

const MINUTE: Duration = Duration::from_secs(60);
const SIZE: &str = "get deployment web -o jsonpath='{.spec.replicas} {.metadata.generation}'";
const HOLD: &str = r#"patch pod holder --type merge -p '{"metadata":{"finalizers":["example.org/hold"]}}'"#;
const RELEASE: &str = r#"patch pod holder --type merge -p '{"metadata":{"finalizers":null}}'"#;

fn object(api_version: &str, kind: &str, name: &str, spec: &Value) -> Value {
    json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn pod_spec() -> Value {
    json!({"containers": [{"name": "main", "image": "web:1"}]})
}

fn deployment(name: &str) -> Value {
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": pod_spec()});
    object(
        "apps/v1",
        "Deployment",
        name,
        &json!({"selector": {"matchLabels": {"app": name}}, "template": template}),
    )
}

fn hpa(min: u32, max: u32) -> Value {
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let spec = json!({"minReplicas": min, "maxReplicas": max, "scaleTargetRef": target});
    object("autoscaling/v2", "HorizontalPodAutoscaler", "web", &spec)
}

fn job_spec() -> Value {
    let mut spec = pod_spec();
    spec["restartPolicy"] = "Never".into();
    json!({"template": {"spec": spec}})
}

/// Runs daily at the minute of this Unix time.
fn cron_job(name: &str, at: u64, deadline: u32) -> Value {
    let spec = json!({"schedule": format!("{} {} * * *", at / 60 % 60, at / 3600 % 24), "timeZone": "Etc/UTC",
        "startingDeadlineSeconds": deadline, "jobTemplate": {"spec": job_spec()}});
    object("batch/v1", "CronJob", name, &spec)
}

async fn start(world: &World) -> Result<(User<'_>, &Member, &Member)> {
    let (newyork, sheffield) = (world.member("newyork"), world.member("sheffield"));
    newyork.apply().await?;
    sheffield.apply().await?;
    world.condition("newyork", "Ready", "True", "Leading").await?;
    world.condition("sheffield", "Ready", "True", "Standby").await?;
    Ok((User::new(world).await?, newyork, sheffield))
}

async fn set_payload(member: &Member, objects: &[Value]) -> Result<()> {
    member.patch(&json!({"spec": {"payload": payload(objects)}})).await?;
    Ok(())
}

async fn kubectl(user: &User<'_>, cluster: &str, args: &str) -> Result<String> {
    user.types(&format!("kubectl --context {cluster} {args}")).await
}

/// Repeats the command until its output contains the text.
async fn shows(user: &User<'_>, line: &str, text: &str) -> Result<()> {
    let deadline = Instant::now() + MINUTE;
    loop {
        let (_, said) = user.tries(line).await?;
        if said.contains(text) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{line} does not show {text}:\n{said}");
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

async fn scale(user: &User<'_>, cluster: &str, replicas: u32) -> Result<()> {
    kubectl(user, cluster, &format!("scale deployment web --replicas {replicas}")).await?;
    let ready = format!("kubectl --context {cluster} get deployment web");
    shows(user, &ready, &format!("{replicas}/{replicas}")).await
}

/// Generation 1 shows that it was created at this size, and that nothing has resized it.
async fn was_created_with(user: &User<'_>, cluster: &str, replicas: u32) -> Result<()> {
    user.world.condition(cluster, "Ready", "True", "Leading").await?;
    let size = kubectl(user, cluster, SIZE).await?;
    ensure!(size == format!("{replicas} 1"), "replicas and generation in {cluster}: {size}");
    Ok(())
}

fn now() -> Result<u64> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_secs())
}

/// A full minute that leaves time to begin a move.
fn next_run() -> Result<u64> {
    Ok((now()? + 25).next_multiple_of(60))
}

async fn wait_until(time: u64) -> Result<()> {
    tokio::time::sleep(Duration::from_secs(time.saturating_sub(now()?))).await;
    Ok(())
}

/// The Jobs in a cluster, once its controller has had the last run of both CronJobs for a while.
async fn jobs_after_restore(user: &User<'_>, cluster: &str) -> Result<String> {
    for name in ["invoices", "reminder"] {
        let time = format!(
            "kubectl --context {cluster} get cronjob {name} -o jsonpath={{.status.lastScheduleTime}}"
        );
        shows(user, &time, "Z").await?;
    }
    tokio::time::sleep(Duration::from_secs(3)).await;
    kubectl(user, cluster, "get jobs -o jsonpath={.items[*].metadata.name}").await
}

#[test]
fn a_switchover_carries_the_size_within_the_successors_bounds() {
    let plans = fleet(&[deployment("web"), hpa(2, 20)]);
    e2e("a_switchover_carries_the_size_within_the_successors_bounds", plans, async |world| {
        let (user, newyork, sheffield) = start(world).await?;
        scale(&user, "newyork", 12).await?;
        shows(&user, "flagship status -o json", r#""payloadDiffers": false"#).await?;
        let said = user.types("flagship switchover --to sheffield").await?;
        ensure!(!said.contains("differs"), "{said}");
        was_created_with(&user, "sheffield", 12).await?;

        // An edit applies the manifest again, which has no replicas.
        let mut edited = deployment("web");
        edited["metadata"]["labels"] = json!({"edited": "yes"});
        set_payload(sheffield, &[edited, hpa(2, 20)]).await?;
        shows(&user, "kubectl --context sheffield get deployment web --show-labels", "edited=yes").await?;
        ensure!(kubectl(&user, "sheffield", SIZE).await?.starts_with("12 "), "the edit resized it");

        set_payload(newyork, &[deployment("web"), hpa(2, 5)]).await?;
        shows(&user, "flagship status", "newyork's payload differs from the leader's").await?;
        for verb in ["switchover", "drill"] {
            let said = user.types(&format!("flagship {verb} --to newyork --dry-run")).await?;
            ensure!(said.contains("in newyork, the payload differs from that of sheffield"), "{said}");
        }
        user.types("flagship switchover --to newyork").await?;
        was_created_with(&user, "newyork", 5).await?;

        set_payload(sheffield, &[deployment("web"), hpa(7, 20)]).await?;
        user.insists("flagship switchover --to sheffield").await?;
        was_created_with(&user, "sheffield", 7).await
    });
}

#[test]
fn a_carried_size_leaves_quota_for_the_rest_of_the_payload() {
    let plans = fleet(&[deployment("web"), deployment("database")]);
    e2e("a_carried_size_leaves_quota_for_the_rest_of_the_payload", plans, async |world| {
        let (user, newyork, sheffield) = start(world).await?;
        // These autoscalers are not part of the payload.
        for member in [newyork, sheffield] {
            let mut hpa = hpa(2, 20);
            hpa["metadata"]["namespace"] = "default".into();
            member.cluster.apply(hpa).await?;
        }
        kubectl(&user, "sheffield", "create quota small --hard pods=11").await?;
        scale(&user, "newyork", 12).await?;
        user.types("flagship switchover --to sheffield").await?;
        was_created_with(&user, "sheffield", 9).await?;
        // An edit compares everything with the manifests again.
        set_payload(sheffield, &[deployment("web"), deployment("database"), deployment("cache")]).await?;
        shows(&user, "kubectl --context sheffield get deployment cache", "1/1").await?;
        was_created_with(&user, "sheffield", 9).await
    });
}

#[test]
fn a_run_that_falls_due_during_a_switchover_happens_once() {
    let holder = object("v1", "Pod", "holder", &pod_spec());
    let plans = fleet(std::slice::from_ref(&holder));
    e2e("a_run_that_falls_due_during_a_switchover_happens_once", plans, async |world| {
        let (user, newyork, sheffield) = start(world).await?;
        let due = next_run()?;
        let objects = [holder, cron_job("invoices", due, 3600), cron_job("reminder", due, 1)];
        set_payload(newyork, &objects).await?;
        set_payload(sheffield, &objects).await?;
        user.insists("kubectl --context newyork get cronjob invoices reminder").await?;
        kubectl(&user, "newyork", HOLD).await?;
        let release = async {
            shows(&user, "kubectl --context newyork get cronjobs", "No resources").await?;
            ensure!(now()? < due, "the move began too late");
            wait_until(due + 3).await?;
            kubectl(&user, "newyork", RELEASE).await
        };
        tokio::try_join!(user.types("flagship switchover --to sheffield --timeout 2m"), release)?;
        let jobs = jobs_after_restore(&user, "sheffield").await?;
        ensure!(jobs == format!("invoices-{}", due / 60), "Jobs after the move: {jobs}");

        user.types("flagship switchover --to newyork").await?;
        let jobs = jobs_after_restore(&user, "newyork").await?;
        ensure!(jobs.is_empty(), "repeated after the move back: {jobs}");
        Ok(())
    });
}

#[test]
fn the_size_and_a_due_run_survive_the_loss_of_the_leader() {
    let plans = fleet(&[deployment("web"), hpa(2, 20)]).map(|mut plans| {
        // The run falls due while the standby waits for the leader to come back.
        plans.iter_mut().for_each(|plan| _ = plan.set("election", json!({"restartGrace": "15s"})));
        plans
    });
    e2e("the_size_and_a_due_run_survive_the_loss_of_the_leader", plans, async |world| {
        // Nobody is left to delete the payload in newyork.
        world.expect(flagship_e2e::Expect::Overlap("the leader's cluster is lost"));
        let (user, newyork, sheffield) = start(world).await?;
        let due = next_run()?;
        let objects =
            [deployment("web"), hpa(2, 20), cron_job("invoices", due, 3600), cron_job("reminder", due, 1)];
        set_payload(newyork, &objects).await?;
        set_payload(sheffield, &objects).await?;
        scale(&user, "newyork", 12).await?;
        // The standby's new process gets the state again.
        sheffield.kill().await?;
        sheffield.start_again().await?;
        wait_until(due - 8).await?;
        newyork.kill().await?;
        newyork.cluster.stop_api_server().await?;
        was_created_with(&user, "sheffield", 12).await?;
        let jobs = jobs_after_restore(&user, "sheffield").await?;
        ensure!(jobs == format!("invoices-{}", due / 60), "Jobs after the failover: {jobs}");
        newyork.start_again().await?;
        newyork.cluster.start_api_server().await
    });
}

/// Starts a run of the CronJob that never ends.
async fn start_endless_job(user: &User<'_>, member: &Member) -> Result<()> {
    let uid = kubectl(user, member.name(), "get cronjob report -o jsonpath={.metadata.uid}").await?;
    let mut job = object("batch/v1", "Job", "report-now", &job_spec());
    job["spec"]["template"]["spec"]["schedulingGates"] = json!([{"name": "example.org/never"}]);
    job["metadata"]["namespace"] = "default".into();
    job["metadata"]["ownerReferences"] = json!([{"apiVersion": "batch/v1", "kind": "CronJob", "name": "report",
        "uid": uid, "controller": true, "blockOwnerDeletion": true}]);
    member.cluster.apply(job).await.map(drop)
}

#[test]
fn a_failback_waits_for_jobs_and_other_moves_name_them() {
    let plans = now().and_then(|now| fleet(&[deployment("web"), cron_job("report", now + 43_200, 60)]));
    e2e("a_failback_waits_for_jobs_and_other_moves_name_them", plans, async |world| {
        let (user, newyork, sheffield) = start(world).await?;
        let events = |cluster| format!("kubectl --context {cluster} get events");
        start_endless_job(&user, newyork).await?;
        for verb in ["switchover", "drill"] {
            let said = user.types(&format!("flagship {verb} --to sheffield --dry-run")).await?;
            ensure!(
                said.contains("in newyork, moving the payload interrupts Job default/report-now"),
                "{said}"
            );
        }

        sheffield.patch(&json!({"spec": {"rank": 30}})).await?;
        shows(&user, &events("newyork"), "waiting up to 10m for Job default/report-now").await?;
        let moved =
            sheffield.watch.wait("a move", Duration::from_secs(5), |state| leads(state, "sheffield")).await;
        moved.err().context("the failback did not wait")?;
        kubectl(&user, "newyork", "delete job report-now").await?;
        world.condition("sheffield", "Ready", "True", "Leading").await?;

        // The wait is bounded.
        start_endless_job(&user, sheffield).await?;
        kubectl(&user, "sheffield", "annotate multicluster sheffield kube-vip.io/failback-job-wait=5s")
            .await?;
        newyork.patch(&json!({"spec": {"rank": 40}})).await?;
        shows(&user, &events("sheffield"), "waiting up to 5s for Job default/report-now").await?;
        world.condition("newyork", "Ready", "True", "Leading").await?;
        shows(&user, &events("sheffield"), "moving the payload interrupts Job default/report-now").await
    });
}

#[test]
fn a_standby_keeps_an_address_until_the_service_or_the_multicluster_goes() {
    let service = |name: &str| {
        object(
            "v1",
            "Service",
            name,
            &json!({"type": "LoadBalancer", "selector": {"app": "web"}, "ports": [{"port": 80}]}),
        )
    };
    let objects = [deployment("web"), service("front"), service("old"), service("peers")];
    e2e(
        "a_standby_keeps_an_address_until_the_service_or_the_multicluster_goes",
        fleet(&objects),
        async |world| {
            let (user, newyork, _) = start(world).await?;
            let address = r#"--subresource status --type merge -p '{"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.7"}]}}}'"#;
            kubectl(&user, "newyork", &format!("patch service front old peers {address}")).await?;
            let said = user.types("flagship switchover --to sheffield --dry-run").await?;
            ensure!(said.contains("Service default/front (address 192.0.2.7)"), "{said}");
            user.types("flagship switchover --to sheffield").await?;
            kubectl(&user, "newyork", "get service front old").await?;
            let mut mistaken = objects.clone();
            mistaken[1]["spec"]["type"] = "Loadbalancer".into();
            set_payload(newyork, &mistaken).await?;
            world.condition("newyork", "Stalled", "True", "PayloadRefused").await?;
            kubectl(&user, "newyork", "get service front old peers").await?;
            // The kept copy cannot become headless in place.
            let mut headless = objects.clone();
            headless[3]["spec"]["type"] = "ClusterIP".into();
            headless[3]["spec"]["clusterIP"] = "None".into();
            set_payload(newyork, &headless).await?;
            shows(&user, "kubectl --context newyork get service peers", "NotFound").await?;
            set_payload(newyork, &objects[..2]).await?;
            shows(&user, "kubectl --context newyork get service old", "NotFound").await?;
            kubectl(&user, "newyork", "get service front").await?;
            newyork.delete().await?;
            shows(&user, "kubectl --context newyork get service front", "NotFound").await
        },
    );
}
