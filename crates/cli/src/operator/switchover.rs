//! `flagship switchover`: the leader decides whether the target is fit; this waits and shows how far the move is.

use std::time::{Duration, Instant};

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{
    ConditionType, Durability, HistoryEntry, OperatorOrder, OrderAnswer, OrderKind, conditions,
};
use flagship_types::{MemberName, format_duration};

use super::args::SwitchoverArgs;
use super::primary::{Awaited, UNCONFIRMED};
use super::scene::{Found, POLL, Scene, order};
use crate::exit::{Exit, Stop};
use crate::heirs::{Unfit, heirs, trouble};
use crate::hints::{as_text, quoted};
use crate::operator::effects::tell_what_stays;
use crate::out::print;

pub(crate) async fn run(args: &SwitchoverArgs) -> Result<Exit, Stop> {
    let scene = Scene::look(&args.fleet.clusters, args.fleet.fleet.as_ref()).await?;
    let leader = scene.leader()?;
    let mut order = order(args.reason.as_deref().unwrap_or_default());
    order.to = args.to.clone().map(flagship_k8s_api::MemberNameText);
    order.dry_run = args.dry_run;
    let began = Instant::now();
    let answer = request(&scene, leader, &order).await?;
    print_warnings(&answer)?;
    let target = answer.target.unwrap_or_default();
    if let Some(note) = scene.find(&target).and_then(|target| other_settings(&target.name, &target.status)) {
        print(&note)?;
    }
    if args.dry_run {
        print(&format!(
            "{} is the leader, and {target} can take over: {}. Nothing was changed\n",
            leader.name,
            answer.message.split(OrderAnswer::WARNING).next().unwrap_or_default()
        ))?;
        tell_what_stays(leader).await?;
        return Ok(Exit::Success);
    }
    print(&format!("{} is handing over leadership to {target}\n", leader.name))?;
    if !args.wait {
        scene.say("Watch the progress: flagship status -w")?;
        return Ok(Exit::Success);
    }
    let status = follow(&scene, leader, &target, began, args.timeout).await?;
    finish(leader, &target, status.as_ref())
}

/// Requests a switchover. The leader knows who cannot take over, and each of those members why, so a refusal has both.
pub(super) async fn request(
    scene: &Scene,
    leader: &Found,
    order: &OperatorOrder,
) -> Result<OrderAnswer, Stop> {
    leader.command(OrderKind::Switchover, order).await.map_err(|refused| {
        let unfit = unfit(scene, leader, order.to.as_ref().map(|to| &to.0), &refused.message);
        let lines = [refused.message].into_iter().chain(unfit);
        Stop { message: lines.collect::<Vec<_>>().join("\n"), exit: refused.exit }
    })
}

/// Prints the preflight's warnings.
pub(super) fn print_warnings(answer: &OrderAnswer) -> Result<(), Stop> {
    warnings(answer).try_for_each(|warning| print(&format!("{warning}\n")))
}

pub(super) fn warnings(answer: &OrderAnswer) -> impl Iterator<Item = String> {
    answer.message.split(OrderAnswer::WARNING).skip(1).map(|warning| format!("Warning: {}", as_text(warning)))
}

/// Why the named member, or any, cannot lead now, without repeating `refusal`.
pub(super) fn unfit(scene: &Scene, leader: &Found, to: Option<&MemberName>, refusal: &str) -> Vec<String> {
    let own = |name: &str| scene.find(name).map(|found| &found.status);
    let mut unfit = heirs((&leader.name, &leader.status), own).unfit;
    unfit.retain(|heir| to.is_none_or(|to| heir.name == to.as_str()));
    // A fresh result replaces what the status says.
    unfit.retain(|heir| !refusal.contains(&format!("preflight failed in {}:", heir.name)));
    let news = |heir: Unfit| match refusal.contains(&heir.seen) {
        true => own(&heir.name).and_then(trouble).map(|trouble| format!("{} reports: {trouble}", heir.name)),
        false => Some(heir.why),
    };
    let targets = scene
        .found
        .iter()
        .filter(|one| one.name != leader.name && to.is_none_or(|to| one.name == to.as_str()));
    unfit.into_iter().filter_map(news).chain(targets.filter_map(drained)).collect()
}

/// The leader knows only that a drained member is no candidate.
fn drained(member: &Found) -> Option<String> {
    let reason = as_text(&member.drain.as_ref()?.reason);
    let reason = if reason.is_empty() { reason } else { format!(" ({reason})") };
    let context = quoted(&member.cluster.context);
    Some(format!("{} is drained{reason}. To let it lead again: flagship undrain {context}", member.name))
}

/// The settings of the leader's object are in force for the whole fleet, so that a move may change the mode.
pub(super) fn other_settings(target: &str, status: &MultiClusterStatus) -> Option<String> {
    let config = conditions::get(&status.conditions, ConditionType::ConfigInForce);
    let differs = config.filter(|config| config.status == "False" && config.reason == "Differs")?;
    Some(format!(
        "NOTE: once {target} leads, its spec.election applies to the whole fleet. Currently, {}\n",
        differs.message.replace("this MultiCluster", target)
    ))
}

/// A step of the move, in the order in which they come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Asked,
    Stopping,
    Gone,
    Released,
    Elected,
    Applied,
    Ready,
}

impl Step {
    const ALL: [Self; 7] =
        [Self::Asked, Self::Stopping, Self::Gone, Self::Released, Self::Elected, Self::Applied, Self::Ready];

    fn says(self, leader: &str, target: &str) -> String {
        match self {
            Self::Asked => format!("{leader} accepted the switchover"),
            Self::Stopping => format!("{leader} is stopping its payload"),
            Self::Gone => format!("{leader} has stopped its payload"),
            Self::Released => format!("{leader} gave up leadership"),
            Self::Elected => format!("{target} was elected"),
            Self::Applied => format!("{target} applied the payload"),
            Self::Ready => format!("{target} is ready"),
        }
    }
}

/// What the two objects say of the move.
#[derive(Debug, Clone, Copy)]
struct Sight<'a> {
    /// The old leader's status, if it could be read.
    old: Option<&'a MultiClusterStatus>,
    /// The new one's.
    new: Option<&'a MultiClusterStatus>,
}

impl Sight<'_> {
    /// How the move ended, if it ended without the target leading. `before` is the old leader's status before the move.
    fn failure(&self, (leader, before): (&str, &MultiClusterStatus), target: &str) -> Option<String> {
        let old = self.old?;
        // The stored term decides, not the message: older daemons also say that they keep a term that they released.
        if old.held_term == before.held_term {
            let called_off = fresh(&before.history, &old.history, "HandoverFailed");
            return called_off.filter(|_| old.stopping.is_none()).map(|entry| entry.message.clone());
        }
        // While nobody leads, the target may still be elected. The leader's name is written later than the terms.
        let is_other = |name: &&str| {
            *name != target && (*name != leader || (old.held_term.is_some() && old.stopping.is_none()))
        };
        let now = old.leader.as_deref().filter(is_other)?;
        let returned = lead_of(old).is_some_and(|lead| lead.reason.as_deref() == Some("Unhealthy"));
        let cause = if returned {
            "handed leadership back because the payload did not start serving there"
        } else {
            "did not become or remain the leader"
        };
        Some(format!(
            "{leader} stopped its payload and gave up leadership, but {target} {cause}. {now} leads now. \
             See why: flagship history"
        ))
    }

    fn has(&self, step: Step, target: &str) -> bool {
        let old = |is: fn(&MultiClusterStatus) -> bool| self.old.is_some_and(is);
        let new = |is: fn(&MultiClusterStatus) -> bool| self.new.is_some_and(is);
        let leads = |status: &MultiClusterStatus| status.role.as_deref() == Some("Leader");
        let follows = self.old.is_some_and(|status| status.leader.as_deref() == Some(target));
        match step {
            Step::Asked => true,
            Step::Stopping => old(|status| status.stopping.is_some() || !status.leading),
            Step::Gone => old(|status| !status.leading && status.inventory.is_empty()),
            Step::Released => old(|status| !status.leading && status.held_term.is_none()),
            Step::Elected => new(leads) || follows,
            Step::Applied => new(|status| {
                status.leading && conditions::is_true(&status.conditions, ConditionType::PayloadApplied)
            }),
            Step::Ready => new(|status| status.leading && status.ready),
        }
    }
}

/// What was seen so far. A status is written a moment after the fact, and steps that are over before it is read are seen
/// together with the next one.
#[derive(Debug, Default)]
struct Progress {
    reached: Vec<(Step, Duration)>,
}

impl Progress {
    /// Notes what is to be seen, and returns what is new.
    fn note(&mut self, sight: Sight<'_>, target: &str, at: Duration) -> Vec<(Step, Duration)> {
        let furthest =
            Step::ALL.into_iter().rev().find(|step| sight.has(*step, target)).unwrap_or(Step::Asked);
        let known = self.reached.len();
        for step in Step::ALL {
            let is_known = self.reached.iter().any(|(reached, _)| *reached == step);
            if step <= furthest && !is_known {
                self.reached.push((step, at));
            }
        }
        self.reached[known..].to_vec()
    }

    fn is_over(&self, knows_target: bool) -> bool {
        let last = if knows_target { Step::Ready } else { Step::Elected };
        self.reached.iter().any(|(step, _)| *step == last)
    }
}

/// Shows the steps of a move until it is over, and a database's new primary will stay up. Returns the new leader's status, if its cluster can be asked.
pub(super) async fn follow(
    scene: &Scene,
    leader: &Found,
    target: &str,
    began: Instant,
    timeout: Duration,
) -> Result<Option<MultiClusterStatus>, Stop> {
    let new = scene.find(target);
    let mut progress = Progress::default();
    let mut awaited = None;
    let show = |at: Duration, what: &str| print(&format!("{:>8.1}s  {what}\n", at.as_secs_f64()));
    loop {
        let (old, now) = match new {
            Some(new) => {
                let (old, now) = futures::future::join(leader.read(), new.read()).await;
                (old.ok(), now.ok())
            }
            None => (leader.read().await.ok(), None),
        };
        let sight = Sight { old: old.as_ref(), new: now.as_ref() };
        for (step, at) in progress.note(sight, target, began.elapsed()) {
            show(at, &step.says(&leader.name, target))?;
        }
        // The status that shows the database, once the target leads.
        let (source, last) =
            if new.is_some() { (sight.new, Step::Ready) } else { (sight.old, Step::Elected) };
        if let Some(status) = source.filter(|_| sight.has(Step::Elected, target) || sight.has(last, target)) {
            let before = std::mem::replace(&mut awaited, Awaited::of(target, status));
            match awaited {
                Some(what) if awaited != before => {
                    show(began.elapsed(), &format!("waiting for {}", what.says(target)))?;
                }
                None if progress.is_over(new.is_some()) && sight.has(last, target) => return Ok(now),
                _ => {}
            }
        }
        if let Some(failure) = sight.failure((&leader.name, &leader.status), target) {
            return Err(Stop::failure(failure));
        }
        if began.elapsed() >= timeout {
            return Err(late(leader, target, timeout, sight, awaited));
        }
        tokio::time::sleep(POLL).await;
    }
}

/// What came into the history since.
pub(super) fn fresh<'a>(
    before: &[HistoryEntry],
    now: &'a [HistoryEntry],
    kind: &str,
) -> Option<&'a HistoryEntry> {
    now.iter().rev().find(|entry| entry.kind == kind && !before.contains(entry))
}

/// How the lead that this member holds began.
pub(super) fn lead_of(status: &MultiClusterStatus) -> Option<&HistoryEntry> {
    status.history.iter().rev().find(|entry| entry.phases.is_some() && Some(entry.term) == status.held_term)
}

fn finish(old: &Found, target: &str, status: Option<&MultiClusterStatus>) -> Result<Exit, Stop> {
    let Some(status) = status else {
        let caveat = match old.status.database {
            Some(_) => UNCONFIRMED,
            None => "to also wait for its payload to become ready, add its cluster to --context",
        };
        print(&format!("{target} is the leader; {caveat}\n"))?;
        return Ok(Exit::Success);
    };
    if let Some(lead) = lead_of(status) {
        print(&format!("{}\n", lead.message))?;
    }
    let failover = match status.database.as_ref().map(|database| database.durability) {
        None => "Failover still works",
        Some(Durability::Asynchronous) => "The database is Asynchronous, so a failover needs force-lead",
        Some(_) => "Failover works once the other copy of the database is in sync again",
    };
    print(&format!(
        "{target} stays the leader even if a higher-ranked member is healthy: a switchover turns off \
         automatic failback. {failover}\n"
    ))?;
    Ok(Exit::Success)
}

fn late(leader: &Found, target: &str, timeout: Duration, sight: Sight<'_>, awaited: Option<Awaited>) -> Stop {
    let (name, status) = match sight.new.filter(|new| new.leading) {
        Some(new) => (target, Some(new)),
        None => (leader.name.as_str(), sight.old),
    };
    let ready = status.and_then(|status| conditions::get(&status.conditions, ConditionType::Ready));
    let stopped = status.and_then(|status| status.database.as_ref()?.commits_stopped.as_ref());
    let says = stopped.map(|stopped| &stopped.message).or(ready.map(|ready| &ready.message));
    let says = says.map(|says| format!(". {name} reports: {says}")).unwrap_or_default();
    let goal =
        awaited.map_or_else(|| format!("{target} to lead with a ready payload"), |what| what.says(target));
    Stop::failure(format!(
        "timed out after {} waiting for {goal}; the switchover continues{says}. Watch it: flagship status -w",
        format_duration(timeout)
    ))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

    use super::*;

    fn status(role: &str, term: Option<i64>) -> MultiClusterStatus {
        let leading = matches!(role, "Leader" | "Stopping");
        MultiClusterStatus {
            role: Some(role.into()),
            leading,
            held_term: term,
            ..MultiClusterStatus::default()
        }
    }

    fn steps(
        progress: &mut Progress,
        old: &MultiClusterStatus,
        new: &MultiClusterStatus,
        ms: u64,
    ) -> Vec<Step> {
        let sight = Sight { old: Some(old), new: Some(new) };
        progress
            .note(sight, "sheffield", Duration::from_millis(ms))
            .into_iter()
            .map(|(step, _)| step)
            .collect()
    }

    #[test]
    fn each_step_is_told_once_also_if_several_came_at_once() {
        let mut progress = Progress::default();
        let standby = status("Standby", None);
        assert_eq!(steps(&mut progress, &status("Leader", Some(7)), &standby, 100), [Step::Asked]);
        let stopping = MultiClusterStatus { stopping: Some(7), ..status("Stopping", Some(7)) };
        assert_eq!(steps(&mut progress, &stopping, &standby, 200), [Step::Stopping]);
        assert_eq!(steps(&mut progress, &stopping, &standby, 300), []);
        let elected = steps(&mut progress, &standby, &status("Leader", Some(8)), 900);
        assert_eq!(elected, [Step::Gone, Step::Released, Step::Elected]);
        assert!(!progress.is_over(true) && progress.is_over(false));
        let ready = MultiClusterStatus { ready: true, ..status("Leader", Some(8)) };
        assert_eq!(steps(&mut progress, &standby, &ready, 950), [Step::Applied, Step::Ready]);
        assert!(progress.is_over(true));
    }

    #[test]
    fn it_is_said_that_a_move_changes_the_settings() {
        let mut standby = status("Standby", None);
        assert_eq!(other_settings("newyork", &standby), None);
        let mut condition = Condition {
            type_: ConditionType::ConfigInForce.as_str().into(),
            status: "False".into(),
            reason: "Differs".into(),
            message: "mode Quorum is in force (here Availability)".into(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        standby.conditions = vec![condition.clone()];
        let note = other_settings("newyork", &standby).unwrap();
        assert!(note.contains("once newyork leads") && note.contains("here Availability"), "{note}");
        (condition.status, condition.reason) = ("True".into(), "Equal".into());
        standby.conditions = vec![condition];
        assert_eq!(other_settings("newyork", &standby), None);
    }

    #[test]
    fn a_standby_that_is_ready_is_no_ready_leader() {
        let mut progress = Progress::default();
        let standby = MultiClusterStatus { ready: true, ..status("Standby", None) };
        assert_eq!(steps(&mut progress, &status("Leader", Some(7)), &standby, 1), [Step::Asked]);
    }

    #[test]
    fn an_old_failure_is_not_this_one() {
        let entry = |second| HistoryEntry {
            time: Time(Timestamp::from_second(second).unwrap()),
            kind: "HandoverFailed".into(),
            term: 7,
            message: "m".into(),
            reason: None,
            phases: None,
        };
        let before = [entry(1)];
        assert_eq!(fresh(&before, &[entry(1)], "HandoverFailed"), None);
        assert!(fresh(&before, &[entry(1), entry(2)], "HandoverFailed").is_some());
        assert_eq!(fresh(&before, &[entry(1), entry(2)], "Elected"), None);
    }
}
