//! When Deployments were created and pods were gone, by cluster and namespace.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use clusters::fleet::Fleet;
use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, Event, watcher};
use kube::{Api, Client, ResourceExt};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    DeploymentCreated,
    PodDeleted,
}

struct Entry {
    at: Instant,
    cluster: String,
    change: Change,
    namespace: String,
}

#[derive(Clone, Default)]
pub(crate) struct History(Arc<Mutex<Vec<Entry>>>);

impl History {
    pub(crate) async fn follow(fleet: &Fleet) -> Result<Self> {
        let history = Self::default();
        for member in &fleet.members {
            let client = Client::try_from(member.cluster.watch_config().await?)?;
            let deployments =
                watcher(Api::<Deployment>::all(client.clone()), Config::default()).default_backoff();
            let mut known = std::collections::BTreeSet::new();
            let created = deployments.applied_objects().map(move |deployment| {
                let deployment = deployment.ok().filter(|one| known.insert(one.uid()))?;
                Some((Change::DeploymentCreated, deployment.namespace()?))
            });
            let deleted = watcher(Api::<Pod>::all(client), Config::default()).default_backoff().map(
                |event| match event {
                    Ok(Event::Delete(pod)) => Some((Change::PodDeleted, pod.namespace()?)),
                    _ => None,
                },
            );
            let (history, cluster) = (history.clone(), member.name().to_owned());
            tokio::spawn(futures::stream::select(created, deleted).for_each(move |seen| {
                let entry = seen.map(|(change, namespace)| Entry {
                    at: Instant::now(),
                    cluster: cluster.clone(),
                    change,
                    namespace,
                });
                history.0.lock().unwrap_or_else(PoisonError::into_inner).extend(entry);
                std::future::ready(())
            }));
        }
        Ok(history)
    }

    /// By namespace: how long after `since` this first happened.
    pub(crate) fn first(&self, since: Instant, cluster: &str, change: Change) -> BTreeMap<String, Duration> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let matching = entries
            .iter()
            .rev()
            .filter(|one| one.at >= since && one.cluster == cluster && one.change == change);
        matching.map(|one| (one.namespace.clone(), one.at - since)).collect()
    }
}
