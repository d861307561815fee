//! The one walk from parents to their dependents.
//!
//! Only an operator knows which kinds lie between its resource and the pods. So the walk lists the kinds that its caller
//! wants, reads their owners upwards, and then descends from the parents along owner references and
//! [tracking](crate::integrations::tracking).

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::MULTICLUSTER_LABEL;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::core::ObjectMeta;

use crate::client::cluster::{Cluster, concurrently};
use crate::client::ownership::manages;
use crate::integrations::tracking::Tracking;
use crate::integrations::{is_parent_kind, tracking};
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::{GroupKind, ObjectId, is_dns_name, label, owner_id};
use crate::model::stage::{Stage, is_custom_resource};
use crate::plan::retention::retention;

/// Groups and kinds.
pub(crate) type Kinds = &'static [(&'static str, &'static str)];
pub(crate) const PODS: Kinds = &[("", "Pod")];

/// Rounds of requests in one run. A Kustomization of HelmReleases of operators' resources takes about ten.
const MAX_ROUNDS: usize = 60;
/// Ends a cycle of owner references.
const MAX_DEPTH: usize = 32;
/// More owners of one kind than this are listed instead of read one by one.
const MAX_GETS: usize = 8;

/// An object as the last run saw it.
#[derive(Clone)]
pub(crate) struct Object {
    pub(crate) id: ObjectId,
    pub(crate) version: String,
    pub(crate) metadata: ObjectMeta,
}

impl Object {
    pub(crate) fn uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    pub(crate) fn owners(&self) -> &[OwnerReference] {
        self.metadata.owner_references.as_deref().unwrap_or_default()
    }
}

/// A parent or a dependent. It stays known after it is gone, as its own dependents may outlive it.
pub(crate) struct Node {
    pub(crate) id: ObjectId,
    pub(crate) uid: String,
    pub(crate) version: String,
    pub(crate) tracking: Option<Tracking>,
    /// The uid of the node that it was created for.
    parent: Option<String>,
}

/// Whether the parents have dependents of the wanted kinds.
pub(crate) enum Answer {
    Found,
    None,
    /// None was found, but a request failed.
    Unknown(ApiError),
}

#[derive(Default)]
pub(crate) struct Walk {
    /// The kinds that are wanted. Empty: what the built-in workloads among the parents own.
    kinds: Kinds,
    /// Namespaces to search besides those of the parents.
    namespaces: BTreeSet<String>,
    /// Pods with this payload label are dependents too: some operators hand it down.
    label: Option<String>,
    /// Whether tracking also leads to objects that a stop keeps.
    includes_kept: bool,
    /// Whether cluster-scoped custom resources are read as owners.
    includes_cluster_scoped: bool,
    known: BTreeMap<String, Node>,
    /// Owners that earlier runs read and found to be unrelated.
    unrelated: BTreeMap<String, Object>,
    run: Run,
}

/// What the last run saw.
#[derive(Default)]
struct Run {
    objects: BTreeMap<String, Object>,
    listed: BTreeSet<(GroupKind, String)>,
    /// Owners that were not read, by uid, with the error; `None`: the owner is gone.
    unread: BTreeMap<String, Option<ApiError>>,
    labelled: BTreeSet<String>,
    trouble: Option<ApiError>,
    /// By namespace.
    refusals: BTreeMap<String, ApiError>,
}

/// The kind that a built-in workload owns.
pub(crate) fn owned_kind(id: &ObjectId) -> Option<GroupKind> {
    match (id.group.as_str(), id.kind.as_str()) {
        ("apps", "Deployment") => Some(GroupKind::new("apps", "ReplicaSet")),
        ("batch", "CronJob") => Some(GroupKind::new("batch", "Job")),
        ("apps", "ReplicaSet" | "StatefulSet" | "DaemonSet")
        | ("batch", "Job")
        | ("", "ReplicationController") => Some(GroupKind::new("", "Pod")),
        _ => None,
    }
}

impl Walk {
    /// For dependents of these kinds.
    pub(crate) fn of(kinds: Kinds) -> Self {
        Self { kinds, ..Self::default() }
    }

    pub(crate) fn in_namespaces<'a>(mut self, namespaces: impl IntoIterator<Item = &'a String>) -> Self {
        self.namespaces.extend(namespaces.into_iter().cloned());
        self
    }

    pub(crate) fn with_label(self, label: String) -> Self {
        Self { label: Some(label), ..self }
    }

    pub(crate) fn including_kept(self) -> Self {
        Self { includes_kept: true, ..self }
    }

    pub(crate) fn including_cluster_scoped(self) -> Self {
        Self { includes_cluster_scoped: true, ..self }
    }

    /// Adds a parent, or updates its tracking.
    pub(crate) fn add(&mut self, id: &ObjectId, version: &str, uid: &str, tracking: Option<Tracking>) {
        let parent = self.known.remove(uid).and_then(|old| old.parent);
        let node = Node { id: id.clone(), uid: uid.into(), version: version.into(), tracking, parent };
        self.known.insert(uid.into(), node);
    }

    /// Reads the cluster. After a failed request the walk still has whatever else it found.
    pub(crate) async fn run(&mut self, cluster: &Cluster) -> Answer {
        self.run = Run::default();
        for _ in 0..MAX_ROUNDS {
            // Boxed: debug builds copy nested futures onto the stack.
            if !(Box::pin(self.list(cluster)).await
                || Box::pin(self.read_owners(cluster)).await
                || Box::pin(self.descend(cluster)).await)
            {
                break;
            }
        }
        self.find_labelled(cluster);
        self.unrelated.retain(|uid, _| !self.known.contains_key(uid));
        let is_wanted = |id: &ObjectId| self.kinds.is_empty() || self.wants(&id.group_kind());
        match self.error() {
            _ if self.found().any(|object| is_wanted(&object.id)) => Answer::Found,
            Some(error) => Answer::Unknown(error.clone()),
            None => Answer::None,
        }
    }

    /// The dependents that exist, including those between the parents and the wanted kinds.
    pub(crate) fn found(&self) -> impl Iterator<Item = &Object> {
        let is_dependent = |uid: &str| self.node(uid).is_some_and(|node| node.parent.is_some());
        self.seen()
            .filter(move |object| is_dependent(object.uid()) || self.run.labelled.contains(object.uid()))
    }

    /// Everything that was read, related or not.
    pub(crate) fn seen(&self) -> impl Iterator<Item = &Object> {
        self.run.objects.values()
    }

    pub(crate) fn object(&self, uid: &str) -> Option<&Object> {
        self.run.objects.get(uid)
    }

    pub(crate) fn node(&self, uid: &str) -> Option<&Node> {
        self.known.get(uid)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.known.values()
    }

    /// A node and its ancestors, upwards. Empty for an unrelated object.
    pub(crate) fn lineage<'a>(&'a self, uid: &str) -> impl Iterator<Item = &'a Node> + use<'a> {
        std::iter::successors(self.node(uid), |node| self.node(node.parent.as_ref()?)).take(MAX_DEPTH)
    }

    /// An object and the owners above it that could be read, whether related or not.
    pub(crate) fn with_owners<'a>(&'a self, object: &'a Object) -> Vec<&'a Object> {
        let (mut all, mut next) = (vec![object], 0);
        while let Some(&below) = all.get(next).filter(|_| next < MAX_DEPTH) {
            for owner in below.owners().iter().filter_map(|owner| self.object(&owner.uid)) {
                if all.iter().all(|other| other.uid() != owner.uid()) {
                    all.push(owner);
                }
            }
            next += 1;
        }
        all
    }

    /// Why an owner was not read: `Some(None)` if it is gone.
    pub(crate) fn unread(&self, owner: &OwnerReference) -> Option<Option<&ApiError>> {
        self.run.unread.get(&owner.uid).map(Option::as_ref)
    }

    /// A failure that a retry may cure.
    pub(crate) fn trouble(&self) -> Option<&ApiError> {
        self.run.trouble.as_ref()
    }

    /// A list in that namespace that was refused for good.
    pub(crate) fn refusal_in(&self, namespace: &str) -> Option<&ApiError> {
        self.run.refusals.get(namespace)
    }

    /// Any failure.
    pub(crate) fn error(&self) -> Option<&ApiError> {
        self.trouble().or(self.run.refusals.values().next())
    }

    fn wants(&self, kind: &GroupKind) -> bool {
        self.kinds.iter().any(|(group, name)| kind.is(group, name))
    }

    /// The kinds to list, each with a namespace.
    fn places(&self) -> BTreeSet<(GroupKind, String)> {
        if self.kinds.is_empty() {
            let owned = |node: &Node| Some((owned_kind(&node.id)?, node.id.namespace.clone()));
            return self.nodes().filter_map(owned).collect();
        }
        let trackings = || self.nodes().filter_map(|node| node.tracking.as_ref());
        let named = trackings().flat_map(|tracking| &tracking.places);
        let mut places: BTreeSet<_> =
            named.filter(|(kind, _)| is_custom_resource(kind) || self.wants(kind)).cloned().collect();
        let homes = self.nodes().map(|node| &node.id.namespace).chain(&self.namespaces);
        let namespaces = homes.chain(trackings().flat_map(|tracking| &tracking.namespaces));
        for namespace in namespaces.filter(|name| !name.is_empty()).collect::<BTreeSet<_>>() {
            places.extend(
                self.kinds.iter().map(|(group, kind)| (GroupKind::new(group, kind), namespace.clone())),
            );
        }
        places
    }

    /// Lists the places that are new. Returns whether there were any.
    async fn list(&mut self, cluster: &Cluster) -> bool {
        let wanted = &self.places() - &self.run.listed;
        if wanted.is_empty() {
            return false;
        }
        self.run.listed.extend(wanted.iter().cloned());
        let mut catalog = cluster.catalog().await;
        // A parent may have brought the CRD.
        if catalog.as_ref().is_ok_and(|catalog| {
            wanted.iter().any(|(kind, _)| is_custom_resource(kind) && catalog.preferred(kind).is_none())
        }) {
            catalog = cluster.refresh_catalog().await;
        }
        let catalog = match catalog {
            Ok(catalog) => catalog,
            Err(error) => {
                self.run.trouble = Some(error);
                return false;
            }
        };
        let mut lists = Vec::new();
        for (kind, namespace) in &wanted {
            let resource = match catalog.preferred(kind) {
                Some(served) if served.namespaced => served.resource.clone(),
                // Incomplete discovery must not hide pods.
                None if Stage::of(kind) == Stage::Workload => {
                    resource_of(&catalog, &ObjectId::new(&kind.group, &kind.kind, "", ""), "v1")
                }
                _ => continue,
            };
            // Without a parent in the namespace only the label can tell.
            let has_parent = self.nodes().any(|node| node.id.namespace == *namespace);
            let selector = self.label.as_ref().filter(|_| !has_parent);
            let selector = selector.map(|label| format!("{MULTICLUSTER_LABEL}={label}"));
            lists.push(async move {
                let list = cluster.list_metadata(&resource, namespace, selector.as_deref()).await;
                (kind, resource.version, namespace, list)
            });
        }
        for (kind, version, namespace, list) in concurrently(lists).await {
            match list {
                Ok(items) => {
                    let objects =
                        items.into_iter().map(|item| object(kind, &version, namespace, item.metadata));
                    self.run.objects.extend(objects.map(|object| (object.uid().to_owned(), object)));
                }
                Err(error) if error.code() == 404 => {}
                Err(error) if is_worth_retrying(kind, &error) => self.run.trouble = Some(error),
                Err(error) => {
                    tracing::debug!(%error, "cannot search for dependents");
                    self.run.refusals.insert(namespace.clone(), error);
                }
            }
        }
        true
    }

    /// Reads the next level of owners. Returns whether there was one.
    async fn read_owners(&mut self, cluster: &Cluster) -> bool {
        // Built-in workloads own their dependents directly.
        let is_direct = self.label.is_none() && !self.nodes().any(|node| node.id.is_custom_resource());
        let Some(catalog) = (if is_direct { None } else { cluster.catalog().await.ok() }) else {
            return false;
        };
        // Names by uid, for each kind, version and namespace.
        let mut wanted: BTreeMap<(GroupKind, String, String), BTreeMap<String, String>> = BTreeMap::new();
        let mut cached = Vec::new();
        for below in self.seen() {
            for owner in below.owners() {
                let (mut id, version) = owner_id(owner, &below.id.namespace);
                let kind = id.group_kind();
                if catalog.preferred(&kind).is_some_and(|served| !served.namespaced) {
                    id.namespace.clear();
                }
                let is_done = self.object(&owner.uid).is_some()
                    || self.run.unread.contains_key(&owner.uid)
                    || self.node(&owner.uid).is_some_and(|node| node.parent.is_none())
                    // Nodes own their static pods, and have no owner.
                    || (id.namespace.is_empty() && !(self.includes_cluster_scoped && id.is_custom_resource()));
                match self.unrelated.get(&owner.uid) {
                    _ if is_done => {}
                    Some(known) => cached.push(known.clone()),
                    None => {
                        let names = wanted.entry((kind, version.into(), id.namespace)).or_default();
                        names.insert(owner.uid.clone(), id.name);
                    }
                }
            }
        }
        let is_news = !(wanted.is_empty() && cached.is_empty());
        self.run.objects.extend(cached.into_iter().map(|object| (object.uid().to_owned(), object)));
        let reads = wanted
            .iter()
            .map(|(place, names)| async move { (place, names, read(cluster, place, names).await) });
        for ((kind, version, namespace), names, read) in concurrently(reads.collect()).await {
            if let Err(error) = &read
                && is_worth_retrying(kind, error)
                && (self.may_be_related(kind) || !matches!(error, ApiError::Timeout { .. }))
            {
                self.run.trouble = Some(error.clone());
            }
            for metadata in read
                .iter()
                .flatten()
                .filter(|one| one.uid.as_ref().is_some_and(|uid| names.contains_key(uid)))
            {
                let owner = object(kind, version, namespace, metadata.clone());
                self.unrelated.insert(owner.uid().to_owned(), owner.clone());
                self.run.objects.insert(owner.uid().to_owned(), owner);
            }
            for uid in names.keys().filter(|uid| !self.run.objects.contains_key(*uid)) {
                self.run.unread.insert(uid.clone(), read.as_ref().err().cloned());
            }
        }
        is_news
    }

    /// Another operator's conversion webhook may hang for good, and must not hold up every stop.
    fn may_be_related(&self, kind: &GroupKind) -> bool {
        !is_custom_resource(kind) || self.nodes().any(|node| node.id.group_kind().domain() == kind.domain())
    }

    /// Takes in the next level of dependents. Returns whether there was one.
    async fn descend(&mut self, cluster: &Cluster) -> bool {
        let unplaced =
            self.seen().filter(|object| self.node(object.uid()).is_none_or(|node| node.parent.is_none()));
        let level: Vec<(Object, String)> =
            unplaced.filter_map(|object| Some((object.clone(), self.parent_of(object)?))).collect();
        let is_news = !level.is_empty();
        let mut reads = Vec::new();
        for (Object { id, version, metadata }, parent) in level {
            let uid = metadata.uid.unwrap_or_default();
            match self.known.get_mut(&uid) {
                Some(node) => node.parent = Some(parent),
                None => reads.push(async move {
                    let live =
                        if id.is_custom_resource() { cluster.whole(&id, &version).await } else { Ok(None) };
                    (live, Node { id, uid, version, tracking: None, parent: Some(parent) })
                }),
            }
        }
        for (live, mut node) in concurrently(reads).await {
            match live {
                // It stays unknown, so the next run reads it again.
                Err(error) if is_worth_retrying(&node.id.group_kind(), &error) => {
                    self.run.objects.remove(&node.uid);
                    self.run.unread.insert(node.uid, Some(error.clone()));
                    self.run.trouble = Some(error);
                }
                live => {
                    node.tracking = live.ok().flatten().and_then(|live| tracking(&node.id, &live));
                    self.known.insert(node.uid.clone(), node);
                }
            }
        }
        is_news
    }

    /// Operators hand labels down, so an owner counts for more than tracking.
    fn parent_of(&self, object: &Object) -> Option<String> {
        let Object { id, metadata, .. } = object;
        let owners = || object.owners().iter().map(|owner| &owner.uid);
        if let Some(owner) = owners().find(|uid| self.known.contains_key(*uid)) {
            return Some(owner.clone());
        }
        let is_left_alone = || manages(metadata) || retention(&id.group_kind(), metadata).is_some();
        if owners().any(|uid| self.object(uid).is_some()) || (!self.includes_kept && is_left_alone()) {
            return None;
        }
        let leads = |node: &&Node| {
            node.uid != object.uid()
                && node.tracking.as_ref().is_some_and(|tracking| tracking.leads_to(id, metadata))
        };
        self.nodes().find(leads).map(|node| node.uid.clone())
    }

    /// The pods of a kept object, or of another MultiCluster's, keep running whatever their label says.
    fn find_labelled(&mut self, cluster: &Cluster) {
        let Some(ours) = &self.label else { return };
        let is_spared = |Object { id, metadata, .. }: &Object| {
            retention(&id.group_kind(), metadata).is_some() || cluster.is_anothers(metadata, ours)
        };
        let is_ours = |pod: &&Object| {
            pod.id.is("", "Pod")
                && label(&pod.metadata, MULTICLUSTER_LABEL) == Some(ours)
                && !self.with_owners(pod).into_iter().any(|object| {
                    is_spared(object) || object.owners().iter().any(|owner| self.may_be_spared(owner))
                })
        };
        self.run.labelled = self.seen().filter(is_ours).map(|pod| pod.uid().to_owned()).collect();
    }

    fn may_be_spared(&self, owner: &OwnerReference) -> bool {
        self.unread(owner).flatten().is_some_and(ApiError::is_transient)
    }
}

fn object(kind: &GroupKind, version: &str, namespace: &str, metadata: ObjectMeta) -> Object {
    let id = ObjectId::new(&kind.group, &kind.kind, namespace, metadata.name.as_deref().unwrap_or_default());
    Object { id, version: version.into(), metadata }
}

/// Reads these objects of one kind, and maybe others.
async fn read(
    cluster: &Cluster,
    (kind, version, namespace): &(GroupKind, String, String),
    names: &BTreeMap<String, String>,
) -> Result<Vec<ObjectMeta>, ApiError> {
    let id = |name: &str| ObjectId::new(&kind.group, &kind.kind, namespace, name);
    let resource = resource_of(&*cluster.catalog().await?, &id(""), version);
    if names.len() > MAX_GETS || !names.values().all(|name| is_dns_name(name)) {
        return match cluster.list_metadata(&resource, namespace, None).await {
            Err(error) if error.code() == 404 => Ok(Vec::new()),
            all => Ok(all?.into_iter().map(|found| found.metadata).collect()),
        };
    }
    let api = &cluster.api(&resource, namespace);
    let gets = names.values().map(|name| cluster.find(id(name), || api.get_metadata_opt(name)));
    let found: Result<Vec<_>, _> = concurrently(gets.collect()).await.into_iter().collect();
    Ok(found?.into_iter().flatten().map(|found| found.metadata).collect())
}

/// Whether a failed read is waited out. A missing permission would hold up every move, and so would a kind whose conversion
/// webhook or aggregated server is down.
pub(crate) fn is_worth_retrying(kind: &GroupKind, error: &ApiError) -> bool {
    const DOWN: [&str; 3] = ["conversion webhook", "service unavailable", "error trying to reach service"];
    let is_down = matches!(error, ApiError::Refused { message, .. } if DOWN.iter().any(|words| message.contains(words)));
    let is_excused = is_down && is_custom_resource(kind) && !is_parent_kind(kind);
    (error.is_transient() || error.code() == 401) && !is_excused
}
