//! The payload must not be here: stop it under a term that is given up, or remove what an earlier lead left behind.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

use flagship_node::{Command, ElectionInput, ResignReason};
use flagship_payload::{
    Check, Cluster, DeleteError, Failure, ObjectError, ObjectId, Owner, PodGrace, Progress, Stuck, Tracker,
};
use flagship_types::{Term, format_duration};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::api::happenings::Happening;
use crate::api::lists::{names, objects};
use crate::daemon::ports::PayloadResult;
use crate::payload::discovery;
use crate::payload::progress::{Activity, Target};
use crate::payload::step::{Next, Steps};
use crate::payload::write_permit::{DeletePermits, WritePermits};
use crate::replica::lease::ReplicaLeaseWatch;

/// How long one round of removing leftovers waits; the caller goes on with the next.
pub(crate) const CLEAR_TIMEOUT: Duration = Duration::from_secs(30);
/// How long one attempt waits for a provider to remove a load balancer.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the node has to call off a stop that a hook refused.
const REFUSED_STOP: Duration = Duration::from_secs(1);

/// Whether the payload has to end at once (E56). In mode Quorum a leader that lost its lease has the stop grace for
/// that; then another member starts the payload, whatever became of this one. A stop that an earlier process had begun
/// may have been such a one. And if a newer leader exists, the lease was lost without this member noticing.
pub(crate) fn ends_at_once(reason: ResignReason, quorum: bool) -> bool {
    match reason {
        ResignReason::LeaseLost => true,
        ResignReason::Unfinished | ResignReason::Superseded => quorum,
        ResignReason::Handover
        | ResignReason::Switchover
        | ResignReason::Unhealthy
        | ResignReason::NotCandidate
        | ResignReason::Removal
        | ResignReason::Operator => false,
    }
}

/// Whether these kept Services may be the cause of a failure: they hold a port or quota, or cannot be changed in place.
fn may_pass_without(services: &[ObjectId], failure: &Failure) -> bool {
    match &failure.error {
        ObjectError::Immutable { .. } => services.contains(&failure.id),
        // The API server has no reason code for these two.
        ObjectError::Api(error) => {
            failure.id.kind == "Service"
                && ["already allocated", "exceeded quota"].iter().any(|text| error.to_string().contains(text))
        }
        _ => false,
    }
}

impl Steps {
    /// Deletes the payload of a term and says so once the API server has confirmed that all of it is gone.
    pub(crate) async fn stop(
        &self,
        term: Term,
        reason: ResignReason,
        target: &Target,
        overtaken: &CancellationToken,
    ) -> Next {
        if self.progress.borrow().settled {
            // The payload is gone, and the node knows: it decides what comes next.
            return Next::Rest(Duration::MAX);
        }
        let pods = self.pods_grace(term, reason);
        if reason.is_handover() {
            // The release has to wait for them, and until the deletion begins the payload still serves.
            overtaken.run_until_cancelled(self.await_inherited_permits()).await;
        }
        let may_stop = tokio::select! {
            biased;
            // Another stop came, and that one may have to hurry.
            () = overtaken.cancelled() => return Next::Go,
            may_stop = self.before_demote(term, reason, target) => may_stop,
        };
        if !may_stop {
            // The node calls the stop off. If it cannot, the next step stops the payload all the same.
            return Next::Rest(REFUSED_STOP);
        }
        if pods.is_none() {
            self.read_last_runs().await;
        }
        let began = Instant::now();
        let before = self.tracker.borrow().inventory.ids();
        let permits = self.write_permits(overtaken).stopping(term).hurried(pods.is_some());
        match self.delete(&permits, target, pods).await {
            Ok(()) => {
                self.await_last_permit().await;
                let took = format_duration(began.elapsed());
                let (gone, stayed) = gone_and_stayed(&before, &self.tracker.borrow());
                let note = format!(
                    "stopped the payload in this cluster (election term {term}): deleted {} in \
                     {took}{stayed}",
                    objects(gone)
                );
                self.happenings.tell(Happening::normal("PayloadDeleted", note).under(term));
                if self.has_database(target)
                    && overtaken.run_until_cancelled(self.demote_database(term, target)).await.is_none()
                {
                    return Next::Go;
                }
                self.send_final_state(term).await;
                self.report(|progress| progress.settled = true);
                self.node.tell(Command::Election(ElectionInput::PayloadStopped(term))).await;
                self.after_demote(term, reason, target, !before.is_empty());
                Next::Rest(Duration::MAX)
            }
            Err(DeleteError::Stuck { stuck, waited }) => {
                let object = Stuck::list(&stuck);
                self.stuck(&object, waited);
                self.node.tell(Command::Election(ElectionInput::StopStuck { term, object })).await;
                Next::Retry
            }
            // Not a failure: this stop is not wanted any more.
            Err(DeleteError::Denied(_)) if overtaken.is_cancelled() => Next::Go,
            Err(error) => {
                let error = error.to_string();
                if pods.is_some() && self.progress.borrow().error.as_ref() != Some(&error) {
                    warn!(error, %term, "this member is no longer the leader, so the payload must stop \
                         immediately, but it has not stopped yet; retrying");
                }
                self.failed(target, &error)
            }
        }
    }

    /// How long pods may take to end, if the payload has to end at once. It counts from the first try for this term,
    /// however many follow: the next leader does not wait longer because our API server did not answer.
    pub(crate) fn pods_grace(&self, term: Term, reason: ResignReason) -> Option<PodGrace> {
        let snapshot = self.node.snapshot();
        if !ends_at_once(reason, snapshot.quorum) {
            return None;
        }
        let mut hurried = self.hurried.lock().unwrap_or_else(PoisonError::into_inner);
        let since = match *hurried {
            Some((of, since)) if of == term => since,
            Some(_) | None => hurried.insert((term, Instant::now())).1,
        };
        // If this process never applied the payload, an earlier one renewed the lease last. Nobody knows when, so no
        // start time is given.
        let since = self.ran.load(Ordering::Relaxed).then_some(since);
        Some(PodGrace::within(snapshot.stop_grace, since))
    }

    /// Makes sure that nothing of the payload is here: neither what the inventory names, nor what was written late.
    /// Then finds out whether the payload could be applied here.
    pub(crate) async fn keep_absent(&self, target: &Target, overtaken: &CancellationToken) -> Next {
        let sources = &target.settings.sources;
        let (found, failed) =
            discovery::sweep(&self.context, &self.cluster, &self.owner, &self.caller, sources).await;
        match &failed {
            None => {
                self.tracker.send_if_modified(|progress| progress.take_in(&found));
            }
            // What stays is known only from a whole look.
            Some(error) => {
                warn!(
                    error,
                    "cannot finish searching this cluster for leftover payload objects; retrying later"
                );
                self.tracker.send_modify(|progress| progress.inventory.unite(&found.leftovers));
            }
        }
        let left = self.tracker.borrow().inventory.ids();
        if !left.is_empty() {
            info!(
                objects = left.len(),
                "deleting objects left over from an earlier run of the payload in this cluster"
            );
            let permits = self.write_permits(overtaken);
            match self.delete(&permits, target, self.grace_beside_another()).await {
                Ok(()) => {
                    let (gone, stayed) = gone_and_stayed(&left, &self.tracker.borrow());
                    if gone > 0 {
                        let gone = objects(gone);
                        let note = format!(
                            "deleted {gone} left over from an earlier run of the payload in this \
                             cluster{stayed}"
                        );
                        self.happenings.tell(Happening::normal("LeftoversDeleted", note));
                    }
                }
                Err(DeleteError::Stuck { stuck, waited }) => {
                    self.stuck(&Stuck::list(&stuck), waited);
                    return Next::Retry;
                }
                Err(DeleteError::Denied(_)) if overtaken.is_cancelled() => return Next::Go,
                Err(error) => return self.failed(target, &error),
            }
        }
        self.report(|progress| {
            progress.settled = true;
            progress.activity = Activity::Idle;
            progress.stuck = None;
            progress.error = None;
        });
        let next = self.validate(target).await;
        if Box::pin(self.prune_kept_services(target, overtaken)).await {
            return Next::Retry;
        }
        // What is known was removed all the same. What could not be looked for may run beside the leader's payload.
        if failed.is_some() { Next::Retry } else { next }
    }

    /// Applies edits of the payload to the Services that a standby keeps. Returns whether to repeat the trial.
    async fn prune_kept_services(&self, target: &Target, overtaken: &CancellationToken) -> bool {
        let kept = || self.tracker.borrow().kept_services().count();
        let before = kept();
        if target.settings.suspend || before == 0 {
            return false;
        }
        let Ok(plan) = self.checks.plan(target).await else { return false };
        let (prune, force) = (target.settings.apply.prune, target.settings.apply.force);
        let stale = self.tracker.borrow().stale_services(&plan, prune);
        if stale.is_empty() {
            return false;
        }
        // A mistaken edit must not cost an address.
        if let Err(failures) = self.cluster.check(&plan, self.node.snapshot().term, force).await
            && !failures.0.iter().all(|failure| may_pass_without(&stale, failure))
        {
            return false;
        }
        let permits = self.write_permits(overtaken);
        let pruned = self.cluster.prune_kept_services(&plan, prune, &permits, SERVICE_TIMEOUT, &self.tracker);
        let Some(Err(error)) = overtaken.run_until_cancelled(pruned).await else { return kept() != before };
        warn!(%error, "cannot delete a leftover Service on this standby; retrying. It was kept to preserve \
             its load balancer address, which the current payload no longer needs");
        true
    }

    /// How long pods may take to end that are not to be here while another member leads: in mode Quorum no longer than after
    /// a lost lease, or a payload that a restore brought back runs beside the leader's for as long as it likes.
    fn grace_beside_another(&self) -> Option<PodGrace> {
        let snapshot = self.node.snapshot();
        let another_leads = snapshot.leader.as_ref().is_some_and(|leader| *leader != snapshot.member);
        (snapshot.quorum && another_leads)
            .then(|| PodGrace::within(snapshot.stop_grace, Some(Instant::now())))
    }

    /// Deletes the whole inventory, then looks once more by label: a write that was under way when the lead was given
    /// up may arrive after its object was found missing. With `pods`, workloads and their pods end first, within that
    /// time.
    async fn delete(
        &self,
        permits: &WritePermits,
        target: &Target,
        pods: Option<PodGrace>,
    ) -> Result<(), DeleteError> {
        self.report(|progress| progress.activity = Activity::Deleting(None));
        let began = Instant::now();
        let kinds = self.tracker.borrow().inventory.kinds();
        let mut result = self.delete_known(permits, target, pods).await;
        if result.is_ok() && !kinds.is_empty() {
            let found =
                self.cluster.discover_owned(&self.owner, discovery::reach(&self.context), &kinds).await?;
            if !found.is_empty() {
                warn!(
                    objects = found.len(),
                    "new payload objects appeared during deletion; deleting them too"
                );
                self.tracker.send_modify(|progress| progress.inventory.unite(&found));
                result = self.delete_known(permits, target, pods).await;
            }
        }
        let counted = match &result {
            Ok(()) => PayloadResult::Success,
            Err(DeleteError::Denied(_)) => PayloadResult::Superseded,
            Err(_) => PayloadResult::Failure,
        };
        let callsign = &target.settings.callsign;
        self.context.observer.payload_deleted(callsign, &self.member(), counted, began.elapsed());
        if result.is_ok() {
            self.report(|progress| {
                progress.activity = Activity::Idle;
                progress.stuck = None;
                progress.error = None;
            });
        }
        result
    }

    async fn delete_known(
        &self,
        permits: &WritePermits,
        target: &Target,
        pods: Option<PodGrace>,
    ) -> Result<(), DeleteError> {
        let accepted = Check::Volumes.is_in(&self.checks.ignored.borrow());
        let cluster = self.cluster.clone().accepting_volume_loss(accepted);
        if let Some(pods) = pods {
            cluster.halt(&self.owner, permits, pods, &self.tracker).await?;
        }
        let timeout = target.settings.apply.timeout;
        cluster.delete_all(&self.owner, permits, timeout, &self.tracker).await.map(|_| ())
    }

    fn stuck(&self, object: &str, waited: Duration) {
        if self.progress.borrow().stuck.as_deref() != Some(object) {
            let note = format!(
                "deleting the payload from this cluster is stuck: after {}, the daemon is still waiting \
                 for the deletion of {object}",
                format_duration(waited)
            );
            self.happenings.tell(Happening::warning("DeleteStuck", note));
        }
        self.report(|progress| progress.stuck = Some(object.to_owned()));
    }
}

/// How many of these objects are gone after their deletion, and the end of a sentence that names those that stay.
pub(crate) fn gone_and_stayed(deleted: &[ObjectId], progress: &Progress) -> (usize, String) {
    let stayed: Vec<&ObjectId> = deleted.iter().filter(|id| progress.stayed.contains_key(id)).collect();
    let sentence = match stayed.len() {
        0 => String::new(),
        1 => format!("; {} is retained", names(&stayed)),
        _ => format!("; {} are retained", names(&stayed)),
    };
    (deleted.len() - stayed.len(), sentence)
}

/// Deletes what is left of an object that is being deleted and takes part in no fleet. With `pods`, workloads and
/// their pods end first, within that time, as another member may start the payload. This is one round: after an error,
/// which is a sentence, the caller begins the next one.
pub(crate) async fn clear(
    cluster: &Cluster,
    owner: &Owner,
    replica_lease: ReplicaLeaseWatch,
    tracker: &Tracker,
    pods: Option<PodGrace>,
) -> Result<(), String> {
    let permits = DeletePermits::removal(replica_lease);
    if let Some(pods) = pods
        && let Ok(halted) =
            tokio::time::timeout(CLEAR_TIMEOUT, cluster.halt(owner, &permits, pods, tracker)).await
    {
        halted.map_err(|error| error.to_string())?;
    }
    // Names what does not go.
    let deleted = cluster.delete_all(owner, &permits, CLEAR_TIMEOUT, tracker).await;
    deleted.map(|_| ()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use flagship_payload::Stay;

    use super::*;

    #[test]
    fn what_stays_is_named_and_not_counted_as_gone() {
        let claim = |name: &str| ObjectId {
            group: String::new(),
            kind: "PersistentVolumeClaim".into(),
            namespace: "default".into(),
            name: name.into(),
        };
        let deleted = [claim("a"), claim("b"), claim("c")];
        let told = |stayed: &[ObjectId]| {
            let stayed = stayed.iter().map(|id| (id.clone(), Stay::Data)).collect();
            gone_and_stayed(&deleted, &Progress { stayed, ..Default::default() })
        };
        assert_eq!(told(&[]), (3, String::new()));
        assert_eq!(
            told(&[claim("a"), claim("old")]),
            (2, "; PersistentVolumeClaim default/a is retained".into())
        );
        let two = "; PersistentVolumeClaim default/a, PersistentVolumeClaim default/b are retained";
        assert_eq!(told(&deleted[..2]), (1, two.into()));
    }

    #[test]
    fn only_a_lost_lease_hurries() {
        for (reason, in_quorum, in_availability) in [
            (ResignReason::LeaseLost, true, true),
            (ResignReason::Unfinished, true, false),
            (ResignReason::Superseded, true, false),
            (ResignReason::Handover, false, false),
            (ResignReason::Removal, false, false),
            (ResignReason::Operator, false, false),
        ] {
            assert_eq!(ends_at_once(reason, true), in_quorum, "{reason:?}");
            assert_eq!(ends_at_once(reason, false), in_availability, "{reason:?}");
        }
    }
}
