//! What was applied, and how far the work on it is.

pub(crate) mod entries;
pub(crate) mod grace;
pub(crate) mod progress;
