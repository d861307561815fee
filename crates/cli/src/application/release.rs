//! The payload as the command line stores it: Secrets in a Secret beside the MultiCluster, all else in `spec.payload`.
//!
//! That Secret is never edited. A new one is created, so that one write of the MultiCluster switches the whole payload and
//! its generation tells when the daemon has applied it.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::PayloadFrom;
use flagship_k8s_api::internal::MultiClusterSpec;
use flagship_payload::{Manifest, ObjectId, Owner, Reach, SourceText, dependencies, parse};
use k8s_openapi::ByteString;
use serde_json::{Value, json};

use super::objects::{SUPPORTS_LABEL, id_of, supporting};
use crate::cluster::Cluster;
use crate::exit::Stop;
use crate::install::objects::{Named, kind};
use crate::payload::diff::unplanned;
use crate::pki::store::secret_key;
use crate::writer::{WriterArgs, list, yaml};

const KEY: &str = "secrets.yaml";
/// The limit of `spec.payload`, and of a Secret.
const MAX_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Release {
    /// In the order in which they are stored.
    objects: Vec<(ObjectId, Value)>,
    /// The other entries of `spec.payloadFrom`, which are left as they are.
    sources: Vec<PayloadFrom>,
    /// Their content.
    texts: Vec<SourceText>,
    /// Their objects, each with the first source that holds it.
    origins: BTreeMap<ObjectId, String>,
}

impl Release {
    pub(crate) async fn read(
        cluster: &Cluster,
        owner: &Owner,
        spec: &MultiClusterSpec,
    ) -> Result<Self, Stop> {
        let context = &cluster.context;
        let invalid = |error: String| {
            Stop::failure(format!("{context}: cannot read the payload of {}: {error}", owner.name))
        };
        let settings = spec.settings().map_err(|errors| invalid(super::objects::listed(errors)))?;
        let texts = cluster.engine().read_sources(&owner.namespace, &settings.sources).await;
        let texts = texts.map_err(|error| unplanned(context, error.into()))?;
        let inline = texts.len().saturating_sub(spec.payload_from.len());
        let entries = std::iter::repeat_n(None, inline).chain(spec.payload_from.iter().map(Some));
        let (mut release, mut own) = (Self::default(), Vec::new());
        for (text, entry) in texts.into_iter().zip(entries) {
            match entry.filter(|entry| !is_own(entry, owner)) {
                None => own.push(text),
                Some(entry) => {
                    release.sources.push(entry.clone());
                    for manifest in manifests(std::slice::from_ref(&text)).unwrap_or_default() {
                        let id = id_of(&Value::Object(manifest.body), &owner.namespace);
                        release.origins.entry(id).or_insert_with(|| text.origin.clone());
                    }
                    release.texts.push(text);
                }
            }
        }
        for manifest in manifests(&own).map_err(invalid)? {
            release.insert(Value::Object(manifest.body), &owner.namespace);
        }
        Ok(release)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = &ObjectId> {
        self.objects.iter().map(|(id, _)| id)
    }

    pub(crate) fn get(&self, id: &ObjectId) -> Option<&Value> {
        self.objects.iter().find(|(other, _)| other == id).map(|(_, object)| object)
    }

    /// The objects that its workloads and routes name, also those in the user's own sources.
    pub(crate) fn dependencies(&self, namespace: &str) -> BTreeSet<ObjectId> {
        let in_sources =
            self.texts.iter().flat_map(|text| manifests(std::slice::from_ref(text)).unwrap_or_default());
        let own = self.objects.iter().map(|(_, object)| object.clone());
        let all = own.chain(in_sources.map(|manifest| Value::Object(manifest.body)));
        all.flat_map(|object| dependencies(&id_of(&object, namespace), &object).into_keys()).collect()
    }

    pub(crate) fn insert(&mut self, object: Value, namespace: &str) {
        self.set(&id_of(&object, namespace), Some(object));
    }

    /// Replaces, adds or removes an object.
    pub(crate) fn set(&mut self, id: &ObjectId, object: Option<Value>) {
        match (self.objects.iter().position(|(other, _)| other == id), object) {
            (Some(at), Some(object)) => self.objects[at].1 = object,
            (Some(at), None) => drop(self.objects.remove(at)),
            (None, object) => self.objects.extend(object.map(|object| (id.clone(), object))),
        }
    }

    /// The objects that differ between the two.
    pub(crate) fn changed(&self, other: &Self) -> BTreeSet<ObjectId> {
        self.ids().chain(other.ids()).filter(|id| self.get(id) != other.get(id)).cloned().collect()
    }

    /// The other source that holds this object, if one does.
    pub(crate) fn source_of(&self, id: &ObjectId) -> Option<&str> {
        self.origins.get(id).map(String::as_str)
    }

    /// All of it, as the daemon will read it.
    pub(crate) fn texts(&self) -> Result<Vec<SourceText>, Stop> {
        let (inline, secrets) = self.parts()?;
        let own = [inline, secrets]
            .into_iter()
            .flatten()
            .map(|text| SourceText { origin: "the payload".into(), text });
        Ok(own.chain(self.texts.clone()).collect())
    }

    /// The workloads that cannot be guarded, each with its causes and remedies.
    pub(crate) async fn guard_obstacles(
        &self,
        cluster: &Cluster,
        owner: &Owner,
    ) -> Result<BTreeMap<ObjectId, Vec<String>>, Stop> {
        let plan = cluster.engine().plan(&self.texts()?, owner, Reach { cross_namespace: true }).await;
        let plan = plan.map_err(|error| unplanned(&cluster.context, error))?;
        let all = plan.objects().iter().map(|object| (object.id.clone(), object.guard_obstacles()));
        Ok(all.filter(|(_, obstacles)| !obstacles.is_empty()).collect())
    }

    /// The text of `spec.payload`, and that of the Secret.
    fn parts(&self) -> Result<(Option<String>, Option<String>), Stop> {
        let part = |are_secrets: bool| {
            let is_secret = |id: &ObjectId| id.group.is_empty() && id.kind == "Secret";
            let objects = self.objects.iter().filter(|(id, _)| is_secret(id) == are_secrets);
            let text = yaml(objects.map(|(_, object)| object))?;
            if text.len() > MAX_BYTES {
                return Err(Stop::failure(format!(
                    "the manifests total {} KiB, but this command stores at most 1,024 KiB: split the \
                     application, or put large objects in ConfigMaps or Secrets listed in spec.payloadFrom \
                     (docs/payload.md)",
                    text.len() >> 10
                )));
            }
            Ok(Some(text).filter(|text| !text.is_empty()))
        };
        Ok((part(false)?, part(true)?))
    }

    fn spec(&self, inline: Option<&String>, secret: Option<&Value>) -> Value {
        let own =
            secret.map(|secret| json!({"secretKeyRef": {"name": secret["metadata"]["name"], "key": KEY}}));
        let sources: Vec<Value> = self.sources.iter().map(|source| json!(source)).chain(own).collect();
        json!({"payload": inline, "payloadFrom": Some(sources).filter(|sources| !sources.is_empty())})
    }

    /// Creates the Secret unless an equal one exists. Returns `payload` and `payloadFrom` for a merge patch of the spec.
    pub(crate) async fn store(
        &self,
        writer: &WriterArgs,
        cluster: &Cluster,
        owner: &Owner,
        fleet: &str,
    ) -> Result<Value, Stop> {
        let (inline, secrets) = self.parts()?;
        let Some(text) = secrets else { return Ok(self.spec(inline.as_ref(), None)) };
        let stored = stored_secrets(cluster, owner).await?;
        let secret = match stored.into_iter().find(|secret| secret_key(secret, KEY) == text.as_bytes()) {
            Some(secret) => secret,
            None => {
                // Not a hash of the content, against which passwords could be guessed.
                let mut secret =
                    secret(owner, fleet, &format!("-{:x}", jiff::Timestamp::now().as_millisecond()), text);
                secret["immutable"] = true.into();
                writer.create(cluster, &secret).await?;
                secret
            }
        };
        Ok(self.spec(inline.as_ref(), Some(&secret)))
    }

    /// The same fields of the spec, and a Secret whose name stays the same from one export to the next.
    pub(crate) fn exported(&self, owner: &Owner, fleet: &str) -> Result<(Value, Option<Value>), Stop> {
        let (inline, secrets) = self.parts()?;
        let secret = secrets.map(|text| secret(owner, fleet, "", text));
        Ok((self.spec(inline.as_ref(), secret.as_ref()), secret))
    }
}

/// Deletes the Secrets of earlier releases.
pub(crate) async fn remove_unused(
    writer: &WriterArgs,
    cluster: &Cluster,
    owner: &Owner,
    spec: &MultiClusterSpec,
) -> Result<(), Stop> {
    let used = || spec.payload_from.iter().filter_map(|source| source.secret_key_ref.as_ref());
    for secret in stored_secrets(cluster, owner).await?.iter().filter(|secret| secret["immutable"] == true) {
        let name = Named::of_manifest(secret);
        if used().all(|key| key.name != name.name) {
            writer.delete(cluster, &name).await?;
        }
    }
    Ok(())
}

async fn stored_secrets(cluster: &Cluster, owner: &Owner) -> Result<Vec<Value>, Stop> {
    list(cluster, &kind("v1", "Secret"), &owner.namespace, &format!("{SUPPORTS_LABEL}={}", owner.label()))
        .await
}

fn secret(owner: &Owner, fleet: &str, suffix: &str, text: String) -> Value {
    let metadata = supporting(owner, fleet, &format!("{}{suffix}", secret_prefix(owner)));
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": {KEY: ByteString(text.into())}})
}

fn secret_prefix(owner: &Owner) -> String {
    format!("{}-payload-secrets", owner.name)
}

fn is_own(source: &PayloadFrom, owner: &Owner) -> bool {
    source
        .secret_key_ref
        .as_ref()
        .is_some_and(|key| key.key == KEY && key.name.starts_with(&secret_prefix(owner)))
}

/// No text, or one of comments only, has no manifests.
fn manifests(texts: &[SourceText]) -> Result<Vec<Manifest>, String> {
    match parse(texts) {
        Err(flagship_payload::ParseError::Empty) => Ok(Vec::new()),
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_in_the_users_own_source_has_dependencies_too() {
        let text = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: {spec: \
                    {containers: [{name: web, envFrom: [{secretRef: {name: key}}]}]}}}}";
        let texts = vec![SourceText { origin: "ConfigMap web".into(), text: text.into() }];
        let needed = Release { texts, ..Release::default() }.dependencies("shop");
        assert!(needed.iter().any(|id| id.kind == "Secret" && id.name == "key"), "{needed:?}");
    }

    #[test]
    fn secrets_stay_out_of_the_multicluster_and_every_string_survives() {
        let words = [
            "yes",
            "0755",
            "1e3",
            "~",
            "a: b",
            " lead",
            "two\nlines \n\n",
            "\u{1b}",
            "1_000",
            "12:30",
            "=",
            "<<",
            "\r\n",
            "",
        ];
        let data = Value::from_iter(words.iter().enumerate().map(|(at, word)| (format!("k{at}"), *word)));
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": data});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"k": "hunter2"}});
        let mut release = Release::default();
        release.insert(map.clone(), "shop");
        release.insert(secret.clone(), "shop");

        let (spec, stored) =
            release.exported(&Owner { namespace: "shop".into(), name: "shop".into() }, "shop/shop").unwrap();
        assert!(!spec.to_string().contains("hunter2"), "{spec}");
        assert!(String::from_utf8(secret_key(&stored.unwrap(), KEY)).unwrap().contains("hunter2"));
        let read = parse(&release.texts().unwrap()).unwrap();
        assert_eq!(read.into_iter().map(|one| Value::Object(one.body)).collect::<Vec<_>>(), [map, secret]);
    }
}
