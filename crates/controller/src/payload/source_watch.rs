//! The Secrets and ConfigMaps that a payload is read from, watched, so that an edit arrives at once and nothing is asked
//! meanwhile.

use flagship_k8s_api::{PayloadSource, SourceKind};
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client};
use tracing::debug;

use crate::api::watches::watch_objects;
use crate::daemon::relist::Relist;

/// What one of the objects showed.
enum Seen {
    /// As it was when the watch began.
    There,
    Changed,
    Failed,
}

/// The watches, one for each object.
pub(crate) struct SourceWatch {
    sources: Vec<(SourceKind, String)>,
    events: SelectAll<BoxStream<'static, Seen>>,
    blind: bool,
}

/// The objects that are named, each once.
fn objects(sources: &[PayloadSource]) -> Vec<(SourceKind, String)> {
    let mut objects = Vec::new();
    for source in sources {
        if let PayloadSource::Key { kind, key, .. } = source {
            let object = (*kind, key.name.clone());
            if !objects.contains(&object) {
                objects.push(object);
            }
        }
    }
    objects
}

impl SourceWatch {
    pub(crate) fn new(client: &Client, namespace: &str, sources: &[PayloadSource], relist: &Relist) -> Self {
        let sources = objects(sources);
        let watches = sources.iter().map(|(kind, name)| {
            let config = watcher::Config::default().fields(&format!("metadata.name={name}"));
            match kind {
                SourceKind::Secret => {
                    seen::<Secret>(Api::namespaced(client.clone(), namespace), config, relist)
                }
                SourceKind::ConfigMap => {
                    seen::<ConfigMap>(Api::namespaced(client.clone(), namespace), config, relist)
                }
            }
        });
        let events = futures::stream::select_all(watches.collect::<Vec<_>>());
        Self { sources, events, blind: false }
    }

    /// Whether these are the watches for other sources, too. If so, those were read just now.
    pub(crate) fn take_over(&mut self, sources: &[PayloadSource]) -> bool {
        self.blind = false;
        self.sources == objects(sources)
    }

    /// Whether an object cannot be watched now. It may be missing a right.
    pub(crate) fn is_blind(&self) -> bool {
        self.blind
    }

    /// Returns when one of them changed. Cancel by dropping.
    pub(crate) async fn changed(&mut self) {
        while let Some(seen) = self.events.next().await {
            match seen {
                Seen::Changed => return,
                Seen::There => self.blind = false,
                Seen::Failed if !self.blind => {
                    self.blind = true;
                    // Whoever waits has to set itself a time.
                    return;
                }
                Seen::Failed => {}
            }
        }
        std::future::pending::<()>().await;
    }
}

/// Tells changes from the first sight of an object.
fn seen<K>(
    api: Api<PartialObjectMeta<K>>,
    config: watcher::Config,
    relist: &Relist,
) -> BoxStream<'static, Seen>
where
    K: kube::Resource<DynamicType = ()> + Clone + std::fmt::Debug + Send + Sync + 'static,
{
    let mut version: Option<Option<String>> = None;
    let mut listed = None;
    let events = watch_objects(api, config, relist);
    let changes = events.map(move |event| match event {
        Ok(Event::Init) => {
            listed = None;
            Seen::There
        }
        Ok(Event::InitApply(object)) => {
            listed = object.metadata.resource_version;
            Seen::There
        }
        Ok(Event::InitDone) => {
            let known = version.replace(listed.clone());
            // The first time, too: it may have changed between the reading and the watch.
            if known.as_ref() == Some(&listed) { Seen::There } else { Seen::Changed }
        }
        Ok(Event::Apply(object)) => {
            version = Some(object.metadata.resource_version);
            Seen::Changed
        }
        Ok(Event::Delete(_)) => {
            version = Some(None);
            Seen::Changed
        }
        Err(error) => {
            debug!(%error, "cannot watch a Secret or ConfigMap of spec.payloadFrom; retrying");
            Seen::Failed
        }
    });
    changes.boxed()
}
