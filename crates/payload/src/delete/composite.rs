//! The composite behind a claim of Crossplane. Until it is being deleted itself it makes anew what is missing, and the
//! controller that would delete it may be slow or down.

use serde_json::Value;

use crate::delete::deletion::{Deletion, Propagation};
use crate::integrations::tracking::Maker;
use crate::model::error::DeleteError;
use crate::model::object::{ObjectId, is_dns_label};

impl Deletion<'_> {
    /// Asks for the deletion of the composite, if this object, which is being deleted, is a claim.
    pub(crate) async fn ask_composite(&self, id: &ObjectId) -> Result<(), DeleteError> {
        let Some(entry) = self.tracker.borrow().inventory.get(id).cloned() else { return Ok(()) };
        let claim = self.cluster.whole(id, &entry.version).await?;
        let Some(composite) = claim.and_then(|claim| composite_of(id, &claim)) else { return Ok(()) };
        let Some(live) = self.cluster.whole(&composite, &entry.version).await? else { return Ok(()) };
        if let Some(uid) = live["metadata"]["uid"].as_str().filter(|_| is_bound_to(id, &live)) {
            self.ask_in(Propagation::Foreground, &composite, uid, None).await?;
        }
        Ok(())
    }
}

/// Both kinds are of one group and version.
fn composite_of(id: &ObjectId, claim: &Value) -> Option<ObjectId> {
    let is_claim = Maker::of(&id.group_kind(), claim) == Some(Maker::CrossplaneClaim);
    let field = |key: &str| {
        claim["spec"]["resourceRef"][key].as_str().filter(|text| text.split('.').all(is_dns_label))
    };
    let (kind, name) = (field("kind")?.into(), field("name")?.into());
    is_claim.then(|| ObjectId { group: id.group.clone(), kind, namespace: String::new(), name })
}

/// A claim may name anybody's composite.
fn is_bound_to(claim: &ObjectId, composite: &Value) -> bool {
    let bound = &composite["spec"]["claimRef"];
    bound["kind"] == claim.kind && bound["namespace"] == claim.namespace && bound["name"] == claim.name
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_composite_has_to_name_the_claim_in_turn() {
        let claim = ObjectId {
            group: "example.com".into(),
            kind: "Database".into(),
            namespace: "shop".into(),
            name: "db".into(),
        };
        let bound_in = |namespace: &str| json!({"spec": {"claimRef": {"kind": "Database", "namespace": namespace, "name": "db"}}});
        assert!(is_bound_to(&claim, &bound_in("shop")));
        assert!(!is_bound_to(&claim, &bound_in("bank")) && !is_bound_to(&claim, &json!({})));
    }
}
