//! Reasons to keep an object that its metadata alone does not show.

use flagship_k8s_api::DELETION_ANNOTATION;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::core::{ObjectMeta, PartialObjectMeta};

use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::load_balancer::{addresses, draws_traffic};
use crate::model::object::{GroupKind, ObjectId, annotation};
use crate::model::observer::Verb;
use crate::plan::retention::retention;

impl Cluster {
    /// Whether this is a Service that a move keeps, because its provider would assign another address.
    pub(crate) async fn keeps_address(&self, id: &ObjectId, metadata: &ObjectMeta) -> Result<bool, ApiError> {
        let has_status = metadata
            .managed_fields
            .iter()
            .flatten()
            .any(|entry| entry.subresource.as_deref() == Some("status"));
        let is_decided =
            annotation(metadata, DELETION_ANNOTATION).is_some() || metadata.deletion_timestamp.is_some();
        if !id.is("", "Service") || !has_status || is_decided {
            return Ok(false);
        }
        let service = self.whole(id, "v1").await?.unwrap_or_default();
        Ok(!addresses(&service).is_empty() && draws_traffic(&service).is_none())
    }

    /// An empty namespace means all.
    pub(crate) async fn claims(&self, namespace: &str) -> Result<Vec<ObjectMeta>, ApiError> {
        let api = match namespace {
            "" => kube::Api::all(self.client().clone()),
            namespace => self.typed::<PersistentVolumeClaim>(namespace),
        };
        let all = ListParams::default();
        let claims =
            self.ask(Verb::List, format!("PVCs in namespace {namespace}"), || api.list_metadata(&all));
        Ok(claims.await?.items.into_iter().map(|claim: PartialObjectMeta<_>| claim.metadata).collect())
    }

    /// Whether a namespace has claims that have to stay, whoever made them. If that cannot be found out, it may.
    pub(crate) async fn has_claims(&self, namespace: &str) -> bool {
        let kind = GroupKind { group: String::new(), kind: "PersistentVolumeClaim".into() };
        let claims = self.claims(namespace).await;
        claims.map_or(true, |claims| claims.into_iter().any(|claim| retention(&kind, &claim).is_some()))
    }
}
