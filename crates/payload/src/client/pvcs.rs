//! Lists PVCs.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::core::{ObjectMeta, PartialObjectMeta};

use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::object::GroupKind;
use crate::model::observer::Verb;
use crate::plan::retention::retention;

impl Cluster {
    pub(crate) async fn claims(&self, namespace: &str) -> Result<Vec<ObjectMeta>, ApiError> {
        let api = self.typed::<PersistentVolumeClaim>(namespace);
        let all = ListParams::default();
        let claims = self.ask(Verb::List, format!("claims in {namespace}"), || api.list_metadata(&all));
        Ok(claims.await?.items.into_iter().map(|claim: PartialObjectMeta<_>| claim.metadata).collect())
    }

    /// Whether a namespace has claims that have to stay, whoever made them. If that cannot be found out, it may.
    pub(crate) async fn has_claims(&self, namespace: &str) -> bool {
        let kind = GroupKind { group: String::new(), kind: "PersistentVolumeClaim".into() };
        let claims = self.claims(namespace).await;
        claims.map_or(true, |claims| claims.into_iter().any(|claim| retention(&kind, &claim).is_some()))
    }
}
