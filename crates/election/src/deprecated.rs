//! Items of release b94a776 that were renamed or replaced. docs/upgrading.md lists those that could not be kept.

#![allow(non_upper_case_globals, reason = "a constant stands in for a removed variant")]

use std::time::Duration;

use flagship_types::{FleetConfig, MemberName};

use crate::election::Election;
use crate::io::{Input, Promise, ResignReason, Summary, Waiting};

/// The former name of [`Summary`].
#[deprecated(note = "use `Summary`")]
pub type Standing = Summary;

/// The former first argument of [`Election::new`].
#[deprecated(note = "pass the `MemberName` directly to `Election::new`, in place of a `Config`")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This member.
    pub name: MemberName,
}

impl Input {
    /// The former name of [`Input::Froze`]. It cannot be used in a pattern.
    #[deprecated(note = "use `Input::Froze`")]
    pub const Paused: Self = Self::Froze;
}

impl Promise {
    /// The upper bound of a lease and of a stop grace.
    #[deprecated(note = "use `FleetConfig::LONGEST`")]
    pub const LONGEST: Duration = FleetConfig::LONGEST;
}

impl Election {
    /// Whether this member may still lead.
    #[deprecated(note = "use `is_eligible`")]
    pub fn candidate(&self) -> bool {
        self.is_eligible()
    }

    /// The members that must answer, or become Down, before the election continues here.
    #[deprecated(note = "use `waiting_for`")]
    pub fn blocking(&self) -> Vec<MemberName> {
        match self.waiting_for(self.now) {
            Some(
                Waiting::Resuming(members)
                | Waiting::VoterRecords(members)
                | Waiting::Records(members)
                | Waiting::Majority { missing: members, .. }
                | Waiting::Grants(members)
                | Waiting::Frozen(members),
            ) => members,
            Some(Waiting::Holder(member) | Waiting::Successor(member)) => vec![member],
            _ => Vec::new(),
        }
    }

    /// [`Election::switchover_target`] with the refusal as text.
    #[deprecated(note = "use `switchover_target`")]
    pub fn hand_over_target(
        &self,
        to: Option<&MemberName>,
        reason: ResignReason,
    ) -> Result<MemberName, String> {
        self.switchover_target(to, reason)
            .map_err(|refusal| format!("cannot hand over the lead: {refusal:?}"))
    }
}
