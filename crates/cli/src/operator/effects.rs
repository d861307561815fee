//! What a move does with the objects that cannot be recreated.

use std::sync::Arc;

use flagship_payload::{ApiError, CALL_TIMEOUT, Cluster, Inventory, MoveEffects, Owner};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;

use super::scene::Found;
use crate::cluster::ClusterError;
use crate::exit::Stop;
use crate::hints::as_text;
use crate::manifests;
use crate::out::print;

/// Empty for a member without a payload, and for a remote cluster, which only the daemon can reach.
pub(super) async fn effects(member: &Found) -> Result<MoveEffects, ApiError> {
    if member.spec.apply.kube_config.is_some() || member.status.inventory.is_empty() {
        return Ok(MoveEffects::default());
    }
    let cluster = Cluster::new(member.cluster.client.clone(), CALL_TIMEOUT, Arc::new(()));
    let owner = Owner { namespace: member.namespace.clone(), name: member.object.clone() };
    Box::pin(cluster.move_effects(&owner, &Inventory::from_status(&member.status.inventory))).await
}

/// Names what stays when this member gives up the lead, and the addresses that go.
pub(super) async fn tell_what_stays(member: &Found) -> Result<(), Stop> {
    let name = &member.name;
    let payload = manifests::of(&member.cluster, &member.namespace, &member.spec).await;
    if let Some(names) = payload.ok().as_deref().and_then(manifests::staying) {
        print(&format!("A move leaves these in {name} with their data, which is not copied: {names}\n"))?;
    }
    let lines = match effects(member).await {
        Ok(MoveEffects { kept, deleted, volumes, .. }) => {
            let pvcs = volumes.iter().map(|(pvc, _)| pvc.to_string());
            let lists = [
                ("A move keeps these", kept),
                ("The payload has these PVCs", pvcs.collect()),
                (
                    "So that traffic reaches only the new leader, a move intentionally deletes these \
                     Services and releases their addresses",
                    deleted,
                ),
            ];
            let lists = lists.into_iter().filter(|(_, all)| !all.is_empty());
            lists.map(|(title, all)| format!("{title} in {name}: {}", all.join("; "))).collect()
        }
        Err(error) => {
            vec![format!(
                "Warning: cannot determine which Secrets, addresses and volumes a move would keep in \
                 {name}: {error}"
            )]
        }
    };
    lines.iter().try_for_each(|line| print(&format!("{}\n", as_text(line))))
}

/// Those of these PVCs that are gone, or bound to another volume by now.
pub(super) async fn lost_volumes(member: &Found, before: &MoveEffects) -> Result<Vec<String>, ClusterError> {
    let mut lost = Vec::new();
    for (id, volume) in before.volumes.iter().filter(|(_, volume)| volume.is_some()) {
        let api = Api::<PersistentVolumeClaim>::namespaced(member.cluster.client.clone(), &id.namespace);
        let pvc = member.cluster.call(api.get_opt(&id.name)).await?;
        let pvc = pvc.filter(|pvc| pvc.metadata.deletion_timestamp.is_none());
        if pvc.and_then(|pvc| pvc.spec?.volume_name) != *volume {
            lost.push(id.to_string());
        }
    }
    Ok(lost)
}
