//! What has to hold after each move of the lead, and how it is looked at.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use kube::Client;
use serde_json::Value;

use crate::comparable::{comparable, difference};
use crate::fleet::Lab;
use crate::look::{self, Id, Kind, Objects};
use crate::players::GENERATE;

/// Until controllers have done their part on both sides: an autoscaler looks every 15 s.
const SETTLED: Duration = Duration::from_secs(60);
/// Nobody writes for so long: more than the time after which the daemon corrects again what was set back.
const REST: Duration = Duration::from_secs(4);
const LOOK: Duration = Duration::from_millis(500);
/// What is named in an error; the rest is counted.
const SHOWN: usize = 4;

/// One column of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Promise {
    /// The lead goes wherever the operator wants it, as often as he wants.
    Moves,
    /// Everything is as kubectl makes it.
    Same,
    /// Nothing runs where it was before.
    Gone,
    /// Claims and volumes are those of before, in both clusters.
    Volumes,
    /// Generated keys and assigned addresses are those of before, in both clusters.
    Kept,
    /// Applying it again writes nothing.
    Quiet,
    /// No object was in two clusters at once.
    Once,
}

impl Promise {
    pub(crate) const ALL: [(Self, &str); 7] = [
        (Self::Moves, "moves"),
        (Self::Same, "as kubectl makes it"),
        (Self::Gone, "nothing left behind"),
        (Self::Volumes, "same volumes"),
        (Self::Kept, "same keys, addresses"),
        (Self::Quiet, "no second write"),
        (Self::Once, "never twice"),
    ];
}

/// Waits until a cluster has of these objects what the reference has of them.
pub(crate) async fn same(lab: &Lab<'_>, cluster: &str, ids: &BTreeSet<Id>) -> Result<()> {
    let deadline = Instant::now() + SETTLED;
    loop {
        let (wanted, found) =
            (lab.reference.objects(ids).await?, look::objects(lab.client(cluster), ids).await?);
        let differs = |id: &Id| {
            let why = match (wanted.get(id), found.get(id)) {
                (Some(wanted), Some(found)) => difference(&comparable(wanted), &comparable(found))?,
                (Some(_), None) => "is not there".to_owned(),
                (None, Some(_)) => "is there, and in the other cluster gone by itself".to_owned(),
                (None, None) => return None,
            };
            Some(format!("{id}: {why}"))
        };
        let differences: Vec<String> = ids.iter().filter_map(differs).collect();
        if differences.is_empty() {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "after {} s: {}", SETTLED.as_secs(), some(&differences));
        tokio::time::sleep(LOOK).await;
    }
}

/// What runs, or makes something run.
const RUNNING: [(&str, &str); 8] = [
    ("v1", "Pod"),
    ("v1", "ReplicationController"),
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("batch/v1", "Job"),
    ("batch/v1", "CronJob"),
];
/// What stays in any case, as docs/install.md says.
const DATA: [&str; 4] =
    ["PersistentVolumeClaim", "PersistentVolume", "Namespace", "CustomResourceDefinition"];

/// The cluster that gave the lead away has nothing that runs, and of the bundle nothing but data and what says that it
/// is to be kept. The other one has begun by now, so there is nothing to wait for.
pub(crate) async fn gone(client: &Client, ids: &BTreeSet<Id>, namespaces: &BTreeSet<String>) -> Result<()> {
    let mut left = Vec::new();
    for (api_version, kind) in RUNNING {
        for namespace in namespaces {
            left.extend(look::list(client, &Kind::new(api_version, kind), namespace).await?.into_keys());
        }
    }
    let is_kept = |object: &Value| object["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep";
    for (id, object) in look::objects(client, ids).await? {
        if !DATA.contains(&id.kind.kind.as_str())
            && !is_kept(&object)
            && generated(&object).is_none()
            && !left.contains(&id)
        {
            left.push(id);
        }
    }
    let left: Vec<String> = left.iter().map(Id::to_string).collect();
    ensure!(left.is_empty(), "still there: {}", some(&left));
    Ok(())
}

/// An object's generated key or assigned address, which is null until it has one. `None`: it gets neither.
fn generated(object: &Value) -> Option<&Value> {
    if object["spec"]["type"] == "LoadBalancer" && object["spec"]["loadBalancerIP"].is_null() {
        return Some(&object["status"]["loadBalancer"]["ingress"]);
    }
    Some(&object["data"][object["metadata"]["annotations"][GENERATE].as_str()?])
}

/// The keys and addresses of a bundle in one cluster, as they were first seen.
#[derive(Debug, Default)]
pub(crate) struct Kept(BTreeMap<Id, Value>);

impl Kept {
    pub(crate) async fn same(&mut self, client: &Client, ids: &BTreeSet<Id>) -> Result<()> {
        let ids =
            ids.iter().filter(|id| matches!(id.kind.kind.as_str(), "Secret" | "Service")).cloned().collect();
        let deadline = Instant::now() + SETTLED;
        loop {
            let objects = look::objects(client, &ids).await?;
            let found: BTreeMap<_, _> = objects
                .iter()
                .filter_map(|(id, object)| Some((id.clone(), generated(object)?.clone())))
                .collect();
            for (id, before) in &self.0 {
                ensure!(found.get(id) == Some(before), "{id} had {before}, and has {:?}", found.get(id));
            }
            if !found.values().any(Value::is_null) {
                self.0 = found;
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "no key or address came: {found:?}");
            tokio::time::sleep(LOOK).await;
        }
    }
}

/// The claims and volumes of a bundle in one cluster, by the uid that each had when it was first seen.
#[derive(Debug, Default)]
pub(crate) struct Volumes(BTreeMap<Id, String>);

impl Volumes {
    /// All that were there are there, bound, and not being deleted; and so is every new one.
    pub(crate) async fn same(&mut self, client: &Client, namespaces: &BTreeSet<String>) -> Result<()> {
        let deadline = Instant::now() + SETTLED;
        loop {
            let found = volumes(client, namespaces).await?;
            for (id, uid) in &self.0 {
                match found.get(id) {
                    None => bail!("{id} is gone"),
                    Some(now) if now["metadata"]["uid"] != uid.as_str() => bail!("{id} is another one"),
                    Some(now) if !now["metadata"]["deletionTimestamp"].is_null() => {
                        bail!("{id} is being deleted")
                    }
                    Some(_) => {}
                }
            }
            let unbound = found.iter().find(|(_, object)| object["status"]["phase"] != "Bound");
            let Some((id, object)) = unbound else {
                let uid = |object: &Value| object["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
                self.0.extend(found.iter().map(|(id, object)| (id.clone(), uid(object))));
                return Ok(());
            };
            // A new one may take a moment.
            let phase = &object["status"]["phase"];
            ensure!(!self.0.contains_key(id) && Instant::now() < deadline, "{id} is {phase} and not Bound");
            tokio::time::sleep(LOOK).await;
        }
    }
}

/// The claims in these namespaces, and the volumes that are theirs.
async fn volumes(client: &Client, namespaces: &BTreeSet<String>) -> Result<Objects> {
    let mut found = look::list(client, &Kind::new("v1", "PersistentVolume"), "").await?;
    found.retain(|_, volume| {
        volume["spec"]["claimRef"]["namespace"]
            .as_str()
            .is_some_and(|namespace| namespaces.contains(namespace))
    });
    for namespace in namespaces {
        found.extend(look::list(client, &Kind::new("v1", "PersistentVolumeClaim"), namespace).await?);
    }
    Ok(found)
}

/// Kinds without a status: no controller raises their version.
const PLAIN: [&str; 7] =
    ["ConfigMap", "Secret", "ServiceAccount", "Role", "RoleBinding", "ClusterRoleBinding", "PriorityClass"];

/// An object's metadata, of which something differs after every write but one to its status or its scale: the version, or
/// where controllers raise that, the time of each manager's last write.
fn written(id: &Id, mut object: Value) -> Value {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        if let Some(managers) = metadata.get_mut("managedFields").and_then(Value::as_array_mut) {
            managers.retain(|manager| manager["subresource"].is_null());
            // Whoever scales takes a field over from whoever applied it.
            for manager in managers.iter_mut().filter_map(Value::as_object_mut) {
                manager.remove("fieldsV1");
            }
        }
        if !PLAIN.contains(&id.kind.kind.as_str()) {
            metadata.remove("resourceVersion");
            metadata.remove("generation");
        }
    }
    object
}

/// Waits until nobody writes to these objects, and returns how they are then.
pub(crate) async fn at_rest(client: &Client, ids: &BTreeSet<Id>) -> Result<Objects> {
    let deadline = Instant::now() + SETTLED;
    let look = async || {
        let found = look::metadata(client, ids).await?;
        Ok::<Objects, anyhow::Error>(
            found.into_iter().map(|(id, object)| (id.clone(), written(&id, object))).collect(),
        )
    };
    let (mut last, mut since, mut writes) = (look().await?, Instant::now(), BTreeMap::new());
    while since.elapsed() < REST {
        tokio::time::sleep(LOOK).await;
        let now = look().await?;
        for change in changes(&last, &now) {
            *writes.entry(change).or_insert(0) += 1;
        }
        if now != last {
            (last, since) = (now, Instant::now());
        }
        let counted =
            || writes.iter().map(|(what, times)| format!("{what} ({times} times)")).collect::<Vec<_>>();
        ensure!(Instant::now() < deadline, "after {} s still: {}", SETTLED.as_secs(), some(&counted()));
    }
    Ok(last)
}

/// What happened to objects between two looks.
pub(crate) fn changes(before: &Objects, after: &Objects) -> Vec<String> {
    let ids: BTreeSet<&Id> = before.keys().chain(after.keys()).collect();
    let change = |id: &Id| match (before.get(id), after.get(id)) {
        (Some(before), Some(after)) if before["metadata"]["uid"] != after["metadata"]["uid"] => {
            Some(format!("{id} was made anew"))
        }
        (Some(before), Some(after)) => {
            difference(before, after).map(|where_| format!("{id} was written ({where_})"))
        }
        (None, Some(_)) => Some(format!("{id} was made")),
        (Some(_), None) => Some(format!("{id} went")),
        (None, None) => None,
    };
    ids.into_iter().filter_map(change).collect()
}

fn some(all: &[String]) -> String {
    let more = all.len().saturating_sub(SHOWN);
    let shown = all[..all.len() - more].join("; ");
    if more > 0 { format!("{shown}; and {more} more") } else { shown }
}
