//! Why something does not happen, or not yet. The core gives the reason with the names and terms in it; the sentences for
//! people are worded by who shows them.

use std::time::Duration;

use flagship_types::{ConfigVersion, Instant, MemberName, Term};

use super::view::Presence;

/// Why a leader gives up its payload. Demotion happens for one of these only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ResignReason {
    /// A newer leader exists and this one was interrupted, or lost the comparison after a partition.
    Superseded,
    /// A better candidate asked for the lead.
    Handover,
    /// An operator moved the lead to another member.
    Switchover,
    /// The payload did not get or stay ready here, and another member is healthy.
    Unhealthy,
    /// The object says that this member may not lead any more.
    NotCandidate,
    /// The object is being deleted, or the member leaves.
    Removal,
    /// An operator, or SIGTERM with `--on-shutdown handover`.
    Operator,
    /// The process found a stop that an earlier process of this member had begun.
    Unfinished,
    /// Quorum: a majority of the voters did not renew the lease in time. The payload has to be gone within the stop
    /// grace: workloads at once, then their pods.
    LeaseLost,
}

impl ResignReason {
    /// Whether the lead goes to a named member, and stays here if that one cannot take it.
    pub fn is_handover(self) -> bool {
        matches!(self, Self::Handover | Self::Switchover | Self::Unhealthy | Self::NotCandidate)
    }

    /// The word shown to users and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Superseded => "Superseded",
            Self::Handover => "Handover",
            Self::Switchover => "Switchover",
            Self::Unhealthy => "Unhealthy",
            Self::NotCandidate => "NotCandidate",
            Self::Removal => "Removal",
            Self::Operator => "Operator",
            Self::Unfinished => "Unfinished",
            Self::LeaseLost => "LeaseLost",
        }
    }
}

/// Why a member cannot take the lead now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unfit {
    /// It is not present, but this.
    Absent(Presence),
    /// There is no link to it.
    NotLinked,
    /// It has not said yet how it is.
    Unheard,
    /// It votes and never leads.
    Witness,
    /// Its object says that it may not lead.
    NoCandidate,
    /// Its API server does not answer.
    ApiAway,
    /// Its API server refuses the payload, or has not tried it yet.
    PayloadInvalid,
    /// One of its gates does not hold.
    GateClosed,
    /// Its payload did not get ready when it led lately.
    Failed,
    /// It has not stored the fleet configuration in force.
    OldConfig(ConfigVersion),
    /// This one could not stop its payload when it was last heard, and the member has no hook that fences.
    Unfenced(MemberName),
    /// Its copy of the database may lack acknowledged commits.
    NotInSync,
    /// Its copy of the database, or the leader's, cannot change its role now.
    DatabaseNotReady,
}

/// Why the lead is not handed over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoSwitchover {
    /// Leads do not move for that reason.
    WrongReason(ResignReason),
    /// This member is giving up the lead already.
    StopsAlready,
    /// This member does not lead, but that one, if anybody is known to.
    NotLeader(Option<MemberName>),
    /// This member is not sure of its own lead yet.
    Unsure,
    /// This member's API server does not answer, so that it cannot stop its payload.
    ApiAway,
    /// This member's object is suspended.
    Suspended,
    /// An operator paused the fleet, and gave this reason.
    Paused(String),
    /// The last handover failed, and the wait after it is not over.
    TooSoon,
    /// The named member leads already.
    LeadsAlready(MemberName),
    /// Nobody in this fleet is called that.
    Unknown(MemberName),
    /// The named member cannot take it.
    Unfit(MemberName, Unfit),
    /// There are other candidates, and none of them can take it: the first few, with why.
    NobodyFit(Vec<(MemberName, Unfit)>),
    /// There is no other candidate.
    NoCandidate,
    /// The preflight failed: its cause, remedy and override.
    Preflight(String),
}

/// Why a handover that was begun did not move the lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CalledOff {
    /// The successor is not linked and fit any more.
    SuccessorUnfit,
    /// The API server did not store the stop in time.
    NotStored,
    /// This object does not go away.
    Stuck(String),
    /// A hook of this member objected, in these words.
    Refused(String),
    /// This successor did not announce itself.
    NotTaken(MemberName),
}

/// Why a leader does not give its lead to a member that asks for it by rank. It travels as a sentence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotNow {
    /// The leader is not sure of its own lead yet.
    Unsure,
    /// Its API server does not answer, so that it cannot stop its payload.
    ApiAway,
    /// An operator paused the fleet.
    Paused,
    /// Its object is suspended.
    Suspended,
    /// An operator moved the lead there.
    Chosen,
    /// The fleet does not move the lead by rank.
    Manual,
    /// The leader does not see the asking member as a healthy candidate.
    Unfit,
    /// The asking member does not have the higher rank.
    NotBetter,
    /// An earlier leader could not stop its payload, and the asking member has no hook that fences.
    Unfenced,
    /// The last handover failed.
    TooSoon,
    /// The leader's revision may not start in another cluster.
    Revision,
    /// What another member sent.
    Said(String),
}

/// Why the fleet is not paused, or its pause not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoPause {
    /// This member is not sure of its own lead yet.
    Unsure,
    /// There is no pause to end.
    NotPaused,
    /// The configuration was changed too often under this term.
    NoVersionLeft,
    /// This member is giving up the lead.
    StopsAlready,
    /// That one leads, or may.
    LedBy(MemberName),
    /// Only a leader can pause the fleet.
    NobodyLeads,
    /// Nobody leads, and this member may not either.
    NoCandidate,
}

/// Why this member does not take the lead by force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoForce {
    /// It leads already.
    LeadsAlready,
    /// It is deleting its payload.
    StopsAlready,
    /// Its object says that it may not lead.
    NoCandidate,
    /// It lost its voter record, so that it may have granted any term.
    NoRecord,
    /// The operator named a term, and this member knows a higher one.
    NotHighest {
        /// What the operator named.
        above: Term,
        /// What is known here.
        known: Term,
    },
    /// The operator named a term that is too far above what is known here.
    TooHigh {
        /// What the operator named.
        above: Term,
        /// What is known here.
        known: Term,
    },
    /// It is named among those that are stopped.
    Itself(MemberName),
    /// Nobody in this fleet is called that.
    Unknown(MemberName),
    /// That one is not stopped, as far as is known here.
    NotStopped(MemberName),
    /// That one leads, or may, and is alive.
    LedBy(MemberName),
    /// These might lead unseen, and the operator did not name them: at most 8.
    MightLead(Vec<MemberName>),
    /// This member's copy of the database is missing, empty or not running.
    NoDatabase,
}

/// Why the voters that the leader's object asks for do not become those of the fleet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VotersRefused {
    /// Quorum is left once a majority of its voters knows, and these did not answer.
    Leaving(Vec<MemberName>),
    /// Quorum needs the promise of a majority of its voters, and these did not give it.
    Entering(Vec<MemberName>),
    /// With that one more no majority would answer.
    Adding(MemberName),
    /// Without that one no majority would answer.
    Removing(MemberName),
}

/// What the election waits for here. Nothing in it counts down: who shows it writes at each difference.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Waiting {
    /// This member led before its restart: these have to say whether it still does. Nobody: it listens for others.
    Resuming(Vec<MemberName>),
    /// It lost its voter record: these voters have to tell theirs.
    VoterRecords(Vec<MemberName>),
    /// It has no record: these members have to tell theirs.
    Records(Vec<MemberName>),
    /// Nobody answered yet: after a while this member founds the fleet alone.
    Founding,
    /// Nobody answered, and this member may not found a fleet.
    FleetUnreachable,
    /// A member that may found the fleet has to.
    FoundingByOthers,
    /// Its own vote has to be stored.
    OwnVote,
    /// Quorum: so many of the voters have to grant, and these did not yet.
    Majority {
        /// How many have to.
        needed: usize,
        /// Of how many.
        voters: usize,
        /// Who did not.
        missing: Vec<MemberName>,
    },
    /// These have to grant the lead.
    Grants(Vec<MemberName>),
    /// The process stood still: these have to say whether it still leads. Nobody: its view of the others is old.
    Frozen(Vec<MemberName>),
    /// Elected: payloads of earlier leaders may run yet.
    Predecessors,
    /// Elected: a majority has to renew the lease.
    Lease,
    /// Its lead has to be stored.
    OwnLead,
    /// The payload has to serve by then, or the lead moves.
    Serving(Instant),
    /// The payload does not serve in time, and the lead stays.
    Unready(NoSwitchover),
    /// It may not lead any more, and the lead stays.
    NoCandidate(NoSwitchover),
    /// This object of its payload does not go away.
    Stuck(String),
    /// Its stop has to be stored.
    OwnStop,
    /// Its payload is being deleted.
    Deleting(ResignReason),
    /// The leader was asked for the lead and refused.
    Refused {
        /// Who.
        by: MemberName,
        /// Why.
        because: NotNow,
        /// It is asked again in about so many minutes; 0: within one.
        minutes: u64,
    },
    /// That one holds the lead, or may.
    Holder(MemberName),
    /// The leader's process ended: it has so long to come back.
    RestartGrace(Duration),
    /// The lead was released to that one.
    Successor(MemberName),
    /// That former leader could not stop its payload, and this member cannot fence it.
    Unfenced(MemberName),
    /// Nobody leads, and an operator paused the fleet for this reason.
    Paused(String),
    /// Nobody leads, and this member may not.
    NobodyLeads,
    /// Nobody leads, and this member is about to ask.
    Turn,
    /// Nobody leads, and this member's copy of the database may lack acknowledged commits.
    NotInSync,
}
