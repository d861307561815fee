//! Finds offline what the API server would refuse: in a MultiCluster by its CRD, and in objects of common built-in kinds
//! by their OpenAPI schemas.

pub(super) mod builtin;
mod metadata;
pub(super) mod multicluster;
mod schema;
