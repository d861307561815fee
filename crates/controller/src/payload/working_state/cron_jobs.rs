//! Watches the payload's CronJobs during a lead, and gives new ones the time of their last run in another cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_k8s_api::MULTICLUSTER_LABEL;
use flagship_node::{Directive, WorkingState, wall_ms};
use flagship_payload::ObjectId;
use flagship_types::Term;
use futures::StreamExt;
use futures::stream::SelectAll;
use jiff::Timestamp;
use k8s_openapi::Resource;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::ListParams;
use kube::runtime::watcher::{Config, Event};
use kube::{Api, ResourceExt};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::held_term;
use super::record::CronJobState;
use crate::api::happenings::Happening;
use crate::api::watches::watch_objects;
use crate::daemon::tasks::amend;
use crate::payload::progress::Target;
use crate::payload::step::Steps;

/// The pause after a write doubles between these while any is left.
const MIN_PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(30);

/// The watches last through the stop: a run may start until the moment its CronJob is deleted.
pub(super) async fn observe(steps: &Steps) {
    let (mut directives, mut tracked) = (steps.node.directive(), steps.tracker.subscribe());
    let config = Config::default().labels(&format!("{MULTICLUSTER_LABEL}={}", steps.owner.label()));
    let (mut namespaces, mut watches) = (BTreeSet::new(), SelectAll::new());
    let mut warned = false;
    loop {
        let directive = directives.borrow_and_update().clone();
        if directive == Directive::Absent {
            (namespaces, watches, warned) = (BTreeSet::new(), SelectAll::new(), false);
        } else if held_term(&directive).is_some() {
            for (id, _) in tracked.borrow_and_update().inventory.iter() {
                if id.group == "batch" && id.kind == CronJob::KIND && namespaces.insert(id.namespace.clone())
                {
                    let api = Api::<CronJob>::namespaced(steps.cluster.client().clone(), &id.namespace);
                    watches.push(watch_objects(api, config.clone(), &steps.context.relist));
                }
            }
        }
        tokio::select! {
            biased;
            changed = directives.changed() => if changed.is_err() { return },
            Some(event) = watches.next() => match event {
                Ok(Event::Apply(live) | Event::InitApply(live)) => {
                    warned = warned || warn_of_unknown_run(steps, &live, &directive);
                    note(steps, &live, live.metadata.deletion_timestamp.is_some(), &directive);
                }
                Ok(Event::Delete(live)) => note(steps, &live, true, &directive),
                Ok(Event::Init | Event::InitDone) | Err(_) => {}
            },
            Ok(()) = tracked.changed() => {}
        }
    }
}

/// Reads the CronJobs once, before a planned stop deletes them: their watch may be broken, and have missed a run.
pub(super) async fn read(steps: &Steps) {
    let known = steps.checks.record.borrow().cron_jobs.clone();
    let namespaces: BTreeSet<_> = known.values().map(|cron_job| &cron_job.id.namespace).collect();
    let params = ListParams::default().labels(&format!("{MULTICLUSTER_LABEL}={}", steps.owner.label()));
    for namespace in namespaces {
        let api = Api::<CronJob>::namespaced(steps.cluster.client().clone(), namespace);
        for live in api.list(&params).await.into_iter().flatten() {
            let directive = steps.node.directive().borrow().clone();
            note(steps, &live, live.metadata.deletion_timestamp.is_some(), &directive);
        }
    }
}

fn batch_id(kind: &str, namespace: Option<String>, name: String) -> ObjectId {
    ObjectId { group: "batch".into(), kind: kind.into(), namespace: namespace.unwrap_or_default(), name }
}

fn note(steps: &Steps, live: &CronJob, is_deleted: bool, directive: &Directive) {
    let seconds = |time: Option<&Time>| u64::try_from(time?.0.as_second()).ok();
    let status = live.status.clone().unwrap_or_default();
    let Some(created) = seconds(live.metadata.creation_timestamp.as_ref()) else { return };
    let state = CronJobState {
        id: batch_id(CronJob::KIND, live.namespace(), live.name_any()),
        resource_version: live.resource_version().unwrap_or_default(),
        created,
        last_schedule: seconds(status.last_schedule_time.as_ref()),
    };
    let key = steps.owner.key_of(&state.id);
    let is_ours = steps.tracker.borrow().inventory.get(&state.id).is_some();
    let is_stopping = matches!(directive, Directive::Stop { .. });
    amend(&steps.checks.record, |record| {
        // One that an earlier lead left terminating lacks the runs of other clusters since.
        if !record.cron_jobs.contains_key(&key) && (!is_ours || (is_deleted && !is_stopping)) {
            return;
        }
        record.observe_cron_job(key, &state, wall_ms());
        if !is_deleted {
            record.cron_jobs.insert(key, state);
        } else if record.cron_jobs.remove(&key).is_some() && is_stopping {
            let free = WorkingState::MAX_ENTRIES.saturating_sub(record.interrupted.len());
            let active = status.active.into_iter().flatten().filter_map(|job| job.name).take(free);
            record.interrupted.extend(active.map(|name| batch_id(Job::KIND, live.namespace(), name)));
        }
    });
}

/// Warns if the lead came from a member that did not say when this CronJob ran. Returns whether it did.
fn warn_of_unknown_run(steps: &Steps, live: &CronJob, directive: &Directive) -> bool {
    let id = batch_id(CronJob::KIND, live.namespace(), live.name_any());
    let snapshot = steps.node.snapshot();
    let predecessor = snapshot.ascent.as_ref().and_then(|ascent| ascent.predecessor.as_ref());
    let (Directive::Run { term, resumed: false }, Some(predecessor)) = (directive, predecessor) else {
        return false;
    };
    let key = steps.owner.key_of(&id);
    let is_known =
        steps.checks.record.borrow().state.as_ref().is_some_and(|all| all.last_runs.contains_key(&key));
    // One that an edit adds later has no earlier runs.
    if is_known || steps.progress.borrow().serving.settled {
        return false;
    }
    let note = format!(
        "this member has no recent record of when {id} last ran in {predecessor}. If a run was due while the \
         payload moved to this cluster, it is skipped: start it manually if you need it"
    );
    steps.happenings.tell(Happening::warning("CronJobRunUnknown", note).under(*term).event_only());
    true
}

/// Runs beside the apply, so a refused or slow write delays no promotion.
pub(super) async fn restore(steps: &Steps, targets: watch::Receiver<Target>) {
    let mut record = steps.checks.record.subscribe();
    let (mut pause, mut warned) = (MIN_PAUSE, None);
    loop {
        let missing = record.borrow_and_update().missing_runs(wall_ms());
        if missing.is_empty() {
            pause = MIN_PAUSE;
            if record.changed().await.is_err() {
                return;
            }
            continue;
        }
        let directive = steps.node.directive().borrow().clone();
        let is_suspended = targets.borrow().settings.suspend;
        if let (Directive::Run { term, .. }, false) = (directive, is_suspended) {
            for (cron_job, time) in missing {
                if let Some(refusal) = Box::pin(write(steps, &cron_job, time, term)).await
                    && warned.replace(term) != Some(term)
                {
                    let note = format!(
                        "cannot restore status.lastScheduleTime of {} ({refusal}). If a run was due while \
                         the payload moved to this cluster, it may be skipped: check whether it ran",
                        cron_job.id
                    );
                    steps
                        .happenings
                        .tell(Happening::warning("CronJobRunUnknown", note).under(term).event_only());
                }
            }
        }
        // A conflict or a success shows as a change of the record.
        tokio::time::sleep(MIN_PAUSE).await;
        if tokio::time::timeout(pause, record.changed()).await.is_err() {
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }
}

/// Returns a refusal that will not pass by itself.
async fn write(steps: &Steps, cron_job: &CronJobState, time: u64, term: Term) -> Option<String> {
    let time = Time(Timestamp::from_second(time.try_into().ok()?).ok()?);
    let permits = steps.write_permits(&CancellationToken::new());
    let CronJobState { id, resource_version, .. } = cron_job;
    let error = steps
        .cluster
        .set_last_schedule_time(id, resource_version, &time, &permits, term)
        .await
        .ok()?
        .err()?;
    if error.code() == 404 {
        // Its deletion fell into a gap of the watch.
        amend(&steps.checks.record, |record| record.cron_jobs.retain(|_, known| known != cron_job));
    }
    (!error.is_transient() && !matches!(error.code(), 404 | 409)).then(|| error.to_string())
}
