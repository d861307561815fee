//! Writing a plan, stage by stage. What is refused is passed over, and told at the end.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use flagship_k8s_api::{ObjectState, TERM_ANNOTATION};
use flagship_types::{Denied, Purpose, Term};
use serde_json::Value;

use crate::apply::check::{Action, Checked, Verdict, refusal};
use crate::client::cluster::{Cluster, concurrently};
use crate::client::permits::Permits;
use crate::delete::deletion::Deletion;
use crate::delete::volumes::release::Pending;
use crate::inventory::entries::Entry;
use crate::inventory::progress::Tracker;
use crate::model::error::{ApplyError, DeleteError, Failure, Failures, ObjectError};
use crate::model::observer::Outcome;
use crate::model::stage::Stage;
use crate::plan::Plan;
use crate::plan::in_flight::InFlight;
use crate::plan::object::PlannedObject;
use crate::status::readiness::{Readiness, assess};

/// How an apply is done.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ApplyOptions {
    /// Take over objects and fields of others.
    pub force: bool,
    /// How long to wait for CRDs to be established and for leftovers to be gone.
    pub timeout: Duration,
}

/// What an apply did.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Applied {
    /// Objects that were not there.
    pub created: usize,
    /// Objects that differed.
    pub updated: usize,
    /// Objects that were not touched.
    pub kept: usize,
}

/// Between two looks at what is being waited for.
const POLL: Duration = Duration::from_millis(100);
/// How long one object waits for what must be there before it. Later it is tried anew with the whole payload, and
/// nothing else waits for it meanwhile.
const SETTLE: Duration = Duration::from_secs(5);

/// How often an object is looked at anew because its controllers changed it between a look and the write.
const TRIES: usize = 5;

/// What became of one object of a stage.
enum Written {
    Done(Entry, Option<Outcome>),
    Denied(Denied),
    Failed(ObjectError),
}

/// One apply, for all objects the same.
#[derive(Clone, Copy)]
struct Job<'a> {
    plan: &'a Plan,
    checked: &'a Checked,
    permits: &'a dyn Permits,
    term: Term,
    options: ApplyOptions,
    tracker: &'a Tracker,
}

impl Job<'_> {
    /// Whether the one before it was deleted and its pods were not seen to end.
    fn is_ending(&self, object: &PlannedObject) -> bool {
        let progress = self.tracker.borrow();
        progress.inventory.get(&object.id).is_some_and(|entry| entry.state == ObjectState::Deleting)
    }
}

impl Cluster {
    /// Writes what [`check`](Self::check) found to differ, stage by stage. Each write asks for leave first, and must be
    /// of `term`. Every object of the plan is in the tracker's inventory before the first write. If objects are refused,
    /// all others are written all the same, and the error names those. Dropping the future stops it.
    pub async fn apply(
        &self,
        plan: &Plan,
        checked: &Checked,
        permits: &dyn Permits,
        term: Term,
        options: ApplyOptions,
        tracker: &Tracker,
    ) -> Result<Applied, ApplyError> {
        announce(plan, checked, tracker);
        let (mut applied, in_flight) = (Applied::default(), InFlight::new());
        let job = Job { plan, checked, permits, term, options, tracker };
        let mut failures = checked.refused().map(|refused| refused.0).unwrap_or_default();
        for stage in Stage::ALL {
            let work = plan.objects().iter().zip(&checked.verdicts);
            let mut work: Vec<_> =
                work.filter(|(object, verdict)| object.stage == stage && !verdict.refused).collect();
            if work.is_empty() {
                continue;
            }
            let is_new_resource = |object: &PlannedObject, verdict: &Verdict| {
                object.id.is_custom_resource() && matches!(verdict.action, Action::Create | Action::Later)
            };
            if work.iter().any(|(object, verdict)| is_new_resource(object, verdict)) {
                let pending = self.release_volumes(job).await;
                if let Err(DeleteError::Denied(denied)) = pending {
                    return Err(denied.into());
                }
                work.retain(|(object, verdict)| {
                    let Some(error) =
                        volume_in_the_way(&pending, object).filter(|_| is_new_resource(object, verdict))
                    else {
                        return true;
                    };
                    failures.push(Failure { id: object.id.clone(), error });
                    false
                });
            }
            let writes: Vec<_> = work
                .into_iter()
                .map(|(object, verdict)| in_flight.run(object, self.write_one(job, object, verdict)))
                .collect();
            failures.extend(self.account(concurrently(writes).await, tracker, &mut applied)?);
            if stage == Stage::Foundation {
                failures.extend(self.await_established(plan, checked, options.timeout, tracker).await?);
            }
        }
        tracker.send_if_modified(|progress| progress.waiting_for.take().is_some());
        if failures.is_empty() { Ok(applied) } else { Err(Failures(failures).into()) }
    }

    /// Writes down what became of a stage. Returns what was refused; without leave nothing more is written.
    fn account(
        &self,
        results: Vec<(&PlannedObject, Written)>,
        tracker: &Tracker,
        applied: &mut Applied,
    ) -> Result<Vec<Failure>, Denied> {
        let mut failures = Vec::new();
        let mut denied = None;
        for (object, written) in results {
            match written {
                Written::Done(entry, outcome) => {
                    match outcome {
                        Some(Outcome::Created) => applied.created += 1,
                        Some(_) => applied.updated += 1,
                        None => applied.kept += 1,
                    }
                    if let Some(outcome) = outcome {
                        self.observer().object(&object.id, outcome);
                        tracing::info!(object = %object.id, ?outcome, "applied");
                    }
                    tracker.send_modify(|progress| {
                        if object.removes_itself() {
                            progress.job_runs.insert(object.id.clone(), object.hash().to_owned());
                        }
                        let known = progress.inventory.get(&object.id).filter(|known| known.uid == entry.uid);
                        // Readiness of what was not touched is still known.
                        if outcome.is_some() || known.is_none() {
                            progress.inventory.insert(object.id.clone(), entry);
                        }
                    });
                }
                Written::Denied(why) => denied = Some(why),
                Written::Failed(error) => failures.push(Failure { id: object.id.clone(), error }),
            }
        }
        denied.map_or(Ok(failures), Err)
    }

    async fn write_one<'a>(
        &self,
        job: Job<'_>,
        object: &'a PlannedObject,
        verdict: &Verdict,
    ) -> (&'a PlannedObject, Written) {
        let mut written = self.try_write(job, object, verdict).await;
        for _ in 1..TRIES {
            if !matches!(&written, Err(ObjectError::Api(error)) if error.code() == 409) {
                break;
            }
            let known = job.tracker.borrow().clone();
            written = match self.check_one(job.plan, object, job.term, job.options.force, &known).await {
                Ok(verdict) => self.try_write(job, object, &verdict).await,
                Err(error) => Err(error),
            };
        }
        (object, written.unwrap_or_else(Written::Failed))
    }

    async fn try_write(
        &self,
        job: Job<'_>,
        object: &PlannedObject,
        verdict: &Verdict,
    ) -> Result<Written, ObjectError> {
        let was_in_the_way = verdict.action == Action::AwaitDeletion;
        let mut verdict = self.settle(job, object, verdict).await?;
        if verdict.action == Action::Create && job.is_ending(object) {
            verdict.action = Action::Recreate;
        }
        if verdict.action == Action::Recreate {
            match self.make_way(job, object).await {
                Ok(()) => {}
                Err(DeleteError::Denied(denied)) => return Ok(Written::Denied(denied)),
                Err(error) => return Err(ObjectError::NotYet { why: error.to_string() }),
            }
        }
        // The resource that was in the way may have deleted its PVCs only now.
        if (was_in_the_way || verdict.action == Action::Recreate) && object.id.is_custom_resource() {
            volume_in_the_way(&self.release_volumes(job).await, object).map_or(Ok(()), Err)?;
        }
        let (uid, outcome, force) = match verdict.action {
            Action::Keep { uid, generation } => {
                return Ok(Written::Done(entry(object, uid, generation), None));
            }
            Action::Update { uid, force } => (Some(uid), Outcome::Updated, force),
            Action::Create | Action::Recreate | Action::AwaitDeletion | Action::Later => {
                (None, Outcome::Created, job.options.force)
            }
        };
        let mut body = object.body(job.term);
        if let Some(mut ignored) = verdict.body {
            // What others decide stays as it is; the term is the new one.
            ignored["metadata"]["annotations"][TERM_ANNOTATION] = job.term.to_string().into();
            body = ignored;
        }
        if let Some(replicas) = job.checked.initial_sizes.get(&object.id).filter(|_| uid.is_none()) {
            Box::pin(self.set_initial_size(*replicas, object, &mut body)).await;
        }
        if let (Some(uid), Some(metadata)) = (uid, body.get_mut("metadata").and_then(Value::as_object_mut)) {
            // Refused with 409 if another object has taken the name since the check.
            metadata.insert("uid".into(), uid.into());
        }
        if verdict.takes_over
            && let Err(denied) = self.take_over_fields(object, job.permits, job.term).await?
        {
            return Ok(Written::Denied(denied));
        }
        let live = match self.write(object, &body, force, job.permits, job.term).await {
            Ok(written) => written.map_err(refusal)?,
            Err(denied) => return Ok(Written::Denied(denied)),
        };
        let (uid, generation) =
            (live.metadata.uid.unwrap_or_default(), live.metadata.generation.unwrap_or_default());
        Ok(Written::Done(entry(object, uid, generation), Some(outcome)))
    }

    /// Finishes what the last stop began for the volumes of custom resources, before their operators look for them.
    async fn release_volumes(&self, job: Job<'_>) -> Result<Pending, DeleteError> {
        let namespaces = job.plan.objects().iter().map(|object| object.id.namespace.clone()).collect();
        let work = Deletion::new(self, job.permits, Purpose::Apply, job.tracker);
        Box::pin(work.release_in(&namespaces, job.plan.owner())).await
    }

    /// Deletes an object that cannot be edited, and waits until it and its pods are gone.
    async fn make_way(&self, job: Job<'_>, object: &PlannedObject) -> Result<(), DeleteError> {
        let Job { plan, permits, options, tracker, .. } = job;
        // With what stood between it and its pods, if an earlier try noted that.
        let noted = tracker.borrow().inventory.clone();
        let between = noted.iter().filter(|(id, entry)| {
            entry.state == ObjectState::Deleting && id.namespace == object.id.namespace && !plan.contains(id)
        });
        let ids: Vec<_> = between.map(|(id, _)| id).chain([&object.id]).cloned().collect();
        let timeout = options.timeout.min(SETTLE);
        let gone = self.delete(&ids, plan.owner(), permits, Purpose::Prune, timeout, tracker).await;
        gone?;
        tracker.send_modify(|progress| {
            let new = Entry { state: ObjectState::Pending, ..entry(object, String::new(), 0) };
            progress.inventory.insert(object.id.clone(), new);
        });
        Ok(())
    }

    /// Waits until an object that is being deleted is gone, and checks now what could not be checked before.
    async fn settle(
        &self,
        job: Job<'_>,
        object: &PlannedObject,
        verdict: &Verdict,
    ) -> Result<Verdict, ObjectError> {
        let begin = Instant::now();
        let mut verdict = verdict.clone();
        while matches!(verdict.action, Action::Later | Action::AwaitDeletion) {
            if begin.elapsed() > SETTLE.min(job.options.timeout) {
                let why = match verdict.action {
                    Action::AwaitDeletion if object.id.kind == "PersistentVolumeClaim" => {
                        "the existing PVC is being deleted, and its data may be lost when the last pod \
                         that uses it ends: back up the data now"
                    }
                    Action::AwaitDeletion => {
                        "the previous object of this name is still being deleted: check its finalizers"
                    }
                    _ => "it needs a namespace, CRD or other object of the payload that does not exist yet",
                };
                let why = match &verdict.missing {
                    Some(missing) => format!("{why} (the API server says: {missing})"),
                    None => why.to_owned(),
                };
                return Err(ObjectError::NotYet { why });
            }
            let known = job.tracker.borrow().clone();
            verdict = self.check_one(job.plan, object, job.term, job.options.force, &known).await?;
            if matches!(verdict.action, Action::Later | Action::AwaitDeletion) {
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(verdict)
    }

    /// Waits until the plan's CRDs are established and their kinds served. Returns those that are not.
    async fn await_established(
        &self,
        plan: &Plan,
        checked: &Checked,
        timeout: Duration,
        tracker: &Tracker,
    ) -> Result<Vec<Failure>, ApplyError> {
        let begin = Instant::now();
        let definitions = plan
            .objects()
            .iter()
            .zip(&checked.verdicts)
            .filter(|(object, verdict)| object.id.kind == "CustomResourceDefinition" && !verdict.refused);
        let (mut failures, mut established) = (Vec::new(), BTreeSet::new());
        for (definition, _) in definitions {
            loop {
                let live = self.read(definition).await?;
                let live = live.and_then(|live| serde_json::to_value(live).ok()).unwrap_or(Value::Null);
                let why = match assess(&definition.id.group_kind(), &live) {
                    Readiness::Ready => {
                        established.insert(definition.id.name.as_str());
                        break;
                    }
                    Readiness::Failed(why) => {
                        let error = ObjectError::NotYet { why };
                        failures.push(Failure { id: definition.id.clone(), error });
                        break;
                    }
                    Readiness::InProgress(why) => why,
                };
                let sentence = format!("{}: {why}", definition.id);
                tracker.send_modify(|progress| progress.waiting_for = Some(sentence));
                if begin.elapsed() > timeout {
                    let (what, waited) = (definition.id.to_string(), begin.elapsed());
                    return Err(ApplyError::NotInTime { what, why, waited });
                }
                tokio::time::sleep(POLL).await;
            }
        }
        self.await_served(plan, &established, begin, timeout).await?;
        Ok(failures)
    }

    /// Waits until discovery knows the kinds of these definitions, as far as the plan has objects of them.
    async fn await_served(
        &self,
        plan: &Plan,
        established: &BTreeSet<&str>,
        begin: Instant,
        timeout: Duration,
    ) -> Result<(), ApplyError> {
        let mut catalog = self.catalog().await?;
        loop {
            let missing = plan.objects().iter().find(|object| {
                let resource = &object.resource;
                let definition = format!("{}.{}", resource.plural, resource.group);
                established.contains(definition.as_str())
                    && catalog.get(&resource.group, &resource.version, &resource.kind).is_none()
            });
            let Some(missing) = missing else { return Ok(()) };
            if begin.elapsed() > timeout {
                let why = "its CRD is established, but the API server does not serve the kind yet".into();
                return Err(ApplyError::NotInTime {
                    what: missing.id.to_string(),
                    why,
                    waited: begin.elapsed(),
                });
            }
            catalog = self.refresh_catalog().await?;
            tokio::time::sleep(POLL).await;
        }
    }
}

fn entry(object: &PlannedObject, uid: String, generation: i64) -> Entry {
    Entry { version: object.resource.version.clone(), uid, generation, state: ObjectState::Applied }
}

/// Puts every planned object into the inventory, so that a crash between a write and its answer loses none.
fn announce(plan: &Plan, checked: &Checked, tracker: &Tracker) {
    tracker.send_modify(|progress| {
        // Left to their controllers: neither pruned nor missed when they go.
        plan.generated().iter().for_each(|id| progress.inventory.remove(id));
        for (object, verdict) in plan.objects().iter().zip(&checked.verdicts) {
            progress.stayed.remove(&object.id);
            let known = progress.inventory.get(&object.id).cloned();
            if verdict.refused && known.is_none() {
                // Nothing is written, and what has its name may be another's.
                continue;
            }
            let new = match (known, &verdict.action) {
                (Some(known), _) if verdict.refused => known,
                (Some(known), Action::Keep { uid, generation }) if known.uid == *uid => {
                    // Its readiness is still known.
                    Entry { generation: *generation, ..known }
                }
                (_, Action::Keep { uid, generation }) => entry(object, uid.clone(), *generation),
                (Some(known), _) if known.state == ObjectState::Deleting => known,
                // What runs goes on running while it is edited.
                (Some(known), Action::Update { uid, .. }) if known.uid == *uid => known,
                (_, Action::Update { uid, .. }) => {
                    Entry { state: ObjectState::Pending, ..entry(object, uid.clone(), 0) }
                }
                (Some(known), _) => Entry { state: ObjectState::Pending, ..known },
                (None, _) => Entry { state: ObjectState::Pending, ..entry(object, String::new(), 0) },
            };
            progress.inventory.insert(object.id.clone(), new);
        }
    });
}

fn volume_in_the_way(pending: &Result<Pending, DeleteError>, object: &PlannedObject) -> Option<ObjectError> {
    let why = match pending {
        Ok(pending) => format!(
            "its old {} is still being deleted. The data is safe: the PersistentVolume is retained, and is \
             reused when the PVC is recreated",
            pending.blocking(&object.id)?
        ),
        Err(error) => format!(
            "any volumes retained from its last run must be reserved for it first, and that failed: {error}"
        ),
    };
    Some(ObjectError::NotYet { why })
}
