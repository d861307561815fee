//! The checks before a voluntary move: whether the payload would start in this cluster, and whether its stop here would
//! finish. They only read and dry-run. A check without the RBAC permissions it needs yields a warning.

pub(crate) mod admission;
pub(crate) mod capacity;
pub(crate) mod checks;
pub(crate) mod demand;
pub(crate) mod hindrance;
pub(crate) mod jobs;
pub(crate) mod node_filter;
pub(crate) mod nodes;
pub(crate) mod obstacle;
pub(crate) mod pinned_volumes;
pub(crate) mod placement;
pub(crate) mod quota;
pub(crate) mod references;
pub(crate) mod sizes;
pub(crate) mod startup;
pub(crate) mod stranded;
#[cfg(test)]
mod tests;
pub(crate) mod unmanaged;
pub(crate) mod volumes;
