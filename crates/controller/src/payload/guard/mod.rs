//! A member's side of the guard (E140 to E148). The permits themselves come from `daemon/guard_issuer.rs`.

mod blocked_pods;
mod census;
mod coverage;
pub(crate) mod endpoint;
mod injection;
mod lost_nodes;
mod permit_length;
mod pods;
mod referrals;
pub(crate) mod state;
pub(crate) mod task;
mod trials;
