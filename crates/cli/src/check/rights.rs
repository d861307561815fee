//! Whether the daemon's service account may do what flagship and the payload need, asked of the API server itself.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::HookPoint;
use flagship_payload::Manifest;
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec};
use kube::Api;
use kube::api::PostParams;
use kube::core::GroupVersionKind;
use kube::discovery::{ApiResource, Scope, pinned_kind};

use super::objects::Located;
use super::report::{Finding, Topic};
use crate::bounded::{REQUESTS, bounded};
use crate::cluster::{Cluster, ClusterError};

/// What applying, watching and deleting an object needs.
pub(crate) const PAYLOAD_VERBS: [&str; 6] = ["get", "list", "watch", "create", "patch", "delete"];
/// What serving an object needs.
const OWN_VERBS: [&str; 4] = ["get", "list", "watch", "patch"];
/// Access reviews in flight: they are many, and the API server answers them from memory.
const REVIEWS: usize = 2 * REQUESTS;

/// One question: may the daemon do these things with this resource there?
#[derive(Default, Clone)]
struct Question {
    group: String,
    resource: String,
    subresource: Option<&'static str>,
    namespace: String,
    verbs: &'static [&'static str],
    /// Who is asked about instead of the daemon (the account that applies a payload), as NAMESPACE:NAME.
    account: Option<String>,
}

/// An account, a resource and a verb.
type Permission = (String, String, &'static str);

impl Question {
    fn permission(&self, daemon: &str, verb: &'static str) -> Permission {
        (self.account.as_deref().unwrap_or(daemon).into(), self.name(), verb)
    }

    fn name(&self) -> String {
        let group = if self.group.is_empty() { String::new() } else { format!(".{}", self.group) };
        let sub = self.subresource.map(|sub| format!("/{sub}")).unwrap_or_default();
        format!("{}{group}{sub}", self.resource)
    }
}

/// Everything about the rights for the objects of one cluster.
pub(crate) async fn check(cluster: &Cluster, objects: &[&Located], account: &str) -> Vec<Finding> {
    let Some((namespace, _)) = account.split_once(':') else {
        return vec![Finding::fail(
            Topic::Rights,
            format!("{account:?} is not a valid ServiceAccount reference"),
            "pass --service-account NAMESPACE:NAME",
        )];
    };
    let mut findings = Vec::new();
    let mut questions = Vec::new();
    let (here, elsewhere): (Vec<&Located>, Vec<_>) =
        objects.iter().partition(|object| object.object.spec.apply.destination().kube_config.is_none());
    let namespaces: BTreeSet<&str> = objects.iter().map(|object| object.namespace.as_str()).collect();
    for namespace in namespaces {
        let mut own = |group: &str, resource: &str, subresource, verbs| {
            let (group, resource, namespace) = (group.into(), resource.into(), namespace.into());
            questions.push(Question { group, resource, subresource, namespace, verbs, account: None });
        };
        own("kube-vip.io", "multiclusters", None, OWN_VERBS.as_slice());
        own("kube-vip.io", "multiclusters", Some("status"), &["patch"]);
        own("events.k8s.io", "events", None, &["create", "patch"]);
        if has_workloads(&here, namespace) {
            // A stop ends only when the pods are gone. They are looked for through their owners, and if the lease is lost
            // both are deleted directly.
            own("", "pods", None, &["get", "list", "delete"]);
            own("apps", "replicasets", None, &["get", "list", "delete"]);
        }
    }
    questions.extend(lease_homes(objects, namespace).into_iter().map(|namespace| Question {
        group: "coordination.k8s.io".into(),
        resource: "leases".into(),
        namespace,
        verbs: &["get", "create", "update"],
        ..Question::default()
    }));
    findings.extend(elsewhere.iter().map(|object| {
        let message = format!(
            "{}: its payload is applied to a remote cluster, whose RBAC permissions are not checked",
            object.name
        );
        Finding::ok(Topic::Rights, message)
    }));
    questions.extend(impersonation(&here));
    questions.extend(guard(&here));
    questions.extend(database(cluster, &here).await);
    let (gates, unknown) = gates(cluster, objects).await;
    questions.extend(gates);
    findings.extend(unknown);
    questions.extend(secrets(objects));
    for (manifest, namespace, account) in kinds(&here) {
        match resource(cluster, &manifest.group, &manifest.version, &manifest.kind).await {
            Ok(Some((resource, scope))) => questions.push(Question {
                group: resource.group,
                resource: resource.plural,
                namespace: if scope == Scope::Namespaced { namespace } else { String::new() },
                verbs: &PAYLOAD_VERBS,
                account,
                ..Question::default()
            }),
            Ok(None) if brings_crds(objects) => {
                let message = format!(
                    "{}: {} {} is not installed yet, but the payload contains CRDs that may define it",
                    cluster.context,
                    manifest.api_version(),
                    manifest.kind
                );
                findings.push(Finding::ok(Topic::Rights, message));
            }
            Ok(None) => {
                let message = format!(
                    "{}: the cluster does not serve {} {}",
                    cluster.context,
                    manifest.api_version(),
                    manifest.kind
                );
                let hint = format!(
                    "install its CRD or correct the apiVersion; list what the cluster serves: {} \
                     api-resources | grep {}",
                    cluster.kubectl, manifest.kind
                );
                findings.push(Finding::fail(Topic::Rights, message, hint));
            }
            Err(error) => {
                let message = format!("{}: API discovery failed for {}", cluster.context, manifest.kind);
                findings.push(Finding::warn(Topic::Rights, message, error.to_string()));
            }
        }
    }
    let everywhere = granted_everywhere(cluster, account, &questions).await;
    let answers = questions.iter().map(|question| ask(cluster, account, question, &everywhere));
    findings.extend(bounded(REVIEWS, answers).await);
    findings
}

/// The permissions that several namespaces need and that are granted cluster-wide: one review answers for all of them.
async fn granted_everywhere(cluster: &Cluster, daemon: &str, questions: &[Question]) -> BTreeSet<Permission> {
    let mut needed: BTreeMap<Permission, (&Question, usize)> = BTreeMap::new();
    for question in questions {
        for verb in question.verbs {
            needed.entry(question.permission(daemon, verb)).or_insert((question, 0)).1 += 1;
        }
    }
    let mut reviews = Vec::new();
    for (permission, (question, _)) in needed.into_iter().filter(|(_, (_, times))| *times > 1) {
        let question = Question { namespace: String::new(), ..question.clone() };
        reviews.push(async move {
            let user = format!("system:serviceaccount:{}", permission.0);
            allowed(cluster, &user, &question, permission.2).await.unwrap_or(false).then_some(permission)
        });
    }
    bounded(REVIEWS, reviews).await.into_iter().flatten().collect()
}

/// Where the daemon keeps the Leases of its members: where one was found, else in its own namespace, as
/// `deploy/install.yaml` has it.
fn lease_homes(objects: &[&Located], daemon: &str) -> BTreeSet<String> {
    objects.iter().map(|object| object.lease_namespace.clone().unwrap_or_else(|| daemon.into())).collect()
}

fn has_workloads(objects: &[&Located], namespace: &str) -> bool {
    let own = objects.iter().filter(|object| object.namespace == namespace);
    own.flat_map(|object| object.payload.iter().flatten())
        // Custom resources have pods, too, as a rule.
        .any(|manifest| {
            let is_custom = manifest.group.contains('.') && !manifest.group.ends_with(".k8s.io");
            is_custom || matches!(manifest.group.as_str(), "apps" | "batch")
        })
}

/// The account that an object's payload is applied as, if not as the daemon.
fn payload_account(object: &Located) -> Option<String> {
    Some(format!("{}:{}", object.namespace, object.account.as_ref()?))
}

/// What applying payloads as other accounts needs.
fn impersonation(objects: &[&Located]) -> Vec<Question> {
    let namespaces: BTreeSet<&String> = objects
        .iter()
        .filter(|object| payload_account(object).is_some())
        .map(|object| &object.namespace)
        .collect();
    let question = |namespace: &String| Question {
        resource: "serviceaccounts".into(),
        namespace: namespace.clone(),
        verbs: &["impersonate"],
        ..Question::default()
    };
    namespaces.into_iter().map(question).collect()
}

/// What the guard needs to watch pods, run trials, remove scheduling gates and replace pods on lost nodes.
fn guard(objects: &[&Located]) -> Vec<Question> {
    let guarded = objects.iter().filter(|one| one.object.spec.election.guard);
    let places: BTreeSet<_> = guarded.map(|one| (one.namespace.clone(), payload_account(one))).collect();
    let question = |(namespace, account)| Question {
        resource: "pods".into(),
        namespace,
        verbs: &PAYLOAD_VERBS,
        account,
        ..Question::default()
    };
    places.into_iter().map(question).collect()
}

/// What changing a database's role, probing it, halting it and founding it need.
async fn database(cluster: &Cluster, objects: &[&Located]) -> Vec<Question> {
    let mut questions = Vec::new();
    for one in objects {
        // A preset that cannot be loaded has a finding of its own.
        let Some(Ok(database)) = super::database::open(cluster, one, &[]).await else { continue };
        let mut need = |group: &str, resource: &str, subresource, verbs: &'static [&'static str]| {
            let (group, resource, namespace) = (group.into(), resource.into(), one.namespace.clone());
            questions.push(Question {
                group,
                resource,
                subresource,
                namespace,
                verbs,
                account: payload_account(one),
            });
        };
        need(&database.name.kind.group, &database.name.kind.plural, None, &["get", "patch"]);
        need("", "pods", Some("proxy"), &["get"]);
        need("", "pods", None, &["list", "delete"]);
        if one.object.spec.database.as_ref().is_some_and(|spec| spec.auto_rewind) {
            need("", "pods", Some("exec"), &["get", "create"]);
        }
        if database.site.waiting_jobs().is_some() {
            need("batch", "jobs", None, &["list", "delete"]);
        }
        if one.object.spec.database.as_ref().is_some_and(|spec| spec.preset_config_map.is_some()) {
            need("", "configmaps", None, &["get"]);
        }
    }
    questions
}

/// One manifest of every kind, namespace and account in the payloads.
fn kinds<'a>(objects: &[&'a Located]) -> Vec<(&'a Manifest, String, Option<String>)> {
    let mut seen = BTreeSet::new();
    let manifests = objects.iter().flat_map(|object| {
        let account = payload_account(object);
        object.payload.iter().flatten().map(move |manifest| {
            let namespace = manifest.namespace.clone().unwrap_or_else(|| object.namespace.clone());
            (manifest, namespace, account.clone())
        })
    });
    let is_new = |(manifest, namespace, account): &(&Manifest, String, Option<String>)| {
        seen.insert((manifest.api_version(), manifest.kind.clone(), namespace.clone(), account.clone()))
    };
    manifests.filter(is_new).collect()
}

/// What reading the objects of `spec.health.gates` needs, and gates of kinds that the cluster does not know.
async fn gates(cluster: &Cluster, objects: &[&Located]) -> (Vec<Question>, Vec<Finding>) {
    let (mut questions, mut findings) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    for object in objects {
        let gates = object.object.spec.settings().map(|settings| settings.health.gates).unwrap_or_default();
        for gate in gates {
            let namespace = gate.namespace.clone().unwrap_or_else(|| object.namespace.clone());
            if !seen.insert((gate.group.clone(), gate.version.clone(), gate.kind.clone(), namespace.clone()))
            {
                continue;
            }
            match resource(cluster, &gate.group, &gate.version, &gate.kind).await {
                Ok(Some((resource, scope))) => questions.push(Question {
                    group: resource.group,
                    resource: resource.plural,
                    namespace: if scope == Scope::Namespaced { namespace } else { String::new() },
                    verbs: &["get"],
                    ..Question::default()
                }),
                Ok(None) => {
                    let message = format!(
                        "{}: {}: the cluster does not serve the kind {}",
                        object.name, gate.path, gate.kind
                    );
                    let hint = format!(
                        "install its CRD or correct the apiVersion; list what the cluster serves: {} \
                         api-resources | grep {}",
                        cluster.kubectl, gate.kind
                    );
                    findings.push(Finding::fail(Topic::Rights, message, hint));
                }
                Err(error) => {
                    let message = format!("{}: API discovery failed for {}", object.name, gate.path);
                    findings.push(Finding::warn(Topic::Rights, message, error.to_string()));
                }
            }
        }
    }
    (questions, findings)
}

/// What reading the keys that sign deliveries to hooks, and the kubeconfigs of other clusters, needs.
fn secrets(objects: &[&Located]) -> Vec<Question> {
    let reads = |object: &&&Located| {
        let hooks = object.object.spec.settings().map(|settings| settings.hooks).unwrap_or_default();
        HookPoint::ALL.iter().any(|point| hooks.at(*point).is_some_and(|hook| hook.secret.is_some()))
            || object.object.spec.apply.kube_config.is_some()
    };
    let namespaces: BTreeSet<&str> =
        objects.iter().filter(reads).map(|object| object.namespace.as_str()).collect();
    let question = |namespace: &str| Question {
        resource: "secrets".into(),
        namespace: namespace.into(),
        verbs: &["get"],
        ..Question::default()
    };
    namespaces.into_iter().map(question).collect()
}

fn brings_crds(objects: &[&Located]) -> bool {
    objects
        .iter()
        .flat_map(|object| object.payload.iter().flatten())
        .any(|manifest| manifest.kind == "CustomResourceDefinition")
}

async fn resource(
    cluster: &Cluster,
    group: &str,
    version: &str,
    kind: &str,
) -> Result<Option<(ApiResource, Scope)>, ClusterError> {
    let kind = GroupVersionKind::gvk(group, version, kind);
    let found = async {
        match pinned_kind(&cluster.client, &kind).await {
            Ok((resource, capabilities)) => Ok(Some((resource, capabilities.scope))),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            Err(kube::Error::Discovery(_)) => Ok(None),
            Err(error) => Err(error),
        }
    };
    cluster.call(found).await
}

async fn ask(
    cluster: &Cluster,
    daemon: &str,
    question: &Question,
    everywhere: &BTreeSet<Permission>,
) -> Finding {
    let account = question.account.as_deref().unwrap_or(daemon);
    let user = format!("system:serviceaccount:{account}");
    let mut denied = Vec::new();
    for verb in question.verbs {
        if everywhere.contains(&question.permission(daemon, verb)) {
            continue;
        }
        match allowed(cluster, &user, question, verb).await {
            Ok(true) => {}
            Ok(false) => denied.push(*verb),
            Err(error) => {
                let message = format!("{}: cannot check the RBAC permissions of {account}", cluster.context);
                return Finding::warn(
                    Topic::Rights,
                    message,
                    format!(
                        "this check needs your kubeconfig user to create subjectaccessreviews, which \
                         failed: {error}"
                    ),
                );
            }
        }
    }
    let place = match question.namespace.as_str() {
        "" => "cluster-wide".to_string(),
        namespace => format!("in namespace {namespace}"),
    };
    let name = question.name();
    if denied.is_empty() {
        let who = question.account.as_deref().unwrap_or("the daemon");
        return Finding::ok(
            Topic::Rights,
            format!("{}: {who} has the required permissions on {name} {place}", cluster.context),
        );
    }
    let message = format!(
        "{}: ServiceAccount {account} lacks RBAC permission to {} {name} {place}",
        cluster.context,
        denied.join(", ")
    );
    Finding::fail(Topic::Rights, message, grant(cluster, account, question, &denied))
}

/// Kinds that the built-in role `edit` covers in full.
pub(crate) fn is_in_edit(group: &str, resource: &str) -> bool {
    let resources: &[&str] = match group {
        "" => &[
            "configmaps",
            "persistentvolumeclaims",
            "pods",
            "replicationcontrollers",
            "secrets",
            "serviceaccounts",
            "services",
        ],
        "apps" => &["daemonsets", "deployments", "replicasets", "statefulsets"],
        "autoscaling" => &["horizontalpodautoscalers"],
        "batch" => &["cronjobs", "jobs"],
        "networking.k8s.io" => &["ingresses", "networkpolicies"],
        "policy" => &["poddisruptionbudgets"],
        _ => &[],
    };
    resources.contains(&resource)
}

/// The commands that give the rights: for all of a namespace's payloads at once where `edit` does that, as
/// docs/install.md has it.
fn grant(cluster: &Cluster, account: &str, question: &Question, denied: &[&str]) -> String {
    let role = format!("flagship-{}", question.name().replace('/', "-"));
    let verbs = denied.join(",");
    let resource = question.name();
    let kubectl = &cluster.kubectl;
    match question.namespace.as_str() {
        "" => format!(
            "{kubectl} create clusterrole {role} --verb={verbs} --resource={resource} && {kubectl} create clusterrolebinding {role} --clusterrole={role} --serviceaccount={account}"
        ),
        namespace if is_in_edit(&question.group, &question.resource) => format!(
            "{kubectl} create rolebinding {} --namespace {namespace} --clusterrole=edit --serviceaccount={account}",
            question.account.as_deref().and_then(|account| account.split(':').nth(1)).map_or_else(
                || "kube-vip-multi-cluster-payloads".to_owned(),
                |account| format!("{account}-payloads")
            )
        ),
        namespace => format!(
            "{kubectl} -n {namespace} create role {role} --verb={verbs} --resource={resource} && {kubectl} -n {namespace} create rolebinding {role} --role={role} --serviceaccount={account}"
        ),
    }
}

/// Whether the identity that applies this payload may retain PersistentVolumes. No, if that cannot be found out.
pub(super) async fn may_retain_volumes(cluster: &Cluster, object: &Located, daemon: &str) -> bool {
    let user = format!("system:serviceaccount:{}", payload_account(object).as_deref().unwrap_or(daemon));
    let question = Question { resource: "persistentvolumes".into(), ..Question::default() };
    allowed(cluster, &user, &question, "patch").await.unwrap_or(false)
}

async fn allowed(
    cluster: &Cluster,
    user: &str,
    question: &Question,
    verb: &str,
) -> Result<bool, ClusterError> {
    let attributes = ResourceAttributes {
        group: Some(question.group.clone()),
        resource: Some(question.resource.clone()),
        subresource: question.subresource.map(Into::into),
        namespace: Some(question.namespace.clone()),
        verb: Some(verb.into()),
        ..ResourceAttributes::default()
    };
    // A real request carries these groups; role bindings may name them.
    let namespace = user.split(':').nth(2).unwrap_or_default();
    let groups = [
        "system:serviceaccounts".to_string(),
        format!("system:serviceaccounts:{namespace}"),
        "system:authenticated".to_string(),
    ];
    let review = SubjectAccessReview {
        spec: SubjectAccessReviewSpec {
            user: Some(user.into()),
            groups: Some(groups.into()),
            resource_attributes: Some(attributes),
            ..SubjectAccessReviewSpec::default()
        },
        ..SubjectAccessReview::default()
    };
    let api: Api<SubjectAccessReview> = Api::all(cluster.client.clone());
    let answer = cluster.call(api.create(&PostParams::default(), &review)).await?;
    Ok(answer.status.is_some_and(|status| status.allowed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_hint_binds_edit_where_that_is_enough() {
        let cluster = crate::cluster::testing::cluster_at("http://127.0.0.1:1");
        let hint = |group: &str, resource: &str, namespace: &str| {
            let (group, resource, namespace) = (group.into(), resource.into(), namespace.into());
            let question = Question { group, resource, namespace, verbs: &["get"], ..Question::default() };
            grant(&cluster, "system:daemon", &question, &["get"])
        };
        let edit = "kubectl --context newyork create rolebinding kube-vip-multi-cluster-payloads --namespace shop \
                    --clusterrole=edit --serviceaccount=system:daemon";
        assert_eq!(hint("apps", "deployments", "shop"), edit);
        assert_eq!(hint("", "pods", "shop"), edit);
        assert!(
            hint("cilium.io", "networkpolicies", "shop")
                .contains("-n shop create role flagship-networkpolicies")
        );
        assert!(hint("coordination.k8s.io", "leases", "shop").contains("--resource=leases"));
        assert!(hint("", "namespaces", "").contains("create clusterrole "));
        let documented = include_str!("../../../../docs/install.md").replace("\\\n  ", "");
        let documented = documented.replace("NAMESPACE", "shop");
        let words = edit.replace(" --context newyork", "");
        let begin = words.split(" --serviceaccount").next().unwrap();
        assert!(documented.contains(begin), "{begin}");
    }
}
