//! The roles, with what each of them has to remember. How one becomes another is in `roles`.

use flagship_types::{ConfigVersion, Instant, MemberName, Role, Term};

use crate::io::ResignReason;

#[derive(Debug, Clone)]
pub(crate) enum Stage {
    Joining(Joining),
    Standby,
    Candidate(Campaign),
    Leader(Lead),
    Stopping(Stopping),
}

/// Starting. `held`: an earlier process of this member led, and its payload is still here.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Joining {
    pub(crate) held: Option<Held>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Held {
    pub(crate) term: Term,
    /// The record says so. If not, only the payload was found, and a fresh term is needed: the record was lost, or the
    /// process ended before it was stored (E14).
    pub(crate) recorded: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Phase {
    /// Asks who would grant.
    Pre,
    /// Asks for grants, once the own vote is durable.
    Claim {
        /// The record version with the own vote.
        after: u64,
    },
    /// Was refused and waits until the refusals lapse.
    Refused,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Campaign {
    /// The configuration under which it asks.
    pub(crate) config: ConfigVersion,
    pub(crate) term: Term,
    pub(crate) phase: Phase,
    pub(crate) phase_since: Instant,
    /// Which answers belong to the present phase.
    pub(crate) round: u64,
    /// Why it asks.
    pub(crate) cause: Cause,
}

/// Why a member asks for the lead.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Cause {
    /// Since when the lead was known to be free.
    pub(crate) vacant_since: Instant,
    /// The last leader failed.
    pub(crate) failover: bool,
    /// The last leader released the lead of this term.
    pub(crate) released: Option<Term>,
    /// The payload was found here without a recorded lead, annotated with this term.
    pub(crate) found: Option<Term>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Lead {
    pub(crate) term: Term,
    /// The record version that holds this term: until it is durable nothing may run.
    pub(crate) after: u64,
    /// The payload ran here before this lead began, and is not to be disturbed.
    pub(crate) resumed: bool,
    /// The same, and no lead was on record for it: the term that it carries.
    pub(crate) found: Option<Term>,
    pub(crate) since: Instant,
    /// The process stood still until then, and nothing is written until the others have spoken (E43).
    pub(crate) froze_at: Option<Instant>,
    /// A higher term that is being taken without disturbing the payload, and the record version with it (E44).
    pub(crate) raise: Option<(Term, u64)>,
    pub(crate) raised_at: Option<Instant>,
    /// Somebody may lead under this higher term whom this leader has not met yet: it waits for him since then (E83).
    pub(crate) unmet: Option<(Term, Instant)>,
    /// The lead was announced, and the payload worker told to run the payload.
    pub(crate) begun: bool,
    /// The payload has been ready under this lead: the promotion is over (E23).
    pub(crate) came_up: bool,
    /// Quorum: the lead is won, and payloads of earlier leaders may run until then. Only after that it is held (E41).
    pub(crate) waits_until: Option<Instant>,
}

#[derive(Debug, Clone)]
pub(crate) struct Stopping {
    pub(crate) term: Term,
    pub(crate) reason: ResignReason,
    pub(crate) successor: Option<MemberName>,
    /// The target of the switchover that began the stop. It stays when the reason changes (E91).
    pub(crate) switchover: Option<MemberName>,
    pub(crate) since: Instant,
    /// The record version that has to be durable for the next step.
    pub(crate) after: u64,
    /// The payload worker was told to delete.
    pub(crate) directed: bool,
    /// The first object was deleted, or is about to be: the stop can only be called off if it gets stuck.
    pub(crate) began: bool,
    /// The payload is gone.
    pub(crate) stopped: bool,
    /// The object that does not go.
    pub(crate) stuck: Option<String>,
}

impl Stopping {
    /// A stop that begins now, once its record has this version.
    pub(crate) fn new(term: Term, reason: ResignReason, after: u64, now: Instant) -> Self {
        let (directed, began, stopped) = (false, false, false);
        Self {
            term,
            reason,
            successor: None,
            switchover: None,
            since: now,
            after,
            directed,
            began,
            stopped,
            stuck: None,
        }
    }

    /// It was begun because somebody wished for it, and not because this member has to.
    pub(crate) fn is_by_choice(&self) -> bool {
        self.reason.is_handover() || self.reason == ResignReason::Operator
    }

    /// It goes on for another reason, and for nobody's sake.
    pub(crate) fn turn_into(&mut self, reason: ResignReason) {
        self.reason = reason;
        self.successor = None;
    }
}

impl Stage {
    /// The payload may be here: led, found, or being deleted.
    pub(crate) fn has_payload(&self) -> bool {
        match self {
            Self::Joining(joining) => joining.held.is_some(),
            Self::Standby => false,
            Self::Candidate(campaign) => campaign.cause.found.is_some(),
            Self::Leader(_) | Self::Stopping(_) => true,
        }
    }

    pub(crate) fn role(&self) -> Role {
        match self {
            Self::Joining(_) => Role::Joining,
            Self::Standby => Role::Standby,
            Self::Candidate(_) => Role::Candidate,
            Self::Leader(_) => Role::Leader,
            Self::Stopping(_) => Role::Stopping,
        }
    }
}
