//! Into a cluster and out of it again: `flagship install`, `uninstall` and `migrate`.

pub(crate) mod args;
pub(crate) mod migrate;
pub(crate) mod objects;
pub(crate) mod preflight;
pub(crate) mod render;
pub(crate) mod uninstall;
pub(crate) mod verify;

use std::time::Duration;

use futures::future::join_all;

use crate::args::{CheckArgs, CheckOutput, ClusterArgs};
use crate::check::report::{Finding, Report, Topic};
use crate::cluster::{Cluster, ClusterError, connect};
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::out::print;
use crate::style::{Style, printable};
use args::{Contexts, InstallArgs, Installation};
use objects::{Named, kind};

/// The daemon's namespace.
pub(crate) const SYSTEM: &str = "kube-vip-multi-cluster-system";
/// The name of its Deployment and its ServiceAccount.
pub(crate) const DAEMON: &str = "kube-vip-multi-cluster-controller-manager";
/// The labels of its pods.
const DAEMON_PODS: &str = "control-plane=controller-manager";
/// The name of the RoleBinding in each namespace of payloads.
pub(crate) const PAYLOADS: &str = "kube-vip-multi-cluster-payloads";

/// How long something that was deleted may take to go: a pod has 40 s, and a cloud's load balancer takes minutes.
const GONE_WITHIN: Duration = Duration::from_secs(300);
/// How often it is looked for meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// What `flagship install` prints without flags.
pub(crate) fn default_manifests() -> Result<String, Stop> {
    render::yaml(&render::objects(&Installation::for_namespace("default"))?)
}

pub(crate) async fn run(args: &InstallArgs) -> Result<Exit, Stop> {
    let clusters = args.contexts.clusters();
    if args.check {
        return check(&args.installation, &clusters, args.output).await;
    }
    if args.verify {
        return report(&clusters, args.output, verify::VERDICTS, verify::findings).await;
    }
    print(&render::yaml(&render::objects(&args.installation)?)?)?;
    Ok(Exit::Success)
}

/// `flagship check --pre`.
pub(crate) async fn check_defaults(args: &CheckArgs) -> Result<Exit, Stop> {
    let namespace = args.clusters.namespace.as_deref().unwrap_or("default");
    check(&Installation::for_namespace(namespace), &args.clusters, args.output).await
}

async fn check(chosen: &Installation, clusters: &ClusterArgs, output: CheckOutput) -> Result<Exit, Stop> {
    let manifests = render::objects(chosen)?;
    let findings = async |cluster: &Cluster| preflight::findings(cluster, chosen, &manifests).await;
    report(clusters, output, preflight::VERDICTS, findings).await
}

/// Looks at all clusters side by side, and prints what was found in each.
async fn report(
    clusters: &ClusterArgs,
    output: CheckOutput,
    verdicts: [&str; 3],
    look: impl AsyncFn(&Cluster) -> Result<Vec<Finding>, ClusterError>,
) -> Result<Exit, Stop> {
    let findings = connect(clusters).await.into_iter().map(async |(context, cluster)| {
        let found = async { look(&cluster?).await }.await;
        let mut found =
            found.unwrap_or_else(|error| vec![Finding::fail(Topic::Clusters, error.what, error.next)]);
        for finding in &mut found {
            finding.message = format!("{context}: {}", finding.message);
        }
        found
    });
    let hints = Hints::new(&ClusterArgs { namespace: None, all_namespaces: false, ..clusters.clone() });
    let findings = join_all(findings).await.into_iter().flatten();
    let report = Report::new(findings.map(|finding| finding.completed(&hints)).collect());
    print(&match output {
        CheckOutput::Table => report.render_with(Style::detect(), verdicts),
        CheckOutput::Json => format!("{:#}\n", serde_json::json!(report)),
    })?;
    Ok(report.exit())
}

pub(crate) fn deployment() -> Named {
    Named::new(kind("apps/v1", "Deployment"), SYSTEM, DAEMON)
}

pub(crate) fn service() -> Named {
    Named::new(kind("v1", "Service"), SYSTEM, "multi-cluster-service")
}

/// The type that the Service has now, if it is there.
async fn service_type(cluster: &Cluster) -> Result<Option<String>, ClusterError> {
    Ok(service()
        .get(cluster)
        .await?
        .and_then(|service| service.data["spec"]["type"].as_str().map(Into::into)))
}

/// For verbs that write: they begin only if every cluster can be asked.
pub(crate) async fn reach_all(contexts: &Contexts) -> Result<Vec<Cluster>, Stop> {
    let connections = connect(&contexts.clusters()).await.into_iter();
    connections.map(|(context, cluster)| cluster.map_err(in_context(&context))).collect()
}

/// The cluster of one context.
pub(crate) async fn reach_one(flags: &ClusterArgs, context: &str) -> Result<Cluster, Stop> {
    let mut connections = connect(&ClusterArgs { contexts: vec![context.into()], ..flags.clone() }).await;
    match connections.pop() {
        Some((name, cluster)) if connections.is_empty() && !context.trim().is_empty() => {
            cluster.map_err(in_context(&name))
        }
        _ => Err(Stop::new(
            Exit::Usage,
            printable(&format!(
                "{context:?} is not the name of one context: pass exactly one kubeconfig context"
            )),
        )),
    }
}

pub(crate) fn in_context(context: &str) -> impl Fn(ClusterError) -> Stop {
    move |error| Stop::new(Exit::Unreachable, printable(&format!("{context}: {error}")))
}

/// Tells one step of a verb that writes.
fn tell(cluster: &Cluster, step: &str, dry_run: bool) -> Result<(), Stop> {
    print(&format!("{}: {step}{}\n", cluster.context, if dry_run { " (dry run)" } else { "" }))
}

/// Deletes objects one after the other, and tells each.
async fn delete(cluster: &Cluster, objects: &[Named], dry_run: bool) -> Result<(), Stop> {
    for object in objects {
        if !dry_run {
            object.delete(cluster).await.map_err(in_context(&cluster.context))?;
        }
        tell(cluster, &format!("{object} deleted"), dry_run)?;
    }
    Ok(())
}

async fn wait_until_gone(cluster: &Cluster, objects: &[Named]) -> Result<(), Stop> {
    let deadline = tokio::time::Instant::now() + GONE_WITHIN;
    for object in objects {
        while object.get(cluster).await.map_err(in_context(&cluster.context))?.is_some() {
            if tokio::time::Instant::now() > deadline {
                let describe = object.kubectl(cluster, "describe");
                return Err(Stop::failure(format!(
                    "timed out waiting for {object} to be deleted. Find out what blocks the deletion, \
                     then run this command again:\n  {describe}"
                )));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
    Ok(())
}
