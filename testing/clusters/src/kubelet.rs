//! Stands in for the kubelet and the load balancer that local control planes lack: where a pod would run the daemon, a process
//! does, with that pod's settings, Secrets and permissions.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::select_all;
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::Client;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::daemon::{Daemon, Flagship, Options};
use crate::install::request_token;

const SYSTEM: &str = "kube-vip-multi-cluster-system";
const POLL: Duration = Duration::from_millis(250);
/// The pod's `terminationGracePeriodSeconds`.
const GRACE: Duration = Duration::from_secs(40);

/// A daemon, and the environment that it was started with.
type Running = Option<(Daemon, BTreeMap<String, String>)>;

/// Does `work` while all clusters have a kubelet and a load balancer. Daemons that still run then are frozen.
///
/// # Errors
/// That of `work`, after printing the daemons' logs.
pub async fn with_kubelets(
    clusters: &[Cluster],
    flagship: &Flagship,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    let mut nodes: Vec<(_, Running)> = clusters.iter().map(|cluster| (cluster, None)).collect();
    let kubelets =
        select_all(nodes.iter_mut().map(|(cluster, running)| Box::pin(play(cluster, flagship, running))));
    let result = tokio::select! {
        result = work => result,
        (Err(error), ..) = kubelets => Err(error.context("playing the kubelet")),
    };
    for (cluster, running) in nodes {
        let Some((daemon, _)) = running else { continue };
        daemon.pause(cluster).await?;
        if result.is_err() {
            eprintln!("{}", fs::read_to_string(daemon.log(cluster))?);
        }
    }
    result
}

async fn play(cluster: &Cluster, flagship: &Flagship, running: &mut Running) -> Result<Infallible> {
    let client = cluster.client().await?;
    let (pods, tls) = (Api::<Pod>::namespaced(client.clone(), SYSTEM), cluster.dir().join("mounted"));
    loop {
        give_address(cluster, &client).await?;
        let has_certificate = mount(&client, "flagship-tls", &tls).await?
            | mount(&client, "flagship-cluster-tls", &tls.join("cluster")).await?;
        let listed = pods.list(&ListParams::default().fields("status.phase=Running")).await?;
        // One process stands for all replicas.
        let daemons = listed
            .iter()
            .map(|pod| json!(pod))
            .filter(|pod| pod["spec"]["containers"][0]["args"][0] == "run");
        let newest = daemons.max_by_key(|pod| pod["metadata"]["creationTimestamp"].to_string());
        let wanted = newest.as_ref().map(environment);
        if let Some((daemon, _)) = running.take_if(|(_, env)| Some(&*env) != wanted.as_ref()) {
            daemon.terminate(cluster, GRACE).await?;
        }
        if let Some((pod, env)) = newest.zip(wanted).filter(|_| running.is_none() && has_certificate) {
            log_in(cluster, &client, &pod).await?;
            let mut options = Options::new(&tls);
            options.env.extend(env.clone());
            options.env.insert("FLAGSHIP_LEASE_NAMESPACE".into(), SYSTEM.into());
            *running = Some((Daemon::start(cluster, flagship, options).await?, env));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The variables that have a literal value.
fn environment(pod: &Value) -> BTreeMap<String, String> {
    let all = pod["spec"]["containers"][0]["env"].as_array().into_iter().flatten();
    all.filter_map(|one| Some((one["name"].as_str()?.into(), one["value"].as_str()?.into()))).collect()
}

/// Returns whether the Secret exists.
async fn mount(client: &Client, name: &str, dir: &Path) -> Result<bool> {
    let Some(secret) = Api::<Secret>::namespaced(client.clone(), SYSTEM).get_opt(name).await? else {
        return Ok(false);
    };
    fs::create_dir_all(dir)?;
    for (name, content) in secret.data.unwrap_or_default() {
        if fs::read(dir.join(&name)).ok().as_ref() != Some(&content.0) {
            fs::write(dir.join(name), content.0)?;
        }
    }
    Ok(true)
}

/// Writes the daemon's kubeconfig, with a token of the pod's ServiceAccount.
async fn log_in(cluster: &Cluster, client: &Client, pod: &Value) -> Result<()> {
    let account = pod["spec"]["serviceAccountName"].as_str().context("the pod has no ServiceAccount")?;
    let mut kubeconfig: Value = serde_saphyr::from_str(&fs::read_to_string(cluster.admin_kubeconfig())?)?;
    kubeconfig["users"][0]["user"] = json!({"token": request_token(client, SYSTEM, account).await?});
    Ok(fs::write(cluster.daemon_kubeconfig(), kubeconfig.to_string())?)
}

async fn give_address(cluster: &Cluster, client: &Client) -> Result<()> {
    let (services, name) = (Api::<Service>::namespaced(client.clone(), SYSTEM), "multi-cluster-service");
    let service = json!(services.get_opt(name).await?);
    if service["spec"]["type"] == "LoadBalancer" && service["status"]["loadBalancer"]["ingress"].is_null() {
        let given = json!({"status": {"loadBalancer": {"ingress": [{"ip": cluster.service_address()}]}}});
        services.patch_status(name, &PatchParams::default(), &Patch::Merge(given)).await?;
    }
    Ok(())
}
