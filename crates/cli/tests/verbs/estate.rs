//! Many fleets in two fake clusters, each in a namespace of its own, with fake daemons that obey orders.

#![allow(unreachable_pub, clippy::unwrap_used, reason = "a helper's unwrap fails the test as it should")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::{Method, StatusCode, Uri};
use flagship_cli::Exit;
use flagship_k8s_api::{BY_RANK_ANNOTATION, DRAINED_ANNOTATION, Drain, OrderKind};
use serde_json::{Value, json};

use crate::operator::answer;
use crate::support::{kubeconfig, said};

pub const NEWYORK: usize = 0;
pub const SHEFFIELD: usize = 1;
const CLUSTERS: [&str; 2] = ["newyork", "sheffield"];
/// Long enough for concurrent requests to overlap.
const LATENCY: Duration = Duration::from_millis(2);
const STARTUP: Duration = Duration::from_millis(150);

#[derive(Default)]
pub struct World {
    /// By fleet, the member in each cluster.
    pub fleets: Vec<[Value; 2]>,
    /// Why the leaders of these fleets refuse a switchover.
    pub refusals: BTreeMap<usize, &'static str>,
    /// Fleets whose daemons do not know drains.
    pub outdated: BTreeSet<usize>,
    /// Moved payloads do not become ready.
    pub stuck: bool,
    /// Resources that the daemon may use only in namespaces, and not in that of fleet 0.
    pub restricted: Vec<&'static str>,
    /// The arguments in the daemon's Deployment; empty: there is none.
    pub daemon_args: Vec<&'static str>,
    /// Cluster, method and path.
    pub requests: Vec<(usize, Method, String)>,
    pub moves: usize,
    pub most_moving: usize,
    pub most_in_flight: usize,
    in_flight: [usize; 2],
}

pub struct Estate {
    world: Arc<Mutex<World>>,
    kubeconfig: String,
    pub dir: tempfile::TempDir,
}

pub fn callsign(fleet: usize) -> String {
    format!("app-{fleet:03}")
}

fn member(fleet: usize, cluster: usize) -> Value {
    let pod = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [
        {"name": "web", "image": "web", "resources": {"requests": {"cpu": "1m"}}}]}});
    let payload = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": pod}});
    let configuration = json!({"version": 1, "mode": "Availability", "failback": "Automatic",
        "failbackDelay": "1s", "restartGrace": "3s"});
    json!({
        "apiVersion": "kube-vip.io/v1alpha1", "kind": "MultiCluster",
        "metadata": {"name": CLUSTERS[cluster], "namespace": callsign(fleet), "annotations": {}},
        "spec": {"callsign": callsign(fleet), "port": 9990, "rank": 10 - cluster, "ready": true,
            "payload": payload.to_string()},
        "status": {"configuration": configuration, "members": [{"name": CLUSTERS[1 - cluster], "state": "Alive"}]}
    })
}

fn condition(kind: &str, message: &str) -> Value {
    json!({"type": kind, "status": "True", "reason": "Fine", "message": message,
        "lastTransitionTime": "2026-03-01T03:00:00Z"})
}

impl World {
    /// Gives the lead to a cluster, under the next term.
    pub fn lead(&mut self, fleet: usize, leader: usize, chosen: bool) {
        for (cluster, member) in self.fleets[fleet].iter_mut().enumerate() {
            let (status, leads) = (&mut member["status"], cluster == leader);
            let term = status["term"].as_i64().unwrap_or(2) + 1;
            status["term"] = json!(term);
            status["heldTerm"] = json!(leads.then_some(term));
            status["leader"] = json!(CLUSTERS[leader]);
            status["leading"] = json!(leads);
            status["role"] = json!(if leads { "Leader" } else { "Standby" });
            status["chosen"] = json!(leads && chosen);
            status["ready"] = json!(true);
        }
    }

    pub fn pause(&mut self, fleet: usize, reason: Option<&str>) {
        for member in &mut self.fleets[fleet] {
            member["status"]["configuration"]["pause"] =
                json!(reason.map(|reason| json!({"sinceMs": 1, "reason": reason})));
        }
    }

    /// The fleets whose member in this cluster has this property.
    pub fn having(&self, cluster: usize, has: impl Fn(&Value) -> bool) -> Vec<usize> {
        (0..self.fleets.len()).filter(|fleet| has(&self.fleets[*fleet][cluster])).collect()
    }

    pub fn led_by(&self, cluster: usize) -> Vec<usize> {
        self.having(cluster, |member| member["status"]["leading"] == true)
    }

    pub fn drained(&self, cluster: usize) -> Vec<usize> {
        self.having(cluster, |member| member["metadata"]["annotations"][DRAINED_ANNOTATION].is_string())
    }

    /// Returns whether a payload is starting now.
    fn annotate(&mut self, fleet: usize, cluster: usize, key: &str, value: &Value) -> bool {
        let member = &mut self.fleets[fleet][cluster];
        if key == DRAINED_ANNOTATION {
            let annotations = member["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.insert(key.into(), value.clone());
            annotations.retain(|_, value| !value.is_null());
            let confirms = value.is_string() && !self.outdated.contains(&fleet);
            let leading = condition("Leading", if confirms { Drain::CONFIRMATION } else { "" });
            member["status"]["conditions"] = json!([leading, condition("Ready", "")]);
            return false;
        }
        if key == BY_RANK_ANNOTATION {
            member["status"]["chosen"] = json!(false);
            member["status"]["askedByRank"] = json!(true);
            return false;
        }
        // `admit` and `forget` get no answer.
        let Some(kind) = OrderKind::of(key) else { return false };
        let order: Value = serde_json::from_str(value.as_str().unwrap()).unwrap();
        let refusal = self.refusals.get(&fleet).copied();
        let message = refusal.unwrap_or("done. Warning: in sheffield, a node is cordoned");
        answer(member, &order, refusal.is_none(), message, Some(CLUSTERS[1 - cluster]));
        match kind {
            _ if refusal.is_some() || order["dryRun"] == true => {}
            OrderKind::Pause => self.pause(fleet, order["reason"].as_str()),
            OrderKind::Resume => self.pause(fleet, None),
            OrderKind::Switchover | OrderKind::ForceLead => {
                self.lead(fleet, 1 - cluster, true);
                self.fleets[fleet][1 - cluster]["status"]["ready"] = json!(false);
                let moving = self.having(1 - cluster, |member| member["status"]["ready"] == false).len();
                (self.moves, self.most_moving) = (self.moves + 1, self.most_moving.max(moving));
                return !self.stuck;
            }
        }
        false
    }

    fn page(&self, cluster: usize, uri: &Uri, namespace: Option<&str>) -> Value {
        let parameter = |name: &str| {
            uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.parse::<usize>().ok())
        };
        let (from, limit) = (parameter("continue=").unwrap_or(0), parameter("limit=").unwrap());
        let all = self.fleets.iter().map(|fleet| &fleet[cluster]);
        let all: Vec<_> =
            all.filter(|one| namespace.is_none_or(|only| one["metadata"]["namespace"] == only)).collect();
        let next = (from + limit < all.len()).then(|| (from + limit).to_string());
        json!({"metadata": {"continue": next}, "items": all.iter().skip(from).take(limit).collect::<Vec<_>>()})
    }
}

pub fn discovery(group: &str, kinds: &[(&str, &str)]) -> Value {
    let resources = kinds.iter().map(|(resource, kind)| {
        json!({"resource": resource, "scope": "Namespaced", "singularResource": "", "verbs": ["get", "list", "patch"],
            "responseKind": {"group": group, "version": "v1", "kind": kind}})
    });
    json!({"apiVersion": "apidiscovery.k8s.io/v2", "kind": "APIGroupDiscoveryList", "metadata": {}, "items": [
        {"metadata": {"name": group}, "versions": [{"version": "v1", "resources": resources.collect::<Vec<_>>()}]}]})
}

fn respond(
    shared: &Arc<Mutex<World>>,
    cluster: usize,
    method: &Method,
    uri: &Uri,
    mut body: Value,
) -> Option<Value> {
    let mut world = shared.lock().unwrap();
    Some(match uri.path().split('/').skip(1).collect::<Vec<_>>()[..] {
        ["version"] => json!({}),
        ["api"] => discovery("", &[("pods", "Pod")]),
        ["apis"] => discovery("apps", &[("deployments", "Deployment")]),
        ["apis", "apps", "v1"] => json!({"groupVersion": "apps/v1", "resources": [
            {"name": "deployments", "singularName": "", "namespaced": true, "kind": "Deployment", "verbs": []}]}),
        [.., "v1alpha1", "multiclusters"] => world.page(cluster, uri, None),
        [.., namespace, "multiclusters"] => world.page(cluster, uri, Some(namespace)),
        [.., namespace, "multiclusters", _] => {
            let fleet = namespace.strip_prefix("app-")?.parse().ok()?;
            for (key, value) in body["metadata"]["annotations"].as_object().into_iter().flatten() {
                if world.annotate(fleet, cluster, key, value) {
                    let shared = Arc::clone(shared);
                    tokio::spawn(async move {
                        tokio::time::sleep(STARTUP).await;
                        shared.lock().unwrap().fleets[fleet][1 - cluster]["status"]["ready"] = json!(true);
                    });
                }
            }
            world.fleets[fleet][cluster].clone()
        }
        [.., "kube-vip-multi-cluster-system", "deployments"] if !world.daemon_args.is_empty() => {
            let pod = json!({"serviceAccountName": "kube-vip-multi-cluster-controller-manager",
                "containers": [{"name": "manager", "args": world.daemon_args}]});
            json!({"metadata": {}, "items": [{"metadata": {}, "spec": {"selector": {}, "template": {"spec": pod}}}]})
        }
        [.., "subjectaccessreviews"] => {
            let asked = &body["spec"]["resourceAttributes"];
            let is_denied = world.restricted.iter().any(|resource| asked["resource"] == *resource)
                && (asked["namespace"] == "" || asked["namespace"] == callsign(0));
            body["status"] = json!({"allowed": !is_denied});
            body
        }
        // Dry runs.
        _ if method != Method::GET => body,
        [.., "nodes" | "pods" | "resourcequotas"] => json!({"metadata": {}, "items": []}),
        _ => return None,
    })
}

async fn handle(
    State((world, cluster)): State<(Arc<Mutex<World>>, usize)>,
    method: Method,
    uri: Uri,
    body: String,
) -> (StatusCode, Json<Value>) {
    // There are no Leases, and how they are read has tests of its own.
    if !uri.path().ends_with("/leases") {
        {
            let mut world = world.lock().unwrap();
            world.requests.push((cluster, method.clone(), uri.path().into()));
            world.in_flight[cluster] += 1;
            world.most_in_flight = world.most_in_flight.max(world.in_flight[cluster]);
        }
        tokio::time::sleep(LATENCY).await;
        world.lock().unwrap().in_flight[cluster] -= 1;
    }
    match respond(&world, cluster, &method, &uri, serde_json::from_str(&body).unwrap_or_default()) {
        Some(body) => (StatusCode::OK, Json(body)),
        None => {
            let status =
                json!({"status": "Failure", "reason": "NotFound", "message": "not here", "code": 404});
            (StatusCode::NOT_FOUND, Json(status))
        }
    }
}

impl Estate {
    /// newyork leads every fleet, and has the higher rank.
    pub async fn of(fleets: usize) -> Self {
        let members = (0..fleets).map(|fleet| [NEWYORK, SHEFFIELD].map(|cluster| member(fleet, cluster)));
        let mut world = World { fleets: members.collect(), ..World::default() };
        (0..fleets).for_each(|fleet| world.lead(fleet, NEWYORK, false));
        let (world, mut servers) = (Arc::new(Mutex::new(world)), Vec::new());
        for cluster in [NEWYORK, SHEFFIELD] {
            let router = axum::Router::new().fallback(handle).with_state((Arc::clone(&world), cluster));
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            servers.push(format!("http://{}", listener.local_addr().unwrap()));
            tokio::spawn(async move { axum::serve(listener, router).await });
        }
        let dir = tempfile::tempdir().unwrap();
        let kubeconfig = kubeconfig(dir.path(), &[(CLUSTERS[0], &servers[0]), (CLUSTERS[1], &servers[1])]);
        Self { world, kubeconfig, dir }
    }

    pub fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().unwrap()
    }

    /// Runs a command on both clusters, unless it names contexts.
    pub async fn run(&self, command: &str) -> (Exit, String) {
        let mut args: Vec<&str> = command.split(' ').chain(["--kubeconfig", &self.kubeconfig]).collect();
        args.extend((!command.contains("--context")).then_some("--context=newyork,sheffield"));
        said(&args).await
    }

    /// The output of a command that has to end with this code.
    pub async fn expect(&self, exit: Exit, command: &str) -> String {
        let (actual, text) = self.run(command).await;
        assert_eq!(actual, exit, "{command}:\n{text}");
        text
    }
}

#[track_caller]
pub fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}
