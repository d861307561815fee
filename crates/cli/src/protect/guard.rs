//! Turns the guard on for `protect`, and off for `unprotect`. Either rolls the pods once.

use std::collections::BTreeSet;
use std::path::Path;

use flagship_k8s_api::ConditionType;
use serde_json::{Value, json};

use super::args::{Mode, ProtectArgs};
use super::site::Site;
use crate::application::member::{Member, State};
use crate::application::objects::itemized;
use crate::application::release::Release;
use crate::exit::{Exit, Stop};
use crate::writer::{WriterArgs, say};

/// A merge patch of the spec. False is explicit, because omitting a field does not remove another manager's value.
pub(super) fn spec(is_on: bool) -> Value {
    json!({"election": {"guard": is_on}})
}

fn is_on(site: &Site) -> bool {
    site.state.as_ref().is_some_and(|state| state.object.spec.election.guard)
}

pub(super) fn is_on_in_any(sites: &[Site]) -> bool {
    sites.iter().any(is_on)
}

/// Refuses flags and workloads that conflict with the guard, and announces the rollout. Changes nothing.
pub(super) async fn check(
    args: &ProtectArgs,
    sites: &[Site],
    election: &Value,
    release: &Release,
) -> Result<(), Stop> {
    let existing = || sites.iter().filter_map(|site| Some((&site.member, site.state.as_ref()?)));
    if args.mode == Some(Mode::Availability)
        && let Some((member, _)) = existing().find(|(_, state)| state.uses_guard())
    {
        return Err(Stop::failure(format!(
            "{} uses the guard, which needs Quorum mode: first set spec.election.guard to false in every \
             member, and wait until status.guard is gone",
            member.name
        )));
    }
    if !args.guard {
        return Ok(());
    }
    let differs = existing().any(|(_, state)| state.json["spec"]["election"]["mode"] != "Quorum");
    if election["mode"] != "Quorum" || (differs && args.mode.is_none()) {
        let message = "--guard needs Quorum mode: use --mode Quorum, with a witness or a third cluster";
        return Err(Stop::new(Exit::Usage, message));
    }
    existing().try_for_each(|(member, state)| refuse_if_suspended(member, state))?;
    let obstacles = obstacles(sites, release).await?;
    if !obstacles.is_empty() {
        return Err(Stop::failure(format!(
            "cannot guard the application; nothing was changed:{}",
            itemized(&obstacles)
        )));
    }
    if sites.iter().all(is_on) {
        return Ok(());
    }
    say("Turning the guard on rolls the application's pods once, after it is adopted.")
}

/// `release` is for new members: the others may each have their own.
async fn obstacles(sites: &[Site], release: &Release) -> Result<BTreeSet<String>, Stop> {
    let mut found = BTreeSet::new();
    for Site { member: Member { cluster, owner, .. }, state, .. } in sites {
        let release = match state {
            Some(state) => &Release::read(cluster, owner, &state.object.spec).await?,
            None => release,
        };
        found.extend(release.guard_obstacles(cluster, owner).await?.into_values().flatten());
    }
    Ok(found)
}

/// The hint for a Quorum fleet without the guard.
pub(super) async fn suggest(sites: &[Site], release: &Release) -> Result<(), Stop> {
    // A hint must not fail the command.
    let obstacles = obstacles(sites, release).await.unwrap_or_default();
    say(&format!(
        "If the leader's daemon fails, its pods can keep running after a failover. To make them stop \
         themselves, run this again with --guard, which rolls them once (docs/guard.md).{}",
        obstacles.iter().map(|obstacle| format!(" {obstacle}.")).collect::<String>()
    ))
}

fn refuse_if_suspended(member: &Member, state: &State) -> Result<(), Stop> {
    if state.object.spec.suspend && state.status.leading {
        return Err(Stop::failure(format!(
            "the leader {} is suspended, so it cannot roll its pods to add or remove the guard: remove its \
             spec.suspend first",
            member.name
        )));
    }
    Ok(())
}

pub(super) async fn turn_on(writer: &WriterArgs, sites: &[Site]) -> Result<(), Stop> {
    for Site { member, .. } in sites.iter().rev() {
        member.update(writer, &json!({"spec": spec(true)}), "has the guard turned on").await?;
    }
    for Site { member, .. } in sites.iter().filter(|_| !writer.dry_run) {
        let is_guarded = async || {
            let state = member.state().await?;
            let message = state.why_not(ConditionType::Guarded);
            Ok(if state.holds(ConditionType::Guarded).is_some() { Ok(message) } else { Err(message) })
        };
        let message = writer.poll(member.context(), "the guard", is_guarded).await?;
        say(&format!("{}: {message}", member.context()))?;
    }
    Ok(())
}

/// The members that use the guard.
pub(super) struct GuardRemoval<'a>(Vec<&'a (Member, State)>);

impl<'a> GuardRemoval<'a> {
    /// `None`: there is nothing to remove.
    pub(super) fn plan(members: &'a [(Member, State)]) -> Result<Option<Self>, Stop> {
        let guarded: Vec<_> = members.iter().filter(|(_, state)| state.uses_guard()).collect();
        if guarded.is_empty() {
            return Ok(None);
        }
        guarded.iter().try_for_each(|(member, state)| refuse_if_suspended(member, state))?;
        say(
            "Guarded pods would stop without their MultiCluster, so the guard is removed first. This rolls them once.",
        )?;
        Ok(Some(Self(guarded)))
    }

    pub(super) async fn run(&self, writer: &WriterArgs) -> Result<(), Stop> {
        for (member, _) in &self.0 {
            member.update(writer, &json!({"spec": spec(false)}), "has the guard turned off").await?;
        }
        for (member, _) in &self.0 {
            let is_gone = async || {
                let remains =
                    |state: &State| state.uses_guard() || !(state.is_current() || state.is_terminating());
                let state = member.read().await?.filter(remains);
                Ok(state.map_or(Ok(()), |state| Err(state.why_not(ConditionType::Guarded))))
            };
            writer.wait(member.context(), "the guard to be removed", is_gone).await.map_err(|stop| {
                let intact = "The application is still protected: only the guard was turned off.";
                Stop::new(stop.exit, format!("{}\n{intact}", stop.message))
            })?;
        }
        Ok(())
    }

    /// A commit of its own, so the fleet stays in Quorum mode until the rollout has finished.
    pub(super) fn export(&self, writer: &WriterArgs, dir: &Path) -> Result<(), Stop> {
        for (member, state) in &self.0 {
            let file = format!("{}.{}", member.owner.namespace, member.owner.name);
            writer.export(dir, &member.name, &file, &[state.manifest(&spec(false))])?;
            if !state.object.spec.election.guard {
                say(&format!("{}: {}", member.context(), state.why_not(ConditionType::Guarded)))?;
            }
        }
        say("Do not delete the MultiClusters yet: these files only turn the guard off. Apply them, and run \
             this command again after the rollout.")
    }
}
