//! Watches for payload that appears where none is to run: a backup that is restored brings it back, and so does an etcd that is
//! set back to a snapshot.

use std::sync::PoisonError;
use std::time::Duration;

use flagship_k8s_api::PayloadSource;
use flagship_payload::{GroupKind, ObjectId};
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use kube::ResourceExt;
use kube::runtime::watcher::Event;
use tokio::time::Instant;
use tracing::{debug, info};

use crate::payload::discovery;
use crate::payload::step::Steps;
use crate::payload::watches::{Object, watch_payload};

/// How long more is waited for once something has appeared.
const GATHER: Duration = Duration::from_millis(200);
/// The pause after API discovery failed. Nothing is watched until it succeeds.
const DISCOVERY_RETRY: Duration = Duration::from_secs(2);
/// One object is looked at no more often than this.
const PAUSE: Duration = Duration::from_secs(60);
/// And no more than so many in that time.
const MAX_LOOKED_AT: usize = 1000;

type KindEvent = (GroupKind, Result<Event<Object>, String>);

/// A standby's watches. They outlast its periodic trials, as starting them costs two requests each.
#[derive(Default)]
pub(crate) struct Arrivals {
    /// Each kind with its version, and whether it is watched in all namespaces.
    watched: Vec<(GroupKind, String, bool)>,
    events: SelectAll<BoxStream<'static, KindEvent>>,
}

impl Steps {
    /// Until an object with this payload's label appears that was not looked at before. What it is the next look finds out.
    pub(crate) async fn something_appears(&self, sources: &[PayloadSource], arrivals: &mut Arrivals) {
        let catalog = loop {
            match self.cluster.catalog().await {
                Ok(catalog) => break catalog,
                Err(_) => tokio::time::sleep(DISCOVERY_RETRY).await,
            }
        };
        let kinds = discovery::kinds_known(&self.context, &self.owner, &self.caller, sources).await;
        let everywhere = discovery::reach(&self.context).cross_namespace;
        let mut confined = Vec::new();
        for kind in kinds.iter().filter(|_| everywhere) {
            if let Some(known) = catalog.preferred(kind)
                && self.cluster.is_confined(known, &self.owner).await
            {
                confined.push(kind.clone());
            }
        }
        let served = kinds.into_iter().filter_map(|kind| Some((catalog.preferred(&kind)?, kind)));
        let (mut watched, mut resources) = (Vec::new(), Vec::new());
        for (known, kind) in served.filter(|(known, _)| known.namespaced || everywhere) {
            watched.push((
                kind.clone(),
                known.resource.version.clone(),
                everywhere && !confined.contains(&kind),
            ));
            resources.push(&known.resource);
        }
        if arrivals.watched != watched {
            let streams = watched.iter().cloned().zip(resources).map(|((kind, _, in_all), resource)| {
                let namespace = Some(self.owner.namespace.as_str()).filter(|_| !in_all);
                let events = watch_payload(&self.context, &self.cluster, &self.owner, resource, namespace);
                events.map(move |event| (kind.clone(), event)).boxed()
            });
            *arrivals = Arrivals { events: streams.collect(), watched };
        }
        let events = &mut arrivals.events;
        let mut found = false;
        loop {
            // What came together is looked at together.
            let next = match found {
                true => match tokio::time::timeout(GATHER, events.next()).await {
                    Ok(next) => next,
                    Err(_) => return,
                },
                false => events.next().await,
            };
            // Nothing can be watched.
            let Some((kind, event)) = next else { return std::future::pending().await };
            let object = match event {
                Ok(Event::Apply(object) | Event::InitApply(object)) => object,
                Ok(Event::Delete(_) | Event::Init | Event::InitDone) => continue,
                Err(error) => {
                    debug!(%error, "cannot watch for new payload objects");
                    continue;
                }
            };
            let (namespace, name) = (object.namespace().unwrap_or_default(), object.name_any());
            let id = ObjectId { group: kind.group, kind: kind.kind, namespace, name };
            let stays = self.tracker.borrow().stayed.contains_key(&id);
            if object.metadata.deletion_timestamp.is_none() && !stays && self.is_new(object.uid()) {
                info!(%id, "found a payload object although the payload should not run in this cluster; \
                     checking whether to delete it");
                found = true;
            }
        }
    }

    /// Whether the object with that uid was not looked at lately. From now on it was. Somebody may make others again and
    /// again: what is not noticed here is removed with the next trial of the payload.
    fn is_new(&self, uid: Option<String>) -> bool {
        let uid = uid.unwrap_or_default();
        let mut looked_at = self.looked_at.lock().unwrap_or_else(PoisonError::into_inner);
        looked_at.retain(|_, at| at.elapsed() < PAUSE);
        let is_new = looked_at.len() < MAX_LOOKED_AT && !looked_at.contains_key(&uid);
        if is_new {
            looked_at.insert(uid, Instant::now());
        }
        is_new
    }
}
