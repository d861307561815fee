//! Bounds the memory of concurrent requests: each holds several parsed copies of its object.

use tokio::sync::Semaphore;

use crate::plan::object::PlannedObject;

/// The parsed size of all objects in flight. Only objects above 512 KiB ever wait; a larger one than this goes alone.
const MAX_BYTES: u32 = 8 << 20;

/// The requests of one check or apply.
pub(crate) struct InFlight(Semaphore);

impl InFlight {
    pub(crate) fn new() -> Self {
        Self(Semaphore::new(MAX_BYTES as usize))
    }

    /// Runs the request for an object as soon as it fits.
    pub(crate) async fn run<T>(&self, object: &PlannedObject, request: impl Future<Output = T>) -> T {
        let bytes = u32::try_from(object.body.footprint).unwrap_or(u32::MAX).min(MAX_BYTES);
        let _permit = self.0.acquire_many(bytes).await;
        request.await
    }
}
