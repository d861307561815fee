//! Remembers which workloads have served since their last edit, to tell a bad release from a failed cluster (E47, E48).

use std::collections::BTreeMap;
use std::time::Duration;

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{ServingStatus, WorkloadStatus};
use flagship_node::Diagnosis;
use flagship_payload::{Availability, Workload};
use tokio::time::Instant;

/// Bounds on how long a workload must serve to prove an edit: a crash loop is Ready for moments.
const LEAST_PROOF: Duration = Duration::from_secs(5);
const MOST_PROOF: Duration = Duration::from_secs(60);

/// See [`WorkloadStatus::state`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Edited,
    Unproven,
    New,
    Proven,
}

/// See [`ServingStatus::phase`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Applying,
    Starting,
    Settled,
}

const STATES: [(State, &str); 4] = [
    (State::Edited, "Edited"),
    (State::Unproven, "Unproven"),
    (State::New, "New"),
    (State::Proven, "Proven"),
];
const PHASES: [(Phase, &str); 3] =
    [(Phase::Applying, "Applying"), (Phase::Starting, "Starting"), (Phase::Settled, "Settled")];

fn parse<T: Copy>(table: &[(T, &str)], word: &str) -> Option<T> {
    table.iter().find(|(_, known)| *known == word).map(|(value, _)| *value)
}

fn word<T: PartialEq>(table: &[(T, &str)], value: &T) -> String {
    table.iter().filter(|(known, _)| known == value).map(|(_, word)| *word).collect()
}

/// How a lead began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Origin {
    /// The payload is not known to have served anywhere.
    Untried,
    /// It served under the previous leader.
    Served,
    /// This member handed over because it did not serve there.
    FailedIn(String),
}

/// For how long something has held without interruption.
#[derive(Debug, Default)]
struct Streak(Option<Instant>);

impl Streak {
    fn lasts(&mut self, holds: bool, time: Duration, now: Instant) -> bool {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.is_some_and(|since| now >= since + time)
    }
}

#[derive(Debug)]
struct Record {
    revision: Option<String>,
    state: State,
    last: Option<Availability>,
    /// Pods of this revision were available and failed again, and have not served steadily since.
    flapping: bool,
    serving: Streak,
    current: Streak,
}

impl Record {
    fn new(revision: Option<String>, state: State) -> Self {
        let (serving, current) = Default::default();
        Self { revision, state, last: None, flapping: false, serving, current }
    }

    /// Returns whether this revision is an edit.
    fn revise(&mut self, revision: &str) -> bool {
        if self.revision.get_or_insert_with(|| revision.into()) == revision {
            return false;
        }
        // An edit during an outage did not cause it.
        let was_down = self.last == Some(Availability::Unavailable) && self.state != State::Edited;
        *self = Self::new(Some(revision.into()), if was_down { State::Unproven } else { State::Edited });
        true
    }

    fn observe(&mut self, workload: &Workload, proof: Duration, now: Instant) {
        let availability = workload.availability;
        let is_current = availability == Availability::Current
            || (availability == Availability::Ignored && workload.ready);
        let is_steady = self.serving.lasts(is_current || availability == Availability::OldPods, proof, now);
        let is_proven = self.current.lasts(is_current, proof, now);
        self.flapping |= self.last.replace(availability) == Some(Availability::Current) && !is_current;
        self.flapping &= !is_proven && !matches!(availability, Availability::Idle | Availability::Ignored);
        self.state = match self.state {
            _ if is_proven => State::Proven,
            State::New if is_current => State::Proven,
            State::Edited if is_current || is_steady => State::Unproven,
            state => state,
        };
    }

    fn is_edited(&self) -> bool {
        matches!(self.state, State::Edited | State::Unproven)
    }

    fn is_failing(&self) -> bool {
        self.last == Some(Availability::Unavailable)
            || (self.flapping && self.last == Some(Availability::Current))
    }
}

/// What has served under one lead.
#[derive(Debug)]
pub(super) struct Ledger {
    phase: Phase,
    failed_in: Option<String>,
    /// The state of the workloads that came with the lead.
    initial: State,
    records: BTreeMap<String, Record>,
    serving: Streak,
}

impl Ledger {
    pub(super) fn new(origin: Origin) -> Self {
        let (initial, failed_in) = match origin {
            Origin::Untried => (State::New, None),
            Origin::Served => (State::Proven, None),
            Origin::FailedIn(member) => (State::Proven, Some(member)),
        };
        Self {
            phase: Phase::Applying,
            failed_in,
            initial,
            records: BTreeMap::new(),
            serving: Streak::default(),
        }
    }

    pub(super) fn restored(status: &ServingStatus) -> Self {
        let records = status.workloads.iter().map(|WorkloadStatus { object, revision, state }| {
            let revision = Some(revision.clone()).filter(|revision| !revision.is_empty());
            (object.clone(), Record::new(revision, parse(&STATES, state).unwrap_or(State::New)))
        });
        Self {
            phase: parse(&PHASES, &status.phase).unwrap_or(Phase::Starting),
            failed_in: status.failed_in.clone(),
            records: records.collect(),
            ..Self::new(Origin::Untried)
        }
    }

    pub(super) fn status(&self) -> ServingStatus {
        let workloads = self.records.iter().map(|(object, record)| WorkloadStatus {
            object: object.clone(),
            revision: record.revision.clone().unwrap_or_default(),
            state: word(&STATES, &record.state),
        });
        ServingStatus {
            phase: word(&PHASES, &self.phase),
            move_at: None,
            failed_in: self.failed_in.clone(),
            workloads: workloads.take(MultiClusterStatus::MAX_INVENTORY).collect(),
        }
    }

    /// Takes in an observation. `applied`: the whole payload had been applied before it. Returns whether it shows an edit.
    pub(super) fn observe(
        &mut self,
        workloads: &[Workload],
        applied: bool,
        timeout: Duration,
        now: Instant,
    ) -> bool {
        let proof = (timeout / 4).clamp(LEAST_PROOF, MOST_PROOF);
        let (mut before, mut edited) = (std::mem::take(&mut self.records), false);
        for workload in workloads {
            let key = workload.id.to_string();
            let mut record = before.remove(&key).unwrap_or_else(|| {
                // Controllers create dependents some time after the payload is applied.
                let is_added = if workload.dependent { self.is_settled() } else { self.is_applied() };
                edited |= is_added;
                Record::new(None, if is_added { State::Edited } else { self.initial })
            });
            // Before that, a leftover of an earlier lead may still have its old revision.
            if let Some(revision) = workload.revision.as_deref().filter(|_| applied || self.is_applied()) {
                edited |= record.revise(revision);
            }
            record.observe(workload, proof, now);
            self.records.insert(key, record);
        }
        if applied && !self.is_applied() {
            self.phase = Phase::Starting;
        }
        if self.serving.lasts(self.serves(), proof * 2, now) {
            self.phase = Phase::Settled;
        }
        if edited || self.is_settled() {
            self.failed_in = None;
        }
        edited
    }

    pub(super) fn is_applied(&self) -> bool {
        self.phase != Phase::Applying
    }

    pub(super) fn is_settled(&self) -> bool {
        self.phase == Phase::Settled
    }

    pub(super) fn serves(&self) -> bool {
        self.is_applied()
            && self.records.values().all(|record| record.last != Some(Availability::Unavailable))
    }

    pub(super) fn serving_since(&self) -> Option<Instant> {
        self.serving.0
    }

    /// Whether a revision that has yet to prove itself fails, even if it is Ready at this moment.
    pub(super) fn is_failing_release(&self) -> bool {
        self.records
            .values()
            .any(|record| record.is_failing() && (record.is_edited() || self.failed_in.is_some()))
    }

    /// Whether the passing of time alone can change anything.
    pub(super) fn is_proving(&self) -> bool {
        let is_proving =
            |record: &Record| record.serving.0.is_some() && (record.is_edited() || record.flapping);
        !self.is_settled() || self.records.values().any(is_proving)
    }

    /// An edited workload that serves with old pods only. With OnDelete or a partition it is even ready.
    pub(super) fn untried<'a>(&self, workloads: &'a [Workload]) -> Option<&'a Workload> {
        workloads.iter().find(|workload| {
            workload.availability == Availability::OldPods
                && self.records.get(&workload.id.to_string()).is_some_and(Record::is_edited)
        })
    }

    /// Whether a move would help, given the last observation, and the workload that decides it.
    pub(super) fn diagnose<'a>(&self, workloads: &'a [Workload]) -> (Diagnosis, Option<&'a Workload>) {
        let find = |is_it: &dyn Fn(&Workload, &Record) -> bool| {
            let record = |workload: &Workload| self.records.get(&workload.id.to_string());
            workloads.iter().find(|workload| record(workload).is_some_and(|record| is_it(workload, record)))
        };
        let is_down = |workload: &Workload| workload.availability == Availability::Unavailable;
        let down = find(&|workload, _| is_down(workload));
        let has_pods = find(&|workload, _| workload.pods > 0).is_some();
        if !self.is_applied() {
            let was_tried = has_pods && self.failed_in.is_some();
            return (if was_tried { Diagnosis::FailedElsewhere } else { Diagnosis::Plain }, down);
        }
        if self.failed_in.is_some() && find(&|_, record| record.is_failing()).is_some() {
            return (Diagnosis::FailedElsewhere, down);
        }
        // Another cluster would start only the new revision.
        let rollout = find(&|workload, record| {
            record.state != State::Proven && workload.availability == Availability::OldPods && !workload.ready
        });
        if rollout.is_some() {
            return (Diagnosis::Rollout, down.or(rollout));
        }
        // With nothing left to lose, a revision that is in doubt gets one try in another cluster.
        let failed = find(&|workload, record| {
            is_down(workload) && record.state != State::Edited && (record.state == State::Proven || !has_pods)
        });
        let release = find(&|_, record| record.is_edited() && record.is_failing());
        let untried = self.untried(workloads);
        match (failed, down, release) {
            (None, Some(_), _) => (Diagnosis::BadRelease, down),
            // The failed workload may depend on the edited one.
            (Some(_), _, Some(_)) if has_pods => {
                (Diagnosis::BadRelease, release.filter(|one| is_down(one)).or(down))
            }
            (Some(_), _, _) if untried.is_some() => (Diagnosis::Rollout, down),
            _ if release.or(untried).is_some() => (Diagnosis::Inconclusive, failed),
            _ => (Diagnosis::Plain, failed),
        }
    }
}

#[cfg(test)]
#[path = "ledger_tests.rs"]
mod tests;
