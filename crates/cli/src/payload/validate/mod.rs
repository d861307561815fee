//! Finds offline what the API server would refuse: in a MultiCluster by its CRD, and in objects of common built-in kinds
//! by their OpenAPI schemas.

pub(super) mod builtin;
pub(super) mod database;
mod metadata;
pub(super) mod multicluster;
mod schema;
