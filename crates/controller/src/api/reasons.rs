//! Why something does not happen, or not yet: the election's reasons as sentences for people.

use flagship_node::{
    CalledOff, FOUNDING_WAIT, NoForce, NoPause, NoSwitchover, OrderRefused, Presence, RESERVATION,
    ResignReason, Unfit, VotersRefused, Waiting, handover_refusal,
};
use flagship_types::{MemberName, format_duration};

/// The reason of `SplitBrainProtected` while the payload that runs here could not be stopped. It tells the next process of
/// the daemon, too.
pub(crate) const CANNOT_STOP: &str = "CannotStop";

const UNSURE: &str = "this member has not confirmed its own leadership yet; retry in a moment";
const NOT_PAUSED: &str = "the fleet is not paused";

/// Why an operator's order is not carried out.
pub(crate) fn order(refused: &OrderRefused) -> String {
    match refused {
        OrderRefused::Pause(because) => pause(because),
        OrderRefused::Switchover(because) => switchover(because),
        OrderRefused::ForceLead(because) => force(because),
        OrderRefused::NodeEnded => {
            "this member stopped or restarted while handling the command; retry".into()
        }
    }
}

/// Why the fleet is not paused, or its pause not ended.
pub(crate) fn pause(because: &NoPause) -> String {
    match because {
        NoPause::Unsure => UNSURE.into(),
        NoPause::NotPaused => NOT_PAUSED.into(),
        NoPause::NoVersionLeft => {
            "the fleet configuration has been changed too many times in this term; run a switchover to \
             start a new term"
                .into()
        }
        NoPause::StopsAlready => "this member is stepping down; send the command to the next leader".into(),
        NoPause::LedBy(leader) => format!(
            "this member is not the leader; send the command to {leader}, which is or may be the leader"
        ),
        NoPause::NobodyLeads => "the fleet has no leader, and only a leader can pause it".into(),
        NoPause::NoCandidate => "the fleet has no leader, and this member is not eligible to lead".into(),
    }
}

/// For a deletion that timed out. `objects` may carry a command of its own, which is then the only remedy.
pub(crate) fn stuck(objects: &str) -> String {
    let remedy = match objects.contains("blocked by finalizer") && !objects.contains(": kubectl ") {
        true => ". Check the controller that is responsible for each finalizer",
        false => "",
    };
    format!(
        "deleting the payload from this cluster is stuck, which can keep another member from taking over. \
         The daemon is waiting for the deletion of {objects}{remedy}"
    )
}

/// Why the lead is not handed over.
pub(crate) fn switchover(because: &NoSwitchover) -> String {
    match because {
        NoSwitchover::WrongReason(reason) => {
            format!(
                "the daemon requested the handover with an unsupported reason ({}). This is a bug in \
                 Flagship: please report it",
                reason.as_str()
            )
        }
        NoSwitchover::StopsAlready => "this member is already stepping down".into(),
        NoSwitchover::NotLeader(None) => "this member is not the leader, and no leader is known".into(),
        NoSwitchover::NotLeader(Some(leader)) => format!("this member is not the leader; {leader} is"),
        NoSwitchover::Unsure => UNSURE.into(),
        NoSwitchover::ApiAway => {
            "this member's API server is unreachable or rejects the requests needed to stop the payload"
                .into()
        }
        NoSwitchover::Suspended => {
            "this MultiCluster is suspended (spec.suspend), so its payload cannot be moved".into()
        }
        NoSwitchover::Paused(reason) => paused(reason),
        NoSwitchover::TooSoon => {
            "the last handover failed, and the backoff before the next attempt has not expired".into()
        }
        NoSwitchover::LeadsAlready(name) => format!("{name} is already the leader"),
        NoSwitchover::Unknown(name) => unknown(name),
        NoSwitchover::Unfit(name, why) => unfit(name, why),
        NoSwitchover::NobodyFit(members) => {
            let why: Vec<_> = members.iter().map(|(name, why)| unfit(name, why)).collect();
            format!("there is no healthy standby: {}", why.join("; "))
        }
        NoSwitchover::Preflight(refusal) => refusal.clone(),
        NoSwitchover::NoCandidate => "no other member is eligible to lead".into(),
    }
}

/// Why a leader gives up its lead, or tries to, as a clause.
pub(crate) fn resign(reason: ResignReason) -> &'static str {
    match reason {
        ResignReason::Superseded => "another member has replaced this one as the leader",
        ResignReason::Handover => "a higher-ranked member asked to take over",
        ResignReason::Switchover => "an administrator requested a switchover",
        ResignReason::Unhealthy => "the application did not become or stay available here",
        ResignReason::NotCandidate => {
            "this member is drained, has spec.candidate set to false, or has a failing health gate"
        }
        ResignReason::Removal => "this MultiCluster is being deleted or is leaving the fleet",
        ResignReason::Operator => {
            "the daemon is shutting down and no other replica in this cluster is taking over"
        }
        ResignReason::Unfinished => "a previous daemon process had started to delete the payload",
        ResignReason::LeaseLost => {
            "a majority of the voters did not renew this member's leader lease in time"
        }
    }
}

/// Why a member cannot take the lead now.
pub(crate) fn unfit(name: &MemberName, why: &Unfit) -> String {
    let why = match why {
        Unfit::Absent(Presence::Left) => "has left the fleet",
        Unfit::Absent(Presence::Away) => "is temporarily offline (Away)",
        Unfit::Absent(Presence::Down | Presence::Present) => "is Down",
        Unfit::NotLinked => return format!("{name} is not connected"),
        Unfit::Unheard => "has not reported its health yet",
        Unfit::NotInSync => "has no copy of the database that is in sync",
        Unfit::DatabaseNotReady => {
            "cannot take over the database now (see the DatabaseInSync condition of both members)"
        }
        Unfit::Witness => "is a witness and cannot lead",
        Unfit::NoCandidate => {
            "is not eligible to lead (it is drained or suspended, or its spec.candidate is false)"
        }
        Unfit::ApiAway => {
            "cannot reach its API server, or would be unable to stop the payload in its cluster"
        }
        Unfit::PayloadInvalid => "cannot run the payload, or has not validated it yet",
        Unfit::GateClosed => "has a failing health gate (spec.health.gates)",
        Unfit::Failed => "was recently the leader, and its payload did not become ready",
        Unfit::OldConfig(version) => {
            return format!(
                "{name} has not saved fleet configuration version {version} yet; this usually takes a \
                 moment"
            );
        }
        Unfit::Unfenced(other) => {
            return format!(
                "{name} has no beforePromote hook to fence {other}, which was unable to stop its payload \
                 at last contact and may still be running it"
            );
        }
    };
    format!("{name} {why}")
}

/// Why a handover that was begun did not move the lead.
pub(crate) fn called_off(because: &CalledOff) -> String {
    match because {
        CalledOff::SuccessorUnfit => "the intended new leader is no longer healthy".into(),
        CalledOff::NotStored => {
            "the API server is unreachable, so the stop could not be recorded in the status".into()
        }
        CalledOff::Stuck(object) => format!("the deletion of {object} timed out"),
        CalledOff::Refused(because) => because.clone(),
        CalledOff::NotTaken(successor) => {
            format!("{successor} did not announce itself as the new leader")
        }
    }
}

/// Why this member does not take the lead by force.
pub(crate) fn force(because: &NoForce) -> String {
    match because {
        NoForce::LeadsAlready => "this member is already the leader".into(),
        NoForce::StopsAlready => {
            "this member is still deleting its payload; retry when that has finished".into()
        }
        NoForce::NoDatabase => "this member's copy of the database is missing, empty or not running".into(),
        NoForce::NoCandidate => {
            "this member is not eligible to lead: check spec.candidate and spec.suspend of its \
             MultiCluster"
                .into()
        }
        NoForce::NoRecord => {
            "this member has lost the record of its earlier votes, so it could vote twice in one election. \
             To accept that risk, admit it first with `flagship fleet admit`"
                .into()
        }
        NoForce::NotHighest { above, known } => format!(
            "--above-term {above} is out of date: this member has seen term {known}; check which member \
             led in that term before retrying"
        ),
        NoForce::TooHigh { above, known } => {
            format!(
                "--above-term {above} is too far above {known}, the highest election term that this member \
                 has seen"
            )
        }
        NoForce::Itself(name) => {
            format!("{name} is the member that should lead, so it cannot be listed in --i-have-stopped")
        }
        NoForce::Unknown(name) => unknown(name),
        NoForce::NotStopped(name) => {
            format!("{name} may still be running: it responded recently, or has not been marked Down yet")
        }
        NoForce::LedBy(leader) => {
            format!("{leader} is alive and is or may be the leader: use a switchover instead")
        }
        NoForce::MightLead(members) => format!(
            "these unreachable members might be leading: {}; stop each of them permanently, then list \
             them all in --i-have-stopped",
            join(members, ",")
        ),
    }
}

/// Why the voters that the leader's object asks for do not become those of the fleet, as a clause.
pub(crate) fn voters(refused: &VotersRefused) -> String {
    match refused {
        VotersRefused::Leaving(silent) => format!(
            "leaving Quorum mode must be acknowledged by a majority of the voters, and {} did not \
             respond",
            join(silent, ", ")
        ),
        VotersRefused::Entering(silent) => format!(
            "entering Quorum mode needs a leader lease from a majority of the voters, and {} did not \
             grant one",
            join(silent, ", ")
        ),
        VotersRefused::Adding(name) => {
            format!("adding {name} to the voters would leave the fleet without a reachable majority")
        }
        VotersRefused::Removing(name) => {
            format!("removing {name} from the voters would leave the fleet without a reachable majority")
        }
    }
}

/// What the election waits for.
pub(crate) fn waiting(waiting: &Waiting) -> String {
    let stored = |what: &str| {
        format!("waiting for the API server to save this member's {what} in the MultiCluster status")
    };
    match waiting {
        Waiting::Resuming(others) if others.is_empty() => {
            "this member was the leader before it restarted, and is checking whether another member has \
             taken over"
                .into()
        }
        Waiting::Resuming(others) => format!(
            "this member was the leader before it restarted, and is checking whether it still is: \
             waiting for {} to respond or be marked Down",
            join(others, ", ")
        ),
        Waiting::VoterRecords(of) => format!(
            "this member is new or has lost the record of its earlier votes, so it cannot vote until it \
             has fetched the election state from {} or an administrator admits it",
            join(of, ", ")
        ),
        Waiting::Records(of) => {
            format!(
                "this member is joining and needs the election state of {}: waiting for each to respond or \
                 be marked Down",
                join(of, ", ")
            )
        }
        Waiting::Founding => format!(
            "no other member has responded yet; after {} this member bootstraps the fleet alone",
            format_duration(FOUNDING_WAIT)
        ),
        // No word of spec.ready: a fleet that does not answer may run the payload.
        Waiting::FleetUnreachable => {
            "no other member of the fleet is reachable yet; see the Joined condition for the cause".into()
        }
        Waiting::OwnVote => stored("own vote"),
        Waiting::Majority { needed, voters, missing } => format!(
            "election in progress: this member needs votes from {needed} of {voters} voters and is still \
             waiting for {}",
            join(missing, ", ")
        ),
        Waiting::Grants(from) if from.is_empty() => {
            "election in progress: this member is requesting votes".into()
        }
        Waiting::Grants(from) => {
            format!("election in progress: waiting for {} to vote or be marked Down", join(from, ", "))
        }
        Waiting::Frozen(others) if others.is_empty() => {
            "this member's daemon process was suspended (for example by CPU starvation or a paused VM), so \
             it makes no changes until it has up-to-date information about the other members"
                .into()
        }
        Waiting::Frozen(others) => format!(
            "this member's daemon process was suspended (for example by CPU starvation or a paused VM), so \
             it makes no changes until these members confirm that it is still the leader: {}",
            join(others, ", ")
        ),
        Waiting::Predecessors => {
            "this member was elected leader, and waits for spec.election.stopGrace to expire before it \
             starts the payload, because the previous leader's payload may still be running"
                .into()
        }
        Waiting::Lease => {
            "this member was elected leader, and waits for a majority of the voters to renew its leader \
             lease before it starts the payload"
                .into()
        }
        Waiting::OwnLead => stored("leadership"),
        Waiting::Serving(_) => "waiting for the payload to have enough available pods".into(),
        Waiting::Unready(because) => {
            format!(
                "the payload did not become ready in time, but this member remains the leader because {}",
                switchover(because)
            )
        }
        Waiting::NoCandidate(because) => {
            format!(
                "this member is drained or has spec.candidate set to false, but remains the leader because \
                 {}",
                switchover(because)
            )
        }
        Waiting::Stuck(object) => stuck(object),
        Waiting::OwnStop => stored("decision to stop the payload"),
        Waiting::Deleting(reason) => format!("deleting this member's payload because {}", resign(*reason)),
        Waiting::FoundingByOthers => "none of the reachable members is the leader: waiting for a member \
            with spec.ready set to true to bootstrap the fleet"
            .into(),
        Waiting::Refused { by, because, minutes } => {
            let again = match minutes {
                0 => "within a minute".into(),
                minutes => format!("in about {minutes} minutes"),
            };
            let because = handover_refusal(because);
            format!(
                "the leader {by} refused to hand over leadership to this member: {because}; retrying {again}"
            )
        }
        Waiting::Holder(holder) => {
            format!(
                "{holder} may still be the leader: waiting until it confirms its leadership or is \
                marked Down"
            )
        }
        Waiting::RestartGrace(grace) => format!(
            "the leader's daemon may be restarting or changing replicas: waiting up to {} for it to \
             return",
            format_duration(*grace)
        ),
        Waiting::Successor(successor) => format!(
            "leadership was handed over to {successor}: waiting up to {} for it to take over",
            format_duration(RESERVATION)
        ),
        Waiting::NotInSync => {
            "failover is blocked: this member's copy of the database is not known to have every acknowledged \
             commit (see the DatabaseInSync condition)"
                .into()
        }
        Waiting::Unfenced(former) => format!(
            "failover is blocked: the previous leader {former} was unable to stop its payload at last \
             contact (its API server was unreachable), so the payload may still be running there. No \
             member takes over until a beforePromote hook has fenced {former} or an administrator forces \
             a new leader"
        ),
        Waiting::Paused(reason) => {
            format!(
                "the fleet has no leader, and none is elected because {}. To allow an election: \
                flagship resume",
                paused(reason)
            )
        }
        Waiting::NobodyLeads => "the fleet has no leader, and this member is not eligible to lead".into(),
        Waiting::Turn => {
            "the fleet has no leader; this member is waiting for its turn to start an election".into()
        }
    }
}

fn paused(reason: &str) -> String {
    format!("an administrator paused the fleet ({reason})")
}

fn unknown(name: &MemberName) -> String {
    format!("this fleet has no member named {name}")
}

pub(crate) fn join(names: &[MemberName], with: &str) -> String {
    names.iter().map(MemberName::as_str).collect::<Vec<_>>().join(with)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flagship_node::NotNow;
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
            (
                Waiting::Resuming(both.clone()),
                "still is: waiting for paris, york to respond or be marked Down",
            ),
            (
                Waiting::VoterRecords(both.clone()),
                "the election state from paris, york or an administrator \
                admits it",
            ),
            (Waiting::Founding, "after 6s this member bootstraps the fleet alone"),
            (Waiting::FleetUnreachable, "see the Joined condition"),
            (
                Waiting::OwnStop,
                "waiting for the API server to save this member's decision to stop the \
                payload",
            ),
            (
                Waiting::Majority { needed: 2, voters: 3, missing: both },
                "2 of 3 voters and is still waiting for paris",
            ),
            (Waiting::Unready(gate), "york has a failing health gate"),
            (
                Waiting::Deleting(ResignReason::LeaseLost),
                "deleting this member's payload because a \
                majority of the voters did not renew",
            ),
            (
                refused(0),
                "the leader york refused to hand over leadership to this member: \
                 spec.election.failback is Manual; retrying within \
                 a minute",
            ),
            (refused(3), "retrying in about 3 minutes"),
            (Waiting::RestartGrace(Duration::from_secs(3)), "waiting up to 3s"),
            (Waiting::Unfenced(york.clone()), "york was unable to stop its payload at last contact"),
            (
                Waiting::Paused("work".into()),
                "an administrator paused the fleet (work). To allow an election: flagship resume",
            ),
            (Waiting::Turn, "waiting for its turn to start an election"),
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
            (OrderRefused::ForceLead(missing), "might be leading: a,c; stop each of them permanently"),
            (OrderRefused::ForceLead(low), "--above-term 3 is out of date: this member has seen term 5"),
            (OrderRefused::Pause(NoPause::LedBy(name("a"))), "send the command to a,"),
            (OrderRefused::Switchover(NoSwitchover::Suspended), "(spec.suspend)"),
            (OrderRefused::NodeEnded, "retry"),
        ] {
            let told = order(&refused);
            assert!(told.contains(said), "{told}");
        }
    }

    #[test]
    fn a_member_that_cannot_lead_is_named_with_the_reason() {
        let unfit = |why| unfit(&name("a"), &why);
        assert_eq!(unfit(Unfit::Absent(Presence::Left)), "a has left the fleet");
        assert_eq!(unfit(Unfit::NotLinked), "a is not connected");
        assert_eq!(
            unfit(Unfit::ApiAway),
            "a cannot reach its API server, or would be unable to stop the payload in its cluster"
        );
        assert!(unfit(Unfit::Unfenced(name("b"))).contains("fence b, which was unable to stop its payload"));
    }
}
