//! A payload in terms that are the same in every member, whatever its name and namespace.

use std::collections::BTreeMap;

use flagship_k8s_api::{APPLIED_ANNOTATION, MULTICLUSTER_LABEL};
use serde_json::{Value, json};

use crate::model::json::hash;
use crate::model::object::ObjectId;
use crate::model::owner::Owner;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;

/// What members compare of their payloads, and the objects that have working state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Outline {
    /// Equal for payloads with the same objects. The values of Secrets do not count, as a peer could guess them from it.
    pub digest: u64,
    /// The objects that may have replicas, by [`Owner::key_of`], with the number in the manifest. `None` if an autoscaler
    /// of the payload decides it.
    pub scalable: BTreeMap<u64, Option<u32>>,
    /// The CronJobs, by [`Owner::key_of`].
    pub cron_jobs: BTreeMap<u64, ObjectId>,
}

impl Owner {
    /// Identifies an object of the payload across members. Part of the peer protocol.
    pub fn key_of(&self, id: &ObjectId) -> u64 {
        let namespace = if id.namespace == self.namespace { "" } else { &id.namespace };
        hash(&json!([id.group, id.kind, namespace, id.name]))
    }
}

impl Plan {
    /// Its outline.
    pub fn outline(&self) -> Outline {
        let mut outline = Outline::default();
        let mut hashes = BTreeMap::new();
        for object in self.objects() {
            let (id, key) = (&object.id, self.owner().key_of(&object.id));
            hashes.insert(key, hash(&comparable(object)));
            if id.group == "batch" && id.kind == "CronJob" {
                outline.cron_jobs.insert(key, id.clone());
            } else if self.autoscales(id) {
                outline.scalable.insert(key, None);
            } else if id.is_long_running_kind() || id.is_custom_resource() {
                outline.scalable.insert(key, Some(object.replicas().unwrap_or(1)));
            }
        }
        outline.digest = hash(&json!(Vec::from_iter(hashes)));
        outline
    }
}

impl PlannedObject {
    /// `spec.replicas` of the manifest.
    pub(crate) fn replicas(&self) -> Option<u32> {
        self.manifest()["spec"]["replicas"].as_u64()?.try_into().ok()
    }
}

/// The manifest without what names the member or the content of a Secret.
fn comparable(object: &PlannedObject) -> Value {
    let mut manifest = object.manifest();
    let own = [
        ("", "status"),
        ("/metadata", "namespace"),
        ("/metadata/labels", MULTICLUSTER_LABEL),
        ("/metadata/annotations", APPLIED_ANNOTATION),
        ("/metadata/annotations", "kubectl.kubernetes.io/last-applied-configuration"),
    ];
    for (parent, key) in own {
        if let Some(parent) = manifest.pointer_mut(parent).and_then(Value::as_object_mut) {
            parent.remove(key);
        }
    }
    if object.id.group.is_empty() && object.id.kind == "Secret" {
        for field in ["data", "stringData"] {
            if let Some(data) = manifest.get_mut(field) {
                *data = data.as_object().into_iter().flatten().map(|(key, _)| key.as_str()).collect();
            }
        }
    }
    drop_nulls(&mut manifest);
    manifest
}

/// Generators print unset fields as `null`.
fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use kube::core::{ApiResource, GroupVersionKind};

    use super::*;
    use crate::manifest::{SourceText, parse};
    use crate::model::catalog::{Catalog, Kind};
    use crate::model::owner::Reach;

    pub(crate) fn plan(namespace: &str, name: &str, yaml: &str) -> Plan {
        let manifests = parse(&[SourceText { origin: "spec.payload".into(), text: yaml.into() }]).unwrap();
        let mut catalog = Catalog::default();
        for one in &manifests {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(&one.group, &one.version, &one.kind));
            catalog.add(Kind { resource, namespaced: true });
        }
        let owner = Owner { namespace: namespace.into(), name: name.into() };
        Plan::build(manifests, &catalog, owner, Reach::default()).unwrap()
    }

    const PAYLOAD: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec: {replicas: 2, template: {spec: {containers: [{name: main, image: 'web:1'}]}}}
---
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: one}}
";

    #[test]
    fn the_digest_ignores_the_member_the_format_and_secret_values() {
        let reformatted = r#"
# The other way round.
{"kind": "Secret", "apiVersion": "v1", "metadata": {"name": "login", "namespace": "shop"}, "data": {"password": "dHdv"}}
---
kind: Deployment
apiVersion: apps/v1
spec:
  template:
    spec:
      containers:
        - image: web:1
          name: main
          env: null
  replicas: 2
metadata:
  name: web
  labels: {}
"#;
        assert_eq!(plan("default", "paris", PAYLOAD).outline(), plan("shop", "rome", reformatted).outline());
    }

    #[test]
    fn the_digest_changes_with_a_field_an_object_or_a_secret_key() {
        let digest = |yaml: &str| plan("default", "paris", yaml).outline().digest;
        for (old, new) in [("web:1", "web:2"), ("login", "signin"), ("password", "token")] {
            assert_ne!(digest(PAYLOAD), digest(&PAYLOAD.replace(old, new)), "{new}");
        }
    }

    /// Members of different builds compare these.
    #[test]
    fn keys_and_digests_are_stable() {
        let outline = plan("default", "paris", PAYLOAD).outline();
        assert_eq!(
            (outline.digest, outline.scalable),
            (16_588_681_378_445_787_880, [(4_673_329_472_363_781_692, Some(2))].into())
        );
    }
}
