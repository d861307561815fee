//! The pods that a stop ends although no workload of the inventory owns them: those below its custom resources, and those
//! with the payload's label.

use std::collections::BTreeMap;
use std::time::Duration;

use kube::core::ObjectMeta;
use tokio::time::Instant;

use crate::client::cluster::{Cluster, concurrently};
use crate::delete::deletion::{Deletion, Look};
use crate::dependents::walk::{PODS, Walk};
use crate::inventory::entries::{Entry, Inventory};
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::owner::Owner;

/// Between two searches: each lists all pods of a namespace. Pods that were found are polled more often.
const SEARCH: Duration = Duration::from_secs(2);
/// Pods that are recorded in the inventory, which has to fit into the status.
const MAX_RECORDED: usize = 100;

pub(crate) struct Operand {
    pub(crate) metadata: ObjectMeta,
    /// It came up after the others were found: an operator outside of the payload keeps creating them.
    pub(crate) restarted: bool,
}

#[derive(Default)]
pub(crate) struct Operated {
    /// `None`: there is nothing to search for.
    walk: Option<Walk>,
    /// Resources that were not read yet: a kept one keeps its pods.
    unseen: Vec<ObjectId>,
    /// When the next search is due; `None`: none has succeeded yet.
    next: Option<Instant>,
    /// Why the last result is incomplete, if a retry may help.
    trouble: Option<ApiError>,
    /// All pods that were found, by uid, and whether each was restarted.
    pods: BTreeMap<String, (ObjectId, bool)>,
}

impl Operated {
    /// For an inventory in which these are the custom resources.
    pub(crate) fn new(resources: &[&ObjectId], inventory: &Inventory, owner: &Owner) -> Self {
        let walk = Walk::of(PODS).in_namespaces(inventory.iter().map(|(id, _)| &id.namespace));
        let unseen = resources.iter().map(|id| (*id).clone()).collect();
        let walk = (!inventory.is_empty()).then(|| walk.with_label(owner.label()));
        Self { walk, unseen, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.walk.is_none()
    }

    /// Makes the next call search again.
    pub(crate) fn hasten(&mut self) {
        self.next = self.next.map(|_| Instant::now());
    }

    pub(crate) fn trouble(&mut self) -> Option<ApiError> {
        self.trouble.take()
    }

    /// Why the pods of a custom resource may have been missed, even if retrying would not help.
    pub(crate) fn failure(self) -> Option<ApiError> {
        let walk = self.walk?;
        self.trouble.or_else(|| walk.nodes().find_map(|node| walk.refusal_in(&node.id.namespace)).cloned())
    }

    /// The pods that exist now. A failed request holds up nothing: the next call repeats it.
    pub(crate) async fn look(&mut self, deletion: &Deletion<'_>, owner: &Owner) -> Vec<Operand> {
        self.trouble = None;
        self.add_resources(deletion, owner).await;
        if self.next.is_some_and(|next| Instant::now() < next) {
            return self.poll(deletion.cluster).await;
        }
        let Some(walk) = &mut self.walk else { return Vec::new() };
        walk.run(deletion.cluster).await;
        self.trouble = self.trouble.take().or(walk.trouble().cloned());
        let is_first = self.next.is_none();
        if self.trouble.is_none() {
            self.next = Some(Instant::now() + SEARCH);
        }
        let mut found = Vec::new();
        for pod in walk.found().filter(|object| object.id.is("", "Pod")) {
            let (_, restarted) =
                self.pods.entry(pod.uid().into()).or_insert_with(|| (pod.id.clone(), !is_first));
            found.push(Operand { restarted: *restarted, metadata: pod.metadata.clone() });
        }
        found
    }

    /// Puts the pods that have outlived their resources into the inventory: a later attempt could not tell whose they are.
    pub(crate) async fn record_orphans(&mut self, deletion: &Deletion<'_>, owner: &Owner) {
        self.hasten();
        self.look(deletion, owner).await;
        let Some(walk) = &self.walk else { return };
        deletion.tracker.send_if_modified(|progress| {
            let is_known =
                |id: &ObjectId| progress.inventory.get(id).is_some() || progress.stayed.contains_key(id);
            let pods =
                walk.found().filter(|object| object.id.is("", "Pod") && walk.node(object.uid()).is_some());
            let orphans = pods.filter(|pod| !walk.lineage(pod.uid()).any(|node| is_known(&node.id)));
            let orphans: Vec<_> = orphans.take(MAX_RECORDED).collect();
            orphans
                .iter()
                .for_each(|pod| progress.inventory.insert(pod.id.clone(), Entry::noted("v1", pod.uid())));
            !orphans.is_empty()
        });
    }

    async fn add_resources(&mut self, deletion: &Deletion<'_>, owner: &Owner) {
        let Some(walk) = &mut self.walk else { return };
        let unseen = std::mem::take(&mut self.unseen).into_iter();
        let looks = unseen.map(|id| async move { (deletion.look(&id, owner).await, id) });
        for (look, id) in concurrently(looks.collect()).await {
            let Some(entry) = deletion.tracker.borrow().inventory.get(&id).cloned() else { continue };
            match look {
                Ok(Look::Live(live)) => walk.add(&id, &entry.version, &live.uid, None),
                Ok(Look::Gone) if !entry.uid.is_empty() => walk.add(&id, &entry.version, &entry.uid, None),
                Ok(_) => {}
                Err(error) => {
                    tracing::debug!(object = %id, %error, "cannot determine yet whether the object has pods to stop");
                    self.trouble = self.trouble.take().or(Some(error).filter(ApiError::is_transient));
                    self.unseen.push(id);
                }
            }
        }
    }

    async fn poll(&self, cluster: &Cluster) -> Vec<Operand> {
        let looks = self.pods.iter().map(|(uid, (id, restarted))| async move {
            let api = cluster.api(&resource_of(&*cluster.catalog().await.ok()?, id, "v1"), &id.namespace);
            let found = cluster.find(id, || api.get_metadata_opt(&id.name)).await.ok()??;
            (found.metadata.uid.as_ref() == Some(uid)).then_some((found.metadata, *restarted))
        });
        let found = concurrently(looks.collect()).await.into_iter().flatten();
        found.map(|(metadata, restarted)| Operand { metadata, restarted }).collect()
    }
}
