//! Claims that would go with something else: with their StatefulSet, or with their namespace.

use std::time::{Duration, Instant};

use futures::future::join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Patch, PatchParams};
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use crate::delete::deletion::Deletion;
use crate::integrations;
use crate::model::error::DeleteError;
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::plan::adapt::gives_up_claims;

/// How long a StatefulSet's controller may take to let go of its claims.
const PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(50);
/// How long a stop that has a deadline waits for claims to be annotated.
const HASTE: Duration = Duration::from_millis(250);
const MAX_CONFLICTS: usize = 5;

impl Deletion<'_> {
    /// Has a StatefulSet that is about to be deleted let go of its claims. It was applied so that it does not take them
    /// along, but an older daemon or somebody else may have said otherwise since.
    pub(crate) async fn free_claims(&self, id: &ObjectId, uid: &str) -> Result<(), DeleteError> {
        let sets = self.cluster.typed::<StatefulSet>(&id.namespace);
        let Some(set) = self.cluster.find(id, || sets.get_opt(&id.name)).await? else { return Ok(()) };
        let spec = serde_json::to_value(set.spec).unwrap_or_default();
        let gives_up = gives_up_claims(&spec);
        if !gives_up && spec["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Delete" {
            // Every template says that its claims may go.
            return Ok(());
        }
        // Its controller lets go of them once it is told to. Whoever may not tell it, or has no time, does it himself. An
        // earlier try may have told it and got no further, so that the claims are looked at in any case.
        let lets_go = self.pods.is_none() && (!gives_up || self.retain_claims(id, uid).await?);
        let owns = |claim: &ObjectMeta| claim.owner_references.iter().flatten().any(|owner| owner.uid == uid);
        let patience = if lets_go { PATIENCE } else { Duration::ZERO };
        let (begin, mut conflicts) = (Instant::now(), 0);
        loop {
            let claims = match self.cluster.claims(&id.namespace).await {
                Ok(claims) => claims,
                // Whoever may not see claims cannot free them either, and nothing says that they are in danger.
                Err(error) if !gives_up && !error.is_transient() => return Ok(()),
                Err(error) => return Err(error.into()),
            };
            let owned: Vec<_> = claims.iter().filter(|claim| owns(claim)).cloned().collect();
            if owned.is_empty() || begin.elapsed() >= patience {
                match self.disown(owned, id, uid).await {
                    // A claim has changed since it was listed.
                    Err(DeleteError::Api(error)) if error.code() == 409 && conflicts < MAX_CONFLICTS => {
                        conflicts += 1;
                        continue;
                    }
                    done => done?,
                }
                join_all(claims.iter().map(|claim| self.shield(claim, id, &spec))).await;
                return Ok(());
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Keeps Argo CD from pruning a claim once its set is gone. A failure does not hold the set back: most clusters do not
    /// prune by the label, and there the payload would run twice for nothing.
    async fn shield(&self, claim: &ObjectMeta, set: &ObjectId, spec: &Value) {
        let (Some(name), Some(patch)) = (&claim.name, claim_patch(claim, &set.name, spec)) else { return };
        let limit = if self.pods.is_some() { HASTE } else { PATIENCE };
        let permit = || async { self.permit().await.map(|allowed| allowed.min(limit)) };
        let api = self.cluster.typed::<PersistentVolumeClaim>(&set.namespace);
        let (params, patch) = (PatchParams::default(), Patch::Merge(&patch));
        let what = format!("PersistentVolumeClaim {}/{name}", set.namespace);
        let request = || api.patch_metadata(name, &params, &patch);
        if let Ok(Err(error)) = self.cluster.retrying(permit, Verb::Apply, what, request).await {
            tracing::warn!(%error, "a claim is not protected from an Argo CD that tracks by label");
        }
    }

    /// Tells a StatefulSet to leave its claims. Returns whether the API server took that.
    async fn retain_claims(&self, id: &ObjectId, uid: &str) -> Result<bool, DeleteError> {
        let policy = json!({"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain"}});
        let retain = json!({"metadata": {"uid": uid}, "spec": policy});
        let sets = self.cluster.typed::<StatefulSet>(&id.namespace);
        let (params, retain) = (PatchParams::default(), Patch::Merge(&retain));
        let request = || self.cluster.hedge(|| sets.patch(&id.name, &params, &retain));
        Ok(self.cluster.retrying(|| self.permit(), Verb::Apply, id, request).await?.is_ok())
    }

    /// Its controller does not do it.
    async fn disown(&self, claims: Vec<ObjectMeta>, id: &ObjectId, uid: &str) -> Result<(), DeleteError> {
        let api = self.cluster.typed::<PersistentVolumeClaim>(&id.namespace);
        for claim in claims {
            let name = claim.name.unwrap_or_default();
            let others: Vec<_> =
                claim.owner_references.into_iter().flatten().filter(|owner| owner.uid != uid).collect();
            let patch =
                json!({"metadata": {"resourceVersion": claim.resource_version, "ownerReferences": others}});
            let (params, patch) = (PatchParams::default(), Patch::Merge(&patch));
            let what = format!("PersistentVolumeClaim {}/{name}", id.namespace);
            let request = || self.cluster.hedge(|| api.patch_metadata(&name, &params, &patch));
            self.cluster.retrying(|| self.permit(), Verb::Apply, what, request).await??;
        }
        Ok(())
    }
}

/// The merge patch for a PVC, if that StatefulSet created it and it needs one. Its template cannot be changed.
fn claim_patch(claim: &ObjectMeta, set: &str, spec: &Value) -> Option<Value> {
    let (stem, ordinal) = claim.name.as_ref()?.rsplit_once('-')?;
    let template = stem.strip_suffix(set)?.strip_suffix('-')?;
    let is_of_set = ordinal.parse::<u32>().is_ok()
        && spec["volumeClaimTemplates"].as_array()?.iter().any(|one| one["metadata"]["name"] == template);
    let (key, value) = integrations::all().find_map(|one| one.prune_protection(claim))?;
    is_of_set.then(|| json!({"metadata": {"uid": claim.uid, "annotations": {key: value}}}))
}
