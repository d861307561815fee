//! Helm: the marks in rendered charts.

use kube::core::ObjectMeta;

use super::integration::{Deployer, Integration};
use super::tracking::Protection;
use crate::model::object::{GroupKind, annotation};

pub(super) const KEEP: (&str, &str) = ("helm.sh/resource-policy", "keep");
const RELEASE_NAME: &str = "meta.helm.sh/release-name";
const SKIPPED_HOOKS: [&str; 7] =
    ["pre-delete", "post-delete", "pre-rollback", "post-rollback", "test", "test-success", "test-failure"];

pub(super) struct Helm;

impl Integration for Helm {
    fn deploys_as(&self) -> &'static [&'static str] {
        &["helm", "Helm"]
    }

    /// Not by the label `managed-by`, which the output of `helm template` has too.
    fn deployer(&self, object: &ObjectMeta) -> Option<Deployer> {
        let name = format!("Helm release {}", annotation(object, RELEASE_NAME)?);
        let release = "remove Helm's record of the release as in docs/protect.md#helm (do not uninstall \
             it, which deletes the application)";
        Some(Deployer { name, release, marks: &[RELEASE_NAME, "meta.helm.sh/release-namespace"] })
    }

    fn has_keep_mark(&self, _: &GroupKind, object: &ObjectMeta) -> bool {
        is_kept(object)
    }

    /// `helm template` prints every hook. One that also runs at an install or upgrade is applied.
    fn skips(&self, object: &ObjectMeta) -> Option<String> {
        let hooks = annotation(object, "helm.sh/hook")?;
        let is_skipped =
            |hook: &str| SKIPPED_HOOKS.iter().any(|skipped| hook.trim().eq_ignore_ascii_case(skipped));
        hooks.split(',').all(is_skipped).then(|| format!("it is a Helm hook ({})", hooks.trim()))
    }
}

/// An uninstall goes by the release's stored manifest, so a mark that somebody added to the live object does not count.
pub(super) fn is_kept_by_release(object: &ObjectMeta) -> bool {
    let by_helm = object
        .managed_fields
        .iter()
        .flatten()
        .filter(|entry| entry.manager.as_ref().is_some_and(|name| name.contains("helm")));
    let mut fields = by_helm.filter_map(|entry| entry.fields_v1.as_ref());
    is_kept(object)
        && fields.any(|fields| fields.0["f:metadata"]["f:annotations"][format!("f:{}", KEEP.0)].is_object())
}

pub(super) fn protection(pvc: &ObjectMeta) -> Protection {
    if is_kept_by_release(pvc) { Protection::Unneeded } else { Protection::Impossible }
}

fn is_kept(object: &ObjectMeta) -> bool {
    annotation(object, KEEP.0).is_some_and(|word| word.trim().eq_ignore_ascii_case(KEEP.1))
}
