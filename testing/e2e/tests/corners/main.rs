//! Whole fleets, as in `live`, in what most people meet seldom: input that is wrong, installing and removing, several
//! fleets in one daemon, the API server as a fence, a payload that stays behind, an address from a Service.

mod auditor;
mod bad_input;
mod cluster_identities;
mod destination;
mod drain;
mod edits;
mod equal_rank;
mod fencing;
mod fitness;
mod fleets;
mod guard_permits;
mod install;
mod mistakes;
mod orphan;
mod pair;
mod preflight;
mod probation;
mod readiness;
mod removal;
mod restore;
mod service_ref;
mod serving;
mod tenants;
mod user;
mod working_state;
