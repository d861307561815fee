//! Keeps Argo CD from pruning data. Where it tracks by label, it takes every object that has no owner and whose label
//! names an Application for its own, and Helm's charts put that label on everything.

use std::collections::BTreeMap;

use kube::core::ObjectMeta;
use serde_json::{Map, Value, json};

use crate::model::object::{GroupKind, annotations};
use crate::plan::retention::retention;

const LABEL: &str = "app.kubernetes.io/instance";
pub(crate) const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";
/// Argo CD passes over the last word. It tells these options from a person's, which also ask us to keep the object.
pub(crate) const SHIELD: &str = "Prune=false,Delete=false,By=flagship";

/// For what stays, and for a StatefulSet: Argo CD spares the claims of one for as long as it exists.
pub(crate) fn shield(kind: &GroupKind, body: &mut Map<String, Value>) {
    let notes = annotations(body);
    let matters = retention(kind, &notes).is_some() || (kind.group == "apps" && kind.kind == "StatefulSet");
    if let Some(metadata) = body.get_mut("metadata")
        && matters
        && metadata["labels"][LABEL].is_string()
        && matches!(metadata["annotations"], Value::Null | Value::Object(_))
        && let Some(options) = shielded(&notes)
    {
        metadata["annotations"][SYNC_OPTIONS] = options.into();
    }
}

/// The merge patch for a claim, if that StatefulSet made it and it needs one. Its template cannot be changed.
pub(crate) fn claim_patch(claim: &ObjectMeta, set: &str, spec: &Value) -> Option<Value> {
    let (stem, ordinal) = claim.name.as_ref()?.rsplit_once('-')?;
    let template = stem.strip_suffix(set)?.strip_suffix('-')?;
    let is_of_set = ordinal.parse::<u32>().is_ok()
        && spec["volumeClaimTemplates"].as_array()?.iter().any(|one| one["metadata"]["name"] == template);
    let options = shielded(&claim.annotations.clone().unwrap_or_default())?;
    (is_of_set && claim.labels.as_ref()?.contains_key(LABEL))
        .then(|| json!({"metadata": {"uid": claim.uid, "annotations": {SYNC_OPTIONS: options}}}))
}

/// Our options, followed by those that the object has. `None`: ours are there.
fn shielded(annotations: &BTreeMap<String, String>) -> Option<String> {
    match annotations.get(SYNC_OPTIONS) {
        None => Some(SHIELD.into()),
        Some(options) => (!options.starts_with(SHIELD)).then(|| format!("{SHIELD},{options}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::retention::Stay;

    fn written(group: &str, kind: &str, label: &str, notes: &Value) -> (Option<String>, Option<Stay>) {
        let kind = GroupKind { group: group.into(), kind: kind.into() };
        let metadata = json!({"labels": {label: "db"}, "annotations": notes});
        let mut body = Map::from_iter([("metadata".to_owned(), metadata)]);
        shield(&kind, &mut body);
        (annotations(&body).remove(SYNC_OPTIONS), retention(&kind, &annotations(&body)))
    }

    #[test]
    fn data_is_shielded_and_stays_for_the_same_reason() {
        let (claim, none, ours) = ("PersistentVolumeClaim", Value::Null, || Some(SHIELD.to_owned()));
        assert_eq!(written("", claim, LABEL, &none), (ours(), Some(Stay::Data)));
        assert_eq!(written("apps", "StatefulSet", LABEL, &none), (ours(), None));
        assert_eq!(written("", claim, "app", &none), (None, Some(Stay::Data)));
        assert_eq!(written("", "Secret", LABEL, &none), (None, None));
        let marked = written("", "Secret", LABEL, &json!({SYNC_OPTIONS: "Delete=false"}));
        assert_eq!(marked, (Some(format!("{SHIELD},Delete=false")), Some(Stay::Marked)));
    }

    #[test]
    fn only_the_labelled_claims_of_the_set_are_patched_and_only_once() {
        let spec = json!({"volumeClaimTemplates": [{"metadata": {"name": "data"}}]});
        let patched = |name: &str, label: &str, options: &str| {
            let claim =
                json!({"name": name, "labels": {label: "db"}, "annotations": {SYNC_OPTIONS: options}});
            claim_patch(&serde_json::from_value(claim).unwrap(), "db", &spec).is_some()
        };
        assert!(patched("data-db-0", LABEL, ""));
        assert!(!patched("data-db-0", LABEL, SHIELD) && !patched("data-db-0", "app", ""));
        for other in ["data-db-old", "data-db-2-0", "logs-db-0", "data"] {
            assert!(!patched(other, LABEL, ""), "{other}");
        }
    }
}
