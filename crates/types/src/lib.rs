//! The words of flagship as types: names, ranks, terms, epochs, addresses and times, each of which can
//! only hold a valid value. This crate does no IO, reads no clock and knows no protocol.

mod address;
mod causes;
mod close;
mod database;
mod identity;
mod metadata;
mod name;
mod number;
mod permit;
pub mod quorum;
mod shutdown;
mod time;
mod tls_names;
mod verified;

pub use address::{AddressError, PeerAddress};
pub use causes::with_causes;
pub use close::CloseCode;
pub use database::{
    DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, Durability, InSyncSet,
    LogPosition, MoveObstacle,
};
pub use identity::{ClusterIdentity, IdentityError, MemberIdentity, TrustDomain};
pub use metadata::{FAILURES_THAT_BAR_FAILBACK, Failback, FleetConfig, Health, Metadata, Mode, Pause, Role};
pub use name::{Callsign, MemberName, NameError};
pub use number::{ConfigVersion, Epoch, Incarnation, Rank, Term};
pub use permit::{Denied, Purpose, WritePermit};
pub use shutdown::OnShutdown;
pub use time::{DurationError, Instant, format_duration, parse_duration};
pub use tls_names::TlsNames;
pub use verified::Verified;
