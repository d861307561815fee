//! Pods, and their processes as seen from the node.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1;
use kube::api::{Api, DeleteParams, ListParams, LogParams};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::guard::Guard;
use crate::lab::run;
use crate::site::{CALL_TIMEOUT, NAMESPACE, Site};

/// How the names of the guard's trial pods begin.
pub(crate) const TRIAL_PREFIX: &str = "flagship-guard-trial-";

/// A pod as it was listed.
pub(crate) struct Pod {
    api: Api<v1::Pod>,
    object: Value,
}

/// A process in a container.
pub(crate) struct Process {
    node: String,
    /// In the node's PID namespace.
    pid: String,
}

/// Selects an application's pods. Trial pods have the same labels.
pub(crate) fn selector(app: &str) -> String {
    format!("app={app},!kube-vip.io/guard-trial")
}

impl Pod {
    pub(crate) async fn list(site: &Site, namespace: &str, labels: &str) -> Result<Vec<Self>> {
        let api: Api<v1::Pod> = Api::namespaced(site.client.clone(), namespace);
        let pods = timeout(CALL_TIMEOUT, api.list(&ListParams::default().labels(labels))).await??;
        Ok(pods.iter().map(|pod| Self { api: api.clone(), object: json!(pod) }).collect())
    }

    pub(crate) async fn of_app(site: &Site, app: &str) -> Result<Vec<Self>> {
        Self::list(site, NAMESPACE, &selector(app)).await
    }

    fn text(&self, pointer: &str) -> &str {
        self.object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    pub(crate) fn name(&self) -> &str {
        self.text("/metadata/name")
    }

    pub(crate) fn uid(&self) -> &str {
        self.text("/metadata/uid")
    }

    pub(crate) fn node(&self) -> &str {
        self.text("/spec/nodeName")
    }

    pub(crate) fn address(&self) -> &str {
        self.text("/status/podIP")
    }

    pub(crate) fn guard(&self) -> Guard {
        if self.text("/spec/containers/0/command/0").ends_with("/flagship-guard") {
            Guard::On
        } else {
            Guard::Off
        }
    }

    /// The status of its first container.
    pub(crate) fn container(&self) -> &Value {
        &self.object["status"]["containerStatuses"][0]
    }

    /// Whether all its containers are ready, and it is not terminating.
    pub(crate) fn is_ready(&self) -> bool {
        let containers = self.object["status"]["containerStatuses"].as_array();
        containers.is_some_and(|all| all.iter().all(|one| one["ready"] == true))
            && self.object["metadata"]["deletionTimestamp"].is_null()
    }

    /// The log of its only container.
    pub(crate) async fn log(&self) -> Result<String> {
        Ok(timeout(CALL_TIMEOUT, self.api.logs(self.name(), &LogParams::default())).await??)
    }

    /// Does not wait until it is gone.
    pub(crate) async fn delete(&self) -> Result<()> {
        timeout(CALL_TIMEOUT, self.api.delete(self.name(), &DeleteParams::default())).await??;
        Ok(())
    }

    /// PID 1 of its first container.
    pub(crate) async fn init_process(&self) -> Result<Process> {
        self.process(0).await
    }

    /// The process that runs the first container's own command.
    pub(crate) async fn application(&self) -> Result<Process> {
        self.process(usize::from(self.guard() == Guard::On)).await
    }

    /// Counts in the order of the PIDs inside the container.
    async fn process(&self, index: usize) -> Result<Process> {
        let id = self.container()["containerID"].as_str().and_then(|id| id.rsplit('/').next());
        let id = id.with_context(|| format!("pod {} has no container", self.name()))?;
        let script = format!(
            "grep -ls {id} /proc/[0-9]*/cgroup | sed s/cgroup/status/ | xargs -r grep -hs NSpid | sort -nk3 | cut -f2"
        );
        let found = run("docker", &["exec", self.node(), "sh", "-c", &script]).await?;
        let pid = found.lines().nth(index).with_context(|| format!("no process of pod {}", self.name()))?;
        Ok(Process { node: self.node().to_owned(), pid: pid.to_owned() })
    }
}

impl Process {
    /// Sends it a signal from its node, as the container runtime does.
    pub(crate) async fn signal(&self, signal: &str) -> Result<()> {
        run("docker", &["exec", &self.node, "kill", signal, &self.pid]).await.map(drop)
    }

    /// A number from its `/proc/PID/status`.
    pub(crate) async fn status(&self, field: &str) -> Result<u64> {
        let line = run("docker", &["exec", &self.node, "grep", field, &format!("/proc/{}/status", self.pid)])
            .await?;
        line.split_whitespace().nth(1).unwrap_or_default().parse().with_context(|| format!("parse {line:?}"))
    }
}

/// Sends a signal to PID 1 of these pods at the same time.
pub(crate) async fn signal(pods: &[Pod], signal: &str) -> Result<Vec<Process>> {
    let processes = try_join_all(pods.iter().map(Pod::init_process)).await?;
    try_join_all(processes.iter().map(|process| process.signal(signal))).await?;
    Ok(processes)
}

/// Kills daemons together with their pods.
pub(crate) async fn kill(pods: &[Pod]) -> Result<()> {
    // Stopped first, so they get no SIGTERM and announce nothing. The pods are deleted, so no container with the same UID
    // takes the Lease again.
    for (pod, process) in pods.iter().zip(signal(pods, "-STOP").await?) {
        timeout(CALL_TIMEOUT, pod.api.delete(pod.name(), &DeleteParams::default().grace_period(0))).await??;
        process.signal("-KILL").await?;
    }
    Ok(())
}
