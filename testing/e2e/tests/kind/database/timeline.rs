//! When the steps of a move happened in one cluster, from watches.

use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, Result};
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{Api, DynamicObject};
use kube::core::ApiResource;
use kube::runtime::watcher::{Config, Event, watcher};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::example::{PAYLOAD, api, cluster_kind, member_kind};
use super::health::LIMIT;
use crate::pods::selector;
use crate::site::Site;

const RETRY: Duration = Duration::from_millis(500);
/// Below the client's read timeout, which would cost a retry.
const WATCH_SECONDS: u32 = 45;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    SuccessorStored,
    PayloadGone,
    FollowPatch,
    TokenIssued,
    TokenStored,
    PrimaryStored,
    LeadPatch,
    PayloadCreated,
    StandbyEvicted,
    StandbyAdmitted,
}

#[derive(Clone, Copy)]
pub(super) struct Seen {
    step: Step,
    pub(super) time: f64,
    /// The resourceVersion. Unlike the time, it orders the events of different watches, as they share one etcd.
    pub(super) revision: u64,
}

pub(super) struct Timeline {
    seen: watch::Receiver<Vec<Seen>>,
    _tasks: JoinSet<()>,
}

/// Unix time, which the nodes share with the test.
pub(super) fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64()
}

impl Timeline {
    pub(super) fn watch(site: &Site) -> Self {
        let (sender, seen) = watch::channel(Vec::new());
        let mut tasks = JoinSet::new();
        for (kind, labels) in [
            (member_kind(), String::new()),
            (cluster_kind(), String::new()),
            (ApiResource::erase::<Deployment>(&()), selector(PAYLOAD)),
            (ApiResource::erase::<Pod>(&()), selector(PAYLOAD)),
        ] {
            tasks.spawn(record(api(site, &kind), kind.kind, labels, site.name, sender.clone()));
        }
        Self { seen, _tasks: tasks }
    }

    pub(super) fn count(&self, step: Step, since: f64) -> usize {
        self.seen.borrow().iter().filter(|seen| seen.step == step && seen.time > since).count()
    }

    /// Waits for the step, and returns its latest occurrence.
    pub(super) async fn wait(&self, step: Step, since: f64) -> Result<Seen> {
        let find = |all: &[Seen]| all.iter().copied().rfind(|seen| seen.step == step && seen.time > since);
        let mut seen = self.seen.clone();
        let all = timeout(LIMIT, seen.wait_for(|all| find(all).is_some())).await;
        all.ok().and_then(|all| find(&all.ok()?)).with_context(|| format!("no {step:?} within {LIMIT:?}"))
    }
}

async fn record(
    api: Api<DynamicObject>,
    kind: String,
    labels: String,
    member: &str,
    seen: watch::Sender<Vec<Seen>>,
) {
    let mut events = watcher(api, Config::default().labels(&labels).timeout(WATCH_SECONDS)).boxed();
    let mut before = Value::Null;
    while let Some(event) = events.next().await {
        let time = now();
        let (steps, version) = match event {
            Ok(Event::Delete(pod)) if kind == "Pod" => (vec![Step::PayloadGone], pod.resource_version()),
            Ok(Event::Apply(object) | Event::InitApply(object)) => {
                let after = json!(object);
                let steps = steps_between(&before, &after, &kind, member);
                before = after;
                (steps, object.resource_version())
            }
            Ok(_) => continue,
            Err(_) => {
                sleep(RETRY).await;
                continue;
            }
        };
        let revision = version.and_then(|version| version.parse().ok()).unwrap_or_default();
        seen.send_modify(|seen| seen.extend(steps.into_iter().map(|step| Seen { step, time, revision })));
    }
}

fn steps_between(before: &Value, after: &Value, kind: &str, member: &str) -> Vec<Step> {
    let changed = |path: &str| {
        after.pointer(path).filter(|new| before.pointer(path) != Some(new)).and_then(Value::as_str)
    };
    let stored = |field: &str| changed(&format!("/status/configuration/inSync/{field}"));
    let has_standby = |object: &Value| object.pointer("/status/configuration/inSync/standby").is_some();
    let steps = [
        (has_standby(before) && !has_standby(after)).then_some(Step::StandbyEvicted),
        (!has_standby(before) && has_standby(after)).then_some(Step::StandbyAdmitted),
        stored("successor/member").map(|_| Step::SuccessorStored),
        stored("token").map(|_| Step::TokenStored),
        stored("primary/member").map(|_| Step::PrimaryStored),
        changed("/spec/replica/primary")
            .map(|name| if name == member { Step::LeadPatch } else { Step::FollowPatch }),
        changed("/status/demotionToken").map(|_| Step::TokenIssued),
        changed("/metadata/uid").filter(|_| kind == "Deployment").map(|_| Step::PayloadCreated),
    ];
    steps.into_iter().flatten().collect()
}
