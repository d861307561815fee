//! Data that a controller deletes together with a custom resource, and so with each move of the lead.

use std::collections::{BTreeMap, BTreeSet};

use kube::core::ObjectMeta;

use crate::client::cluster::Cluster;
use crate::integrations::tracking;
use crate::integrations::tracking::Tracking;
use crate::model::object::{ObjectId, marks};
use crate::model::stage::is_custom_resource;
use crate::plan::retention::retention;

/// Custom resources that are read, one after the other, for what is only a warning.
const MAX_READS: usize = 50;

impl Cluster {
    /// The names of the claims that would go with these objects, each with the custom resource or Namespace that it
    /// belongs to. What cannot be read is left out.
    pub async fn claims_at_risk(&self, ids: Vec<ObjectId>) -> Vec<(String, ObjectId)> {
        let is_resource = |id: &ObjectId| is_custom_resource(&id.group_kind()) && !id.namespace.is_empty();
        let mut unread: BTreeSet<ObjectId> = ids.into_iter().filter(is_resource).collect();
        let (mut at_risk, mut claims) = (Vec::new(), BTreeMap::new());
        for _ in 0..MAX_READS {
            let Some(id) = unread.pop_first() else { break };
            let Ok(catalog) = self.catalog().await else { break };
            let Some(served) = catalog.preferred(&id.group_kind()) else { continue };
            let Ok(Some(live)) = self.whole(&id, &served.resource.version).await else { continue };
            if retention(&id.group_kind(), &live.as_object().map(marks).unwrap_or_default()).is_some() {
                continue;
            }
            let trail = tracking(&id, &live);
            let listed = || trail.iter().flat_map(Tracking::listed).cloned();
            let keeps = trail.as_ref().map_or::<fn(&ObjectMeta) -> bool, _>(|_| false, |trail| trail.keeps);
            unread.extend(listed().filter(is_resource));
            for namespace in listed().filter(|id| id.is("", "Namespace")).collect::<Vec<_>>() {
                at_risk.extend(self.claims_going_with(&namespace, keeps).await);
            }
            let goes = |claim: &&ObjectMeta| {
                let mut owners = claim.owner_references.iter().flatten();
                let is_owned = owners.any(|owner| live["metadata"]["uid"] == owner.uid);
                let is_its =
                    is_owned || trail.as_ref().is_some_and(|trail| trail.leads_to(&claim_id(claim), claim));
                is_its && is_meant_to_stay(claim) && !keeps(claim)
            };
            let namespaces = trail.as_ref().map(|trail| trail.namespaces.clone());
            for namespace in namespaces.unwrap_or_else(|| [id.namespace.clone()].into()) {
                if !claims.contains_key(&namespace) {
                    claims.insert(namespace.clone(), self.claims(&namespace).await.unwrap_or_default());
                }
                let going = claims.get(&namespace).into_iter().flatten().filter(goes);
                at_risk.extend(going.map(|claim| (claim.name.clone().unwrap_or_default(), id.clone())));
            }
        }
        at_risk
    }

    /// A Namespace that its maker deletes takes all claims with it, however they are marked.
    async fn claims_going_with(
        &self,
        namespace: &ObjectId,
        keeps: fn(&ObjectMeta) -> bool,
    ) -> Vec<(String, ObjectId)> {
        let live = self.whole(namespace, "v1").await.ok().flatten();
        let metadata =
            live.and_then(|live| serde_json::from_value::<ObjectMeta>(live["metadata"].clone()).ok());
        if metadata.is_none_or(|metadata| keeps(&metadata)) {
            return Vec::new();
        }
        let claims = self.claims(&namespace.name).await.unwrap_or_default().into_iter();
        claims
            .filter(is_meant_to_stay)
            .map(|claim| (claim.name.unwrap_or_default(), namespace.clone()))
            .collect()
    }
}

fn claim_id(claim: &ObjectMeta) -> ObjectId {
    let (namespace, name) =
        (claim.namespace.clone().unwrap_or_default(), claim.name.clone().unwrap_or_default());
    ObjectId { group: String::new(), kind: "PersistentVolumeClaim".into(), namespace, name }
}

fn is_meant_to_stay(claim: &ObjectMeta) -> bool {
    retention(&claim_id(claim).group_kind(), claim).is_some()
}
