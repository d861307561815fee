//! Crossplane: claims and composites. A claim's objects belong to its cluster-scoped composite.

use serde_json::Value;

use super::integration::{Integration, Typed};
use super::tracking::{Protection, Tracking};
use crate::model::object::{ObjectId, is_dns_name};

pub(super) struct Crossplane;

impl Integration for Crossplane {
    fn tracking(&self, id: &ObjectId, object: &Value) -> Option<Tracking> {
        let composite = object["spec"]["resourceRef"]["name"].as_str().filter(|_| is_claim(object))?;
        let labels = vec![
            ("crossplane.io/claim-name", id.name.clone()),
            ("crossplane.io/claim-namespace", id.namespace.clone()),
            // Claims of two kinds may have one name.
            ("crossplane.io/composite", composite.to_owned()),
        ];
        Some(Tracking {
            is_indirect: true,
            protection: |_| Protection::Unneeded,
            generated_name: Some(composite.to_owned()).filter(|name| *name != id.name),
            ..Tracking::new(id, "crossplane", labels)
        })
    }

    /// Claim and composite are of one group and version.
    fn backing_resource(&self, id: &ObjectId, claim: &Value) -> Option<ObjectId> {
        let field = |key: &str| claim["spec"]["resourceRef"][key].as_str().filter(|text| is_dns_name(text));
        let (kind, name) = (field("kind")?, field("name")?);
        is_claim(claim).then(|| ObjectId::new(&id.group, kind, "", name))
    }

    fn backs(&self, composite: &Value, claim: &ObjectId) -> bool {
        let bound = &composite["spec"]["claimRef"];
        bound["kind"] == claim.kind && bound["namespace"] == claim.namespace && bound["name"] == claim.name
    }

    fn ready_conditions(&self, (_, object): Typed<'_>) -> &'static [&'static str] {
        if is_claim(object) || object["spec"]["crossplane"].is_object() { &["Ready"] } else { &[] }
    }

    fn is_paused(&self, object: &Value) -> bool {
        object["metadata"]["annotations"]["crossplane.io/paused"] == "true"
    }
}

/// People name the kind. The API server fills in this field.
fn is_claim(object: &Value) -> bool {
    object["spec"]["compositeDeletePolicy"].is_string()
}

#[cfg(test)]
mod tests {
    use kube::core::ObjectMeta;
    use serde_json::json;

    use super::*;

    fn claim() -> ObjectId {
        ObjectId::new("example.com", "Database", "shop", "db")
    }

    #[test]
    fn a_claim_is_told_from_others_of_its_name() {
        let live = json!({"spec": {"compositeDeletePolicy": "Background", "resourceRef": {"name": "db-1"}}});
        let made_for = |composite: &str| -> ObjectMeta {
            let labels = json!({"crossplane.io/claim-name": "db", "crossplane.io/claim-namespace": "shop",
                "crossplane.io/composite": composite});
            serde_json::from_value(json!({"labels": labels, "managedFields": [{"manager": "crossplane"}]}))
                .unwrap()
        };
        let tracking = Crossplane.tracking(&claim(), &live).unwrap();
        let id = ObjectId::new("apps", "Deployment", "shop", "db");
        assert!(tracking.leads_to(&id, &made_for("db-1")) && !tracking.leads_to(&id, &made_for("db-2")));
        assert!(Crossplane.tracking(&claim(), &json!({"spec": {}})).is_none());
    }

    #[test]
    fn a_composite_has_to_name_the_claim_in_turn() {
        let bound_in = |namespace: &str| json!({"spec": {"claimRef": {"kind": "Database", "namespace": namespace, "name": "db"}}});
        assert!(Crossplane.backs(&bound_in("shop"), &claim()));
        assert!(!Crossplane.backs(&bound_in("bank"), &claim()) && !Crossplane.backs(&json!({}), &claim()));
    }
}
