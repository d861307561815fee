//! Finds the guarded pods that their guard keeps from running.

use flagship_k8s_api::{GUARD_LABEL, GUARD_NAME};
use flagship_types::Purpose;
use kube::api::{DeleteParams, ListParams, Preconditions};
use serde_json::Value;

use crate::client::cluster::Cluster;
use crate::client::permits::Permits;
use crate::guard::pod::GuardedPod;
use crate::model::error::{ApiError, DeleteError};
use crate::model::guard::{CONTAINER_LISTS, GuardConfig, is_wrapped, pod_obstacles};
use crate::model::json::{items, text};
use crate::model::object::ObjectId;
use crate::model::observer::Verb;
use crate::model::owner::Owner;

/// The guard's exit code when it has no permit.
const EXIT_NO_PERMIT: i64 = 88;

/// A pod whose guard could not start, or last ended without a permit. It may have recovered since: only the daemon knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedPod {
    /// The pod.
    pub pod: GuardedPod,
    /// Its guard.
    pub config: GuardConfig,
    /// The symptom.
    pub why: String,
    /// The guard's image cannot be pulled or started.
    pub lacks_image: bool,
    /// How often the kubelet has restarted the container.
    pub restarts: u64,
    /// The workloads that it may belong to.
    parents: Vec<ObjectId>,
}

/// Whether a container in this state waits because of its image or settings, rather than for a slow node.
pub(super) fn is_unstartable(state: &Value) -> bool {
    !matches!(
        text(&state["waiting"]["reason"]),
        "" | "ContainerCreating" | "PodInitializing" | "CrashLoopBackOff"
    )
}

impl BlockedPod {
    /// Of a pod as the API server returns it; `None` if its guard is not at fault.
    pub(super) fn of(object: &Value) -> Option<Self> {
        let (pod, config) = (GuardedPod::of(object), GuardConfig::of(object)?);
        if pod.terminating.is_some() || pod.is_on_unready_node {
            return None;
        }
        let (spec, status) = (&object["spec"], &object["status"]);
        let obstacle = pod_obstacles(spec).into_iter().next();
        let mut statuses = items(&status["initContainerStatuses"]).chain(items(&status["containerStatuses"]));
        let (why, lacks_image, container) = statuses.find_map(|one| {
            let (state, is_installer) = (&one["state"], one["name"] == GUARD_NAME);
            if is_installer && is_unstartable(state) {
                return Some((text(&state["waiting"]["reason"]).to_owned(), true, one));
            }
            let mut containers = CONTAINER_LISTS.iter().flat_map(|list| items(&spec[list]));
            let has_guard =
                containers.any(|container| container["name"] == one["name"] && is_wrapped(container));
            let ended = state.get("terminated").unwrap_or(&one["lastState"]["terminated"]);
            let why =
                match ended["exitCode"].as_i64().filter(|code| *code != 0 && (is_installer || has_guard))? {
                    EXIT_NO_PERMIT => "it gets no permit".into(),
                    code if is_installer => format!("exit code {code}"),
                    _ => obstacle.clone()?,
                };
            Some((why, false, one))
        })?;
        Some(Self {
            why: format!("container {}: {why}", text(&container["name"])),
            restarts: container["restartCount"].as_u64().unwrap_or_default(),
            parents: parents(&pod, &object["metadata"]),
            pod,
            config,
            lacks_image,
        })
    }

    /// Those of a member in a namespace.
    pub async fn list(cluster: &Cluster, owner: &Owner, namespace: &str) -> Result<Vec<Self>, ApiError> {
        let api = cluster.pods(namespace);
        let params = ListParams::default().labels(&format!("{GUARD_LABEL}={}", owner.label()));
        let pods = cluster.ask(Verb::List, "pods", || api.list(&params)).await?;
        Ok(pods.iter().filter_map(|pod| Self::of(&serde_json::to_value(pod).ok()?)).collect())
    }

    /// Whether it is this bare Pod, or a pod of this workload.
    pub fn belongs_to(&self, workload: &ObjectId) -> bool {
        self.parents.contains(workload)
    }

    /// Deletes it with its grace period.
    pub async fn delete(&self, cluster: &Cluster, permits: &dyn Permits) -> Result<(), DeleteError> {
        let pod = &self.pod;
        let same = Preconditions { uid: Some(pod.uid.clone()), resource_version: None };
        let (api, params) = (cluster.pods(&pod.namespace), DeleteParams::default().preconditions(same));
        let permit = || Cluster::permitted(permits, Purpose::Prune, None);
        cluster.retrying(permit, Verb::Delete, pod.id(), || api.delete(&pod.name, &params)).await??;
        Ok(())
    }
}

fn parents(pod: &GuardedPod, metadata: &Value) -> Vec<ObjectId> {
    let mut parents = vec![pod.id()];
    for owner in items(&metadata["ownerReferences"]) {
        let group = text(&owner["apiVersion"]).rsplit_once('/').map_or("", |(group, _)| group);
        let (kind, name) = (text(&owner["kind"]), text(&owner["name"]));
        parents.push(ObjectId::new(group, kind, &pod.namespace, name));
        // Deployments and CronJobs name their dependents with a suffix.
        let above = match (kind, name.rsplit_once('-')) {
            ("ReplicaSet", Some((name, hash))) if metadata["labels"]["pod-template-hash"] == hash => {
                ("Deployment", name)
            }
            ("Job", Some((name, minute))) if minute.parse::<u64>().is_ok() => ("CronJob", name),
            _ => continue,
        };
        parents.push(ObjectId::new(group, above.0, &pod.namespace, above.1));
    }
    parents
}
