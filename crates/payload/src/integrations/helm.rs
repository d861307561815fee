//! Helm: the marks in rendered charts.

use kube::core::ObjectMeta;

use super::integration::Integration;
use crate::model::object::{GroupKind, annotation};

pub(super) const KEEP: (&str, &str) = ("helm.sh/resource-policy", "keep");

pub(super) struct Helm;

impl Integration for Helm {
    fn deploys_as(&self) -> &'static [&'static str] {
        &["helm", "Helm"]
    }

    fn has_keep_mark(&self, _: &GroupKind, object: &ObjectMeta) -> bool {
        is_kept(object)
    }
}

pub(super) fn is_kept(object: &ObjectMeta) -> bool {
    annotation(object, KEEP.0).is_some_and(|word| word.trim().eq_ignore_ascii_case(KEEP.1))
}
