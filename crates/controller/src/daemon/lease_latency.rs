//! How slowly the API server has answered this replica's Lease requests. If they are slow, so are the renewals of the
//! replica that acts, and a late renewal does not show that it has died (E73).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_k8s_api::{LOCAL_LEASE, LOCAL_LEASE_POLL};
use tokio::time::Instant;

/// A faster request leaves the holder time for its renewals.
const SLOW: Duration = Duration::from_millis(300);
/// A slow request counts for this long: five renewals of a waiting replica.
const WINDOW: Duration = Duration::from_secs(10);
/// A holder whose renewal timed out needs three more requests of 1.5 s at most: a conflict, a read and a write.
const MAX_ALLOWANCE: Duration = Duration::from_millis(4500);
/// Enough slow requests to reach [`MAX_ALLOWANCE`].
const KEPT: usize = 8;

/// Shared by all Leases of the process.
#[derive(Clone, Default)]
pub(crate) struct LeaseLatency(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// When the latest slow requests ended, and how long they took.
    slow: Vec<(Instant, Duration)>,
    /// When an expired Lease was last taken, and how much of the allowance that used.
    takeover: Option<(Instant, Duration)>,
}

impl LeaseLatency {
    /// Records a request that was sent then, and has just ended. Failed reads are left out: they restart the wait.
    pub(crate) fn record(&self, sent: Instant) {
        let took = sent.elapsed();
        if took >= SLOW {
            let slow = &mut self.state().slow;
            slow.insert(0, (Instant::now(), took));
            slow.truncate(KEPT);
        }
    }

    /// How much longer than its duration a Lease has to be unchanged before this replica takes it.
    pub(crate) fn allowance(&self) -> Duration {
        let state = self.state();
        let recent = state.slow.iter().filter(|(at, _)| at.elapsed() < WINDOW).map(|(_, took)| *took);
        (recent.sum::<Duration>() * 2).min(MAX_ALLOWANCE)
    }

    /// Records that this replica takes a Lease that has been unchanged for this long.
    pub(crate) fn taking_over(&self, unchanged: Duration) {
        let late = unchanged.saturating_sub(LOCAL_LEASE + LOCAL_LEASE_POLL).min(self.allowance());
        self.state().takeover = Some((Instant::now(), late));
    }

    /// How late a takeover that has just happened was. The time to confirm the payload is shorter by that (E13).
    pub(crate) fn takeover_delay(&self) -> Duration {
        let recent = self.state().takeover.filter(|(at, _)| at.elapsed() < WINDOW);
        recent.map(|(_, late)| late).unwrap_or_default()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_recent_slow_requests_delay_a_takeover_and_only_up_to_a_limit() {
        let latency = LeaseLatency::default();
        let request = async |millis| {
            let sent = Instant::now();
            tokio::time::sleep(Duration::from_millis(millis)).await;
            latency.record(sent);
            latency.allowance()
        };
        assert_eq!(request(200).await, Duration::ZERO);
        assert_eq!(request(500).await, Duration::from_secs(1));
        assert_eq!(request(1400).await, Duration::from_millis(3800));
        assert_eq!(request(1400).await, MAX_ALLOWANCE);
        latency.taking_over(Duration::from_millis(5500));
        assert_eq!(latency.takeover_delay(), Duration::from_secs(3));
        tokio::time::sleep(WINDOW).await;
        assert_eq!((latency.allowance(), latency.takeover_delay()), (Duration::ZERO, Duration::ZERO));
    }
}
