//! Objects that a move keeps although nobody marked them: which they are, and the end of kept Services.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use flagship_types::Purpose;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::permits::Permits;
use crate::delete::deletion::{Deletion, Look};
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::progress::{Progress, Tracker};
use crate::model::error::{ApiError, DeleteError};
use crate::model::load_balancer::{addresses, draws_traffic};
use crate::model::object::{GroupKind, ObjectId};
use crate::model::owner::{Owner, Reach};
use crate::model::retention::Stay;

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
        let tracker = Tracker::new(Progress { inventory: inventory.clone(), ..Progress::default() });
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
                    effects.kept.push(format!("{id} (others have written keys)"));
                }
                (Look::Stays(Stay::Data), false) => effects.kept.push(format!("{id} (address {address})")),
                (Look::Live(_), false) => {
                    let why = draws_traffic(&service).unwrap_or("it is annotated for deletion");
                    effects.deleted.push(format!("{id} with the address {address} ({why})"));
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
        let ids = inventory.ids();
        let tracker = Tracker::new(Progress { inventory, ..Progress::default() });
        let deletion =
            Deletion { timeout: Some(timeout), ..Deletion::new(self, permits, Purpose::Delete, &tracker) };
        let deletion = Deletion { keeps_addresses: false, ..deletion };
        Box::pin(deletion.delete_resources(&Vec::from_iter(&ids), owner)).await.map(drop)
    }
}

/// An entry without a uid: a deletion first checks that the object has our marks.
pub(crate) fn unverified() -> Entry {
    Entry { version: "v1".into(), uid: String::new(), generation: 0, state: ObjectState::Pending }
}
