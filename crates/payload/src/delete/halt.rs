//! Ending what runs at once: the lease is lost, and after its stop grace another cluster starts the payload, whatever
//! became of it here.

use std::time::Duration;

use flagship_types::Purpose;
use futures::future::join;
use tokio::sync::Notify;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::permits::Permits;
use crate::delete::deletion::{Deletion, Look};
use crate::delete::operated::Operated;
use crate::delete::tracked::Tracked;
use crate::delete::workloads::Chain;
use crate::inventory::grace::{Endings, Pod, PodGrace};
use crate::inventory::progress::Tracker;
use crate::model::catalog::resource_of;
use crate::model::error::{ApiError, DeleteError};
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::model::stage::{Stage, is_custom_resource};

/// What is not answered is asked again this much later, while the first is still waited for: an API server that was mute for a
/// moment is asked soon after, and one that is slow, or waits for a slow webhook, still answers the first.
pub(super) const ASK_AGAIN: Duration = Duration::from_secs(1);

impl Cluster {
    /// Deletes the workloads in the tracker's inventory all at once, and their pods directly, within `pods`; waits, for
    /// as long as it takes, until they are gone. No pod is deleted by force. Returns how many objects went; what does not
    /// run is left to [`Self::delete_all`].
    ///
    /// # Errors
    /// If anything could not be asked for; all else was. Running it again goes on.
    pub async fn halt(
        &self,
        owner: &Owner,
        permits: &dyn Permits,
        pods: PodGrace,
        tracker: &Tracker,
    ) -> Result<usize, DeleteError> {
        let cluster = &self.hurried(ASK_AGAIN);
        let deletion =
            Deletion { pods: Some(pods), ..Deletion::new(cluster, permits, Purpose::Delete, tracker) };
        let tracked = Tracked::new(&deletion, owner);
        // What custom resources make run, only their controllers know. They are told once it is noted what they have made, and
        // no workload waits for that.
        let ended = Notify::new();
        let end = async {
            let gone = deletion.end_workloads(&tracked, owner).await;
            ended.notify_one();
            gone
        };
        let tell = async {
            while !deletion.tell_resources(&tracked, owner).await {
                if tokio::time::timeout(ASK_AGAIN, ended.notified()).await.is_ok() {
                    break;
                }
            }
        };
        let (gone, ()) = tracked.during(Box::pin(join(end, tell))).await;
        let gone = gone?;
        deletion.release_after_stop(owner).await;
        tracker.send_modify(|progress| {
            progress.unconfirmed.clear();
            progress.restarted.clear();
            progress.waiting_for = None;
        });
        Ok(gone)
    }
}

impl Deletion<'_> {
    /// The workloads and the custom resources of the inventory.
    pub(crate) fn running(&self) -> (Vec<ObjectId>, Vec<ObjectId>) {
        let ids = self.tracker.borrow().inventory.ids().into_iter();
        let (workloads, mut others): (Vec<_>, Vec<_>) =
            ids.partition(|id| Stage::of(&id.group_kind()) == Stage::Workload);
        others.retain(|id| is_custom_resource(&id.group_kind()));
        (workloads, others)
    }

    /// Ends all workloads and the pods of custom resources, and starts over whenever more is found.
    async fn end_workloads(&self, tracked: &Tracked<'_>, owner: &Owner) -> Result<usize, DeleteError> {
        let mut gone = 0;
        loop {
            let (workloads, resources) = self.running();
            let operated =
                Operated::new(&Vec::from_iter(&resources), &self.tracker.borrow().inventory, owner);
            let workloads = Vec::from_iter(&workloads);
            tokio::select! {
                biased;
                () = tracked.news() => continue,
                went = Chain::delete(self, &workloads, operated, owner) => gone += went?,
            }
            tracked.search().await?;
            if self.running().0.is_empty() {
                return Ok(gone);
            }
        }
    }

    /// Deletes the custom resources whose workloads are recorded and whose volumes are safe. Returns whether that was all.
    async fn tell_resources(&self, tracked: &Tracked<'_>, owner: &Owner) -> bool {
        let (_, mut resources) = self.running();
        let ids = Vec::from_iter(&resources);
        let (searched, protected) = join(tracked.search(), self.protect_volumes(&ids, owner)).await;
        if let Err(unprotected) = &protected {
            tracing::warn!(error = %unprotected.error, "the payload is being stopped, but its custom \
                 resources are not deleted yet, because their volumes could not be protected from deletion; \
                 retrying");
            resources.retain(|id| !unprotected.holds_back(id));
        }
        if let Err(error) = &searched {
            tracing::warn!(%error, "the payload is being stopped, but its custom resources are not deleted \
                 yet, because the search for their workloads failed; retrying");
            resources = tracked.untracked(resources).await;
        }
        self.ask_once(&Vec::from_iter(&resources), owner).await;
        searched.is_ok() && protected.is_ok()
    }

    /// Asks for the deletion of leaves and does not wait; what is in the way shows when they are deleted in order.
    async fn ask_once(&self, ids: &[&ObjectId], owner: &Owner) {
        let mut asks = Vec::new();
        for id in ids {
            asks.push(async move {
                match self.delete_resource(id, owner).await {
                    (id, Ok(Look::Live(live))) if !live.is_noted => {
                        (id, self.delete_backing_resource(id).await)
                    }
                    (id, other) => (id, other.map(drop)),
                }
            });
        }
        for (id, asked) in concurrently(asks).await {
            if let Err(error) = asked {
                tracing::warn!(object = %id, %error, "cannot delete a payload object yet; retrying");
            }
        }
    }

    /// Nobody is told: what is shown of the progress stays as it is.
    pub(crate) fn note_endings(&self, note: impl FnOnce(&mut Endings)) {
        self.tracker.send_if_modified(|progress| {
            note(&mut progress.endings);
            false
        });
    }

    /// What has to be known of a pod. `None`: it is gone.
    pub(crate) async fn pod(&self, id: &ObjectId, uid: &str) -> Result<Option<Pod>, ApiError> {
        let catalog = self.cluster.catalog().await?;
        let api = self.cluster.api(&resource_of(&catalog, id, "v1"), &id.namespace);
        let pod = self.cluster.find(id, || api.get_opt(&id.name)).await?;
        Ok(pod.filter(|pod| pod.metadata.uid.as_deref() == Some(uid)).as_ref().map(Pod::of))
    }
}
