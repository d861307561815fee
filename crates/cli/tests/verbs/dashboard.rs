//! `flagship dashboard` between mock API servers and raw HTTP requests. testing/dashboard tests its page.

#![allow(clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use flagship_cli::Exit;
use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{BOTH, flagship, kubeconfig, object, said, text};

const NGINX: &str = "/apis/apps/v1/namespaces/default/deployments/nginx";
const PATIENCE: Duration = Duration::from_secs(90);

#[derive(Default)]
struct Api {
    objects: Vec<Value>,
    others: BTreeMap<String, Value>,
    requests: Vec<String>,
    hangs: bool,
    forbids_leases: bool,
    daemon_is_down: bool,
}

type Shared = Arc<Mutex<Api>>;

async fn answer(State(api): State<Shared>, method: Method, uri: Uri) -> Response {
    assert_eq!(method, Method::GET);
    while api.lock().unwrap().hangs {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let (mut api, path) = (api.lock().unwrap(), uri.path());
    api.requests.push(path.into());
    let renewed = if api.daemon_is_down { Timestamp::UNIX_EPOCH } else { Timestamp::now() };
    let lease = |object: &Value| {
        let [namespace, name] =
            ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap());
        json!({"metadata": {"name": format!("flagship.{namespace}.{name}"), "resourceVersion": renewed},
            "spec": {"holderIdentity": "daemon", "renewTime": renewed}})
    };
    let list = |items: Vec<Value>| json!({"metadata": {}, "items": items});
    let found = match path.rsplit('/').next() {
        Some("multiclusters") => Some(list(api.objects.clone())),
        Some("leases") if api.forbids_leases => return StatusCode::FORBIDDEN.into_response(),
        Some("leases") => Some(list(api.objects.iter().map(lease).collect())),
        _ => api.others.get(path).cloned(),
    };
    let missing = json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404});
    found.map_or((StatusCode::NOT_FOUND, Json(missing)), |body| (StatusCode::OK, Json(body))).into_response()
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"})
}

fn member(name: &str, leading: bool) -> Value {
    let mut object = object(name, if leading { 2 } else { 1 }, leading);
    let status = &mut object["status"];
    status["members"].as_array_mut().unwrap().truncate(1);
    status["holder"] = json!("daemon");
    let conditions = ["Ready", "Serving"].map(|kind| condition(kind, "True", "Available", "fine"));
    status["conditions"] = json!(conditions[..1 + usize::from(leading)]);
    object
}

fn deployment(ready: u64) -> Value {
    let template =
        json!({"spec": {"containers": [{"name": "web", "image": "nginx:1.29", "args": ["LIVE-ARGUMENT"]}]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "nginx", "namespace": "default"},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, "template": template},
        "status": {"observedGeneration": 1, "replicas": 2, "updatedReplicas": 2, "readyReplicas": ready, "availableReplicas": ready}})
}

/// newyork leads and serves, and sheffield stands by.
struct Bench {
    newyork: Shared,
    sheffield: Shared,
    kubeconfig: String,
    port: u16,
    dir: tempfile::TempDir,
}

impl Bench {
    async fn new() -> Self {
        let serve = async |api: Api| {
            let (api, listener) = (Shared::new(api.into()), TcpListener::bind("127.0.0.1:0").await.unwrap());
            let server = format!("http://{}", listener.local_addr().unwrap());
            let router = axum::Router::new().fallback(answer).with_state(Arc::clone(&api));
            tokio::spawn(async move { axum::serve(listener, router).await });
            (api, server)
        };
        let others = [(NGINX.into(), deployment(2))].into();
        let (newyork, one) =
            serve(Api { objects: vec![member("newyork", true)], others, ..Api::default() }).await;
        let (sheffield, two) =
            serve(Api { objects: vec![member("sheffield", false)], ..Api::default() }).await;
        let dir = tempfile::tempdir().unwrap();
        let kubeconfig = kubeconfig(dir.path(), &[("newyork", &one), ("sheffield", &two)]);
        let port = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port();
        Self { newyork, sheffield, kubeconfig, port, dir }
    }

    async fn dashboard(&self, flags: &[&str]) -> (Exit, String) {
        let port = self.port.to_string();
        said(&[&["dashboard", "--kubeconfig", &self.kubeconfig, "--port", &port], flags].concat()).await
    }

    async fn during(&self, flags: &[&str], test: impl Future<Output = ()>) {
        let flags = [&BOTH, flags].concat();
        tokio::select! {
            ended = self.dashboard(&flags) => panic!("the dashboard ended: {ended:?}"),
            () = test => {}
        }
    }

    /// The whole response, once the dashboard listens.
    async fn send(&self, head: &str) -> String {
        let mut stream = loop {
            match TcpStream::connect(("127.0.0.1", self.port)).await {
                Ok(stream) => break stream,
                Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        };
        stream.write_all(format!("{head}\r\nConnection: close\r\n\r\n").as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    }

    async fn state(&self) -> Value {
        let response = self.send("GET /api/state?fleet=federation HTTP/1.1\r\nHost: localhost").await;
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    async fn until(&self, pointer: &str, expected: impl Into<Value>) -> Value {
        let (began, expected) = (Instant::now(), expected.into());
        loop {
            let state = self.state().await;
            if state.pointer(pointer) == Some(&expected) {
                return state;
            }
            assert!(began.elapsed() < PATIENCE, "{pointer} is not {expected}: {state:#}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// The row of the fleet, once it is in this state.
    async fn row(&self, state: &str) -> Value {
        self.until("/fleets/0/state", state).await["fleets"][0].take()
    }
}

fn set(api: &Shared, field: &str, value: Value) {
    api.lock().unwrap().objects[0]["status"][field] = value;
}

#[tokio::test]
async fn only_reads_from_its_own_origin_are_answered() {
    let bench = Bench::new().await;
    let test = async {
        for (request, headers, code) in [
            ("GET /", "Host: 127.0.0.1:9980", 200),
            ("HEAD /app.js", "Host: localhost:1234\r\nOrigin: http://localhost:1234", 200),
            ("GET /api/state", "Host: [::1]:9980\r\nSec-Fetch-Site: same-origin", 200),
            ("GET /", "Host: localhost\r\nSec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document", 200),
            (
                "GET /api/state",
                "Host: localhost\r\nSec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document",
                403,
            ),
            ("GET /app.js", "Host: localhost\r\nSec-Fetch-Site: same-site", 403),
            ("GET /api/state", "Host: other.example", 403),
            ("GET /", "Host: localhost.other.example", 403),
            ("GET /", "Host: other.example@localhost", 403),
            ("GET /", "Host: localhost\r\nHost: other.example", 403),
            ("GET /", "Accept: */*", 403),
            ("GET /api/state", "Host: localhost:9980\r\nOrigin: http://localhost:3000", 403),
            ("GET /api/state", "Host: localhost\r\nOrigin: null", 403),
            ("POST /api/state", "Host: localhost", 405),
            ("OPTIONS /nothing", "Host: localhost", 405),
            ("GET /../Cargo.toml", "Host: localhost", 404),
        ] {
            let response = bench.send(&format!("{request} HTTP/1.1\r\n{headers}")).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {code} ")), "{request} {headers}: {response}");
            assert!(response.contains("content-security-policy: default-src 'none';"), "{response}");
        }
        let (exit, said) = bench.dashboard(&[]).await;
        assert!(exit == Exit::Failure && said.contains("choose another --port"), "{said}");
        let (exit, said) = bench.dashboard(&["--context", "typo"]).await;
        assert!(exit == Exit::Unreachable && said.contains("newyork, sheffield"), "{said}");
    };
    bench.during(&[], test).await;
}

#[tokio::test]
async fn a_database_is_shown_as_the_leader_sees_it() {
    let bench = Bench::new().await;
    let copy = |role: &str, in_sync: Option<bool>, lag: Option<u64>| json!({"role": role, "inSync": in_sync, "lagBytes": lag});
    let test = async {
        let state = bench.until("/fleets/0/state", "healthy").await;
        assert_eq!(state["detail"]["members"][1].as_object().unwrap().get("database"), None);

        // sheffield has missed its removal from the set.
        let primary = json!({"name": "newyork", "role": "Primary", "inSync": true});
        let outdated = json!({"name": "sheffield", "role": "Standby", "inSync": true});
        set(&bench.sheffield, "database", json!({"name": "db", "members": [outdated, primary]}));
        set(&bench.newyork, "database", json!({"name": "db", "members": [primary]}));
        let standby = "/detail/members/1/database";
        bench.until(standby, copy("Standby", Some(false), None)).await;

        let behind = json!({"name": "sheffield", "role": "Standby", "inSync": false, "lagBytes": 4096});
        set(&bench.newyork, "database", json!({"name": "db", "members": [primary, behind]}));
        let state = bench.until(standby, copy("Standby", Some(false), Some(4096))).await;
        assert_eq!(state["detail"]["members"][0]["database"], copy("Primary", Some(true), None));

        let slow =
            json!({"name": "sheffield", "role": "Standby", "inSync": true, "moveBlocked": "ReplayPaused"});
        let stopped = json!({"reason": "PrimaryDown", "message": "the primary in newyork is down"});
        let database = json!({"name": "db", "members": [primary, slow], "commitsStopped": stopped, "warnings": ["upgrade"]});
        set(&bench.newyork, "database", database);
        let state = bench.until("/fleets/0/state", "commitsStopped").await;
        assert_eq!(state["fleets"][0]["problem"], "commits are stopped: the primary in newyork is down");
        let members = &state["detail"]["members"];
        assert_eq!(members[0]["database"]["warnings"], json!([[{"text": "upgrade"}]]));
        assert_eq!(members[1]["database"]["delay"], "its replay of the log is paused");

        let ahead = json!({"name": "sheffield", "role": "Diverged", "mayBeAhead": true});
        set(&bench.newyork, "database", json!({"name": "db", "members": [primary, ahead]}));
        let state = bench.until("/fleets/0/state", "standbyAhead").await;
        assert_eq!(state["detail"]["members"][1]["database"]["mayBeAhead"], true);

        set(&bench.newyork, "database", json!({"name": "db", "members": [primary, behind]}));
        bench.newyork.lock().unwrap().daemon_is_down = true;
        let state = bench.until(standby, copy("Standby", None, None)).await;
        assert_eq!(state["detail"]["members"][0]["database"], copy("Unknown", None, None));
    };
    bench.during(&[], test).await;
}

#[tokio::test]
async fn each_state_of_a_fleet_is_named() {
    let bench = Bench::new().await;
    let (newyork, sheffield) = (&bench.newyork, &bench.sheffield);
    let test = async {
        assert_eq!(bench.row("healthy").await["failover"]["successor"], "sheffield");
        bench.until("/fleets/0/cells/0/pods", json!([2, 2])).await;

        set(newyork, "members", json!([{"name": "sheffield", "state": "Alive", "unfit": "no capacity"}]));
        let row = bench.row("noFailover").await;
        assert_eq!((&row["problem"], &row["cells"][1]["state"]), (&json!("no capacity"), &json!("unfit")));

        for (reason, state) in
            [("Stopping", "stopping"), ("Starting", "failingOver"), ("Unavailable", "notServing")]
        {
            let mut serving = condition("Serving", "False", reason, "no pods");
            serving["lastTransitionTime"] = json!(Timestamp::now());
            set(newyork, "conditions", json!([serving]));
            bench.row(state).await;
        }

        sheffield.lock().unwrap().objects = vec![member("sheffield", true)];
        assert_eq!(bench.row("split").await["failover"]["possible"], false);

        // A lead that was lost just now is a failover, and one lost long ago an outage.
        sheffield.lock().unwrap().objects = vec![member("sheffield", false)];
        newyork.lock().unwrap().daemon_is_down = true;
        for (since, state) in [(Timestamp::now(), "failingOver"), (Timestamp::UNIX_EPOCH, "noLeader")] {
            set(sheffield, "members", json!([{"name": "newyork", "state": "Down", "since": since}]));
            assert_eq!(bench.row(state).await["cells"][0]["state"], "daemonDown");
        }

        sheffield.lock().unwrap().objects = vec![member("sheffield", true)];
        set(sheffield, "members", json!([{"name": "newyork", "state": "Down"}]));
        bench.row("mayRunTwice").await;
        sheffield.lock().unwrap().others.insert(NGINX.into(), deployment(2));
        set(
            sheffield,
            "inventory",
            json!([{"group": "apps", "version": "v1", "kind": "Deployment", "namespace": "default", "name": "nginx", "state": "Ready"}]),
        );
        bench.row("runsTwice").await;
    };
    bench.during(&[], test).await;
}

#[tokio::test]
async fn stale_data_is_never_good_news() {
    let bench = Bench::new().await;
    let (newyork, sheffield) = (&bench.newyork, &bench.sheffield);
    sheffield.lock().unwrap().hangs = true;
    let test = async {
        // A cluster that hangs from the start does not delay the other.
        let state = bench.until("/fleets/0/cells/0/state", "serving").await;
        assert_eq!(
            (&state["complete"], &state["fleets"][0]["state"]),
            (&json!(false), &json!("failoverUnknown"))
        );
        sheffield.lock().unwrap().hangs = false;
        bench.row("healthy").await;

        newyork.lock().unwrap().hangs = true;
        let state = bench.until("/clusters/0/state", "unreachable").await;
        let row = &state["fleets"][0];
        assert!(state["clusters"][0]["readAt"].is_string());
        assert_eq!((&row["state"], &row["failover"]["possible"]), (&json!("unknown"), &Value::Null));
        assert_eq!((&row["cells"][0]["state"], &row["cells"][0]["leader"]), (&json!("noData"), &json!(true)));

        sheffield.lock().unwrap().hangs = true;
        let state = bench.until("/fleets/0/cells/1/state", "noData").await;
        assert_eq!(
            (&state["fleets"][0]["state"], &state["detail"]["id"]),
            (&json!("unknown"), &json!("federation"))
        );

        // Its daemon died meanwhile, after one more renewal.
        newyork.lock().unwrap().daemon_is_down = true;
        (newyork.lock().unwrap().hangs, sheffield.lock().unwrap().hangs) = (false, false);
        assert_ne!(
            bench.until("/clusters/0/state", "live").await["fleets"][0]["cells"][0]["state"],
            "serving"
        );
        newyork.lock().unwrap().daemon_is_down = false;
        bench.row("healthy").await;
        newyork.lock().unwrap().forbids_leases = true;
        assert_eq!(bench.row("unknown").await["cells"][0]["state"], "unverified");
    };
    bench.during(&[], test).await;
}

#[tokio::test]
async fn a_failing_pod_is_shown_and_no_secret_is() {
    const HOSTILE: &str = "</script><img src=x>: kubectl delete namespace shop";
    let bench = Bench::new().await;
    let pki = bench.dir.path().join("pki");
    let init =
        ["pki", "init", "--fleet", "federation", "--member", "newyork", "--days", "40", "--out", text(&pki)];
    flagship(&init).await.unwrap();
    let file = |name: &str| json!(ByteString(std::fs::read(pki.join("newyork").join(name)).unwrap()));
    for (api, password) in [(&bench.newyork, "PASSWORD-1"), (&bench.sheffield, "PASSWORD-2")] {
        let mut api = api.lock().unwrap();
        let spec = &mut api.objects[0]["spec"];
        spec["payload"] = json!(
            "{apiVersion: apps/v1, kind: Deployment, metadata: {name: nginx, labels: {a: INLINE-TEXT}}}"
        );
        spec["payloadFrom"] = json!([{"secretKeyRef": {"name": "more", "key": "yaml"}}]);
        spec["hooks"] = json!({"afterPromote": {"url": "https://hook.example/?token=HOOK-TOKEN"}});
        let secret = format!(
            "{{apiVersion: v1, kind: Secret, metadata: {{name: db}}, stringData: {{a: {password}}}}}"
        );
        let source = json!({"metadata": {}, "data": {"yaml": ByteString(secret.into())}});
        api.others.insert("/api/v1/namespaces/default/secrets/more".into(), source);
    }
    let ended = json!({"terminated": {"exitCode": 3, "reason": "Error", "message": "CONTAINER-OUTPUT"}});
    let container =
        json!({"name": "web", "image": "", "imageID": "", "ready": false, "restartCount": 4, "state": ended});
    let pod = json!({"metadata": {"name": "nginx-1"}, "status": {"containerStatuses": [container]}});
    let trial = json!({"metadata": {"name": "trial", "labels": {"kube-vip.io/guard-trial": "a"}}, "status": pod["status"]});
    set(&bench.newyork, "guard", json!({"pods": 2, "guardedPods": 1, "verified": ["a"]}));
    let tls = json!({"ca.crt": file("ca.crt"), "tls.crt": file("tls.crt"), "tls.key": file("tls.key")});
    bench.newyork.lock().unwrap().others.extend([
        (NGINX.into(), deployment(0)),
        ("/api/v1/namespaces/default/pods".into(), json!({"metadata": {}, "items": [trial, pod]})),
        ("/api/v1/namespaces/default/secrets/flagship-tls".into(), json!({"metadata": {}, "data": tls})),
    ]);
    set(&bench.newyork, "conditions", json!([condition("Serving", "False", "Unavailable", HOSTILE)]));
    let lead = |phases| json!({"time": "2026-01-01T00:00:00Z", "type": "Elected", "term": 3, "message": "", "reason": "Crash", "phases": phases});
    let phases = json!({"electedMs": 900, "payloadReadyMs": 2000});
    set(&bench.newyork, "history", json!([lead(json!({"electedMs": 900})), lead(phases.clone())]));

    let test = async {
        bench.until("/detail/members/0/workloads/0/pods/0/reason", "Error: exit code 3").await;
        bench.until("/detail/members/1/workloads", json!([])).await;
        let state = bench.until("/fleets/0/cells/0/certificate/warnings", json!([])).await;
        let (row, detail) = (&state["fleets"][0], &state["detail"]);
        assert_eq!(row["state"], "notServing");
        assert_eq!(detail["members"][0]["workloads"][0]["pods"][0]["name"], "nginx-1");
        assert_eq!(detail["members"][0]["guard"], json!({"pods": 2, "guardedPods": 1}));
        let expires: Timestamp =
            serde_json::from_value(row["cells"][0]["certificate"]["expires"].clone()).unwrap();
        assert_eq!(expires.duration_since(Timestamp::now()).as_hours() / 24, 39);
        assert_eq!((detail["leads"].as_array().unwrap().len(), &detail["leads"][0]["phases"]), (1, &phases));
        assert_eq!(detail["members"][0]["links"][0]["to"], "sheffield");
        // The text arrives, but not as a command to copy.
        let message = detail["problems"][0].to_string();
        assert!(message.contains("</script><img src=x>") && !message.contains("command"), "{message}");
        // Revisions do not depend on the values of Secrets.
        assert!(row["cells"][0]["revision"].is_string());
        let sent =
            bench.until("/fleets/0/cells/1/revision", row["cells"][0]["revision"].clone()).await.to_string();
        let key = tls["tls.key"].as_str().unwrap();
        for secret in
            ["PASSWORD", "INLINE-TEXT", "HOOK-TOKEN", "CONTAINER-OUTPUT", "LIVE-ARGUMENT", "PRIVATE KEY", key]
        {
            assert!(!sent.contains(secret), "{secret}: {sent}");
        }
    };
    bench.during(&[], test).await;
}

fn hundred_fleets(bench: &Bench) {
    for api in [&bench.newyork, &bench.sheffield] {
        let objects = &mut api.lock().unwrap().objects;
        for number in 1..100 {
            let mut object = objects[0].clone();
            object["metadata"]["namespace"] = json!(format!("app{number}"));
            object["spec"]["callsign"] = json!(format!("app{number}"));
            objects.push(object);
        }
    }
}

#[tokio::test]
async fn the_load_on_clusters_is_bounded_however_many_tabs_are_open() {
    let bench = Bench::new().await;
    hundred_fleets(&bench);
    let test = async {
        let began = Instant::now();
        let count = |part: &str| {
            bench.newyork.lock().unwrap().requests.iter().filter(|path| path.contains(part)).count()
        };
        while count("/multiclusters") < 3 {
            assert!(began.elapsed() < PATIENCE);
            futures::future::join_all((0..10).map(|_| bench.state())).await;
        }
        assert_eq!(bench.state().await["fleets"].as_array().unwrap().len(), 100);
        let seconds = usize::try_from(began.elapsed().as_secs()).unwrap();
        assert!(count("/multiclusters") <= seconds / 2 + 1 && count("/leases") <= seconds + 2, "{seconds} s");
        assert!((1..=10 * seconds + 18).contains(&count("/deployments/")), "{seconds} s");
    };
    bench.during(&[], test).await;
}

#[tokio::test]
async fn one_fleet_can_be_selected() {
    let bench = Bench::new().await;
    hundred_fleets(&bench);
    let test = async {
        let state = bench.until("/complete", true).await;
        assert_eq!(
            (state["fleets"].as_array().unwrap().len(), &state["fleets"][0]["id"]),
            (1, &json!("app7"))
        );
    };
    bench.during(&["--fleet", "app7"], test).await;
}
