//! Where to search for a payload's objects. `--allow-cross-namespace` grants no RBAC permissions, so a daemon with that
//! flag may still be confined to some namespaces.

use std::collections::BTreeSet;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use kube::api::DynamicObject;
use kube::core::PartialObjectMeta;

use crate::client::cluster::Cluster;
use crate::model::catalog::Kind;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::owner::{Owner, Reach};

impl Cluster {
    /// Lists the objects of one kind that have the payload's label: cluster-wide if allowed, else in the payload's
    /// namespaces. Returns one result per list.
    pub(crate) async fn list_labelled(
        &self,
        kind: &Kind,
        owner: &Owner,
        reach: Reach,
        planned: &BTreeSet<ObjectId>,
    ) -> Vec<Result<Vec<PartialObjectMeta<DynamicObject>>, ApiError>> {
        let (resource, selector) = (&kind.resource, selector(owner));
        let mut namespaces = BTreeSet::new();
        if reach.cross_namespace {
            match self.list_metadata(resource, "", Some(&selector)).await {
                Err(error) if error.code() == 403 && kind.namespaced => {
                    namespaces = namespaces_of(kind, planned);
                }
                listed => return vec![listed],
            }
        }
        if namespaces.is_empty() {
            namespaces.insert(owner.namespace.clone());
        }
        let mut lists = Vec::new();
        for namespace in namespaces {
            lists.push(self.list_metadata(resource, &namespace, Some(&selector)).await);
        }
        lists
    }

    /// Whether RBAC refuses to list this kind across all namespaces.
    pub async fn is_confined(&self, kind: &Kind, owner: &Owner) -> bool {
        kind.namespaced
            && self
                .list_metadata(&kind.resource, "", Some(&selector(owner)))
                .await
                .is_err_and(|error| error.code() == 403)
    }
}

fn selector(owner: &Owner) -> String {
    format!("{MULTICLUSTER_LABEL}={}", owner.label())
}

fn namespaces_of(Kind { resource, .. }: &Kind, planned: &BTreeSet<ObjectId>) -> BTreeSet<String> {
    let ids = planned.iter().filter(|id| id.group == resource.group && id.kind == resource.kind);
    ids.map(|id| id.namespace.clone()).filter(|namespace| !namespace.is_empty()).collect()
}
