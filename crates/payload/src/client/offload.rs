//! Keeps work on a large payload off the runtime's threads. There it would delay the heartbeats of every fleet.

use tokio::sync::Semaphore;

use crate::manifest::{ParseError, Parsed, SourceText, parse_with_warnings};

/// Less text takes milliseconds, and stays on the caller's thread so that simulations are deterministic.
const INLINE_BYTES: usize = 16 * 1024;
/// Limits the memory that parsed payloads take when many fleets start at once.
static THREADS: Semaphore = Semaphore::const_new(2);
/// Less text needs little memory, so its promotion does not wait for larger payloads.
const UNQUEUED_BYTES: usize = 128 * 1024;

/// [`parse_with_warnings`] for asynchronous callers.
pub async fn parse_without_blocking(sources: &[SourceText]) -> Result<Parsed, ParseError> {
    if bytes(sources) <= INLINE_BYTES {
        return parse_with_warnings(sources);
    }
    let owned = sources.to_vec();
    offload(bytes(sources), move || parse_with_warnings(&owned)).await
}

pub(super) fn bytes(sources: &[SourceText]) -> usize {
    sources.iter().map(|source| source.text.len()).sum()
}

pub(super) async fn offload<T: Send + 'static>(bytes: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
    if bytes <= INLINE_BYTES {
        return work();
    }
    let permit = if bytes > UNQUEUED_BYTES { THREADS.acquire().await.ok() } else { None };
    // The work holds the permit, because it continues if the caller is cancelled.
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        work()
    });
    match task.await {
        Ok(result) => result,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops this task too.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::thread::current;

    use super::*;

    #[tokio::test]
    async fn only_large_work_leaves_the_runtimes_thread() {
        assert_eq!(offload(INLINE_BYTES, || current().id()).await, current().id());
        assert_ne!(offload(INLINE_BYTES + 1, || current().id()).await, current().id());
    }

    #[tokio::test]
    async fn only_the_largest_work_waits_for_a_free_thread() {
        let busy = THREADS.acquire_many(2).await.unwrap();
        let mut largest = std::pin::pin!(offload(UNQUEUED_BYTES + 1, || ()));
        assert!(futures::poll!(&mut largest).is_pending());
        offload(UNQUEUED_BYTES, || ()).await;
        assert!(futures::poll!(&mut largest).is_pending());
        drop(busy);
        largest.await;
    }
}
