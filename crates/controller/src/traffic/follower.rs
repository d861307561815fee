//! Keeps the Services of `spec.follow` leading to the payload: a task of its own in every member, leader or not.

use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ConditionType, FIELD_MANAGER, FOLLOWS_LABEL, Follow, conditions, owner_label};
use flagship_node::NodeHandle;
use futures::future::join_all;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::runtime::watcher;
use kube::{Api, ResourceExt};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{Instrument, info};

use crate::api::request::{CallError, Caller, Verb};
use crate::api::watches::watch_objects;
use crate::daemon::context::{Context, Identity};
use crate::daemon::relist::Relist;
use crate::daemon::tasks::{AbortOnDrop, tell, until};
use crate::payload::progress::Target;
use crate::replica::lease::ReplicaLeaseWatch;
use crate::traffic::route::{Astray, Fleet, Route};
use crate::traffic::slices::{self, SERVICE_LABEL};

/// How often names are resolved again. The slices are written then even if they are right, to see that they can be.
const REFRESH: Duration = Duration::from_secs(15);
/// How soon a round with a new outcome is repeated. The pause doubles for as long as the outcome stays.
const AGAIN: Duration = Duration::from_secs(1);
/// The least time between two rounds, however fast pods come and go.
const REST: Duration = Duration::from_millis(100);

/// Where the Services lead, in words. `None`: there are none, or they were not looked at yet.
pub(crate) type Traffic = Option<Result<String, Astray>>;

pub(crate) struct Follower {
    services: Api<Service>,
    slices: Api<EndpointSlice>,
    /// Not the member's own: a refusal here says nothing about whether it can run the payload.
    caller: Caller,
    identity: Identity,
    node: NodeHandle,
    replica_lease: ReplicaLeaseWatch,
    relist: Relist,
}

impl Follower {
    pub(crate) fn new(
        context: &Context,
        identity: Identity,
        node: NodeHandle,
        replica_lease: ReplicaLeaseWatch,
    ) -> Self {
        Self {
            services: Api::namespaced(context.client.clone(), &identity.namespace),
            slices: Api::namespaced(context.client.clone(), &identity.namespace),
            caller: Caller::new(context.observer.clone()),
            identity,
            node,
            replica_lease,
            relist: context.relist.clone(),
        }
    }

    /// It ends with its handle. Unless an earlier process `has_followed`, a member without `spec.follow` asks nothing
    /// of the API server.
    pub(crate) fn spawn(
        self,
        has_followed: bool,
        targets: watch::Receiver<Target>,
    ) -> (AbortOnDrop, watch::Receiver<Traffic>) {
        let (told, traffic) = watch::channel(has_followed.then(|| Err(not_started())));
        (AbortOnDrop(tokio::spawn(self.run(has_followed, targets, told).in_current_span())), traffic)
    }

    async fn run(
        self,
        has_followed: bool,
        mut targets: watch::Receiver<Target>,
        told: watch::Sender<Traffic>,
    ) {
        until(&mut targets, |target| has_followed || !target.settings.follow.is_empty()).await;
        loop {
            let follow = targets.borrow().settings.follow.clone();
            let keep = async {
                self.keep(&follow, &told).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = until(&mut targets, |target| target.settings.follow != follow) => {}
                () = keep => {}
            }
        }
    }

    /// Ends only if there is no Service to keep, once the slices are gone.
    async fn keep(&self, follow: &[Follow], told: &watch::Sender<Traffic>) {
        let mut changes = self.changes(follow);
        let mut pause = AGAIN;
        loop {
            let fleet = Fleet::of(&self.node.snapshot());
            let outcome = tokio::select! {
                outcome = self.round(follow, &fleet) => outcome,
                () = self.until_fleet(|now| now.leader != fleet.leader) => continue,
            };
            if follow.is_empty() && outcome.is_ok() {
                tell(told, None);
                return;
            }
            pause = REFRESH.min(pause * 2);
            if tell(told, Some(outcome.clone())) {
                pause = AGAIN;
                info!("{}", outcome.unwrap_or_else(|astray| astray.message));
            }
            sleep(REST).await;
            tokio::select! {
                Some(()) = changes.next() => {}
                () = self.until_fleet(|now| *now != fleet) => {}
                () = sleep(pause) => {}
            }
            // The next round reads everything anew, so it answers all that has come so far.
            while let Some(Some(())) = changes.next().now_or_never() {}
        }
    }

    /// Wakes when one of the Services or a slice of theirs has changed. Errors are left for the round to meet.
    fn changes(&self, follow: &[Follow]) -> BoxStream<'static, ()> {
        let watches = follow.iter().flat_map(|follow| {
            let service = watcher::Config::default().fields(&format!("metadata.name={}", follow.service));
            let slices = watcher::Config::default().labels(&selector(follow));
            [
                watch_objects(self.services.clone(), service, &self.relist).map(drop).boxed(),
                watch_objects(self.slices.clone(), slices, &self.relist).map(drop).boxed(),
            ]
        });
        stream::select_all(watches).boxed()
    }

    async fn until_fleet(&self, is_so: impl Fn(&Fleet) -> bool) {
        until(&mut self.node.changed(), |_| is_so(&Fleet::of(&self.node.snapshot()))).await;
    }

    /// Side by side, so that trouble with one Service holds up no other.
    async fn round(&self, follow: &[Follow], fleet: &Fleet) -> Result<String, Astray> {
        let outcomes = join_all(follow.iter().map(|follow| self.point(follow, fleet))).await;
        let own = format!("{FOLLOWS_LABEL}={}", owner_label(&self.identity.namespace, &self.identity.name));
        for slice in self.list(&own).await? {
            if !follow.iter().any(|follow| slices::is_of(&slice, &follow.service)) {
                self.delete(&slice).await?;
            }
        }
        Ok(outcomes.into_iter().collect::<Result<Vec<_>, _>>()?.join("; "))
    }

    async fn point(&self, follow: &Follow, fleet: &Fleet) -> Result<String, Astray> {
        let service = self.caller.call(Verb::Get, self.services.get_opt(&follow.service)).await?;
        let found = self.list(&selector(follow)).await?;
        let route =
            Route { follow, identity: &self.identity, fleet, service: service.as_ref(), found: &found };
        let (wanted, outcome) = route.plan().await;
        // What has to go goes first, so that clients are not spread over two leaders.
        for old in found.iter().filter(|slice| slices::is_own(slice, &self.identity)) {
            if !wanted.iter().any(|new| new.metadata.name == old.metadata.name) {
                self.delete(old).await?;
            }
        }
        for slice in &wanted {
            self.apply(slice).await?;
        }
        let place = outcome?;
        route.try_successors().await?;
        Ok(place)
    }

    async fn list(&self, labels: &str) -> Result<Vec<EndpointSlice>, CallError> {
        let params = ListParams::default().labels(labels);
        Ok(self.caller.call(Verb::Get, self.slices.list(&params)).await?.items)
    }

    async fn apply(&self, slice: &EndpointSlice) -> Result<(), Astray> {
        self.may_write()?;
        let (name, params) = (slice.name_any(), PatchParams::apply(FIELD_MANAGER).force());
        self.caller.call(Verb::Patch, self.slices.patch(&name, &params, &Patch::Apply(slice))).await?;
        Ok(())
    }

    async fn delete(&self, slice: &EndpointSlice) -> Result<(), Astray> {
        self.may_write()?;
        let (name, params) = (slice.name_any(), DeleteParams::default());
        match self.caller.call(Verb::Delete, self.slices.delete(&name, &params)).await {
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => Ok(()),
        }
    }

    fn may_write(&self) -> Result<(), Astray> {
        if self.replica_lease.held_until().is_none() {
            return Err(not_written(
                "this daemon replica did not renew its Lease in time, so another replica may have taken \
                 over. Retrying; if this persists, see the Ready condition",
            ));
        }
        if self.node.snapshot().name_in_use {
            return Err(not_written(
                "another daemon in the fleet uses this member's name. Retrying; if this persists, see the \
                 Ready condition",
            ));
        }
        Ok(())
    }
}

/// Selects the slices of the Service and of the local one.
fn selector(follow: &Follow) -> String {
    format!("{SERVICE_LABEL} in ({},{})", follow.service, follow.local.as_ref().unwrap_or(&follow.service))
}

/// Whether an earlier process may have left slices.
pub(crate) fn has_followed(status: &MultiClusterStatus) -> bool {
    conditions::get(&status.conditions, ConditionType::Followed).is_some()
}

pub(crate) fn not_started() -> Astray {
    not_written(
        "the daemon has not started this member with its current spec yet. Retrying; if this persists, \
         see the Ready condition",
    )
}

fn not_written(why: &str) -> Astray {
    Astray {
        reason: "EndpointsNotWritten",
        message: format!("cannot update the EndpointSlices of the Services in spec.follow: {why}"),
    }
}

impl From<CallError> for Astray {
    fn from(error: CallError) -> Self {
        if error.code() != 403 {
            return not_written(&error.to_string());
        }
        let message = format!(
            "the daemon has no RBAC permission to write EndpointSlices in this namespace: apply \
             deploy/extra/follow.yaml ({error})"
        );
        Self { reason: "FollowForbidden", message }
    }
}
