//! Leave to write. Whoever knows whether this member leads implements [`Permits`]; every single write asks it.

use flagship_types::{Denied, Instant, Purpose, WritePermit};

/// Gives leave to write, one write at a time, and has the clock on which it lapses.
///
/// An implementor that must store something before a write (the inventory before the delete that makes what it owns
/// unfindable) does so before it answers: the tracker has every object before leave to delete it is asked for.
#[async_trait::async_trait]
pub trait Permits: Send + Sync {
    /// Leave for one write, asked for right before it. May wait for what it depends on.
    async fn permit(&self, purpose: Purpose) -> Result<WritePermit, Denied>;
    /// The clock of the permits: one that goes on while the machine sleeps.
    fn now(&self) -> Instant;
}
