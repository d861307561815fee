//! PostgreSQL, a shell script and a Job must pass the same checks in the guarded payload and outside it.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::fleet::{self, Guard, Timings, eventually};
use super::workloads::{self, container};
use super::writes;
use crate::lab::Lab;
use crate::pods::{Pod, Process};
use crate::site::{NAMESPACE, Site, documents};

const SCRIPT: &str = "trap 'echo got HUP' HUP; trap 'exit 3' USR1; trap 'exit 0' TERM; \
                      bash -c 'echo started $EPOCHREALTIME'; while :; do sleep 1000 & wait; done";
const STARTED: &str = "started ";
const ACCEPTING: &str = "ready to accept connections";
const KILLED: i32 = 137;
const STARTS: usize = 3;
const MAX_RESIDENT_KIB: u64 = 2048;

pub(super) async fn compare(lab: &Lab) -> Result<String> {
    let site = &lab.sheffield;
    fleet::deploy(lab, Guard::On, Timings::Default, workloads::deployment).await?;
    let (guarded, plain) =
        (Applications { site, guard: Guard::On }, Applications { site, guard: Guard::Off });
    let payload = [workloads::deployment(site), guarded.manifests()].concat();
    site.edit(&json!({"payload": documents(&payload)})).await?;
    workloads::kubectl(site, "apply", &plain.manifests()).await?;
    let result = measure(&guarded, &plain).await;
    site.edit(&json!({"payload": documents(&workloads::deployment(site))})).await?;
    workloads::kubectl(site, "delete", &plain.manifests()).await?;
    eventually(async || {
        ensure!(Pod::list(site, NAMESPACE, "app!=web").await?.is_empty(), "the applications' pods remain");
        Ok(())
    })
    .await?;
    result
}

async fn measure(guarded: &Applications<'_>, plain: &Applications<'_>) -> Result<String> {
    tokio::try_join!(guarded.check(), plain.check())?;
    let (mut with, mut without) = (Vec::new(), Vec::new());
    for _ in 0..STARTS {
        with.push(guarded.start_up().await?);
        without.push(plain.start_up().await?);
    }
    let guard = guarded.logged("script", STARTED).await?.init_process().await?;
    let (resident, threads) = (guard.status("VmRSS").await?, guard.status("Threads").await?);
    let result = format!(
        "start-up {with:.2?}s guarded, {without:.2?}s unguarded; the guard has {resident} KiB resident and {threads} thread"
    );
    ensure!(resident < MAX_RESIDENT_KIB && threads == 1, "{result}");
    Ok(result)
}

struct Applications<'a> {
    site: &'a Site,
    guard: Guard,
}

impl Applications<'_> {
    fn name(&self, app: &str) -> String {
        format!("{app}-{}", if self.guard == Guard::On { "guarded" } else { "plain" })
    }

    fn manifests(&self) -> Vec<Value> {
        let labels = |app| json!({"app": self.name(app)});
        let deployment = |app, pod: Value| {
            json!({
                "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": self.name(app)},
                "spec": {"selector": {"matchLabels": labels(app)}, "template": {"metadata": {"labels": labels(app)}, "spec": pod}}
            })
        };
        let script = container("main", &["sh", "-c", SCRIPT], &[]);
        let postgres = json!({
            "initContainers": [container("initdb", &["initdb", "--no-sync", "--no-locale", "/data/db"], &["data"])],
            "containers": [container("main", &["postgres", "-D", "/data/db", "-k", "/data"], &["data"])],
            "volumes": [{"name": "data", "emptyDir": {}}]
        });
        let job = json!({
            "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": self.name("job")},
            "spec": {"template": {
                "metadata": {"labels": labels("job")}, "spec": {"restartPolicy": "OnFailure", "containers": [script]}
            }}
        });
        vec![deployment("postgres", postgres), deployment("script", json!({"containers": [script]})), job]
    }

    async fn check(&self) -> Result<()> {
        tokio::try_join!(self.postgres(), self.script("script"), self.job()).map(drop)
    }

    /// Each kill leaves a stale `postmaster.pid`.
    async fn postgres(&self) -> Result<()> {
        let pod = self.logged("postgres", ACCEPTING).await?;
        self.sql(&pod, "create table kept as select 42").await?;
        pod.init_process().await?.signal("-HUP").await?;
        self.logged("postgres", "received SIGHUP").await?;
        self.exits("postgres", &pod.application().await?, "-KILL", KILLED).await?;
        let pod = self.logged("postgres", ACCEPTING).await?;
        self.exits("postgres", &pod.init_process().await?, "-KILL", KILLED).await?;
        let pod = self.logged("postgres", ACCEPTING).await?;
        ensure!(pod.container()["restartCount"] == 2, "{} failed to start: {}", pod.name(), pod.container());
        let rows = self.sql(&pod, "table kept").await?;
        ensure!(rows.trim() == "42", "{} has {rows:?} after its recovery", pod.name());
        self.exits("postgres", &pod.init_process().await?, "-INT", 0).await
    }

    async fn script(&self, app: &str) -> Result<()> {
        let init = async || self.logged(app, STARTED).await?.init_process().await;
        let first = init().await?;
        // It has no handler for this one, which PID 1 therefore survives.
        first.signal("-USR2").await?;
        first.signal("-HUP").await?;
        self.logged(app, "got HUP").await?;
        self.exits(app, &first, "-USR1", 3).await?;
        self.exits(app, &init().await?, "-KILL", KILLED).await?;
        self.exits(app, &init().await?, "-TERM", 0).await
    }

    async fn job(&self) -> Result<()> {
        self.script("job").await?;
        let path = format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs/{}", self.name("job"));
        eventually(async || {
            let status = &self.site.get(&path).await?["status"];
            ensure!(status["succeeded"] == 1 && status["failed"].is_null(), "{path}: {status}");
            Ok(())
        })
        .await
    }

    /// Seconds from the deletion of the script's pod to the first line of its replacement.
    async fn start_up(&self) -> Result<f64> {
        let old = self.pod("script").await?;
        let deleted = writes::now();
        old.delete().await?;
        let log = self.logged("script", STARTED).await?.log().await?;
        let started = log.lines().find_map(|line| line.strip_prefix(STARTED)).context("no start time")?;
        Ok(started.parse::<f64>()? - deleted)
    }

    async fn pod(&self, app: &str) -> Result<Pod> {
        let mut pods = Pod::of_app(self.site, &self.name(app)).await?;
        let pod = pods.pop().filter(|pod| pods.is_empty() && pod.guard() == self.guard);
        pod.with_context(|| {
            format!("{} does not have exactly one pod, with guard {:?}", self.name(app), self.guard)
        })
    }

    /// Waits until the running container has logged this.
    async fn logged(&self, app: &str, text: &str) -> Result<Pod> {
        eventually(async || {
            let pod = self.pod(app).await?;
            ensure!(pod.is_ready(), "{} is not ready: {}", pod.name(), pod.container());
            let log = pod.log().await?;
            ensure!(log.contains(text), "{} has not logged {text:?}: {log}", pod.name());
            Ok(pod)
        })
        .await
    }

    /// Sends a signal, and checks the exit code that the kubelet reports.
    async fn exits(&self, app: &str, process: &Process, signal: &str, expected: i32) -> Result<()> {
        let id = self.pod(app).await?.container()["containerID"].clone();
        process.signal(signal).await?;
        let end = eventually(async || {
            let pod = self.pod(app).await?;
            let ends = ["state", "lastState"].map(|state| pod.container()[state]["terminated"].clone());
            let end = ends.into_iter().find(|end| end["containerID"] == id);
            end.with_context(|| format!("{} survives kill {signal}", pod.name()))
        })
        .await?;
        ensure!(end["exitCode"] == expected, "{} after kill {signal}: {end}", self.name(app));
        Ok(())
    }

    async fn sql(&self, pod: &Pod, statement: &str) -> Result<String> {
        self.site
            .kubectl(&["-n", NAMESPACE, "exec", pod.name(), "--", "psql", "-h", "/data", "-Atc", statement])
            .await
    }
}
