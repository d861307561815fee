use super::*;
use crate::manifest::{SourceText, parse};

fn manifests(yaml: &str) -> Vec<Manifest> {
    parse(&[SourceText { origin: "spec.payload".into(), text: yaml.into() }]).unwrap()
}

#[test]
fn kubernetes_own_kinds_have_their_plural_and_scope() {
    let catalog = Catalog::builtin();
    for (group, version, kind, plural, namespaced) in [
        ("", "v1", "Endpoints", "endpoints", true),
        ("", "v1", "Namespace", "namespaces", false),
        ("networking.k8s.io", "v1", "Ingress", "ingresses", true),
        ("networking.k8s.io", "v1", "NetworkPolicy", "networkpolicies", true),
        ("rbac.authorization.k8s.io", "v1", "ClusterRole", "clusterroles", false),
        ("apiextensions.k8s.io", "v1", "CustomResourceDefinition", "customresourcedefinitions", false),
    ] {
        let known = catalog.get(group, version, kind).unwrap();
        assert_eq!((known.resource.plural.as_str(), known.namespaced), (plural, namespaced), "{kind}");
    }
    assert_eq!(catalog.api_versions_of("HorizontalPodAutoscaler"), ["autoscaling/v2", "autoscaling/v1"]);
}

const DEFINITION: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: worlds.example.org}
spec:
  group: example.org
  scope: Cluster
  names: {kind: World, plural: worlds}
  versions: [{name: v1, served: true}]
";

#[test]
fn what_nobody_knows_is_a_custom_resource_unless_its_group_is_kubernetes_own() {
    let payload = manifests(
        "
{apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: a}}
---
{apiVersion: cert-manager.io/v1, kind: Certificate, metadata: {name: b}}
---
{apiVersion: cert-manager.io/v2, kind: Certificate, metadata: {name: c}}
---
{apiVersion: example.org/v1, kind: World, metadata: {name: a}}
---
{apiVersion: networking.k8s.io/v1beta1, kind: Ingress, metadata: {name: a}}
---
{apiVersion: app/v1, kind: Deployment, metadata: {name: a}}
---
{apiVersion: kube-vip.io/v1alpha1, kind: MultiCluster, metadata: {name: a}}
",
    );
    let (catalog, assumed) = Catalog::without_cluster(&payload, &manifests(DEFINITION));
    let assumed: Vec<_> = assumed.into_iter().map(|kind| kind.resource.api_version).collect();
    assert_eq!(assumed, ["cert-manager.io/v1", "cert-manager.io/v2"]);
    assert!(catalog.get("cert-manager.io", "v2", "Certificate").unwrap().namespaced);
    assert!(!catalog.get("example.org", "v1", "World").unwrap().namespaced, "its definition says so");
    assert!(catalog.get("kube-vip.io", "v1alpha1", "MultiCluster").is_some());
    assert_eq!(catalog.get("networking.k8s.io", "v1beta1", "Ingress"), None);
    assert_eq!(catalog.get("app", "v1", "Deployment"), None);
}

#[test]
fn a_version_that_the_payloads_own_definition_does_not_have_is_not_assumed() {
    let payload = manifests(&format!(
        "{DEFINITION}---\n{{apiVersion: example.org/v2, kind: World, metadata: {{name: a}}}}"
    ));
    assert_eq!(Catalog::without_cluster(&payload, &[]).1, []);
}
