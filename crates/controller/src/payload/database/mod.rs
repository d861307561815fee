//! The IO for `spec.database`. The decisions are made in `flagship-database`.

pub(crate) mod gate;
pub(crate) mod object;
mod observer;
pub(crate) mod report;
mod rewind;
pub(crate) mod stopped;
pub(crate) mod task;
