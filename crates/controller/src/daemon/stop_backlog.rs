//! How much longer than the stop grace it may take to stop all payloads of this daemon at once (E136).

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flagship_payload::{Cluster, Owner};
use flagship_types::quorum::pods_time;
use tokio::time::Instant;

use crate::daemon::context::Context;

/// Requests until a payload's pods are told to end: searches and records for the payload, a read and a delete for each object.
/// A record counts three times, as a status write costs the API server that much more.
const REQUESTS_PER_PAYLOAD: usize = 10;
const REQUESTS_PER_OBJECT: usize = 2;
/// An API server is assumed to answer at least 125 requests a second.
const PER_REQUEST: Duration = Duration::from_millis(8);
/// Voters store each change, so one more payload should seldom make one.
const STEP_SECONDS: u64 = 4;

/// A peak counts for one to two times this long. That bridges a takeover by the other replica, whose members are counted again, and
/// keeps an autoscaler from changing what the voters store all the time.
const PEAK_LASTS: Duration = Duration::from_secs(60);

/// The requests of all stops on one API server.
#[derive(Default)]
pub(crate) struct StopBacklog(Mutex<Requests>);

#[derive(Default)]
struct Requests {
    now: usize,
    /// The most in the period that began at `since`, and in the one before.
    peaks: [usize; 2],
    since: Option<Instant>,
}

/// One payload's requests, counted until this is dropped.
pub(crate) struct Counted {
    backlog: Arc<StopBacklog>,
    requests: usize,
}

impl Counted {
    /// A payload with this many workloads, pods and objects between them.
    pub(crate) fn new(backlog: Arc<StopBacklog>, objects: usize) -> Self {
        let mut counted = Self { backlog, requests: 0 };
        counted.set(objects);
        counted
    }

    pub(crate) fn set(&mut self, objects: usize) {
        let before =
            std::mem::replace(&mut self.requests, REQUESTS_PER_PAYLOAD + REQUESTS_PER_OBJECT * objects);
        let mut all = self.backlog.requests();
        all.now = all.now - before + self.requests;
        all.peaks[0] = all.peaks[0].max(all.now);
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.backlog.requests().now -= self.requests;
    }
}

impl StopBacklog {
    /// Of the cluster that this owner's payload goes to.
    pub(crate) fn of(context: &Context, cluster: &Cluster, owner: &Owner) -> Arc<Self> {
        match &cluster.destination().kube_config {
            Some(secret) => context.shares.get(format!("{} {secret:?}", owner.namespace), Self::default),
            None => Arc::clone(&context.stop_backlog),
        }
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let age = all.since.map_or(Duration::MAX, |since| since.elapsed());
        if age >= PEAK_LASTS {
            all.peaks = [all.now, if age < PEAK_LASTS * 2 { all.peaks[0] } else { 0 }];
            all.since = Some(Instant::now());
        }
        all
    }

    /// Zero while the deletes need at most half of the pods' time.
    pub(crate) fn beyond(&self, stop_grace: Duration) -> Duration {
        let [current, before] = self.requests().peaks;
        let time = PER_REQUEST.saturating_mul(u32::try_from(current.max(before)).unwrap_or(u32::MAX));
        let late = time.saturating_sub(pods_time(stop_grace) / 2);
        let seconds = whole_seconds(late);
        // The shortest stop grace leaves the deletes no time at all, and one small payload needs none to speak of.
        Duration::from_secs(if time < Duration::from_secs(1) {
            0
        } else {
            seconds.next_multiple_of(STEP_SECONDS)
        })
    }
}

/// Rounded up.
pub(crate) fn whole_seconds(time: Duration) -> u64 {
    time.as_secs().saturating_add(u64::from(time.subsec_nanos() > 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: Duration = Duration::from_secs(10);

    #[test]
    fn only_many_payloads_or_pods_add_time() {
        let added = |payloads: usize, objects, stop_grace| {
            let backlog = Arc::new(StopBacklog::default());
            let _counted: Vec<_> = (0..payloads).map(|_| Counted::new(backlog.clone(), objects)).collect();
            backlog.beyond(Duration::from_secs(stop_grace)).as_secs()
        };
        assert_eq!([added(1, 3, 10), added(1, 3, 2), added(1, 245, 10), added(31, 3, 10)], [0; 4]);
        assert_eq!([added(32, 3, 10), added(100, 3, 10), added(1, 1002, 10)], [4, 12, 16]);
        assert_eq!([added(100, 3, 30), added(0, 0, 10)], [0; 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_added_time_outlasts_a_takeover_and_ends_after_two_minutes() {
        let backlog = Arc::new(StopBacklog::default());
        let mut counted = Counted::new(backlog.clone(), 1002);
        counted.set(1002);
        tokio::time::sleep(PEAK_LASTS * 10).await;
        drop(counted);
        let _guessed = Counted::new(backlog.clone(), 1);
        for added in [16, 16, 0] {
            assert_eq!(backlog.beyond(DEFAULT).as_secs(), added);
            tokio::time::sleep(PEAK_LASTS).await;
        }
    }

    #[tokio::test]
    async fn a_payload_in_another_cluster_delays_no_fleet_here() {
        use crate::fixtures::{Joins, api_server, context, no_kinds, refuses_to_join};
        let client = api_server(|_, path, _| no_kinds(path));
        let context = context(client.clone(), Arc::new(Joins(refuses_to_join)));
        let owner = Owner { namespace: "shop".into(), name: "web".into() };
        let home = Cluster::new(client, DEFAULT, Arc::new(()));
        let apply = serde_json::json!({"kubeConfig": {"secretRef": {"name": "far"}}});
        let apply: flagship_k8s_api::ApplySpec = serde_json::from_value(apply).unwrap();
        let remote = home.clone().serving(&apply.destination());
        let _counted = Counted::new(StopBacklog::of(&context, &remote, &owner), 1002);
        let added =
            [&home, &remote].map(|to| StopBacklog::of(&context, to, &owner).beyond(DEFAULT).as_secs());
        assert_eq!(added, [0, 16]);
    }
}
