//! What the guard's tasks share with each other, and with the status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_k8s_api::GuardStatus;
use flagship_payload::internal::PodPolicies;
use flagship_payload::{Census, GuardConfig, GuardTrial, PlannedObject};
use flagship_types::quorum::pod_permit;
use flagship_types::{FleetConfig, Instant};
use tokio::sync::{Notify, watch};

use crate::daemon::guard_issuer::Account;

/// The length of new permits, rounded up to seconds.
pub(crate) fn current_permit(config: &FleetConfig) -> Duration {
    let permit = pod_permit(config.lease, config.stop_grace);
    Duration::from_secs(permit.as_secs().saturating_add((permit.subsec_nanos() > 0).into()))
}

/// Why pods are not guarded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Gap {
    /// The reason of the Guarded condition.
    pub reason: &'static str,
    pub message: String,
}

impl Gap {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    pub(crate) fn pending() -> Self {
        Self::new(
            "TrialPending",
            "checking with a trial pod that the payload's pods can get permits from the daemon",
        )
    }
}

/// The trial on the node of a blocked pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Retrial {
    /// It has failed, or not run yet.
    #[default]
    Unproven,
    Passed,
    /// The node or the quota is full, so only the real pod can tell.
    NoCapacity,
}

/// Exists while the guard is wanted, and afterwards until no pod needs permits.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct GuardReport {
    pub status: GuardStatus,
    /// What new guards are given, or why the daemon cannot issue permits. `None`: not read yet.
    pub config: Option<Result<GuardConfig, String>>,
    /// The messages of failed trials, by hash.
    pub failed: BTreeMap<String, String>,
    /// A trial's hash and a node on which its real pod is blocked, and what a trial pod has shown there since.
    pub suspects: BTreeMap<(String, String), Retrial>,
    /// The trials whose workloads do not keep their guard, because it blocks their pods.
    pub blocking: BTreeSet<String>,
    /// The trials that pass although their real pods are blocked. They are not repeated.
    pub disproved: BTreeSet<String>,
    /// Why the pods of operators would not be guarded.
    pub operator_gap: Option<Gap>,
    /// Why no further workload is guarded, whatever its trial says.
    pub blocker: Option<Gap>,
    /// The workloads that a promotion would leave unguarded. `None`: not tried yet.
    pub untried: Option<Vec<Gap>>,
    /// The workloads that the leader's last plan left unguarded.
    pub skipped: Vec<Gap>,
    /// The last count of what runs here. It stands while the API server is down, when no pod can be added.
    pub census: Option<Census>,
    /// Why the count was refused.
    pub uncounted: Option<String>,
}

impl GuardReport {
    pub(crate) fn stored(status: &GuardStatus) -> Self {
        Self { status: status.clone(), ..Self::default() }
    }

    /// The configuration for a new guard in this workload, once its trial has passed.
    pub(crate) fn proven_for(
        &self,
        workload: &PlannedObject,
        policies: &PodPolicies,
    ) -> Result<GuardConfig, Gap> {
        match workload.guard_obstacles().as_slice() {
            [] => self.proven(|config| Some(GuardTrial::of(workload, config)?.under(policies).hash)),
            obstacles => Err(Gap::new("CannotGuard", obstacles.join("; "))),
        }
    }

    pub(crate) fn proven_for_operators(
        &self,
        namespace: &str,
        policies: &PodPolicies,
    ) -> Result<GuardConfig, Gap> {
        self.proven(|config| Some(GuardTrial::of_operators(namespace, config).under(policies).hash))
    }

    /// Whether the guard blocks the pods that this trial stands for.
    pub(crate) fn blocks(
        &self,
        trial: impl FnOnce(&GuardConfig) -> Option<GuardTrial>,
        policies: &PodPolicies,
    ) -> bool {
        let config = self.config.as_ref().and_then(|config| config.as_ref().ok());
        config.and_then(trial).is_some_and(|trial| self.blocking.contains(&trial.under(policies).hash))
    }

    fn proven(&self, hash: impl FnOnce(&GuardConfig) -> Option<String>) -> Result<GuardConfig, Gap> {
        let config =
            self.config.clone().ok_or_else(Gap::pending)?.map_err(|why| Gap::new("GuardUnavailable", why))?;
        let hash = hash(&config).unwrap_or_default();
        if self.status.verified.contains(&hash) {
            return Ok(config);
        }
        Err(self.failed.get(&hash).map_or_else(Gap::pending, |why| Gap::new("TrialFailed", why)))
    }

    /// The longest permit that a pod may hold, which may date from before the timings were shortened (E147).
    pub(crate) fn longest_permit(&self, config: &FleetConfig) -> Duration {
        let stored = Duration::from_secs(self.status.permit_seconds.try_into().unwrap_or_default());
        stored.min(FleetConfig::LONGEST * 2).max(current_permit(config))
    }

    /// Whether everything that runs here stops by itself when the lease runs out (E143).
    pub(crate) fn covers_all(&self) -> bool {
        self.skipped.is_empty()
            && self.census.as_ref().is_some_and(|census| {
                census.unguarded_pods.is_empty()
                    && census.gaps.is_empty()
                    && (self.status.guarded_pods > 0 || !census.guarded_workloads.is_empty())
            })
    }
}

pub(crate) struct Guard {
    pub account: Arc<Account>,
    pub joined: Instant,
    /// Changes with every guarded pod. True while all watches are current.
    pub watched: watch::Sender<bool>,
    /// Makes the leader plan again.
    pub replan: Notify,
    /// The leader's plan needs a trial that has not run.
    pub trial_needed: Notify,
    unguarded: Mutex<Option<Vec<PlannedObject>>>,
}

impl Guard {
    pub(crate) fn new(account: Arc<Account>) -> Self {
        Self {
            account,
            joined: flagship_node::boot_now(),
            watched: watch::Sender::new(false),
            replan: Notify::new(),
            trial_needed: Notify::new(),
            unguarded: Mutex::new(Some(Vec::new())),
        }
    }

    /// The objects that the last plan read without finding a guard. `None` once a plan has wanted or found one.
    pub(super) fn unguarded(&self) -> MutexGuard<'_, Option<Vec<PlannedObject>>> {
        self.unguarded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
