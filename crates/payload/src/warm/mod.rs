//! Pre-pulls a payload's images on a standby's nodes, so a failover does not depend on a registry. The pods that pull name a
//! command that no image has, so nothing runs.

mod pod;
mod pod_quota;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::{DeleteParams, ListParams, PostParams, Preconditions};
use kube::{Api, ResourceExt};
use tokio::time::Instant;

use self::pod::{IMAGES_LABEL, Pull, Puller, WARMS_LABEL};
use crate::client::cluster::Cluster;
use crate::model::error::ApiError;
use crate::model::json::text;
use crate::model::observer::Verb;
use crate::model::owner::Owner;
use crate::plan::Plan;
use crate::plan::references::running_pod_spec;
use crate::preflight::node_filter::accepts;

/// Pods that pull concurrently: one registry serves all nodes.
const MAX_PULLING: usize = 5;
/// A pull is repeated after this time, as the kubelet collects unused images.
const LASTS: Duration = Duration::from_secs(6 * 3600);
/// A failed pull is repeated after this time.
const AFTER_FAILURE: Duration = Duration::from_secs(600);
/// A pull that takes longer has failed.
const MAX_PULL: Duration = Duration::from_secs(3600);

/// A node's name and a [`Puller::hash`].
type Task = (String, String);

/// The state of the pulls, as far as this process has seen them.
#[derive(Debug, Default)]
pub struct Warmth {
    /// Finished pulls, and when each is due again.
    due: BTreeMap<Task, Instant>,
    /// Running pulls, and when each began.
    pulling: BTreeMap<Task, Instant>,
    /// The image and error of each pull that has not succeeded since it failed.
    failed: BTreeMap<Task, String>,
    /// Why the last round could not start some pulls.
    blocked: BTreeSet<String>,
}

impl Warmth {
    /// Why images are not pulled, as sentences; one for each cause.
    pub fn failures(&self) -> Vec<String> {
        let mut nodes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for ((node, _), error) in &self.failed {
            nodes.entry(error).or_default().insert(node);
        }
        let failed = nodes.into_iter().map(|(error, nodes)| match Vec::from_iter(nodes).as_slice() {
            [node] => format!("node {node} cannot pull {error}"),
            nodes => format!("{} nodes cannot pull {error}", nodes.len()),
        });
        failed.chain(self.blocked.iter().cloned()).map(|failure| format!("health.warm: {failure}")).collect()
    }

    /// How long ago the newest of the running pulls began; `None` if none runs.
    pub fn pulling_for(&self) -> Option<Duration> {
        self.pulling.values().max().map(Instant::elapsed)
    }

    /// Records the state of a pull. Returns whether it has ended.
    fn observe(&mut self, task: &Task, pull: Pull, since: Instant, hint: &str) -> bool {
        let pause = match pull {
            Pull::Done => {
                self.failed.remove(task);
                LASTS
            }
            Pull::Failed(error) => {
                self.failed.insert(task.clone(), error + hint);
                AFTER_FAILURE
            }
            Pull::UnderWay | Pull::Retrying(_) if since.elapsed() >= MAX_PULL => {
                self.failed
                    .entry(task.clone())
                    .or_insert_with(|| "the images (timed out after an hour)".into());
                AFTER_FAILURE
            }
            Pull::Retrying(error) => {
                self.failed.entry(task.clone()).or_insert(error + hint);
                return false;
            }
            Pull::UnderWay => return false,
        };
        self.due.insert(task.clone(), Instant::now() + pause);
        true
    }
}

impl Cluster {
    /// One round: deletes the pods that have finished, and starts the next pulls. Without a `plan` it only deletes. Returns
    /// whether a node is pulling; [`Warmth::failures`] says what went wrong.
    ///
    /// # Errors
    /// The API server refused something, or did not answer.
    pub async fn keep_warm(
        &self,
        owner: &Owner,
        uid: &str,
        plan: Option<&Plan>,
        warmth: &mut Warmth,
    ) -> Result<bool, ApiError> {
        // In a remote cluster the pods would lack their owner and be garbage collected.
        if !self.has_owners {
            return Ok(false);
        }
        let mut blocked = BTreeSet::new();
        let result = Box::pin(self.warm_round((owner, uid), plan, warmth, &mut blocked)).await;
        match &result {
            Err(error) if error.is_transient() => blocked.append(&mut warmth.blocked),
            Err(error) => blocked.extend([error.to_string()]),
            Ok(()) => {}
        }
        warmth.blocked = blocked;
        result.map(|()| !warmth.pulling.is_empty())
    }

    async fn warm_round(
        &self,
        (owner, uid): (&Owner, &str),
        plan: Option<&Plan>,
        warmth: &mut Warmth,
        blocked: &mut BTreeSet<String>,
    ) -> Result<(), ApiError> {
        let pods: Api<Pod> = self.typed(&owner.namespace);
        let Some(plan) = plan else {
            warmth.failed.clear();
            return self.collect_pulls(&pods, owner, |_| None, warmth).await;
        };
        let pullers = self.pullers(plan).await?;
        let nodes = if pullers.is_empty() { Vec::new() } else { self.ready_nodes().await? };
        let mut wanted: BTreeMap<Task, &Puller> = BTreeMap::new();
        for puller in &pullers {
            for node in nodes.iter().filter(|node| accepts(node, &puller.spec)) {
                wanted.insert((text(&node["metadata"]["name"]).into(), puller.hash.clone()), puller);
            }
        }
        warmth.due.retain(|task, due| wanted.contains_key(task) && Instant::now() < *due);
        warmth.failed.retain(|task, _| wanted.contains_key(task));
        let hint = |task: &Task| {
            let secret = wanted.get(task)?.secret_in(plan);
            Some(secret.map_or_else(String::new, |name| {
                format!(
                    ": the image pull Secret {name} is part of the payload, which this standby has not \
                     applied. To pre-pull images, create the Secret outside the payload"
                )
            }))
        };
        self.collect_pulls(&pods, owner, hint, warmth).await?;
        blocked.extend(out_of_reach(plan));

        wanted.retain(|task, _| !warmth.pulling.contains_key(task) && !warmth.due.contains_key(task));
        if wanted.is_empty() {
            return Ok(());
        }
        let spare = self.spare_pods(plan, nodes.len() as u64).await?;
        if spare == Some(0) && warmth.pulling.is_empty() {
            blocked.insert("cannot pre-pull images: the ResourceQuota allows no pods beyond those that the payload needs".into());
        }
        let spare = spare.and_then(|spare| usize::try_from(spare).ok()).unwrap_or(MAX_PULLING);
        let limit = MAX_PULLING.min(warmth.pulling.len().saturating_add(spare));
        // A refusal of one workload's pod must not hold up the other workloads.
        let mut refused = BTreeMap::new();
        for (task, puller) in wanted {
            if warmth.pulling.len() >= limit || refused.contains_key(&puller.hash) {
                continue;
            }
            // The API server refuses a workload with malformed placement, and the standby's dry run reports that.
            let Ok(pod) = serde_json::from_value(puller.pod(&task.0, owner, uid)) else { continue };
            match self
                .call(Verb::Apply, "an image pre-pull pod", pods.create(&PostParams::default(), &pod))
                .await
            {
                Ok(_) => drop(warmth.pulling.insert(task, Instant::now())),
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => drop(refused.insert(&puller.hash, reworded(error))),
            }
        }
        blocked.extend(refused.values().map(ToString::to_string));
        refused.into_values().next().map_or(Ok(()), Err)
    }

    /// Deletes the pods that have finished or are not wanted. `hint` has, for each wanted task, the text to add to its errors.
    async fn collect_pulls(
        &self,
        pods: &Api<Pod>,
        owner: &Owner,
        hint: impl Fn(&Task) -> Option<String>,
        warmth: &mut Warmth,
    ) -> Result<(), ApiError> {
        let selector = ListParams::default().labels(&format!("{WARMS_LABEL}={}", owner.label()));
        let listed = self.ask(Verb::List, "image pre-pull pods", || pods.list(&selector)).await?.items;
        let mut pulling = BTreeMap::new();
        for pod in listed.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
            let task = (node, pod.labels().get(IMAGES_LABEL).cloned().unwrap_or_default());
            let since = warmth.pulling.get(&task).copied().unwrap_or_else(Instant::now);
            if hint(&task).is_none_or(|hint| warmth.observe(&task, Pull::of(&pod), since, &hint)) {
                self.delete_puller(pods, pod).await?;
            } else {
                pulling.insert(task, since);
            }
        }
        warmth.pulling = pulling;
        Ok(())
    }

    async fn delete_puller(&self, pods: &Api<Pod>, pod: Pod) -> Result<(), ApiError> {
        let (name, uid) = (pod.metadata.name.unwrap_or_default(), pod.metadata.uid);
        let params = DeleteParams::default().preconditions(Preconditions { uid, resource_version: None });
        match self.call(Verb::Delete, format!("Pod {name}"), pods.delete(&name, &params)).await {
            Err(error) if !matches!(error.code(), 404 | 409) => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Names a workload whose images are not pulled.
fn out_of_reach(plan: &Plan) -> Option<String> {
    let mut others = plan.objects().iter().filter(|object| object.id.namespace != plan.owner().namespace);
    let workload = others.find(|object| running_pod_spec(&object.id, &object.manifest()).is_some())?;
    Some(format!("images are not pre-pulled for workloads in other namespaces, such as {}", workload.id))
}

/// Drops the pod's generated name, which would make each repeated refusal look new.
fn reworded(mut error: ApiError) -> ApiError {
    if let ApiError::Refused { message, .. } = &mut error {
        let mut pieces = message.split(pod::NAME_PREFIX);
        let first = pieces.next().unwrap_or_default().to_owned();
        *message = pieces.fold(first, |text, piece| {
            text + pod::NAME_PREFIX + piece.trim_start_matches(|c: char| c.is_ascii_alphanumeric())
        });
    }
    error
}
