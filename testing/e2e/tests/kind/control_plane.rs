//! The static pods of a cluster's control plane: restarts, stalls, and an audit log of what the daemon deletes.

use std::time::Duration;

use anyhow::{Context, Result};
use clusters::readiness::until;
use serde_json::{Value, json};

use crate::lab::{SETTLE, run};
use crate::pods::TRIAL_PREFIX;
use crate::site::{NAMESPACE, SYSTEM, Site};

pub(crate) const API_SERVER: &str = "kube-apiserver";
/// On the control plane's node, so the log outlives restarts of the API server.
const AUDIT: &str = "/var/log/flagship-audit";

/// The controllers would exit at each API outage, and the kubelet's backoff would soon keep them down for minutes.
pub(crate) async fn disable_leader_election(site: &Site) -> Result<()> {
    let script =
        "cd /etc/kubernetes/manifests && sed -i \"$1\" kube-controller-manager.yaml kube-scheduler.yaml";
    shell(site, script, "s/--leader-elect=true/--leader-elect=false/").await.map(drop)
}

/// Turns the audit log on, and leader election off. The controllers' watches then lag after an outage, so nodes get a longer
/// grace period.
pub(crate) async fn prepare(site: &Site) -> Result<()> {
    disable_leader_election(site).await?;
    let policy = json!({
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"],
        "rules": [{
            "level": "Request", "userGroups": [format!("system:serviceaccounts:{SYSTEM}")],
            "verbs": ["delete", "deletecollection"], "namespaces": [NAMESPACE]
        }]
    });
    let script = format!(
        "mkdir -p {AUDIT} && cd {AUDIT} && touch log && printf %s \"$1\" >policy && cd /etc/kubernetes/manifests && \
         sed -i -e /node-monitor-grace/d -e '/--leader-elect=/{{p;s/--.*/--node-monitor-grace-period=5m/}}' kube-controller-manager.yaml"
    );
    shell(site, &script, &policy.to_string()).await?;
    restart_api_server(site).await
}

/// Kills the API server and waits for its replacement. That is a new pod, which has no restart backoff.
pub(crate) async fn restart_api_server(site: &Site) -> Result<()> {
    let manifest = format!("/etc/kubernetes/manifests/{API_SERVER}.yaml");
    let mut pod: Value = serde_saphyr::from_str(&shell(site, "cat \"$1\"", &manifest).await?)?;
    add_audit_log(&mut pod)?;
    pod["metadata"]["annotations"]["restarted"] = json!(k8s_openapi::jiff::Timestamp::now().to_string());
    let script = format!(
        "printf %s \"$1\" >/etc/kubernetes/next && mv /etc/kubernetes/next {manifest} && pkill -KILL -x {API_SERVER}"
    );
    shell(site, &script, &pod.to_string()).await?;
    await_api_server(site).await
}

/// Kills the API server, and keeps it down.
pub(crate) async fn stop_api_server(site: &Site) -> Result<()> {
    let script = "cd /etc/kubernetes && pid=$(pgrep -x $1) && mv manifests/$1.yaml . && kill -KILL $pid";
    shell(site, script, API_SERVER).await.map(drop)
}

/// Undoes [`stop_api_server`], if necessary. Restarts its clients too, which would back off for up to a minute.
pub(crate) async fn start_api_server(site: &Site) -> Result<()> {
    let script = "cd /etc/kubernetes && if [ -e $1.yaml ]; then mv -v $1.yaml manifests; fi";
    if shell(site, script, API_SERVER).await?.is_empty() {
        return Ok(());
    }
    await_api_server(site).await?;
    for node in site.node_names() {
        let script = "kill $(pgrep '^kube-(controller|scheduler|proxy)'); systemctl restart kubelet";
        run("docker", &["exec", node, "sh", "-c", script]).await?;
    }
    Ok(())
}

async fn await_api_server(site: &Site) -> Result<()> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}");
    until("the API server is back", SETTLE, async || Ok(site.get(&path).await.ok())).await.map(drop)
}

fn add_audit_log(pod: &mut Value) -> Result<()> {
    let additions = [
        ("/spec/containers/0/command", json!(format!("--audit-policy-file={AUDIT}/policy"))),
        ("/spec/containers/0/command", json!(format!("--audit-log-path={AUDIT}/log"))),
        ("/spec/containers/0/volumeMounts", json!({"name": "audit", "mountPath": AUDIT})),
        ("/spec/volumes", json!({"name": "audit", "hostPath": {"path": AUDIT}})),
    ];
    for (pointer, item) in additions {
        let list = pod.pointer_mut(pointer).and_then(Value::as_array_mut).context(pointer)?;
        if !list.contains(&item) {
            list.push(item);
        }
    }
    Ok(())
}

/// Freezes a process of the control plane for a while.
pub(crate) async fn stall(site: &Site, process: &str, time: Duration) -> Result<()> {
    let script = format!("pkill -STOP -x \"$1\" && sleep {} && pkill -CONT -x \"$1\"", time.as_secs_f64());
    shell(site, &script, process).await.map(drop)
}

/// The daemon's delete requests in the payload's namespace, without dry runs and trial pods. Each line starts with its time.
pub(crate) async fn deletes(site: &Site) -> Result<Vec<String>> {
    let log = shell(site, "cat \"$1\"/log", AUDIT).await?;
    let mut deletes = Vec::new();
    // The last line may be incomplete.
    for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let event: Value = serde_json::from_str(line).context("parse the audit log")?;
        // A request that was rejected before its body was read has no options, and deleted nothing.
        let rejected =
            event["requestObject"].is_null() && event["responseStatus"]["code"].as_u64() >= Some(400);
        let is_trial = event["objectRef"]["name"].as_str().is_some_and(|name| name.starts_with(TRIAL_PREFIX));
        if !rejected && !is_trial && event["requestObject"]["dryRun"].is_null() {
            deletes.push(format!("{} {} {}", event["stageTimestamp"], site.name, event["requestURI"]));
        }
    }
    Ok(deletes)
}

async fn shell(site: &Site, script: &str, argument: &str) -> Result<String> {
    run("docker", &["exec", site.control_plane(), "sh", "-c", script, "sh", argument]).await
}
