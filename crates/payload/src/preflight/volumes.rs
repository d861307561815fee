//! Volumes that a stop could not protect, or that the payload would not find again.

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_types::Purpose;
use kube::api::{Patch, PatchParams};
use serde_json::Value;

use super::obstacle::{Check, Obstacle, Severity};
use crate::client::cluster::Cluster;
use crate::delete::deletion::Deletion;
use crate::delete::kept::unverified;
use crate::delete::volumes::survey::Volume;
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::progress::scratch_tracker;
use crate::model::catalog::resource_of;
use crate::model::error::{ApiError, permitted};
use crate::model::json::text;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::model::owner::Owner;

/// Who runs the check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum VolumeAccess {
    /// The identity that would stop the payload: the protecting writes are dry-run.
    DryRun,
    /// Another one, which knows whether the daemon may patch PersistentVolumes.
    MayRetain(bool),
}

impl Cluster {
    /// One obstacle for each PVC whose data a move would lose.
    ///
    /// # Errors
    /// A request failed; retrying may help.
    pub async fn volumes_at_risk(
        &self,
        owner: &Owner,
        inventory: &Inventory,
        access: VolumeAccess,
    ) -> Result<Vec<Obstacle>, ApiError> {
        let tracker = scratch_tracker(inventory.clone());
        let deletion = Deletion::read_only(self, Purpose::Delete, &tracker);
        let survey = match Box::pin(deletion.survey(&Vec::from_iter(&inventory.ids()), owner)).await {
            Ok(survey) => survey,
            Err(error) => return Ok(vec![Obstacle::skipped(Check::Volumes, error)?]),
        };
        let mut found =
            Vec::from_iter(survey.refusal.map(|error| Obstacle::skipped(Check::Volumes, error)).transpose()?);
        for volume in &survey.volumes {
            found.extend(Box::pin(obstacle(&deletion, volume, &owner.label(), access)).await?);
        }
        Ok(found)
    }

    /// The names of the PVCs that a controller would delete with these custom resources, each with the resource or Namespace
    /// that takes it along. What cannot be read is left out.
    pub async fn claims_at_risk(&self, ids: Vec<ObjectId>) -> Vec<(String, ObjectId)> {
        let Ok(catalog) = self.catalog().await else { return Vec::new() };
        let mut at_risk = Vec::new();
        for id in ids.iter().filter(|id| id.is_custom_resource()) {
            let Some(served) = catalog.preferred(&id.group_kind()) else { continue };
            let version = served.resource.version.clone();
            let Ok(Some(live)) = self.whole(id, &version).await else { continue };
            let label = text(&live["metadata"]["labels"][MULTICLUSTER_LABEL]);
            let (namespace, name) = label.split_once('.').unwrap_or((&id.namespace, ""));
            let owner = Owner { namespace: namespace.into(), name: name.into() };
            let mut inventory = Inventory::default();
            inventory.insert(
                id.clone(),
                Entry { version, uid: text(&live["metadata"]["uid"]).into(), ..unverified() },
            );
            let tracker = scratch_tracker(inventory);
            let deletion = Deletion::read_only(self, Purpose::Delete, &tracker);
            let Ok(survey) = Box::pin(deletion.survey(&[id], &owner)).await else { continue };
            at_risk.extend(
                survey.volumes.into_iter().filter_map(|volume| Some((volume.id.name, volume.deleted_with?))),
            );
        }
        at_risk
    }

    async fn dry_run_patch(&self, id: &ObjectId, patch: &Value) -> Result<(), ApiError> {
        let api = self.api(&resource_of(&*self.catalog().await?, id, "v1"), &id.namespace);
        let (params, patch) = (PatchParams::default().dry_run(), Patch::Merge(patch));
        match self.ask(Verb::DryRun, id, || api.patch_metadata(&id.name, &params, &patch)).await {
            // A webhook with side effects refuses every dry run with 400.
            Err(error) if !matches!(error.code(), 400 | 404 | 409) => Err(error),
            _ => Ok(()),
        }
    }
}

async fn obstacle(
    deletion: &Deletion<'_>,
    volume: &Volume,
    label: &str,
    access: VolumeAccess,
) -> Result<Option<Obstacle>, ApiError> {
    let (cluster, id) = (deletion.cluster, &volume.id);
    let found = |cause: String, remedy: &str| Ok(Some(Obstacle::new(Check::Volumes, cause, remedy)));
    if access == VolumeAccess::DryRun && volume.is_at_risk() {
        let tried = async {
            let Some(patch) = deletion.pvc_patch(volume, label).await? else { return Ok(()) };
            cluster.dry_run_patch(id, &patch).await
        };
        match tried.await {
            Err(error) if error.is_transient() => return Err(error),
            Err(error) => {
                return found(
                    format!("cannot protect {id} from deletion ({error})"),
                    "allow the daemon to patch the PVC, in RBAC and in any admission policy",
                );
            }
            Ok(()) => {}
        }
    }
    let is_renamed = volume.has_generated_name && volume.is_of_custom_resource();
    // A PVC without a volume has no data.
    let parent = volume.deleted_with.as_ref().or(volume.finalized_by.as_ref());
    if !(is_renamed || parent.is_some()) || deletion.bound_volume(id).await?.is_none() {
        return Ok(None);
    }
    let Some(parent) = parent.filter(|_| !is_renamed) else {
        let cause = format!(
            "{id} has a generated name, so the payload would get an empty volume the next time it runs here"
        );
        return found(cause, "give the PVC a fixed name, or add it to the payload");
    };
    let may_retain = match access {
        VolumeAccess::MayRetain(may) => may,
        VolumeAccess::DryRun => {
            let tried = async {
                let Some((id, patch)) = deletion.retain_patch(volume, label).await? else { return Ok(()) };
                cluster.dry_run_patch(&id, &patch).await
            };
            permitted(tried.await)?.is_some()
        }
    };
    if may_retain {
        return Ok(None);
    }
    if volume.deleted_with.is_none() {
        let cause = format!(
            "when the payload leaves this cluster, the operator of {parent} may delete {id} in its \
             finalizer, and the daemon lacks the RBAC permission to retain its PersistentVolume"
        );
        let remedy = "apply deploy/extra/volumes.yaml, unless that operator keeps its PVCs";
        return Ok(Some(Obstacle::new(Check::Volumes, cause, remedy).at_most(Severity::Warning)));
    }
    let cause = format!(
        "when the payload leaves this cluster, {id} would be deleted with {parent}, and the daemon lacks \
         the RBAC permission to retain its PersistentVolume"
    );
    found(cause, "apply deploy/extra/volumes.yaml, or configure that resource to keep its PVCs")
}
