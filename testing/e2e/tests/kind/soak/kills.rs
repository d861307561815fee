//! Watches for payload containers that were restarted, or stopped by their guard. A poll would miss pods that are deleted soon after.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::guard::EXIT_CODE;
use crate::pods::selector;
use crate::site::{NAMESPACE, Site};

const RETRY: Duration = Duration::from_millis(500);

pub(super) struct Kills {
    seen: watch::Receiver<BTreeMap<String, String>>,
    _task: JoinSet<()>,
}

impl Kills {
    pub(super) fn watch(site: &Site) -> Self {
        let (sender, seen) = watch::channel(BTreeMap::new());
        let api: Api<Pod> = Api::namespaced(site.client.clone(), NAMESPACE);
        let mut pods =
            watcher(api, watcher::Config::default().labels(&selector("web"))).touched_objects().boxed();
        let mut task = JoinSet::new();
        task.spawn(async move {
            while let Some(pod) = pods.next().await {
                match pod {
                    Ok(pod) => sender
                        .send_modify(|seen| seen.extend(killed(&pod).map(|status| (pod.name_any(), status)))),
                    Err(_) => tokio::time::sleep(RETRY).await,
                }
            }
        });
        Self { seen, _task: task }
    }

    /// The status of a killed container, by the name of its pod.
    pub(super) fn seen(&self) -> BTreeMap<String, String> {
        self.seen.borrow().clone()
    }
}

fn killed(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    containers
        .map(|container| json!(container))
        .find(|one| one["restartCount"] != 0 || one["state"]["terminated"]["exitCode"] == EXIT_CODE)
        .map(|container| container.to_string())
}
