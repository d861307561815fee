//! `flagship drain`: marks every member in a cluster as drained, then moves their leads by switchovers.
//!
//! All state is in the annotations, which are written first, so an interrupted drain can be run again.

mod moves;
pub(crate) mod undrain;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus};
use flagship_k8s_api::{DRAINED_ANNOTATION, Drain};
use kube::ResourceExt as _;
use serde_json::json;

use super::args::{DrainArgs, DrainedCluster};
use super::scene::{ANSWER_TIMEOUT, Found, Scene};
use super::survey::{Survey, Tally};
use crate::bounded::{REQUESTS, bounded};
use crate::cluster::Cluster;
use crate::exit::{Exit, Stop};
use crate::hints::quoted;
use crate::out::{print, regardless};
use crate::selection::ambiguous;
use crate::style::counted;

/// Between two lists of all MultiClusters.
const LIST_AGAIN: Duration = Duration::from_millis(500);

/// A member in the cluster, and its fleet.
type Resident<'a> = (&'a Scene, &'a Found);

pub(crate) async fn run(args: &DrainArgs) -> Result<Exit, Stop> {
    let survey = Survey::look(&args.cluster.clusters()).await?;
    let (cluster, residents) = residents(&survey, &args.cluster)?;
    let (context, mut tally) = (&cluster.context, Tally::default());
    let leads = residents.iter().filter(|(_, member)| member.status.leading).count();
    print(&format!(
        "{context} has {} and leads {}\n",
        counted(residents.len(), "member"),
        counted(leads, "fleet")
    ))?;
    residents.iter().try_for_each(|(scene, member)| note_database(scene, member))?;
    // A closed terminal must not end a drain between two fleets.
    regardless(async {
        if args.dry_run {
            return move_leads(args, &residents, &mut tally).await;
        }
        let marked = mark_all(args, &residents, &mut tally).await;
        await_confirmations(cluster, &marked, &mut tally).await?;
        move_leads(args, &marked, &mut tally).await?;
        verify(cluster, &mut tally).await
    })
    .await?;
    let (drained, context) = (scope(cluster), quoted(context));
    let (done, failed) = match args.dry_run {
        true => (
            format!("{drained} can be drained. Nothing was changed"),
            format!("Nothing was changed. A drain of {drained} would be incomplete"),
        ),
        false => (
            format!("{drained} is drained. To undo this: flagship undrain {context}"),
            format!("The drain of {drained} is incomplete. Fix these problems and run it again"),
        ),
    };
    tally.finish(&survey, &done, &failed)
}

/// A drained cluster is usually shut down next, which a database notices.
fn note_database(scene: &Scene, member: &Found) -> Result<(), Stop> {
    let Some(database) = &member.spec.database else { return Ok(()) };
    let effect = match database.durability {
        Some(flagship_k8s_api::Durability::Strict) => "commits hang",
        _ => "new commits exist in only one cluster",
    };
    scene.say(&format!(
        "{}: {} keeps its copy of the database. While that is down, {effect}",
        scene.view.callsign, member.name
    ))
}

/// The cluster, or the part of it that `--fleet` or `-n` selects.
fn scope(cluster: &Cluster) -> String {
    let context = &cluster.context;
    match (&cluster.fleet, &cluster.namespace) {
        (Some(fleet), _) => format!("fleet {fleet} in {context}"),
        (None, Some(namespace)) => format!("namespace {namespace} in {context}"),
        (None, None) => context.clone(),
    }
}

fn residents<'a>(
    survey: &'a Survey,
    named: &DrainedCluster,
) -> Result<(&'a Cluster, Vec<Resident<'a>>), Stop> {
    let context = &named.cluster;
    if let Some((_, reason)) = survey.unreachable.iter().find(|(other, _)| other == context) {
        return Err(Stop::new(Exit::Unreachable, format!("{context}: {reason}")));
    }
    if named.fleet.is_some() && survey.scenes.len() > 1 {
        return Err(ambiguous(survey.scenes.iter().map(|scene| scene.view.callsign.as_str())));
    }
    let all = survey.scenes.iter().flat_map(|scene| scene.found.iter().map(move |member| (scene, member)));
    let residents: Vec<Resident<'a>> = all.filter(|(_, member)| member.cluster.context == *context).collect();
    match residents.first() {
        Some(&(_, member)) => Ok((&member.cluster, residents)),
        None => {
            let fleet = named.fleet.as_ref().map(|fleet| format!(" of fleet {fleet}")).unwrap_or_default();
            Err(Stop::new(Exit::NotFound, format!("no MultiCluster{fleet} found in {context}")))
        }
    }
}

/// Returns the members that have the annotation now.
async fn mark_all<'a>(args: &DrainArgs, residents: &[Resident<'a>], tally: &mut Tally) -> Vec<Resident<'a>> {
    let results = bounded(REQUESTS, residents.iter().map(|(_, member)| mark(args, member))).await;
    let mut marked = Vec::new();
    for (&(scene, member), result) in residents.iter().zip(results) {
        match result {
            Ok(()) => marked.push((scene, member)),
            Err(stop) => tally.fail(scene, &format!("{} was not drained: {}", member.name, stop.message)),
        }
    }
    marked
}

async fn mark(args: &DrainArgs, member: &Found) -> Result<(), Stop> {
    let before = member.drain.clone().unwrap_or_default();
    // `undrain` still needs the term of a lead that an earlier run moved.
    let term = member.status.held_term.or(before.term);
    let drain = Drain::new(args.reason.as_deref().unwrap_or(&before.reason), term);
    if member.drain.as_ref() == Some(&drain) {
        return Ok(());
    }
    member.annotate(json!({ DRAINED_ANNOTATION: drain.to_value() })).await
}

fn key(object: &MultiCluster) -> (String, String) {
    (object.namespace().unwrap_or_default(), object.name_any())
}

/// A daemon that is down or has not joined reads the annotation before it can lead, so only the others have to confirm.
async fn await_confirmations(
    cluster: &Cluster,
    marked: &[Resident<'_>],
    tally: &mut Tally,
) -> Result<(), Stop> {
    let has_joined = |member: &Found| member.status.role.as_deref().is_some_and(|role| role != "Joining");
    let mut waiting = marked.to_vec();
    waiting.retain(|(_, member)| member.alive && has_joined(member));
    let mut progressed = Instant::now();
    while !waiting.is_empty() && progressed.elapsed() < ANSWER_TIMEOUT {
        let objects = cluster.objects().await.unwrap_or_default();
        let confirms =
            |object: &&MultiCluster| object.status.as_ref().is_some_and(MultiClusterStatus::confirms_drain);
        let confirmed: BTreeSet<_> = objects.iter().filter(confirms).map(key).collect();
        let before = waiting.len();
        waiting.retain(|(_, member)| !confirmed.contains(&(member.namespace.clone(), member.object.clone())));
        if waiting.len() < before {
            progressed = Instant::now();
        } else {
            tokio::time::sleep(LIST_AGAIN).await;
        }
    }
    for (scene, member) in &waiting {
        let name = &member.name;
        tally.fail(
            scene,
            &format!(
                "{name} did not confirm the drain, so it may become the leader again. Its daemon may be \
                 too old to support drains; if so, upgrade its daemon"
            ),
        );
    }
    print(&format!("{} marked as drained\n", counted(marked.len() - waiting.len(), "member")))
}

async fn move_leads(args: &DrainArgs, residents: &[Resident<'_>], tally: &mut Tally) -> Result<(), Stop> {
    let was_moved = |member: &Found| {
        !args.dry_run && member.alive && member.drain.as_ref().is_some_and(|drain| drain.term.is_some())
    };
    let mut leads = residents.to_vec();
    leads.retain(|(_, member)| member.status.leading || was_moved(member));
    // Moves that an interrupted run left under way count towards --parallel.
    leads.sort_by_key(|(_, member)| moves::holds_lead(&member.status));
    let (total, finished) = (leads.len(), &AtomicUsize::new(0));
    let moves = leads.iter().map(|&(scene, member)| async move {
        let result = Box::pin(moves::move_lead(args, scene, member)).await;
        let line = result.as_ref().map_or_else(|stop| format!("FAILED: {}", stop.message), Clone::clone);
        let number = finished.fetch_add(1, Ordering::Relaxed) + 1;
        scene.say(&format!("[{number}/{total}] {}: {line}", scene.view.callsign)).and(result)
    });
    for ((scene, _), result) in leads.iter().zip(bounded(args.parallel.into(), moves).await) {
        if let Err(stop) = result {
            tally.fail(scene, &stop.message);
        }
    }
    Ok(())
}

/// A lead may have returned, or a MultiCluster have been created, while the others moved.
async fn verify(cluster: &Cluster, tally: &mut Tally) -> Result<(), Stop> {
    let objects = cluster.objects().await.map_err(|error| {
        Stop::new(Exit::Unreachable, format!("cannot verify the drain of {}: {error}", cluster.context))
    })?;
    for object in objects {
        let (callsign, name) = (&object.fleet(), object.name_any());
        if object.drain().is_none() {
            let problem = format!(
                "MultiCluster {name} is not marked as drained: someone created or undrained it while this \
                 command ran. Running the drain again marks it"
            );
            tally.fail_once(callsign, problem);
        } else if object.status.as_ref().is_some_and(|status| status.leading) {
            tally.fail_once(callsign, format!("{name} became the leader during the drain"));
        }
    }
    Ok(())
}
