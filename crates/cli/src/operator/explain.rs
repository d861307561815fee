//! `flagship explain`: why each member leads or does not, and whether a failover would succeed right now.

use flagship_k8s_api::{ConditionType, conditions};

use super::args::ExplainArgs;
use super::scene::{Found, Scene};
use crate::exit::{Exit, Stop};
use crate::outlook::{Outlook, outlook};
use crate::status::view::DatabaseView;
use crate::{advice, guard};

pub(crate) async fn run(args: &ExplainArgs) -> Result<Exit, Stop> {
    let scene = Scene::look(&args.fleet.clusters, args.fleet.fleet.as_ref()).await?;
    if let Some(alarm) = &scene.view.payload_alarm {
        scene.say(&format!("!! {alarm}"))?;
    }
    let ahead = scene.view.database.as_ref().and_then(DatabaseView::ahead);
    if let Some(alarm) = &ahead {
        scene.say(&format!("!! {alarm}"))?;
    }
    for one in &scene.found {
        scene.say(&format!("{}: {}", one.name, why(one, scene.leader().ok(), ahead.is_some())))?;
    }
    for (context, reason) in &scene.unreachable {
        scene.say(&format!("{context}: UNREACHABLE: {reason}"))?;
    }
    let Outlook { verdict, remedy, unfit, successor, .. } =
        outlook(&scene.view, |name| scene.find(name).map(|one| (&one.spec, &one.status)));
    if let Some(database) = &scene.view.database {
        explain_database(&scene, database, successor.as_deref())?;
    }
    for caveat in scene.view.caveats() {
        scene.say(&format!("warning: {caveat}"))?;
    }
    let has_database_alarm = scene.view.commits_alarm().is_some() || ahead.is_some();
    let alarm = match (has_database_alarm, scene.view.payload_alarm.is_some()) {
        (true, true) => Some("the database and the payload need"),
        (true, false) => Some("the database needs"),
        (false, true) => Some("the payload needs"),
        (false, false) => None,
    };
    let sound = remedy.is_none() && alarm.is_none();
    let clauses: Vec<String> = alarm
        .map(|needs| format!("{needs} attention (see the first lines)"))
        .into_iter()
        .chain([verdict])
        .chain(unfit.into_iter().map(|one| one.seen))
        .chain(remedy)
        .collect();
    scene.say("")?;
    scene.say(&format!("Verdict: {}", clauses.join("; ")))?;
    Ok(match (scene.unreachable.is_empty(), sound) {
        (false, _) => Exit::Unreachable,
        (true, true) => Exit::Success,
        (true, false) => Exit::Failure,
    })
}

/// What a failover to each copy would lose. It promises no failover that the verdict denies.
fn explain_database(scene: &Scene, database: &DatabaseView, successor: Option<&str>) -> Result<(), Stop> {
    let leader = scene.view.leaders.first().map(|leader| &leader.member).or(scene.view.followed.as_ref());
    for copy in &database.members {
        let member = &copy.member;
        let loss = match copy.in_sync {
            _ if Some(member) == leader => None,
            Some(true) if copy.move_blocked.is_some() => None,
            Some(true) if successor == Some(member.as_str()) => {
                Some(format!("a failover to {member} now {}", database.loss(member)))
            }
            Some(true) => Some(format!(
                "{member} has every acknowledged commit, but is not known to be able to take over"
            )),
            _ => Some(format!("a forced failover to {member} now {}", database.loss(member))),
        };
        for line in loss.into_iter().chain(copy.obstacle()) {
            scene.say(&format!("Database {}: {line}", database.name))?;
        }
    }
    database.warnings.iter().try_for_each(|warning| scene.say(&format!("warning: {warning}")))
}

/// Why this member leads, or does not. `has_copy_ahead` withholds the advice to discard a copy of the database.
pub(crate) fn why(one: &Found, leader: Option<&Found>, has_copy_ahead: bool) -> String {
    if !one.alive {
        return "its daemon appears to be down, so its status is stale".into();
    }
    let status = &one.status;
    let mut because = Vec::new();
    let leading = conditions::get(&status.conditions, ConditionType::Leading);
    because.extend(leading.map(|leading| leading.message.clone()));
    because.extend(leader.and_then(|leader| outranks(one, leader)));
    if status.leading {
        let began = status.history.iter().rev().find(|entry| entry.phases.is_some());
        let began = began.filter(|entry| Some(entry.term) == status.held_term);
        because.extend(
            began
                .and_then(|entry| entry.reason.as_ref())
                .map(|reason| format!("reason for the last change of leader: {reason}")),
        );
        if status.chosen {
            because.push(
                "an administrator made it the leader, so there is no automatic failback to a higher-ranked \
                 member"
                    .into(),
            );
        }
    }
    let config = conditions::get(&status.conditions, ConditionType::ConfigInForce);
    because.extend(
        config
            .filter(|config| {
                config.status == "False" || ["NotStoredByAll", "EvenVoters"].contains(&config.reason.as_str())
            })
            .map(|config| config.message.clone()),
    );
    let which = match status.leading && guard::protects(status) {
        true => ConditionType::SplitBrainProtected,
        false => ConditionType::Guarded,
    };
    let guarded =
        conditions::get(&status.conditions, which).filter(|one| status.leading || one.status != "True");
    because.extend(guarded.map(|guarded| guarded.message.clone()));
    let database = conditions::get(&status.conditions, ConditionType::DatabaseInSync);
    let database = database.filter(|one| !(has_copy_ahead && advice::advises_repair(status, one)));
    because.extend(database.filter(|one| one.status != "True").map(|one| one.message.clone()));
    if one.spec.candidate == Some(false) {
        because.push("it cannot lead because spec.candidate is false".into());
    }
    if one.spec.suspend {
        because.push("spec.suspend is true, so the daemon does not reconcile it".into());
    }
    if let Some(ready) =
        conditions::get(&status.conditions, ConditionType::Ready).filter(|ready| ready.status != "True")
        && leading.is_none_or(|leading| leading.message != ready.message)
    {
        because.push(format!("it is not ready ({}): {}", ready.reason, ready.message));
    }
    if because.is_empty() {
        "its daemon has not reported in the MultiCluster's status yet; try again in a few seconds".into()
    } else {
        because.join("; ")
    }
}

/// Why it does not lead, though its rank is higher than the leader's.
fn outranks(one: &Found, leader: &Found) -> Option<String> {
    let config = leader.status.configuration.as_ref()?;
    let is_withdrawn = one.spec.candidate == Some(false) || one.drain.is_some();
    if one.name == leader.name || one.spec.rank <= leader.spec.rank || is_withdrawn {
        return None;
    }
    let failures = one.status.failed_lead.as_ref().map_or(0, |failed| failed.times);
    Some(if config.failback == "Manual" {
        format!(
            "it outranks the leader, but failback is Manual; to make it the leader: flagship switchover \
             --to {}",
            one.name
        )
    } else if leader.status.chosen {
        format!(
            "it outranks the leader, but an administrator made {} the leader, so there is no automatic \
             failback",
            leader.name
        )
    } else if config.pause.is_some() {
        "it outranks the leader, but the fleet is paused, so there is no automatic failback".into()
    } else if failures >= i64::from(flagship_types::FAILURES_THAT_BAR_FAILBACK) {
        format!(
            "the payload failed {failures} times in a row on {0}, so automatic failback to {0} is \
             disabled; fix the cause, then run: flagship switchover --to {0}",
            one.name
        )
    } else {
        format!(
            "it outranks the leader, and takes over once it has been healthy for {}",
            config.failback_delay
        )
    })
}

#[cfg(test)]
mod tests {
    use flagship_k8s_api::ConfigurationStatus;
    use flagship_k8s_api::internal::MultiClusterStatus;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

    use super::*;
    use crate::cluster::testing::cluster_at;

    fn leader() -> Found {
        Found {
            name: "a".into(),
            object: "a".into(),
            namespace: "default".into(),
            cluster: cluster_at("http://127.0.0.1:1"),
            status: MultiClusterStatus { leading: true, ..MultiClusterStatus::default() },
            spec: flagship_k8s_api::internal::MultiClusterSpec::default(),
            drain: None,
            alive: true,
        }
    }

    #[tokio::test]
    async fn why_a_higher_rank_does_not_lead_is_said() {
        let (mut first, mut other) = (leader(), leader());
        (first.spec.rank, other.spec.rank, other.name) = (5, 9, "b".into());
        let config = ConfigurationStatus { failback_delay: "7s".into(), ..ConfigurationStatus::default() };
        first.status.configuration =
            Some(ConfigurationStatus { failback: "Automatic".into(), ..config.clone() });
        assert!(outranks(&other, &first).unwrap().contains("healthy for 7s"));
        other.status.failed_lead = Some(flagship_k8s_api::FailedLead { times: 2, until: None });
        assert!(outranks(&other, &first).unwrap().contains("2 times in a row"));
        assert_eq!(outranks(&first, &first), None);
        first.status.chosen = true;
        assert!(outranks(&other, &first).unwrap().contains("an administrator made a the leader"));
        first.status.configuration = Some(ConfigurationStatus { failback: "Manual".into(), ..config });
        assert!(outranks(&other, &first).unwrap().contains("flagship switchover"));
        other.spec.rank = 5;
        assert_eq!(outranks(&other, &first), None);
    }

    #[tokio::test]
    async fn what_keeps_a_member_from_leading_is_said() {
        let mut one = leader();
        one.status = MultiClusterStatus::default();
        one.spec.candidate = Some(false);
        one.spec.suspend = true;
        let said = why(&one, None, false);
        assert!(said.contains("spec.candidate is false") && said.contains("spec.suspend is true"), "{said}");
        let condition = |status: &str, reason: &str, message: &str| Condition {
            type_: ConditionType::ConfigInForce.as_str().into(),
            status: status.into(),
            reason: reason.into(),
            message: message.into(),
            last_transition_time: Time(jiff::Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        for (status, reason) in
            [("False", "VotersRefused"), ("True", "NotStoredByAll"), ("True", "EvenVoters")]
        {
            one.status.conditions = vec![condition(status, reason, "the witness")];
            assert!(why(&one, None, false).contains("the witness"), "{reason}");
        }
        one.status.conditions = vec![condition("True", "Equal", "all is as it should be")];
        assert!(!why(&one, None, false).contains("all is as"), "that is no news");
        one.alive = false;
        assert!(why(&one, None, false).contains("appears to be down"));
    }
}
