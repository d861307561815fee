//! Watches MultiClusters and serves each in a task of its own: owns their status, finalizer, replica lease and Events,
//! tells the node what the object says, and carries out what the node directs for the payload. It decides neither who
//! leads nor how members talk, and every payload write asks the node first.
//!
//! Its folders are layers. Each uses only itself and those before it in this list:
//!
//! - `daemon`: what the daemon hands in, and what all tasks share
//! - `api`: talking to the API server, and what happened, or does not, in words
//! - `replica`: which replica of the daemon acts, and which one waits
//! - `payload`: promote, demote, drift, write permits, hooks, the guard, the database, and what was left behind
//! - `fencing`: the API server's own check of who may write the payload
//! - `traffic`: Services that follow the lead
//! - `conditions`: the status for people
//! - `member`: one member from start to leave
//! - `supervisor`: one watch on all objects, and one worker for each
//!
//! From a new MultiCluster to its payload, read: `supervisor/controller`, `supervisor/worker`, `member/serve`,
//! `member/prepare`, `member/join`, `payload/worker`, `payload/promote`.
//!
//! The rules of the election are in docs/dev/election.md; comments name them by their numbers (E1, E2 …).

mod api {
    pub(crate) mod admission;
    pub(crate) mod annotations;
    pub(crate) mod answers;
    pub(crate) mod commands;
    pub(crate) mod events;
    pub(crate) mod finalizer;
    pub(crate) mod happenings;
    pub(crate) mod lists;
    pub(crate) mod memory;
    pub(crate) mod namespace;
    pub(crate) mod reasons;
    pub(crate) mod recall;
    pub(crate) mod request;
    pub(crate) mod service;
    pub(crate) mod status_patch;
    pub(crate) mod status_writer;
    pub(crate) mod watches;
}
mod conditions {
    pub(crate) mod database;
    pub(crate) mod fleet;
    pub(crate) mod guard;
    pub(crate) mod link_failures;
    pub(crate) mod obstacle;
    pub(crate) mod protection;
    pub(crate) mod ready;
    pub(crate) mod remedy;
    pub(crate) mod serving;
    pub(crate) mod status;
    pub(crate) mod view;
    pub(crate) mod worst_case;
}
mod daemon {
    pub(crate) mod callsigns;
    pub(crate) mod cluster;
    pub(crate) mod context;
    pub(crate) mod failbacks;
    pub(crate) mod guard_issuer;
    pub(crate) mod guard_ledger;
    pub(crate) mod planted;
    pub(crate) mod ports;
    pub(crate) mod relist;
    pub(crate) mod shares;
    pub(crate) mod stop_backlog;
    pub(crate) mod stop_schedule;
    pub(crate) mod tasks;
    pub(crate) mod webhooks;
}
mod fencing {
    pub(crate) mod fence;
    pub(crate) mod leftovers;
    pub(crate) mod policy;
}
#[cfg(test)]
mod fixtures;
mod member {
    pub(crate) mod address;
    pub(crate) mod advertised;
    pub(crate) mod cannot_join;
    pub(crate) mod database;
    pub(crate) mod departure;
    pub(crate) mod drain;
    pub(crate) mod ending_namespace;
    pub(crate) mod ends;
    pub(crate) mod fallback;
    pub(crate) mod farewell;
    pub(crate) mod gate_timeout;
    pub(crate) mod history;
    pub(crate) mod join;
    pub(crate) mod leave;
    pub(crate) mod node_config;
    pub(crate) mod observed;
    pub(crate) mod orders;
    pub(crate) mod pivot;
    pub(crate) mod prepare;
    pub(crate) mod probation;
    mod promised;
    pub(crate) mod reconcile;
    pub(crate) mod record;
    pub(crate) mod refused;
    pub(crate) mod running;
    pub(crate) mod self_stop;
    pub(crate) mod serve;
    pub(crate) mod session;
    pub(crate) mod standby_trial;
    pub(crate) mod status_pace;
    pub(crate) mod stored_inventory;
    pub(crate) mod vanished;
}
mod payload {
    pub(crate) mod arrivals;
    pub(crate) mod connection;
    pub(crate) mod contest;
    pub(crate) mod database;
    pub(crate) mod demote;
    pub(crate) mod discovery;
    pub(crate) mod drift;
    pub(crate) mod gates;
    pub(crate) mod guard;
    pub(crate) mod hooks;
    pub(crate) mod preflight;
    pub(crate) mod progress;
    pub(crate) mod promote;
    pub(crate) mod serving;
    pub(crate) mod source_watch;
    pub(crate) mod step;
    pub(crate) mod stops;
    pub(crate) mod trial;
    pub(crate) mod upkeep;
    pub(crate) mod volumes;
    pub(crate) mod warmth;
    pub(crate) mod watches;
    pub(crate) mod worker;
    pub(crate) mod working_state;
    pub(crate) mod write_permit;
}
mod replica {
    pub(crate) mod api_node;
    mod directory;
    pub(crate) mod lease;
    pub(crate) mod lease_watch;
    mod process_lease;
    mod record;
    pub(crate) mod replicas;
    pub(crate) mod standby_lease;
}
mod supervisor {
    pub(crate) mod controller;
    pub(crate) mod readiness;
    pub(crate) mod worker;
}
mod traffic {
    pub(crate) mod follower;
    pub(crate) mod route;
    pub(crate) mod slices;
}

pub use daemon::context::Options;
#[cfg(feature = "planted-bugs")]
pub use daemon::planted::{PlantedBug, plant};
pub use daemon::ports::{
    GuardSocket, JoinError, Joined, Joiner, LeadPhase, MemberStart, ObservedCondition, Observer,
    PayloadResult, Probe, Waiting,
};
pub use flagship_payload::connect;
pub use flagship_types::OnShutdown;
pub use supervisor::controller::Controller;
