//! `flagship check`: would a failover succeed? Reads and asks, and changes nothing.

mod cache;
pub(crate) mod certificates;
mod clocks;
mod commits;
mod daemon;
mod database;
mod failover;
mod guard;
mod links;
mod objects;
mod preflight;
pub(crate) mod report;
pub(crate) mod rights;
#[cfg(test)]
mod tests;
mod tracking;
mod voters;

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::internal::MultiCluster;
use futures::future::join_all;

use crate::args::{CheckArgs, CheckOutput};
use crate::bounded::{REQUESTS, bounded};
use crate::cluster::{Cluster, ClusterError, Member, connect, is_refused_copy, member_name};
use crate::exit::{Exit, Stop};
use crate::hints::Hints;
use crate::manifests;
use crate::out::print;
use crate::style::{Style, counted};
use crate::workloads;
use objects::Located;
use report::{Finding, Report, Topic};

pub(crate) async fn run(args: &CheckArgs) -> Result<Exit, Stop> {
    let report = Report::new(findings(args).await);
    let text = match args.output {
        CheckOutput::Table => report.render(Style::detect()),
        CheckOutput::Json => {
            let json = serde_json::to_string_pretty(&report);
            json.map_err(|error| Stop::failure(format!("cannot serialize the report: {error}")))? + "\n"
        }
    };
    print(&text)?;
    Ok(report.exit())
}

async fn findings(args: &CheckArgs) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut clusters = Vec::new();
    let selected = args.selected();
    for (context, cluster) in connect(&selected).await {
        match cluster {
            Ok(cluster) => clusters.push(cluster),
            Err(error) => findings.push(unreachable(&context, error)),
        }
    }
    let cached: Vec<Cluster> = clusters.iter().map(cache::cached).collect();
    let reads =
        clusters.iter().zip(&cached).map(async |(live, cached)| (cached, read(args, live, cached).await));
    let found = join_all(reads).await;
    let mut objects = Vec::new();
    let mut reachable = Vec::new();
    for (cluster, result) in found {
        match result {
            Ok(found) => {
                let count = counted(found.len(), "MultiCluster");
                let message =
                    format!("{}: API server {} is reachable, {count}", cluster.context, cluster.server);
                findings.push(match found.is_empty() {
                    false => Finding::ok(Topic::Clusters, message),
                    true => Finding::warn(
                        Topic::Clusters,
                        message,
                        match selected.may_miss_namespaces() { true => "create this cluster's MultiCluster, or search all namespaces: flagship check -A", false => "create this cluster's MultiCluster, or remove the cluster from --context", },
                    ),
                });
                objects.extend(found);
                reachable.push(cluster);
            }
            Err(error) => findings.push(unreachable(&cluster.context, error)),
        }
    }
    objects.sort_by(|one, other| one.fleet.cmp(&other.fleet));
    let copies = take_refused_copies(&mut objects);
    let hints = Hints::new(&selected);
    findings.extend(by_fleet(&copies, &hints, |copies| {
        copies.iter().flat_map(|copy| objects::state(copy, None, false)).collect()
    }));
    findings.extend(by_fleet(&objects, &hints, objects::check));
    findings.extend(by_fleet(&objects, &hints, |fleet| fleet.iter().filter_map(tracking::check).collect()));
    findings.extend(by_fleet(&objects, &hints, voters::check));
    findings.extend(by_fleet(&objects, &hints, guard::check));
    findings.extend(by_fleet(&objects, &hints, database::agreement));
    // First, as it measures a round trip.
    findings.extend(measure_clocks(&reachable).await);
    let rights = reachable.iter().map(|cluster| {
        let own: Vec<&Located> = objects.iter().filter(|object| object.context == cluster.context).collect();
        async move { rights::check(cluster, &own, &args.service_account).await }
    });
    // Concurrently, so the wait for unreachable addresses adds no time.
    let (links, rights, preflights, databases) = tokio::join!(
        Box::pin(certificates_and_links(args, &reachable, &objects)),
        join_all(rights),
        Box::pin(preflight::check(&reachable, &objects, &args.service_account)),
        Box::pin(database::check(&reachable, &objects)),
    );
    findings.extend(links.into_iter().chain(rights.into_iter().flatten()).chain(preflights).chain(databases));
    // The daemons also report the warnings about a database object that were just found by reading it.
    let known: BTreeSet<String> = findings.iter().filter_map(|one| one.hint.clone()).collect();
    let is_new = |one: &Finding| {
        one.topic != Topic::Objects || one.hint.as_ref().is_none_or(|hint| !known.contains(hint))
    };
    findings.extend(failover::check(&objects, &hints).into_iter().filter(is_new));
    findings.into_iter().map(|finding| finding.completed(&hints)).collect()
}

fn take_refused_copies(objects: &mut Vec<Located>) -> Vec<Located> {
    let is_copy = |one: &Located| {
        let in_its_cluster = objects.iter().filter(|other| other.context == one.context);
        is_refused_copy(&one.object, in_its_cluster.map(|other| &other.object))
    };
    let mut are_copies = objects.iter().map(is_copy).collect::<Vec<_>>().into_iter();
    objects.extract_if(.., |_| are_copies.next() == Some(true)).collect()
}

/// Checks each fleet of these sorted objects. Members with cluster identities have the same names in all fleets, so their
/// findings name the fleet, and so do suggested commands if there are several.
fn by_fleet(objects: &[Located], hints: &Hints, check: impl Fn(&[Located]) -> Vec<Finding>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for members in objects.chunk_by(|one, other| one.fleet == other.fleet) {
        let Some(Located { fleet, object, .. }) = members.first() else { continue };
        let hints = hints.of_fleet((members.len() < objects.len()).then_some(fleet));
        for mut finding in check(members) {
            if object.uses_cluster_identity() && !finding.message.starts_with(&format!("{fleet}:")) {
                finding.message = format!("{fleet}: {}", finding.message);
            }
            findings.push(finding.completed(&hints));
        }
    }
    findings
}

fn unreachable(context: &str, error: ClusterError) -> Finding {
    Finding::fail(Topic::Clusters, format!("{context}: {}", error.what), error.next)
}

/// `live` is not cached: whether a daemon runs shows only in a second read.
async fn read(args: &CheckArgs, live: &Cluster, cluster: &Cluster) -> Result<Vec<Located>, ClusterError> {
    let members = live.members().await?;
    let lockdown = &daemon::lockdown(cluster, args).await;
    let seen = workloads::of_all(cluster, members.iter().map(|one| &one.object).collect()).await;
    Ok(bounded(
        REQUESTS,
        members.into_iter().map(async |Member { object, lease }| {
            let name = member_name(&object, &cluster.context).to_owned();
            let namespace = object.metadata.namespace.clone().unwrap_or_default();
            let payload = manifests::of(cluster, &namespace, &object.spec).await;
            Located {
                context: cluster.context.clone(),
                name,
                fleet: object.fleet(),
                account: lockdown.restrict(&object.spec.apply.destination()).service_account,
                namespace,
                workloads: seen.get(&workloads::key(&object)).cloned().unwrap_or_default(),
                object,
                payload,
                renewal: lease.renewal,
                lease_namespace: lease.namespace,
                cluster: cluster.kubectl.clone(),
            }
        }),
    )
    .await)
}

async fn certificates_and_links(
    args: &CheckArgs,
    clusters: &[&Cluster],
    objects: &[Located],
) -> Vec<Finding> {
    let (mut materials, mut findings) = match &args.tls_dir {
        Some(dir) => certificates::from_directory(dir),
        None => (Vec::new(), Vec::new()),
    };
    // With a directory given, Secrets add to it but need not be there.
    let mut could_ask = true;
    let mut without_secret = BTreeSet::new();
    let secrets = clusters.iter().map(|cluster| {
        let own = objects.iter().filter(|one| one.context == cluster.context).map(|one| &one.object);
        secrets(&args.secret, &args.service_account, cluster, own.collect())
    });
    let secrets = join_all(secrets).await;
    for (cluster, secrets) in clusters.iter().zip(secrets) {
        let Some(secrets) = secrets else {
            let message = format!(
                "{}: the daemon mounts no Secret, so its certificates come from another source, such as a \
                 sidecar or CSI driver",
                cluster.context
            );
            findings.push(Finding::ok(Topic::Certificates, message));
            without_secret.insert(&cluster.context);
            continue;
        };
        for secret in secrets {
            match secret {
                Ok(material) => materials.extend(material),
                Err(finding) => {
                    could_ask = false;
                    findings.push(finding);
                }
            }
        }
    }
    let pki = certificates::authority_directory(args.tls_dir.as_deref());
    let expected =
        |object: &Located| (could_ask || args.tls_dir.is_some()) && !without_secret.contains(&object.context);
    findings.extend(certificates::check(&materials, objects, expected, pki));
    findings.extend(by_fleet(objects, &Hints::new(&args.selected()), links::by_status));
    findings.extend(links::by_dialling(objects, &materials).await);
    findings
}

/// The Secrets that may hold the certificates of a cluster's members; `None` if its daemon mounts none.
pub(crate) async fn secrets(
    secret: &str,
    service_account: &str,
    cluster: &Cluster,
    objects: Vec<&MultiCluster>,
) -> Option<Vec<Result<Option<certificates::Material>, Finding>>> {
    if certificates::needs_no_secret(cluster, service_account).await {
        return None;
    }
    let daemon = service_account.split(':').next().unwrap_or_default();
    let mut places = BTreeMap::from([(secret.to_owned(), BTreeSet::from([daemon]))]);
    for object in objects {
        if object.uses_cluster_identity() {
            // It is in the daemon's namespace, as is a Secret with both kinds of URI.
            places.entry(flagship_types::ClusterIdentity::SECRET.into()).or_default().insert(daemon);
            continue;
        }
        // A member's name has the form of any object's, and not every callsign makes one.
        let own = Some(format!("{secret}-{}", object.fleet()))
            .filter(|name| flagship_types::MemberName::new(name).is_ok());
        for name in own.into_iter().chain([secret.to_owned()]) {
            places
                .entry(name)
                .or_default()
                .extend([daemon, object.metadata.namespace.as_deref().unwrap_or_default()]);
        }
    }
    let reads = places.iter().map(|(name, namespaces)| certificates::from_secret(cluster, namespaces, name));
    Some(bounded(REQUESTS, reads).await)
}

async fn measure_clocks(clusters: &[&Cluster]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut offsets = Vec::new();
    for measured in join_all(clusters.iter().map(|cluster| clocks::measure(cluster))).await {
        match measured {
            Ok(offset) => offsets.push(offset),
            Err(finding) => findings.push(finding),
        }
    }
    findings.extend(clocks::compare(&offsets));
    findings
}
