//! `flagship fleet force-lead`: the last resort, with what can be checked from here checked first.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{MemberNameText, Mode, OrderKind};
use flagship_types::{MemberName, format_duration};

use super::args::ForceLeadArgs;
use super::scene::{Found, POLL, Scene, order};
use crate::exit::{Exit, Stop};
use crate::liveness::left_behind;
use crate::out::print;
use crate::style::counted;

pub(crate) async fn run(args: &ForceLeadArgs) -> Result<Exit, Stop> {
    let scene = Scene::look(&args.fleet.clusters, args.fleet.fleet.as_ref()).await?;
    let target = target(args, &scene)?;
    let fleet: Vec<_> = scene.found.iter().map(|one| (one.name.as_str(), &one.status, one.alive)).collect();
    check(args.above_term, &args.i_have_stopped, &fleet).map_err(Stop::failure)?;
    for warning in warnings(&args.i_have_stopped, target, &scene) {
        print(&format!("{warning}\n"))?;
    }
    let mut order = order(&args.reason);
    order.above_term = Some(args.above_term);
    order.stopped = args.i_have_stopped.iter().cloned().map(MemberNameText).collect();
    let answer = target.command(OrderKind::ForceLead, &order).await?;
    print(&format!("{}: {}\n", target.name, answer.message))?;
    wait(&scene, target, args.timeout).await
}

fn target<'a>(args: &ForceLeadArgs, scene: &'a Scene) -> Result<&'a Found, Stop> {
    let named = args.to.as_ref().map(MemberName::as_str);
    let alive = scene.found.iter().filter(|one| one.alive);
    let mut fit: Vec<_> = alive.filter(|one| named.is_none_or(|named| one.name == named)).collect();
    match (fit.len(), named) {
        (1, _) => Ok(fit.remove(0)),
        (0, Some(named)) => Err(Stop::new(
            Exit::NotFound,
            format!("no running daemon found for {named}: start it, and pass its cluster with --context"),
        )),
        (0, None) => Err(Stop::new(
            Exit::NotFound,
            "no running daemon found for this fleet: pass the cluster that should lead with --context",
        )),
        (_, None) => {
            let names: Vec<_> = fit.iter().map(|one| one.name.as_str()).collect();
            Err(Stop::new(
                Exit::Usage,
                format!("several members could lead ({}): select one with --to", names.join(", ")),
            ))
        }
        (_, Some(named)) => Err(Stop::failure(format!("two members are named {named}"))),
    }
}

/// What can be seen from here: a member that was named and runs, and a term that is not the highest. The member that is
/// to lead judges by what it knows itself.
fn check(
    above: u64,
    stopped: &[MemberName],
    fleet: &[(&str, &MultiClusterStatus, bool)],
) -> Result<(), String> {
    for (name, status, alive) in fleet {
        if *alive && stopped.iter().any(|stopped| stopped.as_str() == *name) {
            return Err(format!(
                "{name} is not stopped: its daemon is still renewing its Lease. Use a normal switchover \
                 instead: flagship switchover"
            ));
        }
        let vote = status.vote.as_ref().map(|vote| vote.term);
        let known = [status.term, vote, status.held_term, status.stopping].into_iter().flatten().max();
        let known = known.and_then(|term| u64::try_from(term).ok()).unwrap_or_default();
        if known > above {
            return Err(format!(
                "{name} has seen election term {known}, which is higher than --above-term {above}. Make \
                 sure that the leader of that term is stopped, then retry with --above-term {known}"
            ));
        }
    }
    Ok(())
}

fn warnings(stopped: &[MemberName], target: &Found, scene: &Scene) -> Vec<String> {
    let mut warnings = Vec::new();
    for one in scene.found.iter().filter(|one| stopped.iter().any(|name| name.as_str() == one.name)) {
        let left = left_behind(&one.status);
        if left > 0 {
            warnings.push(format!(
                "!! The status of {} still lists {} of the payload. Unless you have stopped the payload \
                 there, it will now run twice",
                one.name,
                counted(left, "object")
            ));
        }
    }
    let quorum = target
        .status
        .configuration
        .as_ref()
        .map_or_else(|| target.spec.election.mode == Some(Mode::Quorum), |config| config.mode == "Quorum");
    // A leader keeps its term and its voters.
    if quorum && !leads(&target.status) {
        warnings.push(format!(
            "!! Forcing a leader bypasses Quorum mode's guarantee that the payload never runs twice. {} \
             will lead with only its own vote; the other voters are added back one at a time as they \
             reconnect. Flagship cannot verify that the members in --i-have-stopped are stopped: if one \
             still runs its payload, two copies will run",
            target.name
        ));
    }
    if let Some(database) = &scene.view.database {
        let mark = if database.is_in_sync(&target.name) == Some(true) { "" } else { "!! " };
        warnings.push(format!(
            "{mark}Database {}: forcing this leader {}",
            database.name,
            database.loss(&target.name)
        ));
    }
    warnings
}

fn leads(status: &MultiClusterStatus) -> bool {
    status.role.as_deref() == Some("Leader")
}

/// A leader accepts the order only to make its copy of the database the primary, so its role shows nothing (E154).
fn is_forced(target: &Found, now: &MultiClusterStatus) -> bool {
    let set = |status: &MultiClusterStatus| status.configuration.as_ref()?.in_sync.clone();
    let is_chosen = set(now) != set(&target.status)
        && set(now).is_some_and(|set| set.primary.member == target.name && set.successor.is_none());
    leads(now) && (is_chosen || !leads(&target.status) || now.database.is_none())
}

async fn wait(scene: &Scene, target: &Found, timeout: Duration) -> Result<Exit, Stop> {
    let until = Instant::now() + timeout;
    let mut last: BTreeMap<&str, String> = BTreeMap::new();
    loop {
        match target.read().await {
            Ok(status) if is_forced(target, &status) => {
                let database = if status.database.is_some() {
                    "; its payload starts once its database is promoted"
                } else {
                    ""
                };
                let term = status.held_term.unwrap_or_default();
                scene.say(&format!(
                    "{} is the leader in election term {term}{database}. See: flagship status",
                    target.name
                ))?;
                return Ok(Exit::Success);
            }
            Ok(status) => last.insert("role", status.role.unwrap_or_default()),
            Err(error) => last.insert("error", error.to_string()),
        };
        if Instant::now() >= until {
            let goal = if leads(&target.status) { "primary" } else { "leader" };
            let said: Vec<_> = last.iter().map(|(what, said)| format!("last {what}: {said}")).collect();
            return Err(Stop::failure(format!(
                "timed out waiting for {} to become the {goal} after {} ({}). Watch it: flagship status -w",
                target.name,
                format_duration(timeout),
                said.join(", ")
            )));
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use flagship_k8s_api::VoteStatus;

    use super::*;

    #[test]
    fn what_the_objects_show_speaks_against_a_lead_by_force() {
        let name = |name: &str| MemberName::new(name).unwrap();
        let at = |term| MultiClusterStatus { term: Some(term), ..MultiClusterStatus::default() };
        let (old, new) = (at(7), at(8));
        let fleet = [("newyork", &old, true), ("sheffield", &new, false)];
        let stopped = [name("sheffield")];
        assert!(check(7, &stopped, &fleet).unwrap_err().contains("sheffield has seen election term 8"));
        assert_eq!(check(8, &stopped, &fleet), Ok(()));
        let alive = [("newyork", &old, true), ("sheffield", &new, true)];
        assert!(check(8, &stopped, &alive).unwrap_err().contains("sheffield is not stopped"));
        let vote = Some(VoteStatus { term: 11, ..VoteStatus::default() });
        let voted = MultiClusterStatus { vote, ..at(7) };
        assert!(check(8, &[], &[("newyork", &voted, true)]).unwrap_err().contains("--above-term 11"));
    }
}
