//! What a payload names and does not bring: Secrets, ConfigMaps, claims and classes. The API server takes the payload without
//! them, and then nothing of it runs.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::model::object::{GroupKind, ObjectId};
use crate::model::pod_template::{pod_template, runs_something};
use crate::model::stage::is_custom_resource;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;

/// An object of the payload, and what it names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub(crate) by: ObjectId,
    pub(crate) to: ObjectId,
}

/// What has to be there already when the payload comes. What the payload brings, or may make once it runs, does not.
pub(crate) fn missing_without(plan: &Plan) -> BTreeSet<Reference> {
    let named = plan.objects().iter().flat_map(|object| {
        let all = named_by(object).into_iter();
        all.map(|to| Reference { by: object.id.clone(), to })
    });
    let is_brought = |to: &ObjectId| {
        // In a namespace that comes with the payload others put something for everybody, such as an authority.
        plan.contains(to)
            || plan.brings_namespace(&to.namespace)
            || is_made(plan, to)
            || may_make(plan, &to.group_kind())
    };
    named.filter(|named| !is_brought(&named.to)).collect()
}

fn named_by(object: &PlannedObject) -> Vec<ObjectId> {
    let id = &object.id;
    let body = object.manifest();
    let mut named = Vec::new();
    if let Some(template) = pod_template(id, &body).filter(|_| runs_something(&body)) {
        named.extend(named_by_pod(&template["spec"], &id.namespace));
    }
    let class = |kind: &str, group: &str, name: &Value| global(group, kind, name);
    match (id.group.as_str(), id.kind.as_str()) {
        ("apps", "StatefulSet") => {
            let claims = body.pointer("/spec/volumeClaimTemplates").and_then(Value::as_array);
            let classes = claims.into_iter().flatten().map(|claim| &claim["spec"]["storageClassName"]);
            named.extend(classes.filter_map(|name| class("StorageClass", "storage.k8s.io", name)));
        }
        ("", "PersistentVolumeClaim") if body["spec"]["volumeName"].is_null() => {
            named.extend(class("StorageClass", "storage.k8s.io", &body["spec"]["storageClassName"]));
        }
        ("networking.k8s.io", "Ingress") => {
            named.extend(class("IngressClass", "networking.k8s.io", &body["spec"]["ingressClassName"]));
        }
        _ => {}
    }
    named
}

/// What the kubelet waits for before it starts a pod.
fn named_by_pod(spec: &Value, namespace: &str) -> Vec<ObjectId> {
    let mut named = Vec::new();
    let mut name = |kind: &str, reference: &Value, key: &str| {
        let wanted = reference["optional"] != true;
        named.extend(local(kind, namespace, &reference[key]).filter(|_| wanted));
    };
    for volume in each(&spec["volumes"]) {
        name("Secret", &volume["secret"], "secretName");
        name("ConfigMap", &volume["configMap"], "name");
        name("PersistentVolumeClaim", &volume["persistentVolumeClaim"], "claimName");
        for source in each(&volume["projected"]["sources"]) {
            name("Secret", &source["secret"], "name");
            name("ConfigMap", &source["configMap"], "name");
        }
    }
    for container in each(&spec["containers"]).chain(each(&spec["initContainers"])) {
        for variable in each(&container["env"]) {
            name("Secret", &variable["valueFrom"]["secretKeyRef"], "name");
            name("ConfigMap", &variable["valueFrom"]["configMapKeyRef"], "name");
        }
        for source in each(&container["envFrom"]) {
            name("Secret", &source["secretRef"], "name");
            name("ConfigMap", &source["configMapRef"], "name");
        }
    }
    named
}

fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn local(kind: &str, namespace: &str, name: &Value) -> Option<ObjectId> {
    let name = name.as_str().filter(|name| !name.is_empty())?;
    Some(ObjectId { group: String::new(), kind: kind.into(), namespace: namespace.into(), name: name.into() })
}

fn global(group: &str, kind: &str, name: &Value) -> Option<ObjectId> {
    let name = name.as_str().filter(|name| !name.is_empty())?;
    Some(ObjectId { group: group.into(), kind: kind.into(), namespace: String::new(), name: name.into() })
}

/// Has OpenShift make a Secret with a certificate for a Service.
const SERVING_CERTIFICATE: &str = "service.beta.openshift.io/serving-cert-secret-name";

/// Whether a part of the payload is known to make exactly this object.
fn is_made(plan: &Plan, id: &ObjectId) -> bool {
    plan.objects().iter().filter(|object| object.id.namespace == id.namespace).any(|object| {
        let body = object.manifest();
        match (object.id.kind.as_str(), id.kind.as_str()) {
            ("Service", "Secret") => body["metadata"]["annotations"][SERVING_CERTIFICATE] == id.name,
            ("StatefulSet", "PersistentVolumeClaim") => {
                each(&body["spec"]["volumeClaimTemplates"]).any(|claim| {
                    let template = claim["metadata"]["name"].as_str().unwrap_or_default();
                    let number = id.name.strip_prefix(&format!("{template}-{}-", object.id.name));
                    number.is_some_and(|number| number.parse::<u32>().is_ok())
                })
            }
            _ => false,
        }
    })
}

/// Whether something of the payload may make objects of that kind once it runs: the operator behind a custom resource, or
/// a process with the right to. Charts have Jobs that write a Secret for the Deployment beside them.
fn may_make(plan: &Plan, kind: &GroupKind) -> bool {
    let plural = match kind.kind.strip_suffix("Class") {
        Some(_) => format!("{}es", kind.kind.to_lowercase()),
        None => format!("{}s", kind.kind.to_lowercase()),
    };
    let allows = |rule: &Value| {
        let has = |field: &str, word: &str| each(&rule[field]).any(|given| given == word || given == "*");
        has("resources", &plural) && has("verbs", "create")
    };
    plan.objects().iter().any(|object| match object.id.kind.as_str() {
        "Role" | "ClusterRole" => each(&object.manifest()["rules"]).any(allows),
        // What a role that is there already allows is not known here.
        "RoleBinding" | "ClusterRoleBinding" => {
            let body = object.manifest();
            let role = |other: &PlannedObject| {
                body["roleRef"]["name"] == other.id.name && body["roleRef"]["kind"] == other.id.kind
            };
            !plan.objects().iter().any(role)
        }
        _ => is_custom_resource(&object.id.group_kind()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{SourceText, parse};
    use crate::model::catalog::{Catalog, Kind};
    use crate::model::owner::{Owner, Reach};
    use kube::core::{ApiResource, GroupVersionKind};

    fn missing(payload: &str) -> Vec<String> {
        let mut catalog = Catalog::default();
        for (group, version, kind, namespaced) in [
            ("", "v1", "Secret", true),
            ("", "v1", "PersistentVolumeClaim", true),
            ("apps", "v1", "Deployment", true),
            ("apps", "v1", "StatefulSet", true),
            ("batch", "v1", "CronJob", true),
            ("networking.k8s.io", "v1", "Ingress", true),
            ("rbac.authorization.k8s.io", "v1", "Role", true),
            ("cert-manager.io", "v1", "Certificate", true),
        ] {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
            catalog.add(Kind { resource, namespaced });
        }
        let source = SourceText { origin: "spec.payload".into(), text: payload.into() };
        let owner = Owner { namespace: "shop".into(), name: "newyork".into() };
        let plan = Plan::build(parse(&[source]).unwrap(), &catalog, owner, Reach::default()).unwrap();
        missing_without(&plan).into_iter().map(|missing| missing.to.to_string()).collect()
    }

    const WEB: &str = r#"
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  template:
    spec:
      initContainers: [{name: i, envFrom: [{configMapRef: {name: settings}}, {secretRef: {name: extra, optional: true}}]}]
      containers: [{name: c, env: [{name: P, valueFrom: {secretKeyRef: {name: password, key: p}}}]}]
      volumes:
      - {name: a, persistentVolumeClaim: {claimName: uploads}}
      - {name: b, projected: {sources: [{secret: {name: tls}}]}}
      - {name: c, emptyDir: {}}
"#;

    #[test]
    fn what_a_pod_waits_for_is_found_wherever_it_is_named() {
        assert_eq!(
            missing(WEB),
            [
                "ConfigMap shop/settings",
                "PersistentVolumeClaim shop/uploads",
                "Secret shop/password",
                "Secret shop/tls"
            ]
        );
    }

    #[test]
    fn what_the_payload_brings_or_makes_is_not_missing() {
        let with = |more: &str| missing(&format!("{WEB}---\n{more}"));
        let brought = with("apiVersion: v1\nkind: Secret\nmetadata: {name: password}\n");
        assert_eq!(brought.len(), 3);
        let role = "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata: {name: r}\n\
                    rules: [{apiGroups: [''], resources: [secrets], verbs: [create]}]\n";
        assert_eq!(with(role), ["ConfigMap shop/settings", "PersistentVolumeClaim shop/uploads"]);
        assert!(
            with("apiVersion: cert-manager.io/v1\nkind: Certificate\nmetadata: {name: tls}\n").is_empty()
        );
    }

    #[test]
    fn claims_of_a_set_and_what_runs_nothing_need_nothing() {
        let set = "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {name: db}\nspec:\n  volumeClaimTemplates: [{metadata: {name: data}}]\n";
        let backup = |claim: &str, suspend: bool| {
            format!(
                "{set}---\napiVersion: batch/v1\nkind: CronJob\nmetadata: {{name: backup}}\nspec:\n  suspend: {suspend}\n  \
                 jobTemplate: {{spec: {{template: {{spec: {{volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}]}}}}}}}}\n"
            )
        };
        assert!(missing(&backup("data-db-0", false)).is_empty());
        assert_eq!(missing(&backup("data-db-x", false)), ["PersistentVolumeClaim shop/data-db-x"]);
        assert!(missing(&backup("data-db-x", true)).is_empty());
    }

    #[test]
    fn classes_are_of_no_namespace_and_an_empty_one_is_none() {
        let claim = |class: &str| {
            format!(
                "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: db}}\nspec:\n  volumeClaimTemplates:\n  - spec: \
                 {{storageClassName: {class}}}\n"
            )
        };
        assert_eq!(missing(&claim("fast")), ["StorageClass.storage.k8s.io fast"]);
        assert!(missing(&claim("''")).is_empty());
        let ingress = "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata: {name: i}\nspec: {ingressClassName: nginx}\n";
        assert_eq!(missing(ingress), ["IngressClass.networking.k8s.io nginx"]);
    }
}
