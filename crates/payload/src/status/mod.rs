//! Whether the applied objects exist, are ready and serve.

pub(crate) mod gates;
pub(crate) mod idle;
pub(crate) mod observe;
pub(crate) mod readiness;
pub(crate) mod serving;
