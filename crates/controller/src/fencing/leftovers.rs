//! Removes the fences of MultiClusters that went without the daemon: their finalizer was taken off by hand, perhaps while
//! no daemon ran.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::MultiCluster;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, ObjectMeta, Preconditions};
use tracing::{debug, info, warn};

use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::Context;
use crate::fencing::policy::FENCE_OF;

/// Tries, and the pause between them: longer together than an API server takes to restart.
const TRIES: u32 = 20;
const AGAIN: Duration = Duration::from_secs(15);

/// Removes the fence of this name, or all that are found, unless their MultiCluster is there.
pub(crate) async fn remove(context: Arc<Context>, name: Option<String>) {
    let sweep = Sweep { caller: Caller::new(Arc::clone(&context.observer)), context };
    for left in (0..TRIES).rev() {
        match (sweep.run(name.as_deref()).await, &name) {
            (Ok(()), _) => return,
            // This API server has no admission policies.
            (Err(error), _) if error.is_not_found() => return,
            (Err(error), _) if error.code() != 403 && left > 0 => tokio::time::sleep(AGAIN).await,
            // Most daemons have no such rights, and need none.
            (Err(error), None) => {
                return debug!(%error, "cannot check for leftover admission policies");
            }
            (Err(error), Some(name)) => {
                return warn!(
                    %error,
                    "cannot clean up the fencing admission policy of a deleted MultiCluster, so it may \
                     still exist. To remove it: kubectl delete --ignore-not-found \
                     validatingadmissionpolicybinding,validatingadmissionpolicy {name}"
                );
            }
        }
    }
}

struct Sweep {
    context: Arc<Context>,
    caller: Caller,
}

impl Sweep {
    async fn run(&self, name: Option<&str>) -> Result<(), CallError> {
        let ours = ListParams::default().labels("app.kubernetes.io/managed-by=flagship");
        let bindings = ApiResource::erase::<ValidatingAdmissionPolicyBinding>(&());
        for kind in [bindings, ApiResource::erase::<ValidatingAdmissionPolicy>(&())] {
            let api: Api<DynamicObject> = Api::all_with(self.context.client.clone(), &kind);
            let found = match name {
                Some(name) => Vec::from_iter(self.caller.call(Verb::Get, api.get_metadata_opt(name)).await?),
                None => self.caller.call(Verb::Get, api.list_metadata(&ours)).await?.items,
            };
            for object in found {
                if self.is_left_behind(&object.metadata).await? {
                    self.delete(&api, object.metadata).await?;
                }
            }
        }
        Ok(())
    }

    /// Whether it is of a MultiCluster that this daemon would serve, and that is gone.
    async fn is_left_behind(&self, fence: &ObjectMeta) -> Result<bool, CallError> {
        let of = fence.annotations.as_ref().and_then(|all| all.get(FENCE_OF)?.split_once('/'));
        let served = self.context.options.namespace.as_deref();
        let Some((namespace, name)) =
            of.filter(|(namespace, _)| served.is_none_or(|only| only == *namespace))
        else {
            return Ok(false);
        };
        let members: Api<MultiCluster> = Api::namespaced(self.context.client.clone(), namespace);
        match self.caller.call(Verb::Get, members.get_metadata(name)).await {
            // Also the answer when the whole kind is gone.
            Err(error) if error.is_not_found() => Ok(true),
            other => other.map(|_| false),
        }
    }

    /// Only as it was seen: a new MultiCluster of that name may have taken it over since.
    async fn delete(&self, api: &Api<DynamicObject>, fence: ObjectMeta) -> Result<(), CallError> {
        let seen = Preconditions { resource_version: fence.resource_version, uid: fence.uid };
        let (name, params) = (fence.name.unwrap_or_default(), DeleteParams::background().preconditions(seen));
        match self.caller.call(Verb::Delete, api.delete(&name, &params)).await {
            Err(error) if error.is_not_found() => Ok(()),
            other => other.map(|_| {
                info!(name, "deleted a leftover admission policy or binding of a deleted MultiCluster");
            }),
        }
    }
}
