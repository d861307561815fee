//! Watches on the objects that carry one payload's label. Payloads with the same credentials share one watch for each kind
//! and namespace, as each costs a connection.
//!
//! A payload that comes later lists its own objects first, so it never sees a state from before its own writes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use flagship_k8s_api::{Destination, MULTICLUSTER_LABEL};
use flagship_payload::{Cluster, Owner};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use kube::api::DynamicObject;
use kube::core::{ApiResource, PartialObjectMeta};
use kube::runtime::watcher::{Config, Event};
use kube::{Api, ResourceExt};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};

use crate::api::watches::watch_objects;
use crate::daemon::context::Context;
use crate::daemon::relist::Relist;
use crate::daemon::tasks::AbortOnDrop;

/// Events of its own that a payload may be behind. Beyond that it lists its objects again.
const BACKLOG: usize = 64;

pub(crate) type Object = PartialObjectMeta<DynamicObject>;
/// Errors are sentences, and are retried.
pub(crate) type Events = BoxStream<'static, Result<Event<Object>, String>>;

/// Lists and watches for ever, like [`watch_objects`] with a selector for the owner's label. Without `namespace`, in all.
pub(crate) fn watch_payload(
    context: &Context,
    cluster: &Cluster,
    owner: &Owner,
    resource: &ApiResource,
    namespace: Option<&str>,
) -> Events {
    let api: Api<Object> = match namespace {
        Some(namespace) => Api::namespaced_with(cluster.client().clone(), namespace, resource),
        None => Api::all_with(cluster.client().clone(), resource),
    };
    // A destination names a ServiceAccount or a Secret of the owner's namespace.
    let credentials =
        Some((cluster.destination(), &owner.namespace)).filter(|(to, _)| **to != Destination::default());
    let mut first = None;
    let shared = context.shares.get(format!("{credentials:?} {}", api.resource_url()), || {
        let routes = Routes::default();
        let (state, seen) = watch::channel(State::Starting);
        let events =
            watch_objects(api.clone(), Config::default().labels(MULTICLUSTER_LABEL), &context.relist);
        first = Some(routes.subscribe(owner.label()));
        let _task = AbortOnDrop(tokio::spawn(publish(events, routes.clone(), state)));
        Shared { routes, state: seen, _task }
    });
    let subscriber = Subscriber {
        must_list: first.is_none(),
        news: first.unwrap_or_else(|| shared.routes.subscribe(owner.label())),
        state: shared.state.clone(),
        listing: None,
        versions: BTreeMap::new(),
        label: owner.label(),
        api,
        relist: context.relist.clone(),
        _shared: shared,
    };
    stream::unfold(subscriber, |mut it| async move { Some((stream::iter(it.next().await?), it)) })
        .flatten()
        .boxed()
}

struct Shared {
    routes: Routes,
    state: watch::Receiver<State>,
    _task: AbortOnDrop,
}

/// By label, so that one payload's events never push out another's.
#[derive(Clone, Default)]
struct Routes(Arc<Mutex<BTreeMap<String, broadcast::Sender<Arc<News>>>>>);

impl Routes {
    fn subscribe(&self, label: String) -> broadcast::Receiver<Arc<News>> {
        let mut routes = self.lock();
        routes.retain(|_, route| route.receiver_count() > 0);
        routes.entry(label).or_insert_with(|| broadcast::channel(BACKLOG).0).subscribe()
    }

    fn send(&self, label: &str, news: News) {
        // The payload may have stopped listening.
        let _ = self.lock().get(label).map(|route| route.send(Arc::new(news)));
    }

    fn send_all(&self, mut news: impl FnMut(&str) -> News) {
        self.lock().iter().for_each(|(label, route)| drop(route.send(Arc::new(news(label)))));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, broadcast::Sender<Arc<News>>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Clone)]
enum State {
    Starting,
    /// Its first list has failed.
    Failing(String),
    /// Every change from now on is published, or else a new list.
    Listed,
}

enum News {
    Listed(Vec<Object>),
    Applied(Box<Object>),
    Deleted(Box<Object>),
    Failed(String),
}

async fn publish(
    mut events: BoxStream<'static, kube::runtime::watcher::Result<Event<Object>>>,
    routes: Routes,
    state: watch::Sender<State>,
) {
    let label = |object: &Object| object.labels().get(MULTICLUSTER_LABEL).cloned().unwrap_or_default();
    let (mut listing, mut labels) = (BTreeMap::<String, Vec<Object>>::new(), BTreeMap::new());
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Init) => (listing, labels) = Default::default(),
            Ok(Event::InitApply(object)) => {
                labels.insert(key(&object), label(&object));
                listing.entry(label(&object)).or_default().push(object);
            }
            Ok(Event::InitDone) => {
                routes.send_all(|label| News::Listed(listing.remove(label).unwrap_or_default()));
                listing.clear();
                state.send_replace(State::Listed);
            }
            Ok(Event::Apply(object)) => {
                let now = label(&object);
                // An object that gets another payload's label is gone for the first.
                if let Some(before) = labels.insert(key(&object), now.clone()).filter(|before| *before != now)
                {
                    routes.send(&before, News::Deleted(Box::new(object.clone())));
                }
                routes.send(&now, News::Applied(Box::new(object)));
            }
            Ok(Event::Delete(object)) => {
                let before = labels.remove(&key(&object)).unwrap_or_else(|| label(&object));
                routes.send(&before, News::Deleted(Box::new(object)));
            }
            Err(error) => {
                routes.send_all(|_| News::Failed(error.to_string()));
                if !matches!(*state.borrow(), State::Listed) {
                    state.send_replace(State::Failing(error.to_string()));
                }
            }
        }
    }
}

struct Subscriber {
    api: Api<Object>,
    label: String,
    relist: Relist,
    news: broadcast::Receiver<Arc<News>>,
    state: watch::Receiver<State>,
    must_list: bool,
    listing: Option<BoxStream<'static, kube::runtime::watcher::Result<Event<Object>>>>,
    /// The resource version last passed on of each of its objects, by namespace and name.
    versions: BTreeMap<(Option<String>, String), Option<u64>>,
    _shared: Arc<Shared>,
}

impl Subscriber {
    async fn next(&mut self) -> Option<Vec<Result<Event<Object>, String>>> {
        if let Some(listing) = &mut self.listing {
            let event = listing.next().await?.map_err(|error| error.to_string());
            match &event {
                Ok(Event::Init) => self.versions.clear(),
                Ok(Event::InitApply(object)) => drop(self.versions.insert(key(object), version(object))),
                Ok(Event::InitDone) => self.listing = None,
                Ok(Event::Apply(_) | Event::Delete(_)) | Err(_) => {}
            }
            return Some(vec![event]);
        }
        if self.must_list {
            return self.begin_list().await;
        }
        let news = match self.news.recv().await {
            Ok(news) => news,
            Err(RecvError::Lagged(_)) => {
                self.must_list = true;
                return Some(Vec::new());
            }
            Err(RecvError::Closed) => return None,
        };
        Some(match &*news {
            News::Failed(error) => vec![Err(error.clone())],
            News::Listed(own) => {
                self.versions = own.iter().map(|object| (key(object), version(object))).collect();
                let objects = own.iter().cloned().map(Event::InitApply);
                [Event::Init].into_iter().chain(objects).chain([Event::InitDone]).map(Ok).collect()
            }
            News::Applied(object) => Vec::from_iter(self.change(object, true).map(Ok)),
            News::Deleted(object) => Vec::from_iter(self.change(object, false).map(Ok)),
        })
    }

    /// Only once the shared watch has listed: a change between the two lists would be lost.
    async fn begin_list(&mut self) -> Option<Vec<Result<Event<Object>, String>>> {
        let is_listed = matches!(*self.state.borrow(), State::Listed);
        if !is_listed {
            self.state.changed().await.ok()?;
        }
        match self.state.borrow_and_update().clone() {
            State::Failing(error) => return Some(vec![Err(error)]),
            State::Starting => return Some(Vec::new()),
            State::Listed => {}
        }
        let config = Config::default().labels(&format!("{MULTICLUSTER_LABEL}={}", self.label));
        self.listing = Some(watch_objects(self.api.clone(), config, &self.relist));
        (self.news, self.must_list) = (self.news.resubscribe(), false);
        Some(Vec::new())
    }

    /// The event for this payload, unless it is old.
    fn change(&mut self, object: &Object, exists: bool) -> Option<Event<Object>> {
        let (key, version) = (key(object), version(object));
        let known = self.versions.get(&key).copied().flatten();
        // Its own list was ahead of the shared watch.
        if known.zip(version).is_some_and(|(known, version)| version < known) {
            return None;
        }
        if exists {
            self.versions.insert(key, version);
            return Some(Event::Apply(object.clone()));
        }
        self.versions.remove(&key).map(|_| Event::Delete(object.clone()))
    }
}

fn key(object: &Object) -> (Option<String>, String) {
    (object.namespace(), object.name_any())
}

fn version(object: &Object) -> Option<u64> {
    object.resource_version()?.parse().ok()
}

#[cfg(test)]
#[path = "watches_tests.rs"]
mod tests;
