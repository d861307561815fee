//! A primary that restarts may come back with a shorter log. Then the standby has the only complete copy (E164).

use std::time::Duration;

use flagship_types::{DatabaseRole, DatabaseView, InSyncSet, Instant, LogPosition};

use super::timer::Timer;
use super::{Coordinator, has_standby, peer_report, peer_role};
use crate::observation::Observation;
use crate::planted::PlantedBug;

/// How long a standby has to reconnect after the primary is back: a readiness probe, a load balancer and its own retry.
const RECONNECT: Duration = Duration::from_secs(20);
/// A standby with another log loses its stream again within this time.
const STABLE_STREAM: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default)]
pub(super) struct Continuity {
    /// The object that all this is about.
    id: u64,
    /// The last answer, unless the primary has been down since.
    last: Option<Answer>,
    /// The standby's last confirmed offset.
    confirmed: u64,
    /// The timeline on which it last streamed.
    followed: Option<u64>,
    /// The end of the standby's log, as known before the current observation began.
    standby_end: Option<LogPosition>,
    /// Where the log was after a restart, until the standby has followed or its log has been compared.
    restart: Option<LogPosition>,
    /// The standby was in the set at that restart.
    was_in_sync: bool,
    is_behind: bool,
    is_reconnecting: bool,
    up: Timer,
    streaming: Timer,
}

#[derive(Debug, Clone, Copy)]
struct Answer {
    end: LogPosition,
    process: (u64, u64),
    restart_pending: bool,
}

/// Whether the other copy's log can only have come from this primary. That of a former primary has records of its own, and
/// after `force-lead` a person has chosen between the logs.
pub fn is_comparable(set: &InSyncSet) -> bool {
    set.standby.is_some() || (set.alone_since != 0 && set.fork == 0)
}

/// Whether a standby's log certainly has records that the primary's lacks.
pub fn is_ahead(standby: LogPosition, primary: LogPosition) -> bool {
    standby.offset > primary.offset || standby.timeline > primary.timeline
}

impl Continuity {
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind
    }

    /// Whether another local instance has become the primary since the standby last streamed. It may have lagged by less than
    /// a probe can see, so the standby stays in the set until it can be compared.
    pub(super) fn awaits_comparison(&self) -> bool {
        self.uncompared().zip(self.followed).is_some_and(|(restart, followed)| restart.timeline != followed)
    }

    /// Whether the primary is down, or so recently back that the standby cannot be expected to stream.
    pub(super) fn is_reconnecting(&self) -> bool {
        self.is_reconnecting
    }

    pub(super) fn has_stable_stream(&self) -> bool {
        self.streaming.exceeds(STABLE_STREAM)
    }

    /// The restart that must be remembered if the standby is not in the set.
    pub(super) fn uncompared(&self) -> Option<LogPosition> {
        self.restart.filter(|_| self.was_in_sync)
    }

    fn restored(seen: &Observation) -> Self {
        let restart = seen.record.uncompared.map(|(timeline, offset)| LogPosition::new(timeline, offset));
        Self {
            id: seen.id,
            restart,
            was_in_sync: restart.is_some(),
            is_behind: seen.record.behind,
            ..Self::default()
        }
    }

    /// A process that starts cannot know what it has missed, so its first answer counts as a restart too.
    fn note_answer(&mut self, end: LogPosition, seen: &Observation) {
        let process = (seen.local_instance, seen.session);
        let last = self.last.replace(Answer { end, process, restart_pending: seen.restart_pending });
        let has_restarted = last.is_some_and(|last| {
            last.process != process
                || last.end.offset > end.offset
                || (last.restart_pending && !seen.restart_pending)
        });
        if has_restarted {
            (self.is_reconnecting, self.up) = (true, Timer::default());
        }
        if (has_restarted || last.is_none()) && self.restart.is_none_or(|earlier| earlier.offset > end.offset)
        {
            self.restart = Some(end);
        }
    }

    fn forget_comparison(&mut self) {
        (self.restart, self.was_in_sync, self.is_behind, self.confirmed) = (None, false, false, 0);
    }
}

impl Coordinator {
    /// Whether commits stay stopped, although the standby is lost, because only it may have all of them.
    pub(super) fn needs_standby(&self, view: &DatabaseView) -> bool {
        let is_missing = view.peer.is_none() || self.is_standby_overdue(view);
        has_standby(view)
            && (self.continuity.is_behind() || (self.continuity.awaits_comparison() && is_missing))
    }

    pub(super) fn track_continuity(&mut self, view: &DatabaseView, seen: &Observation, now: Instant) {
        if !seen.is_read() {
            return;
        }
        if self.continuity.id != seen.id || !seen.settings.primary {
            self.continuity = Continuity::restored(seen);
        }
        let is_down = Self::is_down(view, seen);
        let (state, end) = (&mut self.continuity, seen.log.filter(|_| seen.takes_writes()));
        match end {
            Some(end) => state.note_answer(end, seen),
            None => drop(state.last.take_if(|_| is_down)),
        }
        let stream = seen.replication();
        state.up.track(!is_down, now);
        state.streaming.track(stream.is_some(), now);
        state.is_reconnecting =
            is_down || (state.is_reconnecting && stream.is_none() && !state.up.exceeds(RECONNECT));
        let standby_end = peer_report(view).and_then(|report| report.disconnected_at);
        let earlier_end = std::mem::replace(&mut state.standby_end, standby_end);
        // A member without its record has no set yet, which says nothing about the logs.
        let (Some(set), Some(end)) = (view.in_sync.as_ref(), end) else { return };
        if self.bug == Some(PlantedBug::LogsNotCompared) {
            return;
        }
        if !is_comparable(set) || peer_role(view) == Some(DatabaseRole::Empty) || state.has_stable_stream() {
            state.forget_comparison();
        }
        state.is_behind |= end.offset < state.confirmed;
        if let Some(stream) = stream {
            (state.confirmed, state.followed) = (stream.flushed, Some(end.timeline));
            (state.restart, state.was_in_sync) = (None, false);
        } else if is_comparable(set) {
            state.is_behind |= earlier_end.is_some_and(|standby| is_ahead(standby, end));
            self.compare_restart(view, set, standby_end);
        }
    }

    fn compare_restart(&mut self, view: &DatabaseView, set: &InSyncSet, standby_end: Option<LogPosition>) {
        let is_overdue = self.is_standby_overdue(view);
        let state = &mut self.continuity;
        let Some(restart) = state.restart else { return };
        state.was_in_sync |= set.standby.is_some();
        let Some(standby) = standby_end else { return };
        // The timeline that a standby reports can be minutes old.
        let has_same_timeline =
            standby.timeline == restart.timeline || state.followed == Some(restart.timeline);
        if is_ahead(standby, restart) {
            state.is_behind = true;
        } else if has_same_timeline || !state.was_in_sync {
            (state.restart, state.was_in_sync) = (None, false);
        } else {
            // Where the new timeline began is unknown. A standby that cannot follow it may be past that point.
            state.is_behind |= is_overdue && set.standby.is_some();
        }
    }
}
