//! Whether a failover would succeed right now: the one verdict of `explain` and `check`.

use flagship_k8s_api::internal::{MultiClusterSpec, MultiClusterStatus};
use flagship_k8s_api::{ConditionType, Durability, conditions};
use flagship_types::quorum::majority;

use crate::guard;
use crate::heirs::{Heirs, Unfit, heirs};
use crate::hints::{anchor, as_text};
use crate::status::view::FleetView;

const NEEDS_FORCE: &str = "with Asynchronous durability, a failover needs force-lead: docs/databases.md";

/// What would happen if the leader failed now.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outlook {
    /// A sentence that says so.
    pub(crate) verdict: String,
    /// What to do; `None`: somebody would take over.
    pub(crate) remedy: Option<String>,
    /// The spec rules out an automatic failover, but a planned move would work.
    pub(crate) is_manual: bool,
    /// Who would take over.
    pub(crate) successor: Option<String>,
    /// Who could not take over.
    pub(crate) unfit: Vec<Unfit>,
}

/// `found` has each member whose cluster was asked.
pub(crate) fn outlook<'a>(
    fleet: &FleetView,
    found: impl Fn(&str) -> Option<(&'a MultiClusterSpec, &'a MultiClusterStatus)>,
) -> Outlook {
    let bleak = |verdict: String, remedy: &str| Outlook {
        verdict,
        remedy: Some(remedy.into()),
        is_manual: false,
        successor: None,
        unfit: Vec::new(),
    };
    let leaders: Vec<&str> = fleet.leaders.iter().map(|leader| leader.member.as_str()).collect();
    if leaders.len() > 1 {
        let verdict = format!("split brain: {} lead at the same time", leaders.join(" and "));
        return bleak(verdict, "restore the network between them; one of them then steps down automatically");
    }
    if let Some(pause) = &fleet.pause {
        let verdict = format!("no member would take over: the fleet is paused ({})", as_text(&pause.reason));
        return bleak(verdict, "resume it: flagship resume");
    }
    let Some(leader) = leaders.first().copied().or(fleet.followed.as_deref()) else {
        return bleak(
            "the fleet has no leader, and no member is taking over".into(),
            "see what the members are waiting for: flagship status",
        );
    };
    let status = |name: &str| found(name).map(|(_, status)| status);
    let Some(word) = status(leader) else {
        let verdict = format!(
            "cannot tell which member would take over: the cluster of the leader, {leader}, is \
             unreachable or not in --context"
        );
        return bleak(verdict, "find its context: flagship status --discover");
    };
    if let Some(stale) = fleet.members.iter().find_map(|one| one.stale.as_ref()) {
        return bleak(
            format!("cannot tell which member would take over: {stale}"),
            "retry, and if the status stays stale, check the log of that member's daemon",
        );
    }
    if let Some(serving) = conditions::get(&word.conditions, ConditionType::Serving)
        && serving.status == "True"
        && ["RollingOut", "RolloutStuck"].contains(&serving.reason.as_str())
    {
        let verdict = format!(
            "the payload might not survive a failover: its rollout in {leader} has not finished, and only \
             the old pods are serving. A new leader would have no old pods to fall back on"
        );
        return bleak(verdict, &anchor(&serving.reason));
    }
    let Heirs { mut fit, mut unfit } = heirs((leader, word), status);
    let is_ready = |name: &str| {
        fleet.members.iter().any(|one| one.member == name && one.ready == Some(true) && !one.daemon_down)
            && found(name).is_some_and(|(spec, _)| spec.candidate != Some(false) && !spec.suspend)
            && word.members.iter().any(|row| row.name == name && row.state == "Alive")
    };
    // A drained member is no candidate for the leader, but becomes one if nobody else is left.
    let is_reserve = |name: &str| {
        is_ready(name) && fleet.members.iter().any(|one| one.member == name && one.drained.is_some())
    };
    // An obstacle in the database refuses a planned move, but no failover.
    let is_blocked = |name: &str| {
        fleet.database.as_ref().is_some_and(|database| {
            database.is_in_sync(name) == Some(true) && database.obstacles().next().is_some()
        }) && word.members.iter().any(|row| row.name == name && row.state == "Alive")
    };
    let can_lead = |name: &str| is_reserve(name) || (is_blocked(name) && is_ready(name));
    fit.extend(unfit.extract_if(.., |one| can_lead(&one.name)).map(|one| one.name));
    if let Some(Unfit { name, .. }) =
        unfit.iter().find(|one| is_blocked(&one.name) && found(&one.name).is_none())
    {
        let verdict = format!(
            "cannot tell whether {name} would take over: its cluster is unreachable or not in --context"
        );
        return bleak(verdict, "find its context: flagship status --discover");
    }
    // The leader calls a member fit if a planned move would work, which needs less than a failover.
    if let Some(database) = &fleet.database {
        let is_in_sync = |name: &String| name != leader && database.is_in_sync(name) == Some(true);
        let is_manual = database.durability == Durability::Asynchronous
            && !fit.is_empty()
            && !says_unstoppable(word)
            && lacking_voters(leader, word).is_none();
        fit.retain(is_in_sync);
        if !database.members.iter().any(|copy| is_in_sync(&copy.member)) {
            let verdict = format!(
                "if {leader} failed now, no member would take over: no other copy of the database is in sync"
            );
            let remedy = match database.durability {
                Durability::Asynchronous => NEEDS_FORCE,
                _ => "see the state of each copy: flagship status",
            };
            return Outlook { unfit, is_manual, ..bleak(verdict, remedy) };
        }
    }
    if !fit.is_empty()
        && !guard::protects(word)
        && fleet
            .members
            .iter()
            .filter(|one| !one.daemon_down)
            .filter_map(|one| status(&one.member))
            .any(says_unstoppable)
    {
        fit.retain(|name| found(name).is_some_and(|(spec, _)| fences(spec)));
        if fit.is_empty() {
            let verdict = format!(
                "no member would take over: {leader} would be unable to stop its payload, so two copies \
                 could run. Fix the cause shown in the SplitBrainProtected condition of {leader}. \
                 Alternatively, give the standbys a beforePromote hook that shuts {leader} off"
            );
            return bleak(verdict, &anchor("LeaderCannotStop"));
        }
    }
    let (what, remedy) = match (fit.first(), lacking_voters(leader, word)) {
        (Some(best), None) if is_reserve(best) => {
            (format!("{best} would take over, although it is drained"), None)
        }
        (Some(best), None) => (format!("{best} would take over"), None),
        (None, _) if unfit.is_empty() => (
            "no member would take over: no other member is eligible to lead".into(),
            Some("add a second cluster to the fleet".into()),
        ),
        (None, _) => {
            ("no member would take over".into(), Some("make at least one standby reachable and healthy".into()))
        }
        (Some(_), Some(lacking)) => (
            "no member would take over: the remaining voters would not be a majority".into(),
            Some(match lacking.as_slice() {
                [] => "Quorum mode needs at least three voters to fail over; add a cluster or a witness: docs/witness.md".into(),
                lacking => format!("bring the missing voters back online: {}", lacking.join(", ")),
            }),
        ),
    };
    let successor = fit.first().filter(|_| remedy.is_none()).cloned();
    let delay = successor.as_ref().and_then(|name| fleet.database.as_ref()?.copy(name)?.delay());
    let delay = delay.map(|why| format!(", but not promptly: {why}")).unwrap_or_default();
    Outlook {
        verdict: format!("if {leader} failed now, {what}{delay}"),
        remedy,
        is_manual: false,
        successor,
        unfit,
    }
}

/// In mode Quorum only a member that fences is promoted beside such a payload (E120).
fn says_unstoppable(status: &MultiClusterStatus) -> bool {
    conditions::get(&status.conditions, ConditionType::SplitBrainProtected)
        .is_some_and(|condition| ["CannotStop", "LeaderCannotStop"].contains(&condition.reason.as_str()))
}

fn fences(spec: &MultiClusterSpec) -> bool {
    spec.settings().is_ok_and(|settings| settings.hooks.before_promote.is_some_and(|hook| hook.must_succeed))
}

/// The voters that do not answer, if without them and the leader there is no majority.
fn lacking_voters<'a>(leader: &str, status: &'a MultiClusterStatus) -> Option<Vec<&'a str>> {
    let voters = &status.configuration.as_ref().filter(|config| config.mode == "Quorum")?.voters;
    let answers = |voter: &&str| {
        status
            .members
            .iter()
            .any(|row| row.name == *voter && ["Alive", "Suspect"].contains(&row.state.as_str()))
    };
    let others = voters.iter().map(String::as_str).filter(|voter| *voter != leader);
    let (there, lacking): (Vec<_>, Vec<_>) = others.partition(answers);
    (there.len() < majority(voters.len())).then_some(lacking)
}
