//! The pods that run for a payload's custom resources. Only the controllers of those know what they make, so that the pods are
//! found from their own side: through however many owners, or by the payload's label, which some operators hand down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::{ApiResource, GroupVersionKind, ObjectMeta};
use tokio::time::Instant;

use crate::client::cluster::{Cluster, concurrently};
use crate::delete::deletion::{Deletion, Look};
use crate::inventory::entries::Inventory;
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::{ObjectId, pod_id};
use crate::model::owner::Owner;

/// Owners above a pod that are followed: people's operators have three or four.
const MAX_DEPTH: usize = 10;
/// Between two searches: each asks for all pods of a namespace. What was found is looked at more often.
const SEARCH: Duration = Duration::from_secs(2);
/// More owners of one kind than this are asked for together.
const ONE_BY_ONE: usize = 8;

/// A pod that runs for a custom resource.
pub(crate) struct Operand {
    pub(crate) metadata: ObjectMeta,
    /// It came up after the others were found: an operator outside of the payload goes on making them.
    pub(crate) restarted: bool,
}

/// Custom resources whose pods have to go at once, and what is known of them.
#[derive(Default)]
pub(crate) struct Operated {
    label: String,
    /// Those that were not looked at yet: one that stays keeps its pods.
    unseen: Vec<ObjectId>,
    spaces: BTreeMap<String, Space>,
    /// When the next search is due; `None`: none has succeeded yet.
    next: Option<Instant>,
    /// What kept the last look from being complete, if that may pass.
    trouble: Option<ApiError>,
    /// A refused list of pods in a namespace with custom resources.
    refusal: Option<ApiError>,
    /// All pods that were found, by uid, and whether each was started again.
    pods: BTreeMap<String, (ObjectId, bool)>,
}

/// What is known of one namespace.
#[derive(Default)]
struct Space {
    /// The uids of the resources, and of what was found between them and their pods: that may go before the pods do.
    uids: BTreeSet<String>,
    /// The same of resources that stay: their pods run on.
    spared: BTreeSet<String>,
    /// The owners of what was asked for.
    owners: BTreeMap<String, Vec<String>>,
}

impl Space {
    fn is_of_none(&self) -> bool {
        self.uids.is_empty() && self.spared.is_empty()
    }

    /// Takes in everything that belongs to something known.
    fn spread(&mut self) {
        for known in [&mut self.uids, &mut self.spared] {
            let below = |known: &BTreeSet<String>| {
                let new = |(uid, above): &(&String, &Vec<String>)| !known.contains(*uid) && has(known, above);
                self.owners.iter().find(new).map(|(uid, _)| uid.clone())
            };
            while let Some(uid) = below(known) {
                known.insert(uid);
            }
        }
    }
}

fn has(known: &BTreeSet<String>, owners: &[String]) -> bool {
    owners.iter().any(|owner| known.contains(owner))
}

impl Operated {
    /// Of an inventory, in which these are the custom resources.
    pub(crate) fn new(resources: &[&ObjectId], inventory: &Inventory, owner: &Owner) -> Self {
        let spaces = inventory.iter().filter(|(id, _)| !id.namespace.is_empty());
        let spaces = spaces.map(|(id, _)| (id.namespace.clone(), Space::default())).collect();
        let unseen = resources.iter().filter(|id| !id.namespace.is_empty()).map(|id| (*id).clone()).collect();
        Self { label: owner.label(), unseen, spaces, ..Self::default() }
    }

    /// Whether there is nothing to look for.
    pub(crate) fn is_empty(&self) -> bool {
        self.spaces.is_empty()
    }

    /// Has the next look be a search: all pods seem to be gone.
    pub(crate) fn hasten(&mut self) {
        self.next = self.next.map(|_| Instant::now());
    }

    /// Why it is not known whether more pods run, if asking again may tell.
    pub(crate) fn trouble(&mut self) -> Option<ApiError> {
        self.trouble.take()
    }

    /// Why the pods of a custom resource may have been missed, even if retrying would not help.
    pub(crate) fn failure(self) -> Option<ApiError> {
        self.trouble.or(self.refusal)
    }

    /// The pods that are there now. What cannot be found out now holds up nothing: it is asked again.
    pub(crate) async fn look(&mut self, deletion: &Deletion<'_>, owner: &Owner) -> Vec<Operand> {
        self.trouble = None;
        self.look_at_resources(deletion, owner).await;
        if self.next.is_some_and(|next| Instant::now() < next) {
            return self.look_at_pods(deletion.cluster).await;
        }
        let mut found = Vec::new();
        for (namespace, space) in &mut self.spaces {
            match search(deletion.cluster, namespace, space, &self.label).await {
                Ok(pods) => found.extend(pods),
                Err(error) => {
                    tracing::debug!(namespace, %error, "cannot look for pods of custom resources");
                    if !space.uids.is_empty() {
                        self.refusal = Some(error.clone());
                    }
                    self.trouble = self.trouble.take().or(Some(error).filter(ApiError::is_transient));
                }
            }
        }
        let is_first = self.next.is_none();
        if self.trouble.is_none() {
            self.next = Some(Instant::now() + SEARCH);
        }
        let operand = |metadata: ObjectMeta| {
            let uid = metadata.uid.clone().unwrap_or_default();
            let (_, restarted) = self.pods.entry(uid).or_insert_with(|| (pod_id(&metadata), !is_first));
            Operand { restarted: *restarted, metadata }
        };
        found.into_iter().map(operand).collect()
    }

    async fn look_at_resources(&mut self, deletion: &Deletion<'_>, owner: &Owner) {
        for id in std::mem::take(&mut self.unseen) {
            let known = deletion.tracker.borrow().inventory.get(&id).map(|entry| entry.uid.clone());
            let (uid, stays) = match deletion.look(&id, owner).await {
                Ok(Look::Live(live)) => (Some(live.uid), false),
                Ok(Look::Gone) => (known, false),
                Ok(Look::Stays(_) | Look::Foreign) => (known, true),
                Err(error) => {
                    tracing::debug!(object = %id, %error, "not known yet whether its pods have to end");
                    self.trouble = Some(error).filter(ApiError::is_transient);
                    self.unseen.push(id);
                    continue;
                }
            };
            let uid = uid.filter(|uid| !uid.is_empty());
            let space = self.spaces.entry(id.namespace).or_default();
            if stays { &mut space.spared } else { &mut space.uids }.extend(uid);
        }
    }

    async fn look_at_pods(&self, cluster: &Cluster) -> Vec<Operand> {
        let looks = self.pods.iter().map(|(uid, (id, restarted))| async move {
            let api = cluster.api(&pods(), &id.namespace);
            let found = cluster.find(id, || api.get_metadata_opt(&id.name)).await.ok()??;
            (found.metadata.uid.as_ref() == Some(uid)).then_some((found.metadata, *restarted))
        });
        let found = concurrently(looks.collect()).await.into_iter().flatten();
        found.map(|(metadata, restarted)| Operand { metadata, restarted }).collect()
    }
}

async fn search(
    cluster: &Cluster,
    namespace: &str,
    space: &mut Space,
    label: &str,
) -> Result<Vec<ObjectMeta>, ApiError> {
    let selector = format!("{MULTICLUSTER_LABEL}={label}");
    // Without a custom resource only the label can tell.
    let selector = space.is_of_none().then_some(selector.as_str());
    let found = cluster.list_metadata(&pods(), namespace, selector).await?;
    let found: Vec<ObjectMeta> = found.into_iter().map(|pod| pod.metadata).collect();
    if !space.is_of_none() {
        climb(cluster, namespace, space, &found).await;
        space.spread();
    }
    let is_labelled = |pod: &ObjectMeta| {
        let labels = pod.labels.as_ref();
        labels.and_then(|labels| labels.get(MULTICLUSTER_LABEL)).is_some_and(|value| value == label)
    };
    let ends = |pod: &ObjectMeta| {
        let owners = owners(pod);
        has(&space.uids, &owners) || (is_labelled(pod) && !has(&space.spared, &owners))
    };
    Ok(found.into_iter().filter(ends).collect())
}

/// Asks whose the owners of these pods are, and theirs, until nothing new comes up.
async fn climb(cluster: &Cluster, namespace: &str, space: &mut Space, pods: &[ObjectMeta]) {
    let mut above: Vec<OwnerReference> =
        pods.iter().flat_map(|pod| pod.owner_references.clone().unwrap_or_default()).collect();
    for _ in 0..MAX_DEPTH {
        let mut kinds: BTreeMap<(String, String), BTreeMap<String, String>> = BTreeMap::new();
        for owner in above {
            if !space.owners.contains_key(&owner.uid) {
                kinds.entry((owner.api_version, owner.kind)).or_default().insert(owner.uid, owner.name);
            }
        }
        if kinds.is_empty() {
            return;
        }
        let mut next = Vec::new();
        for ((api_version, kind), wanted) in kinds {
            let known = match read(cluster, namespace, (&api_version, &kind), &wanted).await {
                Ok(known) => known,
                // What nobody lets us read is no part of the payload, as far as can be known.
                Err(error) => {
                    tracing::debug!(kind, namespace, %error, "cannot find out whose pods these are");
                    if error.is_transient() {
                        continue;
                    }
                    Vec::new()
                }
            };
            space.owners.extend(wanted.into_keys().map(|uid| (uid, Vec::new())));
            for metadata in known {
                next.extend(metadata.owner_references.clone().unwrap_or_default());
                space.owners.insert(metadata.uid.clone().unwrap_or_default(), owners(&metadata));
            }
        }
        above = next;
    }
}

/// Objects of one kind, by uid and name: one after the other, or all that there are.
async fn read(
    cluster: &Cluster,
    namespace: &str,
    (api_version, kind): (&str, &str),
    wanted: &BTreeMap<String, String>,
) -> Result<Vec<ObjectMeta>, ApiError> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let id = |name: &str| ObjectId {
        group: group.into(),
        kind: kind.into(),
        namespace: namespace.into(),
        name: name.into(),
    };
    let catalog = cluster.catalog().await?;
    // Nodes own their static pods, and have no owner.
    if catalog.preferred(&id("").group_kind()).is_some_and(|kind| !kind.namespaced) {
        return Ok(Vec::new());
    }
    let resource = resource_of(&catalog, &id(""), version);
    if wanted.len() > ONE_BY_ONE {
        let all = cluster.list_metadata(&resource, namespace, None).await?;
        return Ok(all.into_iter().map(|found| found.metadata).collect());
    }
    let api = cluster.api(&resource, namespace);
    let reads = wanted.values().map(|name| {
        let (api, id) = (api.clone(), id(name));
        async move { cluster.find(&id, || api.get_metadata_opt(&id.name)).await }
    });
    let found: Result<Vec<_>, _> = concurrently(reads.collect()).await.into_iter().collect();
    Ok(found?.into_iter().flatten().map(|found| found.metadata).collect())
}

fn owners(metadata: &ObjectMeta) -> Vec<String> {
    metadata.owner_references.iter().flatten().map(|owner| owner.uid.clone()).collect()
}

fn pods() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod"))
}
