//! Concurrent work with a limit, so that a hundred fleets do not flood an API server.

use futures::future::join_all;
use tokio::sync::Semaphore;

/// Requests in flight to one API server: about the seats that its fair queue gives one client.
pub(crate) const REQUESTS: usize = 16;

/// As `join_all`, with at most `limit` futures running.
pub(crate) async fn bounded<F: Future>(limit: usize, work: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let seats = &Semaphore::new(limit);
    let mut seated = Vec::new();
    for one in work {
        seated.push(async move {
            let _seat = seats.acquire().await;
            one.await
        });
    }
    join_all(seated).await
}
