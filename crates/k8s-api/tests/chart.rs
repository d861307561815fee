//! The templates of the Helm chart are the files of `deploy/`, with values put in at the places named here.
//!
//! `UPDATE=1 cargo test --test chart` writes them anew. `testing/e2e/tests/deploy` gives them to the real Helm.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

const KEEP: &str = "  annotations:\n    helm.sh/resource-policy: keep\n";

fn path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy").join(file)
}

fn read(file: &str) -> String {
    fs::read_to_string(path(file)).unwrap_or_else(|error| panic!("deploy/{file}: {error}"))
}

/// A manifest on its way to a template.
struct Template(String);

impl Template {
    /// Without its comments, which speak of kubectl.
    fn of(file: &str) -> Self {
        Self(read(file).split_inclusive('\n').filter(|line| !line.trim_start().starts_with('#')).collect())
    }

    fn replace(self, old: &str, new: &str) -> Self {
        assert_eq!(self.0.matches(old).count(), 1, "the chart has a value for this one place: {old}");
        Self(self.0.replace(old, new))
    }

    fn after(self, place: &str, more: &str) -> Self {
        self.replace(place, &format!("{place}{more}"))
    }

    fn within(self, action: &str) -> Self {
        Self(block(action, &self.0))
    }
}

fn block(action: &str, lines: &str) -> String {
    ["{{- ", action, " }}\n", lines, "{{- end }}\n"].concat()
}

/// A field that is left out unless the value of the same name in `values` is set.
fn field(indent: usize, name: &str, values: &str) -> String {
    block(&format!("with {values}.{name}"), &format!("{:indent$}{name}: {{{{ toJson . }}}}\n", ""))
}

fn manager() -> Template {
    let resources = "resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 1Gi";
    let pod_security = "securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault";
    let container_security = "securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]";
    let fleet = r#"              - secret:
                  name: {{ quote .secretName }}
                  optional: true
                  items:
                    - {key: ca.crt, path: {{ printf "%s/%s/ca.crt" .callsign .member | quote }}}
                    - {key: tls.crt, path: {{ printf "%s/%s/tls.crt" .callsign .member | quote }}}
                    - {key: tls.key, path: {{ printf "%s/%s/tls.key" .callsign .member | quote }}}
                    - {key: trust.crt, path: {{ printf "%s/%s/trust.crt" .callsign .member | quote }}}
                    - {key: crl.pem, path: {{ printf "%s/%s/crl.pem" .callsign .member | quote }}}
"#;
    Template::of("manager.yaml")
        .replace("replicas: 2", "replicas: {{ .Values.replicas }}")
        .replace(concat!("flagship:", env!("CARGO_PKG_VERSION")), r#"{{ include "flagship.image" . }}"#)
        .replace("IfNotPresent", "{{ .Values.image.pullPolicy }}")
        .replace("\n        kubernetes.io/os: linux", " {{ toJson .Values.nodeSelector }}")
        .replace(resources, "resources: {{ toJson .Values.resources }}")
        .replace(pod_security, r#"securityContext: {{ include "flagship.podSecurityContext" . }}"#)
        .replace(container_security, r#"securityContext: {{ include "flagship.securityContext" . }}"#)
        .after("\n      labels:\n", &block("with .Values.podLabels", "{{- toYaml . | nindent 8 }}\n"))
        .after("enableServiceLinks: false\n", &field(6, "affinity", ".Values"))
        .after("annotations:\n", &block("with .Values.podAnnotations", "{{- toYaml . | nindent 8 }}\n"))
        .after("enableServiceLinks: false\n", &field(6, "imagePullSecrets", ".Values"))
        .after("tolerations:\n", &block("range .Values.tolerations", "        - {{ toJson . }}\n"))
        .after("=:8080\n", &block("range .Values.extraArgs", "            - {{ quote . }}\n"))
        // In parentheses, as the values of an earlier release have no `lockdown` under `--reuse-values`.
        .after("=:8080\n", &block("range (.Values.lockdown).allowedHookURLs", &flag("allow-hook-url")))
        .after(
            "=:8080\n",
            &block("with (.Values.lockdown).defaultServiceAccount", &flag("default-service-account")),
        )
        .after("=:8080\n", &block("range (.Values.cluster).peers", &flag("peer")))
        .after("=:8080\n", &block("with (.Values.cluster).address", &flag("cluster-address")))
        .after("=:8080\n", &block("with (.Values.cluster).name", &flag("cluster-name")))
        .after("path: cluster/crl.pem}\n", &block("range .Values.extraFleets", fleet))
}

/// An argument of the daemon with the current value.
fn flag(name: &str) -> String {
    format!("            - {{{{ print \"--{name}=\" . | quote }}}}\n")
}

fn rbac() -> Template {
    let all = Template::of("rbac.yaml").0;
    let (own, payloads) = all.split_at(all.rfind("---\n").expect("the binding for payloads is the last"));
    let payloads = Template(payloads.into()).replace("namespace: default", "namespace: {{ quote . }}");
    Template([own, &payloads.within("range .Values.namespaces").0].concat())
}

fn service() -> Template {
    let value = |indent, name| field(indent, name, ".Values.service");
    let spec = ["loadBalancerIP", "loadBalancerClass", "loadBalancerSourceRanges", "externalTrafficPolicy"];
    Template::of("service.yaml")
        .after("metadata:\n", &value(2, "annotations"))
        .after("labels:\n", &block("with .Values.service.labels", "{{- toYaml . | nindent 4 }}\n"))
        .after("spec:\n", &spec.map(|name| value(2, name)).concat())
        .after("targetPort: 9990\n", &value(6, "nodePort"))
        .replace("type: LoadBalancer", "type: {{ .Values.service.type }}")
}

fn follow() -> Template {
    let objects = Template::of("extra/follow.yaml").0;
    let objects = objects.replace("metadata:\n", "metadata:\n  namespace: {{ quote . }}\n");
    Template(format!("---\n{objects}")).within("range (.Values.follow).namespaces")
}

/// Helm makes the namespace of a release itself. It stays in any case, as the certificates are in it.
fn namespace() -> Template {
    Template::of("namespace.yaml")
        .after("metadata:\n", KEEP)
        .within(r#"if ne .Release.Namespace "kube-vip-multi-cluster-system""#)
}

/// A template, because Helm never upgrades what is in `crds/`. Kept, because all MultiClusters would go with it.
fn crd() -> Template {
    let yaml = flagship_k8s_api::crd_yaml().expect("the CRD");
    let (_, body) = yaml.split_once('\n').expect("a comment, then the CRD");
    Template(body.replace("{{", r#"{{ "{{" }}"#)).after("\nmetadata:\n", KEEP)
}

#[test]
fn the_templates_are_the_manifests_with_values() {
    let fencing = Template::of("extra/fencing.yaml").within("if .Values.fencing");
    let head = "{{/* Generated from the manifests in deploy: UPDATE=1 cargo test --test chart */}}\n";
    for (name, Template(text)) in [
        ("namespace", namespace()),
        ("rbac", rbac()),
        ("manager", manager()),
        ("service", service()),
        ("guard", Template::of("guard.yaml")),
        ("fencing", fencing),
        ("follow", follow()),
        ("crd", crd()),
    ] {
        is_fresh(&format!("chart/templates/{name}.yaml"), &format!("{head}{text}"));
    }
}

/// A chart can read no file outside of its directory.
#[test]
fn the_chart_has_a_copy_of_the_rules() {
    let head = "# Generated from deploy/observability/rules.yaml: UPDATE=1 cargo test --test chart\n";
    is_fresh("chart/rules.yaml", &format!("{head}{}", Template::of("observability/rules.yaml").0));
}

fn is_fresh(file: &str, text: &str) {
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path(file), text).expect("a file of the chart can be written");
    }
    assert!(read(file) == text, "deploy/{file} is stale: UPDATE=1 cargo test --test chart");
}

#[test]
fn the_chart_has_the_version_of_the_daemon() {
    let chart: Value = serde_saphyr::from_str(&read("chart/Chart.yaml")).unwrap();
    assert_eq!([&chart["version"], &chart["appVersion"]], [env!("CARGO_PKG_VERSION"); 2]);
}
