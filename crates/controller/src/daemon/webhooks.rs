//! Which admission webhooks a delete calls, as far as their configuration tells.

use std::collections::{BTreeMap, BTreeSet};

use flagship_payload::TriedDelete;
use k8s_openapi::api::admissionregistration::v1::RuleWithOperations;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::core::{Selector, SelectorExt};
use serde::Deserialize;
use serde_json::Value;

pub(crate) type Labels = BTreeMap<String, String>;

/// The fields that validating and mutating webhooks have in common.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Webhook {
    /// With that of its configuration, once it is part of the schedule.
    pub name: String,
    rules: Vec<RuleWithOperations>,
    namespace_selector: LabelSelector,
    object_selector: LabelSelector,
    match_conditions: Vec<Value>,
}

/// The names of the webhooks that some deletes call.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Called {
    pub surely: BTreeSet<String>,
    /// These deletes depend on them, but prove nothing about them.
    pub maybe: BTreeSet<String>,
}

impl Called {
    /// `namespaces` has the labels of those that could be read.
    pub(crate) fn by(
        deletes: &[TriedDelete],
        webhooks: &[Webhook],
        namespaces: &BTreeMap<String, Labels>,
    ) -> Self {
        let mut called = Self::default();
        for (delete, webhook) in
            deletes.iter().flat_map(|delete| webhooks.iter().map(move |one| (delete, one)))
        {
            match webhook.sees(delete, namespaces.get(&delete.namespace)) {
                Some(true) => drop(called.surely.insert(webhook.name.clone())),
                Some(false) => {}
                None => drop(called.maybe.insert(webhook.name.clone())),
            }
        }
        called
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &String> {
        self.surely.union(&self.maybe)
    }
}

impl Webhook {
    pub(crate) fn sees_deletes(&self) -> bool {
        self.rules.iter().any(|rule| lists(rule.operations.as_deref(), "DELETE"))
    }

    pub(crate) fn selects_namespaces(&self) -> bool {
        selects(&self.namespace_selector, None).is_none()
    }

    /// `None`: only the API server can tell.
    fn sees(&self, delete: &TriedDelete, namespace: Option<&Labels>) -> Option<bool> {
        let resource = &delete.resource;
        let other_scope = if delete.namespace.is_empty() { "Namespaced" } else { "Cluster" };
        let rules = self.rules.iter().filter(|rule| {
            let mut resources = rule.resources.iter().flatten();
            lists(rule.operations.as_deref(), "DELETE")
                && lists(rule.api_groups.as_deref(), &resource.group)
                && resources.any(|one| ["*", resource.plural.as_str()].contains(&one.trim_end_matches("/*")))
                && rule.scope.as_deref() != Some(other_scope)
        });
        // For another version it depends on the match policy, and on which versions are served.
        let by_rules = match rules.map(|rule| lists(rule.api_versions.as_deref(), &resource.version)).max() {
            None => Some(false),
            Some(has_version) => has_version.then_some(true),
        };
        let verdicts = [
            by_rules,
            selects(&self.namespace_selector, namespace),
            selects(&self.object_selector, Some(&delete.labels)),
            self.match_conditions.is_empty().then_some(true),
        ];
        if verdicts.contains(&Some(false)) {
            Some(false)
        } else {
            (!verdicts.contains(&None)).then_some(true)
        }
    }
}

fn lists(values: Option<&[String]>, wanted: &str) -> bool {
    values.unwrap_or_default().iter().any(|value| value == "*" || value == wanted)
}

/// `None`: it depends on labels that are not known.
fn selects(selector: &LabelSelector, labels: Option<&Labels>) -> Option<bool> {
    let selector = Selector::try_from(selector.clone()).ok()?;
    if selector.selects_all() { Some(true) } else { Some(selector.matches(labels?)) }
}

#[cfg(test)]
mod tests {
    use kube::core::{ApiResource, GroupVersionKind};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_webhook_is_surely_called_only_if_nothing_is_left_to_the_api_server() {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("apps", "v1", "Deployment"));
        let delete = TriedDelete::new(resource, "shop".into(), [("app".into(), "web".into())].into());
        let namespace: Labels = [("team".into(), "a".into())].into();
        let (team_a, team_b) = (json!({"matchLabels": {"team": "a"}}), json!({"matchLabels": {"team": "b"}}));
        for (field, value, is_known, expected) in [
            ("resources", json!(["deployments"]), true, Some(true)),
            ("resources", json!(["*/*"]), true, Some(true)),
            ("resources", json!(["deployments/scale", "pods"]), true, Some(false)),
            ("operations", json!(["CREATE", "UPDATE"]), true, Some(false)),
            ("apiGroups", json!([""]), true, Some(false)),
            ("apiVersions", json!(["v1beta2"]), true, None),
            ("scope", json!("Cluster"), true, Some(false)),
            ("namespaceSelector", json!({}), false, Some(true)),
            ("namespaceSelector", team_a.clone(), true, Some(true)),
            ("namespaceSelector", team_a, false, None),
            ("namespaceSelector", team_b.clone(), true, Some(false)),
            ("objectSelector", team_b, true, Some(false)),
            ("matchConditions", json!([{"name": "a", "expression": "true"}]), true, None),
        ] {
            let mut rule =
                json!({"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]});
            rule[field] = value.clone();
            let webhook: Webhook = serde_json::from_value(json!({"rules": [rule], field: value})).unwrap();
            assert_eq!(webhook.sees(&delete, is_known.then_some(&namespace)), expected, "{field}: {value}");
        }
    }
}
