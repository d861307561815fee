//! What an apply and the pruning after it would change, as people want to see it before it happens.

use flagship_k8s_api::{APPLIED_ANNOTATION, TERM_ANNOTATION};
use flagship_types::{Purpose, Term};
use kube::api::DynamicObject;
use serde_json::{Map, Value};

use crate::apply::check::{Action, Checked, Verdict, refusal};
use crate::client::cluster::{Cluster, concurrently};
use crate::delete::deletion::{Deletion, Look};
use crate::inventory::entries::Inventory;
use crate::inventory::progress::{Tracker, scratch_tracker};
use crate::model::catalog::resource_of;
use crate::model::error::{Failure, Failures, ObjectError};
use crate::model::object::ObjectId;
use crate::plan::Plan;
use crate::plan::object::PlannedObject;

/// An object that would not be as it is. Without what only the server and flagship count, and with masks in place of the
/// values of a Secret.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// Which.
    pub id: ObjectId,
    /// As it is; `None` if it would be created.
    pub before: Option<Value>,
    /// As it would be; `None` if it would be deleted.
    pub after: Option<Value>,
}

/// Everything that would change.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Changes {
    /// In the order of applying, then what would be deleted.
    pub changes: Vec<Change>,
    /// What left the payload and stays in the cluster all the same.
    pub stay: Vec<ObjectId>,
}

impl Cluster {
    /// What would change if what [`check`](Self::check) found were done, and if what is in the inventory and not in the
    /// plan were pruned. Writes nothing.
    pub async fn diff(
        &self,
        plan: &Plan,
        checked: &Checked,
        term: Term,
        inventory: &Inventory,
    ) -> Result<Changes, Failures> {
        let work = plan.objects().iter().zip(&checked.verdicts);
        let asked: Vec<_> = work
            .enumerate()
            .map(|(at, (object, verdict))| async move {
                (at, &object.id, self.change(object, verdict, term).await)
            })
            .collect();
        let mut answers = concurrently(asked).await;
        answers.sort_by_key(|(at, ..)| *at);
        let left = inventory.not_in(plan);
        let tracker = scratch_tracker(inventory.clone());
        let tracker = &tracker;
        let leaving: Vec<_> =
            left.iter().map(|id| async move { (0, id, self.leaving(plan, id, tracker).await) }).collect();
        let mut leaving = concurrently(leaving).await;
        leaving.sort_by_key(|(_, id, _)| *id);

        let (mut found, mut failures) = (Changes::default(), Vec::new());
        for (_, id, answer) in answers.into_iter().chain(leaving) {
            match answer {
                Ok(Fate::Changes(change)) => found.changes.push(change),
                Ok(Fate::Stays) => found.stay.push(id.clone()),
                Ok(Fate::None) => {}
                Err(error) => failures.push(Failure { id: id.clone(), error }),
            }
        }
        if failures.is_empty() { Ok(found) } else { Err(Failures(failures)) }
    }

    async fn change(
        &self,
        object: &PlannedObject,
        verdict: &Verdict,
        term: Term,
    ) -> Result<Fate, ObjectError> {
        let body = verdict.body.clone().unwrap_or_else(|| object.body(term));
        let (before, after) = match &verdict.action {
            Action::Keep { .. } => return Ok(Fate::None),
            // What it lives in is not there yet, or it has to go first: the API server cannot say more of it.
            Action::Later | Action::AwaitDeletion => (None, body),
            // The API server refuses to edit it, and what is there goes.
            Action::Recreate => (self.read(object).await?.map(value), body),
            Action::Create => (None, value(self.dry_run(object, &body, false).await.map_err(refusal)?)),
            Action::Update { force, .. } => {
                let live = self.read(object).await?;
                (live.map(value), value(self.dry_run(object, &body, *force).await.map_err(refusal)?))
            }
        };
        Ok(Fate::of(&object.id, before, Some(after)))
    }

    /// What would become of an object that left the payload: judged as pruning does.
    async fn leaving(&self, plan: &Plan, id: &ObjectId, tracker: &Tracker) -> Result<Fate, ObjectError> {
        let looking = Deletion::read_only(self, Purpose::Prune, tracker);
        match looking.look(id, plan.owner()).await? {
            Look::Gone | Look::Foreign => return Ok(Fate::None),
            Look::Stays(_) => return Ok(Fate::Stays),
            Look::Live(_) => {}
        }
        let version =
            tracker.borrow().inventory.get(id).map(|entry| entry.version.clone()).unwrap_or_default();
        let api = self.api(&resource_of(&*self.catalog().await?, id, &version), &id.namespace);
        let live = self.find(id, || api.get_opt(&id.name)).await?;
        Ok(Fate::of(id, live.map(value), None))
    }
}

/// What would become of one object.
enum Fate {
    Changes(Change),
    Stays,
    None,
}

impl Fate {
    fn of(id: &ObjectId, mut before: Option<Value>, mut after: Option<Value>) -> Self {
        before.iter_mut().chain(&mut after).for_each(tidy);
        if before == after {
            return Self::None;
        }
        if id.group.is_empty() && id.kind == "Secret" {
            mask(before.as_mut(), after.as_mut());
        }
        Self::Changes(Change { id: id.clone(), before, after })
    }
}

fn value(object: DynamicObject) -> Value {
    serde_json::to_value(object).unwrap_or(Value::Null)
}

/// Annotations that change with every write, and the whole object once more, as kubectl keeps it.
const NOISE: [&str; 3] =
    [TERM_ANNOTATION, APPLIED_ANNOTATION, "kubectl.kubernetes.io/last-applied-configuration"];

/// Takes out what nobody wrote and nobody wants to read.
fn tidy(object: &mut Value) {
    let Some(object) = object.as_object_mut() else { return };
    object.remove("status");
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else { return };
    for field in ["managedFields", "resourceVersion", "uid", "generation", "creationTimestamp", "selfLink"] {
        metadata.remove(field);
    }
    let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { return };
    annotations.retain(|key, _| !NOISE.contains(&key.as_str()));
    if annotations.is_empty() {
        metadata.remove("annotations");
    }
}

/// Puts masks in place of a Secret's values, which still tell whether a value would change.
fn mask(mut before: Option<&mut Value>, mut after: Option<&mut Value>) {
    for field in ["data", "stringData"] {
        let mut none = (Map::new(), Map::new());
        let old = before.as_mut().and_then(|object| object.get_mut(field)?.as_object_mut());
        let new = after.as_mut().and_then(|object| object.get_mut(field)?.as_object_mut());
        let (old, new) = (old.unwrap_or(&mut none.0), new.unwrap_or(&mut none.1));
        for (key, value) in old.iter_mut() {
            match new.get_mut(key) {
                Some(other) if other != value => {
                    (*value, *other) = ("*** (before)".into(), "*** (after)".into());
                }
                Some(other) => (*value, *other) = ("***".into(), "***".into()),
                None => *value = "***".into(),
            }
        }
        let added = new.iter_mut().filter(|(key, _)| !old.contains_key(*key));
        added.for_each(|(_, value)| *value = "***".into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn fate(kind: &str, before: Value, after: Value) -> Option<(Value, Value)> {
        let (group, name) = (String::new(), "one".into());
        let id = ObjectId { group, kind: kind.into(), namespace: "default".into(), name };
        match Fate::of(&id, Some(before), Some(after)) {
            Fate::Changes(change) => Some((change.before.unwrap(), change.after.unwrap())),
            Fate::None | Fate::Stays => None,
        }
    }

    #[test]
    fn what_every_write_changes_is_no_difference() {
        let written = |term: &str, version: &str| {
            json!({
                "metadata": {
                    "name": "one", "resourceVersion": version, "generation": 3, "managedFields": [],
                    "annotations": {TERM_ANNOTATION: term, APPLIED_ANNOTATION: version},
                },
                "status": {"seen": version},
            })
        };
        assert_eq!(fate("ConfigMap", written("1", "5"), written("2", "6")), None);
        let mut other = written("2", "6");
        other["metadata"]["annotations"]["mine"] = json!("x");
        let (before, after) = fate("ConfigMap", written("1", "5"), other).unwrap();
        assert_eq!(before, json!({"metadata": {"name": "one"}}));
        assert_eq!(after, json!({"metadata": {"name": "one", "annotations": {"mine": "x"}}}));
    }

    #[test]
    fn values_of_secrets_are_masked_and_those_of_others_are_not() {
        let before = json!({"data": {"same": "YQ==", "other": "YQ==", "old": "YQ=="}});
        let after = json!({"data": {"same": "YQ==", "other": "Yg==", "new": "YQ=="}});
        let masked = (
            json!({"data": {"same": "***", "other": "*** (before)", "old": "***"}}),
            json!({"data": {"same": "***", "other": "*** (after)", "new": "***"}}),
        );
        assert_eq!(fate("Secret", before.clone(), after.clone()), Some(masked));
        assert_eq!(fate("ConfigMap", before.clone(), after.clone()), Some((before, after)));
        let (_, created) = fate("Secret", json!({}), json!({"stringData": {"new": "clear"}})).unwrap();
        assert_eq!(created, json!({"stringData": {"new": "***"}}));
    }
}
