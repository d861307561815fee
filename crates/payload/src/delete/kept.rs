//! Objects that a move keeps although nobody marked them: which they are, and the end of kept Services.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_k8s_api::{DELETION_ANNOTATION, ObjectState};
use flagship_types::Purpose;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::permits::Permits;
use crate::delete::deletion::{Deletion, Look};
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::progress::{Progress, Tracker, scratch_tracker};
use crate::model::error::{ApiError, DeleteError};
use crate::model::load_balancer::{addresses, draws_traffic};
use crate::model::object::{GroupKind, ObjectId};
use crate::model::owner::{Owner, Reach};
use crate::model::retention::Stay;
use crate::plan::Plan;

/// What a move would do with the objects that cannot be recreated as they are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MoveEffects {
    /// The Secrets, ConfigMaps and Services that stay, each with why.
    pub kept: Vec<String>,
    /// The Services that go with their address, each with why.
    pub deleted: Vec<String>,
    /// The PVCs of StatefulSets and custom resources, each with its PersistentVolume if it is bound.
    pub volumes: Vec<(ObjectId, Option<String>)>,
}

impl Cluster {
    /// Reads what a move would do with this inventory.
    ///
    /// # Errors
    /// A request failed.
    pub async fn move_effects(&self, owner: &Owner, inventory: &Inventory) -> Result<MoveEffects, ApiError> {
        let tracker = scratch_tracker(inventory.clone());
        let deletion = &Deletion::read_only(self, Purpose::Delete, &tracker);
        let ids = inventory.ids();
        let may_stay =
            ids.iter().filter(|id| ["Secret", "ConfigMap", "Service"].iter().any(|kind| id.is("", kind)));
        let mut looks =
            concurrently(may_stay.map(|id| async move { (id, deletion.look(id, owner).await) }).collect())
                .await;
        looks.sort_by_key(|(id, _)| *id);
        let mut effects = MoveEffects::default();
        for (id, look) in looks {
            let service = if id.kind == "Service" { self.whole(id, "v1").await? } else { None };
            let service = service.unwrap_or_default();
            let address = addresses(&service).join(", ");
            match (look?, address.is_empty()) {
                (Look::Stays(Stay::Data), true) => {
                    effects.kept.push(format!("{id} (it has keys written by other field managers)"));
                }
                (Look::Stays(Stay::Data), false) => effects.kept.push(format!("{id} (address {address})")),
                (Look::Live(_), false) => {
                    let why = draws_traffic(&service).unwrap_or("it is annotated for deletion");
                    effects.deleted.push(format!("{id} with address {address} ({why})"));
                }
                _ => {}
            }
        }
        for volume in Box::pin(deletion.survey(&Vec::from_iter(&ids), owner)).await?.volumes {
            let bound = deletion.bound_volume(&volume.id).await?;
            effects.volumes.push((volume.id, bound.map(|id| id.name)));
        }
        Ok(effects)
    }

    /// Deletes the Services that were kept for their address, for a MultiCluster that is being deleted.
    ///
    /// # Errors
    /// As [`Self::delete_all`].
    pub async fn delete_kept_services(
        &self,
        owner: &Owner,
        reach: Reach,
        permits: &dyn Permits,
        timeout: Duration,
    ) -> Result<(), DeleteError> {
        let catalog = self.catalog().await?;
        let Some(services) = catalog.preferred(&GroupKind::new("", "Service")) else { return Ok(()) };
        let mut inventory = Inventory::default();
        for list in self.list_labelled(services, owner, reach, &BTreeSet::new()).await {
            let items = match list {
                Err(error) if error.code() == 403 => continue,
                items => items?,
            };
            for metadata in items.into_iter().map(|item| item.metadata) {
                let (namespace, name) =
                    (metadata.namespace.unwrap_or_default(), metadata.name.unwrap_or_default());
                inventory.insert(ObjectId::new("", "Service", &namespace, &name), unverified());
            }
        }
        self.delete_services(inventory, owner, permits, timeout).await
    }

    /// For a standby: deletes [`Progress::stale_services`]. Their ports and their quota may be needed.
    ///
    /// # Errors
    /// As [`Self::delete_all`].
    pub async fn prune_kept_services(
        &self,
        plan: &Plan,
        prune: bool,
        permits: &dyn Permits,
        timeout: Duration,
        tracker: &Tracker,
    ) -> Result<(), DeleteError> {
        let mut inventory = Inventory::default();
        let stale = tracker.borrow().stale_services(plan, prune);
        stale.iter().for_each(|id| inventory.insert(id.clone(), unverified()));
        self.delete_services(inventory, plan.owner(), permits, timeout).await?;
        tracker.send_if_modified(|progress| {
            progress.stayed.retain(|id, _| !stale.contains(id));
            !stale.is_empty()
        });
        Ok(())
    }

    /// With a tracker of its own: these Services do not mean that the payload is here.
    async fn delete_services(
        &self,
        inventory: Inventory,
        owner: &Owner,
        permits: &dyn Permits,
        timeout: Duration,
    ) -> Result<(), DeleteError> {
        let ids = inventory.ids();
        let tracker = scratch_tracker(inventory);
        let deletion = Deletion {
            timeout: Some(timeout),
            keeps_addresses: false,
            ..Deletion::new(self, permits, Purpose::Delete, &tracker)
        };
        Box::pin(deletion.delete_resources(&Vec::from_iter(&ids), owner)).await.map(drop)
    }
}

impl Progress {
    /// The Services that were kept for their address.
    pub fn kept_services(&self) -> impl Iterator<Item = &ObjectId> {
        self.stayed.iter().filter(|(id, why)| id.is("", "Service") && **why == Stay::Data).map(|(id, _)| id)
    }

    /// The kept Services that a move would delete under this plan, and with `prune` those that have left the payload.
    pub fn stale_services(&self, plan: &Plan, prune: bool) -> Vec<ObjectId> {
        let goes = |id: &ObjectId| match plan.objects().iter().find(|object| object.id == *id) {
            None => prune,
            Some(object) if object.retention().is_some() => false,
            Some(object) => {
                let manifest = object.manifest();
                manifest["spec"]["type"] != "LoadBalancer"
                    || draws_traffic(&manifest).is_some()
                    || manifest["metadata"]["annotations"][DELETION_ANNOTATION].is_string()
            }
        };
        self.kept_services().filter(|id| goes(id)).cloned().collect()
    }
}

/// An entry without a uid: a deletion first checks that the object has our marks.
pub(crate) fn unverified() -> Entry {
    Entry { version: "v1".into(), uid: String::new(), generation: 0, state: ObjectState::Pending }
}
