//! `flagship undrain`: removes what a drain left. It moves nothing: rank and `failback` decide again.

use flagship_k8s_api::DRAINED_ANNOTATION;
use serde_json::json;

use super::{residents, scope};
use crate::bounded::{REQUESTS, bounded};
use crate::exit::{Exit, Stop};
use crate::operator::args::DrainedCluster;
use crate::operator::scene::{Found, Scene};
use crate::operator::survey::{Survey, Tally};
use crate::style::counted;

/// Shown in Events and in the history.
const REASON: &str = "undrain";

pub(crate) async fn run(args: &DrainedCluster) -> Result<Exit, Stop> {
    let survey = Survey::look(&args.clusters()).await?;
    let (cluster, mut drained) = residents(&survey, args)?;
    drained.retain(|(_, member)| member.drain.is_some());
    let results = bounded(REQUESTS, drained.iter().map(|(scene, member)| undrain(scene, member))).await;
    let mut tally = Tally::default();
    for ((scene, member), result) in drained.iter().zip(results) {
        if let Err(stop) = result {
            tally.fail(scene, &format!("{} is still drained: {}", member.name, stop.message));
        }
    }
    let context = scope(cluster);
    let done = match drained.len() {
        0 => format!("{context} is not drained"),
        members => {
            format!(
                "{} undrained in {context}; the normal rank and failback rules apply again, so payloads \
                 may move back",
                counted(members, "member")
            )
        }
    };
    tally.finish(
        &survey,
        &done,
        &format!("{context} is still partly drained. Fix these problems and run the command again"),
    )
}

/// The annotation goes last: it is the only record that the drain moved this lead.
async fn undrain(scene: &Scene, member: &Found) -> Result<(), Stop> {
    let moved = member.drain.as_ref().and_then(|drain| drain.term).filter(|_| !member.status.leading);
    let is_led = !scene.view.leaders.is_empty() || scene.view.followed.is_some();
    if let Some(term) = moved.filter(|_| is_led) {
        let leader = scene.leader()?;
        // A later term is the work of a later switchover, which stays in force.
        let follows_drain = leader.status.held_term == term.checked_add(1);
        if leader.status.chosen && !follows_drain {
            let (callsign, leader) = (&scene.view.callsign, &leader.name);
            scene.say(&format!(
                "{callsign}: {leader} remains the leader, because a switchover chose it after the drain"
            ))?;
        } else {
            leader.unpin(REASON).await?;
        }
        if member.spec.rank > leader.spec.rank {
            member.let_rank_decide(REASON).await?;
        }
    }
    member.annotate(json!({ DRAINED_ANNOTATION: null })).await
}
