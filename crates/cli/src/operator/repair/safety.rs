//! When a copy's data may be discarded: another member's primary runs, and the fleet does not count on this copy.

use flagship_database::internal::{is_ahead, is_comparable};
use flagship_database::{Observation, Probe};
use flagship_k8s_api::{Durability, InSyncStatus};
use serde_json::Value;

use super::{Method, Repair, is_halted};
use crate::exit::{Exit, Stop};
use crate::hints::as_text;
use crate::operator::scene::{Found, Scene};

fn require(holds: bool, refusal: String) -> Result<(), Stop> {
    if holds { Ok(()) } else { Err(Stop::failure(refusal)) }
}

/// The leader, and the member to repair.
pub(super) fn members<'a>(scene: &'a Scene, name: &str) -> Result<(&'a Found, &'a Found), Stop> {
    let member = scene.find(name).ok_or_else(|| {
        let exit = if scene.unreachable.is_empty() { Exit::NotFound } else { Exit::Unreachable };
        Stop::new(exit, format!(
            "the cluster of {name} is unreachable or not in --context. Find its context: flagship status --discover"
        ))
    })?;
    let leader = scene.leader()?;
    require(
        leader.name != name,
        format!("{name} is the leader, whose data is never discarded: name the other member"),
    )?;
    require(
        scene.found.iter().filter(|one| one.name == name).count() == 1,
        format!("two members are named {name}: select one with --context"),
    )?;
    Ok((leader, member))
}

/// The leader's in-sync set, if it is current and does not have `member`.
fn set_without<'a>(scene: &Scene, leader: &'a Found, member: &str) -> Result<&'a InSyncStatus, Stop> {
    let (name, status) = (&leader.name, &leader.status);
    let version = |one: &Found| one.status.configuration.as_ref().map(|config| config.version);
    let is_stale = scene.view.members.iter().any(|one| one.member == *name && one.stale.is_some())
        || scene.found.iter().any(|one| version(one) > version(leader));
    require(!is_stale, format!("the status of the leader, {name}, is stale. See why: flagship status"))?;
    require(
        status.role.as_deref() == Some("Leader") && status.stopping.is_none(),
        format!("{name} is giving up leadership. Wait for the next leader: flagship status -w"),
    )?;
    let set = status.configuration.as_ref().and_then(|config| config.in_sync.as_deref());
    let set = set.filter(|set| set.primary.member == *name).ok_or_else(|| {
        Stop::failure(format!("{name} leads, but its copy is not the primary yet. See why: flagship explain"))
    })?;
    require(
        set.standby.as_ref().is_none_or(|copy| copy.member != member),
        format!(
            "{member} is in sync, so a failover depends on its copy. If it is broken, wait until the leader \
                 notices: flagship status -w"
        ),
    )?;
    require(
        set.successor.is_none(),
        "a planned move of the database is in progress. Wait for it: flagship status -w".into(),
    )?;
    Ok(set)
}

impl Repair<'_> {
    /// Every condition of the repair. Returns the object to repair, and its state.
    pub(super) async fn check(&self, scene: &Scene) -> Result<(Value, Observation), Stop> {
        let Self { primary, copy, .. } = self;
        let (leader, member) = members(scene, self.args.member.as_str())?;
        require(
            leader.name == self.leader.name,
            format!("{} has become the leader: run this command again", leader.name),
        )?;
        let set = set_without(scene, leader, &member.name)?;
        require(
            (&copy.name.kind, &copy.name.name) == (&primary.name.kind, &primary.name.name),
            format!("{copy} does not match {primary}: set the same spec.database in both members"),
        )?;
        let (object, seen) = copy.observe().await?;
        let (source, live) = primary.observe().await?;
        require(
            matches!(live.probe, Probe::Primary(_))
                && live.settings.primary
                && !live.settings.halt
                && source["metadata"]["deletionTimestamp"].is_null(),
            format!(
                "{primary} is not a running primary, so {} may have the only usable copy. See why: flagship explain",
                member.name
            ),
        )?;
        let is = |stored: &str, number: u64| number != 0 && u64::from_str_radix(stored, 16) == Ok(number);
        require(
            is(&set.primary.id, live.id) && is(&set.identity, live.identity),
            format!(
                "{primary} is not the primary on record: it was replaced, or is still being promoted. See which: flagship explain"
            ),
        )?;
        require(seen.id != live.id, format!("{copy} is also the leader's object: give each member its own"))?;
        // An asynchronous set never had a standby to lose. Another such set without a fork may come from force-lead of a
        // running primary, by which a person has chosen.
        let is_asynchronous =
            leader.spec.database.as_ref().and_then(|spec| spec.durability) == Some(Durability::Asynchronous);
        // An older daemon keeps no record.
        let is_ahead = set.parse().is_ok_and(|set| is_comparable(&set) || (is_asynchronous && set.fork == 0))
            && seen.log.zip(live.log).is_some_and(|(own, other)| is_ahead(own, other));
        let is_suspect = live.record.standby_may_be_ahead() && seen.probe != Probe::Empty;
        require(
            self.args.discard_commits || !(is_ahead || is_suspect),
            format!(
                "{copy} may have acknowledged commits that the primary lost in a restart, and no other copy has them. \
                 Save its data first, then add --discard-commits"
            ),
        )?;
        match self.method {
            Method::Rewind => self.check_rewind(&object, &seen, live.identity)?,
            Method::Rebuild => {
                let problems = copy.site.rebuild_problems(&object);
                require(
                    problems.is_empty(),
                    format!("cannot rebuild {copy}: {}", as_text(&problems.join("; "))),
                )?;
                self.refuse_if_secrets_are_lost(&object).await?;
            }
        }
        Ok((object, seen))
    }

    fn check_rewind(&self, object: &Value, seen: &Observation, identity: u64) -> Result<(), Stop> {
        let copy = &self.copy;
        require(
            !seen.settings.primary && !seen.changing && !matches!(seen.probe, Probe::Primary(_)),
            format!("{copy} is not a follower yet. Wait until its daemon has demoted it: flagship status -w"),
        )?;
        require(
            !seen.record.behind,
            self.rebuild_instead("it lost part of its log while it was the primary"),
        )?;
        // An operator may stop reporting the identifier of a halted database.
        require(
            seen.identity == identity || (seen.identity == 0 && is_halted(object)),
            self.rebuild_instead("it does not report the leader's system identifier"),
        )?;
        self.rewind_command(object).map(drop)
    }
}
