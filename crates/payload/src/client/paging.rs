//! Lists whole objects without holding all of them in memory.

use kube::api::ListParams;
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::observer::Verb;

/// Objects per page: a large cluster has thousands of pods.
const PAGE: u32 = 250;

impl Cluster {
    /// [`Self::for_each_in`] the core group.
    pub(crate) async fn for_each(
        &self,
        kind: &str,
        namespace: &str,
        visit: impl FnMut(Value),
    ) -> Result<(), ApiError> {
        self.for_each_in("", kind, namespace, visit).await
    }

    /// Lists a kind of version v1 page by page; an empty namespace means all.
    pub(crate) async fn for_each_in(
        &self,
        group: &str,
        kind: &str,
        namespace: &str,
        mut visit: impl FnMut(Value),
    ) -> Result<(), ApiError> {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
        let api = self.api(&resource, namespace);
        let mut params = ListParams::default().limit(PAGE);
        loop {
            let page = self.ask(Verb::List, &resource.plural, || api.list(&params)).await?;
            for mut object in page.items {
                object.metadata.managed_fields = None;
                visit(serde_json::to_value(object).unwrap_or_default());
            }
            match page.metadata.continue_.filter(|next| !next.is_empty()) {
                Some(next) => params = params.continue_token(&next),
                None => return Ok(()),
            }
        }
    }
}
