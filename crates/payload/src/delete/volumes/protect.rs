//! The writes that keep PVCs and their volumes through a stop.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

use flagship_k8s_api::FIELD_MANAGER;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::record::{DETACHED, RECORD_ANNOTATION, RETAINED_LABEL, Record, is_anchor, unite};
use super::survey::Volume;
use crate::client::cluster::concurrently;
use crate::delete::deletion::Deletion;
use crate::model::catalog::resource_of;
use crate::model::error::{ApiError, DeleteError, Stuck};
use crate::model::json::text;
use crate::model::object::{ObjectId, is_dns_name, metadata_of, owner_id, owner_reference};
use crate::model::observer::Verb;
use crate::model::owner::Owner;
use crate::plan::adapt::gives_up_claims;

/// Surveys in one attempt: a PVC may change between the survey and its patch.
const MAX_PASSES: usize = 5;
/// A controller may undo a patch, so the PVC is read again this much later; sooner if the stop has a deadline.
const CONFIRM_AFTER: Duration = Duration::from_secs(1);
const URGENT_CONFIRM_AFTER: Duration = Duration::from_millis(200);
/// How long a stop waits for a write that is only a precaution, and how long if it has a deadline.
const PRECAUTION: Duration = Duration::from_secs(5);
const URGENT_PRECAUTION: Duration = Duration::from_millis(250);

/// Objects that must not be deleted yet.
pub(crate) struct Unprotected {
    /// `None`: any that may have volumes.
    roots: Option<BTreeSet<ObjectId>>,
    pub(crate) error: DeleteError,
}

impl Unprotected {
    pub(crate) fn is_transient(&self) -> bool {
        matches!(&self.error, DeleteError::Api(error) if error.is_transient())
    }

    pub(crate) fn holds_back(&self, id: &ObjectId) -> bool {
        self.roots.as_ref().map_or_else(|| may_have_volumes(id), |roots| roots.contains(id))
    }
}

impl From<ApiError> for Unprotected {
    fn from(error: ApiError) -> Self {
        Self { roots: None, error: error.into() }
    }
}

/// The kinds for which controllers create PVCs.
pub(crate) fn may_have_volumes(id: &ObjectId) -> bool {
    id.is("apps", "StatefulSet") || id.is_custom_resource()
}

impl Deletion<'_> {
    /// Must succeed before these objects are deleted.
    pub(crate) async fn protect_volumes(&self, ids: &[&ObjectId], owner: &Owner) -> Result<(), Unprotected> {
        let label = &owner.label();
        let mut anchored = BTreeSet::new();
        for pass in 1..=MAX_PASSES {
            let survey = Box::pin(self.survey(ids, owner)).await?;
            if let Some(error) = survey.refusal.filter(|_| survey.pvcs.is_empty()) {
                return self.hold_back_sets(ids, error).await;
            }
            let recorded = survey.pvcs.iter().filter(|pvc| Record::of(&pvc.metadata, label).is_some());
            let touched =
                survey.volumes.iter().filter(|volume| volume.is_at_risk() || volume.is_of_custom_resource());
            let namespaces = recorded.map(|pvc| &pvc.id).chain(touched.map(|volume| &volume.id));
            self.protected
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .extend(namespaces.map(|id| id.namespace.clone()));
            let writes = survey.volumes.iter().map(|volume| {
                let is_contested =
                    volume.needs_anchor() && (anchored.contains(&volume.id) || volume.was_anchored(label));
                async move {
                    match is_contested {
                        true => (volume, self.retain_instead(volume, label).await),
                        false => (volume, self.protect(volume, label).await),
                    }
                }
            });
            let (mut again, mut confirms, mut failed) = (false, false, None::<Unprotected>);
            for (volume, written) in concurrently(writes.collect()).await {
                match written {
                    Ok(()) => {
                        let is_new = volume.needs_anchor() && anchored.insert(volume.id.clone());
                        confirms |= volume.label.is_some() || (is_new && volume.is_of_custom_resource());
                    }
                    Err(DeleteError::Api(error)) if error.code() == 409 && pass < MAX_PASSES => again = true,
                    Err(DeleteError::Api(error))
                        if self.cluster.accepts_volume_loss && !error.is_transient() =>
                    {
                        tracing::warn!(pvc = %volume.id, %error, "cannot protect a PVC from deletion, so \
                             its data may be lost. The payload is stopped anyway, because the annotation \
                             kube-vip.io/ignore-preflight overrides the volumes check");
                    }
                    Err(error) => {
                        let failed = failed.get_or_insert(Unprotected { roots: None, error });
                        failed.roots.get_or_insert_default().extend(volume.roots.iter().cloned());
                    }
                }
            }
            if !(again || confirms) || pass == MAX_PASSES {
                return failed.map_or(Ok(()), Err);
            }
            if confirms {
                tokio::time::sleep(if self.pods.is_some() { URGENT_CONFIRM_AFTER } else { CONFIRM_AFTER })
                    .await;
            }
        }
        Ok(())
    }

    /// PVCs cannot be listed. Only a StatefulSet says by itself that they are in danger.
    async fn hold_back_sets(&self, ids: &[&ObjectId], error: ApiError) -> Result<(), Unprotected> {
        let mut roots = BTreeSet::new();
        for id in ids.iter().filter(|id| id.is("apps", "StatefulSet")) {
            if self.cluster.whole(id, "v1").await?.is_some_and(|set| gives_up_claims(&set["spec"])) {
                roots.insert((*id).clone());
            }
        }
        if roots.is_empty() || self.cluster.accepts_volume_loss {
            Ok(())
        } else {
            Err(Unprotected { roots: Some(roots), error: error.into() })
        }
    }

    async fn protect(&self, volume: &Volume, label: &str) -> Result<(), DeleteError> {
        let patch = async {
            let Some(patch) = self.pvc_patch(volume, label).await? else { return Ok(()) };
            self.merge_patch(&volume.id, &patch).await
        };
        self.unless_precaution(volume.is_at_risk(), patch).await?;
        if volume.is_of_custom_resource() {
            match self.unless_precaution(volume.deleted_with.is_some(), self.retain(volume, label)).await {
                // The preflight refuses a voluntary move for this, unless the loss was accepted.
                Err(DeleteError::Api(error)) if !error.is_transient() => {
                    tracing::warn!(pvc = %volume.id, %error, "cannot retain the PersistentVolume of a PVC \
                        that will be deleted; the payload is stopped anyway, so the volume's data may be \
                        lost");
                }
                other => other?,
            }
        }
        Ok(())
    }

    async fn retain(&self, volume: &Volume, label: &str) -> Result<(), DeleteError> {
        let Some((id, patch)) = self.retain_patch(volume, label).await? else { return Ok(()) };
        self.merge_patch(&id, &patch).await
    }

    /// For a PVC whose operator replaces the owner references, and so removes the anchor: only its volume can be saved.
    async fn retain_instead(&self, volume: &Volume, label: &str) -> Result<(), DeleteError> {
        match Box::pin(self.retain(volume, label)).await {
            // The operator may be gone by now, and then the anchor holds.
            Err(DeleteError::Api(error)) if !error.is_transient() && self.cluster.accepts_volume_loss => {
                Box::pin(self.protect(volume, label)).await
            }
            Err(DeleteError::Api(error)) if !error.is_transient() => {
                let what = format!(
                    "the owner of {} (the daemon postpones that deletion to keep the data safe, because an \
                     operator keeps removing the PVC's deletion protection. Apply \
                     deploy/extra/volumes.yaml so that the daemon can retain the volume and continue)",
                    volume.id
                );
                Err(DeleteError::Stuck {
                    stuck: vec![Stuck { what, finalizers: Vec::new() }],
                    waited: self.begin.elapsed(),
                })
            }
            other => other,
        }
    }

    /// A precaution that fails or is slow does not hold up the stop: the payload would run twice for nothing.
    async fn unless_precaution(
        &self,
        is_needed: bool,
        write: impl Future<Output = Result<(), DeleteError>>,
    ) -> Result<(), DeleteError> {
        if is_needed {
            return Box::pin(write).await;
        }
        let limit = if self.pods.is_some() { URGENT_PRECAUTION } else { PRECAUTION };
        match tokio::time::timeout(limit, Box::pin(write)).await {
            Ok(Err(denied @ DeleteError::Denied(_))) => return Err(denied),
            Ok(Err(error)) => {
                tracing::info!(%error, "an optional step of protecting a volume from deletion failed and \
                    was skipped; no action is needed");
            }
            Ok(Ok(())) | Err(_) => {}
        }
        Ok(())
    }

    /// `None`: the PVC needs none.
    pub(crate) async fn pvc_patch(&self, volume: &Volume, label: &str) -> Result<Option<Value>, ApiError> {
        let mut metadata = json!({"uid": volume.metadata.uid, "annotations": volume.annotations});
        if volume.needs_anchor() || volume.label.is_some() {
            let mut record = Record::of(&volume.metadata, label).unwrap_or_default();
            record.by = label.into();
            unite(&mut record.parents, &volume.parents);
            unite(
                &mut record.owners,
                volume.owners.iter().filter(|owner| owner_id(owner, "").0.is_custom_resource()),
            );
            metadata["annotations"][RECORD_ANNOTATION] = record.to_json().into();
        } else if volume.annotations.is_empty() {
            return Ok(None);
        }
        if let Some(key) = volume.label {
            metadata["labels"] = json!({key: DETACHED});
        }
        if volume.needs_anchor() {
            let namespace = ObjectId::new("", "Namespace", "", &volume.id.namespace);
            let all = volume.metadata.owner_references.iter().flatten();
            let mut owners: Vec<_> = all.filter(|owner| !volume.owners.contains(owner)).cloned().collect();
            match self.cluster.whole(&namespace, "v1").await {
                Ok(live) => {
                    let uid = live.as_ref().and_then(|live| live["metadata"]["uid"].as_str());
                    owners.extend(uid.map(|uid| owner_reference(&namespace, "v1", uid)));
                }
                // Detaching has to do, where it is known what to detach.
                Err(error) if !error.is_transient() && !volume.owners.is_empty() => {}
                Err(error) => return Err(error),
            }
            metadata["ownerReferences"] = json!(owners);
            metadata["resourceVersion"] = json!(volume.metadata.resource_version);
        }
        Ok(Some(json!({"metadata": metadata})))
    }

    /// The PersistentVolume that a PVC is bound to.
    pub(crate) async fn bound_volume(&self, pvc: &ObjectId) -> Result<Option<ObjectId>, ApiError> {
        let live = self.cluster.whole(pvc, "v1").await?.unwrap_or_default();
        let name = text(&live["spec"]["volumeName"]);
        Ok(is_dns_name(name).then(|| ObjectId::new("", "PersistentVolume", "", name)))
    }

    /// `None`: the PVC has no volume, or that is retained already.
    pub(crate) async fn retain_patch(
        &self,
        volume: &Volume,
        label: &str,
    ) -> Result<Option<(ObjectId, Value)>, ApiError> {
        let Some(id) = self.bound_volume(&volume.id).await? else { return Ok(None) };
        let Some(live) = self.cluster.whole(&id, "v1").await? else { return Ok(None) };
        let (spec, old) = (&live["spec"], Record::of(&metadata_of(&live), label));
        let policy = text(&spec["persistentVolumeReclaimPolicy"]);
        let mut record = old.clone().unwrap_or_default();
        record.by = label.into();
        record.reclaim_policy.get_or_insert_with(|| policy.into());
        unite(&mut record.parents, &volume.parents);
        // Anybody may name a volume in a PVC.
        if spec["claimRef"]["uid"] != json!(volume.metadata.uid)
            || (policy == "Retain" && old.as_ref() == Some(&record))
        {
            return Ok(None);
        }
        let metadata = json!({"uid": live["metadata"]["uid"], "labels": {RETAINED_LABEL: label},
            "annotations": {RECORD_ANNOTATION: record.to_json()}});
        Ok(Some((id, json!({"metadata": metadata, "spec": {"persistentVolumeReclaimPolicy": "Retain"}}))))
    }

    /// Patches a PVC or a PersistentVolume, with a permit. One that is gone needs no patch.
    pub(super) async fn merge_patch(&self, id: &ObjectId, patch: &Value) -> Result<(), DeleteError> {
        let api = self.cluster.api(&resource_of(&*self.cluster.catalog().await?, id, "v1"), &id.namespace);
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
        let patch = Patch::Merge(patch);
        let request = || self.cluster.hedge(|| api.patch_metadata(&id.name, &params, &patch));
        match self.cluster.retrying(|| self.permit(), Verb::Apply, id, request).await? {
            Err(error) if error.code() != 404 => Err(error.into()),
            _ => Ok(()),
        }
    }
}

impl Volume {
    fn needs_anchor(&self) -> bool {
        self.is_collected && !self.metadata.owner_references.iter().flatten().any(is_anchor)
    }

    /// Whether an earlier attempt of this stop has anchored it against an operator.
    fn was_anchored(&self, label: &str) -> bool {
        let recorded = Record::of(&self.metadata, label).map(|record| record.parents).unwrap_or_default();
        self.is_of_custom_resource() && self.parents.iter().any(|parent| recorded.contains(parent))
    }

    /// Whether it would be deleted without its patch.
    pub(crate) fn is_at_risk(&self) -> bool {
        self.needs_anchor() || self.label.is_some() || self.needs_annotation
    }
}
