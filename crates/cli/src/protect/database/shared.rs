//! The Secrets and other objects that a Cluster refers to, and that both clusters therefore need.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_payload::ObjectId;
use serde_json::{Value, json};

use super::DatabaseCopy;
use super::manifests::{application, secret};
use crate::exit::Stop;
use crate::install::objects::{Named, items, kind};
use crate::protect::selection::{maintainer, unmarked};
use crate::protect::site::Site;
use crate::writer::{WriterArgs, read};

/// Makes the operator watch a Secret that its Cluster does not own.
const RELOAD_LABEL: &str = "cnpg.io/reload";
/// The operator puts it into every namespace.
const DEFAULT_QUERIES: &str = "cnpg-default-monitoring";

pub(super) struct Shared {
    /// Includes the certificates that each cluster's operator issues for itself.
    pub(super) ids: BTreeSet<ObjectId>,
    /// The manifests of those that the second cluster lacks.
    pub(super) missing: Vec<Value>,
    /// The Secrets that must be equal in both clusters.
    credentials: Vec<Named>,
}

pub(super) fn id(kind: &str, namespace: &str, name: &str) -> ObjectId {
    ObjectId { group: String::new(), kind: kind.into(), namespace: namespace.into(), name: name.into() }
}

fn named(id: &ObjectId) -> Named {
    Named::new(kind("v1", &id.kind), &id.namespace, &id.name)
}

impl Shared {
    pub(super) async fn read(
        first: &Value,
        from: &Site,
        to: &DatabaseCopy,
        errors: &mut Vec<String>,
    ) -> Result<Self, Stop> {
        let (source, target) = (&from.member, &to.member);
        let issued = ["server", "replication"].map(|suffix| secret(first, &Value::Null, suffix));
        let ids = issued.iter().map(|name| id("Secret", &source.owner.namespace, name)).collect();
        let mut shared = Self { ids, missing: Vec::new(), credentials: Vec::new() };
        for (id, is_credential) in references(first, &source.owner.namespace) {
            let Some(mut object) = read(&source.cluster, &named(&id)).await? else { continue };
            let is_generated = is_owned(&object, first);
            match read(&target.cluster, &named(&id)).await? {
                _ if object["metadata"]["labels"][MULTICLUSTER_LABEL].is_string() => errors.push(format!(
                    "the database needs {id}, which is part of a payload and would be deleted at a failover: give \
                     the database its own"
                )),
                Some(other) if is_credential && differs(&object["data"], &other["data"]) => {
                    errors.push(format!(
                        "{} has a different {id}, and both copies need the same CA and passwords: {}",
                        target.name,
                        how_to_replace(&other, to)
                    ));
                }
                Some(_) => {}
                // A copy would go stale without anybody noticing.
                None if let Some(tool) = maintainer(&object).filter(|_| !is_generated) => {
                    errors.push(format!(
                        "{} lacks {id}, which {tool} manages in {}: set that up in {0} too",
                        target.name, source.name
                    ));
                }
                None => {
                    object = unmarked(&id, &object);
                    object["metadata"]["namespace"] = id.namespace.clone().into();
                    if is_generated {
                        object["metadata"]["labels"][RELOAD_LABEL] = "true".into();
                    }
                    shared.missing.push(object);
                }
            }
            shared.credentials.extend(is_credential.then(|| named(&id)));
            shared.ids.insert(id);
        }
        Ok(shared)
    }

    /// The merge patches that keep the generated CA and passwords when a rebuild deletes the Cluster. The operator would
    /// generate others, which the other copy does not know.
    pub(super) async fn orphaning(&self, copy: &DatabaseCopy) -> Result<Vec<(&Named, Value)>, Stop> {
        let mut patches = Vec::new();
        for name in &self.credentials {
            let secret = read(&copy.member.cluster, name).await?;
            let patch = secret.zip(copy.live.as_ref()).and_then(|(secret, live)| orphaned(&secret, live));
            patches.extend(patch.map(|patch| (name, patch)));
        }
        Ok(patches)
    }

    pub(super) async fn orphan(&self, writer: &WriterArgs, copy: &DatabaseCopy) -> Result<(), Stop> {
        let cluster = &copy.member.cluster;
        for (name, patch) in self.orphaning(copy).await? {
            let change = "is no longer owned by the Cluster, so it outlives a rebuild";
            writer.patch(cluster, name, &kube::api::Patch::Merge(&patch), change).await?;
        }
        Ok(())
    }
}

/// The remedy for a Secret of the second cluster that differs from the first one's.
fn how_to_replace(secret: &Value, second: &DatabaseCopy) -> String {
    let Some(live) = &second.live else { return "delete it there, or make it equal".into() };
    // The operator would generate another Secret, and would keep the certificates that the wrong CA has issued.
    let is_in_use = secret["data"]["ca.crt"].is_string() || is_owned(secret, live);
    // A primary may be the only complete copy.
    let is_primary = second.preset.settings(live).primary;
    match is_in_use && !is_primary {
        true => format!(
            "first delete {} there, also from Git, unless you need its data. Then delete the Secret if it remains",
            second.named
        ),
        false => "make it equal".into(),
    }
}

fn is_owned(object: &Value, cluster: &Value) -> bool {
    items(&object["metadata"]["ownerReferences"]).any(|owner| owner["uid"] == cluster["metadata"]["uid"])
}

fn orphaned(secret: &Value, cluster: &Value) -> Option<Value> {
    let owners = items(&secret["metadata"]["ownerReferences"]);
    let others: Vec<_> = owners.filter(|owner| owner["uid"] != cluster["metadata"]["uid"]).collect();
    is_owned(secret, cluster)
        .then(|| json!({"metadata": {"ownerReferences": others, "labels": {RELOAD_LABEL: "true"}}}))
}

/// Each operator renews the CA's certificate on its own, and keeps the key.
fn differs(source: &Value, target: &Value) -> bool {
    let has_keys = source["ca.key"].is_string() && target["ca.key"].is_string();
    let keys = [if has_keys { "ca.key" } else { "ca.crt" }, "password"];
    keys.iter().any(|key| source[key].is_string() && source[key] != target[key])
}

/// The objects that the second copy refers to, each with whether it holds a CA or a password.
fn references(cluster: &Value, namespace: &str) -> BTreeMap<ObjectId, bool> {
    let (spec, certificates) = (&cluster["spec"], &cluster["spec"]["certificates"]);
    let mut names = Vec::new();
    for (list, kind, pointer) in [
        ("/imagePullSecrets", "Secret", "/name"),
        ("/env", "Secret", "/valueFrom/secretKeyRef/name"),
        ("/env", "ConfigMap", "/valueFrom/configMapKeyRef/name"),
        ("/envFrom", "Secret", "/secretRef/name"),
        ("/envFrom", "ConfigMap", "/configMapRef/name"),
        ("/projectedVolumeTemplate/sources", "Secret", "/secret/name"),
        ("/projectedVolumeTemplate/sources", "ConfigMap", "/configMap/name"),
        ("/monitoring/customQueriesSecret", "Secret", "/name"),
        ("/monitoring/customQueriesConfigMap", "ConfigMap", "/name"),
    ] {
        let list = spec.pointer(list).into_iter().flat_map(items);
        names.extend(list.filter_map(|item| Some((kind, item.pointer(pointer)?))));
    }
    names.extend([
        ("Secret", &certificates["serverTLSSecret"]),
        ("Secret", &certificates["replicationTLSSecret"]),
        ("Secret", &spec["postgresql"]["ldap"]["bindSearchAuth"]["bindPassword"]["name"]),
        ("ServiceAccount", &spec["serviceAccountName"]),
    ]);
    let names = names.into_iter().filter_map(|(kind, name)| Some(id(kind, namespace, name.as_str()?)));
    let mut all: BTreeMap<_, _> = names.map(|id| (id, false)).collect();

    let mut credentials = vec![
        secret(cluster, &certificates["serverCASecret"], "ca"),
        secret(cluster, &certificates["clientCASecret"], "ca"),
        secret(cluster, &application(cluster)["secret"]["name"], "app"),
    ];
    if spec["enableSuperuserAccess"] == true {
        credentials.push(secret(cluster, &spec["superuserSecret"]["name"], "superuser"));
    }
    let roles = items(&spec["managed"]["roles"]);
    credentials.extend(roles.filter_map(|role| role["passwordSecret"]["name"].as_str().map(String::from)));
    all.extend(credentials.iter().map(|name| (id("Secret", namespace, name), true)));
    all.retain(|id, _| !id.name.is_empty() && id.name != DEFAULT_QUERIES);
    all
}
