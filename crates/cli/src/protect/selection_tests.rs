use super::*;
use crate::application::objects::id_of;

fn object(api_version: &str, kind: &str, name: &str, rest: &Value) -> Value {
    let mut object =
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "shop"}});
    object["metadata"]["managedFields"] =
        json!([{"manager": "kubectl-create", "fieldsV1": {"f:imagePullSecrets": {}}}]);
    json_patch::merge(&mut object, rest);
    object
}

fn deployment(name: &str, pod: &Value) -> Value {
    let template = json!({"metadata": {"labels": {"app": name, "team": "shop"}}, "spec": pod});
    object("apps/v1", "Deployment", name, &json!({"spec": {"replicas": 3, "template": template}}))
}

fn service(name: &str, selector: &Value) -> Value {
    object("v1", "Service", name, &json!({"spec": {"selector": selector}}))
}

fn ingress(name: &str, services: &[&str]) -> Value {
    let paths: Vec<_> = services.iter().map(|name| json!({"backend": {"service": {"name": name}}})).collect();
    let spec = json!({"rules": [{"http": {"paths": paths}}], "tls": [{"secretName": "tls"}]});
    object("networking.k8s.io/v1", "Ingress", name, &json!({"spec": spec}))
}

/// The application `web`, with a neighbour `blog` that shares nothing.
fn namespace() -> Vec<Value> {
    let pod = json!({"serviceAccountName": "web", "volumes": [{"persistentVolumeClaim": {"claimName": "data"}}],
        "containers": [{"envFrom": [{"configMapRef": {"name": "config"}}, {"secretRef": {"name": "db"}}]}]});
    let web = json!({"matchLabels": {"app": "web"}});
    let mut all = vec![
        deployment("web", &pod),
        deployment("blog", &json!({})),
        service("web", &json!({"app": "web"})),
        service("blog", &json!({"app": "blog"})),
        ingress("web", &["web"]),
        object(
            "v1",
            "Pod",
            "web-1",
            &json!({"metadata": {"labels": {"app": "web"}, "ownerReferences": [{"kind": "ReplicaSet"}]}, "spec": pod}),
        ),
        object(
            "autoscaling/v2",
            "HorizontalPodAutoscaler",
            "web",
            &json!({"spec": {"scaleTargetRef": {"kind": "Deployment", "name": "web"}}}),
        ),
        object("policy/v1", "PodDisruptionBudget", "web", &json!({"spec": {"selector": web}})),
        object("v1", "ServiceAccount", "web", &json!({"imagePullSecrets": [{"name": "pull"}]})),
    ];
    let plain = [
        ("ConfigMap", "config"),
        ("Secret", "db"),
        ("Secret", "tls"),
        ("Secret", "pull"),
        ("PersistentVolumeClaim", "data"),
    ];
    all.extend(plain.map(|(kind, name)| object("v1", kind, name, &json!({}))));
    all
}

/// Later objects replace those of [`namespace`].
fn select(more: &[Value], take_over: bool) -> (Selection, Vec<Value>) {
    let live: Objects =
        namespace().iter().chain(more).map(|object| (id_of(object, ""), object.clone())).collect();
    let fleets = BTreeMap::from([("shop.blog".into(), "blog".into())]);
    let facts = Facts { live: &live, fleets: &fleets, needed_by_fleets: &BTreeSet::new(), take_over };
    let mut roots = live.clone();
    roots.retain(|id, _| id.kind == "Deployment" && id.name == "web");
    let selection = facts.complete(facts.attach(roots));
    let manifests = facts.manifests(&selection);
    (selection, manifests)
}

fn names<'a>(ids: impl Iterator<Item = &'a ObjectId>) -> String {
    listed(ids.map(|id| format!("{}/{}", id.kind, id.name)))
}

#[test]
fn a_workload_brings_what_it_needs_and_nothing_of_its_neighbour() {
    let (selection, manifests) = select(&[], false);
    assert_eq!(
        names(selection.payload.keys()),
        "ConfigMap/config, PersistentVolumeClaim/data, Secret/db, Secret/pull, Secret/tls, Service/web, ServiceAccount/web, \
         Deployment/web, HorizontalPodAutoscaler/web, Ingress/web, PodDisruptionBudget/web"
    );
    assert!(
        selection.errors.is_empty() && selection.warnings.is_empty() && selection.left_out.is_empty(),
        "{selection:?}"
    );
    // Without it, the adoption would reset the field to 1.
    assert!(manifests.iter().any(|manifest| manifest["spec"]["replicas"] == 3));
}

#[test]
fn what_others_rely_on_is_never_in_the_payload() {
    let blog = deployment(
        "blog",
        &json!({"imagePullSecrets": [{"name": "pull"}], "volumes": [{"configMap": {"name": "config"}}]}),
    );
    let owned = json!({"metadata": {"ownerReferences": [{"kind": "ExternalSecret", "name": "db"}]}});
    let deny = object("networking.k8s.io/v1", "NetworkPolicy", "deny", &json!({"spec": {"podSelector": {}}}));
    let binding = json!({"subjects": [{"kind": "ServiceAccount", "name": "web"}], "roleRef": {"kind": "ClusterRole", "name": "view"}});
    let binding = object("rbac.authorization.k8s.io/v1", "RoleBinding", "view", &binding);
    let (selection, _) = select(
        &[blog, object("v1", "Secret", "db", &owned), ingress("site", &["web", "blog"]), deny, binding],
        false,
    );
    assert_eq!(
        names(selection.left_out.keys()),
        "ConfigMap/config, Secret/db, Secret/pull, Secret/tls, Ingress/site, NetworkPolicy/deny, RoleBinding/view"
    );
    let payload = names(selection.payload.keys());
    assert!(
        !payload.contains("Secret") && !payload.contains("site") && !payload.contains("deny"),
        "{payload}"
    );
    assert!(selection.errors.is_empty(), "{selection:?}");

    let account = object("v1", "ServiceAccount", "default", &json!({"imagePullSecrets": [{"name": "pull"}]}));
    let (selection, _) = select(&[deployment("web", &json!({})), account], false);
    assert_eq!(names(selection.left_out.keys()), "Secret/pull, ServiceAccount/default");
}

#[test]
fn an_application_that_cannot_move_alone_is_refused() {
    let mounts = json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]});
    let owned = json!({"metadata": {"labels": {MULTICLUSTER_LABEL: "shop.blog"}}});
    for (more, expected) in [
        (
            service("all", &json!({"team": "shop"})),
            "Service shop/all also selects the pods of Deployment shop/blog",
        ),
        (deployment("blog", &mounts), "shop/data is also mounted by Deployment shop/blog"),
        (object("v1", "ConfigMap", "config", &owned), "already belongs to the application blog"),
        (
            deployment("web", &json!({"volumes": [{"secret": {"secretName": "gone"}}]})),
            "Secret shop/gone does not exist",
        ),
    ] {
        let errors = select(&[more], false).0.errors;
        assert!(errors.len() == 1 && errors[0].contains(expected), "{expected}: {errors:?}");
    }
    let mut set = deployment("web", &json!({}));
    set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
    let backup =
        deployment("blog", &json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data-web-0"}}]}));
    assert!(
        select(&[set, backup], false).0.errors[0]
            .contains("data-web-0 is also mounted by Deployment shop/blog")
    );
    let finished = object("v1", "Pod", "restore", &json!({"spec": mounts, "status": {"phase": "Succeeded"}}));
    assert_eq!(select(&[finished], false).0.errors, [""; 0]);
}

#[test]
fn a_deployment_tool_has_to_let_go_first() {
    for (marks, tool) in [
        (json!({"annotations": {"meta.helm.sh/release-name": "web"}}), "Helm release web"),
        (json!({"labels": {"kustomize.toolkit.fluxcd.io/name": "apps"}}), "Flux Kustomization apps"),
        (
            json!({"annotations": {"argocd.argoproj.io/tracking-id": "web:apps/Deployment:shop/web"}}),
            "Argo CD Application web",
        ),
    ] {
        let mut managed = namespace();
        managed.iter_mut().for_each(|object| json_patch::merge(&mut object["metadata"], &marks));
        let errors = select(&managed, false).0.errors;
        assert!(errors.len() == 1 && errors[0].starts_with(tool), "{errors:?}");

        let (selection, manifests) = select(&managed, true);
        assert!(selection.errors.is_empty() && selection.left_out.is_empty(), "{selection:?}");
        assert!(manifests.iter().all(|manifest| deployer(&metadata(manifest)).is_none()), "{manifests:?}");
    }
}
