//! An API server in memory that treats pods as a real one does, for the tests of both stop paths.

mod halt;
mod held_resources;
mod tracked;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use flagship_k8s_api::ObjectState;
use flagship_types::{Denied, Instant as Moment, Purpose, Term, WritePermit};

use futures::future::join;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::client::cluster::CALL_TIMEOUT as USUAL;
use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::grace::PodGrace;
use crate::inventory::progress::{Progress, Tracker};
use crate::model::error::DeleteError;
use crate::model::object::ObjectId;
use crate::model::owner::Owner;

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const REPLICA_SETS: &str = "/apis/apps/v1/namespaces/default/replicasets";
const PODS: &str = "/api/v1/namespaces/default/pods";
const DATABASES: &str = "/apis/db.example.com/v1/namespaces/default/databases";

/// What it has, by path, and what it was asked to delete, with which grace.
#[derive(Default)]
struct Server {
    objects: BTreeMap<String, Value>,
    deleted: Vec<(String, Option<i64>)>,
    /// A path whose deletion is refused.
    refuses: Option<String>,
    /// A path that cannot be read, with the code and the message.
    unreadable: Option<(String, u16, &'static str)>,
    /// It takes requests and does not answer.
    mute: bool,
    /// A path whose deletion is the last that it answers.
    mute_after: Option<String>,
    /// When pods end, by name.
    ends: BTreeMap<String, Instant>,
    /// How long it takes to answer.
    slow: Duration,
    /// How much longer it takes for a deletion, as an admission webhook does.
    slow_webhook: Duration,
    /// If set, counts requests and rejects every third with 429.
    throttled: Option<usize>,
}

impl Server {
    fn put(&mut self, place: &str, name: &str, owner: Option<&str>, spec: &Value) {
        let owners: Vec<_> = owner
            .map(|owner| json!({"apiVersion": "apps/v1", "kind": "Owner", "name": owner, "uid": uid(owner), "controller": true}))
            .into_iter()
            .collect();
        let kind = place.rsplit('/').next().unwrap();
        // What controllers make of a payload does not have its label.
        let labels =
            if place == PODS { json!({}) } else { json!({"kube-vip.io/multicluster": "default.newyork"}) };
        let object = json!({
            "apiVersion": "v1", "kind": kind, "spec": spec,
            "metadata": {"name": name, "namespace": "default", "uid": uid(name), "ownerReferences": owners,
                "labels": labels, "managedFields": [{"manager": "db-operator", "operation": "Update"}]},
        });
        self.objects.insert(format!("{place}/{name}"), object);
    }

    fn pod(&mut self, name: &str, owner: &str, grace: i64, node: &str) {
        let spec = json!({"terminationGracePeriodSeconds": grace, "nodeName": node});
        self.put(PODS, name, Some(owner), &spec);
    }

    /// Deployment and ReplicaSet of a name.
    fn deployment(&mut self, name: &str) {
        self.put(DEPLOYMENTS, name, None, &json!({}));
        self.put(REPLICA_SETS, &format!("{name}-1"), Some(name), &json!({}));
    }

    /// The node's word that a pod has ended.
    fn confirm(&mut self, pod: &str) {
        self.objects.remove(&format!("{PODS}/{pod}")).expect("a pod that is there");
    }

    /// That its deletion was asked for this long ago with that grace.
    fn deleting(&mut self, pod: &str, ago: i64, grace: i64) {
        let end = Timestamp::now() + SignedDuration::from_secs(grace - ago);
        let metadata = &mut self.objects.get_mut(&format!("{PODS}/{pod}")).unwrap()["metadata"];
        metadata["deletionTimestamp"] = json!(end.to_string());
        metadata["deletionGracePeriodSeconds"] = json!(grace);
    }

    fn graces(&self, pod: &str) -> Vec<Option<i64>> {
        let path = format!("{PODS}/{pod}");
        self.deleted.iter().filter(|(deleted, _)| *deleted == path).map(|(_, grace)| *grace).collect()
    }

    fn answer(&mut self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        self.throttled = self.throttled.map(|count| count + 1);
        if self.throttled.is_some_and(|count| count % 3 == 0) {
            return (429, json!({"code": 429, "details": {"retryAfterSeconds": 30}}));
        }
        if matches!(path, "/api" | "/apis") {
            let served = |kind: &str| {
                let plural = kind.to_lowercase() + "s";
                json!({"resource": plural, "scope": "Namespaced", "responseKind": {"kind": kind}})
            };
            let (group, resources) = match path {
                "/api" => ("", vec![served("Pod")]),
                _ => ("apps", vec![served("Deployment"), served("ReplicaSet")]),
            };
            let versions = json!([{"version": "v1", "resources": resources}]);
            return (200, json!({"items": [{"metadata": {"name": group}, "versions": versions}]}));
        }
        if let Some((_, code, message)) =
            self.unreadable.as_ref().filter(|(at, ..)| method == "GET" && at == path)
        {
            return status(*code, message);
        }
        match method {
            "GET" if [DEPLOYMENTS, REPLICA_SETS, PODS].contains(&path) => {
                let items: Vec<_> = self
                    .objects
                    .iter()
                    .filter(|(at, _)| at.starts_with(path))
                    .map(|(_, o)| o.clone())
                    .collect();
                (
                    200,
                    json!({"kind": "List", "apiVersion": "v1", "metadata": {"resourceVersion": "1"}, "items": items}),
                )
            }
            "GET" => self.objects.get(path).map_or_else(not_found, |object| (200, object.clone())),
            "DELETE" => self.delete(path, body),
            _ => panic!("{method} {path}"),
        }
    }

    fn delete(&mut self, path: &str, body: &Value) -> (u16, Value) {
        let Some(object) = self.objects.get_mut(path) else { return not_found() };
        assert_eq!(body["preconditions"]["uid"], object["metadata"]["uid"], "deleted by its name alone");
        let grace = body["gracePeriodSeconds"].as_i64();
        self.deleted.push((path.into(), grace));
        if self.refuses.as_deref() == Some(path) {
            return status(500, "InternalError");
        }
        if !path.starts_with(PODS) {
            self.mute |= self.mute_after.as_deref() == Some(path);
            self.objects.remove(path);
            return status(200, "");
        }
        assert_ne!(grace, Some(0), "deleted by force");
        let metadata = &mut object["metadata"];
        let grace = grace.expect("a pod is not left its own grace");
        let shortens = metadata["deletionGracePeriodSeconds"].as_i64().is_none_or(|given| grace < given);
        if shortens {
            let ends = Instant::now() + Duration::from_secs(grace.try_into().unwrap());
            // A shorter grace never makes a pod end later.
            let known = self.ends.entry(path.rsplit('/').next().unwrap().into()).or_insert(ends);
            *known = ends.min(*known);
            metadata["deletionTimestamp"] =
                json!((Timestamp::now() + SignedDuration::from_secs(grace)).to_string());
            metadata["deletionGracePeriodSeconds"] = json!(grace);
        }
        (200, object.clone())
    }
}

fn uid(name: &str) -> String {
    format!("uid of {name}")
}

fn not_found() -> (u16, Value) {
    status(404, "NotFound")
}

fn status(code: u16, reason: &str) -> (u16, Value) {
    let word = if code < 400 { "Success" } else { "Failure" };
    (
        code,
        json!({"kind": "Status", "apiVersion": "v1", "status": word, "code": code, "reason": reason, "message": reason}),
    )
}

/// Records what the tracker knew when the first permit was requested.
struct TestPermits {
    tracker: Tracker,
    first: Mutex<Option<Inventory>>,
    denied: bool,
}

#[async_trait::async_trait]
impl Permits for TestPermits {
    async fn permit(&self, purpose: Purpose) -> Result<WritePermit, Denied> {
        assert_eq!(purpose, Purpose::Delete);
        self.first.lock().unwrap().get_or_insert_with(|| self.tracker.borrow().inventory.clone());
        if self.denied {
            return Err(Denied::Refused("not now".into()));
        }
        Ok(WritePermit { term: Term(3), not_after: Moment::from_nanos(500_000_000) })
    }
    fn now(&self) -> Moment {
        Moment::ZERO
    }
}

struct Bench {
    server: Arc<Mutex<Server>>,
    cluster: Cluster,
    permits: TestPermits,
    tracker: Tracker,
}

/// A payload of these Deployments and a ConfigMap.
fn bench(deployments: &[&str], fill: impl FnOnce(&mut Server)) -> Bench {
    let mut server = Server::default();
    deployments.iter().for_each(|name| server.deployment(name));
    fill(&mut server);
    let server = Arc::new(Mutex::new(server));
    let shared = Arc::clone(&server);
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let server = Arc::clone(&shared);
        async move {
            let (parts, body) = request.into_parts();
            let body = serde_json::from_slice(&body.collect_bytes().await.unwrap()).unwrap_or(Value::Null);
            if server.lock().unwrap().mute {
                std::future::pending::<()>().await;
            }
            let slow = {
                let server = server.lock().unwrap();
                let webhook = if parts.method == "DELETE" { server.slow_webhook } else { Duration::ZERO };
                server.slow + webhook
            };
            tokio::time::sleep(slow).await;
            let (code, answer) =
                server.lock().unwrap().answer(parts.method.as_str(), parts.uri.path(), &body);
            let answer = Body::from(serde_json::to_vec(&answer).unwrap());
            Ok::<_, std::convert::Infallible>(http::Response::builder().status(code).body(answer).unwrap())
        }
    });
    let cluster = Cluster::new(kube::Client::new(service, "default"), USUAL, Arc::new(()));
    let mut inventory = Inventory::default();
    let mut add = |group: &str, kind: &str, name: &str| {
        let id = id(group, kind, name);
        let entry = Entry { version: "v1".into(), uid: uid(name), generation: 1, state: ObjectState::Ready };
        inventory.insert(id, entry);
    };
    deployments.iter().for_each(|name| add("apps", "Deployment", name));
    add("", "ConfigMap", "settings");
    let tracker = Tracker::new(Progress { inventory, ..Default::default() });
    let permits = TestPermits { tracker: tracker.clone(), first: Mutex::default(), denied: false };
    Bench { server, cluster, permits, tracker }
}

fn id(group: &str, kind: &str, name: &str) -> ObjectId {
    ObjectId { group: group.into(), kind: kind.into(), namespace: "default".into(), name: name.into() }
}

impl Bench {
    async fn halt(&self, stop_grace: u64) -> Result<usize, DeleteError> {
        self.halt_within(PodGrace::within(Duration::from_secs(stop_grace), Some(Instant::now()))).await
    }

    async fn halt_within(&self, pods: PodGrace) -> Result<usize, DeleteError> {
        let owner = Owner { namespace: "default".into(), name: "newyork".into() };
        self.cluster.halt(&owner, &self.permits, pods, &self.tracker).await
    }

    /// Within 10 s from now, as the controller does.
    async fn halt_again_and_again(&self) {
        let pods = PodGrace::within(Duration::from_secs(10), Some(Instant::now()));
        while let Err(error) = self.halt_within(pods).await {
            assert!(matches!(error, DeleteError::Api(_)), "{error}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Until the API server is as wanted, however long that takes.
    async fn until(&self, is_so: impl Fn(&Server) -> bool) {
        let begin = Instant::now();
        while !is_so(&self.server.lock().unwrap()) {
            let deleted = || self.server.lock().unwrap().deleted.clone();
            assert!(begin.elapsed() < Duration::from_secs(60), "not in time; deleted: {:?}", deleted());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}
