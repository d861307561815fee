//! What an apply would do, found out by server-side dry runs before the first write.

use std::collections::BTreeMap;

use flagship_k8s_api::{APPLIED_ANNOTATION, TERM_ANNOTATION};
use flagship_types::Term;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::api::DynamicObject;
use kube::core::ObjectMeta;
use serde_json::Value;

use crate::apply::conflicts::{Rival, differs, rival};
use crate::apply::ignored_fields::ignore_fields;
use crate::client::cluster::{Cluster, concurrently};
use crate::client::ownership::{is_own, manages, taken_over, was_put_back};
use crate::delete::aggregated_roles::is_recreated_role;
use crate::inventory::progress::Progress;
use crate::model::error::{ApiError, Failure, Failures, ObjectError};
use crate::model::object::{ObjectId, annotation};
use crate::model::retention::holds_data;
use crate::model::stage::Stage;
use crate::plan::Plan;
use crate::plan::in_flight::InFlight;
use crate::plan::object::PlannedObject;
use crate::plan::retention::retention;

/// What has to be done about one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// It is not there.
    Create,
    /// It is there, ours (or taken over), and differs.
    Update {
        /// The uid that was seen.
        uid: String,
        /// Whether fields that others have set since are taken back.
        force: bool,
    },
    /// It is there and cannot be edited like this: it is deleted and made anew, as its annotation says.
    Recreate,
    /// It is there as it should be; the term of its last write does not count. Or it was a Job of this lead that the
    /// cluster removed after its work.
    Keep {
        /// Its uid.
        uid: String,
        /// Its generation.
        generation: i64,
    },
    /// It is there and being deleted: it must be gone before it can be created.
    AwaitDeletion,
    /// Its kind, its namespace or what it names comes with the payload and is not there yet: it cannot be checked before.
    Later,
}

/// What an apply would do, object by object, in the plan's order.
#[derive(Debug, Clone, PartialEq)]
pub struct Checked {
    pub(crate) verdicts: Vec<Verdict>,
    /// The same as in the verdicts, for whoever looks at all of them.
    actions: Vec<Action>,
    /// What cannot be applied.
    refused: Vec<Failure>,
    /// The replicas of autoscaled workloads that have to be created.
    pub(crate) initial_sizes: BTreeMap<ObjectId, u32>,
}

// Part of release b94a776's API. It holds because JSON has no NaN.
impl Eq for Checked {}

/// What was found out about one object.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Verdict {
    pub(crate) action: Action,
    /// It cannot be applied, and the others can: it is passed over.
    pub(crate) refused: bool,
    /// What is to be written, where that is not what the payload says.
    pub(crate) body: Option<Value>,
    /// Tools that people use applied fields to it, which are taken over first.
    pub(crate) takes_over: bool,
    /// It was as the payload wants it, and somebody changed it.
    pub(crate) rival: Option<Rival>,
    /// For [`Action::Later`]: what the API server says is missing.
    pub(crate) missing: Option<String>,
}

impl From<Action> for Verdict {
    fn from(action: Action) -> Self {
        Self { action, refused: false, body: None, takes_over: false, rival: None, missing: None }
    }
}

impl Checked {
    /// Whether there is nothing to do: the cluster is as the plan wants it.
    pub fn is_clean(&self) -> bool {
        let is_kept = |verdict: &Verdict| matches!(verdict.action, Action::Keep { .. });
        self.verdicts.iter().all(|verdict| verdict.refused || is_kept(verdict))
    }

    /// What has to be done, in the order of [`Plan::objects`].
    pub fn actions(&self) -> &[Action] {
        &self.actions
    }

    /// What cannot be applied, and why. All else can.
    pub fn refused(&self) -> Option<Failures> {
        (!self.refused.is_empty()).then(|| Failures(self.refused.clone()))
    }

    /// The objects that somebody changed since they were applied, with the field.
    pub fn rivals(&self, plan: &Plan) -> BTreeMap<ObjectId, Rival> {
        let verdicts = plan.objects().iter().zip(&self.verdicts);
        verdicts.filter_map(|(object, verdict)| Some((object.id.clone(), verdict.rival.clone()?))).collect()
    }
}

impl Cluster {
    /// Finds out what an apply would do and whether the API server would take all of it. Writes nothing; a standby
    /// does it to know whether it could lead. `term` is the one new writes would get.
    pub async fn check(&self, plan: &Plan, term: Term, force: bool) -> Result<Checked, Failures> {
        let checked = self.examine(plan, term, force, &Progress::default()).await;
        checked.refused().map_or(Ok(checked), Err)
    }

    /// The same for a payload that is here already: what cannot be applied does not hold up the rest.
    pub async fn examine(&self, plan: &Plan, term: Term, force: bool, known: &Progress) -> Checked {
        let (objects, in_flight) = (plan.objects().iter().enumerate(), &InFlight::new());
        let requests: Vec<_> = objects
            .map(|(at, object)| async move {
                (at, in_flight.run(object, self.check_one(plan, object, term, force, known)).await)
            })
            .collect();
        let mut verdicts: Vec<Verdict> = vec![Action::Later.into(); plan.objects().len()];
        let mut refused = Vec::new();
        for (at, result) in concurrently(requests).await {
            match result {
                Ok(verdict) => verdicts[at] = verdict,
                Err(error) => {
                    verdicts[at].refused = true;
                    refused.push((at, error));
                }
            }
        }
        if refused.iter().any(|(_, error)| matches!(error, ObjectError::Api(error) if error.code() == 404)) {
            // A kind has gone that was known before: the next plan has to ask again.
            self.forget_catalog();
        }
        refused.sort_by_key(|(at, _)| *at);
        let named =
            refused.into_iter().map(|(at, error)| Failure { id: plan.objects()[at].id.clone(), error });
        let actions = verdicts.iter().map(|verdict| verdict.action.clone()).collect();
        Checked { verdicts, actions, refused: named.collect(), initial_sizes: BTreeMap::new() }
    }

    pub(crate) async fn check_one(
        &self,
        plan: &Plan,
        object: &PlannedObject,
        term: Term,
        force: bool,
        known: &Progress,
    ) -> Result<Verdict, ObjectError> {
        let Some(live) = self.read(object).await? else {
            return match known.has_run(object) {
                Some(done) => Ok(done.into()),
                None => self.check_new(plan, object, term, force).await,
            };
        };
        if live.metadata.deletion_timestamp.is_some() {
            return Ok(Action::AwaitDeletion.into());
        }
        let label = plan.owner().label();
        let ours = self.made(&live.metadata, &label) || was_put_back(&live.metadata, &label);
        if !ours && !is_recreated_role(&live) {
            Box::pin(self.may_adopt(&live.metadata, &label, force)).await?;
        }
        if live.data.pointer("/status/phase").is_some_and(|phase| phase == "Lost") {
            return Err(ObjectError::Lost);
        }
        let mut verdict = self.check_live(plan, object, term, force, &live).await?;
        verdict.takes_over = force && taken_over(&live.metadata).is_some();
        Ok(verdict)
    }

    /// Whether an object that is not there could be created.
    async fn check_new(
        &self,
        plan: &Plan,
        object: &PlannedObject,
        term: Term,
        force: bool,
    ) -> Result<Verdict, ObjectError> {
        match self.dry_run(object, &object.body(term), force).await {
            Ok(_) => Ok(Action::Create.into()),
            Err(error) if plan.brings_what_is_missing(&object.id, &error) => {
                let mut verdict = Verdict::from(Action::Later);
                if let ApiError::Refused { message, .. } = error {
                    verdict.missing = Some(message);
                }
                Ok(verdict)
            }
            Err(error) => Err(refusal(error)),
        }
    }

    /// What has to be done about an object that is there.
    async fn check_live(
        &self,
        plan: &Plan,
        object: &PlannedObject,
        term: Term,
        force: bool,
        live: &DynamicObject,
    ) -> Result<Verdict, ObjectError> {
        // The same payload was applied to it before: whoever set one of these fields since did so behind our back.
        // What an edited payload adds may belong to somebody else by right, and is asked for without force.
        let was_applied = annotation(&live.metadata, APPLIED_ANNOTATION) == Some(object.hash());
        let force = force || was_applied;
        // Compared under the term it was last written in: a new term alone is no reason to touch a running payload.
        let mut body = object.body(written_term(&live.metadata).unwrap_or(term));
        let scaled = self.is_scaled(plan, object, live).await;
        let ignored = ignore_fields(object, live, &mut body, scaled);
        let uid = live.metadata.uid.clone().unwrap_or_default();
        let keep =
            || Action::Keep { uid: uid.clone(), generation: live.metadata.generation.unwrap_or_default() };
        let result = match self.dry_run(object, &body, force).await {
            Ok(result) => result,
            Err(error) => {
                let stays = retention(&object.id.group_kind(), &live.metadata);
                let Some(field) = immutable_field(&error) else { return Err(refusal(error)) };
                if object.stage == Stage::Workload
                    && let Err(fault) = self.try_anew(object, &body).await
                {
                    // To delete what runs would not help: the new one would be refused, too.
                    return Err(refusal(fault));
                }
                return match stays {
                    // It was applied as it stands in the payload, and what became of it since cannot be taken back.
                    Some(_) if was_applied => Ok(keep().into()),
                    None if object.may_be_recreated() => Ok(Action::Recreate.into()),
                    stays => {
                        // Never advise recreating what is kept, or what stores data.
                        let holds_data = stays.is_some() || holds_data(&object.id.group_kind());
                        Err(ObjectError::Immutable { field, holds_data, error })
                    }
                };
            }
        };
        if owns_all(live, &body) && !differs(live, &result) {
            return Ok(keep().into());
        }
        let mut verdict = Verdict::from(Action::Update { uid, force });
        verdict.rival = was_applied.then(|| rival(live, &result)).flatten();
        if ignored {
            // Good for this version only: whoever decides on these fields may do so again at any time.
            let metadata = body.get_mut("metadata").and_then(Value::as_object_mut);
            if let (Some(metadata), Some(version)) = (metadata, &live.metadata.resource_version) {
                metadata.insert("resourceVersion".into(), version.clone().into());
            }
            verdict.body = Some(body);
        }
        Ok(verdict)
    }

    /// Whether an object could be created as it is, by a dry run under a name that nobody has.
    async fn try_anew(&self, object: &PlannedObject, body: &Value) -> Result<(), ApiError> {
        let mut object = object.clone();
        object.id.name = "flagship-tries-this".into();
        let mut body = body.clone();
        body["metadata"]["name"] = object.id.name.clone().into();
        match self.dry_run(&object, &body, false).await {
            Err(error) if error.code() == 422 => Err(error),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// Whether everything that is applied is known to be ours: what is not stays behind when it leaves the payload.
fn owns_all(live: &DynamicObject, body: &Value) -> bool {
    if !manages(&live.metadata) {
        return false;
    }
    // The first release applied a Secret's strings, which the API server turned into data of nobody.
    let owns_data = |entry: &ManagedFieldsEntry| {
        is_own(entry) && entry.fields_v1.as_ref().is_some_and(|fields| !fields.0["f:data"].is_null())
    };
    let is_secret =
        live.types.as_ref().is_some_and(|types| types.kind == "Secret" && types.api_version == "v1");
    let has_data = body["data"].as_object().is_some_and(|data| !data.is_empty());
    !is_secret || !has_data || live.metadata.managed_fields.iter().flatten().any(owns_data)
}

/// The words by which the API server says that a field keeps its value.
const IMMUTABLE: [&str; 7] = [
    "immutable",
    "updates to ",
    "may not change",
    "may not be changed",
    "may not update",
    "cannot change ",
    "can not be less than",
];

/// The field whose change is refused because it can never change.
pub(crate) fn immutable_field(error: &ApiError) -> Option<String> {
    let ApiError::Refused { code: 422, message, .. } = error else { return None };
    if !IMMUTABLE.iter().any(|words| message.contains(words)) {
        return None;
    }
    let (_, reasons) = message.split_once(" is invalid: ")?;
    let field = reasons.trim_start_matches('[').split(": ").next().unwrap_or_default();
    Some(field.chars().take_while(|c| !c.is_whitespace()).collect())
}

/// A refusal with the other managers' names, where it is a conflict of fields.
pub(crate) fn refusal(error: ApiError) -> ObjectError {
    match error {
        ApiError::Refused { code: 409, reason, message, .. }
            if reason == "Conflict" && message.contains("conflict with") =>
        {
            let mut managers: Vec<&str> =
                message.split("conflict with ").skip(1).filter_map(|rest| rest.split('"').nth(1)).collect();
            managers.sort_unstable();
            managers.dedup();
            let managers = if managers.is_empty() { "others".into() } else { managers.join(", ") };
            ObjectError::Conflict { managers, message }
        }
        error => ObjectError::Api(error),
    }
}

fn written_term(metadata: &ObjectMeta) -> Option<Term> {
    annotation(metadata, TERM_ANNOTATION)?.parse().ok().map(Term)
}

impl Progress {
    /// What to do about a Job that is not there because it has done its work under this lead; `None`: it has not.
    pub(crate) fn has_run(&self, object: &PlannedObject) -> Option<Action> {
        let ran =
            object.removes_itself() && self.job_runs.get(&object.id).is_some_and(|ran| ran == object.hash());
        let entry = self.inventory.get(&object.id).filter(|_| ran)?;
        Some(Action::Keep { uid: entry.uid.clone(), generation: entry.generation })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::observer::Verb;

    fn refused(code: u16, reason: &str, message: &str) -> ApiError {
        let (what, reason, message) = ("Deployment default/web".into(), reason.into(), message.into());
        ApiError::Refused { verb: Verb::DryRun, what, code, reason, message, hint: "" }
    }

    #[test]
    fn conflicts_name_the_other_managers() {
        let message = "Apply failed with 2 conflicts: conflict with \"kubectl\" using apps/v1: .spec.replicas\nconflict with \"hpa\" using apps/v1: .spec.replicas";
        match refusal(refused(409, "Conflict", message)) {
            ObjectError::Conflict { managers, .. } => assert_eq!(managers, "hpa, kubectl"),
            other => panic!("{other}"),
        }
    }

    #[test]
    fn the_field_that_cannot_change_is_named() {
        let field = |message: &str| immutable_field(&refused(422, "Invalid", message));
        for (message, expected) in [
            (
                "Deployment.apps \"web\" is invalid: spec.selector: Invalid value: {\"matchLabels\":{}}: field is immutable",
                "spec.selector",
            ),
            (
                "Service \"web\" is invalid: [spec.clusterIPs[0]: Invalid value: [\"10.0.0.9\"]: may not change once set, b: x]",
                "spec.clusterIPs[0]",
            ),
            (
                "StatefulSet.apps \"db\" is invalid: spec: Forbidden: updates to statefulset spec for fields other than 'replicas' are forbidden",
                "spec",
            ),
            (
                "RoleBinding.rbac.authorization.k8s.io \"a\" is invalid: roleRef: Invalid value: {}: cannot change roleRef",
                "roleRef",
            ),
        ] {
            assert_eq!(field(message).as_deref(), Some(expected));
        }
        assert_eq!(field("Deployment.apps \"web\" is invalid: spec.replicas: must be greater than 0"), None);
    }
}
