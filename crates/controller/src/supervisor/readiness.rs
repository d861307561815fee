//! A new process becomes ready once it could serve every member that another replica serves (E19). It then stays ready,
//! so an API outage never removes working pods from the peer Service.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus, Settings};
use flagship_k8s_api::{ConditionType, conditions, lease_name};
use flagship_payload::{Inventory, Progress, Tracker};
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::json;
use tracing::{info, warn};

use crate::api::lists::clauses;
use crate::api::request::{CallError, Caller, Verb};
use crate::api::{finalizer, memory};
use crate::conditions::view::Stall;
use crate::daemon::context::{Context, Identity};
use crate::daemon::ports::Probe;
use crate::daemon::tasks::{tell, until};
use crate::member::fallback;
use crate::payload::connection::Connections;

/// Between two rounds; each lists all MultiClusters.
const INTERVAL: Duration = Duration::from_secs(2);
/// Members checked concurrently, and named in one message.
const BATCH: usize = 4;
/// A remote cluster that does not answer is no reason to hold up a rollout.
const PAYLOAD_TIMEOUT: Duration = Duration::from_secs(3);

/// Why this process is not known to be able to serve a member.
#[derive(Debug, thiserror::Error)]
enum Problem {
    /// It could not join, so it should leave the member to other replicas.
    #[error("{0}")]
    CannotJoin(String),
    #[error("{0}")]
    Other(String),
    #[error(transparent)]
    Call(#[from] CallError),
}

/// Reports to the observer until this process is ready.
pub(crate) async fn establish(context: Arc<Context>) {
    let caller = Caller::new(Arc::clone(&context.observer));
    let (mut passed, mut logged) = (BTreeSet::new(), String::new());
    while let Err(why) = round(&context, &caller, &mut passed).await {
        if why != logged {
            warn!(why, "this replica is not ready");
            logged.clone_from(&why);
        }
        context.observer.readiness(Err(why));
        tokio::time::sleep(INTERVAL).await;
    }
    info!("this replica is ready");
    context.observer.readiness(Ok(()));
}

/// Checks the members whose uids are not in `passed` yet.
async fn round(context: &Context, caller: &Caller, passed: &mut BTreeSet<String>) -> Result<(), String> {
    let api: Api<MultiCluster> = match &context.options.namespace {
        Some(namespace) => Api::namespaced(context.client.clone(), namespace),
        None => Api::all(context.client.clone()),
    };
    let listed = caller.call(Verb::Get, api.list(&ListParams::default())).await;
    let objects = listed.map_err(|error| format!("cannot list MultiClusters: {error}"))?.items;
    let mut checks = Vec::new();
    for object in objects.iter().filter(|object| !finalizer::is_deleting(object)) {
        if let Some(identity) = Identity::of(object).filter(|identity| !passed.contains(&identity.uid))
            && let Some(status) = object.status.as_ref().filter(|status| is_served_elsewhere(context, status))
        {
            checks.push(async move {
                (Check { context, caller, identity: &identity, status }.run(object).await, identity)
            });
        }
    }
    let results: Vec<_> = futures::stream::iter(checks).buffered(BATCH).collect().await;
    let (mut problems, mut unservable) = (Vec::new(), BTreeSet::new());
    for (result, Identity { namespace, name, uid, .. }) in results {
        let Err(problem) = result else {
            passed.insert(uid);
            continue;
        };
        problems.push(format!(
            "this replica would be unable to manage MultiCluster {namespace}/{name}: {problem}"
        ));
        unservable.extend(matches!(problem, Problem::CannotJoin(_)).then_some(uid));
    }
    tell(&context.unservable, unservable);
    if problems.is_empty() { Ok(()) } else { Err(clauses(&problems, BATCH)) }
}

/// Returns once nothing is known that keeps this process from joining as the member.
pub(crate) async fn found_able(context: &Context, identity: &Identity) {
    until(&mut context.unservable.subscribe(), |uids| !uids.contains(&identity.uid)).await;
}

/// Returns once this process is known to be unable to join as the member.
pub(crate) async fn found_unable(context: &Context, identity: &Identity) {
    until(&mut context.unservable.subscribe(), |uids| uids.contains(&identity.uid)).await;
}

fn replica_lease(context: &Context, Identity { namespace, name, .. }: &Identity) -> (Api<Lease>, String) {
    let home = context.options.lease_namespace.as_ref().unwrap_or(namespace);
    (Api::namespaced(context.client.clone(), home), lease_name(namespace, name))
}

/// A dead replica's status does not last: this process takes the member over and rewrites it.
fn is_served_elsewhere(context: &Context, status: &MultiClusterStatus) -> bool {
    status.holder.as_ref().is_some_and(|holder| *holder != context.options.holder)
        && conditions::get(&status.conditions, ConditionType::Joined)
            .is_some_and(|joined| joined.reason != "NotStarted")
}

/// A dry run of taking over one member.
struct Check<'a> {
    context: &'a Context,
    caller: &'a Caller,
    identity: &'a Identity,
    status: &'a MultiClusterStatus,
}

impl Check<'_> {
    async fn run(&self, object: &MultiCluster) -> Result<(), Problem> {
        // If the acting replica reports the same problem, the object is broken and not this pod.
        let is_reported = |reason: &str| {
            conditions::get(&self.status.conditions, ConditionType::Stalled)
                .is_some_and(|one| one.reason == reason)
        };
        let settings = match object.settings().map_err(|wrong| Stall::invalid_spec(&wrong)) {
            Ok(settings) => settings,
            Err(stall) if is_reported(&stall.reason) => match fallback::settings(object, self.status) {
                Some(settings) => settings,
                // Only the acting replica still has settings that can hold the lead.
                None if self.status.held_term.is_some_and(|term| term > 0) => {
                    return Err(Problem::CannotJoin(stall.message));
                }
                None => return Ok(()),
            },
            Err(stall) => return Err(Problem::CannotJoin(stall.message)),
        };
        memory::restore(self.status, &settings.callsign)
            .map_err(|error| Problem::CannotJoin(error.to_string()))?;
        let member = match self.context.cluster_name(object, &settings.callsign, Some(self.status)) {
            Ok(cluster) => cluster.unwrap_or_else(|| self.identity.member.clone()),
            Err(error) if is_reported(error.reason()) => return Ok(()),
            Err(error) => return Err(Problem::CannotJoin(error.to_string())),
        };
        // Replicas outside of pods may share a host, where the acting one has the port.
        let has_own_port = self.context.options.node.is_some() && settings.listen.is_none();
        match self.context.joiner.probe(Probe::of(&settings, &member)).await {
            Err(error) if is_reported(error.reason()) => return Ok(()),
            Err(error) if error.is_about_certificates() => {
                return Err(Problem::CannotJoin(error.to_string()));
            }
            Err(error) if has_own_port => return Err(Problem::Other(error.to_string())),
            Ok(()) | Err(_) => {}
        }
        if self.is_status_stale().await? {
            return Ok(());
        }
        self.status_access().await?;
        let is =
            |which| conditions::get(&self.status.conditions, which).is_some_and(|one| one.status == "True");
        // A Stalled member may lack the same permission in the acting replica.
        if is(ConditionType::Ready) || (is(ConditionType::Serving) && !is(ConditionType::Stalled)) {
            self.payload_access(&settings).await?;
        }
        Ok(())
    }

    /// Whether a replica has taken the member over and has not written the status, perhaps because nobody can.
    async fn is_status_stale(&self) -> Result<bool, CallError> {
        let (leases, name) = replica_lease(self.context, self.identity);
        let lease = self.caller.call(Verb::Get, leases.get_opt(&name)).await?;
        let holder = lease.and_then(|lease| lease.spec?.holder_identity).filter(|holder| !holder.is_empty());
        Ok(holder.is_some() && holder != self.status.holder)
    }

    async fn status_access(&self) -> Result<(), CallError> {
        let members: Api<MultiCluster> =
            Api::namespaced(self.context.client.clone(), &self.identity.namespace);
        let (params, patch) = (PatchParams::default().dry_run(), Patch::Merge(json!({})));
        let is_by_admission =
            |message: String| ["AdmissionPolicy", "webhook \""].iter().any(|text| message.contains(text));
        match self.caller.call(Verb::Patch, members.patch_status(&self.identity.name, &params, &patch)).await
        {
            // Admission runs after RBAC, and affects the acting replica too.
            Err(error) if is_by_admission(error.to_string()) => Ok(()),
            answer => answer.map(drop),
        }
    }

    async fn payload_access(&self, settings: &Settings) -> Result<(), Problem> {
        let (inventory, namespace) =
            (Inventory::from_status(&self.status.inventory), &self.identity.namespace);
        let outside = inventory.iter().find(|(id, _)| id.namespace != *namespace);
        if let Some((id, _)) = outside.filter(|_| !self.context.options.allow_cross_namespace) {
            return Err(Problem::Other(format!(
                "{id} of the payload is outside the MultiCluster's namespace, and this replica was \
                 started without --allow-cross-namespace"
            )));
        }
        // RBAC differs by kind and namespace, so one object of each is enough.
        let (mut seen, mut sample) = (BTreeSet::new(), Inventory::default());
        for (id, entry) in inventory.iter().filter(|(id, _)| seen.insert((id.group_kind(), &id.namespace))) {
            sample.insert(id.clone(), entry.clone());
        }
        if sample.is_empty() {
            return Ok(());
        }
        let cluster = Connections::default().to(&settings.destination, self.context, namespace);
        let tracker = Tracker::new(Progress { inventory: sample, ..Progress::default() });
        match tokio::time::timeout(PAYLOAD_TIMEOUT, cluster.observe(&tracker)).await {
            Ok(Err(error)) if error.code() == 403 => Err(Problem::Other(error.to_string())),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
#[path = "readiness_tests.rs"]
mod tests;
