//! What an operator asks of a fleet: each verb finds the member that has to decide, writes an annotation on its object,
//! reads the answer in its status and shows what follows. Only `repair` acts by itself.

pub(crate) mod args;
pub(crate) mod drain;
pub(crate) mod drill;
mod effects;
pub(crate) mod explain;
pub(crate) mod force;
pub(crate) mod history;
pub(crate) mod pause;
mod primary;
pub(crate) mod repair;
pub(crate) mod scene;
pub(crate) mod survey;
pub(crate) mod switchover;
