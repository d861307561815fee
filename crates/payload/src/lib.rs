//! Payload manifests: reads them as kubectl does, plans, checks, applies, judges and deletes them, and waits until
//! they are gone. It decides neither who leads nor when: every single write takes a permit first ([`Permits`]), and
//! retrying a whole step is left to the caller.

mod apply;
mod client;
mod delete;
mod dependents;
mod guard;
mod integrations;
mod inventory;
mod manifest;
mod model;
mod plan;
mod preflight;
mod status;
mod warm;

pub use apply::check::{Action, Checked};
pub use apply::conflicts::Rival;
pub use apply::diff::{Change, Changes};
pub use apply::export::{backends, dependencies, export, pod_labels};
pub use apply::write::{Applied, ApplyOptions};
pub use client::cluster::{CALL_TIMEOUT, Cluster};
pub use client::destination::{client_to, connect};
pub use client::offload::parse_without_blocking;
pub use client::ownership::is_tool;
pub use client::permits::Permits;
pub use client::queue::{Seat, Urgency};
pub use client::retry::Retries;
pub use client::shared::{MemberApi, SharedApi};
pub use client::sources::{Keys, PlanError, SourceError, keys_of_config_map, keys_of_secret};
pub use delete::dry_run::{TriedDelete, TriedStop};
pub use delete::kept::MoveEffects;
pub use flagship_types::{Denied, Purpose, WritePermit};
pub use guard::census::{Census, LiveGuard};
pub use guard::pod::GuardedPod;
pub use guard::trial::{GuardTrial, TrialError};
pub use integrations::deployer;
pub use integrations::integration::Deployer;
pub use inventory::entries::{Entry, Inventory};
pub use inventory::grace::{Endings, PodGrace};
pub use inventory::progress::{Found, Progress, Tracker};
pub use manifest::text::NoText;
pub use manifest::{
    MAX_OBJECTS, MAX_WARNINGS, ParseError, ParseWarning, Parsed, SourceText, parse, parse_with_warnings,
};
pub use model::catalog::{Catalog, Kind};
pub use model::error::{ApiError, ApplyError, DeleteError, Failure, Failures, ObjectError, Stuck};
pub use model::guard::GuardConfig;
pub use model::object::{GroupKind, Manifest, ObjectId, Place};
pub use model::observer::{Observer, Outcome, Verb};
pub use model::owner::{Owner, Reach};
pub use model::retention::Stay;
pub use model::stage::Stage;
pub use plan::object::PlannedObject;
pub use plan::outline::Outline;
pub use plan::{Objection, Objections, Plan};
pub use preflight::capacity::{Capacity, CapacityShare};
pub use preflight::hindrance::Hindrance;
pub use preflight::obstacle::{Check, IGNORE_PREFLIGHT_ANNOTATION, Obstacle, Severity};
pub use preflight::volumes::VolumeAccess;
pub use status::gates::ClosedGate;
pub use status::observe::Summary;
pub use status::readiness::{Readiness, assess};
pub use status::serving::{Availability, PodReason, Workload, WorkloadCache};
pub use warm::Warmth;
// Their names in the first release.
pub use {client::permits::Permits as Gate, flagship_types::WritePermit as Permit};

/// For the crates of this workspace, and unstable.
#[doc(hidden)]
pub mod internal {
    pub use crate::guard::blocked::BlockedPod;
    pub use crate::guard::policies::PodPolicies;
    pub use crate::guard::trial_node::TrialNode;
    pub use crate::guard::trial_run::PreparedTrial;
}
