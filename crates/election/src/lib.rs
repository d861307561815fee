//! Who leads a fleet, and under which term: claims, grants, handover, healing. Sans-IO: inputs and the time go
//! in, outputs come out; it knows no sockets, no failure detection and no Kubernetes.
//!
//! The rules are in `docs/dev/election.md`; comments name them by their numbers (E1, E2 …).
//!
//! Every input ends in one evaluation of the whole state (`election`), which does what the member's role asks for
//! (`roles`, a file for each) and collects the next deadline. So nothing depends on the order in which news arrive, and a
//! lost message is asked for again. From a leader that fails to the next one that runs the payload, read: `outlook` (is
//! the lead free?), `roles/standby`, `roles/candidate`, on the other side `vote/voter`, then `roles/elected` and
//! `roles/leader`; `summary` makes the directive `Run` of it. What a member remembers is in `state`, with the times that
//! belong to it.

mod configuration;
mod database;
mod deprecated;
mod election;
mod fencing;
mod force;
mod handover;
mod io;
mod messages;
mod outlook;
mod pause;
mod peers;
mod planted;
mod preflight;
mod promotion;
mod readiness;
mod roles;
mod split;
mod state;
mod summary;
mod vote;
mod voters;
mod waiting;

#[allow(deprecated)]
pub use deprecated::{Config, Standing};
pub use election::Election;
pub use io::{
    Ascent, AscentReason, CalledOff, Claim, Diagnosis, Directive, Event, Input, Lapse, Message, NoForce,
    NoPause, NoSwitchover, NotNow, Output, PREFLIGHT_TIMEOUT, PayloadGossip, PeerView, Permit, Phases,
    PreflightEvent, PreflightInput, PreflightMessage, Presence, Promise, Record, Refusal, ResignReason,
    Restored, Spec, Stats, Summary, Unfit, Verdict, Vote, VotersRefused, Waiting, WorkingState,
};
#[cfg(feature = "planted-bugs")]
pub use planted::PlantedBug;
pub use roles::joining::FOUNDING_WAIT;
pub use roles::standby::FALLBACK_DELAY;
pub use state::free_lead::RESERVATION;
pub use state::peer::MAX_PEERS;
pub use vote::electors::{ABSTAIN_AFTER, MAX_NEEDED, MAX_OTHER_ELECTORS};
pub use vote::pod_lease::PodLease;
