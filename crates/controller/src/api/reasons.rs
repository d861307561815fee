//! Why something does not happen, or not yet: the election's reasons as sentences for people.

use flagship_node::{
    CalledOff, FOUNDING_WAIT, NoForce, NoPause, NoSwitchover, OrderRefused, Presence, RESERVATION, Unfit,
    VotersRefused, Waiting, handover_refusal,
};
use flagship_types::{MemberName, format_duration};

/// The reason of `SplitBrainProtected` while the payload that runs here could not be stopped. It tells the next process of
/// the daemon, too.
pub(crate) const CANNOT_STOP: &str = "CannotStop";

const UNSURE: &str = "this member is not sure of its own lead yet; try again in a moment";
const NOT_PAUSED: &str = "the fleet is not paused";

/// Why an operator's order is not carried out.
pub(crate) fn order(refused: &OrderRefused) -> String {
    match refused {
        OrderRefused::Pause(because) => pause(because),
        OrderRefused::Switchover(because) => switchover(because),
        OrderRefused::ForceLead(because) => force(because),
        OrderRefused::NodeEnded => "this member's node ended meanwhile; try again".into(),
    }
}

/// Why the fleet is not paused, or its pause not ended.
pub(crate) fn pause(because: &NoPause) -> String {
    match because {
        NoPause::Unsure => UNSURE.into(),
        NoPause::NotPaused => NOT_PAUSED.into(),
        NoPause::NoVersionLeft => {
            "the fleet configuration was changed too often under this term; a switchover begins a new one"
                .into()
        }
        NoPause::StopsAlready => "this member is giving up the lead; tell its successor".into(),
        NoPause::LedBy(leader) => format!("{leader} leads, or may, and not this member: tell {leader}"),
        NoPause::NobodyLeads => "nobody leads, so nobody can pause the fleet".into(),
        NoPause::NoCandidate => "nobody leads, and this member is no candidate".into(),
    }
}

/// Why the lead is not handed over.
pub(crate) fn switchover(because: &NoSwitchover) -> String {
    match because {
        NoSwitchover::WrongReason(reason) => {
            format!("the lead is not handed over for the reason {}", reason.as_str())
        }
        NoSwitchover::StopsAlready => "this member is giving up the lead already".into(),
        NoSwitchover::NotLeader(None) => "this member does not lead; nobody is known to".into(),
        NoSwitchover::NotLeader(Some(leader)) => format!("this member does not lead; {leader} does"),
        NoSwitchover::Unsure => UNSURE.into(),
        NoSwitchover::ApiAway => {
            "this member's API server does not answer, or refuses what a stop needs".into()
        }
        NoSwitchover::Suspended => {
            "this member's object is suspended (spec.suspend), so its payload is left alone".into()
        }
        NoSwitchover::Paused(reason) => paused(reason),
        NoSwitchover::TooSoon => "the last handover failed, and the wait after it is not over".into(),
        NoSwitchover::LeadsAlready(name) => format!("{name} leads already"),
        NoSwitchover::Unknown(name) => unknown(name),
        NoSwitchover::Unfit(name, why) => unfit(name, why),
        NoSwitchover::NobodyFit(members) => {
            let why: Vec<_> = members.iter().map(|(name, why)| unfit(name, why)).collect();
            format!("there is no healthy standby: {}", why.join("; "))
        }
        NoSwitchover::Preflight(refusal) => refusal.clone(),
        NoSwitchover::NoCandidate => "there is no other candidate".into(),
    }
}

/// Why a member cannot take the lead now.
pub(crate) fn unfit(name: &MemberName, why: &Unfit) -> String {
    let why = match why {
        Unfit::Absent(Presence::Left) => "left the fleet",
        Unfit::Absent(Presence::Away) => "is away",
        Unfit::Absent(Presence::Down | Presence::Present) => "is Down",
        Unfit::NotLinked => return format!("there is no link to {name}"),
        Unfit::Unheard => "has not said yet how it is",
        Unfit::Witness => "is a witness, and never leads",
        Unfit::NoCandidate => "is no candidate (spec.candidate or spec.suspend of its object, or a drain)",
        Unfit::ApiAway => "cannot reach its API server, or could stop nothing there",
        Unfit::PayloadInvalid => "cannot run the payload, or has not checked it yet",
        Unfit::GateClosed => "has a gate in spec.health.gates that does not hold",
        Unfit::Failed => "led lately, and its payload did not get ready",
        Unfit::OldConfig(version) => {
            return format!(
                "{name} has not stored the fleet configuration {version} yet (that takes a moment)"
            );
        }
        Unfit::Unfenced(other) => {
            return format!(
                "{name} has no beforePromote hook that fences, and {other} could not stop its payload when it was last heard"
            );
        }
    };
    format!("{name} {why}")
}

/// Why a handover that was begun did not move the lead.
pub(crate) fn called_off(because: &CalledOff) -> String {
    match because {
        CalledOff::SuccessorUnfit => "the successor is not healthy any more".into(),
        CalledOff::NotStored => "the stop could not be recorded: the API server does not answer".into(),
        CalledOff::Stuck(object) => format!("{object} does not go away"),
        CalledOff::Refused(because) => because.clone(),
        CalledOff::NotTaken(successor) => {
            format!("{successor} did not announce itself as the new leader")
        }
    }
}

/// Why this member does not take the lead by force.
pub(crate) fn force(because: &NoForce) -> String {
    match because {
        NoForce::LeadsAlready => "this member leads already".into(),
        NoForce::StopsAlready => "this member is deleting its payload; try again when it is gone".into(),
        NoForce::NoCandidate => {
            "this member is no candidate: look at spec.candidate and spec.suspend of its object".into()
        }
        NoForce::NoRecord => {
            "this member lost its voter record, so it may have granted any term: admit it first".into()
        }
        NoForce::NotHighest { above, known } => format!(
            "term {above} is not the highest: this member knows term {known}; look again at who led under it"
        ),
        NoForce::TooHigh { above, known } => {
            format!("term {above} is too far above {known}, the highest that this member knows")
        }
        NoForce::Itself(name) => {
            format!("{name} is to lead: it cannot be among those that are stopped")
        }
        NoForce::Unknown(name) => unknown(name),
        NoForce::NotStopped(name) => {
            format!("{name} is not stopped: it was heard lately, or is not known to be down yet")
        }
        NoForce::LedBy(leader) => {
            format!("{leader} leads, or may, and is alive: move the lead with a switchover")
        }
        NoForce::MightLead(members) => format!(
            "these might lead where this member cannot see them: {}; stop each of them for good, then name all of them",
            join(members, ",")
        ),
    }
}

/// Why the voters that the leader's object asks for do not become those of the fleet, as a clause.
pub(crate) fn voters(refused: &VotersRefused) -> String {
    match refused {
        VotersRefused::Leaving(silent) => format!(
            "mode Quorum is left once a majority of its voters knows of it, and {} did not answer",
            join(silent, ", ")
        ),
        VotersRefused::Entering(silent) => format!(
            "mode Quorum needs the promise of a majority of its voters, and {} did not give it",
            join(silent, ", ")
        ),
        VotersRefused::Adding(name) => {
            format!("adding {name} to the voters would leave no majority that answers")
        }
        VotersRefused::Removing(name) => {
            format!("removing {name} from the voters would leave no majority that answers")
        }
    }
}

/// What the election waits for.
pub(crate) fn waiting(waiting: &Waiting) -> String {
    let stored = |what: &str| format!("this member's {what} is not stored yet: its API server has to answer");
    match waiting {
        Waiting::Resuming(others) if others.is_empty() => {
            "this member led before its restart and listens whether anybody else leads now".into()
        }
        Waiting::Resuming(others) => format!(
            "this member led before its restart and asks whether it still does: {} must answer or become Down",
            join(others, ", ")
        ),
        Waiting::VoterRecords(of) => format!(
            "this member has no record of its votes: it votes once {} told theirs, or an operator admits it",
            join(of, ", ")
        ),
        Waiting::Records(of) => {
            format!("asking for the voter records of {}: each must answer or become Down", join(of, ", "))
        }
        Waiting::Founding => format!(
            "nobody answered yet: after listening for {} this member founds the fleet alone",
            format_duration(FOUNDING_WAIT)
        ),
        // No word of spec.ready: a fleet that does not answer may run the payload.
        Waiting::FleetUnreachable => "no member of the fleet has answered yet; the condition Joined says why".into(),
        Waiting::OwnVote => stored("own vote"),
        Waiting::Majority { needed, voters, missing } => format!(
            "asking for the lead: {needed} of {voters} voters must grant it, and {} did not yet",
            join(missing, ", ")
        ),
        Waiting::Grants(from) if from.is_empty() => "asking for the lead".into(),
        Waiting::Grants(from) => {
            format!("asking for the lead: {} must grant or become Down", join(from, ", "))
        }
        Waiting::Frozen(others) if others.is_empty() => {
            "this member stood still, and writes nothing until its view of the others is fresh".into()
        }
        Waiting::Frozen(others) => format!(
            "this member stood still, and writes nothing until these say that it still leads: {}",
            join(others, ", ")
        ),
        Waiting::Predecessors => {
            "elected: the payload of the leader before may run until its stop grace is over".into()
        }
        Waiting::Lease => "elected: a majority of the voters has to renew the lease".into(),
        Waiting::OwnLead => stored("lead"),
        Waiting::Serving(_) => "waiting for the payload to serve".into(),
        Waiting::Unready(because) => {
            format!("the payload is not ready in time, and the lead stays here: {}", switchover(because))
        }
        Waiting::NoCandidate(because) => {
            format!("this member is drained or spec.candidate is false, and the lead stays here: {}", switchover(because))
        }
        Waiting::Stuck(object) => format!("{object} does not go away: remove what holds it"),
        Waiting::OwnStop => stored("stop"),
        Waiting::Deleting(reason) => format!("deleting this member's payload ({})", reason.as_str()),
        Waiting::FoundingByOthers => "no member that this one has met leads: it waits for the one that may found the fleet (spec.ready)".into(),
        Waiting::Refused { by, because, minutes } => {
            let again = match minutes {
                0 => "within a minute".into(),
                minutes => format!("in about {minutes} minutes"),
            };
            let because = handover_refusal(because);
            format!("{by} was asked for the lead and refused: {because}; it is asked again {again}")
        }
        Waiting::Holder(holder) => {
            format!("{holder} holds the lead, or may: it must say so or become Down")
        }
        Waiting::RestartGrace(grace) => format!(
            "the leader's daemon may be restarting or changing replicas: it has {} to come back",
            format_duration(*grace)
        ),
        Waiting::Successor(successor) => format!(
            "the lead was released to {successor}, which has {} to announce itself",
            format_duration(RESERVATION)
        ),
        Waiting::Unfenced(former) => format!(
            "{former} could not stop its payload when it was last heard (its API server did not answer): nobody takes over before a beforePromote hook has fenced it, or an operator forces the lead"
        ),
        Waiting::Paused(reason) => {
            format!("nobody leads, and {}: nobody takes the lead before: flagship resume", paused(reason))
        }
        Waiting::NobodyLeads => "nobody leads, and this member is no candidate".into(),
        Waiting::Turn => "nobody leads: this member waits for its turn to ask".into(),
    }
}

fn paused(reason: &str) -> String {
    format!("an operator paused the fleet ({reason})")
}

fn unknown(name: &MemberName) -> String {
    format!("no member of this fleet is called {name}")
}

pub(crate) fn join(names: &[MemberName], with: &str) -> String {
    names.iter().map(MemberName::as_str).collect::<Vec<_>>().join(with)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flagship_node::{NotNow, ResignReason};
    use flagship_types::Term;

    use super::*;

    fn name(text: &str) -> MemberName {
        text.parse().unwrap()
    }

    #[test]
    fn what_is_waited_for_is_told_with_the_names_and_what_to_do() {
        let (york, both) = (name("york"), vec![name("paris"), name("york")]);
        let gate = NoSwitchover::NobodyFit(vec![(york.clone(), Unfit::GateClosed)]);
        let refused = |minutes| Waiting::Refused { by: york.clone(), because: NotNow::Manual, minutes };
        for (waits, said) in [
            (Waiting::Resuming(both.clone()), "still does: paris, york must answer or become Down"),
            (Waiting::VoterRecords(both.clone()), "once paris, york told theirs, or an operator admits it"),
            (Waiting::Founding, "after listening for 6s this member founds the fleet alone"),
            (Waiting::FleetUnreachable, "the condition Joined says why"),
            (Waiting::OwnStop, "this member's stop is not stored yet: its API server has to answer"),
            (
                Waiting::Majority { needed: 2, voters: 3, missing: both },
                "2 of 3 voters must grant it, and paris",
            ),
            (Waiting::Unready(gate), "york has a gate in spec.health.gates that does not hold"),
            (Waiting::Deleting(ResignReason::LeaseLost), "deleting this member's payload (LeaseLost)"),
            (
                refused(0),
                "york was asked for the lead and refused: failback is Manual; it is asked again within a minute",
            ),
            (refused(3), "it is asked again in about 3 minutes"),
            (Waiting::RestartGrace(Duration::from_secs(3)), "it has 3s to come back"),
            (Waiting::Unfenced(york.clone()), "york could not stop its payload when it was last heard"),
            (
                Waiting::Paused("work".into()),
                "an operator paused the fleet (work): nobody takes the lead before: flagship resume",
            ),
            (Waiting::Turn, "nobody leads: this member waits for its turn to ask"),
        ] {
            let told = waiting(&waits);
            assert!(told.contains(said), "{told}");
        }
    }

    #[test]
    fn a_refused_order_says_what_to_do_instead() {
        let missing = NoForce::MightLead(vec![name("a"), name("c")]);
        let low = NoForce::NotHighest { above: Term(3), known: Term(5) };
        for (refused, said) in [
            (OrderRefused::ForceLead(missing), "cannot see them: a,c; stop each of them for good"),
            (OrderRefused::ForceLead(low), "term 3 is not the highest: this member knows term 5"),
            (OrderRefused::Pause(NoPause::LedBy(name("a"))), "a leads, or may, and not this member: tell a"),
            (OrderRefused::Switchover(NoSwitchover::Suspended), "(spec.suspend)"),
            (OrderRefused::NodeEnded, "try again"),
        ] {
            let told = order(&refused);
            assert!(told.contains(said), "{told}");
        }
    }

    #[test]
    fn a_member_that_cannot_lead_is_named_with_the_reason() {
        let unfit = |why| unfit(&name("a"), &why);
        assert_eq!(unfit(Unfit::Absent(Presence::Left)), "a left the fleet");
        assert_eq!(unfit(Unfit::NotLinked), "there is no link to a");
        assert_eq!(unfit(Unfit::ApiAway), "a cannot reach its API server, or could stop nothing there");
        assert!(unfit(Unfit::Unfenced(name("b"))).contains("and b could not stop its payload"));
    }
}
