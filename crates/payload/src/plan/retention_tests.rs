//! Deleting a payload with data, against an API server in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use flagship_k8s_api::ObjectState;
use flagship_types::{Denied, Instant, Purpose, Term, WritePermit};
use kube::client::Body;
use serde_json::{Value, json};

use crate::client::cluster::{CALL_TIMEOUT, Cluster};
use crate::client::permits::Permits;
use crate::inventory::entries::{Entry, Inventory};
use crate::inventory::progress::{Progress, Tracker};
use crate::model::catalog::Catalog;
use crate::model::object::{GroupKind, ObjectId};
use crate::model::owner::{Owner, Reach};
use crate::model::retention::{Stay, shelters};
use crate::plan::Plan;
use crate::plan::retention::retention;

/// Group, kind, where its objects are, and their namespace.
const KINDS: [(&str, &str, &str, &str); 5] = [
    ("", "ConfigMap", "/api/v1/namespaces/default/configmaps", "default"),
    ("", "PersistentVolumeClaim", "/api/v1/namespaces/default/persistentvolumeclaims", "default"),
    ("", "PersistentVolume", "/api/v1/persistentvolumes", ""),
    ("", "Namespace", "/api/v1/namespaces", ""),
    (
        "apiextensions.k8s.io",
        "CustomResourceDefinition",
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        "",
    ),
];

/// Its objects, by path: one of each kind, with the marks of this payload.
type Objects = Arc<Mutex<BTreeMap<String, Value>>>;

fn objects() -> Objects {
    let object = |(_, kind, place, namespace): (&str, &str, &str, &str)| {
        let object = json!({"apiVersion": "v1", "kind": kind, "metadata": {
            "name": "one", "namespace": namespace, "uid": format!("uid of {kind}"),
            "labels": {"kube-vip.io/multicluster": "default.newyork"},
            "managedFields": [{"manager": "flagship", "operation": "Apply"}]}});
        (format!("{place}/one"), object)
    };
    Arc::new(Mutex::new(KINDS.into_iter().map(object).collect()))
}

/// The kinds of one group, as discovery has them.
fn served(group: &str) -> Value {
    let resource = |(_, kind, place, namespace): (&str, &str, &str, &str)| {
        let (plural, scope) =
            (place.rsplit('/').next(), if namespace.is_empty() { "Cluster" } else { "Namespaced" });
        json!({"resource": plural, "responseKind": {"group": group, "version": "v1", "kind": kind},
            "scope": scope, "singularResource": kind.to_lowercase(), "verbs": ["get", "list"]})
    };
    let resources: Vec<_> = KINDS.into_iter().filter(|kind| kind.0 == group).map(resource).collect();
    let versions = json!([{"version": "v1", "resources": resources}]);
    json!({"kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2", "metadata": {},
        "items": [{"metadata": {"name": group}, "versions": versions}]})
}

fn answer(objects: &Objects, method: &str, path: &str) -> (u16, Value) {
    let mut objects = objects.lock().unwrap();
    let gone = json!({"kind": "Status", "apiVersion": "v1", "status": "Success"});
    let missing =
        json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 404, "reason": "NotFound"});
    match (method, path) {
        ("GET", "/api") => (200, served("")),
        ("GET", "/apis") => (200, served("apiextensions.k8s.io")),
        // With cross-namespace reach everything is listed in all namespaces at once.
        ("GET", path) if !path.ends_with("/one") => {
            let plural = path.rsplit('/').next().unwrap();
            let of_kind = |at: &&String| at.ends_with(&format!("/{plural}/one"));
            let items: Vec<_> = objects.keys().filter(of_kind).map(|at| objects[at].clone()).collect();
            let metadata = json!({"resourceVersion": "1"});
            (200, json!({"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items}))
        }
        ("DELETE", path) => objects.remove(path).map_or((404, missing), |_| (200, gone)),
        ("GET", path) => objects.get(path).map_or((404, missing), |object| (200, object.clone())),
        _ => panic!("{method} {path}"),
    }
}

fn cluster(objects: &Objects) -> Cluster {
    let objects = Arc::clone(objects);
    let service = tower::service_fn(move |request: http::Request<Body>| {
        let (code, answer) = answer(&objects, request.method().as_str(), request.uri().path());
        let answer = Body::from(serde_json::to_vec(&answer).unwrap());
        let answer = http::Response::builder().status(code).body(answer).unwrap();
        std::future::ready(Ok::<_, std::convert::Infallible>(answer))
    });
    Cluster::new(kube::Client::new(service, "default"), CALL_TIMEOUT, Arc::new(()))
}

struct Open;

#[async_trait::async_trait]
impl Permits for Open {
    async fn permit(&self, _: Purpose) -> Result<WritePermit, Denied> {
        Ok(WritePermit { term: Term(3), not_after: Instant::ZERO })
    }
    fn now(&self) -> Instant {
        Instant::ZERO
    }
}

fn owner() -> Owner {
    Owner { namespace: "default".into(), name: "newyork".into() }
}

/// All five objects are in the inventory.
fn tracker() -> Tracker {
    let mut inventory = Inventory::default();
    for (group, kind, _, namespace) in KINDS {
        let (group, kind, namespace) = (group.to_owned(), kind.to_owned(), namespace.to_owned());
        let uid = format!("uid of {kind}");
        let entry = Entry { version: "v1".into(), uid, generation: 1, state: ObjectState::Ready };
        inventory.insert(ObjectId { group, kind, namespace, name: "one".into() }, entry);
    }
    Tracker::new(Progress { inventory, ..Default::default() })
}

#[test]
fn an_object_says_itself_whether_it_stays() {
    let of = |kind: &str, key: &str, value: &str| {
        let (kind, group) = kind.split_once('.').unwrap_or((kind, ""));
        let kind = GroupKind { group: group.into(), kind: kind.into() };
        retention(&kind, &serde_json::from_value(json!({"annotations": {key: value}})).unwrap())
    };
    let own = "kube-vip.io/deletion";
    assert_eq!(of("PersistentVolumeClaim", "a", "b"), Some(Stay::Data));
    assert_eq!(of("VolumeSnapshot.snapshot.storage.k8s.io", "a", "b"), Some(Stay::Data));
    assert_eq!(of("PersistentVolumeClaim", own, "delete"), None);
    assert_eq!(of("ConfigMap", own, "keep"), Some(Stay::Marked));
    assert_eq!(of("Deployment.apps", own, "keep"), Some(Stay::Marked));
    assert_eq!(of("ConfigMap", own, "kepp"), Some(Stay::Marked), "in doubt it stays");
    for (key, value) in [
        ("helm.sh/resource-policy", "keep"),
        ("kustomize.toolkit.fluxcd.io/prune", "disabled"),
        ("argocd.argoproj.io/sync-options", "ServerSideApply=true, Prune=false"),
        ("argocd.argoproj.io/sync-options", "Delete=false"),
    ] {
        assert_eq!(of("Secret", key, value), Some(Stay::Marked), "{key}");
        assert_eq!(of("Deployment.apps", key, value), None, "it would run in two clusters");
    }
    assert_eq!(of("Secret", "argocd.argoproj.io/sync-options", "Replace=true"), None);
}

#[test]
fn a_namespace_stays_with_what_stays_in_it() {
    let id = |group: &str, kind: &str, namespace: &str, name: &str| ObjectId {
        group: group.into(),
        kind: kind.into(),
        namespace: namespace.into(),
        name: name.into(),
    };
    let claim = id("", "PersistentVolumeClaim", "shop", "data");
    let broker = id("queue.example.org", "Broker", "shop", "main");
    let staying = [claim, broker];
    let shelters = |id: &ObjectId| shelters(id, staying.iter());
    assert!(shelters(&id("", "Namespace", "", "shop")));
    assert!(!shelters(&id("", "Namespace", "", "other")));
    let definition = "CustomResourceDefinition";
    assert!(shelters(&id("apiextensions.k8s.io", definition, "", "brokers.queue.example.org")));
    assert!(!shelters(&id("apiextensions.k8s.io", definition, "", "gadgets.example.org")));
}

/// Only the ConfigMap went, and nobody has to do anything about the others.
fn assert_data_stays(objects: &Objects, tracker: &Tracker) {
    let objects = objects.lock().unwrap();
    assert_eq!(objects.len(), 4, "{:?}", objects.keys());
    assert!(!objects.keys().any(|path| path.contains("configmaps")));
    let progress = tracker.borrow();
    assert!(progress.inventory.is_empty(), "{:?}", progress.inventory);
    assert_eq!(progress.stayed.len(), 4, "{:?}", progress.stayed);
}

#[tokio::test]
async fn data_stays_when_the_payload_goes() {
    let (objects, tracker) = (objects(), tracker());
    assert_eq!(cluster(&objects).delete_all(&owner(), &Open, CALL_TIMEOUT, &tracker).await, Ok(1));
    assert_data_stays(&objects, &tracker);
}

#[tokio::test]
async fn data_stays_when_it_leaves_the_payload() {
    let (objects, tracker) = (objects(), tracker());
    let empty = Plan::build(Vec::new(), &Catalog::default(), owner(), Reach::default()).unwrap();
    assert_eq!(cluster(&objects).prune(&empty, &Open, CALL_TIMEOUT, &tracker).await, Ok(1));
    assert_data_stays(&objects, &tracker);
}

#[tokio::test]
async fn data_that_stayed_is_no_leftover() {
    let kinds: BTreeSet<GroupKind> = tracker().borrow().inventory.kinds();
    let reach = Reach { cross_namespace: true };
    let found = cluster(&objects()).discover_owned(&owner(), reach, &kinds).await.unwrap();
    let found: Vec<String> = found.ids().iter().map(ToString::to_string).collect();
    assert_eq!(found, ["ConfigMap default/one"]);
}
