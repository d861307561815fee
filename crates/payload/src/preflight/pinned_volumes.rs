//! Whether the PVCs that name their PersistentVolume would bind to it here.

use serde_json::Value;

use super::references::{Unresolved, unresolved};
use crate::client::cluster::{Cluster, concurrently};
use crate::model::error::ApiError;
use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::plan::Plan;
use crate::plan::creators::Creators;
use crate::plan::references::{Reference, Usage};

/// The volume controller takes a PVC with this annotation for bound, and then only compares UIDs.
const BIND_COMPLETED: &str = "pv.kubernetes.io/bind-completed";

/// A PVC with a `volumeName`.
struct Pinned {
    pvc: ObjectId,
    volume: ObjectId,
    manifest: Value,
}

fn pinned(plan: &Plan) -> Vec<Pinned> {
    let mut found = Vec::new();
    for object in plan.objects() {
        let id = &object.id;
        let mut add = |name: &str, manifest: &Value| {
            let volume = ObjectId::new("", "PersistentVolume", "", text(&manifest["spec"]["volumeName"]));
            if !volume.name.is_empty() {
                let pvc = ObjectId::new("", "PersistentVolumeClaim", &id.namespace, name);
                found.push(Pinned { pvc, volume, manifest: manifest.clone() });
            }
        };
        match (id.group.as_str(), id.kind.as_str()) {
            ("", "PersistentVolumeClaim") => add(&id.name, &object.manifest()),
            ("apps", "StatefulSet") => {
                let spec = &object.manifest()["spec"];
                let first = spec["ordinals"]["start"].as_u64().unwrap_or_default();
                for template in items(&spec["volumeClaimTemplates"]).filter(|_| spec["replicas"] != 0) {
                    add(&format!("{}-{}-{first}", text(&template["metadata"]["name"]), id.name), template);
                }
            }
            _ => {}
        }
    }
    found
}

impl Cluster {
    pub(super) async fn check_pinned_volumes(
        &self,
        plan: &Plan,
        creators: &Creators<'_>,
        found: &mut Unresolved,
    ) -> Result<(), ApiError> {
        let lookups = pinned(plan).into_iter().map(|one| async move {
            (self.get_referenced(&one.pvc).await, self.get_referenced(&one.volume).await, one)
        });
        let mut results = concurrently(Vec::from_iter(lookups)).await;
        results.sort_by(|(.., a), (.., b)| a.pvc.cmp(&b.pvc));
        for (pvc, volume, one) in results {
            let Some(pvc) = found.read(&one.pvc, pvc)? else { continue };
            // A PVC that was kept from an earlier term has its volume already.
            if pvc.as_ref().is_some_and(|pvc| pvc["status"]["phase"] == "Bound") {
                continue;
            }
            let Some(volume) = found.read(&one.volume, volume)? else { continue };
            match volume.filter(|volume| volume["metadata"]["deletionTimestamp"].is_null()) {
                None => {
                    let creation = creators.creation(&one.volume);
                    found.add_missing(
                        Reference { to: one.volume, usage: Usage::Required, by: one.pvc },
                        &creation,
                    );
                }
                Some(volume) => {
                    if let Some((problem, remedy)) = conflict(&one, pvc.as_ref(), &volume["spec"]["claimRef"])
                    {
                        let cause = format!("{} refers to {}, which {problem}", one.pvc, one.volume);
                        found.others.push(unresolved(cause, remedy));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Why a volume with this `claimRef` would not bind to the PVC, and the remedy. `live` is the PVC if it exists.
fn conflict(pinned: &Pinned, live: Option<&Value>, claim_ref: &Value) -> Option<(String, &'static str)> {
    if claim_ref.is_null() {
        return None;
    }
    let holder =
        ObjectId::new("", "PersistentVolumeClaim", text(&claim_ref["namespace"]), text(&claim_ref["name"]));
    if holder != pinned.pvc {
        return Some((format!("is bound to {holder}"), "change or remove volumeName"));
    }
    let metadata = &live.unwrap_or(&pinned.manifest)["metadata"];
    match text(&claim_ref["uid"]) {
        "" if metadata["annotations"][BIND_COMPLETED].is_null() => None,
        "" => Some((
            "is reserved for this PVC but not bound".into(),
            "remove the annotation pv.kubernetes.io/bind-completed from the PVC",
        )),
        uid if live.is_some() && metadata["uid"] == uid => None,
        _ => Some((
            "is still bound to an earlier PVC of that name".into(),
            "remove spec.claimRef.uid from the PersistentVolume to reuse its data",
        )),
    }
}
