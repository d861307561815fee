//! Authorizes the daemon's requests with the shipped RBAC manifests.

use serde_json::{Value, json};

use crate::api::request::{Refusal, Request, Target};

const SHIPPED: &str = include_str!("../../../../deploy/rbac.yaml");
/// The namespace that the daemon is installed in.
pub(crate) const DAEMON_NAMESPACE: &str = "kube-vip-multi-cluster-system";
/// The daemon's user name.
pub(super) const DAEMON_USER: &str =
    "system:serviceaccount:kube-vip-multi-cluster-system:kube-vip-multi-cluster-controller-manager";

/// The daemon's permissions.
#[derive(Debug, Default)]
pub(crate) struct Rbac {
    /// Each rule with the namespace of its binding; `None`: cluster-wide.
    rules: Vec<(Option<String>, Value)>,
}

impl Rbac {
    /// # Panics
    /// If the shipped manifests are not YAML.
    pub(crate) fn shipped() -> Self {
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(SHIPPED).expect("deploy/rbac.yaml is YAML");
        objects.push(edit_role());
        let mut rules = Vec::new();
        for binding in objects.iter().filter(|object| object["roleRef"].is_object()) {
            let reference = &binding["roleRef"];
            let is_bound = |role: &&Value| {
                role["kind"] == reference["kind"] && role["metadata"]["name"] == reference["name"]
            };
            let namespace = binding["metadata"]["namespace"].as_str().map(str::to_owned);
            let bound = objects.iter().filter(is_bound).filter_map(|role| role["rules"].as_array()).flatten();
            rules.extend(bound.map(|rule| (namespace.clone(), rule.clone())));
        }
        Self { rules }
    }

    #[cfg(test)]
    pub(crate) fn grant(&mut self, group: &str, resource: &str, verbs: &[&str]) {
        self.rules.push((None, json!({"apiGroups": [group], "resources": [resource], "verbs": verbs})));
    }

    #[cfg(test)]
    pub(crate) fn withdraw(&mut self, resource: &str, verbs: &[&str]) {
        for (_, rule) in self.rules.iter_mut().filter(|(_, rule)| rule["resources"] == json!([resource])) {
            rule["verbs"].as_array_mut().unwrap().retain(|verb| !verbs.iter().any(|one| verb == one));
        }
    }

    pub(super) fn allows(&self, verb: &str, target: &Target) -> bool {
        let resource = match target.subresource.as_str() {
            "" => target.plural.clone(),
            subresource => format!("{}/{subresource}", target.plural),
        };
        let has = |list: &Value, item: &str| list.as_array().into_iter().flatten().any(|one| one == item);
        self.rules.iter().any(|(namespace, rule)| {
            namespace.as_ref().is_none_or(|namespace| *namespace == target.namespace)
                && has(&rule["resources"], &resource)
                && has(&rule["apiGroups"], &target.group)
                && has(&rule["verbs"], verb)
                && (rule["resourceNames"].is_null() || has(&rule["resourceNames"], &target.name))
        })
    }

    /// # Errors
    /// The daemon lacks the permission.
    pub(super) fn authorize(&self, request: &Request) -> Result<(), Refusal> {
        // Discovery and self reviews are open to every authenticated user.
        let target = Target::of(&request.path).filter(|target| !target.plural.starts_with("selfsubject"));
        let Some(mut target) = target else { return Ok(()) };
        if target.plural == "namespaces" {
            target.namespace.clone_from(&target.name);
        }
        let verb = match request.method.as_str() {
            "GET" if request.is_watch() => "watch",
            "GET" if target.name.is_empty() => "list",
            "GET" => "get",
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            _ if target.name.is_empty() => "deletecollection",
            _ => "delete",
        };
        if self.allows(verb, &target) {
            return Ok(());
        }
        let Target { plural, group, .. } = target;
        let message = format!(
            "{plural} is forbidden: User {DAEMON_USER:?} cannot {verb} resource {plural:?} in API group {group:?}"
        );
        Err(Refusal::new(403, "Forbidden", message))
    }
}

/// Kubernetes' built-in role `edit`, for the kinds that this server serves.
fn edit_role() -> Value {
    json!({"kind": "ClusterRole", "metadata": {"name": "edit"}, "rules": [
        {
            "apiGroups": ["", "apps", "batch", "coordination.k8s.io", "networking.k8s.io"],
            "resources": [
                "configmaps", "cronjobs", "daemonsets", "deployments", "events", "ingresses", "jobs", "leases",
                "persistentvolumeclaims", "pods", "replicasets", "secrets", "serviceaccounts", "services",
                "statefulsets",
            ],
            "verbs": ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"],
        },
        {
            "apiGroups": [""],
            "resources": ["endpoints", "limitranges", "namespaces", "resourcequotas"],
            "verbs": ["get", "list", "watch"],
        },
    ]})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_daemon_has_only_the_shipped_permissions() {
        let rbac = Rbac::shipped();
        for (method, path, is_allowed) in [
            ("GET", "/apis", true),
            ("GET", "/api/v1/nodes", true),
            ("DELETE", "/api/v1/nodes/node-0", false),
            ("GET", "/api/v1/secrets", false),
            ("DELETE", "/api/v1/namespaces/default/pods/web", true),
            ("DELETE", "/api/v1/namespaces/other/pods/web", false),
            ("PATCH", "/api/v1/namespaces/default/pods/web/status", false),
            ("PATCH", "/apis/kube-vip.io/v1alpha1/namespaces/other/multiclusters/a/status", true),
        ] {
            let request = Request { method: method.into(), path: path.into(), ..Request::default() };
            assert_eq!(rbac.authorize(&request).is_ok(), is_allowed, "{method} {path}");
        }
    }
}
