//! Looking at what was applied: how it is, and what of it a lost status forgot.

use std::collections::BTreeSet;

use flagship_k8s_api::{ObjectState, TERM_ANNOTATION};
use flagship_types::Term;
use kube::api::DynamicObject;
use serde_json::Value;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::ownership::was_put_back;
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::progress::{Found, Progress, Tracker};
use crate::model::catalog::{Catalog, resource_of};
use crate::model::error::ApiError;
use crate::model::object::{GroupKind, ObjectId, annotation};
use crate::model::owner::{Owner, Reach};
use crate::model::retention::Stay;
use crate::plan::retention::retention;
use crate::status::readiness::{Readiness, assess};

/// How the payload is as a whole.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// Objects that are ready.
    pub ready: usize,
    /// All objects.
    pub total: usize,
    /// The first that is not ready yet, and why.
    pub waiting_for: Option<String>,
    /// The first that says itself that it has failed, and why.
    pub failed: Option<String>,
    /// Objects that are not there, are being deleted by somebody else, or were replaced: apply again.
    pub lost: Vec<ObjectId>,
}

impl Summary {
    /// Whether everything is there and ready.
    pub fn is_ready(&self) -> bool {
        self.ready == self.total
    }
}

impl Cluster {
    /// Reads every object of the tracker's inventory and sets its state there. What is being deleted keeps its state.
    pub async fn observe(&self, tracker: &Tracker) -> Result<Summary, ApiError> {
        self.observe_those(tracker, |_| true).await
    }

    /// The same for a payload that is watched: reads only what has changed since the last look, and what was not ready
    /// then.
    pub async fn observe_changed(
        &self,
        tracker: &Tracker,
        changed: &BTreeSet<ObjectId>,
    ) -> Result<Summary, ApiError> {
        self.observe_those(tracker, |id| changed.contains(id)).await
    }

    async fn observe_those(
        &self,
        tracker: &Tracker,
        is_news: impl Fn(&ObjectId) -> bool,
    ) -> Result<Summary, ApiError> {
        let catalog = self.catalog().await?;
        let Progress { inventory, job_runs, .. } = tracker.borrow().clone();
        let here = inventory.iter().filter(|(_, entry)| entry.state != ObjectState::Deleting);
        let (looked_at, ready): (Vec<_>, Vec<_>) =
            here.partition(|(id, entry)| entry.state != ObjectState::Ready || is_news(id));
        let total = looked_at.len() + ready.len();
        let looks = looked_at.into_iter().map(|(id, entry)| self.look(&catalog, id, entry)).collect();
        let mut looks: Vec<_> = concurrently(looks).await.into_iter().collect::<Result<_, _>>()?;
        looks.sort_by_key(|(id, ..)| *id);
        let mut summary = Summary { total, ready: ready.len(), ..Summary::default() };
        let mut states = Vec::new();
        for (id, entry, live) in looks {
            let uid = live.as_ref().and_then(|live| live.metadata.uid.clone());
            let is_deleted = live.as_ref().is_some_and(|live| live.metadata.deletion_timestamp.is_some());
            let deleted = is_deleted && id.kind != "PersistentVolumeClaim";
            let has_run = live.is_none() && job_runs.contains_key(id);
            if !has_run && (deleted || uid.as_ref() != Some(&entry.uid)) {
                summary.lost.push(id.clone());
            }
            let readiness = match live {
                // It was removed after its work, and how that ended was seen before.
                None if has_run && entry.state == ObjectState::Failed => Readiness::Failed(
                    "it failed and was then deleted; to rerun it, change it in the payload".into(),
                ),
                None if has_run => Readiness::Ready,
                None => Readiness::InProgress("it does not exist".into()),
                Some(live) => self.readiness(id, &serde_json::to_value(&live).unwrap_or(Value::Null)).await?,
            };
            let state = match readiness {
                Readiness::Ready => {
                    summary.ready += 1;
                    ObjectState::Ready
                }
                Readiness::InProgress(why) => {
                    summary.waiting_for.get_or_insert_with(|| format!("{id}: {why}"));
                    if entry.state == ObjectState::Pending {
                        ObjectState::Pending
                    } else {
                        ObjectState::Applied
                    }
                }
                Readiness::Failed(why) => {
                    summary.failed.get_or_insert_with(|| format!("{id}: {why}"));
                    ObjectState::Failed
                }
            };
            if state != entry.state {
                states.push((id.clone(), state));
            }
        }
        let waiting_for = summary.failed.clone().or(summary.waiting_for.clone());
        tracker.send_if_modified(|progress| {
            let changed = !states.is_empty() || progress.waiting_for != waiting_for;
            states.drain(..).for_each(|(id, state)| progress.inventory.set_state(&id, state));
            progress.waiting_for = waiting_for;
            changed
        });
        Ok(summary)
    }

    async fn readiness(&self, id: &ObjectId, live: &Value) -> Result<Readiness, ApiError> {
        let readiness = assess(&id.group_kind(), live);
        let is_excused = readiness != Readiness::Ready && self.waits_by_design(id, live).await?;
        Ok(if is_excused { Readiness::Ready } else { readiness })
    }

    async fn look<'a>(
        &self,
        catalog: &Catalog,
        id: &'a ObjectId,
        entry: &'a Entry,
    ) -> Result<(&'a ObjectId, &'a Entry, Option<DynamicObject>), ApiError> {
        let api = self.api(&resource_of(catalog, id, &entry.version), &id.namespace);
        Ok((id, entry, self.find(id, || api.get_opt(&id.name)).await?))
    }

    /// Finds what this MultiCluster applied, by label and field manager, among the given kinds (those of the payload
    /// and of the inventory): a status may be lost, objects are not. What stays when the rest is deleted says nothing of
    /// whether the payload is here, and is not among it.
    pub async fn discover_owned(
        &self,
        owner: &Owner,
        reach: Reach,
        kinds: &BTreeSet<GroupKind>,
    ) -> Result<Inventory, ApiError> {
        Ok(self.discover(owner, reach, kinds).await?.leftovers)
    }

    /// The same, with what stays.
    pub async fn discover(
        &self,
        owner: &Owner,
        reach: Reach,
        kinds: &BTreeSet<GroupKind>,
    ) -> Result<Found, ApiError> {
        self.discover_restored(owner, reach, kinds, &BTreeSet::new()).await
    }

    /// The same, and what somebody else has put back since: a backup that is restored. That is known only of objects that the
    /// payload has (`planned`).
    pub async fn discover_restored(
        &self,
        owner: &Owner,
        reach: Reach,
        kinds: &BTreeSet<GroupKind>,
        planned: &BTreeSet<ObjectId>,
    ) -> Result<Found, ApiError> {
        let (found, unseen) = self.discover_visible(owner, reach, kinds, planned).await?;
        unseen.into_iter().next().map_or(Ok(found), Err)
    }

    /// The same among the kinds that can be listed, with why the others cannot.
    pub async fn discover_visible(
        &self,
        owner: &Owner,
        reach: Reach,
        kinds: &BTreeSet<GroupKind>,
        planned: &BTreeSet<ObjectId>,
    ) -> Result<(Found, Vec<ApiError>), ApiError> {
        let catalog = self.catalog().await?;
        let label = owner.label();
        let (mut found, mut unseen) = (Found::default(), Vec::new());
        // A kind that is not served has no objects.
        let served = kinds.iter().filter_map(|kind| Some((kind, catalog.preferred(kind)?)));
        let lists = served.filter(|(_, known)| known.namespaced || reach.cross_namespace).map(
            |(kind, known)| async move {
                let lists = self.list_labelled(known, owner, reach, planned).await;
                lists.into_iter().map(|items| (kind, known, items)).collect::<Vec<_>>()
            },
        );
        for (kind, known, items) in concurrently(lists.collect::<Vec<_>>()).await.into_iter().flatten() {
            let items = match items {
                Ok(items) => items,
                Err(error) => {
                    unseen.push(error);
                    continue;
                }
            };
            for metadata in items.into_iter().map(|item| item.metadata) {
                let id = ObjectId {
                    group: kind.group.clone(),
                    kind: kind.kind.clone(),
                    namespace: metadata.namespace.clone().unwrap_or_default(),
                    name: metadata.name.clone().unwrap_or_default(),
                };
                let is_restored = || planned.contains(&id) && was_put_back(&metadata, &label);
                if !self.made(&metadata, &label) && !is_restored() {
                    continue;
                }
                if let Some(why) = retention(kind, &metadata) {
                    found.stayed.insert(id, why);
                    continue;
                }
                // A provider may take minutes to remove a load balancer, and nothing of it runs.
                if id.is("", "Service") && metadata.deletion_timestamp.is_some() {
                    found.stayed.insert(id, Stay::Held);
                    continue;
                }
                match self.keeps_address(&id, &metadata).await {
                    Ok(false) => {}
                    Ok(true) => {
                        found.stayed.insert(id, Stay::Data);
                        continue;
                    }
                    Err(error) => {
                        unseen.push(error);
                        continue;
                    }
                }
                let term = annotation(&metadata, TERM_ANNOTATION).and_then(|term| term.parse().ok());
                found.term = found.term.max(Term(term.unwrap_or(0)));
                let deleting = metadata.deletion_timestamp.is_some();
                let state = if deleting { ObjectState::Deleting } else { ObjectState::Applied };
                let version = known.resource.version.clone();
                let (uid, generation) =
                    (metadata.uid.unwrap_or_default(), metadata.generation.unwrap_or_default());
                found.leftovers.insert(id, Entry { version, uid, generation, state });
            }
        }
        Ok((found, unseen))
    }
}
