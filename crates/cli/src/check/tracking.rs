//! Whether Argo CD takes payload objects for its own. It would prune those that the daemon does not protect as data.

use kube::ResourceExt;
use serde_json::Value;

use super::objects::Located;
use super::report::{Finding, Topic};

/// Argo CD 2 writes the Application's name here, and Helm's charts that of the release.
const LABEL: &str = "app.kubernetes.io/instance";
/// Where Argo CD writes this, it does not go by the label.
const ANNOTATION: &str = "argocd.argoproj.io/tracking-id";
const MANAGERS: [&str; 2] = ["argocd-controller", "argocd-application-controller"];

pub(crate) fn check(member: &Located) -> Option<Finding> {
    let application = tracked_by_label(member)?;
    let mut payload = member.payload.iter().flatten();
    let taken = payload.find(|manifest| manifest.body.values().any(|value| has_label(value, application)))?;
    let message = format!(
        "{}: {} {} has the label {LABEL}={application}, which Argo CD uses to track its own objects, so \
         Argo CD will prune it or stay OutOfSync",
        member.name, taken.kind, taken.name
    );
    Some(Finding::fail(
        Topic::Objects,
        message,
        "switch Argo CD to annotation tracking: docs/with/argo-cd.md#tracking",
    ))
}

/// The name of the Application.
fn tracked_by_label(Located { object, .. }: &Located) -> Option<&str> {
    let mut managers = object.managed_fields().iter().filter_map(|entry| entry.manager.as_deref());
    let is_tracked =
        managers.any(|name| MANAGERS.contains(&name)) && !object.annotations().contains_key(ANNOTATION);
    object.labels().get(LABEL).filter(|_| is_tracked).map(String::as_str)
}

/// Also in templates, from which claims get their labels.
fn has_label(value: &Value, application: &str) -> bool {
    let below = |value| has_label(value, application);
    match value {
        Value::Object(fields) => value["labels"][LABEL] == application || fields.values().any(below),
        Value::Array(items) => items.iter().any(below),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_label_that_argo_cd_goes_by_is_a_fault() {
        let fails = |manager: &str, annotation: &str, release: &str| {
            let mut member = crate::check::tests::fleet().remove(0);
            let metadata = json!({"labels": {LABEL: "db"}, "annotations": {annotation: ""}, "managedFields": [{"manager": manager}]});
            member.object.metadata = serde_json::from_value(metadata).unwrap();
            let spec = json!({"volumeClaimTemplates": [{"metadata": {"labels": {LABEL: release}}}]});
            member.payload.as_mut().unwrap()[0].body.insert("spec".into(), spec);
            check(&member).is_some()
        };
        assert!(fails("argocd-controller", "other", "db"));
        assert!(!fails("argocd-controller", "other", "another"));
        assert!(!fails("argocd-controller", ANNOTATION, "db"));
        assert!(!fails("helm", "other", "db"));
    }
}
