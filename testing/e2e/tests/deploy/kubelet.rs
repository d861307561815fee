//! Adds the chart's hook pods to what [`clusters::kubelet`] plays: each is a process with its pod's permissions.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context, Result};
use clusters::cluster::Cluster;
use futures::future::select_all;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;

use crate::shell::{SYSTEM, Shell};

const POLL: Duration = Duration::from_millis(250);

/// Does `work` while all clusters have a kubelet and a load balancer. Daemons that still run then hang for good.
pub(crate) async fn with_kubelets(shell: &Shell, work: impl Future<Output = Result<()>>) -> Result<()> {
    let hooks = select_all(shell.clusters.iter().map(|cluster| Box::pin(run_hooks(shell, cluster))));
    let work = async {
        tokio::select! {
            result = work => result,
            (Err(error), ..) = hooks => Err(error.context("running hook pods")),
        }
    };
    clusters::kubelet::with_kubelets(&shell.clusters, &shell.flagship, work).await
}

async fn run_hooks(shell: &Shell, cluster: &Cluster) -> Result<Infallible> {
    let pods: Api<Pod> = Api::namespaced(cluster.client().await?, SYSTEM);
    loop {
        let running = pods.list(&ListParams::default().fields("status.phase=Running")).await?;
        for hook in running.iter().filter(|pod| pod.annotations().contains_key("helm.sh/hook")) {
            let phase = Patch::Merge(json!({"status": {"phase": run_hook(shell, cluster, hook).await?}}));
            pods.patch_status(&hook.name_any(), &PatchParams::default(), &phase).await?;
        }
        tokio::time::sleep(POLL).await;
    }
}

fn args(pod: &Pod) -> String {
    pod.spec.as_ref().and_then(|spec| spec.containers[0].args.clone()).unwrap_or_default().join(" ")
}

/// Returns the phase that the pod ends in. What it said is in `NAME.log`.
async fn run_hook(shell: &Shell, cluster: &Cluster, pod: &Pod) -> Result<&'static str> {
    let account =
        pod.spec.as_ref().and_then(|spec| spec.service_account_name.as_ref()).context("an account")?;
    let file = cluster.dir().join("hook.kubeconfig");
    shell.log_in(cluster, &format!("{SYSTEM} {account}"), &file).await?;
    let script = format!("KUBECONFIG={file:?} flagship {} >{}.log 2>&1", args(pod), pod.name_any());
    Ok(if shell.attempt(&script).await?.0 { "Succeeded" } else { "Failed" })
}
