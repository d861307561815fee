//! Keeps a stop from deleting volumes.
//!
//! [`survey`] finds the PVCs that would go with the deleted objects. [`protect`] ties each to its Namespace, so the
//! garbage collector spares it even if an operator puts its own reference back, and marks it for controllers that delete
//! by themselves. Where RBAC allows, the PersistentVolume is set to Retain as well. [`release`] undoes all that, and
//! reserves the volume of a deleted PVC for its successor.

pub(crate) mod protect;
pub(crate) mod record;
pub(crate) mod release;
pub(crate) mod survey;
