//! Gives the same objects to `flagship payload lint` and to an API server. The MultiClusters are generated from the CRD,
//! so a new field or validation rule is covered without an edit here.

use std::collections::BTreeSet;

use clap::Parser as _;
use flagship_cli::{Cli, Dispatched, Exit, dispatch_captured};
use flagship_k8s_api::crd;
use flagship_k8s_api::internal::MultiCluster;
use regex::Regex;
use serde_json::{Value, json};

const MULTICLUSTERS: &str = "/apis/kube-vip.io/v1alpha1/namespaces/shop/multiclusters";
const DURATIONS: &str =
    "0 0s 99ms 100ms 999ms 1s 3s 10s 11s 1m 61s 10m 601s 1h 61m 24h 25h 168h 169h 30 1d -1s";

/// Whether lint passes, and its output.
async fn lint(object: &Value) -> (bool, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, object.to_string()).unwrap();
    let args = ["flagship", "payload", "lint", "-n", "shop", "-f", file.path().to_str().unwrap()];
    let (result, text) = dispatch_captured(Cli::try_parse_from(args).unwrap().command).await;
    (matches!(result, Ok(Dispatched::Done(Exit::Success))), text)
}

async fn dry_run(
    client: &kube::Client,
    request: http::request::Builder,
    object: &Value,
) -> Result<Value, String> {
    let request = request.body(object.to_string().into_bytes()).unwrap();
    client.request(request).await.map_err(|error| match error {
        kube::Error::Api(status) => status.message,
        error => panic!("{error}"),
    })
}

/// Sets a field, or removes it if there is no value. A step `0` is the first item of a list.
fn with(mut object: Value, path: &str, value: Option<Value>) -> Value {
    let (parent, key) = path.rsplit_once('/').unwrap();
    match (object.pointer_mut(parent).unwrap(), value) {
        (Value::Array(items), value) => *items = value.into_iter().collect(),
        (Value::Object(fields), Some(value)) => drop(fields.insert(key.into(), value)),
        (Value::Object(fields), None) => drop(fields.remove(key)),
        (other, _) => panic!("{path}: {other}"),
    }
    object
}

/// The smallest value that the schema accepts.
fn example(schema: &Value) -> Value {
    let matches =
        |text: &&str| schema["pattern"].as_str().is_none_or(|it| Regex::new(it).unwrap().is_match(text));
    match schema["type"].as_str().unwrap() {
        "object" => {
            let required =
                schema["required"].as_array().into_iter().flatten().map(|key| key.as_str().unwrap());
            required.map(|key| (key, example(&schema["properties"][key]))).collect()
        }
        "array" => json!([example(&schema["items"])]),
        "string" if schema["enum"].is_array() => schema["enum"][0].clone(),
        "string" => ["v1", "10s", "http://hook.invalid/"].into_iter().find(matches).into(),
        "integer" => json!(1),
        _ => json!(true),
    }
}

/// Right and wrong values for the field at `path` of `object`, and for all fields below it.
fn vary(schema: &Value, object: &Value, path: &str, cases: &mut Vec<(String, Value)>) {
    let mut values = vec![Value::Null, json!(0), json!(true), json!("A b"), json!([]), json!({})];
    let above = |limit: &str| schema[limit].as_u64().map(|most| usize::try_from(most).unwrap() + 1);
    match schema["type"].as_str().unwrap() {
        "string" if example(schema) == "10s" => values.extend(DURATIONS.split(' ').map(Value::from)),
        "string" => values.extend([json!(""), json!("a".repeat(above("maxLength").unwrap_or(1)))]),
        "integer" => values.extend([json!(-1), json!(11), json!(65536), json!(1.5), json!("1")]),
        "array" => values.extend(
            [2, above("maxItems").unwrap_or(1)].map(|count| json!(vec![example(&schema["items"]); count])),
        ),
        _ => {}
    }
    values.extend(schema["enum"].as_array().into_iter().flatten().cloned());
    let example = example(schema);
    let valid = with(object.clone(), path, Some(example.clone()));
    let values = values.into_iter().map(Some).chain([None, Some(example)]);
    cases.extend(values.map(|value| (path.to_owned(), with(object.clone(), path, value))));
    if schema["items"].is_object() {
        vary(&schema["items"], &valid, &format!("{path}/0"), cases);
    }
    if let Some(fields) = schema["properties"].as_object() {
        let unknown = format!("{path}/unheardOf");
        cases.push((unknown.clone(), with(valid.clone(), &unknown, Some(json!(1)))));
        // All hooks have one schema.
        for (key, field) in fields.iter().take(if path == "/spec/hooks" { 1 } else { usize::MAX }) {
            vary(field, &valid, &format!("{path}/{key}"), cases);
        }
    }
}

/// The messages of the validation rules that apply when an object is created.
fn rules(schema: &Value, found: &mut BTreeSet<String>) {
    for rule in schema["x-kubernetes-validations"].as_array().into_iter().flatten() {
        if !rule["rule"].as_str().unwrap().contains("oldSelf") {
            found.insert(rule["message"].as_str().unwrap().into());
        }
    }
    let fields = schema["properties"].as_object().into_iter().flat_map(|fields| fields.values());
    fields.chain(schema.get("items")).for_each(|below| rules(below, found));
}

fn multiclusters(spec: &Value) -> Vec<(String, Value)> {
    let base = json!({
        "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": {"name": "east"},
        "spec": {"callsign": "f", "payload": "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"},
    });
    let mut cases = Vec::new();
    // The API server does not read the payload.
    for (key, field) in spec["properties"].as_object().unwrap().iter().filter(|(key, _)| *key != "payload") {
        vary(field, &base, &format!("/spec/{key}"), &mut cases);
    }
    let remote = with(base.clone(), "/spec/apply", Some(json!({"kubeConfig": {"secretRef": {"name": "a"}}})));
    let database = json!({"preset": "cloudnative-pg", "name": "db", "durability": "Asynchronous"});
    for (object, path, value) in [
        (&base, "/apiVersion", json!("kube-vip.io/v1")),
        (&base, "/apiVersion", json!("kubevip.io/v1alpha1")),
        (&base, "/apiVersion", json!("v1alpha1")),
        (&base, "/kind", json!("Multicluster")),
        (&base, "/kind", json!("MultiClusters")),
        (&base, "/kind", json!("Fleet")),
        (&base, "/callsign", json!("f")),
        (&base, "/metadata/name", json!("East_1")),
        (&base, "/metadata/name", json!("east.example")),
        (&base, "/metadata/lables", json!({"a": "b"})),
        (&base, "/metadata/labels", json!({"a": 1})),
        (&base, "/metadata/labels", json!({"a b": "c"})),
        (&base, "/metadata/labels", json!({"a": "b c"})),
        (&base, "/metadata/labels", json!({"a.b/C": "", "d": "E_1"})),
        (&base, "/metadata/annotations", json!({"A.b/c": "any text"})),
        (&base, "/status", json!({"term": 3})),
        (&base, "/spec", Value::Null),
        (&base, "/spec/elction", json!({})),
        (&base, "/spec/payload", json!({"kind": "ConfigMap"})),
        (&base, "/spec/election", json!({"mode": "Quorum", "voters": ["east"]})),
        (&base, "/spec/election", json!({"mode": "Quorum", "voters": ["east"], "guard": true})),
        (&base, "/spec/election", json!({"mode": "Availability", "guard": true})),
        (&base, "/spec/database", database.clone()),
        (&remote, "/spec/database", database),
        (&remote, "/spec/follow", json!([{"service": "a"}])),
        (&remote, "/spec/follow", json!([{"service": "a", "addresses": {"east": "a"}}])),
        (&remote, "/spec/follow", json!([{"service": "a", "addresses": {"east": "a"}, "local": "b"}])),
    ] {
        cases.push((path.to_owned(), with(object.clone(), path, Some(value))));
    }
    cases
}

/// Lint passes exactly those that the API server stores and the daemon can use, and names the field of the others.
pub(crate) async fn lint_agrees_on_multiclusters(client: &kube::Client) {
    let spec = &json!(crd())["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let mut all_rules = BTreeSet::new();
    rules(spec, &mut all_rules);
    let (mut untried, mut disagreements, mut passed) = (all_rules.clone(), Vec::new(), 0);
    let cases = multiclusters(spec);
    for (path, object) in &cases {
        let request = http::Request::post(format!("{MULTICLUSTERS}?dryRun=All&fieldValidation=Strict"));
        let stored = dry_run(client, request.header("Content-Type", "application/json"), object).await;
        let (passes, output) = lint(object).await;
        let field = path[1..].replace("/0", "[0]").replace('/', ".");
        let agrees = match &stored {
            Ok(stored) => {
                passes
                    == serde_json::from_value::<MultiCluster>(stored.clone()).unwrap().spec.settings().is_ok()
            }
            Err(message) => {
                untried.retain(|rule| !message.contains(rule));
                // A rule may be about several fields.
                let is_rule = all_rules.iter().any(|rule| message.contains(rule));
                !passes && output.contains(&format!("FAIL  {}", if is_rule { "spec." } else { &field }))
            }
        };
        passed += usize::from(passes);
        if !agrees {
            disagreements.push(format!("{field} = {:?}: {:?}\n{output}", object.pointer(path), stored.err()));
        }
    }
    eprintln!("{} MultiClusters, of which {passed} are valid", cases.len());
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n"));
    assert!(untried.is_empty(), "no case breaks these rules: {untried:?}");
    assert!(passed > 100, "{passed}");
}

pub(crate) async fn lint_agrees_on_a_deployment(client: &kube::Client) {
    let base = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}},
    }});
    let container = "/spec/template/spec/containers/0";
    for (path, value, is_valid) in [
        ("/metadata/name".into(), json!("web.1"), true),
        ("/metadata/name".into(), json!("Web_1"), false),
        ("/spec/replicas".into(), Value::Null, true),
        ("/spec/replicas".into(), json!("3"), false),
        ("/spec/replica".into(), json!(3), false),
        ("/spec/template".into(), Value::Null, false),
        ("/spec/template/metadata/labels".into(), json!({"app": "other"}), false),
        ("/spec/strategy".into(), json!({"rollingUpdate": {"maxSurge": "10%", "maxUnavailable": 1}}), true),
        (format!("{container}/name"), json!("Web"), false),
        (format!("{container}/resources"), json!({"limits": {"cpu": 0.5, "memory": "1Gi"}}), true),
        (format!("{container}/env"), json!([{"name": "PORT", "value": 80}]), false),
        (format!("{container}/ports"), json!([{"name": "http"}]), false),
        (format!("{container}/command"), json!("sleep 1"), false),
    ] {
        let path: String = path;
        let object = with(base.clone(), &path, Some(value));
        let name = object["metadata"]["name"].as_str().unwrap();
        let url = format!(
            "/apis/apps/v1/namespaces/shop/deployments/{name}?dryRun=All&fieldManager=lint&force=true"
        );
        let request = http::Request::patch(url).header("Content-Type", "application/apply-patch+yaml");
        let (stored, (passes, output)) = (dry_run(client, request, &object).await, lint(&object).await);
        assert_eq!((stored.is_ok(), passes), (is_valid, is_valid), "{path}: {stored:?}\n{output}");
        assert!(is_valid || output.contains(&path[1..].replace("/0", "[0]").replace('/', ".")), "{output}");
    }
}
