//! What this crate knows of other projects. To add one, implement [`Integration`] in a file and name it in the table.

pub(crate) mod integration;
pub(crate) mod tracking;

use kube::core::ObjectMeta;
use serde_json::Value;

use self::integration::{Deployer, Integration};
use self::tracking::Tracking;
use crate::model::object::{GroupKind, ObjectId};

macro_rules! integrations {
    ($($file:ident::$name:ident,)+) => {
        $(mod $file;)+
        const ALL: &[&dyn Integration] = &[$(&$file::$name),+];
    };
}

integrations! {
    argo_cd::ArgoCd,
    cluster_api::ClusterApi,
    crossplane::Crossplane,
    flux::Flux,
    helm::Helm,
    kro::Kro,
}

pub(crate) fn all() -> impl Iterator<Item = &'static dyn Integration> {
    ALL.iter().copied()
}

/// The deployment tool that manages a live object, if one does.
pub fn deployer(object: &ObjectMeta) -> Option<Deployer> {
    all().find_map(|one| one.deployer(object))
}

/// How to find the objects of this resource, if its controller sets no owner references to it.
pub(crate) fn tracking(id: &ObjectId, object: &Value) -> Option<Tracking> {
    all().find_map(|one| one.tracking(id, object))
}

pub(crate) fn is_parent_kind(kind: &GroupKind) -> bool {
    all().any(|one| one.is_parent_kind(kind))
}

pub(crate) fn has_keep_mark(kind: &GroupKind, object: &ObjectMeta) -> bool {
    all().any(|one| one.has_keep_mark(kind, object))
}
