//! The RBAC objects that let the daemon apply a payload.

use std::collections::BTreeSet;

use flagship_payload::{Catalog, ObjectId, Owner};
use serde_json::{Value, json};

use super::objects::{locate, supporting};
use crate::check::rights::{PAYLOAD_VERBS, is_in_edit};
use crate::cluster::Cluster;
use crate::exit::Stop;
use crate::install::objects::{Named, RBAC, items};
use crate::install::render::payload_binding;
use crate::writer::WriterArgs;

/// The binding of `edit`, and a Role for the kinds that it does not cover.
pub(crate) fn manifests<'a>(
    catalog: &Catalog,
    owner: &Owner,
    fleet: &str,
    payload: impl Iterator<Item = &'a ObjectId>,
) -> Result<Vec<Value>, Stop> {
    let edit = payload_binding(&owner.namespace)?;
    let kinds = payload.filter_map(|id| locate(catalog, id)).map(|name| (name.kind.group, name.kind.plural));
    let kinds: BTreeSet<_> = kinds.filter(|(group, resource)| !is_in_edit(group, resource)).collect();
    if kinds.is_empty() {
        return Ok(vec![edit]);
    }
    let rule =
        |(group, resource)| json!({"apiGroups": [group], "resources": [resource], "verbs": PAYLOAD_VERBS});
    let name = format!("flagship-payload-{}", owner.name);
    let metadata = supporting(owner, fleet, &name);
    let rules: Vec<Value> = kinds.into_iter().map(rule).collect();
    let role = json!({"apiVersion": RBAC, "kind": "Role", "metadata": metadata, "rules": rules});
    let binding = json!({"apiVersion": RBAC, "kind": "RoleBinding", "metadata": metadata, "subjects": edit["subjects"],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}});
    Ok(vec![edit, role, binding])
}

/// Only adds rules: the daemon still has to delete the kinds that leave the payload.
pub(crate) async fn grant(writer: &WriterArgs, cluster: &Cluster, manifests: &[Value]) -> Result<(), Stop> {
    for manifest in manifests {
        if writer.create(cluster, manifest).await? || manifest["kind"] != "Role" {
            continue;
        }
        let name = Named::of_manifest(manifest);
        let extend = |live: &Value| {
            let missing: Vec<_> = items(&manifest["rules"])
                .filter(|rule| items(&live["rules"]).all(|has| has != *rule))
                .collect();
            Ok((!missing.is_empty())
                .then(|| json!({"rules": items(&live["rules"]).chain(missing).collect::<Vec<_>>()})))
        };
        if writer.edit(cluster, &name, extend).await?.is_some() {
            writer.changed(&cluster.context, &format!("{name} extended"))?;
        }
    }
    Ok(())
}
