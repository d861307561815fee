//! The RBAC objects that let the daemon apply a payload.

use std::collections::BTreeSet;

use flagship_payload::{Catalog, ObjectId, Owner};
use serde_json::{Value, json};

use super::objects::{locate, supporting};
use crate::check::rights::{PAYLOAD_VERBS, is_in_edit};
use crate::cluster::Cluster;
use crate::exit::Stop;
use crate::install::objects::RBAC;
use crate::install::render::payload_binding;
use crate::writer::WriterArgs;

/// A Role and its binding for the kinds that `edit` does not cover; empty if it covers all.
pub(crate) fn role<'a>(
    catalog: &Catalog,
    owner: &Owner,
    fleet: &str,
    payload: impl Iterator<Item = &'a ObjectId>,
) -> Result<Vec<Value>, Stop> {
    let kinds = payload.filter_map(|id| locate(catalog, id)).map(|name| (name.kind.group, name.kind.plural));
    let kinds: BTreeSet<_> = kinds.filter(|(group, resource)| !is_in_edit(group, resource)).collect();
    if kinds.is_empty() {
        return Ok(Vec::new());
    }
    let rule =
        |(group, resource)| json!({"apiGroups": [group], "resources": [resource], "verbs": PAYLOAD_VERBS});
    bound_role("flagship-payload", owner, fleet, &Vec::from_iter(kinds.into_iter().map(rule)))
}

/// A Role named after the MultiCluster, and its binding to the daemon.
pub(crate) fn bound_role(
    prefix: &str,
    owner: &Owner,
    fleet: &str,
    rules: &[Value],
) -> Result<Vec<Value>, Stop> {
    let edit = payload_binding(&owner.namespace)?;
    let name = format!("{prefix}-{}", owner.name);
    let metadata = supporting(owner, fleet, &name);
    let role = json!({"apiVersion": RBAC, "kind": "Role", "metadata": metadata, "rules": rules});
    let binding = json!({"apiVersion": RBAC, "kind": "RoleBinding", "metadata": metadata, "subjects": edit["subjects"],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name}});
    Ok(vec![role, binding])
}

/// Only adds rules: the daemon still has to delete the kinds that leave the payload.
pub(crate) async fn grant(writer: &WriterArgs, cluster: &Cluster, manifests: &[Value]) -> Result<(), Stop> {
    for manifest in manifests {
        if !writer.create(cluster, manifest).await? && manifest["kind"] == "Role" {
            writer.append(cluster, manifest, "rules", "extended").await?;
        }
    }
    Ok(())
}
