//! Values that several tests use.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use flagship_k8s_api::internal::{MultiClusterSpec, Settings};
use flagship_node::{
    Directive, DurableRecord, LinkEvent, LinkId, Links, LocalHello, MemberSnapshot, PeerHello, PeerMessage,
    Snapshot, State, Store, StoreError,
};
use flagship_types::{
    CloseCode, Epoch, FleetConfig, Health, Instant, MemberName, OnShutdown, PeerAddress, Rank, Role, Term,
    Verified,
};
use http::request::Parts;
use kube::Client;
use kube::client::Body;
use kube::runtime::events::{Recorder, Reporter};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::daemon::context::{Context, Identity, Options};
use crate::daemon::ports::{JoinError, Joined, Joiner, MemberStart, NoObserver, Probe, Waiting};

/// The spec of the member newyork, as in testing/manifests.
pub(crate) fn spec() -> MultiClusterSpec {
    MultiClusterSpec {
        port: 9990,
        callsign: Some("federation".into()),
        rank: 5,
        ready: true,
        service_address: Some("172.18.100.100".into()),
        fleet: vec!["172.18.100.200:9990".into()],
        payload: Some("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: one\n".into()),
        ..Default::default()
    }
}

/// The same, checked.
pub(crate) fn settings() -> Settings {
    spec().settings().unwrap()
}

fn name(name: &str) -> MemberName {
    name.parse().unwrap()
}

/// Of the object of newyork.
pub(crate) fn identity() -> Identity {
    let [namespace, uid] = ["default", "u-1"].map(String::from);
    Identity { namespace, name: "newyork".into(), uid, member: name("newyork") }
}

/// Another member of the same fleet, linked.
pub(crate) fn peer(who: &str, state: State) -> MemberSnapshot {
    MemberSnapshot {
        name: name(who),
        state,
        since: Instant::ZERO,
        linked: state == State::Alive,
        address: Some(PeerAddress::parse("172.18.100.200:9990", 9990).unwrap()),
        rtt: None,
        heard_at: None,
        rank: Some(Rank(10)),
        role: Some(Role::Standby),
        term: Term(7),
        health: Health::default(),
        epoch: Epoch(4711),
        candidate: true,
        fences: false,
        quorum: true,
        payload_unready: false,
        guarded: false,
        unfit: None,
    }
}

/// Joins members by this function. A place to wait is not to be had, and every probe is fine.
pub(crate) struct Joins<F>(pub F);

#[async_trait::async_trait]
impl<F: Fn(MemberStart) -> Result<Joined, JoinError> + Send + Sync> Joiner for Joins<F> {
    async fn join(&self, start: MemberStart) -> Result<Joined, JoinError> {
        self.0(start)
    }

    async fn wait_at(&self, _: Probe) -> Result<Waiting, JoinError> {
        Err(JoinError::Listen("not in this test".into()))
    }

    async fn probe(&self, _: Probe) -> Result<(), JoinError> {
        Ok(())
    }
}

pub(crate) fn refuses_to_join(_: MemberStart) -> Result<Joined, JoinError> {
    Err(JoinError::Listen("not in this test".into()))
}

/// Links that hand on what is sent.
pub(crate) struct Sends<F>(pub F);

/// Nobody is linked.
pub(crate) const SILENT: Sends<fn(PeerMessage)> = Sends(|_| {});

impl<F: Fn(PeerMessage) + Send + Sync + 'static> Links for Sends<F> {
    fn connect(&self, _: &PeerAddress) {}
    fn send(&self, _: LinkId, message: PeerMessage) {
        (self.0)(message);
    }
    fn close(&self, _: LinkId, _: CloseCode) {}
    fn set_hello(&self, _: LocalHello) {}
}

/// This member is linked, in a process that started this long ago.
pub(crate) fn link_up(member: &str, started: Duration) -> LinkEvent {
    let epoch = Epoch(flagship_node::wall_ms() - started.as_secs() * 1000);
    let hello = PeerHello { member: name(member), epoch, address: None, view_hash: 0, protocol: 2 };
    LinkEvent::Up { link: LinkId(1), hello: Verified::first_hand(hello), dialled: None }
}

/// The status of the one object of a test's API server, which keeps what is patched.
#[derive(Default)]
pub(crate) struct KeptStatus(Mutex<(u64, Value)>);

impl KeptStatus {
    /// The object as it is after this request, with a version of its own.
    pub(crate) fn answer(&self, mut object: Value, body: &Value) -> Value {
        let mut kept = self.0.lock().unwrap();
        let (version, status) = &mut *kept;
        if status.is_null() {
            *status = object["status"].clone();
        }
        if !body["status"].is_null() {
            json_patch::merge(status, &body["status"]);
            *version += 1;
        }
        object["status"] = if status.is_null() { json!({}) } else { status.clone() };
        object["metadata"]["resourceVersion"] = json!((*version + 1).to_string());
        object
    }
}

/// Nobody has to believe it.
pub(crate) fn unsigned(_: &flagship_node::Statement) -> Option<flagship_node::Proof> {
    None
}

/// Everything is durable at once.
pub(crate) struct NoStore;

#[async_trait::async_trait]
impl Store for NoStore {
    async fn persist(&self, _: &DurableRecord) -> Result<(), StoreError> {
        Ok(())
    }
}

/// What the workers of a daemon share that is the replica `pod-1`.
pub(crate) fn context(client: Client, joiner: Arc<dyn Joiner>) -> Context {
    let recorder = Recorder::new(client.clone(), Reporter { controller: "test".into(), instance: None });
    let options = Options {
        namespace: None,
        lease_namespace: None,
        allow_cross_namespace: false,
        holder: "pod-1".into(),
        node: Some("n1".into()),
        on_shutdown: OnShutdown::Hold,
    };
    let shutdown = CancellationToken::new();
    Context {
        client,
        options,
        lockdown: Default::default(),
        cluster: None,
        callsigns: Default::default(),
        joiner,
        observer: Arc::new(NoObserver),
        recorder,
        unservable: Default::default(),
        relist: Default::default(),
        api: Default::default(),
        capacity: Default::default(),
        shares: Default::default(),
        stop_backlog: Default::default(),
        stop_schedule: Default::default(),
        failbacks: Default::default(),
        issuer: Default::default(),
        started: tokio::time::Instant::now(),
        shutdown,
    }
}

/// newyork, alone in its fleet, leads under term 7.
pub(crate) fn snapshot() -> Snapshot {
    let own = MemberSnapshot {
        address: Some(PeerAddress::parse("172.18.100.100:9990", 9990).unwrap()),
        rank: Some(Rank(5)),
        role: Some(Role::Leader),
        ..peer("newyork", State::Alive)
    };
    Snapshot {
        callsign: "federation".parse().unwrap(),
        member: name("newyork"),
        epoch: Epoch(4711),
        taken_at: Instant::ZERO,
        role: Role::Leader,
        term: Term(7),
        leader: Some(name("newyork")),
        directive: Directive::Run { term: Term(7), resumed: false },
        config: FleetConfig::default(),
        stop_grace: FleetConfig::default().stop_grace,
        renewed_at: None,
        restart_grace: FleetConfig::default().restart_grace,
        silence_floor: Duration::from_secs(3),
        ascent: None,
        may_run_at: Vec::new(),
        successor: None,
        lapse: None,
        config_conflict: None,
        voters_refused: None,
        config_missing: Vec::new(),
        quorum: false,
        waiting_for: None,
        members: vec![own],
        other_leaders: Vec::new(),
        name_in_use: false,
        interrupted: false,
        membership: Default::default(),
        election: Default::default(),
    }
}

/// An API server that answers every request by what `answer` makes of its method, path and JSON body: a status code
/// and a body.
pub(crate) fn api_server(
    answer: impl Fn(&str, &str, Value) -> (u16, Value) + Send + Sync + 'static,
) -> Client {
    slow_api_server(move |request, body| {
        std::future::ready(answer(request.method.as_str(), request.uri.path(), body))
    })
}

/// The same for answers that depend on more of the request, or take their time.
pub(crate) fn slow_api_server<A>(answer: impl Fn(Parts, Value) -> A + Send + Sync + 'static) -> Client
where
    A: Future<Output = (u16, Value)> + Send + 'static,
{
    let answer = Arc::new(answer);
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let answer = Arc::clone(&answer);
        async move {
            let (parts, body) = request.into_parts();
            let bytes = body.collect_bytes().await.unwrap();
            let (code, body) = answer(parts, serde_json::from_slice(&bytes).unwrap_or(Value::Null)).await;
            let body = Body::from(serde_json::to_vec(&body).unwrap());
            Ok::<_, std::convert::Infallible>(http::Response::builder().status(code).body(body).unwrap())
        }
    });
    Client::new(service, "default")
}

/// What discovery says under `/api` or `/apis` where no kind matters.
pub(crate) fn no_kinds(path: &str) -> (u16, Value) {
    let group = json!({"name": if path == "/api" { "" } else { "apps" }});
    (200, json!({"items": [{"metadata": group, "versions": [{"version": "v1"}]}]}))
}

/// The body of an error answer.
pub(crate) fn refusal(code: u16, reason: &str) -> (u16, Value) {
    let message = format!("because {reason}");
    (
        code,
        json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason, "message": message}),
    )
}

/// The answer to whoever creates something in a namespace that is being deleted.
pub(crate) fn terminating() -> (u16, Value) {
    let (code, mut body) = refusal(403, "Forbidden");
    body["details"] = json!({"causes": [{"reason": "NamespaceTerminating", "field": "metadata.namespace"}]});
    (code, body)
}

/// The Services of a fake API server: the newest version and the one Service, if it is there.
pub(crate) type Services = tokio::sync::watch::Sender<(u64, Option<Value>)>;

/// A Service of this type, port and ingress.
#[expect(clippy::needless_pass_by_value, reason = "takes what `json!` makes, straight from the test")]
pub(crate) fn service(kind: &str, ports: Value, ingress: Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "front", "namespace": "system", "uid": "s"},
        "spec": {"type": kind, "ports": ports},
        "status": {"loadBalancer": {"ingress": ingress}},
    })
}

/// Puts, replaces or (with `None`) deletes the Service.
pub(crate) fn put(services: &Services, service: Option<Value>) {
    services.send_modify(|(version, now)| (*version, *now) = (*version + 1, service));
}

/// An API server with one Service, which it lists and lets watch; everything else is an empty object.
pub(crate) fn service_api(services: &Services) -> Client {
    let state = services.subscribe();
    slow_api_server(move |request, _| {
        let mut state = state.clone();
        async move {
            let query = request.uri.query().unwrap_or_default();
            let body = match (request.uri.path().ends_with("/services"), query.contains("watch=true")) {
                (false, _) => json!({}),
                (true, false) => list(&state.borrow()),
                (true, true) => {
                    assert!(query.contains("fieldSelector=metadata.name"), "{query}");
                    let parameter = query.split('&').find_map(|pair| pair.strip_prefix("resourceVersion="));
                    let seen: u64 = parameter.unwrap().parse().unwrap();
                    event(&state.wait_for(|(version, _)| *version > seen).await.unwrap())
                }
            };
            (200, body)
        }
    })
}

fn list((version, service): &(u64, Option<Value>)) -> Value {
    let items: Vec<_> = service.iter().map(|service| versioned(service, *version)).collect();
    json!({"apiVersion": "v1", "kind": "ServiceList", "metadata": {"resourceVersion": version.to_string()}, "items": items})
}

fn event((version, now): &(u64, Option<Value>)) -> Value {
    let gone = || service("LoadBalancer", json!([]), json!([]));
    let kind = if now.is_some() { "MODIFIED" } else { "DELETED" };
    json!({"type": kind, "object": versioned(&now.clone().unwrap_or_else(gone), *version)})
}

fn versioned(service: &Value, version: u64) -> Value {
    let mut service = service.clone();
    service["metadata"]["resourceVersion"] = json!(version.to_string());
    service
}
