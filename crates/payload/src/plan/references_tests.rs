use super::*;
use crate::manifest::{SourceText, parse};
use crate::model::catalog::Catalog;
use crate::model::owner::{Owner, Reach};
use crate::plan::creators::{Creation, Creators};

fn plan(payload: &str) -> Plan {
    let manifests = parse(&[SourceText { origin: "spec.payload".into(), text: payload.into() }]).unwrap();
    let (catalog, _) = Catalog::without_cluster(&manifests, &[]);
    let owner = Owner { namespace: "shop".into(), name: "newyork".into() };
    Plan::build(manifests, &catalog, owner, Reach { cross_namespace: true }).unwrap()
}

/// The names of the objects that must exist beforehand; with `?` if the payload may create them.
fn needed(payload: &str) -> Vec<String> {
    let plan = plan(payload);
    let creators = Creators::new(&plan, false);
    let name = |reference: Reference| match creators.creation(&reference.to) {
        Creation::Certain => None,
        Creation::Possible(_) => Some(format!("{}?", reference.to.name)),
        Creation::Never => Some(reference.to.name),
    };
    references(&plan).into_iter().filter_map(name).collect()
}

fn object(api_version: &str, kind: &str, name: &str, rest: &str) -> String {
    format!("---\n{{apiVersion: {api_version}, kind: {kind}, metadata: {{name: {name}}}, {rest}}}\n")
}

const WEB: &str = r"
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
";

fn with(more: &str) -> Vec<String> {
    needed(&format!("{WEB}{more}"))
}

#[test]
fn a_pods_references_are_found_wherever_they_are_named() {
    assert_eq!(needed(WEB), ["settings", "uploads", "password", "tls"]);
}

#[test]
fn known_creators_cover_only_the_objects_they_name() {
    for creator in [
        object("v1", "Secret", "tls", ""),
        object("cert-manager.io/v1", "Certificate", "site", "spec: {secretName: tls}"),
        object("external-secrets.io/v1", "ExternalSecret", "site", "spec: {target: {name: tls}}"),
        object("external-secrets.io/v1", "ExternalSecret", "tls", "spec: {}"),
        object("bitnami.com/v1alpha1", "SealedSecret", "tls", "spec: {}"),
    ] {
        assert_eq!(with(&creator), ["settings", "uploads", "password"], "{creator}");
    }
    let merges =
        object("external-secrets.io/v1", "ExternalSecret", "tls", "spec: {target: {creationPolicy: Merge}}");
    assert_eq!(with(&merges), needed(WEB));
    assert_eq!(with(&object("monitoring.coreos.com/v1", "ServiceMonitor", "web", "")), needed(WEB));
}

#[test]
fn unknown_controllers_and_roles_silence_nothing() {
    let all = ["settings?", "uploads?", "password?", "tls?"];
    assert_eq!(with(&object("example.org/v1", "Database", "db", "")), all);
    let rbac = "rbac.authorization.k8s.io/v1";
    let binding = object(rbac, "RoleBinding", "b", "roleRef: {kind: Role, name: r}");
    assert_eq!(with(&binding), all);
    let role = object(rbac, "Role", "r", "rules: [{resources: [secrets], verbs: [create]}]");
    assert_eq!(with(&(role + &binding)), ["settings", "uploads", "password?", "tls?"]);
}

#[test]
fn only_a_secrets_driver_may_create_secrets_on_mount() {
    let store = "      - {name: s, csi: {driver: secrets-store.csi.k8s.io, volumeAttributes: {secretProviderClass: v}}}\n";
    assert_eq!(with(store), ["settings", "uploads", "password?", "tls?"]);
    let spec = "spec: {secretObjects: [{secretName: tls}]}";
    let class = object("secrets-store.csi.x-k8s.io/v1", "SecretProviderClass", "v", spec);
    assert_eq!(with(&format!("{store}{class}")), ["settings", "uploads", "password", "tls?"]);
    assert_eq!(with("      - {name: s, csi: {driver: smb.csi.k8s.io}}\n"), needed(WEB));
}

#[test]
fn only_a_resource_that_names_a_volume_may_create_it() {
    let creation = |rest| {
        let plan = plan(&object("example.org/v1", "Disk", "disk", rest));
        Creators::new(&plan, false).creation(&ObjectId::new("", "PersistentVolume", "", "archive"))
    };
    assert_eq!(creation("spec: {}"), Creation::Never);
    assert!(matches!(creation("spec: {volume: archive}"), Creation::Possible(_)));
}

#[test]
fn gateways_need_the_secrets_of_listeners_that_terminate_tls() {
    let listeners = "spec: {listeners: [{tls: {certificateRefs: [{name: a}, {name: b, namespace: certs, kind: Secret}, \
                     {name: c, group: example.org, kind: Vault}]}}, {tls: {mode: Passthrough, certificateRefs: [{name: d}]}}]}";
    let found = references(&plan(&object("gateway.networking.k8s.io/v1", "Gateway", "edge", listeners)));
    let found: Vec<_> = found.iter().map(|reference| (reference.to.to_string(), reference.usage)).collect();
    assert_eq!(found, [("Secret certs/b".into(), Usage::Tls), ("Secret shop/a".into(), Usage::Tls)]);
}

#[test]
fn cert_manager_issues_annotated_certificates_where_it_is_installed() {
    let ingress = plan(
        "{apiVersion: networking.k8s.io/v1, kind: Ingress, spec: {tls: [{secretName: site}]}, \
         metadata: {name: i, annotations: {cert-manager.io/cluster-issuer: acme}}}",
    );
    let creation =
        |installed| Creators::new(&ingress, installed).creation(&ObjectId::new("", "Secret", "shop", "site"));
    assert_eq!(creation(true), Creation::Certain);
    assert!(matches!(creation(false), Creation::Possible(by) if by.contains("not installed")));
}

#[test]
fn the_pvcs_of_a_stateful_set_and_suspended_workloads_need_nothing() {
    let set =
        object("apps/v1", "StatefulSet", "db", "spec: {volumeClaimTemplates: [{metadata: {name: data}}]}");
    let backup = |claim: &str, suspend: bool| {
        let pod = format!("{{volumes: [{{name: v, persistentVolumeClaim: {{claimName: {claim}}}}}]}}");
        let spec =
            format!("spec: {{suspend: {suspend}, jobTemplate: {{spec: {{template: {{spec: {pod}}}}}}}}}");
        needed(&format!("{set}{}", object("batch/v1", "CronJob", "backup", &spec)))
    };
    assert!(backup("data-db-0", false).is_empty());
    assert_eq!(backup("data-db-x", false), ["data-db-x"]);
    assert!(backup("data-db-x", true).is_empty());
}

#[test]
fn classes_have_no_namespace_and_an_empty_name_is_none() {
    let targets = |payload: String| -> Vec<_> {
        references(&plan(&payload)).iter().map(|reference| reference.to.to_string()).collect()
    };
    let set = |class: &str| {
        let spec = format!("spec: {{volumeClaimTemplates: [{{spec: {{storageClassName: {class}}}}}]}}");
        targets(object("apps/v1", "StatefulSet", "db", &spec))
    };
    assert_eq!(set("fast"), ["StorageClass.storage.k8s.io fast"]);
    assert!(set("''").is_empty());
    let ingress = object("networking.k8s.io/v1", "Ingress", "i", "spec: {ingressClassName: nginx}");
    assert_eq!(targets(ingress), ["IngressClass.networking.k8s.io nginx"]);
}
