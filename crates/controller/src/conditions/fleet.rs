//! How a member stands in its fleet: whom it is linked to, who leads, and whether an operator paused it all.

use std::net::SocketAddr;

use flagship_k8s_api::internal::Settings;
use flagship_k8s_api::{ConditionType, DEFAULT_PORT};
use flagship_node::{Directive, MemberSnapshot, Snapshot, State};
use flagship_types::{MemberName, Role};
use jiff::Timestamp;

use crate::api::commands::Advice;
use crate::api::lists::names;
use crate::api::status_writer::Condition;
use crate::conditions::obstacle::{failed_dial, lacks_fleet, obstacle, refused_as_full, seeds_origin};
use crate::conditions::view::{View, clock};

pub(crate) fn joined(view: &View<'_>) -> Condition {
    let which = ConditionType::Joined;
    let (Some(snapshot), Some(settings)) = (view.snapshot, view.settings) else {
        return Condition::new(which, false, "NotStarted", "this member has not joined its fleet yet");
    };
    let others = || snapshot.members.iter().filter(|other| other.name != snapshot.member);
    let linked: Vec<_> = others().filter(|other| other.linked).map(|other| &other.name).collect();
    let unlinked = |away: bool| {
        let is_so = move |state| state != State::Left && (state == State::Away) == away;
        others().filter(move |other| !other.linked && is_so(other.state)).map(|other| &other.name)
    };
    let (apart, away): (Vec<_>, Vec<_>) = (unlinked(false).collect(), unlinked(true).collect());
    if !away.is_empty() {
        return Condition::new(which, !linked.is_empty(), "Away", paused(&linked, &apart, &away));
    }
    if let Some(obstacle) = obstacle(view) {
        return obstacle.into_condition(which, false);
    }
    let met = failed_dial(view).map(|dial| match dial.sentence.contains(&dial.address.to_string()) {
        true => format!(" ({})", dial.sentence),
        false => format!(" (at {}: {})", dial.address, dial.sentence),
    });
    let (met, check) = (met.unwrap_or_default(), view.commands.check());
    let answers_without_fleet =
        |seed| view.link_failures.dial_to(seed).is_some_and(|dial| lacks_fleet(settings, dial));
    match (linked.is_empty(), apart.is_empty()) {
        (false, true) => {
            let refused = refused_as_full(view, settings).unwrap_or_default();
            Condition::new(which, true, "Linked", format!("connected to {}{refused}", names(&linked)))
        }
        (false, false) => {
            let message = format!("connected to {}, but not to {}{met}", names(&linked), names(&apart));
            Condition::new(which, true, "PartlyLinked", message)
        }
        (true, false) => {
            let message = format!(
                "cannot connect to {}{met}; retrying, and listening on {}",
                names(&apart),
                listening(settings)
            );
            Condition::new(which, false, "NoLink", message).advising(Advice::new("To find the cause", check))
        }
        (true, true) if settings.seeds.is_empty() => {
            let message = format!("no other member is known; listening on {}", listening(settings));
            Condition::new(which, true, "Alone", message)
        }
        (true, true) if settings.seeds.iter().all(answers_without_fleet) => without_peers(settings),
        (true, true) => {
            let message = format!(
                "peers unreachable at {} (from {}){met}; retrying indefinitely",
                names(&settings.seeds),
                seeds_origin(settings)
            );
            Condition::new(which, false, "NoSeedAnswers", message)
                .advising(Advice::new("Check the address, port and firewall", check))
        }
    }
}

/// All peers answer that they do not have the fleet. That is ordinary, unless they would have it on another port.
fn without_peers(settings: &Settings) -> Condition {
    let Settings { callsign, port, seeds, .. } = settings;
    let is_default = i64::from(*port) == DEFAULT_PORT;
    if is_default || seeds.iter().any(|seed| seed.port() == *port) {
        let message = format!(
            "no peer has a member of fleet {callsign} yet, so this member is alone \
            (peers asked: {})",
            names(seeds)
        );
        return Condition::new(ConditionType::Joined, true, "Alone", message);
    }
    let message = format!(
        "the peers at {} answered, but have no member of fleet {callsign} on the port that was dialed. If \
         their MultiClusters set spec.port to {port}, as this one does, they listen on that port instead. \
         Remove spec.port in every cluster, or set spec.serviceAddress and spec.fleet to addresses that \
         reach port {port}",
        names(seeds)
    );
    Condition::new(ConditionType::Joined, false, "NoSeedAnswers", message)
}

/// A member that is away has announced that itself: nothing is wrong, and nobody decided anything about it.
fn paused<T: std::fmt::Display>(linked: &[&T], apart: &[&T], away: &[&T]) -> String {
    let mut message =
        format!("waiting for {} to return from an announced absence, such as a restart", names(away));
    if !linked.is_empty() {
        message.push_str(&format!("; connected to {}", names(linked)));
    }
    if !apart.is_empty() {
        message.push_str(&format!("; not connected to {}", names(apart)));
    }
    message
}

pub(crate) fn leading(view: &View<'_>) -> Condition {
    let which = ConditionType::Leading;
    let Some(snapshot) = view.snapshot else {
        return Condition::new(which, false, "NotStarted", "this member has not joined its fleet yet");
    };
    let since = view.leader_since.map(|at| format!(" since {}", clock(at))).unwrap_or_default();
    let interrupted = match snapshot.interrupted {
        true => {
            "; its daemon has since been restarted or suspended (for example by CPU starvation), so it \
             will step down if another member took over in the meantime"
        }
        false => "",
    };
    match (snapshot.role, &snapshot.leader) {
        (Role::Leader, _) if !snapshot.other_leaders.is_empty() => {
            let others = names(&snapshot.other_leaders);
            let message = format!(
                "split brain: this member is the leader in term {}{since}, but so is {others}",
                snapshot.term
            );
            Condition::new(which, true, "SplitBrain", message)
        }
        (Role::Leader, _) => {
            let message = format!("this member is the leader in term {}{since}{interrupted}", snapshot.term);
            Condition::new(which, true, "Elected", message)
        }
        (Role::Stopping, _) => {
            // As soon as a successor is known, the snapshot has the successor's term.
            let term = match snapshot.directive {
                Directive::Stop { term, .. } => term,
                _ => snapshot.term,
            };
            let message =
                format!("this member is stepping down as leader of term {term} and deleting its payload");
            Condition::new(which, true, "Stopping", message)
        }
        (_, Some(leader)) => {
            let message = format!(
                "{leader} is the leader in term {}{since}; this member has rank {}{}",
                snapshot.term,
                rank(snapshot, &snapshot.member),
                match snapshot.members.iter().find(|member| member.name == *leader).and_then(|m| m.rank) {
                    Some(rank) => format!(", {leader} has rank {rank}"),
                    None => String::new(),
                }
            );
            Condition::new(which, false, "Standby", message)
        }
        (_, None) => Condition::new(which, false, "NoLeader", view.waiting()),
    }
}

/// An operator stopped everything that moves the lead by itself: nobody who looks at any member may miss it.
pub(crate) fn paused_fleet(view: &View<'_>) -> Option<Condition> {
    let snapshot = view.snapshot?;
    let pause = snapshot.config.pause.as_ref()?;
    let since = i64::try_from(pause.since_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let since = since.map(|at| format!(" at {}", at.strftime("%Y-%m-%d %H:%M:%SZ"))).unwrap_or_default();
    let missing = match snapshot.config_missing.as_slice() {
        [] => String::new(),
        missing => {
            format!(". The pause is not yet saved by {}, so it is not in effect there", names(missing))
        }
    };
    let message = format!(
        "an administrator paused the fleet{since} ({}), so automatic failover and failback are \
         off{missing}. To end the pause: flagship resume",
        pause.reason
    );
    Some(Condition::new(ConditionType::Paused, true, "Operator", message))
}

fn rank(snapshot: &Snapshot, name: &MemberName) -> String {
    let member: Option<&MemberSnapshot> = snapshot.members.iter().find(|member| member.name == *name);
    member.and_then(|member| member.rank).map_or_else(|| "unknown".into(), |rank| rank.to_string())
}

/// Where this member listens, for people.
fn listening(settings: &Settings) -> String {
    match &settings.listen {
        Some(address) => address.to_string(),
        None => SocketAddr::from(([0; 16], settings.port)).to_string(),
    }
}

/// Only if Services are to follow the lead.
pub(crate) fn followed(view: &View<'_>) -> Option<Condition> {
    let which = ConditionType::Followed;
    view.traffic.clone().map(|outcome| match outcome {
        Ok(places) => Condition::new(which, true, "Following", places),
        Err(astray) => Condition::new(which, false, astray.reason, astray.message),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_without_the_fleet_are_a_fault_only_if_they_are_dialled_on_another_port() {
        let joined = |port, seed| {
            let seeds = vec![flagship_types::PeerAddress::parse(seed, 9990).unwrap()];
            without_peers(&Settings { port, seeds, ..crate::fixtures::settings() }).status
        };
        assert_eq!(
            [joined(9990, "west"), joined(9990, "west:443"), joined(9991, "west:9991")],
            [Some(true); 3]
        );
        assert_eq!(joined(9991, "west"), Some(false));
    }
}
