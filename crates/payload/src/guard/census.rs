//! Finds out which of the payload's templates and pods have a guard.

use std::collections::{BTreeMap, BTreeSet};

use flagship_k8s_api::{APPLIED_ANNOTATION, GUARD_EXEMPT_ANNOTATION, MULTICLUSTER_LABEL};
use kube::core::{DynamicObject, ObjectMeta};
use serde_json::Value;

use crate::apply::check::immutable_field;
use crate::apply::ignored_fields::ignore_fields;
use crate::client::cluster::{Cluster, concurrently};
use crate::dependents::running::Parent;
use crate::integrations::is_parent_kind;
use crate::inventory::entries::Inventory;
use crate::model::error::ApiError;
use crate::model::guard::{GuardConfig, applications, is_wrapped, obstacles};
use crate::model::json::{condition, is_finished, text};
use crate::model::object::{ObjectId, annotation, label, metadata_of};
use crate::model::owner::Owner;
use crate::model::pod_template::{pod_template, template_path};
use crate::plan::object::PlannedObject;
use crate::plan::retention::retention;

/// An object of the payload that exists.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LiveGuard {
    /// The guard in its pod template.
    pub config: Option<GuardConfig>,
    /// It will start no more pods.
    pub is_finished: bool,
    /// It is not known to carry the payload's label.
    pub is_foreign: bool,
    /// A move leaves it running.
    pub is_kept: bool,
}

impl LiveGuard {
    fn of(id: &ObjectId, live: &Value, owner: &Owner) -> Self {
        let job_ended = || ["Complete", "Failed"].iter().any(|kind| condition(live, kind) == Some("True"));
        Self {
            config: pod_template(id, live).and_then(GuardConfig::of),
            is_finished: is_finished(live) || (id.is("batch", "Job") && job_ended()),
            is_foreign: live["metadata"]["labels"][MULTICLUSTER_LABEL] != owner.label(),
            is_kept: retention(&id.group_kind(), &metadata_of(live)).is_some(),
        }
    }
}

/// The parts of a running payload that would outlive its lease.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Census {
    /// For each unfinished pod that is not fully guarded: why, and the remedy.
    pub unguarded_pods: Vec<String>,
    /// Whether an operator created one of them.
    pub has_unguarded_operator: bool,
    /// Templates without a guard, and custom resources whose pods cannot be found.
    pub gaps: Vec<String>,
    /// The unfinished workloads with a guard in their template.
    pub guarded_workloads: Vec<ObjectId>,
    /// The workloads and resources that operators have created for the payload.
    pub operated: BTreeSet<ObjectId>,
}

impl Cluster {
    /// Reads these objects. Those that do not exist, or are about to be recreated, are left out.
    pub async fn live_guards(
        &self,
        owner: &Owner,
        objects: Vec<&PlannedObject>,
    ) -> Result<BTreeMap<ObjectId, LiveGuard>, ApiError> {
        let reads = objects.into_iter().map(|object| async move {
            let live = match self.read(object).await {
                // A broken conversion webhook must not hold up the workload that would repair it.
                Err(_) if object.id.is_custom_resource() => {
                    return Ok(Some((
                        object.id.clone(),
                        LiveGuard { is_foreign: true, ..LiveGuard::default() },
                    )));
                }
                live => live?,
            };
            let Some(live) = live.filter(|live| live.metadata.deletion_timestamp.is_none()) else {
                return Ok(None);
            };
            let guard = LiveGuard::of(&object.id, &serde_json::to_value(&live).unwrap_or_default(), owner);
            let is_recreated = self.is_recreated(object, &live, &guard, owner).await?;
            Ok((!is_recreated).then(|| (object.id.clone(), guard)))
        });
        concurrently(reads.collect()).await.into_iter().filter_map(Result::transpose).collect()
    }

    /// Whether an edit recreates the object even if it keeps its guard. A different guard alone must not cause that.
    async fn is_recreated(
        &self,
        object: &PlannedObject,
        live: &DynamicObject,
        guard: &LiveGuard,
        owner: &Owner,
    ) -> Result<bool, ApiError> {
        // A failed dry run holds up the whole plan, so only an edit gets one.
        let is_edited = annotation(&live.metadata, APPLIED_ANNOTATION) != Some(object.hash());
        if !is_edited || guard.is_kept || !object.id.has_fixed_guard() || !object.may_be_recreated() {
            return Ok(false);
        }
        let guarded = guard.config.as_ref().map(|config| object.with_guard(config, &owner.label()));
        let mut body = guarded.as_ref().unwrap_or(object).manifest();
        // As in the apply: without its assigned fields, an export would seem to change immutable ones.
        ignore_fields(object, live, &mut body, false);
        match self.dry_run(object, &body, true).await {
            Err(error) if error.is_transient() => Err(error),
            tried => Ok(tried.is_err_and(|error| immutable_field(&error).is_some())),
        }
    }

    /// Examines all that a stop would delete. `covered` has the UIDs of the pods that are known to be guarded.
    pub async fn guard_census(
        &self,
        owner: &Owner,
        inventory: &Inventory,
        covered: &BTreeSet<String>,
    ) -> Result<Census, ApiError> {
        let found = Box::pin(self.deleted_by_stop(owner, inventory)).await?;
        let by_uid: BTreeMap<_, _> =
            found.iter().filter_map(|one| Some((one.1.uid.as_deref()?, one))).collect();
        let is_own = |object: &(ObjectId, ObjectMeta)| {
            let parent =
                |below: &&(ObjectId, ObjectMeta)| owners(&below.1).find_map(|uid| by_uid.get(uid).copied());
            // A pod, its Job, and that one's CronJob.
            std::iter::successors(Some(object), parent).take(3).any(|(id, live)| {
                template_path(id).is_some()
                    && inventory.get(id).is_some()
                    && label(live, MULTICLUSTER_LABEL).is_some()
            })
        };
        let mut census = Census::default();
        let mut namespaces = BTreeSet::new();
        for object @ (id, metadata) in &found {
            let uid = metadata.uid.as_deref().unwrap_or_default();
            if id.is("", "Pod") {
                namespaces.extend((!covered.contains(uid)).then_some(&id.namespace));
            } else if !is_own(object) {
                census.operated.insert(id.clone());
                let has_dependents = found.iter().any(|(_, other)| owners(other).any(|owner| owner == uid));
                if id.is_custom_resource() && !has_dependents && !is_parent_kind(&id.group_kind()) {
                    let doubt = Box::pin(self.runs_below(&Parent { id, metadata })).await;
                    census
                        .gaps
                        .extend(doubt.map(|why| format!("{id} is not known to be guarded, because {why}")));
                }
            } else if (inventory.get(id).is_some() || id.is("batch", "Job"))
                && let Some(live) = self.whole(id, "v1").await?
            {
                // The Job of a CronJob keeps its template, and may start another pod.
                census.add_workload(id, &live, owner);
            }
        }
        for namespace in namespaces {
            let visit = |pod: Value| {
                if let Some(object) = by_uid.get(text(&pod["metadata"]["uid"])) {
                    census.add_pod(&object.0, &pod, !is_own(object));
                }
            };
            self.for_each("Pod", namespace, visit).await?;
        }
        Ok(census)
    }
}

fn owners(object: &ObjectMeta) -> impl Iterator<Item = &str> {
    object.owner_references.iter().flatten().map(|owner| owner.uid.as_str())
}

impl Census {
    fn add_workload(&mut self, id: &ObjectId, live: &Value, owner: &Owner) {
        match LiveGuard::of(id, live, owner) {
            LiveGuard { is_finished: true, .. } | LiveGuard { is_kept: true, .. } => {}
            LiveGuard { config: Some(_), .. } => self.guarded_workloads.push(id.clone()),
            _ if pod_template(id, live).is_none_or(|template| applications(template).next().is_none()) => {}
            _ if id.has_fixed_guard() => self.gaps.push(format!(
                "{id} was created without the guard: wait until it has finished, or delete it so that it is recreated"
            )),
            _ => self.gaps.push(format!("the pod template of {id} has no guard yet")),
        }
    }

    pub(super) fn add_pod(&mut self, id: &ObjectId, pod: &Value, is_operated: bool) {
        let Some(bare) = applications(pod).find(|container| !is_wrapped(container) && !is_finished(pod))
        else {
            return;
        };
        let why = if GuardConfig::of(pod).is_some() {
            format!(
                "container {} was added at admission: if it may outlive the lease, name it in the pod template's \
                 annotation {GUARD_EXEMPT_ANNOTATION}",
                text(&bare["name"])
            )
        } else if let Some(obstacle) = obstacles(pod).into_iter().next() {
            obstacle
        } else if is_operated {
            self.has_unguarded_operator = true;
            "an operator created it: apply deploy/extra/guard-operators.yaml (Kubernetes 1.36 or later), then restart \
             the pod"
                .into()
        } else {
            "it is older than the guard: wait for the rollout, or restart the pod".into()
        };
        self.unguarded_pods.push(format!("{id} is not guarded, because {why}"));
    }
}
