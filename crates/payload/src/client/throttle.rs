//! Fewer concurrent requests after a 429: each one halves the limit, and each second without one adds a seat.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use crate::client::cluster::CONCURRENCY;

/// A request then goes ahead without a free seat: one slow webhook must not block all other requests.
const MAX_WAIT: Duration = Duration::from_secs(2);

/// Shared by all requests of one connection.
#[derive(Default)]
pub(crate) struct Throttle(watch::Sender<State>);

#[derive(Default)]
struct State {
    in_flight: usize,
    /// The limit that the last 429 set, and when.
    lowered: Option<(usize, Instant)>,
    exhausted: bool,
}

impl State {
    fn limit(&self) -> Option<usize> {
        let (limit, at) = self.lowered?;
        let regained = usize::try_from(at.elapsed().as_secs()).ok()?;
        limit.checked_add(regained).filter(|limit| *limit < CONCURRENCY)
    }
}

/// Held while a request is in flight.
pub(crate) struct Seat<'a>(&'a Throttle);

impl Drop for Seat<'_> {
    fn drop(&mut self) {
        self.0.0.send_modify(|state| state.in_flight -= 1);
    }
}

impl Throttle {
    pub(crate) async fn seat(&self) -> Seat<'_> {
        let is_free = |state: &State| state.limit().is_none_or(|limit| state.in_flight < limit);
        let _ = tokio::time::timeout(MAX_WAIT, self.0.subscribe().wait_for(is_free)).await;
        self.0.send_modify(|state| state.in_flight += 1);
        Seat(self)
    }

    pub(crate) fn lower(&self) {
        self.0.send_modify(|state| {
            state.lowered = Some(((state.limit().unwrap_or(CONCURRENCY) / 2).max(1), Instant::now()));
        });
    }

    /// Whether the last request that ended ran out of retries. Others then get none, or a large payload would take
    /// minutes to report an outage.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.0.borrow().exhausted
    }

    pub(crate) fn set_exhausted(&self, exhausted: bool) {
        self.0.send_modify(|state| state.exhausted = exhausted);
    }
}
