//! Deletes a payload, or prunes it, and waits until its pods are gone.

pub(crate) mod aggregated_roles;
pub(crate) mod backing;
pub(crate) mod deletion;
pub(crate) mod dry_run;
pub(crate) mod halt;
pub(crate) mod kept;
pub(crate) mod operated;
pub(crate) mod ordered;
pub(crate) mod resources;
#[cfg(test)]
mod tests;
pub(crate) mod tracked;
pub(crate) mod unblock;
pub(crate) mod volumes;
pub(crate) mod workloads;
