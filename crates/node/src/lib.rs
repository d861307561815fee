//! One member: a task that feeds links and a clock into the two cores and carries out what they ask for. It
//! defines the ports (links, signer, durable store, leadership) and knows neither gRPC nor Kubernetes.

mod clock;
mod deprecated;
mod driver;
mod handle;
mod machine;
mod picture;
mod ports;
mod signing;
mod snapshot;

pub use clock::{PauseDetector, boot_now, wall_ms};
pub use driver::spawn;
#[cfg(feature = "planted-bugs")]
pub use driver::spawn_machine;
#[cfg(feature = "planted-bugs")]
pub use flagship_election::PlantedBug as ElectionBug;
pub use flagship_election::{
    Ascent, AscentReason, CalledOff, Diagnosis, Directive, Event as ElectionEvent, FOUNDING_WAIT,
    Input as ElectionInput, Lapse, Message as ElectionMessage, NoForce, NoPause, NoSwitchover, NotNow,
    PREFLIGHT_TIMEOUT, PayloadGossip, Phases, PodLease, PreflightEvent, PreflightInput, PreflightMessage,
    Presence, Promise, RESERVATION, Record as ElectionRecord, Refusal, ResignReason, Restored,
    Spec as ElectionSpec, Unfit, Verdict, Vote, VotersRefused, Waiting, WorkingState,
};
#[cfg(feature = "planted-bugs")]
pub use flagship_membership::PlantedBug as MembershipBug;
pub use flagship_membership::Stats as MembershipStats;
pub use flagship_membership::{
    ConnectFailure, Evidence, KnownMember, LinkEnd, LinkId, PeerHello, Proof, State, Statement,
};
pub use flagship_types::{Denied, Purpose, WritePermit};
pub use flagship_wire::{PeerMessage, handover_refusal};
pub use handle::{Accepted, Command, DatabaseCommand, NodeEvent, NodeHandle, NodeSpec, Order, OrderRefused};
pub use machine::{Machine, MachineConfig, MachineOutput};
pub use ports::{
    DurableRecord, FailedDial, Leadership, LinkEvent, LinkRefusal, LinkWarning, Links, LocalHello,
    RefusalReason, Signer, Store, StoreError,
};
pub use snapshot::{MemberSnapshot, Snapshot};
