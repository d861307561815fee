//! The daemons' preflight checks, run now with the caller's credentials: a status says nothing of nodes, and a standby's
//! own trial may be minutes old.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_payload::{
    ApiError, Check, IGNORE_PREFLIGHT_ANNOTATION, Inventory, Obstacle, Owner, Severity, VolumeAccess,
};
use flagship_types::Term;
use futures::future::join_all;
use kube::ResourceExt as _;

use super::objects::Located;
use super::report::{Finding, Topic};
use super::rights::may_retain_volumes;
use crate::bounded::bounded;
use crate::cluster::Cluster;
use crate::hints::as_text;
use crate::manifests;

/// Members checked concurrently in one cluster. Each sends several requests at a time.
const MEMBERS: usize = 8;

pub(super) async fn check(clusters: &[&Cluster], objects: &[Located], daemon: &str) -> Vec<Finding> {
    let per_cluster = clusters.iter().map(async |cluster| {
        // Shared, so the served kinds are discovered once.
        let payloads = &cluster.engine();
        let mut checks = Vec::new();
        for one in objects.iter().filter(|one| one.context == cluster.context) {
            checks.push(async move { (one, Box::pin(obstacles(cluster, payloads, one, daemon)).await) });
        }
        bounded(MEMBERS, checks).await
    });
    let results: Vec<_> = join_all(per_cluster).await.into_iter().flatten().collect();
    let has_successor = |callsign: &str| {
        let mut standbys = results.iter().filter(|(one, _)| one.callsign() == callsign && is_successor(one));
        standbys.any(|(_, found)| found.iter().flatten().all(|obstacle| obstacle.severity < Severity::Fatal))
    };
    let mut findings = Vec::new();
    for (one, result) in &results {
        let about = |text: &str| format!("{}: in {}, {}", one.callsign(), one.name, as_text(text));
        if let Err(error) = result {
            findings.push(Finding::warn(
                Topic::Failover,
                about(&format!(
                    "the checks of whether the payload could start or stop there did not finish: {error}"
                )),
                "run the check again",
            ));
        }
        for obstacle in result.iter().flatten() {
            let blocks_all = matches!(
                obstacle.check,
                Check::UnreachableNodes | Check::Unmanaged | Check::Rollout | Check::Volumes
            ) || !has_successor(one.callsign());
            let finding = if obstacle.severity == Severity::Fatal && blocks_all {
                Finding::fail
            } else {
                Finding::warn
            };
            let remedy = if obstacle.remedy.is_empty() { "docs/preflight.md" } else { &obstacle.remedy };
            findings.push(finding(Topic::Failover, about(&obstacle.cause), remedy));
        }
    }
    findings
}

fn is_successor(one: &Located) -> bool {
    one.object.spec.settings().is_ok_and(|settings| settings.candidate && !settings.suspend)
        && one.object.status.as_ref().is_some_and(|status| !status.leading && status.inventory.is_empty())
}

/// Another check repeats the warnings that fit into the member's conditions.
fn is_unreported_reference(obstacle: &Obstacle, status: &MultiClusterStatus) -> bool {
    let is_reported =
        || status.conditions.iter().any(|condition| condition.message.contains(&obstacle.cause));
    obstacle.is_unresolved_reference() && (obstacle.severity > Severity::Warning || !is_reported())
}

async fn obstacles(
    context: &Cluster,
    cluster: &flagship_payload::Cluster,
    one: &Located,
    daemon: &str,
) -> Result<Vec<Obstacle>, ApiError> {
    let (spec, mut found) = (&one.object.spec, Vec::new());
    // Only the daemon can reach a remote cluster.
    let Some(status) = one.object.status.as_ref().filter(|_| spec.apply.kube_config.is_none()) else {
        return Ok(found);
    };
    let owner = Owner {
        namespace: one.namespace.clone(),
        name: one.object.metadata.name.clone().unwrap_or_default(),
    };
    if !status.inventory.is_empty() {
        let inventory = Inventory::from_status(&status.inventory);
        found.extend(cluster.stranded_pods(&owner, &inventory).await?);
        if inventory.iter().any(|(id, _)| id.is_custom_resource()) {
            let access = VolumeAccess::MayRetain(may_retain_volumes(context, one, daemon).await);
            found.extend(cluster.volumes_at_risk(&owner, &inventory, access).await?);
        }
    }
    // Other checks report a payload that is invalid or refused.
    if let Some(plan) = manifests::plan(cluster, &owner, spec).await {
        found.extend(cluster.unmanaged_workloads(&plan).await?);
        found.extend(cluster.paused_with_pods(&plan).await?);
        if is_successor(one) {
            let checked =
                cluster.examine(&plan, Term::NONE, true, &flagship_payload::Progress::default()).await;
            // Admission may depend on who asks, so the daemon's own result counts for it. References do not.
            found.extend(
                cluster
                    .preflight_start(&plan, &checked)
                    .await?
                    .into_iter()
                    .filter(|one| one.check != Check::Admission || is_unreported_reference(one, status)),
            );
        }
    }
    let ignored = one.object.annotations().get(IGNORE_PREFLIGHT_ANNOTATION).map_or("", String::as_str);
    // An override lets a move begin, but makes no stop finish.
    let is_overridden = |check: Check| {
        matches!(check, Check::Admission | Check::Nodes | Check::Quota | Check::Volumes)
            && check.is_in(ignored)
    };
    for obstacle in found.iter_mut().filter(|obstacle| is_overridden(obstacle.check)) {
        obstacle.severity = Severity::Warning;
    }
    Ok(found)
}
