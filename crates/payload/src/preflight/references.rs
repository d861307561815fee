//! Looks up the objects that a payload refers to. A missing one is fatal only if pods need it and nothing may create it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::hindrance::{Hindrance, REFERENCE_MISSING};
use super::obstacle::{Check, Obstacle, Severity};
use crate::client::cluster::{Cluster, concurrently};
use crate::model::catalog::resource_of;
use crate::model::error::ApiError;
use crate::model::object::{GroupKind, ObjectId};
use crate::plan::Plan;
use crate::plan::creators::{Creation, Creators};
use crate::plan::references::{
    Reference, Usage, pull_secrets, references, running_pod_spec, service_account,
};

/// The result of the reference checks.
#[derive(Default)]
pub(super) struct Unresolved {
    /// Required objects that are missing.
    pub(super) hindrances: Vec<Hindrance>,
    pub(super) others: Vec<Obstacle>,
    /// One refused read for each kind.
    unreadable: BTreeMap<String, Obstacle>,
}

impl Unresolved {
    pub(super) fn into_obstacles(self) -> impl Iterator<Item = Obstacle> {
        self.hindrances.into_iter().map(Into::into).chain(self.others).chain(self.unreadable.into_values())
    }

    /// Turns a refused read into a warning and `None`. A transient error is passed on.
    pub(super) fn read<T>(
        &mut self,
        id: &ObjectId,
        result: Result<T, ApiError>,
    ) -> Result<Option<T>, ApiError> {
        match result {
            Ok(found) => Ok(Some(found)),
            Err(error) => {
                self.unreadable.entry(id.kind.clone()).or_insert(Obstacle::skipped(Check::Admission, error)?);
                Ok(None)
            }
        }
    }

    pub(super) fn add_missing(&mut self, Reference { to, usage, by }: Reference, creation: &Creation) {
        let unless = match (creation, usage) {
            (Creation::Certain, _) => return,
            (Creation::Never, Usage::Required) => {
                return self.hindrances.push(Hindrance::Missing { by, what: to });
            }
            (Creation::Never, _) => String::new(),
            (Creation::Possible(creator), _) => format!(" unless {creator} creates it"),
        };
        let remedy = match usage {
            Usage::Required => format!("create it{unless}"),
            Usage::ImagePull => format!("create it{unless}, or image pulls may fail"),
            Usage::Tls => format!("create it{unless}, or TLS may fail"),
        };
        let cause = format!("{by} refers to {to}, which does not exist");
        self.others.push(unresolved(cause, remedy).at_most(Severity::Warning));
    }
}

/// A fatal obstacle.
pub(super) fn unresolved(cause: String, remedy: impl Into<String>) -> Obstacle {
    Obstacle { reason: REFERENCE_MISSING, ..Obstacle::new(Check::Admission, cause, remedy) }
}

impl Obstacle {
    /// Whether it is about an object that the payload refers to. Unlike admission, that does not depend on who checks.
    pub fn is_unresolved_reference(&self) -> bool {
        self.reason == REFERENCE_MISSING
    }
}

impl Cluster {
    pub(super) async fn check_references(&self, plan: &Plan) -> Result<Unresolved, ApiError> {
        let certificate = GroupKind { group: "cert-manager.io".into(), kind: "Certificate".into() };
        let creators = Creators::new(plan, self.catalog().await?.preferred(&certificate).is_some());
        let mut found = Unresolved::default();
        let mut all = references(plan);
        all.extend(self.inherited_pull_secrets(plan, &mut found).await?);
        let mut all = Vec::from_iter(all);
        // Each object is reported once, for its most serious usage.
        all.dedup_by(|a, b| a.to == b.to);
        let mut lookups = Vec::new();
        for reference in all {
            let creation = creators.creation(&reference.to);
            if creation != Creation::Certain {
                lookups.push(async move { (self.exists(&reference.to).await, reference, creation) });
            }
        }
        let mut results = concurrently(lookups).await;
        results.sort_by(|(_, a, _), (_, b, _)| (a.usage, a).cmp(&(b.usage, b)));
        for (exists, reference, creation) in results {
            if found.read(&reference.to, exists)? == Some(false) {
                found.add_missing(reference, &creation);
            }
        }
        self.check_pinned_volumes(plan, &creators, &mut found).await?;
        Ok(found)
    }

    /// Admission gives a pod without pull Secrets those of its ServiceAccount.
    async fn inherited_pull_secrets(
        &self,
        plan: &Plan,
        found: &mut Unresolved,
    ) -> Result<Vec<Reference>, ApiError> {
        let mut accounts = BTreeSet::new();
        for object in plan.objects() {
            let (body, namespace) = (object.manifest(), &object.id.namespace);
            let spec =
                running_pod_spec(&object.id, &body).filter(|spec| pull_secrets(spec, namespace).is_empty());
            accounts.extend(spec.map(|spec| service_account(spec, namespace)));
        }
        let lookups = accounts.iter().map(|id| async move {
            match plan.objects().iter().find(|object| object.id == *id) {
                Some(planned) => (id, Ok(Some(planned.manifest()))),
                None => (id, self.get_referenced(id).await),
            }
        });
        let mut results = concurrently(Vec::from_iter(lookups)).await;
        results.sort_by_key(|(id, _)| *id);
        let mut inherited = Vec::new();
        for (id, account) in results {
            // The dry run of the pod reports a missing account.
            let secrets =
                pull_secrets(&found.read(id, account)?.flatten().unwrap_or_default(), &id.namespace);
            inherited.extend(secrets.into_iter().map(|to| Reference {
                to,
                usage: Usage::ImagePull,
                by: id.clone(),
            }));
        }
        Ok(inherited)
    }

    /// Reads only metadata, as the object may be a Secret.
    pub(crate) async fn exists(&self, id: &ObjectId) -> Result<bool, ApiError> {
        if !is_addressable(id) {
            return Ok(false);
        }
        let api = self.api(&resource_of(&*self.catalog().await?, id, "v1"), &id.namespace);
        Ok(self.find(id, || api.get_metadata_opt(&id.name)).await?.is_some())
    }

    pub(super) async fn get_referenced(&self, id: &ObjectId) -> Result<Option<Value>, ApiError> {
        if is_addressable(id) { self.whole(id, "v1").await } else { Ok(None) }
    }
}

/// The API server does not validate every reference, and these names go into a URL.
fn is_addressable(id: &ObjectId) -> bool {
    let is_plain = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-._:".contains(c));
    is_plain(&id.name) && is_plain(&id.namespace) && !id.name.starts_with('.')
}
