//! The MultiCluster that a payload belongs to.

use flagship_k8s_api::owner_label;

/// The MultiCluster whose payload it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Owner {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Owner {
    /// The value of the label on everything it applies.
    pub fn label(&self) -> String {
        owner_label(&self.namespace, &self.name)
    }
}

/// What a plan may reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reach {
    /// Objects of other namespaces than the MultiCluster's and of no namespace are allowed (`--allow-cross-namespace`).
    pub cross_namespace: bool,
}
