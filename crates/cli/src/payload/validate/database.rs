//! What can be checked of `spec.database` without a cluster: the preset, and that the payload does not contain the object.

use flagship_database::Names;
use flagship_k8s_api::internal::DatabaseSpec;
use flagship_payload::{Manifest, SourceText, parse};
use serde_json::Value;

use crate::database::{in_payload, site};

/// `beside` are the other manifests of the MultiCluster's namespace. A preset whose ConfigMap is not among them passes.
pub(in crate::payload) fn check<'a>(
    cluster: &Manifest,
    namespace: &str,
    payload: &[SourceText],
    mut beside: impl Iterator<Item = &'a Manifest>,
) -> Option<String> {
    let spec: DatabaseSpec = serde_json::from_value(cluster.body.get("spec")?["database"].clone()).ok()?;
    let config_map = match (&spec.preset, &spec.preset_config_map) {
        (Some(_), None) => None,
        (None, Some(name)) => {
            Some(Value::Object(beside.find(|one| one.kind == "ConfigMap" && one.name == *name)?.body.clone()))
        }
        // The spec's own validation reports this.
        _ => return None,
    };
    let names = Names { name: spec.name.clone(), member: cluster.name.clone(), ..Names::default() };
    match site(&spec, config_map.as_ref(), names) {
        Ok(site) => in_payload(&site, namespace, &parse(payload).ok()?),
        Err(error) => Some(format!("spec.database: {error}")),
    }
}
