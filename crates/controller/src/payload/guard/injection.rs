//! Decides which workloads the leader applies with a guard (E142).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flagship_k8s_api::OperatorGuard;
use flagship_payload::internal::PodPolicies;
use flagship_payload::{ApiError, GuardConfig, GuardTrial, LiveGuard, ObjectId, Plan, PlannedObject};
use flagship_types::format_duration;
use flagship_types::quorum::{pod_notice, pod_permit};
use tokio::time::{sleep, timeout};

use super::state::{Gap, GuardReport};
use crate::daemon::context::takeover_seconds;
use crate::daemon::tasks::until;
use crate::payload::progress::{Progress, Target};
use crate::payload::step::Steps;

/// How long a promotion waits for a trial. Then the workload starts unguarded, and is rolled once the trial has passed.
const TRIAL_WAIT: Duration = Duration::from_secs(10);
/// The same for a workload that an edit adds. No outage lasts meanwhile, and a Job cannot get its guard later.
const EDIT_WAIT: Duration = Duration::from_secs(60);
/// How long new custom resources wait for the admission policy's parameters to be stored.
const STORE_WAIT: Duration = Duration::from_secs(2);
/// From a crash of the active replica to the first permit from the other one, for a daemon with few members.
const TAKEOVER: Duration = Duration::from_secs(5);

type Live = BTreeMap<ObjectId, LiveGuard>;

impl Steps {
    /// The plan as the leader applies it.
    pub(crate) async fn with_guards(&self, plan: Plan, target: &Target) -> Result<Plan, ApiError> {
        let is_wanted = target.settings.guard;
        if is_wanted || self.progress.borrow().guard.is_some() {
            *self.guard.unguarded() = None;
        }
        let live = if is_wanted {
            let objects = plan.workloads_to_guard().chain(plan.resources_to_guard()).collect();
            self.cluster.live_guards(&self.owner, objects).await?
        } else {
            self.leftover_guards(&plan).await?
        };
        if is_wanted || live.values().any(|live| live.config.is_some() && !live.is_finished) {
            self.use_guard();
        }
        let mut guards: BTreeMap<_, _> =
            live.iter().filter_map(|(id, live)| Some((id.clone(), live.config.clone()?))).collect();
        if is_wanted {
            let policies = self.pod_policies(&plan);
            self.await_trials(&plan, &policies, &live).await;
            let (report, mut skipped) = (self.guard_report(), Vec::new());
            for workload in plan
                .workloads_to_guard()
                .filter(|one| !(one.id.has_fixed_guard() && live.contains_key(&one.id)))
            {
                match choose(&report, workload, &policies, guards.remove(&workload.id)) {
                    _ if live.get(&workload.id).is_some_and(|live| live.is_kept) => {}
                    Ok(config) => drop(guards.insert(workload.id.clone(), config)),
                    Err(gap) => skipped.push(gap),
                }
            }
            self.report_guard(|report| report.skipped = skipped);
            self.guard_operators(&plan, &policies, &live).await;
        }
        let plan = plan.with_guards(&guards);
        Ok(if self.progress.borrow().guard.is_some() { plan.allowing_permits() } else { plan })
    }

    pub(super) fn pod_policies(&self, plan: &Plan) -> PodPolicies {
        PodPolicies::of(plan, self.context.options.lease_namespace.as_deref())
    }

    /// Reads the objects that keep their guard after it is turned off. Each process must do so once: a finished Job's
    /// guard outlasts `status.guard`, and a plan without it could run the Job again.
    async fn leftover_guards(&self, plan: &Plan) -> Result<Live, ApiError> {
        let objects: Vec<_> =
            plan.objects().iter().filter(|object| object.id.has_fixed_guard()).cloned().collect();
        if self.guard.unguarded().as_ref() == Some(&objects) {
            return Ok(Live::new());
        }
        let live = match self.cluster.live_guards(&self.owner, objects.iter().collect()).await {
            // The apply reports it for that object, and goes on with the others.
            Err(error) if !error.is_transient() => return Ok(Live::new()),
            live => live?,
        };
        let mut unguarded = self.guard.unguarded();
        let is_unused = unguarded.is_some() && live.values().all(|live| live.config.is_none());
        *unguarded = is_unused.then_some(objects);
        Ok(live)
    }

    async fn await_trials(&self, plan: &Plan, policies: &PodPolicies, live: &Live) {
        let blocker = self.guard_blocker();
        self.report_guard(|report| report.blocker = blocker);
        let is_pending = |report: &GuardReport, counts: &(dyn Fn(&&PlannedObject) -> bool + Sync)| {
            let operators = plan
                .resources_to_guard()
                .find(counts)
                .map(|_| report.proven_for_operators(&self.owner.namespace, policies));
            let workloads = plan
                .workloads_to_guard()
                .filter(counts)
                .map(|workload| report.proven_for(workload, policies));
            workloads.chain(operators).any(|result| result == Err(Gap::pending()))
        };
        if is_pending(&self.guard_report(), &|_| true) {
            self.guard.trial_needed.notify_one();
            let is_known = |progress: &Progress| {
                progress
                    .guard
                    .as_ref()
                    .is_none_or(|report| !is_pending(report, &|one| !live.contains_key(&one.id)))
            };
            let wait = if self.progress.borrow().serving.serves() { EDIT_WAIT } else { TRIAL_WAIT };
            let _ = timeout(wait, until(&mut self.progress.subscribe(), is_known)).await;
        }
    }

    /// Tells the admission policy, through the status, whose pods to guard.
    async fn guard_operators(&self, plan: &Plan, policies: &PodPolicies, live: &Live) {
        let (report, namespace) = (self.guard_report(), &self.owner.namespace);
        let planned = plan
            .resources_to_guard()
            .map(|one| &one.id)
            .filter(|id| live.get(id).is_none_or(|live| !live.is_foreign && !live.is_kept));
        let owners = planned.chain(report.census.iter().flat_map(|census| &census.operated));
        let mut owners: BTreeSet<_> = owners
            .filter(|id| id.namespace == *namespace)
            .map(|id| format!("{}/{}/{}", id.group, id.kind, id.name))
            .collect();
        let stored = report.status.operators.clone();
        if report.census.is_none() {
            owners.extend(stored.iter().flat_map(|stored| stored.owners.clone()));
        }
        let owners = Vec::from_iter(owners);
        let operators = match report.proven_for_operators(namespace, policies) {
            _ if owners.is_empty() => None,
            Ok(GuardConfig { image, address, key }) if report.blocker.is_none() => {
                Some(OperatorGuard { image, address, key, label: self.owner.label(), owners })
            }
            _ if report.blocks(|config| Some(GuardTrial::of_operators(namespace, config)), policies) => None,
            _ => stored.map(|stored| OperatorGuard { owners, ..stored }),
        };
        if operators == report.status.operators {
            return;
        }
        self.report_guard(|report| report.status.operators.clone_from(&operators));
        let is_stored = async {
            while self
                .status
                .read()
                .await
                .is_ok_and(|status| status.guard.and_then(|guard| guard.operators) != operators)
            {
                sleep(STORE_WAIT / 10).await;
            }
        };
        let _ = timeout(STORE_WAIT, is_stored).await;
    }

    /// Why a guard would be useless, or would stop pods for an ordinary event.
    pub(super) fn guard_blocker(&self) -> Option<Gap> {
        let snapshot = self.node.snapshot();
        if !snapshot.quorum {
            return Some(Gap::new(
                "NotQuorum",
                "the guard needs Quorum mode, which is not in effect: see the ConfigInForce condition",
            ));
        }
        let (others, _) = self.context.api.member(&self.owner).others();
        let needed = TAKEOVER + Duration::from_secs(takeover_seconds(others + 1).into());
        let undisturbed = |grace| pod_permit(snapshot.config.lease, grace) - pod_notice(grace);
        let grace = snapshot.config.stop_grace;
        if undisturbed(grace) >= needed {
            return None;
        }
        let enough =
            (grace.as_secs()..).map(Duration::from_secs).find(|grace| undisturbed(*grace) >= needed)?;
        let message = format!(
            "guarded pods stop {} after the last lease renewal, but the daemon's other replica may need {} to take over: \
             set spec.election.stopGrace to at least {}",
            format_duration(undisturbed(grace)),
            format_duration(needed),
            format_duration(enough)
        );
        Some(Gap::new("PermitsTooShort", message))
    }
}

/// A workload keeps the guard that it has, so a new daemon image rolls nothing. Only a new address or key replaces it,
/// unless it blocks the pods.
fn choose(
    report: &GuardReport,
    workload: &PlannedObject,
    policies: &PodPolicies,
    current: Option<GuardConfig>,
) -> Result<GuardConfig, Gap> {
    let can_stay = || {
        workload.guard_obstacles().is_empty()
            && !report.blocks(|config| GuardTrial::of(workload, config), policies)
    };
    match (report.proven_for(workload, policies), current.filter(|_| can_stay())) {
        (Ok(new), Some(current)) if (&new.address, &new.key) != (&current.address, &current.key) => Ok(new),
        (_, Some(current)) => Ok(current),
        (proven, None) => report.blocker.clone().map_or(proven, Err),
    }
}
