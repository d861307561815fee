//! What runs for a payload's tracked resources. They are gone long before their pods, and some leave everything behind.
//! So it is noted in the inventory before they are deleted, and then ends like the payload's own workloads.
//!
//! A custom resource on the way to a pod is noted too, but only waited for: with it its operator may delete data.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::pin::Pin;
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use kube::core::ObjectMeta;
use serde_json::json;
use tokio::sync::{Mutex, Notify};

use crate::client::cluster::concurrently;
use crate::client::ownership::manages;
use crate::delete::deletion::{Deletion, Look};
use crate::integrations::tracking::Tracking;
use crate::integrations::{is_parent_kind, tracking};
use crate::inventory::entries::Entry;
use crate::model::error::{ApiError, DeleteError};
use crate::model::object::{GroupKind, ObjectId};
use crate::model::owner::Owner;
use crate::model::stage::{Stage, is_custom_resource};
use crate::plan::retention::retention;

/// Between two searches: each lists all workloads of a namespace.
const SEARCH: Duration = Duration::from_secs(2);
/// Of one search; each lists more or goes a level down. A Kustomization of HelmReleases of operators' resources takes ten.
const MAX_STEPS: usize = 30;
const WORKLOADS: [(&str, &str); 8] = [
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
pub(crate) struct Made<'a> {
    deletion: &'a Deletion<'a>,
    owner: &'a Owner,
    /// The makers and all that was found below them, by uid. What is gone stays: it may have made more in its last moment.
    known: Mutex<Tree>,
    news: Notify,
}

type Tree = BTreeMap<String, Node>;

struct Node {
    id: ObjectId,
    version: String,
    /// The uid of what it was made for.
    above: Option<String>,
    trail: Option<Tracking>,
}

/// What one search has listed.
#[derive(Default)]
struct Listed {
    places: BTreeSet<(GroupKind, String)>,
    /// By uid, with the version that it was read in.
    objects: BTreeMap<String, (ObjectId, String, ObjectMeta)>,
    /// Why it is not complete, if asking again may help.
    trouble: Option<ApiError>,
}

impl<'a> Made<'a> {
    pub(crate) fn new(deletion: &'a Deletion<'a>, owner: &'a Owner) -> Self {
        Self { deletion, owner, known: Mutex::default(), news: Notify::new() }
    }

    /// Does some work, and searches again and again meanwhile: a controller may be in the middle of making more. The
    /// work is boxed, or it would be part of every caller's future twice, and a debug build copies those onto the stack.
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
                tracing::debug!(%error, "cannot look for what custom resources have made");
            }
        }
    }

    /// Until more was noted.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }

    /// What has to succeed before a maker is deleted: its workloads are noted, and take no claims with them.
    pub(crate) async fn prepare(&self) -> Result<(), DeleteError> {
        self.search().await?;
        for id in self.workloads_below(|node| node.trail.is_some()).await {
            if id.kind == "StatefulSet"
                && let Look::Live(live) = self.deletion.look(&id, self.owner).await?
                && !live.is_deleting()
            {
                self.deletion.free_claims(&id, &live.uid).await?;
            }
        }
        Ok(())
    }

    /// Those of these resources that are known to be no makers.
    pub(crate) async fn without_makers(&self, ids: Vec<ObjectId>) -> Vec<ObjectId> {
        let reads = ids.into_iter().map(|id| async move {
            let version = self.deletion.tracker.borrow().inventory.get(&id)?.version.clone();
            let trail = self.trail(&id, &version).await;
            matches!(trail, Ok(None)).then_some(id)
        });
        concurrently(reads.collect()).await.into_iter().flatten().collect()
    }

    /// The noted workloads of these resources.
    pub(crate) async fn workloads_of(&self, resources: &[&ObjectId]) -> Vec<ObjectId> {
        self.workloads_below(|node| resources.contains(&&node.id)).await
    }

    async fn workloads_below(&self, is_top: impl Fn(&Node) -> bool) -> Vec<ObjectId> {
        let known = self.known.lock().await;
        let progress = self.deletion.tracker.borrow();
        let is_one = |(uid, node): &(&String, &Node)| {
            Stage::of(&node.id.group_kind()) == Stage::Workload
                && progress.inventory.get(&node.id).is_some_and(|entry| entry.uid == **uid)
                && std::iter::successors(Some(*node), |node| known.get(node.above.as_ref()?)).any(&is_top)
        };
        known.iter().filter(is_one).map(|(_, node)| node.id.clone()).collect()
    }

    /// Notes what runs now; after an error, as much of it as was found.
    pub(crate) async fn search(&self) -> Result<(), ApiError> {
        let mut known = self.known.lock().await;
        let mut listed = Listed::default();
        let inventory = self.deletion.tracker.borrow().inventory.clone();
        let mut roots = Vec::new();
        for (id, entry) in inventory.iter().filter(|(id, _)| is_custom_resource(&id.group_kind())) {
            let is_known = known.contains_key(&entry.uid);
            roots.push(async move { (id, self.root(id, entry, is_known).await) });
        }
        for (id, root) in concurrently(roots).await {
            if let Some((uid, node)) = listed.or_nothing(&id.group_kind(), root) {
                let above = known.remove(&uid).and_then(|old| old.above);
                known.insert(uid, Node { above, ..node });
            }
        }
        for _ in 0..MAX_STEPS {
            let wanted = listed.missing(&known);
            if !wanted.is_empty() {
                self.list(wanted, &mut listed).await?;
            } else if !self.descend(&mut listed, &mut known).await {
                break;
            }
        }
        self.note(&listed, &known);
        listed.trouble.map_or(Ok(()), Err)
    }

    /// A resource of the inventory, if the search begins at it.
    async fn root(
        &self,
        id: &ObjectId,
        entry: &Entry,
        is_known: bool,
    ) -> Result<Option<(String, Node)>, ApiError> {
        let node = |trail| Node { id: id.clone(), version: entry.version.clone(), above: None, trail };
        let Some(whole) = self.deletion.cluster.whole(id, &entry.version).await? else {
            // One that we deleted was searched before, when its inventory still told what it had let go of.
            if is_known || entry.uid.is_empty() || entry.state == ObjectState::Deleting {
                return Ok(None);
            }
            let trail = tracking(id, &json!({"metadata": {"uid": entry.uid}}));
            return Ok(trail.map(|trail| (entry.uid.clone(), node(Some(trail)))));
        };
        let trail = tracking(id, &whole);
        if trail.is_none() && !entry.is_noted() {
            return Ok(None);
        }
        let Look::Live(live) = self.deletion.look(id, self.owner).await? else { return Ok(None) };
        Ok(Some((live.uid, node(trail))))
    }

    async fn trail(&self, id: &ObjectId, version: &str) -> Result<Option<Tracking>, ApiError> {
        if !is_custom_resource(&id.group_kind()) {
            return Ok(None);
        }
        Ok(self.deletion.cluster.whole(id, version).await?.and_then(|live| tracking(id, &live)))
    }

    async fn list(&self, wanted: Vec<(GroupKind, String)>, listed: &mut Listed) -> Result<(), ApiError> {
        let cluster = self.deletion.cluster;
        let mut catalog = cluster.catalog().await?;
        if wanted.iter().any(|(kind, _)| catalog.preferred(kind).is_none()) {
            // A maker may have brought the definition.
            catalog = cluster.refresh_catalog().await?;
        }
        let mut lists = Vec::new();
        for (kind, namespace) in &wanted {
            let Some(served) = catalog.preferred(kind).filter(|served| served.namespaced) else { continue };
            let list = cluster.list_metadata(&served.resource, namespace, None);
            lists.push(async move { (kind, &served.resource.version, namespace, list.await) });
        }
        for (kind, version, namespace, list) in concurrently(lists).await {
            let list = listed.or_nothing(kind, list);
            for metadata in list.into_iter().map(|item| item.metadata) {
                let (Some(name), Some(uid)) = (metadata.name.clone(), metadata.uid.clone()) else { continue };
                let GroupKind { group, kind } = kind.clone();
                let id = ObjectId { group, kind, namespace: namespace.clone(), name };
                listed.objects.insert(uid, (id, version.clone(), metadata));
            }
        }
        listed.places.extend(wanted);
        Ok(())
    }

    /// Takes in the next level. Returns whether there was one.
    async fn descend(&self, listed: &mut Listed, known: &mut Tree) -> bool {
        let mut reads = Vec::new();
        for (uid, (id, version, metadata)) in &listed.objects {
            if known.contains_key(uid) || manages(metadata) || retention(&id.group_kind(), metadata).is_some()
            {
                continue;
            }
            let Some(above) = listed.made_for(id, metadata, known) else { continue };
            let (uid, id, version) = (uid.clone(), id.clone(), version.clone());
            reads.push(async move { (self.trail(&id, &version).await, uid, id, version, above) });
        }
        let before = known.len();
        for (trail, uid, id, version, above) in concurrently(reads).await {
            if trail.as_ref().is_err_and(|error| may_pass(&id.group_kind(), error)) {
                // It stays unknown, so that the next search reads it again.
                listed.objects.remove(&uid);
                listed.trouble = trail.err();
            } else {
                let trail = listed.or_nothing(&id.group_kind(), trail);
                known.insert(uid, Node { id, version, above: Some(above), trail });
            }
        }
        known.len() > before
    }

    /// Puts the workloads into the inventory, and what stands between them and the payload.
    fn note(&self, listed: &Listed, known: &Tree) {
        let there = |uid: &String| known.get_key_value(uid).filter(|_| listed.objects.contains_key(uid));
        let above = |node: &Node| there(node.above.as_ref()?);
        let runs = |node: &Node| Stage::of(&node.id.group_kind()) == Stage::Workload;
        let mut workloads: Vec<_> = known.keys().filter_map(there).filter(|(_, node)| runs(node)).collect();
        workloads.sort_by_key(|(_, node)| node.id.kind == "Pod");
        let lines =
            workloads.into_iter().flat_map(|one| std::iter::successors(Some(one), |(_, node)| above(node)));
        let is_news = self.deletion.tracker.send_if_modified(|progress| {
            let mut is_news = false;
            for (uid, node) in lines {
                let Some((maker_uid, maker)) = node.above.as_ref().and_then(|uid| known.get_key_value(uid))
                else {
                    continue;
                };
                let has = |id: &ObjectId, uid: &str| {
                    progress.inventory.get(id).is_some_and(|entry| entry.uid == uid)
                };
                // Pods are many, and those of a noted workload are found by it.
                let is_implied = node.id.kind == "Pod" && runs(maker) && has(&maker.id, maker_uid);
                if !is_implied && !has(&node.id, uid) {
                    progress.inventory.insert(node.id.clone(), Entry::noted(&node.version, uid));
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

impl Listed {
    fn or_nothing<T: Default>(&mut self, kind: &GroupKind, answer: Result<T, ApiError>) -> T {
        match answer {
            Ok(answer) => return answer,
            Err(error) if may_pass(kind, &error) => self.trouble = Some(error),
            Err(error) => tracing::warn!(%error, "cannot see whether this runs for the payload"),
        }
        T::default()
    }

    /// What has yet to be listed: workloads, and the custom resources that makers or owner references name.
    fn missing(&self, known: &Tree) -> Vec<(GroupKind, String)> {
        let kind = |group: &str, kind: &str| GroupKind { group: group.into(), kind: kind.into() };
        let trails = || known.values().filter_map(|node| node.trail.as_ref());
        let mut wanted: BTreeSet<_> = trails().flat_map(|trail| trail.places.clone()).collect();
        for (id, _, metadata) in self.objects.values() {
            for owner in metadata.owner_references.iter().flatten() {
                let group = owner.api_version.split_once('/').map_or("", |(group, _)| group);
                wanted.insert((kind(group, &owner.kind), id.namespace.clone()));
            }
        }
        wanted.retain(|(kind, _)| is_custom_resource(kind));
        let homes = known.values().map(|node| &node.id.namespace).filter(|home| !home.is_empty());
        for namespace in homes.chain(trails().flat_map(|trail| &trail.namespaces)) {
            wanted.extend(WORKLOADS.map(|(group, name)| (kind(group, name), namespace.clone())));
        }
        wanted.difference(&self.places).cloned().collect()
    }

    /// The uid of the known object that this one was made for. Operators hand labels down, so an owner counts for more.
    fn made_for(&self, id: &ObjectId, object: &ObjectMeta, known: &Tree) -> Option<String> {
        let owners = || object.owner_references.iter().flatten().map(|owner| &owner.uid);
        if let Some(owner) = owners().find(|uid| known.contains_key(*uid)) {
            return Some(owner.clone());
        }
        if owners().any(|uid| self.objects.contains_key(uid)) {
            return None;
        }
        let leads = |node: &Node| node.trail.as_ref().is_some_and(|trail| trail.leads_to(id, object));
        known.iter().find(|(_, node)| leads(node)).map(|(uid, _)| uid.clone())
    }
}

/// Whether a failed read is waited out. What may not be read would hold up every move, and so would a kind whose conversion
/// webhook or aggregated server is down.
fn may_pass(kind: &GroupKind, error: &ApiError) -> bool {
    const DOWN: [&str; 3] = ["conversion webhook", "service unavailable", "error trying to reach service"];
    let is_down = matches!(error, ApiError::Refused { message, .. } if DOWN.iter().any(|words| message.contains(words)));
    let is_excused = is_down && is_custom_resource(kind) && !is_parent_kind(kind);
    (error.is_transient() || error.code() == 401) && !is_excused
}
