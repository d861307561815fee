//! The connection to an API server: timeouts, retries, permits and credentials.

pub(crate) mod cluster;
pub(crate) mod destination;
pub(crate) mod offload;
pub(crate) mod ownership;
pub(crate) mod paging;
pub(crate) mod permits;
pub(crate) mod queue;
pub(crate) mod retention;
pub(crate) mod retry;
pub(crate) mod scope;
pub(crate) mod shared;
pub(crate) mod sources;
pub(crate) mod throttle;
