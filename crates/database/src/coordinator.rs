//! The next change to a member's copy or to the in-sync set. It stores nothing: a restart only repeats an admission.

use std::time::Duration;

use flagship_types::{
    DatabaseCopy, DatabaseDuty, DatabaseReport, DatabaseRole, DatabaseView, InSyncSet, Instant, MemberName,
};

use crate::admission::{Admission, Verdict};
use crate::observation::{Observation, Probe, Replication, Settings};
use crate::planted::PlantedBug;

/// A standby that makes no progress for this long is lost.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const WAITING: Settings = Settings { primary: true, wait: true };
const ALONE: Settings = Settings { primary: true, wait: false };

/// What commits do while the standby is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Durability {
    /// They continue, and there is no automatic failover.
    Synchronous,
    /// They hang.
    Strict,
}

/// What the caller of a [`Coordinator`] has to do. It need not report the outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Write these settings and increment the counter, under a permit and only if the object is unchanged since it was observed.
    Patch(Settings),
    /// Propose this set to the election, with the version of the view.
    Propose(InSyncSet),
}

/// One member's side of the database.
#[derive(Debug, Clone)]
pub struct Coordinator {
    me: MemberName,
    durability: Durability,
    /// The stream at the previous step.
    previous: Option<Replication>,
    stalled_since: Option<Instant>,
    admission: Option<Admission>,
    bug: Option<PlantedBug>,
}

impl Coordinator {
    /// For a process that starts.
    pub fn new(me: MemberName, durability: Durability) -> Self {
        Self { me, durability, previous: None, stalled_since: None, admission: None, bug: None }
    }

    /// For the simulator's tests of its own checkers.
    #[cfg(feature = "planted-bugs")]
    pub fn with_bug(self, bug: Option<PlantedBug>) -> Self {
        Self { bug, ..self }
    }

    /// What to tell the election.
    pub fn report(&self, seen: &Observation) -> DatabaseReport {
        let role = match seen.probe {
            Probe::Primary(_) if seen.settings.primary => DatabaseRole::Primary,
            Probe::Standby if seen.settings == self.following() => DatabaseRole::Standby,
            _ => DatabaseRole::Unknown,
        };
        DatabaseReport::new(seen.id, role)
    }

    /// Call this about once a second, with a view that was taken after the observation.
    pub fn step(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) -> Option<Action> {
        self.track_progress(view, seen, now);
        // Any step that does not continue an admission ends it.
        let admission = self.admission.take();
        let action = match view.duty {
            DatabaseDuty::Lead { is_committed } => self.lead(view, seen, is_committed, admission, now),
            DatabaseDuty::Follow => self.follow(view, seen),
            _ => None,
        };
        self.previous = seen.replication();
        action
    }

    fn track_progress(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        let is_stalled = match seen.probe {
            Probe::Primary(Some(stream)) => {
                stream.flushed < stream.written
                    && self.previous.is_none_or(|before| before.flushed >= stream.flushed)
            }
            Probe::Primary(None) => true,
            // If it is the primary that fails, the standby is needed in the set.
            Probe::Unknown | Probe::Standby => view.peer.is_none(),
        };
        self.stalled_since = is_stalled.then(|| self.stalled_since.unwrap_or(now));
    }

    fn is_standby_lost(&self, now: Instant) -> bool {
        self.durability == Durability::Synchronous
            && self.stalled_since.is_some_and(|since| now >= since + STALL_TIMEOUT)
            && self.bug != Some(PlantedBug::StandbyNeverRemoved)
    }

    fn following(&self) -> Settings {
        Settings { primary: false, wait: self.bug != Some(PlantedBug::StandbyDoesNotWait) }
    }

    /// A primary is demoted only once the set names another (E159).
    fn follow(&self, view: &DatabaseView, seen: &Observation) -> Option<Action> {
        let is_primary =
            view.in_sync.as_ref().map_or(seen.settings.primary, |set| set.primary.member == self.me);
        (!is_primary && seen.settings != self.following()).then(|| Action::Patch(self.following()))
    }

    fn lead(
        &mut self,
        view: &DatabaseView,
        seen: &Observation,
        is_committed: bool,
        admission: Option<Admission>,
        now: Instant,
    ) -> Option<Action> {
        let own = DatabaseCopy { member: self.me.clone(), id: seen.id };
        let shrink = Action::Propose(InSyncSet::new(own.clone(), None));
        let Some(set) = &view.in_sync else {
            // E155.
            let is_only_primary =
                self.report(seen).role == DatabaseRole::Primary && reported_standby(view).is_some();
            return is_only_primary.then_some(shrink);
        };
        if set.id_of(&self.me) != Some(seen.id) {
            return None;
        }
        if set.primary != own || !seen.settings.primary {
            // E158. The old primary stays eligible while this copy is down.
            return match seen.probe {
                Probe::Unknown => None,
                _ if self.bug == Some(PlantedBug::PromotedBeforeRemoval) && !seen.settings.primary => {
                    Some(Action::Patch(ALONE))
                }
                _ if set.standby.is_some() => Some(shrink),
                _ => is_committed.then_some(Action::Patch(WAITING)),
            };
        }
        match &set.standby {
            Some(standby) if !self.must_remove(standby, view, seen, now) => None,
            Some(_) if self.bug == Some(PlantedBug::AloneBeforeRemoval) && seen.settings.wait => {
                Some(Action::Patch(ALONE))
            }
            Some(_) => Some(shrink),
            None if !is_committed => None,
            None => self.admit(own, reported_standby(view), seen, admission, now),
        }
    }

    /// E156.
    fn must_remove(
        &self,
        standby: &DatabaseCopy,
        view: &DatabaseView,
        seen: &Observation,
        now: Instant,
    ) -> bool {
        let is_rebuilt = view
            .peer
            .as_ref()
            .is_some_and(|(peer, report)| *peer == standby.member && report.id != standby.id);
        let waits = seen.settings.wait && seen.replication().is_none_or(|stream| stream.synchronous);
        is_rebuilt || !waits || self.is_standby_lost(now)
    }

    /// The committed set has only this copy: lets commits continue, and adds the standby when it is back (E157).
    fn admit(
        &mut self,
        own: DatabaseCopy,
        standby: Option<DatabaseCopy>,
        seen: &Observation,
        admission: Option<Admission>,
        now: Instant,
    ) -> Option<Action> {
        if let Some(mut admission) = admission
            && standby.as_ref() == Some(&admission.standby)
            && !self.is_standby_lost(now)
        {
            match admission.check(seen, now, self.bug) {
                Verdict::InSync => return Some(Action::Propose(InSyncSet::new(own, standby))),
                Verdict::Pending => {
                    self.admission = Some(admission);
                    return None;
                }
                Verdict::Failed => {}
            }
        }
        let resting = if self.durability == Durability::Strict { WAITING } else { ALONE };
        if seen.settings != resting {
            return Some(Action::Patch(resting));
        }
        let stream = seen.replication().filter(|stream| stream.synchronous == resting.wait)?;
        // Commits would hang while a standby that is far behind catches up.
        if stream.flushed < self.previous?.written {
            return None;
        }
        self.admission = Some(Admission::new(standby?, seen.writes, now));
        Some(Action::Patch(WAITING))
    }
}

fn reported_standby(view: &DatabaseView) -> Option<DatabaseCopy> {
    let (member, report) = view.peer.clone()?;
    (report.role == DatabaseRole::Standby).then_some(DatabaseCopy { member, id: report.id })
}
