//! The MultiCluster resource: its types, its CRD, its conditions and the names it uses on other objects. It talks
//! to no API server and decides nothing; what an object asks for is turned into checked settings here and obeyed elsewhere.

mod advice;
mod cluster;
pub mod conditions;
#[allow(unreachable_pub, reason = "as below")]
mod configuration;
mod crd;
mod database;
mod deprecated;
mod destination;
mod drain;
#[allow(unreachable_pub, reason = "as below")]
mod follow;
mod guard;
#[allow(unreachable_pub, reason = "as below")]
mod health;
#[allow(unreachable_pub, reason = "as below")]
mod hooks;
mod in_sync;
mod lockdown;
mod marks;
#[allow(unreachable_pub, reason = "as below")]
mod orders;
mod replicas;
mod serving;
mod settings;
#[allow(
    unreachable_pub,
    clippy::duplicated_attributes,
    reason = "KubeSchema repeats each struct, with its `pub`, inside a function; several columns are of one type"
)]
mod spec;
#[allow(unreachable_pub, reason = "as above")]
mod status;

pub use advice::{RemedyStatus, WarningStatus};
pub use cluster::ClusterSettings;
pub use conditions::ConditionType;
pub use configuration::{ConfigurationStatus, PauseStatus};
pub use crd::{crd, crd_yaml};
pub use database::Durability;
#[allow(clippy::disallowed_types, reason = "for old callers")]
pub use deprecated::{
    DatabaseMemberStatus, DatabaseSpec, DatabaseStatus, MultiCluster, MultiClusterSpec, MultiClusterStatus,
    Settings,
};
pub use destination::Destination;
pub use drain::{DRAINED_ANNOTATION, Drain};
pub use follow::Follow;
pub use guard::{
    GUARD_EXEMPT_ANNOTATION, GUARD_KEY_SECRET, GUARD_LABEL, GUARD_NAME, GUARD_PORT, GuardStatus,
    OperatorGuard,
};
pub use health::{GateKey, GateRef, HealthSettings, HealthSpec, MAX_GATES};
pub use hooks::{FailurePolicy, Hook, HookPoint, HookSettings, HookSpec, HooksSpec};
pub use in_sync::{DatabaseCopyStatus, InSyncStatus};
pub use lockdown::{HookUrlPattern, Lockdown};
pub use marks::{
    ADMIT_ANNOTATION, APPLIED_ANNOTATION, BY_RANK_ANNOTATION, Command, CommandError, DELETION_ANNOTATION,
    FAILBACK_JOB_WAIT_ANNOTATION, FENCING_MARK, FIELD_MANAGER, FINALIZER, FOLLOWS_LABEL, FORGET_ANNOTATION,
    LEADER_ANNOTATION, MULTICLUSTER_LABEL, NODE_ANNOTATION, OUTSIDE_ANNOTATION, PRIORITY_ANNOTATION,
    RECREATE_ANNOTATION, REFUSED_CALLSIGN_ANNOTATION, TERM_ANNOTATION, UNABLE_ANNOTATION, lease_name,
    owner_label, second_lease_name, short_hash,
};
pub use orders::{
    FORCE_LEAD_ANNOTATION, MemberNameText, OperatorOrder, OrderAnswer, OrderError, OrderKind,
    PAUSE_ANNOTATION, RESUME_ANNOTATION, SWITCHOVER_ANNOTATION, verb,
};
pub use replicas::{
    DELEGATE_ANNOTATION, DELEGATED_SECONDS, LOCAL_LEASE, LOCAL_LEASE_POLL, PROCESS_LEASE_LABEL,
    process_lease_of,
};
pub use serving::{MIN_AVAILABLE_ANNOTATION, ServingStatus, WorkloadStatus};
pub use settings::{ApplySettings, FieldError, PayloadSource, ServiceKey, SourceKind};
pub use spec::{
    ApplySpec, DEFAULT_PORT, DeletionPolicy, ElectionSpec, Failback, Fencing, KeyRef, KubeConfigRef,
    KubeConfigSpec, MembershipSpec, Mode, PayloadFrom, ServiceRef,
};
pub use status::{
    FailedLead, HistoryEntry, InventoryEntry, JobRun, KeptObject, LeadPhases, MemberCounts, MemberStatus,
    ObjectState, PromiseStatus, UnfencedLead, VoteStatus, WorstCaseStatus, exact_duration,
};

/// For the crates of this workspace, and unstable. It has the resource's current types, from which the CRD is generated.
#[doc(hidden)]
pub mod internal {
    pub use crate::database::{CommitsStoppedStatus, DatabaseMemberStatus, DatabaseSpec, DatabaseStatus};
    pub use crate::settings::Settings;
    pub use crate::spec::{MultiCluster, MultiClusterSpec};
    pub use crate::status::MultiClusterStatus;
}
