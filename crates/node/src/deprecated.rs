//! Items of release b94a776 that were renamed or replaced. docs/upgrading.md lists those that could not be kept.
//!
//! Restoring a variant would break every exhaustive `match` written for ed2d73d. A function of the same name builds its
//! replacement instead, which works everywhere except in patterns.

#![allow(non_snake_case, reason = "functions stand in for removed variants")]

use std::time::Duration;

use flagship_election::{Input, ResignReason};
use flagship_types::{Health, Instant, MemberName, Term};

use crate::handle::{Command, NodeEvent};
use crate::machine::Machine;

impl Command {
    /// Builds [`Command::Election`] with [`Input::Health`].
    #[deprecated(note = "use `Command::Election(ElectionInput::Health(..))`")]
    pub fn Health(health: Health) -> Self {
        Self::Election(Input::Health(health))
    }

    /// Builds [`Command::Election`] with [`Input::Promoted`].
    #[deprecated(note = "use `Command::Election(ElectionInput::Promoted(..))`")]
    pub fn Promoted(term: Term) -> Self {
        Self::Election(Input::Promoted(term))
    }

    /// Builds [`Command::Election`] with [`Input::DeletionBegan`].
    #[deprecated(note = "use `Command::Election(ElectionInput::DeletionBegan(..))`")]
    pub fn DeletionBegan(term: Term) -> Self {
        Self::Election(Input::DeletionBegan(term))
    }

    /// Builds [`Command::Election`] with [`Input::PayloadStopped`].
    #[deprecated(note = "use `Command::Election(ElectionInput::PayloadStopped(..))`")]
    pub fn PayloadStopped(term: Term) -> Self {
        Self::Election(Input::PayloadStopped(term))
    }

    /// Builds [`Command::Election`] with [`Input::Admit`].
    #[deprecated(note = "use `Command::Election(ElectionInput::Admit(..))`")]
    pub fn Admit(member: MemberName) -> Self {
        Self::Election(Input::Admit(member))
    }

    /// Builds [`Command::Election`] with [`Input::Forget`].
    #[deprecated(note = "use `Command::Election(ElectionInput::Forget(..))`")]
    pub fn Forget(member: MemberName) -> Self {
        Self::Election(Input::Forget(member))
    }

    /// Builds [`Command::Election`] with [`Input::Retire`].
    #[deprecated(note = "use `Command::Election(ElectionInput::Retire(..))`")]
    pub fn Retire(reason: ResignReason) -> Self {
        Self::Election(Input::Retire(reason))
    }
}

impl NodeEvent {
    /// Builds [`NodeEvent::Froze`].
    #[deprecated(note = "use `NodeEvent::Froze`")]
    pub fn Paused(missed: Duration) -> Self {
        Self::Froze(missed)
    }
}

impl Machine {
    /// Calls [`Machine::tell`] with [`Input::Health`].
    #[deprecated(note = "use `tell` with `ElectionInput::Health`")]
    pub fn health(&mut self, health: Health, now: Instant) {
        self.tell(Input::Health(health), now);
    }

    /// Calls [`Machine::tell`] with [`Input::Promoted`].
    #[deprecated(note = "use `tell` with `ElectionInput::Promoted`")]
    pub fn promoted(&mut self, term: Term, now: Instant) {
        self.tell(Input::Promoted(term), now);
    }

    /// Calls [`Machine::tell`] with [`Input::DeletionBegan`].
    #[deprecated(note = "use `tell` with `ElectionInput::DeletionBegan`")]
    pub fn deletion_began(&mut self, term: Term, now: Instant) {
        self.tell(Input::DeletionBegan(term), now);
    }

    /// Calls [`Machine::tell`] with [`Input::PayloadStopped`].
    #[deprecated(note = "use `tell` with `ElectionInput::PayloadStopped`")]
    pub fn payload_stopped(&mut self, term: Term, now: Instant) {
        self.tell(Input::PayloadStopped(term), now);
    }

    /// Calls [`Machine::tell`] with [`Input::Admit`].
    #[deprecated(note = "use `tell` with `ElectionInput::Admit`")]
    pub fn admit(&mut self, member: MemberName, now: Instant) {
        self.tell(Input::Admit(member), now);
    }

    /// Calls [`Machine::tell`] with [`Input::Forget`].
    #[deprecated(note = "use `tell` with `ElectionInput::Forget`")]
    pub fn forget(&mut self, member: MemberName, now: Instant) {
        self.tell(Input::Forget(member), now);
    }

    /// Calls [`Machine::tell`] with [`Input::Retire`].
    #[deprecated(note = "use `tell` with `ElectionInput::Retire`")]
    pub fn retire(&mut self, reason: ResignReason, now: Instant) {
        self.tell(Input::Retire(reason), now);
    }

    /// Calls [`Machine::tell`] with [`Input::StopStuck`].
    #[deprecated(note = "use `tell` with `ElectionInput::StopStuck`")]
    pub fn stop_stuck(&mut self, term: Term, object: String, now: Instant) {
        self.tell(Input::StopStuck { term, object }, now);
    }

    /// Calls [`Machine::tell`] with [`Input::StopRefused`].
    #[deprecated(note = "use `tell` with `ElectionInput::StopRefused`")]
    pub fn stop_refused(&mut self, term: Term, because: String, now: Instant) {
        self.tell(Input::StopRefused { term, because }, now);
    }

    /// Calls [`Machine::tell`] with [`Input::Switchover`].
    #[deprecated(note = "use `tell` with `ElectionInput::Switchover`")]
    pub fn hand_over(&mut self, to: Option<MemberName>, reason: ResignReason, now: Instant) {
        self.tell(Input::Switchover { to, reason }, now);
    }
}
