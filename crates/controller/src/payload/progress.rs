//! What the payload worker is told, and what it tells: how far it is.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_k8s_api::internal::{DatabaseStatus, MultiClusterStatus, Settings};
use flagship_k8s_api::{GuardStatus, HookPoint, InventoryEntry, JobRun, KeptObject};
use flagship_types::{Health, MemberName, Term};

use crate::payload::database::report::unobserved;
use crate::payload::guard::state::GuardReport;
use crate::payload::serving::Report;

/// What the payload worker reads of the object.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Target {
    pub generation: i64,
    pub settings: Settings,
}

/// What the payload worker is doing.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Activity {
    /// Nothing: all is as it should be, or nothing may be done.
    #[default]
    Idle,
    /// Bringing the payload into the cluster.
    Applying(Term),
    /// Deleting; waits for these objects.
    Deleting(Option<String>),
}

/// Whether the payload could be applied here.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Validity {
    /// Not tried yet, or the API server did not say.
    #[default]
    Unknown,
    /// A dry run passed, or it runs.
    Valid,
    /// It cannot: where and why, and what to do.
    Invalid {
        /// CamelCase.
        reason: &'static str,
        message: String,
    },
}

/// Whether the payload could be stopped here now, as its deletes were tried lately.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) enum Stops {
    /// Nothing of it is here, or nobody has to know.
    #[default]
    NotAsked,
    /// Not tried yet, or the API server cannot try it: with why, if that is known.
    Untried(Option<String>),
    /// The API server would take them.
    Accepted,
    /// It refuses them, or does not answer. While that lasts the payload runs, whatever becomes of the lease.
    Refused(String),
}

/// A hook whose URL is not allowed, or whose key is not there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UnusableHook {
    pub must_succeed: bool,
    /// The reason of the condition.
    pub reason: &'static str,
    /// Which, and what to do.
    pub message: String,
}

/// How far the payload worker is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Progress {
    /// What is or may be in the cluster.
    pub inventory: Vec<InventoryEntry>,
    /// What stayed here when the payload went.
    pub kept: Vec<KeptObject>,
    /// The Jobs of this lead that remove themselves.
    pub job_runs: Vec<JobRun>,
    pub activity: Activity,
    pub validity: Validity,
    /// The generation that `validity` was found for.
    pub judged: Option<i64>,
    /// The term and generation under which all of it was applied.
    pub applied: Option<(Term, i64)>,
    pub serving: Report,
    /// `None`: the guard is not in use.
    pub guard: Option<GuardReport>,
    /// `None`: no database is managed.
    pub database: Option<Box<DatabaseStatus>>,
    /// It is the primary, and is set to wait for the other copy.
    pub commits_wait: bool,
    /// Whether all of it is ready.
    pub ready: bool,
    /// Which objects are not ready, for people.
    pub not_ready: Option<String>,
    /// What of the payload was read otherwise than people may think, as sentences.
    pub warnings: Vec<String>,
    /// What may keep it from running here once this member leads, as sentences.
    pub doubts: Vec<String>,
    /// Whether one of the doubts is about nodes, which may still be added.
    pub awaits_nodes: bool,
    /// Why `spec.health.warm` does not pull some images, as sentences.
    pub warm_failures: Vec<String>,
    /// Fields that others set back again and again, as sentences.
    pub fights: Vec<String>,
    /// The last failure, tried again.
    pub error: Option<String>,
    /// The object that does not go although it was deleted long ago.
    pub stuck: Option<String>,
    /// Hooks that have to succeed and did not yet, with what went wrong.
    pub hooks: BTreeMap<HookPoint, String>,
    pub unusable_hook: Option<UnusableHook>,
    /// Pods that had to end at once, should have by now, and that their nodes have not said to be gone.
    pub unconfirmed: Vec<String>,
    /// Pods that had to end at once, and that an operator outside of the payload starts again and again.
    pub restarted: Vec<String>,
    /// How long the manifests say that a start may take.
    pub declared_startup: Duration,
    /// Workloads named in the payload that run here unmanaged, with the remedy.
    pub unmanaged: Option<String>,
    /// Mode Quorum: whether the payload could be stopped.
    pub stops: Stops,
    /// Mode Quorum: how much longer than the stop grace the daemon may need to stop all its payloads.
    pub stop_backlog: Duration,
    /// For each other member than the leader whose payload is known: whether it differs from the leader's.
    pub payload_differs: BTreeMap<MemberName, bool>,
    /// The current directive is fully carried out.
    pub settled: bool,
}

impl Progress {
    /// What the status says of a payload that nobody works on.
    pub(crate) fn stored(status: &MultiClusterStatus) -> Self {
        Self {
            inventory: status.inventory.clone(),
            kept: status.kept.clone(),
            job_runs: status.job_runs.clone(),
            serving: Report::stored(status),
            guard: status.guard.as_ref().map(GuardReport::stored),
            database: status.database.as_deref().map(unobserved),
            ..Self::default()
        }
    }

    /// Puts into a status what is remembered of the payload.
    pub(crate) fn store(&self, status: &mut MultiClusterStatus) {
        status.inventory.clone_from(&self.inventory);
        status.kept.clone_from(&self.kept);
        status.job_runs.clone_from(&self.job_runs);
        status.serving.clone_from(&self.serving.status);
        status.guard = self.guard_status();
        status.database.clone_from(&self.database);
    }

    pub(crate) fn guard_status(&self) -> Option<GuardStatus> {
        self.guard.as_ref().map(|report| report.status.clone())
    }

    /// This member's fitness to lead. `api`: its API server answers, and takes writes. If it would not take the deletes
    /// of a stop, the others have to reckon with the payload as if it was away (E120).
    pub(crate) fn health(&self, api: bool, gates: bool) -> Health {
        Health {
            api: api && !matches!(self.stops, Stops::Refused(_)),
            payload_valid: self.validity == Validity::Valid,
            payload_ready: self.serving.available,
            gates,
            // The election knows.
            failed: false,
        }
    }
}
