//! The state of one deletion, and the requests that it makes for single objects.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use flagship_types::{Denied, Purpose, WritePermit};
use futures::future::try_join_all;
use kube::api::{DeleteParams, Preconditions};
use kube::core::ObjectMeta;
use tokio::time::Instant;

use crate::client::cluster::Cluster;
use crate::client::ownership::manages;
use crate::client::permits::Permits;
use crate::inventory::grace::{Pod, PodGrace};
use crate::inventory::progress::{Progress, Tracker};
use crate::model::catalog::resource_of;
use crate::model::error::{ApiError, DeleteError, Stuck};
use crate::model::object::{GroupKind, ObjectId};
use crate::model::observer::{Outcome, Verb};
use crate::model::owner::Owner;
use crate::model::retention::{Stay, shelters};
use crate::model::stage::is_custom_resource;
use crate::plan::retention::retention;

/// Between two looks at what is going away: short at first, as most objects go at once.
const POLL: std::ops::Range<Duration> = Duration::from_millis(20)..Duration::from_millis(320);

/// The first pause of a wait.
pub(crate) const FIRST_PAUSE: Duration = POLL.start;

/// What one deletion needs.
pub(crate) struct Deletion<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) permits: &'a dyn Permits,
    pub(crate) purpose: Purpose,
    pub(crate) tracker: &'a Tracker,
    pub(crate) begin: Instant,
    /// `None`: for as long as it takes.
    pub(crate) timeout: Option<Duration>,
    /// Workloads have to go at once, their pods within this time; `None`: in their own time.
    pub(crate) pods: Option<PodGrace>,
    /// Whether Services are kept for their address.
    pub(crate) keeps_addresses: bool,
    /// The namespaces in which it has protected volumes.
    pub(crate) protected: Mutex<BTreeSet<String>>,
}

impl<'a> Deletion<'a> {
    /// Without a timeout, and with the pods' own grace periods.
    pub(crate) fn new(
        cluster: &'a Cluster,
        permits: &'a dyn Permits,
        purpose: Purpose,
        tracker: &'a Tracker,
    ) -> Self {
        let (begin, protected) = (Instant::now(), Mutex::default());
        Self {
            cluster,
            permits,
            purpose,
            tracker,
            begin,
            timeout: None,
            pods: None,
            keeps_addresses: purpose == Purpose::Delete,
            protected,
        }
    }

    /// Denies every write, so a dry run can share the code of a real deletion.
    pub(crate) fn read_only(cluster: &'a Cluster, purpose: Purpose, tracker: &'a Tracker) -> Self {
        Self::new(cluster, &ReadOnly, purpose, tracker)
    }
}

struct ReadOnly;

#[async_trait::async_trait]
impl Permits for ReadOnly {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        Err(Denied::Refused("this is a dry run".into()))
    }

    fn now(&self) -> flagship_types::Instant {
        flagship_types::Instant::ZERO
    }
}

/// How an object of the inventory is in the cluster.
pub(crate) enum Look {
    /// Not there, or another one of that name.
    Gone,
    /// There, and not ours to delete.
    Foreign,
    /// There, ours, and not to be deleted.
    Stays(Stay),
    /// There.
    Live(Box<Live>),
}

/// An object that is there.
#[derive(Clone)]
pub(crate) struct Live {
    pub(crate) uid: String,
    pub(crate) metadata: ObjectMeta,
    /// A controller made it for the payload.
    pub(crate) is_noted: bool,
}

impl Live {
    pub(crate) fn is_deleting(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}

/// How an object is deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Propagation {
    /// It goes at once, and what it owns after it: the garbage collector takes foreground deletions one by one.
    Background,
    /// It stays until what it owns is gone. What a custom resource owns cannot be listed, so that only this tells.
    Foreground,
}

impl Propagation {
    fn of(kind: &GroupKind) -> Self {
        if is_custom_resource(kind) { Self::Foreground } else { Self::Background }
    }

    /// For exactly this object, of a pod within so many seconds.
    fn params(self, uid: &str, grace: Option<u32>) -> DeleteParams {
        let params = match self {
            Self::Background => DeleteParams::background(),
            Self::Foreground => DeleteParams::foreground(),
        };
        let params = params.preconditions(Preconditions { uid: Some(uid.into()), resource_version: None });
        DeleteParams { grace_period_seconds: grace, ..params }
    }
}

pub(super) fn is_namespace(id: &ObjectId) -> bool {
    id.group.is_empty() && id.kind == "Namespace"
}

pub(super) fn is_definition(id: &ObjectId) -> bool {
    id.group == "apiextensions.k8s.io" && id.kind == "CustomResourceDefinition"
}

impl Deletion<'_> {
    /// Reads an object and judges whether it is the one that was applied.
    pub(crate) async fn look(&self, id: &ObjectId, owner: &Owner) -> Result<Look, ApiError> {
        let Some(entry) = self.tracker.borrow().inventory.get(id).cloned() else { return Ok(Look::Gone) };
        let catalog = self.cluster.catalog().await?;
        let api = self.cluster.api(&resource_of(&catalog, id, &entry.version), &id.namespace);
        let live = self.cluster.find(id, || api.get_metadata_opt(&id.name)).await?;
        let Some(metadata) = live.map(|live| live.metadata) else { return Ok(Look::Gone) };
        if self.cluster.is_anothers(&metadata, &owner.label()) {
            return Ok(Look::Foreign);
        }
        let uid = metadata.uid.clone().unwrap_or_default();
        // By uid it is the very object that was applied. Else our mark on it counts: it was applied again meanwhile.
        if uid != entry.uid && !self.cluster.made(&metadata, &owner.label()) {
            return Ok(if entry.uid.is_empty() { Look::Foreign } else { Look::Gone });
        }
        let is_noted = entry.is_noted() && !manages(&metadata);
        // Its entry may be left over from a stop that was called off. It goes with what it was made for, or not at all.
        if self.purpose == Purpose::Prune && is_noted {
            return Ok(Look::Foreign);
        }
        if let Some(why) = retention(&id.group_kind(), &metadata) {
            return Ok(Look::Stays(why));
        }
        if self.keeps_addresses && self.cluster.keeps_address(id, &metadata).await? {
            return Ok(Look::Stays(Stay::Data));
        }
        if (is_namespace(id) || is_definition(id)) && self.holds_what_stays(id).await {
            return Ok(Look::Stays(Stay::Data));
        }
        Ok(Look::Live(Box::new(Live { uid, metadata, is_noted })))
    }

    /// Whether something would go with a namespace or a definition that does not go by itself, whatever they say.
    async fn holds_what_stays(&self, id: &ObjectId) -> bool {
        let Progress { inventory, stayed, .. } = self.tracker.borrow().clone();
        let others = inventory.iter().map(|(other, _)| other).filter(|other| *other != id);
        shelters(id, others.chain(stayed.keys()))
            || (is_namespace(id) && self.cluster.has_claims(&id.name).await)
    }

    /// Asks for the deletion of exactly this object, of a pod within the time that it has. Returns whether it is gone
    /// already.
    pub(crate) async fn ask(
        &self,
        id: &ObjectId,
        uid: &str,
        pod: Option<(&Pod, PodGrace)>,
    ) -> Result<bool, DeleteError> {
        self.ask_in(Propagation::of(&id.group_kind()), id, uid, pod).await
    }

    pub(crate) async fn ask_in(
        &self,
        propagation: Propagation,
        id: &ObjectId,
        uid: &str,
        pod: Option<(&Pod, PodGrace)>,
    ) -> Result<bool, DeleteError> {
        let catalog = self.cluster.catalog().await?;
        // What is not in the inventory was found below a workload, and all that can be there is of version 1.
        let known = self.tracker.borrow().inventory.get(id).map(|entry| entry.version.clone());
        let version = known.unwrap_or_else(|| "v1".into());
        let api = self.cluster.api(&resource_of(&catalog, id, &version), &id.namespace);
        let request = || async {
            // Per attempt: a pod gets only the time that is left.
            let grace = pod.map(|(pod, most)| most.of(pod));
            Ok((api.delete(&id.name, &propagation.params(uid, grace)).await?.is_right(), grace))
        };
        let delete = || async {
            match self.cluster.retrying(|| self.permit(), Verb::Delete, id, &request).await? {
                Err(error) if error.code() == 404 => Ok((true, None)),
                // Another uid has taken the name, or its deletion is under way: the next look tells which.
                Err(error) if error.code() == 409 => Ok((false, None)),
                answer => answer.map_err(DeleteError::from),
            }
        };
        let (gone, grace) = self.cluster.hedge(delete).await?;
        tracing::info!(object = %id, grace, gone, "requested deletion");
        if let Some(grace) = grace.filter(|_| !gone) {
            self.note_endings(|endings| endings.asked(uid, grace));
        }
        // Also if it is gone: its pods may not be.
        self.tracker.send_modify(|progress| progress.inventory.set_state(id, ObjectState::Deleting));
        Ok(gone)
    }

    /// A permit for one write, of any term: leftovers of an earlier lead have none. Returns the write's timeout.
    pub(crate) async fn permit(&self) -> Result<Duration, Denied> {
        Cluster::permitted(self.permits, self.purpose, None).await
    }

    /// The object is gone: out of the inventory.
    pub(crate) fn gone(&self, id: &ObjectId) {
        self.forget(id);
        let outcome = if self.purpose == Purpose::Prune { Outcome::Pruned } else { Outcome::Deleted };
        self.cluster.observer().object(id, outcome);
    }

    /// Out of the inventory: it is not there, or not ours.
    pub(crate) fn forget(&self, id: &ObjectId) {
        self.tracker.send_modify(|progress| {
            progress.inventory.remove(id);
            progress.stayed.remove(id);
            progress.job_runs.remove(id);
        });
    }

    /// Out of the inventory: it is ours, and stays as it is.
    pub(crate) fn let_stay(&self, id: &ObjectId, why: Stay) {
        let because = match why {
            Stay::Data => "deleting it could lose data, release an IP address or delete other objects",
            Stay::Marked => "an annotation says to keep it",
            Stay::Held => "a finalizer or the API server blocks its deletion, and it runs no pods",
        };
        tracing::info!(object = %id, ?why, "keeping a payload object in this cluster, because {because}");
        self.tracker.send_modify(|progress| {
            progress.inventory.remove(id);
            progress.stayed.insert(id.clone(), why);
        });
    }

    /// Sleeps a little longer each time; an error once the timeout is over.
    pub(crate) async fn wait(&self, pause: &mut Duration, mut stuck: Vec<Stuck>) -> Result<(), DeleteError> {
        let waited = self.begin.elapsed();
        // Held by a finalizer first: that is what a person can do something about.
        stuck.sort_by_key(|stuck| stuck.finalizers.is_empty());
        let sentence = stuck.first().map(|first| match stuck.len() {
            1 => format!("{first} to be deleted"),
            count => format!("{first} and {} more to be deleted", count - 1),
        });
        self.tracker.send_if_modified(|progress| {
            let changed = progress.waiting_for != sentence;
            progress.waiting_for = sentence;
            changed
        });
        if self.timeout.is_some_and(|timeout| waited > timeout) {
            stuck.truncate(Stuck::MAX);
            return Err(DeleteError::Stuck { stuck, waited });
        }
        tokio::time::sleep(*pause).await;
        *pause = (*pause * 2).min(POLL.end);
        Ok(())
    }

    /// Looks at several objects at once.
    pub(crate) async fn look_at_all<'a>(
        &self,
        ids: &[&'a ObjectId],
        owner: &Owner,
    ) -> Result<Vec<(&'a ObjectId, Look)>, ApiError> {
        try_join_all(ids.iter().map(|id| async move { Ok((*id, self.look(id, owner).await?)) })).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_custom_resources_are_deleted_in_the_foreground() {
        let policy = |group: &str, kind: &str| {
            let kind = GroupKind { group: group.into(), kind: kind.into() };
            let params = serde_json::to_value(Propagation::of(&kind).params("u-1", None)).unwrap();
            assert_eq!(params["preconditions"]["uid"], "u-1");
            params["propagationPolicy"].as_str().unwrap().to_owned()
        };
        assert_eq!(policy("postgresql.cnpg.io", "Cluster"), "Foreground");
        assert_eq!(policy("jobset.x-k8s.io", "JobSet"), "Foreground");
        assert_eq!(policy("gateway.networking.k8s.io", "Gateway"), "Foreground");
        assert_eq!(policy("", "ConfigMap"), "Background");
        assert_eq!(policy("apps", "Deployment"), "Background");
        assert_eq!(policy("networking.k8s.io", "Ingress"), "Background");
        assert_eq!(policy("apiextensions.k8s.io", "CustomResourceDefinition"), "Background");
    }
}
