//! Which workloads of a plan can be guarded, and the plan with their guards.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::guard::{GuardConfig, allow_permits, applications, inject, obstacles};
use crate::model::object::ObjectId;
use crate::model::pod_template::{pod_template, template_path};
use crate::plan::Plan;
use crate::plan::object::{Body, PlannedObject};

impl ObjectId {
    /// Whether this is a Pod, or a built-in kind that creates pods.
    pub fn has_pod_template(&self) -> bool {
        template_path(self).is_some()
    }

    /// Whether an object of this kind keeps the guard, or the lack of one, that it was created with. A
    /// ReplicationController's selector follows its template's labels, so a new label would orphan its pods.
    pub fn has_fixed_guard(&self) -> bool {
        self.is("batch", "Job") || self.is("", "Pod") || self.is("", "ReplicationController")
    }
}

impl PlannedObject {
    /// The template of pods that must stop with the lease. A retained workload also runs on a standby.
    pub(crate) fn template_to_guard(&self) -> Option<Value> {
        template_path(&self.id).filter(|_| self.retention().is_none())?;
        pod_template(&self.id, &self.manifest())
            .filter(|template| applications(template).next().is_some())
            .cloned()
    }

    /// Why its pods cannot be guarded, each with its remedy.
    pub fn guard_obstacles(&self) -> Vec<String> {
        let found = self.template_to_guard().map(|template| obstacles(&template)).unwrap_or_default();
        found.iter().map(|obstacle| format!("{} cannot be guarded, because {obstacle}", self.id)).collect()
    }

    /// The hash stays: it stands for the user's manifest, and a new one would run a finished Job again.
    fn edited(&self, edit: impl FnOnce(&mut Value) -> Option<()>) -> Self {
        let mut body = self.manifest();
        match (edit(&mut body), body) {
            (Some(()), Value::Object(body)) => Self { body: Body::new(body), ..self.clone() },
            _ => self.clone(),
        }
    }

    pub(crate) fn with_guard(&self, config: &GuardConfig, owner: &str) -> Self {
        // The daemon would put a bare Pod's gate back as drift.
        let is_ungated = self.id.is("apps", "DaemonSet") || self.id.is("", "Pod");
        self.edited(|body| inject(body.pointer_mut(template_path(&self.id)?)?, config, owner, !is_ungated))
    }
}

impl Plan {
    /// The workloads whose pods must stop with the lease.
    pub fn workloads_to_guard(&self) -> impl Iterator<Item = &PlannedObject> {
        self.objects.iter().filter(|object| object.template_to_guard().is_some())
    }

    /// Whether this object is planned with a guard.
    pub fn guards(&self, id: &ObjectId) -> bool {
        let object = self.objects.iter().find(|object| object.id == *id);
        object
            .and_then(PlannedObject::template_to_guard)
            .is_some_and(|template| GuardConfig::of(&template).is_some())
    }

    /// The custom resources whose operators may run such pods.
    pub fn resources_to_guard(&self) -> impl Iterator<Item = &PlannedObject> {
        self.objects.iter().filter(|object| object.id.is_custom_resource() && object.retention().is_none())
    }

    /// The same plan with guards in these workloads, unless they cannot be guarded.
    #[must_use]
    pub fn with_guards(mut self, guards: &BTreeMap<ObjectId, GuardConfig>) -> Self {
        for object in &mut self.objects {
            if let Some(config) = guards.get(&object.id)
                && object.template_to_guard().is_some_and(|template| obstacles(&template).is_empty())
            {
                *object = object.with_guard(config, &self.owner.label());
            }
        }
        self
    }

    /// The same plan, whose NetworkPolicies let pods request permits.
    #[must_use]
    pub fn allowing_permits(mut self) -> Self {
        for policy in self.objects.iter_mut().filter(|one| one.id.is("networking.k8s.io", "NetworkPolicy")) {
            *policy = policy.edited(allow_permits);
        }
        self
    }
}
