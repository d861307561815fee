use std::sync::Mutex;
use std::time::Duration;

use kube::core::GroupVersionKind;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use super::*;
use crate::fixtures::{Joins, context, refusal, refuses_to_join, slow_api_server};
use crate::payload::connection::home;

/// An API server with ConfigMaps, whose watch shows a change only when it is told to.
struct Server {
    context: Context,
    /// `None`: listing is forbidden.
    objects: Arc<Mutex<Option<Vec<Value>>>>,
    queries: Arc<Mutex<Vec<String>>>,
    events: mpsc::UnboundedSender<Value>,
}

fn object(name: &str, owner: &str, version: u32) -> Value {
    let labels = json!({MULTICLUSTER_LABEL: format!("shop.{owner}")});
    json!({"metadata": {"name": name, "namespace": "shop", "resourceVersion": version.to_string(), "labels": labels}})
}

impl Server {
    fn with(objects: Option<Vec<Value>>) -> Self {
        let (objects, queries) = (Arc::new(Mutex::new(objects)), Arc::<Mutex<Vec<String>>>::default());
        let (events, queue) = mpsc::unbounded_channel();
        let (stored, asked, queue) =
            (objects.clone(), queries.clone(), Arc::new(tokio::sync::Mutex::new(queue)));
        let client = slow_api_server(move |request, _| {
            let query = request.uri.query().unwrap().to_owned();
            asked.lock().unwrap().push(query.clone());
            let (objects, queue) = (stored.lock().unwrap().clone(), queue.clone());
            async move {
                let Some(mut items) = objects else { return refusal(403, "Forbidden") };
                if query.contains("watch=true") {
                    return (200, queue.lock().await.recv().await.unwrap());
                }
                let wanted = query.split("%3D").nth(1).and_then(|rest| rest.split('&').next());
                items.retain(|item| {
                    wanted.is_none_or(|label| item["metadata"]["labels"][MULTICLUSTER_LABEL] == label)
                });
                (200, json!({"metadata": {"resourceVersion": "1"}, "items": items}))
            }
        });
        Self { context: context(client, Arc::new(Joins(refuses_to_join))), objects, queries, events }
    }

    fn watch_as(&self, owner: &str, destination: &Destination) -> Events {
        let owner = Owner { namespace: "shop".into(), name: owner.into() };
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "ConfigMap"));
        watch_payload(
            &self.context,
            &home(&self.context).serving(destination),
            &owner,
            &resource,
            Some("shop"),
        )
    }

    fn watch(&self, owner: &str) -> Events {
        self.watch_as(owner, &Destination::default())
    }

    fn tell(&self, change: &str, object: &Value) {
        self.events.send(json!({"type": change, "object": object})).unwrap();
    }

    fn watches(&self) -> usize {
        self.queries.lock().unwrap().iter().filter(|query| query.contains("watch=true")).count()
    }
}

/// What arrives until nothing more does.
async fn seen(events: &mut Events) -> String {
    let mut seen = Vec::new();
    while let Ok(Some(event)) = tokio::time::timeout(Duration::from_millis(100), events.next()).await {
        let named =
            |sign: &str, object: Object| format!("{sign}{}@{}", object.name_any(), version(&object).unwrap());
        seen.push(match event {
            Ok(Event::Init) => "[".into(),
            Ok(Event::InitDone) => "]".into(),
            Ok(Event::InitApply(object) | Event::Apply(object)) => named("", object),
            Ok(Event::Delete(object)) => named("-", object),
            Err(_) => "error".into(),
        });
    }
    seen.join(" ")
}

#[tokio::test(start_paused = true)]
async fn payloads_share_one_watch_and_each_sees_only_its_own_objects() {
    let server = Server::with(Some(vec![object("a", "web", 1), object("b", "blog", 1)]));
    let (mut web, mut blog) = (server.watch("web"), server.watch("blog"));
    assert_eq!([seen(&mut web).await, seen(&mut blog).await], ["[ a@1 ]", "[ b@1 ]"]);
    assert_eq!(server.watches(), 1);
    server.tell("MODIFIED", &object("b", "blog", 2));
    server.tell("MODIFIED", &object("a", "blog", 3));
    server.tell("DELETED", &object("b", "blog", 4));
    assert_eq!([seen(&mut web).await, seen(&mut blog).await], ["-a@3", "b@2 a@3 -b@4"]);
}

#[tokio::test(start_paused = true)]
async fn other_credentials_get_a_watch_of_their_own() {
    let server = Server::with(Some(Vec::new()));
    let account = Destination { service_account: Some("deployer".into()), kube_config: None };
    for events in
        &mut [server.watch("web"), server.watch_as("blog", &account), server.watch_as("wiki", &account)]
    {
        assert_eq!(seen(events).await, "[ ]");
    }
    assert_eq!(server.watches(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_payload_that_comes_later_sees_nothing_from_before_its_own_writes() {
    let server = Server::with(Some(Vec::new()));
    let mut web = server.watch("web");
    assert_eq!(seen(&mut web).await, "[ ]");
    *server.objects.lock().unwrap() = Some(vec![object("b", "blog", 7)]);
    let mut blog = server.watch("blog");
    assert_eq!(seen(&mut blog).await, "[ b@7 ]");
    server.tell("DELETED", &object("b", "blog", 5));
    server.tell("ADDED", &object("b", "blog", 6));
    server.tell("MODIFIED", &object("b", "blog", 8));
    assert_eq!(seen(&mut blog).await, "b@8");
}

#[tokio::test(start_paused = true)]
async fn only_the_payload_that_falls_behind_lists_again() {
    let server = Server::with(Some(vec![object("a", "web", 1)]));
    let (mut web, mut blog) = (server.watch("web"), server.watch("blog"));
    assert_eq!([seen(&mut web).await, seen(&mut blog).await], ["[ a@1 ]", "[ ]"]);
    server.tell("DELETED", &object("a", "web", 2));
    (3..100).for_each(|version| server.tell("MODIFIED", &object("b", "blog", version)));
    *server.objects.lock().unwrap() = Some(vec![object("b", "blog", 99)]);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!([seen(&mut web).await, seen(&mut blog).await], ["-a@2", "[ b@99 ]"]);
}

#[tokio::test(start_paused = true)]
async fn a_payload_that_joins_a_forbidden_watch_learns_that_at_once_and_recovers_with_it() {
    let server = Server::with(None);
    let mut web = server.watch("web");
    assert_eq!(seen(&mut web).await, "error");
    let mut blog = server.watch("blog");
    assert_eq!(seen(&mut blog).await, "error");
    *server.objects.lock().unwrap() = Some(vec![object("b", "blog", 1)]);
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!([seen(&mut web).await, seen(&mut blog).await], ["[ ]", "[ b@1 ]"]);
}
