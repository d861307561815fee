//! What this crate knows of other projects.

pub(crate) mod argo_cd;
pub(crate) mod flux;
pub(crate) mod tracking;
