//! Deleting and waiting until it is gone, stage by stage in reverse.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_types::Purpose;

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::client::queue::Urgency;
use crate::delete::deletion::{Deletion, is_definition, is_namespace};
use crate::delete::operated::Operated;
use crate::delete::tracked::Tracked;
use crate::delete::workloads::Chain;
use crate::inventory::progress::{Progress, Tracker};
use crate::model::error::{ApiError, DeleteError};
use crate::model::object::{GroupKind, ObjectId};
use crate::model::owner::Owner;
use crate::model::stage::{Stage, is_custom_resource};

impl Cluster {
    /// Deletes everything in the tracker's inventory, in reverse order, and waits until it and what it owns is gone.
    /// Returns how many objects went; data stays. Running it again after an error, or in another process, goes on where it
    /// was.
    pub async fn delete_all(
        &self,
        owner: &Owner,
        permits: &dyn Permits,
        timeout: Duration,
        tracker: &Tracker,
    ) -> Result<usize, DeleteError> {
        let ids = tracker.borrow().inventory.ids();
        Urgency::Stop.scope(self.delete(&ids, owner, permits, Purpose::Delete, timeout, tracker)).await
    }

    pub(crate) async fn delete(
        &self,
        ids: &[ObjectId],
        owner: &Owner,
        permits: &dyn Permits,
        purpose: Purpose,
        timeout: Duration,
        tracker: &Tracker,
    ) -> Result<usize, DeleteError> {
        if ids.is_empty() {
            return Ok(0);
        }
        let deletion = Deletion { timeout: Some(timeout), ..Deletion::new(self, permits, purpose, tracker) };
        let known = tracker.borrow().clone();
        let instances = self.kinds_defined_by(&known).await?;
        let stage_of = |id: &ObjectId| match id.group_kind() {
            // Its definition may have been there before, and its operator be part of the payload all the same.
            kind if instances.contains(&kind) || is_custom_resource(&kind) => Stage::Instance,
            kind => Stage::of(&kind),
        };
        let (mut gone, mut failed) = (0, None);
        let mut ids = ids.to_vec();
        let unprotected = deletion.protect_volumes(&Vec::from_iter(&ids), owner).await.err();
        if let Some(unprotected) =
            unprotected.filter(|one| one.is_transient() || ids.iter().any(|id| one.holds_back(id)))
        {
            return Err(unprotected.error);
        }
        let mut operated = Operated::default();
        // What becomes of the objects of a resource that only leaves the payload is for its controller to say.
        if purpose == Purpose::Delete {
            operated = Operated::new(&Vec::from_iter(&deletion.running().1), &known.inventory, owner);
            gone += deletion.instances(|id| stage_of(id) == Stage::Instance, &mut operated, owner).await?;
            ids = tracker.borrow().inventory.ids();
        }
        for stage in Stage::ALL.into_iter().rev() {
            let ids: Vec<&ObjectId> = ids.iter().filter(|id| stage_of(id) == stage).collect();
            if ids.is_empty() && (stage != Stage::Workload || operated.is_empty()) {
                continue;
            }
            let went = match stage {
                Stage::Workload => Chain::delete(&deletion, &ids, std::mem::take(&mut operated), owner).await,
                // What is in a namespace goes first.
                Stage::Foundation => {
                    let (within, around): (Vec<_>, Vec<_>) =
                        ids.into_iter().partition(|id| !is_namespace(id) && !is_definition(id));
                    let within = deletion.delete_resources(&within, owner).await;
                    let around = deletion.delete_resources(&around, owner).await;
                    within.and_then(|within| Ok(within + around?))
                }
                Stage::Support | Stage::Webhook | Stage::Instance => {
                    deletion.delete_resources(&ids, owner).await
                }
            };
            match went {
                Ok(went) => gone += went,
                // One object that cannot be asked for does not keep the others here. But an operator has to outlive what
                // only it can finish.
                Err(DeleteError::Api(error)) if stage != Stage::Instance => failed = failed.or(Some(error)),
                Err(error) => return Err(error),
            }
        }
        if failed.is_none() {
            deletion.delete_recreated_roles(&ids).await?;
            deletion.release_after_stop(owner).await;
        }
        tracker.send_if_modified(|progress| progress.waiting_for.take().is_some());
        failed.map_or(Ok(gone), |error| Err(error.into()))
    }

    /// The kinds whose definitions are part of the payload.
    async fn kinds_defined_by(&self, progress: &Progress) -> Result<BTreeSet<GroupKind>, ApiError> {
        let known = progress.inventory.iter().map(|(id, _)| id).chain(progress.stayed.keys());
        let definitions: BTreeSet<&str> =
            known.filter(|id| is_definition(id)).map(|definition| definition.name.as_str()).collect();
        if definitions.is_empty() {
            return Ok(BTreeSet::new());
        }
        let catalog = self.catalog().await?;
        let is_defined = |kind: &GroupKind| {
            let served = catalog.preferred(kind).map(|known| &known.resource);
            served.is_some_and(|served| {
                definitions.contains(format!("{}.{}", served.plural, served.group).as_str())
            })
        };
        Ok(progress.inventory.kinds().into_iter().filter(is_defined).collect())
    }
}

impl Deletion<'_> {
    /// Deletes all custom resources, and leaves in the inventory what they had running.
    async fn instances(
        &self,
        is_one: impl Fn(&ObjectId) -> bool,
        operated: &mut Operated,
        owner: &Owner,
    ) -> Result<usize, DeleteError> {
        if !self.tracker.borrow().inventory.iter().any(|(id, _)| is_one(id)) {
            return Ok(0);
        }
        let tracked = Tracked::new(self, owner);
        tracked.search().await?;
        // What stands between a resource and its pods may go before the pods do.
        operated.look(self, owner).await;
        operated.trouble().map_or(Ok(()), Err)?;
        let ids = self.tracker.borrow().inventory.ids();
        let ids: Vec<&ObjectId> = ids.iter().filter(|id| is_one(id)).collect();
        let gone = tracked.during(Box::pin(self.delete_resources_with(Some(&tracked), &ids, owner))).await;
        operated.record_orphans(self, owner).await;
        let gone = gone?;
        tracked.search().await?;
        Ok(gone)
    }
}
