//! An application as `protect`, `payload apply` and `unprotect` see it: its MultiClusters, the payload stored in them, and
//! the objects that these commands keep beside them.

pub(crate) mod member;
pub(crate) mod objects;
pub(crate) mod permissions;
pub(crate) mod release;
