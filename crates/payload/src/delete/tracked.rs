//! The workloads of [tracked](crate::integrations::tracking) resources. Those are gone long before their pods, and some
//! leave everything behind. So their workloads are recorded in the inventory first, and then end like the payload's own.
//!
//! A custom resource on the way to a pod is recorded too, but only waited for: its operator may delete data with it.

use std::convert::Infallible;
use std::pin::Pin;
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use serde_json::json;
use tokio::sync::{Mutex, Notify};

use crate::client::cluster::concurrently;
use crate::delete::deletion::{Deletion, Look};
use crate::dependents::walk::{Kinds, Node, Walk, is_worth_retrying};
use crate::integrations::tracking;
use crate::integrations::tracking::Tracking;
use crate::inventory::entries::Entry;
use crate::model::error::ApiError;
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::model::stage::Stage;

/// Between two searches: each lists all workloads of a namespace.
const SEARCH: Duration = Duration::from_secs(2);
const WORKLOADS: Kinds = &[
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("apps", "ReplicaSet"),
    ("batch", "CronJob"),
    ("batch", "Job"),
    ("", "ReplicationController"),
    ("", "Pod"),
];

/// The search that goes with one deletion.
pub(crate) struct Tracked<'a> {
    deletion: &'a Deletion<'a>,
    owner: &'a Owner,
    walk: Mutex<Walk>,
    news: Notify,
}

impl<'a> Tracked<'a> {
    pub(crate) fn new(deletion: &'a Deletion<'a>, owner: &'a Owner) -> Self {
        Self { deletion, owner, walk: Mutex::new(Walk::of(WORKLOADS)), news: Notify::new() }
    }

    /// Keeps searching during some work: a controller may still be creating more. The work is boxed, or it would be part
    /// of every caller's future twice, and a debug build copies those onto the stack.
    pub(crate) async fn during<T>(&self, work: Pin<Box<impl Future<Output = T>>>) -> T {
        tokio::select! {
            biased;
            done = work => done,
            never = self.keep_searching() => match never {},
        }
    }

    async fn keep_searching(&self) -> Infallible {
        loop {
            tokio::time::sleep(SEARCH).await;
            if let Err(error) = self.search().await {
                tracing::debug!(%error, "cannot search for the workloads of custom resources");
            }
        }
    }

    /// Waits until more was recorded.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    /// Those of these resources that are known to need no tracking.
    pub(crate) async fn untracked(&self, ids: Vec<ObjectId>) -> Vec<ObjectId> {
        let reads = ids.into_iter().map(|id| async move {
            let version = self.deletion.tracker.borrow().inventory.get(&id)?.version.clone();
            let live = self.deletion.cluster.whole(&id, &version).await.ok()?;
            live.is_none_or(|live| tracking(&id, &live).is_none()).then_some(id)
        });
        concurrently(reads.collect()).await.into_iter().flatten().collect()
    }

    /// The recorded workloads of these resources.
    pub(crate) async fn workloads_of(&self, resources: &[&ObjectId]) -> Vec<ObjectId> {
        let walk = self.walk.lock().await;
        let progress = self.deletion.tracker.borrow();
        let is_one = |node: &&Node| {
            is_workload(node)
                && progress.inventory.get(&node.id).is_some_and(|entry| entry.uid == node.uid)
                && walk.lineage(&node.uid).any(|above| resources.contains(&&above.id))
        };
        walk.nodes().filter(is_one).map(|node| node.id.clone()).collect()
    }

    /// Records what runs now; after an error, as much of it as was found. Must succeed before a tracked resource is deleted.
    pub(crate) async fn search(&self) -> Result<(), ApiError> {
        let mut walk = self.walk.lock().await;
        let inventory = self.deletion.tracker.borrow().inventory.clone();
        let mut roots = Vec::new();
        for (id, entry) in inventory.iter().filter(|(id, _)| id.is_custom_resource()) {
            let is_known = walk.node(&entry.uid).is_some();
            roots.push(async move { (id, entry, self.root(id, entry, is_known).await) });
        }
        let mut trouble = None;
        for (id, entry, root) in concurrently(roots).await {
            match root {
                Ok(Some((uid, tracking))) => walk.add(id, &entry.version, &uid, tracking),
                Ok(None) => {}
                Err(error) if is_worth_retrying(&id.group_kind(), &error) => trouble = Some(error),
                Err(error) => {
                    tracing::warn!(%error, "cannot determine whether a custom resource of the payload has \
                         pods that must be stopped");
                }
            }
        }
        walk.run(self.deletion.cluster).await;
        self.record(&walk);
        trouble.or(walk.trouble().cloned()).map_or(Ok(()), Err)
    }

    /// The uid and tracking of a resource of the inventory, if the search begins at it.
    async fn root(
        &self,
        id: &ObjectId,
        entry: &Entry,
        is_known: bool,
    ) -> Result<Option<(String, Option<Tracking>)>, ApiError> {
        let Some(whole) = self.deletion.cluster.whole(id, &entry.version).await? else {
            // One that we deleted was searched before, when its inventory still told what it had released.
            if is_known || entry.uid.is_empty() || entry.state == ObjectState::Deleting {
                return Ok(None);
            }
            let tracking = tracking(id, &json!({"metadata": {"uid": entry.uid}}));
            return Ok(tracking.map(|tracking| (entry.uid.clone(), Some(tracking))));
        };
        let tracking = tracking(id, &whole);
        if tracking.is_none() && !entry.is_noted() {
            return Ok(None);
        }
        let Look::Live(live) = self.deletion.look(id, self.owner).await? else { return Ok(None) };
        Ok(Some((live.uid, tracking)))
    }

    /// Puts the workloads into the inventory, and what stands between them and the payload.
    fn record(&self, walk: &Walk) {
        let mut workloads: Vec<_> = walk
            .found()
            .filter_map(|object| walk.node(object.uid()))
            .filter(|node| is_workload(node))
            .collect();
        workloads.sort_by_key(|node| node.id.kind == "Pod");
        let exists = |node: &&Node| walk.object(&node.uid).is_some();
        let lines = workloads.into_iter().flat_map(|node| walk.lineage(&node.uid).take_while(exists));
        let is_news = self.deletion.tracker.send_if_modified(|progress| {
            let mut is_news = false;
            for node in lines {
                let Some(parent) = walk.lineage(&node.uid).nth(1) else { continue };
                let has =
                    |node: &Node| progress.inventory.get(&node.id).is_some_and(|entry| entry.uid == node.uid);
                // Pods are many, and those of a recorded workload are found through it.
                let is_implied = node.id.kind == "Pod" && is_workload(parent) && has(parent);
                if !is_implied && !has(node) {
                    progress.inventory.insert(node.id.clone(), Entry::noted(&node.version, &node.uid));
                    is_news = true;
                }
            }
            is_news
        });
        if is_news {
            self.news.notify_one();
        }
    }
}

fn is_workload(node: &Node) -> bool {
    Stage::of(&node.id.group_kind()) == Stage::Workload
}
