//! What has to be there before a member can join: its settings, the finalizer, a stored start, and the knowledge of what
//! runs here already. What stands in the way is shown where people look.

use std::sync::Arc;
use std::time::Duration;

use flagship_k8s_api::FieldError;
use flagship_k8s_api::internal::{MultiCluster, MultiClusterStatus, Settings};
use flagship_node::ElectionRecord;
use flagship_payload::{ApiError, Inventory};
use flagship_types::Term;
use tracing::{debug, info, warn};

use crate::api::finalizer;
use crate::api::happenings::Happening;
use crate::api::memory;
use crate::api::request::CallError;
use crate::api::status_writer::{Start, WriteError};
use crate::conditions::view::Stall;
use crate::daemon::context::Identity;
use crate::member::fallback;
use crate::member::pivot;
use crate::member::record::old_crd;
use crate::member::session::{MAX_RETRY, RETRY, Session};

/// Who the daemon of deploy/install.yaml is.
const ACCOUNT: &str = "kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager";

/// What can be done about an object right now.
pub(crate) enum Prepared {
    /// Join with this.
    Ready(Box<Ready>),
    /// Nothing, before something changes or the time is over.
    Wait(Duration),
    /// It is being deleted and cannot join: only what it left behind is to be removed.
    Leftovers,
    /// It was deleted, and our finalizer is off.
    Done,
}

/// Everything that joining needs.
pub(crate) struct Ready {
    pub object: Arc<MultiCluster>,
    pub settings: Settings,
    pub start: Start,
    /// What an earlier process stored.
    pub record: Option<ElectionRecord>,
    pub inventory: Inventory,
    pub found: Option<Term>,
}

/// Why preparing failed; tried again.
#[derive(Debug, thiserror::Error)]
enum PrepareError {
    #[error("cannot add the finalizer: {0}")]
    Finalizer(CallError),
    #[error("cannot read or write the MultiCluster status: {0}")]
    Status(#[from] WriteError),
    #[error("cannot list the payload's objects in this cluster: {0}")]
    Inventory(ApiError),
    #[error("cannot list the payload's objects in the remote cluster (spec.apply.kubeConfig): {0}")]
    Elsewhere(ApiError),
    #[error("the election state saved in the status is corrupt: {0}")]
    Record(#[from] FieldError),
}

impl PrepareError {
    /// What to show if somebody has to do something first; `None` if it may pass by itself.
    fn stall(&self, Identity { namespace, name, .. }: &Identity) -> Option<Stall> {
        let (code, remedy) = match self {
            Self::Finalizer(error) | Self::Status(WriteError::Call(error)) => (
                error.code(),
                "Apply the ClusterRole in deploy/install.yaml, which grants this RBAC permission".to_owned(),
            ),
            Self::Status(WriteError::Dropped(fields)) => return Some(old_crd(fields)),
            Self::Status(_) => return None,
            Self::Record(_) => {
                let message = format!("{self}. {}", record_remedy(namespace, name));
                return Some(Stall { reason: "DamagedStatus".into(), message });
            }
            Self::Elsewhere(_) => {
                let message = format!("this member cannot start: {self}");
                return Some(Stall { reason: "PayloadClusterAway".into(), message });
            }
            Self::Inventory(error @ ApiError::NoDiscovery) => {
                return Some(Stall { reason: "UnsupportedApiServer".into(), message: error.to_string() });
            }
            Self::Inventory(error) => {
                let remedy = payload_rights(namespace, &error.to_string());
                let message = format!(
                    "the daemon lacks RBAC permissions for the payload in namespace {namespace}: \
                        {error}. {remedy}"
                );
                return (error.code() == 403).then(|| Stall { reason: "Forbidden".into(), message });
            }
        };
        let message = format!("this member cannot start: {self}. {remedy}");
        (code == 403).then(|| Stall { reason: "Forbidden".into(), message })
    }
}

/// What to do about a record that cannot be read. Without one the member asks the others before it votes; half of one
/// would be a guess.
fn record_remedy(namespace: &str, name: &str) -> String {
    format!(
        "This member stays out of its fleet until that is fixed, because it cannot vote or lead safely. \
         Correct the value (other members have an identical status.configuration at the same version), or \
         clear this member's election state so that it fetches the state from the other members: kubectl \
         patch multicluster {name} --namespace {namespace} --subresource=status --type=merge --patch \
         '{FORGET_RECORD}'"
    )
}

/// Of a status that came with a backup.
const OF_ANOTHER: &str = "the status belongs to a different MultiCluster object, for example after a \
    restore or a move to another cluster; this member discards the saved votes and terms and fetches them \
    from the other members";

/// Everything that is read as one record.
const FORGET_RECORD: &str = r#"{"status":{"configuration":null,"replacedConfiguration":null,"vote":null,"promise":null,"term":null,"heldTerm":null,"stopping":null,"releasedTerm":null,"unfenced":null}}"#;

/// How the daemon gets what it needs for payloads in a namespace.
pub(crate) fn payload_rights(namespace: &str, refusal: &str) -> String {
    format!(
        "The built-in ClusterRole named edit covers the common kinds (for others, see \
         deploy/extra/payload-kinds.yaml). To grant it: kubectl create rolebinding \
         kube-vip-multi-cluster-payloads --namespace {namespace} --clusterrole=edit {}",
        subject(refusal)
    )
}

/// Whom to give it to: who was refused, as the API server calls it.
fn subject(refusal: &str) -> String {
    let user = refusal.split_once("User \"").and_then(|(_, rest)| rest.split_once('"')).map(|(user, _)| user);
    // It goes into a command that people copy.
    let plain = |user: &&str| {
        !user.is_empty() && user.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:@".contains(c))
    };
    match user.filter(plain).map(|user| user.strip_prefix("system:serviceaccount:").ok_or(user)) {
        Some(Ok(account)) => format!("--serviceaccount={account}"),
        Some(Err(user)) => format!("--user={user}"),
        None => format!("--serviceaccount={ACCOUNT}"),
    }
}

impl Session {
    /// Does what can be done now.
    pub(crate) async fn prepare(&mut self) -> Prepared {
        match self.try_prepare().await {
            Ok(prepared) => {
                self.retry = RETRY;
                prepared
            }
            Err(PrepareError::Status(WriteError::Gone))
                if self.status.is_none() && self.recall.outlives_object() =>
            {
                Prepared::Done
            }
            Err(PrepareError::Status(WriteError::Gone)) => {
                // The watch will say so; until then there is nothing to do.
                debug!("the MultiCluster no longer exists");
                Prepared::Wait(MAX_RETRY)
            }
            Err(error) => {
                warn!(%error, "cannot start this member yet; retrying");
                if let Some(stall) = error.stall(&self.identity) {
                    let object = self.object.borrow().clone();
                    self.stalled(&object, stall);
                }
                if matches!(error, PrepareError::Record(_)) && finalizer::is_deleting(&self.object.borrow()) {
                    return Prepared::Leftovers;
                }
                let time = self.retry;
                self.retry = (time * 2).min(MAX_RETRY);
                Prepared::Wait(time)
            }
        }
    }

    async fn try_prepare(&mut self) -> Result<Prepared, PrepareError> {
        let object = self.object.borrow_and_update().clone();
        if finalizer::is_deleting(&object) && !finalizer::is_set(&object) {
            // Nothing of ours ever ran for it.
            finalizer::remove(&self.api, &self.caller, &object).await.map_err(PrepareError::Finalizer)?;
            return Ok(Prepared::Done);
        }
        // One read serves all below: a replica that takes over prepares all members at once, against the fleets' leases.
        let (status, mut stored) = self.open_status_once().await?;
        if pivot::is_moved_away(&object) {
            // A new node would contest the name with the copy.
            return Ok(Prepared::Leftovers);
        }
        let settings = match self.context.settings(&object) {
            Ok(settings) => pivot::inherit(&object, settings),
            Err(wrong) => {
                let leaving = finalizer::is_deleting(&object);
                let rebuilt = if leaving { None } else { fallback::settings(&object, &status.read().await?) };
                let Some(settings) = rebuilt else {
                    self.stalled(&object, Stall::invalid_spec(&wrong));
                    return Ok(if leaving { Prepared::Leftovers } else { Prepared::Wait(Duration::MAX) });
                };
                pivot::inherit(&object, self.context.complete(settings))
            }
        };
        // The watch may be behind, and only a scoped fleet needs the stored name.
        if stored.is_none() && settings.callsign.is_scoped() {
            stored = Some(status.read().await?);
        }
        let cluster = match self.context.cluster_name(&object, &settings.callsign, stored.as_ref()) {
            Ok(cluster) => cluster,
            Err(error) => {
                self.stalled(&object, Stall { reason: error.reason().into(), message: error.to_string() });
                let leaving = finalizer::is_deleting(&object);
                return Ok(if leaving { Prepared::Leftovers } else { Prepared::Wait(Duration::MAX) });
            }
        };
        self.go_by(cluster.as_ref());
        if Box::pin(self.is_refused(&object, &settings.callsign)).await? {
            let leaving = finalizer::is_deleting(&object);
            return Ok(if leaving { Prepared::Leftovers } else { Prepared::Wait(MAX_RETRY) });
        }
        finalizer::add(&self.api, &self.caller, &object).await.map_err(PrepareError::Finalizer)?;
        let mut start = match self.unused.take() {
            Some(start) => start,
            None => {
                // While the finalizer was added, a restore may have written the status.
                let stored = match stored.filter(|_| finalizer::is_set(&object)) {
                    Some(stored) => stored,
                    None => status.read().await?,
                };
                if stored.object_uid.as_ref().is_some_and(|uid| *uid != self.identity.uid) {
                    self.history.tell(Happening::warning("RecordOfAnother", OF_ANOTHER));
                    status.change(memory::forget).await?;
                } else {
                    // If the record cannot be read, this fails here, before a new start is written.
                    memory::restore(&stored, &settings.callsign)?;
                }
                status.begin().await?
            }
        };
        let record = memory::restore(&start.status, &settings.callsign)?;
        let discovered = match record {
            Some(_) => Ok(self.best_known_inventory(&start.status).await),
            None => self.discover(&start.status).await,
        };
        let (inventory, found) = match discovered {
            Ok(discovered) => discovered,
            Err(error) => {
                self.unused = Some(start);
                return Err(match settings.destination.kube_config {
                    Some(_) => PrepareError::Elsewhere(error),
                    None => PrepareError::Inventory(error),
                });
            }
        };
        let is_other_fleet =
            start.status.callsign.as_deref().is_some_and(|fleet| fleet != settings.callsign.as_str());
        if is_other_fleet {
            info!(
                was = start.status.callsign,
                "spec.callsign changed; discarding the election state of the previous fleet"
            );
        }
        let name = cluster.map(|name| name.to_string());
        if is_other_fleet || start.status.member != name {
            start.status.member.clone_from(&name);
            let enter = move |status: &mut MultiClusterStatus| {
                if is_other_fleet {
                    memory::forget(status);
                }
                status.member.clone_from(&name);
            };
            status.change(enter).await?;
        }
        let settings = self.located(settings).await;
        Ok(Prepared::Ready(Box::new(Ready { object, settings, start, record, inventory, found })))
    }
}

#[cfg(test)]
#[path = "prepare_tests.rs"]
mod tests;
