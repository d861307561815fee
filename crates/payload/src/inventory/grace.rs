//! The grace periods of pods that must end before a deadline.

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_types::FleetConfig;
use flagship_types::quorum::pods_time;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use kube::core::ObjectMeta;
use tokio::time::Instant;

use crate::model::object::ObjectId;

/// What the API server gives a pod that says nothing.
const DEFAULT_GRACE: i64 = 30;

/// A kubelet says that a pod has ended well within this time after it should have.
pub(crate) const OVERDUE: SignedDuration = SignedDuration::from_secs(2);

/// A grace has whole seconds: what is left is rounded to the nearest, as a request takes a few milliseconds of the first.
const ROUNDING: Duration = Duration::from_millis(500);

/// How long pods may take to end: until some time before another cluster starts the payload, so less the later they are
/// asked. Never 0 seconds: with that the API server forgets a pod without a word from its node, and it may run on where
/// nobody sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PodGrace {
    /// What a pod gets that is asked at once, in seconds.
    most: u32,
    until: Instant,
}

impl PodGrace {
    /// So that pods have ended 2 s before the end of a stop grace that began `since`. `None`: nobody knows when it began,
    /// and nothing of it may be left.
    pub fn within(stop_grace: Duration, since: Option<Instant>) -> Self {
        let (time, now) = (pods_time(stop_grace.min(FleetConfig::LONGEST)), Instant::now());
        match since {
            Some(since) => Self { most: seconds(time), until: since + time },
            None => Self { most: seconds(Duration::ZERO), until: now },
        }
    }

    /// The same for requests that take this long: a pod's time begins when the API server has let its deletion in.
    pub(crate) fn ahead_by(self, delay: Duration) -> Self {
        Self { until: self.until.checked_sub(delay).unwrap_or(self.until), ..self }
    }

    /// Of one pod that is asked now, in seconds: its own grace, if that is less.
    pub(crate) fn of(self, pod: &Pod) -> u32 {
        let left = self.until.saturating_duration_since(Instant::now()) + ROUNDING;
        pod.grace().min(self.most).min(seconds(left))
    }

    /// Whether a pod that is being deleted is to be asked again, as it ends too late. Somebody else may have asked it when
    /// much of the time was over: it has its own grace then, counted from there. The API server takes a shorter grace
    /// only, and one that was given nothing it would forget at once.
    pub(crate) fn is_exceeded_by(self, pod: &Pod, ending: Ending) -> bool {
        ending.until > self.until + ROUNDING && ending.grace > self.of(pod)
    }
}

/// When a pod that is being deleted ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ending {
    /// What it was given, in seconds.
    pub(crate) grace: u32,
    until: Instant,
}

impl Ending {
    fn after(asked: Instant, grace: u32) -> Self {
        Self { grace, until: asked + Duration::from_secs(grace.into()) }
    }
}

/// When pods end that are being deleted, by uid, on this process's clock: that of the API server, which a
/// `deletionTimestamp` is of, may be another. Whoever asks for them again and again goes on with it: a pod that ends in
/// time is not asked twice.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Endings(BTreeMap<String, Ending>);

impl Endings {
    pub(crate) fn get(&self, uid: &str) -> Option<Ending> {
        self.0.get(uid).copied()
    }

    /// The API server has just told a pod to end, at this process's word.
    pub(crate) fn asked(&mut self, uid: &str, grace: u32) {
        self.0.insert(uid.to_owned(), Ending::after(Instant::now(), grace));
    }

    /// A pod is being deleted. Unless it is known with that grace, somebody else asked it: just now at the latest.
    pub(crate) fn seen(&mut self, uid: &str, grace: i64) {
        let grace = u32::try_from(grace.max(0)).unwrap_or(u32::MAX);
        if self.get(uid).is_none_or(|known| known.grace != grace) {
            self.asked(uid, grace);
        }
    }

    /// Forgets all pods but those that are there.
    pub(crate) fn retain(&mut self, is_there: impl Fn(&str) -> bool) {
        self.0.retain(|uid, _| is_there(uid));
    }
}

/// Whole ones, and one at least.
fn seconds(time: Duration) -> u32 {
    u32::try_from(time.as_secs()).unwrap_or(u32::MAX).max(1)
}

/// A pod that has to end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pod {
    /// How long it wants to take, in seconds.
    grace: i64,
    /// Empty: on none yet.
    node: String,
}

impl Pod {
    pub(crate) fn of(object: &DynamicObject) -> Self {
        let spec = &object.data["spec"];
        Self {
            grace: spec["terminationGracePeriodSeconds"].as_i64().unwrap_or(DEFAULT_GRACE),
            node: spec["nodeName"].as_str().unwrap_or_default().to_owned(),
        }
    }

    /// How long it may take to end if it is asked for no less, in seconds.
    fn grace(&self) -> u32 {
        u32::try_from(self.grace.max(1)).unwrap_or(u32::MAX)
    }

    /// Whether its node should have said by now that it has ended.
    pub(crate) fn is_overdue(&self, live: &ObjectMeta, now: Timestamp) -> bool {
        live.deletion_timestamp.as_ref().is_some_and(|end| now.duration_since(end.0) > OVERDUE)
    }

    /// Which it is and where, for people.
    pub(crate) fn place(&self, id: &ObjectId) -> String {
        match self.node.as_str() {
            "" => id.to_string(),
            node => format!("{id} on node {node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_seconds_less_than_the_stop_grace_and_never_none() {
        let given = |stop_grace, own| {
            let pod = Pod { grace: own, node: String::new() };
            PodGrace::within(Duration::from_millis(stop_grace), Some(Instant::now())).of(&pod)
        };
        assert_eq!(given(10_000, 30), 8);
        assert_eq!(given(10_000, 3), 3, "its own, if that is less");
        assert_eq!(given(10_900, 30), 8, "whole seconds, rounded down");
        assert_eq!(given(3_000, 30), 1);
        assert_eq!(given(10_000, 0), 1, "0 is by force");
        assert_eq!(given(0, 30), 1, "0 is by force");
        assert_eq!(given(u64::MAX, i64::MAX), 7 * 86_400 - 2, "nonsense does not overflow");
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_asked_late_gets_what_is_left() {
        let pod = |grace| Pod { grace, node: String::new() };
        let (begin, stop_grace) = (Instant::now(), Duration::from_secs(10));
        for (after, given) in [(0, 8), (400, 8), (600, 7), (3_000, 5), (7_000, 1), (60_000, 1)] {
            tokio::time::sleep_until(begin + Duration::from_millis(after)).await;
            // Also in a later attempt of the same stop.
            let pods = PodGrace::within(stop_grace, Some(begin));
            assert_eq!((pods.of(&pod(30)), pods.of(&pod(1))), (given, 1), "after {after} ms");
            let exceeded = |asked, grace| pods.is_exceeded_by(&pod(30), Ending::after(asked, grace));
            assert!(!exceeded(begin, 8), "as when it was asked at once");
            assert!(exceeded(begin, 9), "by somebody else");
            assert_eq!(
                exceeded(Instant::now(), 8),
                after > 500,
                "by somebody else just now, after {after} ms"
            );
            assert!(!exceeded(Instant::now(), 1), "it gets no less");
        }
        assert_eq!(PodGrace::within(stop_grace, None).of(&pod(30)), 1);
    }
}
