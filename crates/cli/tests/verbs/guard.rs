//! The commands that add, keep and remove the guard, against two API servers that store what they are sent.

#![allow(clippy::unwrap_used, reason = "an unwrap in a test helper fails the test")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Json;
use axum::http::{Method, StatusCode, Uri};
use flagship_cli::Exit;
use flagship_payload::{Catalog, GuardConfig, Owner, Plan, Reach, SourceText, parse};
use flagship_types::Term;
use serde_json::{Value, json};

use crate::estate::{assert_says, discovery};
use crate::support::{kubeconfig, said, text};

const WEB: &str = "/apis/apps/v1/namespaces/default/deployments/web";
const MEMBER: &str = "/apis/kube-vip.io/v1alpha1/namespaces/default/multiclusters/web";
const DAEMON: &str = "/apis/apps/v1/namespaces/kube-vip-multi-cluster-system/deployments/kube-vip-multi-cluster-controller-manager";
const KEY: &str = "/api/v1/namespaces/kube-vip-multi-cluster-system/secrets/flagship-guard-key";
const POLICY: &str = "/apis/admissionregistration.k8s.io/v1/mutatingadmissionpolicies/flagship-guard";
const PROTECT: &str = "protect deployment/web --from east --to west --witness witness --timeout 1ms";
const UNPROTECT: &str = "unprotect web --context east,west --timeout 1ms";

#[derive(Default)]
struct Api {
    name: &'static str,
    objects: BTreeMap<String, Value>,
    writes: usize,
    /// The guard's rollout does not finish.
    is_stuck: bool,
}

impl Api {
    fn answer(&mut self, method: &Method, uri: &Uri, body: Value) -> Option<Value> {
        self.reconcile();
        let path = uri.path();
        if uri.query().is_some_and(|query| query.contains("dryRun")) {
            return Some(body);
        }
        self.writes += usize::from(method != Method::GET);
        match (method.as_str(), path.rsplit('/').next()?) {
            ("GET", "version") => Some(json!({})),
            ("GET", "api") => Some(discovery("", &[("pods", "Pod")])),
            ("GET", "apis") => Some(discovery("apps", &[("deployments", "Deployment")])),
            ("GET", plural @ ("multiclusters" | "deployments" | "pods")) => {
                let found =
                    self.objects.iter().filter(|(path, _)| path.contains(&format!("/default/{plural}/")));
                Some(json!({"metadata": {}, "items": Vec::from_iter(found.map(|(_, object)| object))}))
            }
            ("GET", _) => self.objects.get(path).cloned(),
            ("DELETE", _) => self.objects.remove(path),
            ("POST", _) => Some(
                self.objects
                    .entry(format!("{path}/{}", body["metadata"]["name"].as_str()?))
                    .or_insert(body)
                    .clone(),
            ),
            _ => {
                let object = self.objects.entry(path.into()).or_default();
                json_patch::merge(object, &body);
                Some(object.clone())
            }
        }
    }

    fn reconcile(&mut self) {
        let Some(member) = self.objects.get_mut(MEMBER) else { return };
        let (leads, election) = (self.name == "east", member["spec"]["election"].clone());
        let is_adopting = member["metadata"]["annotations"]["kube-vip.io/adopting"].is_string();
        assert!(!(leads && is_adopting && election["guard"] == true), "guarded before the adoption");
        let condition = |kind, status, message| json!({"type": kind, "status": status, "reason": "Leading", "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z"});
        let mut conditions = ["Ready", "Leading", "PayloadApplied", "ConfigInForce"]
            .map(|kind| condition(kind, "True", ""))
            .to_vec();
        let guard = (election["guard"] == true || self.is_stuck).then(|| {
            let (status, message) =
                if self.is_stuck { ("False", "a Job runs") } else { ("True", "all are guarded") };
            conditions.push(condition("Guarded", status, message));
            json!({"pods": 1, "guardedPods": 1})
        });
        member["status"] = json!({
            "callsign": "default/web", "member": self.name, "leader": "east", "leading": leads, "term": 1,
            "role": if leads { "Leader" } else { "Standby" }, "conditions": conditions, "guard": guard,
            "members": [{"name": if leads { "west" } else { "east" }, "state": "Alive"}],
            "configuration": {"version": 1, "mode": election["mode"], "failback": "Manual", "failbackDelay": "1s", "restartGrace": "3s"},
        });
    }
}

fn web(command: Option<&str>) -> Value {
    let mut container = json!({"name": "web", "image": "web:1"});
    json_patch::merge(&mut container, &json!({"command": command.map(|command| [command])}));
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "web"}},
            "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}}})
}

struct Pair {
    apis: Vec<Arc<Mutex<Api>>>,
    kubeconfig: String,
    dir: tempfile::TempDir,
}

impl Pair {
    /// The application runs in east.
    async fn new(command: Option<&str>) -> Self {
        let (mut apis, mut servers) = (Vec::new(), Vec::new());
        for name in ["east", "west"] {
            let pod = json!({"containers": [{"name": "manager", "args": ["--cluster-name", name]}]});
            let mut objects = BTreeMap::from([(
                DAEMON.into(),
                json!({"metadata": {}, "spec": {"template": {"spec": pod}}}),
            )]);
            objects.extend((name == "east").then(|| (WEB.into(), web(command))));
            let api = Arc::new(Mutex::new(Api { name, objects, ..Api::default() }));
            apis.push(Arc::clone(&api));
            let handle = move |method: Method, uri: Uri, body: String| async move {
                let missing = json!({"status": "Failure", "reason": "NotFound", "code": 404});
                let found = api.lock().unwrap().answer(
                    &method,
                    &uri,
                    serde_json::from_str(&body).unwrap_or_default(),
                );
                found.map_or((StatusCode::NOT_FOUND, Json(missing)), |body| (StatusCode::OK, Json(body)))
            };
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            servers.push(format!("http://{}", listener.local_addr().unwrap()));
            tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(handle)).await });
        }
        let dir = tempfile::tempdir().unwrap();
        Self {
            apis,
            kubeconfig: kubeconfig(dir.path(), &[("east", &servers[0]), ("west", &servers[1])]),
            dir,
        }
    }

    async fn guarded() -> Self {
        let pair = Self::new(Some("serve")).await;
        let output = pair.run(Exit::Success, &format!("{PROTECT} --guard")).await;
        assert_says(&output, &["pods once", "east: all are guarded", "west: all are guarded"]);
        let text = SourceText { origin: "web".into(), text: web(Some("serve")).to_string() };
        let owner = Owner { namespace: "default".into(), name: "web".into() };
        let plan =
            Plan::build(parse(&[text]).unwrap(), &Catalog::builtin(), owner, Reach::default()).unwrap();
        let config =
            GuardConfig { image: "flagship".into(), address: "127.0.0.1:9991".into(), key: "00".into() };
        let guards = [(plan.objects()[0].id.clone(), config)].into();
        let live = plan.with_guards(&guards).objects()[0].body(Term::NONE);
        pair.east().objects.insert(WEB.into(), live);
        pair
    }

    fn east(&self) -> MutexGuard<'_, Api> {
        self.apis[0].lock().unwrap()
    }

    fn specs(&self) -> Vec<Value> {
        self.apis
            .iter()
            .filter_map(|api| Some(api.lock().unwrap().objects.get(MEMBER)?["spec"].clone()))
            .collect()
    }

    async fn run(&self, exit: Exit, command: &str) -> String {
        let args = command.split(' ').map(|word| if word == "DIR" { text(self.dir.path()) } else { word });
        let (actual, output) =
            Box::pin(said(&Vec::from_iter(args.chain(["--kubeconfig", &self.kubeconfig])))).await;
        assert_eq!(actual, exit, "{command}:\n{output}");
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    async fn changes_nothing(&self, exit: Exit, command: &str, expected: &str) {
        let writes = || self.apis.iter().map(|api| api.lock().unwrap().writes).sum::<usize>();
        let before = writes();
        assert_says(&self.run(exit, command).await, &[expected]);
        assert_eq!(writes(), before, "{command}");
    }

    async fn exported(&self, command: &str) -> String {
        self.changes_nothing(Exit::Success, &format!("{command} --export DIR"), "wrote").await;
        std::fs::read_to_string(self.dir.path().join("east/default.web.yaml")).unwrap()
    }
}

#[tokio::test]
async fn protect_names_what_cannot_be_guarded() {
    let (pair, obstacle) = (Pair::new(None).await, "container web has no command");
    pair.changes_nothing(Exit::Usage, &format!("{PROTECT} --guard --mode Availability"), "needs Quorum")
        .await;
    pair.changes_nothing(Exit::Failure, &format!("{PROTECT} --guard"), obstacle).await;
    assert_says(&pair.run(Exit::Success, PROTECT).await, &["with --guard", obstacle]);
}

#[tokio::test]
async fn protect_guards_only_an_adopted_application_and_waits() {
    let (pair, command) = (Pair::new(Some("serve")).await, format!("{PROTECT} --guard"));
    assert!(!pair.exported(&command).await.contains("guard"));
    pair.run(Exit::Success, PROTECT).await;
    assert_says(&pair.exported(&command).await, &["guard: true"]);
    pair.changes_nothing(Exit::Success, &format!("{command} --dry-run"), "turned on (dry run)").await;
    pair.apis[1].lock().unwrap().is_stuck = true;
    assert_says(&pair.run(Exit::Failure, &command).await, &["west: timed out", "a Job runs"]);
}

#[tokio::test]
async fn protect_keeps_the_guard_and_gives_it_to_a_new_standby() {
    let pair = Pair::guarded().await;
    let before = pair.specs();
    pair.changes_nothing(Exit::Failure, &format!("{PROTECT} --mode Availability"), "spec.election.guard")
        .await;
    pair.apis[1].lock().unwrap().objects.remove(MEMBER);
    assert!(!pair.run(Exit::Success, &format!("{PROTECT} --mode Quorum")).await.contains("--guard"));
    assert_eq!(pair.specs(), before);
    let file = pair.exported(PROTECT).await;
    assert!(file.contains("guard: true") && !file.contains("flagship-guard"), "{file}");
}

#[tokio::test]
async fn a_release_neither_shows_nor_loses_the_guard() {
    let pair = Pair::guarded().await;
    let write = |command| std::fs::write(pair.dir.path().join("web.yaml"), web(command).to_string()).unwrap();
    let apply = "payload apply -f DIR --context east,west";
    write(Some("serve"));
    assert_eq!(pair.run(Exit::Success, "payload diff -f DIR").await, "");
    write(Some("newer"));
    pair.changes_nothing(Exit::Success, &format!("{apply} --dry-run"), "- - serve + - newer").await;
    write(None);
    pair.changes_nothing(Exit::Failure, apply, "container web has no command").await;
}

#[tokio::test]
async fn unprotect_changes_nothing_else_until_the_guard_is_gone() {
    let pair = Pair::guarded().await;
    let suspend = |is: bool| pair.east().objects.get_mut(MEMBER).unwrap()["spec"]["suspend"] = json!(is);
    suspend(true);
    pair.changes_nothing(Exit::Failure, UNPROTECT, "spec.suspend").await;
    suspend(false);
    pair.changes_nothing(Exit::Success, &format!("{UNPROTECT} --dry-run"), "rolls them once").await;
    let mut expected = pair.specs();
    expected.iter_mut().for_each(|spec| spec["election"]["guard"] = json!(false));
    pair.east().is_stuck = true;
    for _ in 0..2 {
        assert_says(&pair.exported(UNPROTECT).await, &["guard: false", "Quorum"]);
        assert_says(&pair.run(Exit::Failure, UNPROTECT).await, &["a Job runs", "still protected"]);
        assert_eq!(pair.specs(), expected);
    }
    pair.east().is_stuck = false;
    assert_says(&pair.exported(UNPROTECT).await, &["Availability"]);
}

#[tokio::test]
async fn uninstall_refuses_guarded_pods_and_later_removes_the_key() {
    let pair = Pair::guarded().await;
    pair.east().objects.extend([KEY, POLICY].map(|path| (path.into(), json!({"metadata": {}}))));
    pair.changes_nothing(Exit::Failure, "uninstall --context east", "spec.election.guard").await;
    pair.run(Exit::Success, UNPROTECT).await;
    pair.run(Exit::Success, "uninstall --context east").await;
    assert!(!pair.east().objects.keys().any(|path| path == KEY || path == POLICY));
}
