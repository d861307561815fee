//! Limits how many automatic failbacks a daemon starts at a time. When a cluster returns, all its members ask for the lead
//! at once, and a hundred moves together would keep each payload down until most are done.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use tokio::time::Instant;

/// Failbacks in their preflight or stop.
pub(crate) const AT_ONCE: usize = 4;
/// A payload that is down must not wait for those that serve.
const AT_ONCE_IF_DOWN: usize = 16;
/// After this time one no longer counts: it waits for a slow webhook or slow pods, which must not hold up others.
const COUNTS_FOR: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Failbacks(Mutex<Vec<Weak<Instant>>>);

/// Counts as a running failback until it is dropped.
pub(crate) struct Turn {
    _began: Arc<Instant>,
}

impl Failbacks {
    /// `None`: too many are running.
    pub(crate) fn try_begin(&self, is_down: bool) -> Option<Turn> {
        let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|turn| turn.upgrade().is_some_and(|began| began.elapsed() < COUNTS_FOR));
        (running.len() < if is_down { AT_ONCE_IF_DOWN } else { AT_ONCE }).then(|| {
            let began = Arc::new(Instant::now());
            running.push(Arc::downgrade(&began));
            Turn { _began: began }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_failback_begins_when_another_ends_or_takes_too_long() {
        let failbacks = Failbacks::default();
        let begin_all =
            |is_down| std::iter::from_fn(|| failbacks.try_begin(is_down)).take(100).collect::<Vec<_>>();
        let mut turns = begin_all(false);
        assert_eq!((turns.len(), begin_all(true).len()), (AT_ONCE, AT_ONCE_IF_DOWN - AT_ONCE));
        turns.pop();
        assert_eq!(begin_all(false).len(), 1);
        tokio::time::sleep(COUNTS_FOR).await;
        assert_eq!(begin_all(false).len(), AT_ONCE);
    }
}
