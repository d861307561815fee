//! Undoes the protection of volumes once it is safe, so operators find their PVCs as they left them.

use std::collections::BTreeSet;
use std::sync::PoisonError;
use std::time::Duration;

use flagship_types::Purpose;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ListParams;
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use super::protect::may_have_volumes;
use super::record::{DETACHED, RECORD_ANNOTATION, RETAINED_LABEL, Record, is_anchor};
use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::delete::deletion::Deletion;
use crate::inventory::progress::Tracker;
use crate::model::catalog::resource_of;
use crate::model::error::{ApiError, DeleteError, permitted};
use crate::model::json::text;
use crate::model::object::{ObjectId, is_dns_name, metadata_of, owner_id};
use crate::model::observer::Verb;
use crate::model::owner::Owner;

/// An operator gets this long to adopt its PVC by itself: some adopt only one that has no owner.
const HEAD_START: SignedDuration = SignedDuration::from_secs(5);
/// The end of a stop waits no longer for this: the next start repeats it.
const AFTER_STOP: Duration = Duration::from_secs(1);
/// Owners that are read to see whether one object is staying.
const MAX_OWNERS: usize = 32;

/// Whether the payload is meant to run here.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Payload {
    Absent,
    Running,
}

/// What a release left for later.
#[derive(Default)]
pub(crate) struct Pending {
    any: bool,
    /// PVCs that have to be gone before their volumes can be reserved, each with its parents.
    terminating: Vec<(ObjectId, Vec<OwnerReference>)>,
}

impl Pending {
    /// The PVC that this resource must wait for, or its operator would provision an empty volume in place of the retained one.
    pub(crate) fn blocking(&self, id: &ObjectId) -> Option<&ObjectId> {
        let is_its = |parent: &OwnerReference| owner_id(parent, &id.namespace).0 == *id;
        self.terminating.iter().find(|(_, parents)| parents.iter().any(is_its)).map(|(pvc, _)| pvc)
    }
}

impl Cluster {
    /// For a payload that runs: gives its custom resources their PVCs back, and restores the reclaim policy of retained
    /// volumes. Returns whether something is left for a later call.
    ///
    /// # Errors
    /// A request failed, or a write was not permitted.
    pub async fn restore_volumes(
        &self,
        owner: &Owner,
        permits: &dyn Permits,
        tracker: &Tracker,
    ) -> Result<bool, DeleteError> {
        let ids = tracker.borrow().inventory.ids();
        let ids: Vec<_> = ids.iter().filter(|id| may_have_volumes(id)).collect();
        let work = Deletion::new(self, permits, Purpose::Apply, tracker);
        let pvcs = Box::pin(work.survey(&ids, owner)).await?.pvcs.into_iter().map(|pvc| pvc.metadata);
        let has_resources = ids.iter().any(|id| id.is_custom_resource());
        Ok(Box::pin(work.release(pvcs.collect(), has_resources, owner, Payload::Running)).await?.any)
    }
}

impl Deletion<'_> {
    /// For the volumes that this deletion has protected. A failure is only logged.
    pub(crate) async fn release_after_stop(&self, owner: &Owner) {
        let namespaces = std::mem::take(&mut *self.protected.lock().unwrap_or_else(PoisonError::into_inner));
        if !namespaces.is_empty()
            && let Ok(Err(error)) =
                tokio::time::timeout(AFTER_STOP, self.release_in(&namespaces, owner)).await
        {
            tracing::info!(%error, "cannot remove the temporary deletion protection that the daemon put on \
                 the stopped payload's volumes. No action is needed: it is removed when the payload runs \
                 here again");
        }
    }

    /// For a payload that does not run here.
    pub(crate) async fn release_in(
        &self,
        namespaces: &BTreeSet<String>,
        owner: &Owner,
    ) -> Result<Pending, DeleteError> {
        let mut pvcs = Vec::new();
        for namespace in namespaces.iter().filter(|name| !name.is_empty()) {
            pvcs.extend(permitted(self.cluster.claims(namespace).await)?.unwrap_or_default());
        }
        Box::pin(self.release(pvcs, true, owner, Payload::Absent)).await
    }

    async fn release(
        &self,
        pvcs: Vec<ObjectMeta>,
        with_volumes: bool,
        owner: &Owner,
        payload: Payload,
    ) -> Result<Pending, DeleteError> {
        let (label, mut pending) = (owner.label(), Pending::default());
        for pvc in pvcs.iter().filter(|pvc| pvc.deletion_timestamp.is_none()) {
            if let Some(record) = Record::of(pvc, &label) {
                match self.release_pvc(pvc, record, payload).await {
                    // It only stays protected for longer.
                    Err(DeleteError::Api(error)) => {
                        tracing::info!(%error, "cannot yet remove the temporary deletion protection that \
                             the daemon put on a PVC; no action is needed");
                        pending.any = true;
                    }
                    is_done => pending.any |= !is_done?,
                }
            }
        }
        if !with_volumes {
            return Ok(pending);
        }
        let kind = ObjectId::new("", "PersistentVolume", "", "");
        let api = self.cluster.api(&resource_of(&*self.cluster.catalog().await?, &kind, "v1"), "");
        let params = ListParams::default().labels(&format!("{RETAINED_LABEL}={label}"));
        let volumes = permitted(
            self.cluster.ask(Verb::List, "retained PersistentVolumes", || api.list(&params)).await,
        )?;
        for volume in volumes.into_iter().flatten() {
            if let Some(record) = Record::of(&volume.metadata, &label) {
                self.release_volume(
                    &volume.metadata,
                    &volume.data["spec"]["claimRef"],
                    record,
                    payload,
                    &mut pending,
                )
                .await?;
            }
        }
        Ok(pending)
    }

    /// Returns whether nothing is left to do for it.
    async fn release_pvc(
        &self,
        pvc: &ObjectMeta,
        record: Record,
        payload: Payload,
    ) -> Result<bool, DeleteError> {
        let namespace = pvc.namespace.as_deref().unwrap_or_default();
        let current = pvc.owner_references.as_deref().unwrap_or_default();
        if !self.are_settled(&record.parents, namespace, payload).await? {
            return Ok(false);
        }
        let mut owners = Vec::new();
        // Without the anchor, a reference to an owner that is gone would delete the PVC.
        for owner in current.iter().filter(|owner| !is_anchor(owner)) {
            match self.state(owner, namespace).await? {
                State::Gone => {}
                State::Staying | State::Unknown if payload == Payload::Running => owners.push(owner.clone()),
                State::Staying | State::Unknown | State::Going => return Ok(false),
            }
        }
        let mut former = Vec::new();
        for owner in record.owners.iter().filter(|_| owners.is_empty()).cloned().collect::<Vec<_>>() {
            match self.successor(&owner, namespace).await?.filter(|_| payload == Payload::Running) {
                Some(uid) => owners.push(OwnerReference { uid, ..owner }),
                None => former.push(owner),
            }
        }
        let rest = Record { by: record.by.clone(), owners: former, ..Record::default() };
        let is_done = rest.owners.is_empty();
        if !is_done && rest == record && owners == current {
            return Ok(false);
        }
        let detached = pvc.labels.iter().flatten().filter(|(_, value)| *value == DETACHED);
        let patch = json!({"metadata": {
            "resourceVersion": pvc.resource_version,
            "ownerReferences": (!owners.is_empty()).then_some(owners),
            "labels": detached.map(|(key, _)| (key.clone(), Value::Null)).collect::<Value>(),
            "annotations": {RECORD_ANNOTATION: (!is_done).then(|| rest.to_json())},
        }});
        let id =
            ObjectId::new("", "PersistentVolumeClaim", namespace, pvc.name.as_deref().unwrap_or_default());
        self.merge_patch(&id, &patch).await.map(|()| is_done)
    }

    async fn release_volume(
        &self,
        volume: &ObjectMeta,
        claim: &Value,
        record: Record,
        payload: Payload,
        pending: &mut Pending,
    ) -> Result<(), DeleteError> {
        let id = ObjectId::new("", "PersistentVolume", "", volume.name.as_deref().unwrap_or_default());
        let pvc = ObjectId::new("", "PersistentVolumeClaim", text(&claim["namespace"]), text(&claim["name"]));
        if !is_dns_name(&pvc.namespace) || !is_dns_name(&pvc.name) {
            return Ok(());
        }
        let mut patch = json!({"metadata": {"resourceVersion": volume.resource_version}});
        let Some(live) = permitted(self.cluster.whole(&pvc, "v1").await)? else { return Ok(()) };
        match live.filter(|live| live["metadata"]["uid"] == claim["uid"]) {
            Some(live) if live["metadata"]["deletionTimestamp"].is_string() => {
                pending.terminating.push((pvc, record.parents));
            }
            Some(_) if self.are_settled(&record.parents, &pvc.namespace, payload).await? => {
                patch["metadata"]["labels"] = json!({RETAINED_LABEL: null});
                patch["metadata"]["annotations"] = json!({RECORD_ANNOTATION: null});
                patch["spec"] = json!({"persistentVolumeReclaimPolicy": record.reclaim_policy.as_deref().unwrap_or("Retain")});
                return self.merge_patch(&id, &patch).await;
            }
            None if claim["uid"].is_string() => {
                // Without the uid, the volume is reserved for the next PVC of that name.
                patch["spec"] = json!({"claimRef": {"uid": null, "resourceVersion": null}});
                self.merge_patch(&id, &patch).await?;
                tracing::info!(volume = id.name, %pvc, "reserved a retained PersistentVolume, so that its \
                     PVC gets the same data when it is recreated");
            }
            Some(_) | None => {}
        }
        pending.any = true;
        Ok(())
    }

    /// Whether none of these can still take a PVC along.
    async fn are_settled(
        &self,
        parents: &[OwnerReference],
        namespace: &str,
        payload: Payload,
    ) -> Result<bool, ApiError> {
        for parent in parents.iter().take(MAX_OWNERS) {
            match (self.state(parent, namespace).await?, payload) {
                (State::Going, _) | (State::Staying | State::Unknown, Payload::Absent) => return Ok(false),
                (State::Gone, _) | (_, Payload::Running) => {}
            }
        }
        Ok(true)
    }

    async fn state(&self, object: &OwnerReference, namespace: &str) -> Result<State, ApiError> {
        let mut above = vec![object.clone()];
        for at in 0..MAX_OWNERS {
            let Some(owner) = above.get(at) else { break };
            match permitted(self.read_owner(owner, namespace).await)? {
                None if at == 0 => return Ok(State::Unknown),
                None => {}
                Some(Some(live)) if live.uid.as_ref() == Some(&owner.uid) => match live.deletion_timestamp {
                    Some(_) => return Ok(State::Going),
                    None => above.extend(live.owner_references.into_iter().flatten()),
                },
                Some(_) => return Ok(if at == 0 { State::Gone } else { State::Going }),
            }
        }
        Ok(State::Staying)
    }

    /// The uid of the object that has a former owner's name, once it has had its head start.
    async fn successor(&self, former: &OwnerReference, namespace: &str) -> Result<Option<String>, ApiError> {
        let live = permitted(self.read_owner(former, namespace).await)?.flatten();
        let is_due = |live: &ObjectMeta| {
            let age = live.creation_timestamp.as_ref().map(|at| Timestamp::now().duration_since(at.0));
            live.deletion_timestamp.is_none()
                && (live.uid.as_ref() == Some(&former.uid) || age >= Some(HEAD_START))
        };
        Ok(live.filter(is_due).and_then(|live| live.uid))
    }

    async fn read_owner(
        &self,
        owner: &OwnerReference,
        namespace: &str,
    ) -> Result<Option<ObjectMeta>, ApiError> {
        let (mut id, version) = owner_id(owner, namespace);
        // An annotation may have been edited, and these go into a URL.
        let catalog = self.cluster.catalog().await?;
        let Some(served) = catalog.preferred(&id.group_kind()).filter(|_| is_dns_name(&id.name)) else {
            return Ok(None);
        };
        if !served.namespaced {
            id.namespace.clear();
        }
        Ok(self.cluster.whole(&id, version).await?.map(|live| metadata_of(&live)))
    }
}

/// What becomes of an owner.
enum State {
    Gone,
    /// It or an owner of it is being deleted.
    Going,
    Staying,
    /// It cannot be read.
    Unknown,
}
