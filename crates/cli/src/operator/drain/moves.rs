//! Moves one lead off a drained member.

use std::time::{Duration, Instant};

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{OrderAnswer, OrderKind};
use flagship_types::format_duration;

use crate::exit::Stop;
use crate::hints::as_text;
use crate::operator::args::DrainArgs;
use crate::operator::primary::UNCONFIRMED;
use crate::operator::scene::{Found, POLL, Scene, order};
use crate::operator::switchover::{follow, other_settings, unfit, warnings};
use crate::out::captured;

/// Whether it leads and has not begun to stop.
pub(super) fn holds_lead(status: &MultiClusterStatus) -> bool {
    status.leading && status.stopping.is_none()
}

/// Returns a sentence on where the lead is now, or would be.
pub(super) async fn move_lead(args: &DrainArgs, scene: &Scene, member: &Found) -> Result<String, Stop> {
    let began = Instant::now();
    // Other fleets may have taken minutes since the clusters were listed.
    let member = &Found { status: read(member).await?, ..member.clone() };
    let target = match holds_lead(&member.status) || !member.alive {
        true => request(args, scene, member).await?,
        false => None,
    };
    let target = match (target, args.dry_run) {
        (Some(target), true) => {
            return Ok(format!("{target} passed the checks for taking over, and would become the leader"));
        }
        (None, true) => return Ok(format!("{} is already giving up leadership", member.name)),
        (Some(target), false) => {
            let callsign = &scene.view.callsign;
            scene.say(&format!(
                "{callsign}: {target} passed the checks for taking over; {} is handing over leadership to \
                 {target}",
                member.name
            ))?;
            target
        }
        (None, false) => successor(member, args.timeout).await?,
    };
    let (followed, _steps) = captured(follow(scene, member, &target, began, args.timeout)).await;
    Ok(match followed? {
        Some(_) => format!("{target} leads and is ready ({:.1}s)", began.elapsed().as_secs_f64()),
        None if member.status.database.is_some() => format!("{target} leads; {UNCONFIRMED}"),
        None => format!("{target} leads; to also wait for its payload, add its cluster to --context"),
    })
}

async fn read(member: &Found) -> Result<MultiClusterStatus, Stop> {
    member.read().await.map_err(|error| Stop::failure(format!("cannot read {}: {error}", member.name)))
}

/// Orders the switchover and returns its target; `None` if the lead began to move for another reason.
async fn request(args: &DrainArgs, scene: &Scene, member: &Found) -> Result<Option<String>, Stop> {
    let name = &member.name;
    let stays = |cause: &str| Stop::failure(format!("{name} remains the leader: {cause}"));
    if !member.alive {
        return Err(Stop::failure(format!(
            "{name} was the leader and its daemon is down, so its payload may still be running"
        )));
    }
    // A switchover ignores a pause, but a drain must not override whoever paused one fleet.
    if let Some(pause) = member.status.configuration.as_ref().and_then(|config| config.pause.as_ref()) {
        let reason = as_text(&pause.reason);
        return Err(stays(&format!("the fleet is paused ({reason}); resume it: flagship resume")));
    }
    let mut order = order(args.reason.as_deref().unwrap_or("drain"));
    order.dry_run = args.dry_run;
    let answer = member.give(OrderKind::Switchover, &order).await?;
    if !answer.accepted {
        if !holds_lead(&read(member).await?) {
            return Ok(None);
        }
        let causes = [vec![answer.message.clone()], unfit(scene, member, None, &answer.message)];
        return Err(stays(&causes.concat().join("; ")));
    }
    print_notes(scene, &answer)?;
    Ok(answer.target)
}

fn print_notes(scene: &Scene, answer: &OrderAnswer) -> Result<(), Stop> {
    let target = answer.target.as_ref().and_then(|target| scene.find(target));
    let settings = target.and_then(|target| other_settings(&target.name, &target.status));
    warnings(answer)
        .chain(settings)
        .try_for_each(|note| scene.say(&format!("{}: {note}", scene.view.callsign)))
}

/// Waits for the end of a move that this run did not order.
async fn successor(member: &Found, timeout: Duration) -> Result<String, Stop> {
    let (name, began) = (&member.name, Instant::now());
    loop {
        if let Ok(status) = member.read().await {
            if holds_lead(&status) {
                return Err(Stop::failure(format!("{name} is still the leader. See why: flagship history")));
            }
            if let Some(leader) = status.leader.filter(|leader| leader != name) {
                return Ok(leader);
            }
        }
        if began.elapsed() >= timeout {
            let timeout = format_duration(timeout);
            return Err(Stop::failure(format!(
                "timed out after {timeout} waiting for a member to take over from {name}. See why: flagship explain"
            )));
        }
        tokio::time::sleep(POLL).await;
    }
}
