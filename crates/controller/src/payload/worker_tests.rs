//! The payload worker's steps over an API server in memory that holds ConfigMaps.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use flagship_k8s_api::PayloadSource;
use flagship_k8s_api::internal::{MultiCluster, Settings};
use flagship_node::{ElectionRecord, NodeHandle, Restored, Vote};
use flagship_payload::Owner;
use flagship_types::{Epoch, Health, MemberName, Term};
use kube::{Api, Client};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::*;
use crate::api::happenings::Happening;
use crate::api::recall::Recall;
use crate::api::request::Caller;
use crate::api::status_writer::{Start, StatusWriter};
use crate::daemon::ports::NoObserver;
use crate::fixtures::{
    Joins, KeptStatus, NoStore, SILENT, context, refusal, refuses_to_join, settings, slow_api_server,
    unsigned,
};
use crate::member::node_config::machine_config;
use crate::payload::connection::home;
use crate::payload::progress::Validity;
use crate::replica::lease::ReplicaLeaseWatch;

pub(crate) const OBJECT: &str = "/apis/kube-vip.io/v1alpha1/namespaces/default/multiclusters/newyork";
const MAPS: &str = "/api/v1/namespaces/default/configmaps";
/// Longer than anything here takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(15);

/// ConfigMaps by name.
pub(crate) type Maps = Arc<Mutex<BTreeMap<String, Value>>>;

pub(crate) fn api_server(maps: Maps) -> Client {
    let kept = Arc::new(KeptStatus::default());
    slow_api_server(move |request, body| {
        let (maps, kept) = (Arc::clone(&maps), Arc::clone(&kept));
        async move {
            let query = request.uri.query().unwrap_or_default();
            if query.contains("watch=true") {
                // Nothing happens that only a watch would show.
                std::future::pending::<()>().await;
            }
            let dry = query.contains("dryRun=All");
            let path = request.uri.path();
            let (code, object) = answer(&maps, request.method.as_str(), path, dry, body.clone());
            (code, if path.starts_with(OBJECT) { kept.answer(object, &body) } else { object })
        }
    })
}

pub(crate) fn answer(maps: &Maps, method: &str, path: &str, dry: bool, body: Value) -> (u16, Value) {
    let discovered = |items: Value| {
        (
            200,
            json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {}, "items": items}),
        )
    };
    if path == "/apis" {
        return crate::fixtures::no_kinds(path);
    }
    if path == "/api" {
        let kind = json!({"group": "", "version": "v1", "kind": "ConfigMap"});
        let maps = json!({"resource": "configmaps", "responseKind": kind, "scope": "Namespaced",
            "singularResource": "configmap", "verbs": ["get", "list", "watch", "patch", "delete"]});
        return discovered(
            json!([{"metadata": {"name": ""}, "versions": [{"version": "v1", "resources": [maps]}]}]),
        );
    }
    if path.starts_with(OBJECT) {
        let metadata = json!({"name": "newyork", "namespace": "default", "uid": "u-1", "resourceVersion": "1",
            "annotations": {"applyset.kubernetes.io/contains-group-kinds": "ConfigMap"}});
        let spec = json!({"port": 9990, "callsign": "federation"});
        let status = body["status"].clone();
        return (
            200,
            json!({"apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster", "metadata": metadata,
            "spec": spec, "status": if status.is_null() { json!({}) } else { status }}),
        );
    }
    let mut maps = maps.lock().unwrap();
    if let Some(name) = path.strip_prefix("/api/v1/namespaces/default/secrets/") {
        let secret = maps.get(&format!("secret:{name}"));
        return secret.map_or_else(|| refusal(404, "NotFound"), |secret| (200, secret.clone()));
    }
    let name = path.strip_prefix(MAPS).unwrap_or_default().trim_start_matches('/').to_owned();
    match (method, name.as_str()) {
        ("GET", "") if path == MAPS => {
            let items: Vec<_> = maps.values().cloned().collect();
            (
                200,
                json!({"kind": "List", "apiVersion": "v1", "metadata": {"resourceVersion": "1"}, "items": items}),
            )
        }
        ("PATCH", name) if !name.is_empty() => {
            let map = stored(body);
            if !dry {
                maps.insert(name.into(), map.clone());
            }
            (200, map)
        }
        ("DELETE", name) if maps.remove(name).is_some() => {
            (200, json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}))
        }
        (_, name) => maps.get(name).map_or_else(|| refusal(404, "NotFound"), |map| (200, map.clone())),
    }
}

/// As it is stored after a server-side apply by us.
fn stored(mut map: Value) -> Value {
    map["metadata"]["uid"] = format!("uid of {}", map["metadata"]["name"]).into();
    map["metadata"]["resourceVersion"] = "1".into();
    map["metadata"]["managedFields"] = json!([{"manager": "flagship", "operation": "Apply"}]);
    map
}

/// A worker that steps only when the test says so.
pub(crate) struct Bench {
    pub(crate) maps: Maps,
    pub(crate) steps: Steps,
    _renewed: watch::Sender<Option<flagship_types::Instant>>,
    _links: mpsc::Sender<flagship_node::LinkEvent>,
    pub(crate) heard: mpsc::Receiver<Happening>,
    _deliver: AbortOnDrop,
}

pub(crate) fn target(payload: &str) -> Target {
    let sources = vec![PayloadSource::Inline(payload.into())];
    Target { generation: 1, settings: Settings { sources, ..settings() } }
}

/// One ConfigMap.
pub(crate) const GOOD: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: one}\ndata: {k: v}\n";

/// A member alone, whose node has settled on leading or on standing by.
pub(crate) async fn bench(leads: bool) -> Bench {
    bench_with(leads, flagship_k8s_api::Lockdown::default()).await
}

pub(crate) async fn bench_with(leads: bool, lockdown: flagship_k8s_api::Lockdown) -> Bench {
    let maps = Maps::default();
    let client = api_server(Arc::clone(&maps));
    let mut context = context(client.clone(), Arc::new(Joins(refuses_to_join)));
    context.lockdown = lockdown;
    let context = Arc::new(context);
    let caller = Caller::new(Arc::new(NoObserver));
    let api: Api<MultiCluster> = Api::namespaced(client, "default");
    let (status, _) =
        StatusWriter::open(api, caller.clone(), "newyork", "u-1", "pod-1", Recall::default()).await.unwrap();
    let (links, node) = node(leads).await;
    // Never over.
    let renewed = watch::Sender::new(Some(flagship_node::boot_now() + Duration::from_secs(3600)));
    let owner = Owner { namespace: "default".into(), name: "newyork".into() };
    let replica_lease = ReplicaLeaseWatch::of(&renewed);
    let (cluster, known) = (home(&context), flagship_payload::Progress::default());
    let (steps, deliver, heard) = Steps::new(context, cluster, owner, node, status, replica_lease, known);
    let deliver = AbortOnDrop(tokio::spawn(deliver));
    Bench { maps, steps, _renewed: renewed, _links: links, heard, _deliver: deliver }
}

async fn node(leads: bool) -> (mpsc::Sender<flagship_node::LinkEvent>, NodeHandle) {
    let start = Start { epoch: Epoch(flagship_node::wall_ms()), status: Default::default() };
    let name: MemberName = "newyork".parse().unwrap();
    let mut machine = machine_config(&settings(), &name, &start, None, None);
    machine.spec.election.candidate = leads;
    let vote = Some(Vote { term: Term(3), candidate: name });
    // Who led before its restart goes on at once. To win a lead it would listen for seconds first, on the real clock.
    let held = leads.then_some(Term(3));
    let record = ElectionRecord { vote, held, term: Term(3), ..ElectionRecord::new(Default::default()) };
    machine.restored = Restored { record: Some(record), ..Default::default() };
    let (links, link_events) = mpsc::channel(8);
    let (node, _, _) =
        flagship_node::spawn(machine, Arc::new(SILENT), Arc::new(unsigned), link_events, Arc::new(NoStore));
    let fit = Health { api: true, payload_valid: true, payload_ready: false, gates: true, failed: false };
    node.tell(flagship_node::Command::Election(flagship_node::ElectionInput::Health(fit))).await;
    let mut directive = node.directive();
    let settled = directive.wait_for(|directive| match directive {
        Directive::Run { .. } => leads,
        Directive::Absent => !leads,
        _ => false,
    });
    tokio::time::timeout(PATIENCE, settled).await.unwrap().unwrap();
    (links, node)
}

/// Polls until it is so.
pub(crate) async fn until(what: &str, is_so: impl Fn() -> bool) {
    let wait = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, wait).await.unwrap_or_else(|_| panic!("not in time: {what}"));
}

#[tokio::test]
async fn a_standby_sweeps_away_what_arrived_late() {
    let bench = bench(false).await;
    let label = json!({"kube-vip.io/multicluster": bench.steps.owner.label()});
    let mut late = stored(
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "late", "namespace": "default"}}),
    );
    late["metadata"]["labels"] = label;
    bench.maps.lock().unwrap().insert("late".into(), late);
    assert!(bench.steps.tracker.borrow().inventory.is_empty(), "no status knows of it");
    let next = bench.steps.keep_absent(&target(GOOD), &CancellationToken::new()).await;
    assert!(bench.maps.lock().unwrap().is_empty(), "{next:?}");
    assert!(bench.steps.progress.borrow().settled);
}

#[tokio::test]
async fn what_runs_is_kept_after_a_refused_edit() {
    let bench = bench(true).await;
    let Directive::Run { term, .. } = bench.steps.node.directive().borrow().clone() else { panic!("leads") };
    let pods = |bench: &Bench| bench.steps.pods_grace(term, flagship_node::ResignReason::LeaseLost);
    let given = format!("{:?}", pods(&bench));
    assert!(
        given.contains("most: 1,"),
        "an earlier process may have kept the lease, nobody knows until when: {given}"
    );
    let mut drift = None;
    let has = |maps: &Maps| maps.lock().unwrap().contains_key("one");
    let edited = CancellationToken::new();
    let good = target(GOOD);
    tokio::join!(
        bench.steps.keep_running(Run { term, resumed: false, target: &good, overtaken: &edited }, &mut drift),
        async {
            until("applied", || has(&bench.maps)).await;
            tokio::time::sleep(Duration::from_millis(300)).await;
            edited.cancel();
        }
    );
    assert!(drift.is_some(), "its watches go on");
    let given = pods(&bench);
    assert!(format!("{given:?}").contains("most: 8,"), "this one led: {given:?}");
    tokio::time::sleep(Duration::from_millis(5)).await;
    assert_eq!(pods(&bench), given, "a second attempt counts from the first");
    assert_eq!(bench.steps.pods_grace(term, flagship_node::ResignReason::Handover), None);
    // Somebody deletes it just when the payload is edited to one that cannot be.
    bench.maps.lock().unwrap().remove("one");
    let refused = target("apiVersion: v1\nkind: Nonsense\nmetadata: {name: one}\n");
    let ended = CancellationToken::new();
    tokio::join!(
        bench
            .steps
            .keep_running(Run { term, resumed: false, target: &refused, overtaken: &ended }, &mut drift),
        async {
            until("refused", || matches!(bench.steps.validity(), Validity::Invalid { .. })).await;
            until("put back", || has(&bench.maps)).await;
            ended.cancel();
        }
    );
}

#[tokio::test]
async fn a_payload_that_an_earlier_process_applied_serves_while_suspended_or_after_a_refused_edit() {
    let mut suspended = target(GOOD);
    suspended.settings.suspend = true;
    let refused = target("apiVersion: v1\nkind: Nonsense\nmetadata: {name: one}\n");
    for (edited, was_applied) in [(suspended.clone(), false), (suspended, true), (refused, true)] {
        let bench = bench(true).await;
        let (term, good, ended, mut drift) = (Term(3), target(GOOD), CancellationToken::new(), None);
        if was_applied {
            let run = Run { term, resumed: false, target: &good, overtaken: &ended };
            tokio::join!(bench.steps.keep_running(run, &mut drift), async {
                until("ready", || bench.steps.progress.borrow().ready).await;
                ended.cancel();
            });
        }
        // As after a restart.
        bench.steps.report(|progress| *progress = Progress::default());
        let (progress, (_edit, targets)) = (bench.steps.progress.subscribe(), watch::channel(edited));
        let _worker = PayloadWorker::spawn(bench.steps, std::future::pending(), targets);
        until("observed", || progress.borrow().serving.observed).await;
        assert_eq!(progress.borrow().health(true, true).payload_ready, was_applied);
    }
}

#[tokio::test]
async fn a_standby_tries_its_payload_again_and_again_and_after_each_edit() {
    let bench = bench(false).await;
    let next = bench.steps.keep_absent(&target(GOOD), &CancellationToken::new()).await;
    assert!(matches!(next, Next::Rest(time) if (120..=180).contains(&time.as_secs())), "{next:?}");
    assert_eq!(bench.steps.validity(), Validity::Valid);
    let Bench { steps, .. } = bench;
    let (edit, targets) = watch::channel(target(GOOD));
    let worker = PayloadWorker { directive: steps.node.directive(), steps: Arc::new(steps), targets };
    let mut progress = worker.steps.progress.subscribe();
    let running = tokio::spawn(worker.run());
    edit.send_replace(target("apiVersion: v1\nkind: Nonsense\nmetadata: {name: one}\n"));
    let refused = progress.wait_for(|now| matches!(now.validity, Validity::Invalid { .. }));
    tokio::time::timeout(PATIENCE, refused).await.unwrap().unwrap();
    assert!(!progress.borrow().health(true, true).is_fit());
    edit.send_replace(target(GOOD));
    let accepted = progress.wait_for(|now| now.validity == Validity::Valid);
    tokio::time::timeout(PATIENCE, accepted).await.unwrap().unwrap();
    assert!(progress.borrow().health(true, true).is_fit() && !progress.borrow().health(true, false).is_fit());
    running.abort();
}
