//! `flagship install`: what it prints, and what it makes of a cluster's version. The rest needs a real API server, and is
//! in `testing/e2e/tests/deploy`.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

use axum::http::{StatusCode, Uri};
use axum::routing::{get, post};
use axum::{Json, Router};
use clap::Parser as _;
use flagship_cli::{Cli, Exit};
use flagship_payload::{SourceText, parse};
use serde_json::{Value, json};

use crate::support::{kubeconfig, said};

/// As kubectl reads them.
fn objects(yaml: &str) -> Vec<Value> {
    let manifests = parse(&[SourceText { origin: "manifests".into(), text: yaml.into() }]).unwrap();
    manifests.into_iter().map(|manifest| Value::Object(manifest.body)).collect()
}

async fn printed(flags: &[&str]) -> Vec<Value> {
    let (exit, yaml) = said(&[&["install"], flags].concat()).await;
    assert_eq!(exit, Exit::Success, "{yaml}");
    objects(&yaml)
}

fn of_kind<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    objects.iter().find(|object| object["kind"] == kind).unwrap()
}

#[tokio::test]
async fn without_flags_it_is_install_yaml_and_the_service() {
    let mut shipped = objects(include_str!("../../../../deploy/install.yaml"));
    let service = objects(include_str!("../../../../deploy/service.yaml")).remove(0);
    shipped.insert(shipped.len() - 2, service);
    assert_eq!(printed(&[]).await, shipped);
}

#[tokio::test]
async fn the_daemon_is_given_its_clusters_identity() {
    let flags = ["--cluster-name=east", "--cluster-address=e:9990", "--peer=w:1", "--peer=[fd00::1]:9990"];
    let all = printed(&flags).await;
    let args = &of_kind(&all, "Deployment")["spec"]["template"]["spec"]["containers"][0]["args"];
    assert!(args.as_array().unwrap().ends_with(&flags.map(Value::from)), "{args}");
}

#[tokio::test]
async fn flags_reach_their_fields() {
    let flags = "--image=example.com/f:1 --image-pull-secret=pull --replicas=3 --load-balancer-ip=fd00::1 --fencing \
                 --allow-cross-namespace";
    let all = printed(&flags.split(' ').collect::<Vec<_>>()).await;
    let spec = &of_kind(&all, "Deployment")["spec"];
    let pod = &spec["template"]["spec"];
    assert_eq!(spec["replicas"], 3);
    assert_eq!(pod["imagePullSecrets"], json!([{"name": "pull"}]));
    assert_eq!(pod["containers"][0]["image"], "example.com/f:1");
    let args = pod["containers"][0]["args"].as_array().unwrap().iter().map(|arg| arg.as_str().unwrap());
    let daemon = Cli::try_parse_from(["flagship"].into_iter().chain(args)).unwrap().command;
    assert!(matches!(daemon, flagship_cli::Command::Run(run) if run.allow_cross_namespace));
    assert_eq!(of_kind(&all, "Service")["spec"]["loadBalancerIP"], "fd00::1");
    assert!(all.contains(&objects(include_str!("../../../../deploy/guard.yaml"))[0]), "it stays internal");
    assert!(all.iter().any(|object| object["roleRef"]["name"] == "kube-vip-multi-cluster-fencing"));
    assert_eq!(of_kind(&printed(&["--service-type=nodeport"]).await, "Service")["spec"]["type"], "NodePort");
}

#[tokio::test]
async fn what_users_write_stays_text() {
    let names = ["010", "0b1", "0x1f", "1e3", "2024-01-01", "n", "no", "null", "on", "y"];
    let all = printed(&["--namespaces", &names.join(","), "--namespaces=no"]).await;
    let bound = all.iter().filter(|object| object["roleRef"]["name"] == "edit");
    assert_eq!(bound.map(|binding| &binding["metadata"]["namespace"]).collect::<Vec<_>>(), names);
    for text in ["true", "", "1_000", "a=b, c: #d", " x\n---\nkind: Pod\n\n", "{{ x }}", "*a", "~"] {
        let all = printed(&["--service-annotation", &format!("on={text}")]).await;
        assert_eq!(of_kind(&all, "Service")["metadata"]["annotations"], json!({"on": text}));
    }
}

#[tokio::test]
async fn what_could_not_be_applied_is_refused() {
    for flag in [
        "--image=",
        "--replicas=0",
        "--namespaces=a,,b",
        "--namespaces=A",
        "--service-annotation=a",
        "-ojson",
    ] {
        assert!(Cli::try_parse_from(["flagship", "install", flag]).is_err(), "{flag}");
    }
    let (exit, text) = said(&["install", "--service-type=NodePort", "--load-balancer-ip=192.0.2.1"]).await;
    assert_eq!(
        (exit, text.as_str()),
        (Exit::Usage, "--load-balancer-ip requires --service-type LoadBalancer")
    );
}

#[tokio::test]
async fn versions_are_read_as_providers_write_them() {
    for (version, command, level) in [
        ("v1.9.0", "check --pre", "fail"),
        ("v1.26.15+k3s1", "install --check", "fail"),
        ("v1.27.0", "check --pre", "ok"),
        ("v1.29.8-eks-a737599", "install --check --fencing", "fail"),
        ("v1.30.0", "install --check --fencing", "ok"),
        ("v1.36.1-gke.100", "install --check", "ok"),
        ("v1.37.0", "install --check", "warn"),
        ("nonsense", "install --check", "warn"),
    ] {
        let api = Router::new()
            .route("/version", get(Json(json!({"gitVersion": version}))))
            .route("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", post(Json(json!({}))));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, api).into_future());
        let dir = tempfile::tempdir().unwrap();
        let file = kubeconfig(dir.path(), &[("east", &server)]);
        let args = command.split(' ').chain(["--kubeconfig", &file, "--context=east", "-ojson"]);
        let report: Value = serde_json::from_str(&said(&args.collect::<Vec<_>>()).await.1).unwrap();
        let finding = &report["findings"][0];
        assert!(
            finding["level"] == level && finding["message"].as_str().unwrap().contains(version),
            "{report:#}"
        );
    }
}

#[tokio::test]
async fn the_check_dry_runs_the_daemons_pod() {
    let denied = "pods is forbidden: unable to validate against any security context constraint";
    let no_permission = "pods is forbidden: User \"me\" cannot create resource \"pods\"";
    for (has_namespace, refusal, level, expected) in [
        (true, None, "ok", "passed a dry run without its ServiceAccount and PriorityClass"),
        (true, Some(denied), "fail", denied),
        (true, Some(no_permission), "warn", "could not be checked"),
        (false, None, "ok", "was not tested in namespace kube-vip-multi-cluster-system"),
        (false, Some(denied), "warn", "rejects it in default: pods is forbidden"),
    ] {
        let create = async move |uri: Uri, Json(pod): Json<Value>| {
            assert!(uri.query().unwrap().contains("dryRun=All"), "{uri}");
            assert_eq!(pod["spec"]["containers"][0]["image"], "example.com/f:1");
            assert!(
                pod["spec"]["serviceAccountName"].is_null() && pod["spec"]["priorityClassName"].is_null()
            );
            match refusal {
                Some(message) => (StatusCode::FORBIDDEN, Json(json!({"code": 403, "message": message}))),
                None => (StatusCode::CREATED, Json(pod)),
            }
        };
        let namespace = if has_namespace { "kube-vip-multi-cluster-system" } else { "default" };
        let api = Router::new()
            .route("/version", get(Json(json!({"gitVersion": "v1.36.0"}))))
            .route("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", post(Json(json!({}))))
            .route(&format!("/api/v1/namespaces/{namespace}"), get(Json(json!({"metadata": {}}))))
            .route(&format!("/api/v1/namespaces/{namespace}/pods"), post(create));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, api).into_future());
        let dir = tempfile::tempdir().unwrap();
        let file = kubeconfig(dir.path(), &[("east", &server)]);
        let args = [
            "install",
            "--check",
            "--image=example.com/f:1",
            "--kubeconfig",
            &file,
            "--context=east",
            "-ojson",
        ];
        let report: Value = serde_json::from_str(&said(&args).await.1).unwrap();
        let message = |finding: &Value| finding["message"].as_str().unwrap().to_owned();
        let mut findings = report["findings"].as_array().unwrap().iter();
        let finding = findings.find(|finding| message(finding).contains("daemon's pod")).unwrap();
        assert!(finding["level"] == level && message(finding).contains(expected), "{finding:#}");
    }
}
