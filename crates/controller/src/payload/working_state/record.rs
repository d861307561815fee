//! The working state as this member knows it, and the rules by which it changes. No IO.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flagship_node::{Snapshot, WorkingState};
use flagship_payload::{ObjectId, Outline};
use flagship_types::{Epoch, MemberName, Term};

/// A leader rewrites its state every 30 s. It may have started runs that a state of this age does not have.
const MAX_AGE_MS: u64 = 15 * 60 * 1000;
/// A last run that is further ahead of this cluster's clock would suppress runs, and is ignored.
const MAX_SKEW_SECONDS: u64 = 5 * 60;

/// A CronJob of the payload in this cluster. Times are in seconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct CronJobState {
    pub id: ObjectId,
    pub resource_version: String,
    pub created: u64,
    pub last_schedule: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Record {
    /// This member's payload; `None` while it is invalid.
    pub outline: Option<Arc<Outline>>,
    /// The newest state: this member's own while it leads.
    pub state: Option<Arc<WorkingState>>,
    /// The version of `state` that was last handed to the node.
    pub sent: Option<(Term, u64)>,
    /// The term under which this member writes the state.
    pub leads: Option<Term>,
    /// The newest term under which another member was seen to lead.
    pub last_other_lead: Term,
    /// The CronJobs that exist here during a lead, by key.
    pub cron_jobs: BTreeMap<u64, CronJobState>,
    /// The Jobs that were active when this lead's stop deleted their CronJob.
    pub interrupted: BTreeSet<ObjectId>,
    /// The digests of other members' payloads, each with the start that sent it.
    pub digests: BTreeMap<MemberName, (Epoch, Option<u64>)>,
}

impl Record {
    pub(super) fn is_sent(&self) -> bool {
        self.sent == self.state.as_deref().map(WorkingState::version)
    }

    /// Whether no run can have started that this state lacks. A leader of an older build sends no state.
    fn has_all_runs(&self, state: &WorkingState, now_ms: u64) -> bool {
        state.term >= self.last_other_lead && now_ms.abs_diff(state.written_at_ms) <= MAX_AGE_MS
    }

    /// Takes over the state under this term. Old sizes are still a good guess; an old last run would repeat a run.
    pub(crate) fn lead(&mut self, term: Term, now_ms: u64) {
        let is_new = self.leads.replace(term).is_none();
        let is_outdated =
            is_new && self.state.as_ref().is_some_and(|state| !self.has_all_runs(state, now_ms));
        self.write(now_ms, |state, _| state.last_runs.retain(|_, _| !is_outdated));
    }

    pub(super) fn stand_by(&mut self) {
        self.leads = None;
        self.cron_jobs.clear();
        self.interrupted.clear();
    }

    /// Shows the other members that the state is still current.
    pub(super) fn refresh(&mut self, now_ms: u64) {
        if let Some(state) = self.state.as_mut().filter(|_| self.leads.is_some()).map(Arc::make_mut) {
            state.written_at_ms = now_ms.max(state.written_at_ms.saturating_add(1));
        }
    }

    /// Takes in another member's state. `is_leaders`: the leader that this member follows wrote and sent it.
    pub(super) fn receive(&mut self, other: &Arc<WorkingState>, is_leaders: bool, now_ms: u64) {
        match self.leads {
            // The predecessor's last message, or this member's own state from before a restart.
            Some(term) if other.term <= term && self.has_all_runs(other, now_ms) => {
                self.write(now_ms, |state, _| {
                    other
                        .replicas
                        .iter()
                        .for_each(|(key, size)| _ = state.replicas.entry(*key).or_insert(*size));
                    other.last_runs.iter().for_each(|(key, time)| raise(&mut state.last_runs, *key, *time));
                });
            }
            Some(_) => {}
            None if is_leaders || self.state.as_ref().is_none_or(|own| own.version() < other.version()) => {
                self.state = Some(Arc::clone(other));
            }
            None => {}
        }
    }

    /// Notes the sizes of live workloads. One that differs from its manifest may have an autoscaler outside the payload.
    pub(crate) fn observe_replicas(&mut self, sizes: impl Iterator<Item = (u64, u32)>, now_ms: u64) {
        self.write(now_ms, |state, outline| {
            for (key, size) in sizes {
                let planned = outline.and_then(|outline| outline.scalable.get(&key));
                if state.replicas.contains_key(&key) || planned.is_some_and(|planned| *planned != Some(size))
                {
                    state.replicas.insert(key, size);
                }
            }
        });
    }

    /// Notes a CronJob's last run. For one that has never run, the controller counts from its creation.
    pub(super) fn observe_cron_job(&mut self, key: u64, live: &CronJobState, now_ms: u64) {
        self.write(now_ms, |state, _| {
            let latest = now_ms / 1000 + MAX_SKEW_SECONDS;
            let carried = state.last_runs.get(&key).copied().filter(|time| *time <= latest);
            state.last_runs.insert(key, carried.max(live.last_schedule).unwrap_or(live.created));
        });
    }

    /// The CronJobs whose status lacks their last run, with that time.
    pub(super) fn missing_runs(&self, now_ms: u64) -> Vec<(CronJobState, u64)> {
        let missing = self.cron_jobs.iter().filter_map(|(key, live)| {
            let time = *self.leads.and(self.state.as_ref())?.last_runs.get(key)?;
            let is_missing = live.last_schedule.map_or(time != live.created, |last| last < time);
            (is_missing && time <= now_ms / 1000 + MAX_SKEW_SECONDS).then(|| (live.clone(), time))
        });
        missing.collect()
    }

    pub(crate) fn set_outline(&mut self, outline: Option<Arc<Outline>>, now_ms: u64) {
        self.outline = outline;
        self.write(now_ms, |_, _| {});
    }

    /// Changes the state, if this member leads. Entries of objects that are not in its payload go.
    fn write(&mut self, now_ms: u64, change: impl FnOnce(&mut WorkingState, Option<&Outline>)) {
        let Some(term) = self.leads else { return };
        let old = self.state.clone().unwrap_or_default();
        let mut state = WorkingState::clone(&old);
        change(&mut state, self.outline.as_deref());
        if let Some(outline) = &self.outline {
            state.replicas.retain(|key, _| outline.scalable.contains_key(key));
            state.last_runs.retain(|key, _| outline.cron_jobs.contains_key(key));
        }
        while state.replicas.len() + state.last_runs.len() > WorkingState::MAX_ENTRIES {
            if state.replicas.pop_last().is_none() {
                state.last_runs.pop_last();
            }
        }
        // A restarted leader that knows nothing yet must not replace the state that its peers have.
        if state != *old || (self.state.is_some() && old.term != term) {
            let next = if old.term == term { old.written_at_ms.saturating_add(1) } else { 0 };
            (state.term, state.written_at_ms) = (term, now_ms.max(next));
            self.state = Some(Arc::new(state));
        }
    }

    /// For each member but the leader whose payload is known: whether it differs from the leader's.
    pub(crate) fn differences(&self, snapshot: &Snapshot) -> BTreeMap<MemberName, bool> {
        let linked = snapshot.members.iter().filter(|member| member.linked);
        let digests = linked.filter_map(|member| {
            let digest = match member.name == snapshot.member {
                true => self.outline.as_ref()?.digest,
                // After a restart it may run an older build, which sends nothing.
                false => self.digests.get(&member.name).filter(|(epoch, _)| *epoch == member.epoch)?.1?,
            };
            Some((member.name.clone(), digest))
        });
        let mut digests: BTreeMap<_, _> = digests.collect();
        let Some(leaders) = snapshot.leader.as_ref().and_then(|leader| digests.remove(leader)) else {
            return BTreeMap::new();
        };
        digests.into_iter().map(|(member, digest)| (member, digest != leaders)).collect()
    }
}

fn raise(times: &mut BTreeMap<u64, u64>, key: u64, time: u64) {
    let known = times.entry(key).or_default();
    *known = time.max(*known);
}

#[cfg(test)]
#[path = "record_tests.rs"]
mod tests;
