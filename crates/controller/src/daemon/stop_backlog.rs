//! How much longer than the stop grace it may take to stop all payloads of this daemon at once (E136).

use std::time::Duration;

use flagship_types::quorum::pods_time;
use tokio::sync::watch;

/// Requests until a payload's pods are told to end: searches and records for the payload, a read and a delete for each object.
const REQUESTS_PER_PAYLOAD: usize = 6;
const REQUESTS_PER_OBJECT: usize = 2;
/// An API server is assumed to answer at least 125 requests a second.
const PER_REQUEST: Duration = Duration::from_millis(8);
/// Voters store each change, so one more payload should seldom make one.
const STEP_SECONDS: u64 = 4;

/// The requests of all stops.
#[derive(Clone, Default)]
pub(crate) struct StopBacklog(watch::Sender<usize>);

/// One payload's requests, counted until this is dropped.
pub(crate) struct Counted {
    backlog: StopBacklog,
    requests: usize,
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.backlog.0.send_modify(|all| *all -= self.requests);
    }
}

impl StopBacklog {
    /// Counts a payload with this many workloads, pods and objects between them.
    pub(crate) fn count(&self, objects: usize) -> Counted {
        let requests = REQUESTS_PER_PAYLOAD + REQUESTS_PER_OBJECT * objects;
        self.0.send_modify(|all| *all += requests);
        Counted { backlog: self.clone(), requests }
    }

    /// Zero while the deletes need at most half of the pods' time.
    pub(crate) fn beyond(&self, stop_grace: Duration) -> Duration {
        let time = PER_REQUEST.saturating_mul(u32::try_from(*self.0.borrow()).unwrap_or(u32::MAX));
        let late = time.saturating_sub(pods_time(stop_grace) / 2);
        let seconds = late.as_secs() + u64::from(late.subsec_nanos() > 0);
        // The shortest stop grace leaves the deletes no time at all, and one small payload needs none to speak of.
        Duration::from_secs(if time < Duration::from_secs(1) {
            0
        } else {
            seconds.next_multiple_of(STEP_SECONDS)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_payloads_or_pods_add_time_and_only_while_they_run() {
        let backlog = StopBacklog::default();
        let added = |payloads: usize, objects, stop_grace| {
            let _counted: Vec<_> = (0..payloads).map(|_| backlog.count(objects)).collect();
            backlog.beyond(Duration::from_secs(stop_grace)).as_secs()
        };
        assert_eq!([added(1, 3, 10), added(1, 3, 2), added(1, 200, 10), added(41, 3, 10)], [0; 4]);
        assert_eq!([added(42, 3, 10), added(100, 3, 10), added(1, 1000, 10)], [4, 8, 16]);
        assert_eq!([added(100, 3, 30), added(0, 0, 10)], [0; 2]);
    }
}
