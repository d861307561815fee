//! `flagship payload lint` and `render` on files: what people write, and what is said to it.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use crate::support::{said, text};
use flagship_cli::Exit;
use serde_json::Value;

const WEB: &str = "
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: 'web:1', env: [{name: SWITCH, value: 'on'}, {name: MODE, value: '0644'}]}]}
";
const PAGES: &str = "
apiVersion: v1
kind: ConfigMap
metadata: {name: pages}
data: {index.html: \"<h1>\\n  Hello: all # of you\\n</h1>\\n\", empty: ''}
";

/// What a verb says of one file, with its exit code.
async fn of_file(verb: &str, yaml: &str, args: &[&str]) -> (Exit, String) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("shop.yaml");
    std::fs::write(&file, yaml).unwrap();
    let (exit, text) = said(&[&["payload", verb, "-f", text(&file)], args].concat()).await;
    (exit, text.replace(&file.display().to_string(), "FILE"))
}

fn multicluster(name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: kube-vip.io/v1alpha1\nkind: MultiCluster\nmetadata: {{name: {name}, namespace: shop}}\nspec:\n  callsign: f\n{spec}"
    )
}

fn indented(yaml: &str) -> String {
    yaml.lines().map(|line| format!("    {line}\n")).collect()
}

/// What people get wrong most, with what they are told.
#[tokio::test]
async fn the_usual_mistakes_are_named_with_their_place_and_a_way_out() {
    let wrong = [
        (
            "kind: ConfigMap\napiVersion: v1\nmetadata:\n\tname: a\n",
            "FILE, document 1, line 4, column 2: tabs are not allowed here: indent with spaces",
        ),
        (
            "{apiVersion: v1, kind: Deployment, metadata: {name: a}}",
            "Kubernetes has no kind Deployment in v1: use apiVersion apps/v1",
        ),
        (
            "{apiVersion: networking.k8s.io/v1beta1, kind: Ingress, metadata: {name: a}}",
            "FILE, document 1 (line 1): Kubernetes has no kind Ingress in networking.k8s.io/v1beta1: use apiVersion networking.k8s.io/v1",
        ),
        (
            "{apiVersion: apps/v1, kind: Deplyoment, metadata: {name: a}}",
            "no kind Deplyoment in apps/v1: correct the kind and apiVersion",
        ),
        ("{apiVersion: v1, kind: ConfigMap, metadata: {nmae: a}}", "the ConfigMap has no metadata.name"),
        ("{apiVersion: v1, kind: ConfigMap, metadata: {name: 2024}}", "set it to a string (quote numbers)"),
        ("{apiVersion: batch/v1, kind: Job, metadata: {generateName: a-}}", "set metadata.name"),
        (
            &format!("{PAGES}---{PAGES}"),
            "document 2 (line 6): ConfigMap default/pages is already defined in FILE, document 1",
        ),
        (
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: one}}\n---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: two}}",
            "ConfigMap one/a is not in the MultiCluster's namespace default: remove its metadata.namespace, or start the daemon with --allow-cross-namespace",
        ),
        ("{apiVersion: v1, kind: Namespace, metadata: {name: a}}", "is cluster-scoped"),
        (
            "{apiVersion: v1, kind: ConfigMap, metadata: {name: {{ .Values.name }}}}",
            "FILE, document 1, line 1",
        ),
        ("# nothing yet\n", "no Kubernetes objects found in FILE: a payload needs at least one"),
        (
            &multicluster("a", "  payload:\n    kind: ConfigMap\n"),
            "spec.payload: must be a string: use `payload: |`",
        ),
        (&multicluster("a", ""), "the payload is empty"),
        (&multicluster("a", "  elction: {}\n"), "spec.elction: unknown field: did you mean election?"),
        (&multicluster("a", "  mode: Quorum\n"), "spec.mode: unknown field: move it under election"),
        (&multicluster("a", "  election: {mode: quorum}\n"), "expected one of Availability, Quorum"),
        (
            &multicluster("a", "  election: {failbackDelay: 45}\n"),
            "spec.election.failbackDelay: is a number: expected a duration with a unit, such as 45s",
        ),
        (&multicluster("a", "  health: {promoteTimeout: 0}\n"), "such as 0s"),
        (&multicluster("a", "  fleet: ['https://a:1']\n"), "spec.fleet[0]: is a URL: remove https://"),
        (&multicluster("a", "  fleet: a\n"), "spec.fleet: is a string: expected a list"),
        (&multicluster("a", &format!("  payload: >\n{}", indented(WEB))), "`payload: |`"),
        (
            &multicluster("a", "").replace("MultiCluster", "Multicluster"),
            "kind: is Multicluster: expected MultiCluster",
        ),
        (&multicluster("a", "").replace("kube-vip", "kubevip"), "expected kube-vip.io/v1alpha1"),
        (
            &format!("{WEB}  replica: 3\n"),
            "Deployment default/web: spec.replica: unknown field: did you mean replicas?",
        ),
        (
            "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {}}",
            "spec.template: is required",
        ),
        (
            "{apiVersion: v1, kind: Secret, metadata: {name: a}, data: {a: 'b c'}}",
            "data.a: is not valid: expected base64",
        ),
        (&multicluster("a", "  payloadFrom: [{}]\n"), "spec.payloadFrom[0]: set exactly one of"),
    ];
    let mut unexpected = String::new();
    for (yaml, expected) in wrong {
        let (exit, text) = of_file("lint", yaml, &[]).await;
        let is_told = text.contains(expected) && text.ends_with(" failed: the payload is invalid\n");
        if exit != Exit::Failure || !is_told {
            unexpected += &format!("{yaml}\n  expected: {expected}\n{text}\n");
        }
    }
    assert!(unexpected.is_empty(), "{unexpected}");
}

#[tokio::test]
async fn what_may_be_right_is_only_warned_of() {
    let secret = "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {key: hunter2}}";
    let pvc = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: a}, spec: {volumeName: disk}}";
    for (yaml, expected) in [
        (
            &*multicluster("a", &format!("  payload: '{secret}'\n")),
            "can read the MultiCluster can read Secret shop/db",
        ),
        (secret, "0 warnings"),
        (pvc, "binds only to the PersistentVolume disk"),
        (
            &format!("{WEB}  fieldOfTomorrow: 1\n"),
            "spec.fieldOfTomorrow: unknown field, which the API server rejects unless",
        ),
        ("{apiVersion: example.org/v1, kind: MultiCluster, metadata: {name: a}}", "needs its CRD"),
    ] {
        let (exit, text) = of_file("lint", yaml, &[]).await;
        assert!(
            exit == Exit::Success && text.contains(expected) && !text.contains("hunter2"),
            "{yaml}\n{text}"
        );
    }
}

#[tokio::test]
async fn a_broken_kubeconfig_is_not_quoted() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "users:\n- name: a\n  user:\n    token: hunter2\n\tas: me\n").unwrap();
    let (_, said) = of_file("diff", PAGES, &["--kubeconfig", text(file.path())]).await;
    assert!(said.contains(", column ") && !said.contains("hunter2"), "{said}");
}

#[tokio::test]
async fn all_is_said_at_once_and_nothing_if_all_is_well() {
    let bad = "{apiVersion: v1, kind: Pods, metadata: {name: a}}\n---\n{apiVersion: v1, kind: Job, metadata: {name: a}}";
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("a.yaml"), "a: [").unwrap();
    std::fs::write(dir.path().join("b.yaml"), "just text").unwrap();
    let (_, broken) = said(&["payload", "lint", "-f", text(dir.path())]).await;
    assert!(
        broken.contains("a.yaml") && broken.contains("b.yaml") && broken.contains("2 failed"),
        "{broken}"
    );
    assert!(of_file("lint", bad, &[]).await.1.contains("2 failed"));
    let good = (Exit::Success, "2 objects, 0 warnings, 0 failed: the payload is valid\n".to_owned());
    assert_eq!(of_file("lint", &format!("{WEB}---{PAGES}"), &[]).await, good);
    let namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: a}}";
    assert_eq!(of_file("lint", namespace, &["--allow-cross-namespace"]).await.0, Exit::Success);
}

#[tokio::test]
async fn a_report_for_programs_has_the_same_findings() {
    let claim = "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: shop}}";
    let (exit, json) = of_file("lint", claim, &["-o", "json", "--name", "newyork"]).await;
    let report: Value = serde_json::from_str(&json).unwrap();
    assert_eq!((exit, &report["objects"], &report["failures"]), (Exit::Success, &1.into(), &0.into()));
    let finding = &report["findings"][0];
    let whose = (&finding["namespace"], &finding["multicluster"], &finding["level"]);
    assert_eq!(whose, (&"shop".into(), &"newyork".into(), &"warn".into()));
    assert!(
        finding["message"].as_str().unwrap().contains("PersistentVolumeClaim shop/data stays in its cluster")
    );
}

#[tokio::test]
async fn data_that_does_not_come_along_is_warned_of() {
    let database = |more: &str| {
        format!("{}  {more}\n", WEB.replace("Deployment", "StatefulSet").replace("{name: web}", "{name: db}"))
    };
    let warned = async |more: &str| of_file("lint", &database(more), &[]).await;
    let (exit, text) = warned("volumeClaimTemplates: [{metadata: {name: data}}]").await;
    assert!(exit == Exit::Success && text.contains("each PVC of StatefulSet default/db stays"), "{text}");
    assert!(warned("volumeClaimTemplates: []").await.1.contains("0 warnings"));
}

#[tokio::test]
async fn a_multiclusters_payload_is_read_with_what_lies_beside_it() {
    let sources = "  payload: |\n".to_owned()
        + &indented(WEB)
        + "  payloadFrom:\n  - secretKeyRef: {name: more, key: all}\n  - configMapKeyRef: {name: rest, key: all}\n";
    let alone = multicluster("newyork", &sources);
    let (exit, text) = of_file("lint", &alone, &[]).await;
    assert_eq!(exit, Exit::Success, "{text}");
    assert!(text.contains(
        "payload of MultiCluster shop/newyork\n  warn  spec.payloadFrom[0].secretKeyRef: Secret \
         shop/more is not in the input"
    ));
    assert!(
        text.contains("spec.payloadFrom[1].configMapKeyRef: ConfigMap shop/rest is not in the input"),
        "{text}"
    );
    assert!(text.contains("1 object, 2 warnings"), "{text}");

    let gadget = "{apiVersion: example.org/v1, kind: World, metadata: {name: w}}";
    let beside = format!(
        "{alone}---\napiVersion: v1\nkind: Secret\nmetadata: {{name: more, namespace: shop}}\nstringData:\n  all: |\n{}---
{{apiVersion: v1, kind: ConfigMap, metadata: {{name: rest, namespace: shop}}, data: {{all: '{gadget}'}}}}\n",
        indented(PAGES)
    );
    let (exit, text) = of_file("lint", &beside, &[]).await;
    let expected = "payload of MultiCluster shop/newyork
  warn  World in example.org/v1 is not a built-in kind, so every cluster in the fleet needs its CRD. It is assumed to be namespaced
3 objects, 1 warning, 0 failed: the payload is valid, with warnings
";
    assert_eq!((exit, text.as_str()), (Exit::Success, expected));
    let (exit, text) = of_file("lint", &beside.replace("key: all}\n  - c", "key: al}\n  - c"), &[]).await;
    assert_eq!(exit, Exit::Failure);
    assert!(text.contains("Secret shop/more has no key \"al\" (found: all)"), "{text}");
}

#[tokio::test]
async fn a_callsign_may_be_relative_and_names_no_namespace() {
    let object = multicluster("web", &format!("  payload: |\n{}", indented(PAGES)));
    for (callsign, expected) in
        [("./web", Exit::Success), ("./Web", Exit::Failure), ("blog/web", Exit::Failure)]
    {
        let (exit, text) =
            of_file("lint", &object.replace("callsign: f", &format!("callsign: {callsign}")), &[]).await;
        assert_eq!((exit, text.contains("spec.callsign")), (expected, expected == Exit::Failure), "{text}");
    }
}

#[tokio::test]
async fn one_of_several_multiclusters_can_be_chosen() {
    let payload = "  payload: '{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}'\n";
    let both = multicluster("newyork", payload) + &multicluster("sheffield", "  payload: 'a: ['\n");
    assert_eq!(of_file("lint", &both, &[]).await.0, Exit::Failure);
    assert_eq!(of_file("lint", &both, &["--name", "newyork"]).await.0, Exit::Success);
    let (exit, text) = of_file("lint", &both, &["--name", "paris"]).await;
    assert_eq!(exit, Exit::NotFound);
    assert!(text.contains("found: newyork, sheffield"), "{text}");
}

#[tokio::test]
async fn what_is_rendered_is_in_order_marked_and_read_again_as_the_same() {
    let yaml =
        multicluster("newyork", &format!("  payload: |\n{}    ---\n{}", indented(WEB), indented(PAGES)));
    let (exit, rendered) = of_file("render", &yaml, &[]).await;
    assert_eq!(exit, Exit::Success, "{rendered}");
    let (pages, web) =
        (rendered.find("kind: ConfigMap").unwrap(), rendered.find("kind: Deployment").unwrap());
    assert!(pages < web, "{rendered}");
    assert!(rendered.contains("---\n# spec.payload, document 2 (line 10)\napiVersion: v1\n"), "{rendered}");
    for added in ["namespace: shop", "kube-vip.io/multicluster: shop.newyork", "kube-vip.io/term: \"0\""] {
        assert_eq!(rendered.matches(added).count(), 2, "{added}\n{rendered}");
    }
    let good = (Exit::Success, "2 objects, 0 warnings, 0 failed: the payload is valid\n".to_owned());
    assert_eq!(of_file("lint", &rendered, &[]).await, good);
    // Again, and by itself: what was added is there already, and nothing else has changed on the way.
    let (_, again) = of_file("render", &rendered, &["--name", "newyork"]).await;
    let objects = |text: &str| -> Vec<Value> {
        let mut objects: Vec<Value> = serde_saphyr::from_multiple(text).unwrap();
        for object in &mut objects {
            object["metadata"]["annotations"]["kube-vip.io/applied-hash"].take();
        }
        objects
    };
    assert_eq!(objects(&again), objects(&rendered));
    let values = &objects(&rendered)[1]["spec"]["template"]["spec"]["containers"][0]["env"];
    assert_eq!((&values[0]["value"], &values[1]["value"]), (&"on".into(), &"0644".into()));
    assert_eq!(objects(&rendered)[0]["data"]["index.html"], "<h1>\n  Hello: all # of you\n</h1>\n");
}

#[tokio::test]
async fn a_payload_that_cannot_be_used_is_not_rendered() {
    let (exit, text) = of_file("render", "{apiVersion: v1, kind: Job, metadata: {name: a}}", &[]).await;
    assert_eq!(exit, Exit::Failure);
    assert!(text.contains("FILE, document 1 (line 1): Kubernetes has no kind Job in v1"), "{text}");
    assert_eq!(said(&["payload", "render", "-f", "/nonexistent/a.yaml"]).await.0, Exit::NotFound);
}

#[tokio::test]
async fn a_diff_that_fails_never_looks_like_a_difference() {
    let dir = tempfile::tempdir().unwrap();
    let servers = [("dead", "http://127.0.0.1:1")];
    let kubeconfig = crate::support::kubeconfig(dir.path(), &servers);
    let (exit, text) = of_file("diff", PAGES, &["--kubeconfig", &kubeconfig]).await;
    assert_eq!(exit, Exit::Unreachable, "{text}");
    let (exit, text) = of_file("diff", "a: [", &["--kubeconfig", &kubeconfig]).await;
    assert_eq!(exit, Exit::Usage, "{text}");
    let two = multicluster("newyork", "") + &multicluster("sheffield", "");
    let (exit, text) = of_file("diff", &two, &["--kubeconfig", &kubeconfig]).await;
    assert!(exit == Exit::Usage && text.contains("--name") && text.contains("newyork, sheffield"), "{text}");
}

#[tokio::test]
async fn lint_names_what_cannot_be_guarded() {
    let (on, with_command) =
        ("mode: Quorum, voters: [a], guard: true", WEB.replace("env:", "command: [web], env:"));
    for (election, payload, exit, expected) in [
        (on, WEB, Exit::Failure, "container web has no command: set command"),
        (on, &with_command, Exit::Success, "is valid"),
        ("mode: Quorum, voters: [a]", WEB, Exit::Success, "is valid"),
        ("guard: true", &with_command, Exit::Failure, "spec.election.guard: requires Quorum"),
    ] {
        let spec = format!("  election: {{{election}}}\n  payload: |\n{}", indented(payload));
        let (actual, text) = of_file("lint", &multicluster("a", &spec), &[]).await;
        assert!(actual == exit && text.contains(expected), "{election}: {text}");
    }
}
