//! Keeps the API server's own check in place: `spec.election.fencing: AdmissionPolicy`. A process that was stopped
//! between its check and its write cannot know that it was replaced; the API server can.

use std::time::Duration;

use flagship_k8s_api::FIELD_MANAGER;
use flagship_k8s_api::internal::MultiCluster;
use k8s_openapi::api::admissionregistration::v1::{
    ValidatingAdmissionPolicy, ValidatingAdmissionPolicyBinding,
};
use k8s_openapi::api::authentication::v1::SelfSubjectReview;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, CustomResourceExt, Resource};
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use crate::api::request::{CallError, Caller, Verb};
use crate::daemon::context::Identity;
use crate::daemon::tasks::{sleep_until, tell};
use crate::fencing::policy::{POD_UID, binding, name, policy};
use crate::replica::lease::ReplicaLeaseWatch;

/// How often a fence that stands is put up again, as somebody may have changed it.
const REFRESH: Duration = Duration::from_secs(300);
/// How often one that does not stand is tried again: somebody may have given the rights.
const AGAIN: Duration = Duration::from_secs(15);

/// How the fence is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Fence {
    /// Not asked for.
    #[default]
    Off,
    /// Asked for and not there yet.
    Pending,
    /// There.
    Up {
        /// Whether the API server can tell the processes of this member apart.
        tells_processes: bool,
    },
    /// Not there.
    Missing {
        /// CamelCase.
        reason: &'static str,
        /// Why and what to do.
        message: String,
    },
}

/// The API server's check for one member.
pub(crate) struct Fencing {
    pub client: Client,
    pub caller: Caller,
    pub identity: Identity,
    /// The name of this process.
    pub holder: String,
    /// The daemon has a default ServiceAccount, whose writes the policy would not judge.
    pub impersonates: bool,
}

impl Fencing {
    /// Keeps it as `wanted` for as long as it is polled.
    pub(crate) async fn keep(
        &self,
        replica_lease: ReplicaLeaseWatch,
        mut wanted: watch::Receiver<bool>,
        told: watch::Sender<Fence>,
    ) {
        loop {
            let is_wanted = *wanted.borrow_and_update();
            let (state, again) = match is_wanted {
                // Another replica may act by now, and puts up its own.
                true if replica_lease.held_until().is_none() => (None, Some(AGAIN)),
                true => match self.put_up().await {
                    Ok(state) => (Some(state), Some(REFRESH)),
                    Err(state) => (Some(state), Some(AGAIN)),
                },
                false => match self.take_down().await {
                    Ok(()) => (Some(Fence::Off), None),
                    Err(error) => {
                        warn!(%error, "cannot delete this member's fencing admission policy, which is no \
                            longer needed; retrying");
                        (None, Some(AGAIN))
                    }
                },
            };
            if let Some(state) = state
                && tell(&told, state.clone())
            {
                let now = match &state {
                    Fence::Off => "is turned off",
                    Fence::Pending => "is being set up",
                    Fence::Up { .. } => "is active",
                    Fence::Missing { .. } => "is not active",
                };
                info!(?state, "the admission policy that blocks writes by a former leader {now}");
            }
            tokio::select! {
                changed = wanted.changed() => if changed.is_err() { return },
                () = sleep_until(again.map(|time| Instant::now() + time)) => {}
            }
        }
    }

    async fn put_up(&self) -> Result<Fence, Fence> {
        if self.impersonates {
            let message = "admission policy fencing is not active. The daemon runs with \
                --default-service-account, so it writes the payload as another ServiceAccount. The policy \
                would check only the daemon's own ServiceAccount. Remove spec.election.fencing, or use a \
                fencing hook";
            return Err(Fence::Missing { reason: "Impersonated", message: message.into() });
        }
        let (daemon, pod) = self.who_am_i().await.map_err(|error| missing(&error))?;
        if let Some(pod) = pod.as_ref().filter(|pod| **pod != self.holder) {
            let message = format!(
                "admission policy fencing is not active, because the policy would reject this daemon's \
                 own writes. The daemon identifies itself as {}, but its token belongs to pod {pod}. Set \
                 the daemon's environment variable POD_UID to its pod's UID, as deploy/manager.yaml does",
                self.holder
            );
            return Err(Fence::Missing { reason: "HolderUnknown", message });
        }
        let name = name(&self.identity);
        let definition = self.definition().await.map_err(|error| missing(&error))?;
        // The policy first: a binding to none is refused by nobody and does nothing.
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let policy = Patch::Apply(policy(&self.identity, &daemon, definition.as_ref()));
        let policies = self.policies();
        self.caller
            .call(Verb::Patch, policies.patch(&name, &params, &policy))
            .await
            .map_err(|error| missing(&error))?;
        let binding = Patch::Apply(binding(&self.identity, definition.as_ref()));
        let bindings = self.bindings();
        self.caller
            .call(Verb::Patch, bindings.patch(&name, &params, &binding))
            .await
            .map_err(|error| missing(&error))?;
        Ok(Fence::Up { tells_processes: pod.is_some() })
    }

    /// The definition of MultiClusters, as an owner. The rights of the first release do not show it; the fence works all
    /// the same.
    async fn definition(&self) -> Result<Option<OwnerReference>, CallError> {
        let api: Api<CustomResourceDefinition> = Api::all(self.client.clone());
        match self.caller.call(Verb::Get, api.get_metadata(MultiCluster::crd_name())).await {
            Ok(definition) => Ok(definition.owner_ref(&())),
            Err(error) if error.code() == 403 => {
                warn!(%error, "no RBAC permission to read the MultiCluster CRD, so the fencing admission \
                    policy will not be removed automatically if the CRD is ever deleted. Fencing is not \
                    affected. To grant the permission, reapply deploy/extra/fencing.yaml");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// The user that the API server takes this process for, and its pod.
    async fn who_am_i(&self) -> Result<(String, Option<String>), CallError> {
        let api: Api<SelfSubjectReview> = Api::all(self.client.clone());
        let (params, review) = (PostParams::default(), SelfSubjectReview::default());
        let user = self
            .caller
            .call(Verb::Create, api.create(&params, &review))
            .await?
            .status
            .and_then(|status| status.user_info);
        let user = user.unwrap_or_default();
        let pod =
            user.extra.and_then(|mut extra| extra.remove(POD_UID)).and_then(|uids| uids.into_iter().next());
        Ok((user.username.unwrap_or_default(), pod.filter(|pod| !pod.is_empty())))
    }

    /// Takes it down if it is there. If this daemon may not even look, it stays, and `leftovers` says so when the
    /// MultiCluster is gone.
    pub(crate) async fn take_down(&self) -> Result<(), CallError> {
        let (name, params) = (name(&self.identity), DeleteParams::background());
        let (bindings, policies) = (self.bindings(), self.policies());
        match self.caller.call(Verb::Get, bindings.get_metadata_opt(&name)).await {
            Ok(Some(_)) => forgiving(self.caller.call(Verb::Delete, bindings.delete(&name, &params)).await)?,
            Ok(None) => {}
            Err(error) if matches!(error.code(), 403 | 404) => return Ok(()),
            Err(error) => return Err(error),
        }
        forgiving(self.caller.call(Verb::Delete, policies.delete(&name, &params)).await)
    }

    fn policies(&self) -> Api<ValidatingAdmissionPolicy> {
        Api::all(self.client.clone())
    }

    fn bindings(&self) -> Api<ValidatingAdmissionPolicyBinding> {
        Api::all(self.client.clone())
    }
}

/// It is no failure if it is gone already, or if this daemon may not delete it.
fn forgiving<T>(deleted: Result<T, CallError>) -> Result<(), CallError> {
    match deleted {
        Ok(_) => Ok(()),
        Err(error) if error.is_not_found() => Ok(()),
        Err(error) if error.code() == 403 => {
            debug!(%error, "no permission to delete the admission policy; leaving it in place");
            Ok(())
        }
        Err(error) => Err(error),
    }
}

fn missing(error: &CallError) -> Fence {
    let (reason, message) = match error.code() {
        403 => (
            "Forbidden",
            format!(
                "the daemon has no RBAC permission to write admission policies ({error}). The default \
                 installation omits it, because it would let the daemon block any write in the cluster. \
                 Reinstall with --fencing (Helm: fencing=true), or run this in a clone of the \
                 repository: kubectl apply -f deploy/extra/fencing.yaml"
            ),
        ),
        404 => (
            "NotServed",
            format!(
                "this API server does not serve ValidatingAdmissionPolicies, which need Kubernetes 1.30 \
                 or later: upgrade it, or set spec.election.fencing to None ({error})"
            ),
        ),
        _ => (
            "NotYet",
            format!("cannot write the admission policy for spec.election.fencing: {error}; retrying"),
        ),
    };
    Fence::Missing { reason, message }
}

#[cfg(test)]
#[path = "fence_tests.rs"]
mod tests;
