//! The protocol and the timing of the guard, which ends a container when its permit expires. Sans-IO.
//!
//! The binary of this package does the IO. See `docs/dev/guard-protocol.md`.

mod machine;
mod packet;

pub use machine::{Machine, Output, RETRY_INTERVAL, START_TIMEOUT};
pub use packet::{Answer, DecodeError, MAX_PACKET, Referral, Request};

/// The exit code of a container that got no permit, or whose permit was not renewed.
pub const EXIT_NO_PERMIT: u8 = 88;
