//! `flagship migrate`: ends the proof of concept in all clusters of a fleet, and marks its running payload as
//! Flagship's. Whatever interrupts it, it can be run again.

mod obstacles;
mod predecessor;
mod site;

use std::collections::BTreeSet;

use flagship_k8s_api::{FIELD_MANAGER, FINALIZER, MULTICLUSTER_LABEL, owner_label};
use futures::future::try_join_all;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use super::args::MigrateArgs;
use super::objects::Named;
use super::{delete, in_context, reach_all, tell, wait_until_gone};
use crate::cluster::{Cluster, ClusterError};
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::out::print;
use crate::style::{Style, printable, wrap};
pub(super) use predecessor::Predecessor;
use site::{Member, Origin, Site};

pub(crate) async fn run(args: &MigrateArgs) -> Result<Exit, Stop> {
    let clusters = reach_all(&args.contexts).await?;
    let mut sites = survey(&clusters, args, "nothing was changed").await?;
    if sites.iter().all(|site| site.predecessor.all().next().is_none()) {
        print("Nothing to migrate: the old kube-vip-multi-cluster controller was not found.\n")?;
        return Ok(Exit::Success);
    }
    // A standby starts the payload the moment its leader ends, so all lose their rights before any is stopped.
    for site in &sites {
        delete(site.cluster, &site.predecessor.wildcard, args.dry_run).await?;
    }
    for site in &sites {
        delete(site.cluster, &site.predecessor.controller, args.dry_run).await?;
    }
    if !args.dry_run {
        try_join_all(sites.iter().map(|site| wait_until_gone(site.cluster, &site.predecessor.pods))).await?;
        // Only now does the payload stay where it is.
        let outcome = "the migration is incomplete. The old kube-vip-multi-cluster controller is stopped, \
             so your application keeps running but cannot fail over. Fix the following and run this \
             command again";
        sites = survey(&clusters, args, outcome).await?;
    }
    for site in &sites {
        for member in site.members.iter().filter(|member| member.is_old) {
            take_over(site.cluster, member, args.dry_run).await?;
        }
        delete(site.cluster, &site.predecessor.rest, args.dry_run).await?;
    }
    print(&next_steps(&sites))?;
    Ok(Exit::Success)
}

/// Reads all clusters, and stops if anything is in the way.
async fn survey<'a>(
    clusters: &'a [Cluster],
    args: &MigrateArgs,
    outcome: &str,
) -> Result<Vec<Site<'a>>, Stop> {
    let read = async |cluster: &'a Cluster| {
        Site::read(cluster, &args.drop).await.map_err(in_context(&cluster.context))
    };
    let sites = try_join_all(clusters.iter().map(read)).await?;
    let width = Style::detect().width;
    let obstacles: Vec<String> =
        obstacles::find(&sites, args).iter().map(|text| wrap(text, 2, 2, width)).collect();
    if obstacles.is_empty() {
        return Ok(sites);
    }
    Err(Stop::failure(format!("{outcome}:\n- {}", obstacles.join("\n- "))))
}

async fn take_over(cluster: &Cluster, member: &Member, dry_run: bool) -> Result<(), Stop> {
    let failed = in_context(&cluster.context);
    let unmarked =
        member.payload.iter().filter(|part| matches!(part.origin, Origin::Predecessor | Origin::Stranger));
    for part in unmarked.filter(|_| !member.is_dropped) {
        if !dry_run {
            adopt(cluster, &part.name, &member.name).await.map_err(&failed)?;
        }
        tell(cluster, &format!("{} adopted by {}", part.name, member.name), dry_run)?;
    }
    // Last, as the old finalizer is what tells the next run that there is work left.
    if !dry_run {
        replace_finalizer(cluster, member).await.map_err(&failed)?;
    }
    match member.is_dropped {
        true => delete(cluster, std::slice::from_ref(&member.name), dry_run).await,
        false => tell(cluster, &format!("{} now has Flagship's finalizer", member.name), dry_run),
    }
}

/// Gives an object the label and the field manager by which a daemon knows its payload. Only metadata changes.
async fn adopt(cluster: &Cluster, object: &Named, owner: &Named) -> Result<(), ClusterError> {
    let Some(live) = object.get(cluster).await? else { return Ok(()) };
    let marks = Patch::Apply(json!({
        "apiVersion": object.kind.api_version, "kind": object.kind.kind,
        "metadata": {
            // With the uid, an object that has just been deleted is not created.
            "name": object.name, "uid": live.uid(),
            "labels": {MULTICLUSTER_LABEL: owner_label(&owner.namespace, &owner.name)},
        },
    }));
    let is_marked =
        live.managed_fields().iter().any(|fields| fields.manager.as_deref() == Some(FIELD_MANAGER));
    let mut marked = match is_marked {
        // To apply the marks alone would take away every field that a daemon has applied.
        true => live,
        false => {
            cluster
                .call(object.api(cluster).patch(&object.name, &PatchParams::apply(FIELD_MANAGER), &marks))
                .await?
        }
    };
    // While the proof of concept or a tool owns the fields, every edit of the payload is a conflict.
    marked
        .managed_fields_mut()
        .retain(|fields| !predecessor::wrote(fields) && !flagship_payload::is_tool(fields));
    let metadata =
        json!({"managedFields": marked.managed_fields(), "resourceVersion": marked.resource_version()});
    object.merge(cluster, &json!({"metadata": metadata})).await
}

async fn replace_finalizer(cluster: &Cluster, member: &Member) -> Result<(), ClusterError> {
    let Some(mut object) = member.name.get(cluster).await? else { return Ok(()) };
    let finalizers = object.finalizers_mut();
    finalizers.retain(|finalizer| finalizer != predecessor::FINALIZER);
    if !member.is_dropped && !finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
        finalizers.push(FINALIZER.into());
    }
    let metadata = json!({"finalizers": object.finalizers(), "resourceVersion": object.resource_version()});
    member.name.merge(cluster, &json!({"metadata": metadata})).await
}

/// Where the payload runs comes first: a member with `ready: true` that hears nobody would start a second one.
fn next_steps(sites: &[Site<'_>]) -> String {
    let (running, idle): (Vec<_>, Vec<_>) = sites.iter().partition(|site| site.runs());
    let mut text = String::from(
        "\nThere is no failover until Flagship is installed. Create its certificates\n(docs/migrate.md), \
         and add --image with your image to the commands below.\n",
    );
    for (sites, when) in [
        (running, "First install it in the clusters that run a payload, and wait until it is ready"),
        (idle, "Install it last in the clusters that run no payload, or they may start a second copy"),
    ] {
        if !sites.is_empty() {
            let commands: Vec<String> = sites.into_iter().map(install_command).collect();
            text += &format!("{when}:\n  {}\n", commands.join("\n  "));
        }
    }
    text
}

/// With the rights that take the place of the wildcard.
fn install_command(site: &Site<'_>) -> String {
    let namespaces: BTreeSet<&str> = site.kept().flat_map(Member::namespaces).collect();
    let crosses = site
        .kept()
        .any(|member| member.payload.iter().any(|part| part.name.namespace != member.name.namespace));
    let mut command = format!("{} install", crate::program());
    if namespaces.iter().any(|namespace| *namespace != "default") {
        command += &format!(" --namespaces {}", quoted(&Vec::from_iter(namespaces).join(",")));
    }
    if let Some(kept) = site.service_type.as_deref().filter(|now| *now != "LoadBalancer") {
        command += &format!(" --service-type {}", quoted(kept));
    }
    if crosses {
        command += " --allow-cross-namespace";
    }
    printable(&format!("{command} | {} apply -f -", site.cluster.kubectl))
}
