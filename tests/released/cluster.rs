//! A daemon of this build in a cluster that has these objects already. The API server is a function, and nobody is
//! joined: what counts is what a member would begin with.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flagship_controller::{
    Controller, JoinError, Joined, Joiner, LeadPhase, MemberStart, Observer, OnShutdown, Options,
    PayloadResult, Probe, Waiting,
};
use flagship_k8s_api::{ClusterSettings, Lockdown};
use flagship_node::{MachineConfig, NodeHandle};
use flagship_types::{Callsign, MemberName};
use http::{Request, Response};
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Many times what it takes.
const PATIENCE: Duration = Duration::from_secs(30);

/// What the daemon starts the node of this cluster's only MultiCluster with.
pub(crate) async fn begun_from(objects: Vec<Value>) -> MachineConfig {
    begun_in(None, objects).await
}

/// As [`begun_from`], for a daemon with this `--cluster-name`.
pub(crate) async fn begun_in(cluster: Option<&str>, objects: Vec<Value>) -> MachineConfig {
    let (told, mut begun) = mpsc::unbounded_channel();
    let stalled = told.clone();
    let client = api_server(objects, move |why| stalled.send(Err(why)).unwrap());
    let options = Options {
        namespace: None,
        lease_namespace: None,
        allow_cross_namespace: false,
        holder: "pod-of-this-build".into(),
        node: None,
        on_shutdown: OnShutdown::Hold,
    };
    let cluster = cluster.map(|name| ClusterSettings::new(name.parse().unwrap()));
    let controller = Controller::configured(
        client,
        options,
        Lockdown::default(),
        cluster,
        Arc::new(Fleet(told)),
        Arc::new(Nobody),
    );
    tokio::spawn(controller.run(CancellationToken::new()));
    let begun = tokio::time::timeout(PATIENCE, begun.recv()).await.expect("it starts in time").unwrap();
    begun.unwrap_or_else(|why| panic!("the daemon does not start this member: {why}"))
}

/// An API server with these objects. `stalled` is told when a daemon writes that somebody has to mend something.
pub(crate) fn api_server(objects: Vec<Value>, stalled: impl Fn(String) + Send + Sync + 'static) -> Client {
    let state = Arc::new((Mutex::new(objects), stalled));
    let service = tower::service_fn(move |request: Request<Body>| {
        let state = Arc::clone(&state);
        async move {
            let (parts, body) = request.into_parts();
            let query = parts.uri.query().unwrap_or_default();
            if query.contains("watch=true") {
                // Nothing changes.
                std::future::pending::<()>().await;
            }
            let sent = body.collect_bytes().await.unwrap();
            let sent = serde_json::from_slice(&sent).unwrap_or(Value::Null);
            let (objects, stalled) = &*state;
            stall_in(&sent).into_iter().for_each(stalled);
            let call = Call { method: parts.method.as_str(), path: parts.uri.path(), query, sent };
            let (code, answer) = call.answer(&mut objects.lock().unwrap());
            let answer = Body::from(serde_json::to_vec(&answer).unwrap());
            Ok::<_, Infallible>(Response::builder().status(code).body(answer).unwrap())
        }
    });
    Client::new(service, "default")
}

/// What a status says that somebody has to mend.
fn stall_in(sent: &Value) -> Option<String> {
    let conditions = sent["status"]["conditions"].as_array()?;
    let stalled = conditions.iter().find(|one| one["type"] == "Stalled" && one["status"] == "True")?;
    Some(stalled["message"].to_string())
}

struct Call<'a> {
    method: &'a str,
    path: &'a str,
    query: &'a str,
    sent: Value,
}

impl Call<'_> {
    fn answer(self, objects: &mut [Value]) -> (u16, Value) {
        if matches!(self.path, "/api" | "/apis") {
            return (200, served(self.path, objects));
        }
        let path = self.path.trim_end_matches("/status");
        if let Some(object) = objects.iter_mut().find(|object| path == place(object, true)) {
            let mut changed = object.clone();
            // A GET sends nothing.
            if self.sent.is_object() && self.query.contains("dryRun") {
                apply(&mut changed, &self.sent);
            } else if self.sent.is_object() {
                json_patch::merge(&mut changed, &self.sent);
            }
            if !self.query.contains("dryRun") {
                *object = changed.clone();
            }
            return (200, changed);
        }
        let is_in = |object: &&Value| path == place(object, false) || path == everywhere(object);
        let items: Vec<&Value> = objects.iter().filter(is_in).collect();
        let is_served = objects.iter().any(|object| path.ends_with(&format!("/{}", plural(object))));
        match (is_served, self.method) {
            (true, "GET") => (200, json!({"metadata": {"resourceVersion": "1"}, "items": items})),
            // Leases and Events: nobody else has any.
            (_, "POST" | "PUT") => (200, self.sent),
            (_, "PATCH") if self.query.contains("dryRun") => (201, self.sent),
            _ => (
                404,
                json!({"kind": "Status", "status": "Failure", "code": 404, "reason": "NotFound", "message": path}),
            ),
        }
    }
}

/// Approximates a server-side apply: items of a list keep their defaults, and `stringData` is write-only.
fn apply(live: &mut Value, sent: &Value) {
    match (live, sent) {
        (Value::Object(live), Value::Object(sent)) => {
            for (key, value) in sent.iter().filter(|(key, _)| *key != "stringData") {
                apply(live.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(live), Value::Array(sent)) if live.len() == sent.len() => {
            live.iter_mut().zip(sent).for_each(|(live, sent)| apply(live, sent));
        }
        (live, sent) => *live = sent.clone(),
    }
}

/// `/apis/apps/v1` of a Deployment.
fn group(object: &Value) -> String {
    let version = object["apiVersion"].as_str().unwrap();
    format!("/{}/{version}", if version.contains('/') { "apis" } else { "api" })
}

fn plural(object: &Value) -> String {
    format!("{}s", object["kind"].as_str().unwrap().to_lowercase())
}

fn everywhere(object: &Value) -> String {
    format!("{}/{}", group(object), plural(object))
}

/// Where it is, or where all of its kind and namespace are.
fn place(object: &Value, itself: bool) -> String {
    let metadata = &object["metadata"];
    let all = match metadata["namespace"].as_str() {
        Some(namespace) => format!("{}/namespaces/{namespace}/{}", group(object), plural(object)),
        None => everywhere(object),
    };
    if itself { format!("{all}/{}", metadata["name"].as_str().unwrap()) } else { all }
}

/// The kinds of these objects, as the API server tells them under `/api` or `/apis`.
fn served(path: &str, objects: &[Value]) -> Value {
    let known = objects.iter().filter(|object| group(object).starts_with(&format!("{path}/")));
    let mut versions: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for object in known {
        let version = object["apiVersion"].as_str().unwrap();
        let (group, version) = version.split_once('/').unwrap_or(("", version));
        let kind = json!({"group": group, "version": version, "kind": object["kind"]});
        let scope = if object["metadata"]["namespace"].is_string() { "Namespaced" } else { "Cluster" };
        let resource = json!({"resource": plural(object), "responseKind": kind, "scope": scope,
            "singularResource": "", "verbs": ["get", "list", "patch"]});
        versions.entry((group, version)).or_default().insert(plural(object), resource);
    }
    let groups = versions.into_iter().map(|((group, version), resources)| {
        let resources: Vec<_> = resources.into_values().collect();
        json!({"metadata": {"name": group}, "versions": [{"version": version, "resources": resources}]})
    });
    let mut groups: Vec<_> = groups.collect();
    // No API server has none.
    if groups.is_empty() {
        let name = if path == "/api" { "" } else { "apps" };
        groups.push(json!({"metadata": {"name": name}, "versions": [{"version": "v1"}]}));
    }
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {},
        "items": groups})
}

/// Tells what a member would join with, and never joins.
struct Fleet(mpsc::UnboundedSender<Result<MachineConfig, String>>);

#[async_trait::async_trait]
impl Joiner for Fleet {
    async fn join(&self, start: MemberStart) -> Result<Joined, JoinError> {
        self.0.send(Ok(start.machine)).unwrap();
        std::future::pending().await
    }

    async fn wait_at(&self, _: Probe) -> Result<Waiting, JoinError> {
        std::future::pending().await
    }

    async fn probe(&self, _: Probe) -> Result<(), JoinError> {
        Ok(())
    }
}

/// Counts nothing.
struct Nobody;

impl Observer for Nobody {
    fn api_request(&self, _: &'static str, _: u16) {}
    fn payload_applied(&self, _: &Callsign, _: &MemberName, _: PayloadResult, _: Duration) {}
    fn lead_phase(&self, _: &Callsign, _: &MemberName, _: LeadPhase, _: Duration) {}
    fn payload_deleted(&self, _: &Callsign, _: &MemberName, _: PayloadResult, _: Duration) {}
    fn payload_objects(&self, _: &Callsign, _: &MemberName, _: usize) {}
    fn reconcile_error(&self, _: &Callsign, _: &MemberName) {}
    fn member_gone(&self, _: &Callsign, _: &MemberName) {}
    fn member_joined(&self, _: &Callsign, _: &MemberName, _: &NodeHandle) {}
}
