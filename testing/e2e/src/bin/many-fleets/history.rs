//! When Deployments and pods came and went, by cluster and namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use clusters::fleet::Fleet;
use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, Event, watcher};
use kube::{Api, ResourceExt};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Change {
    DeploymentCreated,
    PodCreated,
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
        // Not the objects that kubectl creates for comparison.
        let payloads = Config::default().labels("app=web");
        for member in &fleet.members {
            let client = member.cluster.client_without_timeout().await?;
            let deployments =
                watcher(Api::<Deployment>::all(client.clone()), payloads.clone()).default_backoff();
            let mut known = BTreeSet::new();
            let created = deployments.applied_objects().map(move |deployment| {
                let deployment = deployment.ok().filter(|one| known.insert(one.uid()))?;
                Some((Change::DeploymentCreated, deployment.namespace()?))
            });
            let mut known = BTreeSet::new();
            let pods =
                watcher(Api::<Pod>::all(client), payloads.clone()).default_backoff().map(move |event| {
                    match event {
                        Ok(Event::Delete(pod)) => Some((Change::PodDeleted, pod.namespace()?)),
                        Ok(Event::Apply(pod) | Event::InitApply(pod)) if known.insert(pod.uid()) => {
                            Some((Change::PodCreated, pod.namespace()?))
                        }
                        _ => None,
                    }
                });
            let (history, cluster) = (history.clone(), member.name().to_owned());
            tokio::spawn(futures::stream::select(created, pods).for_each(move |seen| {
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

    /// The fleets that moved since then and had a pod in the old cluster at or after their creation in the new one.
    pub(crate) fn ran_twice(&self, since: Instant, from: &str, to: &str) -> Vec<String> {
        let created = self.first(since, to, Change::DeploymentCreated);
        let overlaps = |(fleet, after): &(String, Duration)| {
            let changes = self.pod_changes(from, Some(fleet));
            balance(&changes) > 0 || changes.iter().any(|(at, _)| *at >= since + *after)
        };
        created.into_iter().filter(overlaps).map(|(fleet, _)| fleet).collect()
    }

    /// How long after `since` the last pod of that cluster went; `None` while there is one. A ReplicaSet may replace a pod
    /// during a stop.
    pub(crate) fn emptied(&self, since: Instant, cluster: &str) -> Option<Duration> {
        let changes = self.pod_changes(cluster, None);
        changes.last().filter(|_| balance(&changes) == 0).map(|(at, _)| at.saturating_duration_since(since))
    }

    /// When pods came (1) and went (-1), in one namespace or in all.
    fn pod_changes(&self, cluster: &str, namespace: Option<&str>) -> Vec<(Instant, i32)> {
        let entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let here = entries.iter().filter(|one| one.cluster == cluster);
        here.filter(|one| namespace.is_none_or(|namespace| one.namespace == namespace))
            .filter_map(|one| match one.change {
                Change::PodCreated => Some((one.at, 1)),
                Change::PodDeleted => Some((one.at, -1)),
                Change::DeploymentCreated => None,
            })
            .collect()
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

fn balance(changes: &[(Instant, i32)]) -> i32 {
    changes.iter().map(|(_, change)| change).sum()
}
