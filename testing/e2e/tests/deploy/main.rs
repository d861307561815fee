//! Into a cluster and out of it, as people type it: `flagship`, `kubectl` and Helm 4 against real API servers that have
//! nothing installed. The commands of the manual are read from its pages.

mod helm;
mod install;
mod kubelet;
mod leave;
mod migrate;
mod protect;
mod shell;
