//! `flagship install --verify`, which is also the chart's `helm test`: has the installation come up?

use std::collections::BTreeSet;

use kube::api::DynamicObject;
use serde_json::Value;

use super::objects::{items, kind, list};
use super::{DAEMON, DAEMON_PODS, SYSTEM, deployment, service};
use crate::check::report::{Finding, Topic};
use crate::cluster::{Cluster, ClusterError};
use crate::style::counted;

pub(super) const VERDICTS: [&str; 3] =
    ["installed", "installed, with warnings", "the installation is incomplete"];

const INSTALL: &str = "apply the output of `flagship install`, or install the Helm chart";

pub(super) async fn findings(cluster: &Cluster) -> Result<Vec<Finding>, ClusterError> {
    let Some(daemon) = deployment().get(cluster).await? else {
        return Ok(vec![Finding::fail(Topic::Clusters, "the daemon is not installed", INSTALL)]);
    };
    let members = counted(cluster.objects().await?.len(), "MultiCluster");
    let served = Finding::ok(Topic::Objects, format!("the CRD is installed; found {members}"));
    Ok(vec![replicas(cluster, &daemon).await?, served, exposure(cluster).await?])
}

async fn replicas(cluster: &Cluster, daemon: &DynamicObject) -> Result<Finding, ClusterError> {
    let kubectl = format!("{} --namespace {SYSTEM}", cluster.kubectl);
    let mut pods = list(cluster, &kind("v1", "Pod"), SYSTEM, DAEMON_PODS).await?;
    pods.retain(|(_, pod)| pod.metadata.deletion_timestamp.is_none());
    let wanted = daemon.data["spec"]["replicas"].as_i64().unwrap_or_default();
    let status = |field: &str| daemon.data["status"][field].as_i64().unwrap_or_default();
    let is_rolled_out = Some(status("observedGeneration")) >= daemon.metadata.generation
        && ["replicas", "updatedReplicas", "readyReplicas"].map(status) == [wanted; 3];
    if wanted == 0 {
        let scale = format!("scale it up: {kubectl} scale deployment {DAEMON} --replicas=2");
        return Ok(Finding::fail(Topic::Clusters, "the daemon's Deployment is scaled to 0 replicas", scale));
    }
    if !is_rolled_out {
        let why =
            pods.iter().find_map(|(_, pod)| trouble(&pod.data)).unwrap_or("its rollout has not finished");
        let describe = format!("inspect it: {kubectl} describe replicasets,pods --selector {DAEMON_PODS}");
        return Ok(Finding::fail(Topic::Clusters, format!("the daemon is not ready: {why}"), describe));
    }
    let running = pods.iter().filter(|(_, pod)| pod.data["status"]["phase"] == "Running");
    let nodes: Vec<&str> = running.filter_map(|(_, pod)| pod.data["spec"]["nodeName"].as_str()).collect();
    let spread = BTreeSet::from_iter(&nodes).len();
    let message = format!("{} ready on {}", counted(nodes.len(), "replica"), counted(spread, "node"));
    let hint = match (wanted, spread) {
        (1, _) => "run two replicas, so that one can stop the payload if the other dies".into(),
        (_, 0 | 1) => {
            format!(
                "once two nodes are schedulable, spread the replicas: {kubectl} rollout restart deployment {DAEMON}"
            )
        }
        _ => return Ok(Finding::ok(Topic::Clusters, message)),
    };
    Ok(Finding::warn(Topic::Clusters, message, hint))
}

/// What keeps a pod from running, in the words of its kubelet or of the scheduler.
pub(crate) fn trouble(pod: &Value) -> Option<&str> {
    let status = &pod["status"];
    let waiting = items(&status["containerStatuses"]).map(|container| &container["state"]["waiting"]);
    let unmet = items(&status["conditions"]).filter(|condition| condition["status"] == "False");
    waiting.chain(unmet).find_map(|said| said["message"].as_str())
}

async fn exposure(cluster: &Cluster) -> Result<Finding, ClusterError> {
    let name = service();
    let Some(service) = name.get(cluster).await? else {
        return Ok(Finding::fail(Topic::Links, format!("{name} is missing"), INSTALL));
    };
    let spec = &service.data["spec"];
    let has = |what: String| Finding::ok(Topic::Links, format!("the Service has {what}"));
    Ok(match (spec["type"].as_str(), address(&service.data)) {
        (Some("LoadBalancer"), Some(address)) => has(format!("the address {address}")),
        (Some("LoadBalancer"), None) => Finding::fail(
            Topic::Links,
            "the LoadBalancer Service has no external address yet",
            format!(
                "if the cluster has no load balancer, install with --service-type NodePort; otherwise \
                 inspect the Service: {}",
                name.kubectl(cluster, "describe")
            ),
        ),
        (Some("NodePort"), _) => has(format!("port {} on every node", spec["ports"][0]["nodePort"])),
        _ => has("a cluster-internal address only".into()),
    })
}

/// The IP address or host name that a load balancer gave a Service.
pub(crate) fn address(service: &Value) -> Option<&str> {
    let given = &service["status"]["loadBalancer"]["ingress"][0];
    given["ip"].as_str().or(given["hostname"].as_str())
}
