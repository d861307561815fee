//! Argo CD: its sync options.

use kube::core::ObjectMeta;

use super::integration::Integration;
use crate::model::object::{GroupKind, annotation, label};

const INSTANCE_LABEL: &str = "app.kubernetes.io/instance";
const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";
/// Argo CD ignores the last option. It tells ours from a person's, which also ask us to keep the object.
const PROTECTION: &str = "Prune=false,Delete=false,By=flagship";

pub(super) struct ArgoCd;

impl Integration for ArgoCd {
    fn deploys_as(&self) -> &'static [&'static str] {
        &["argocd"]
    }

    /// Argo CD asks a person about `confirm`, and here is none to ask.
    fn has_keep_mark(&self, _: &GroupKind, object: &ObjectMeta) -> bool {
        let options = annotation(object, SYNC_OPTIONS).unwrap_or_default();
        let options = options.strip_prefix(PROTECTION).unwrap_or(options);
        let marks = ["Prune=false", "Prune=confirm", "Delete=false", "Delete=confirm"];
        options.split(',').any(|option| marks.iter().any(|mark| option.trim().eq_ignore_ascii_case(mark)))
    }

    /// Where it tracks by label, it prunes every ownerless object whose label names an Application. Helm charts put that
    /// label on everything.
    fn prune_protection(&self, object: &ObjectMeta) -> Option<(&'static str, String)> {
        label(object, INSTANCE_LABEL).and_then(|_| protection(object))
    }
}

/// Our options, followed by those that the object has. `None`: ours are there.
fn protection(object: &ObjectMeta) -> Option<(&'static str, String)> {
    match annotation(object, SYNC_OPTIONS) {
        None => Some((SYNC_OPTIONS, PROTECTION.into())),
        Some(options) if options.starts_with(PROTECTION) => None,
        Some(options) => Some((SYNC_OPTIONS, format!("{PROTECTION},{options}"))),
    }
}
