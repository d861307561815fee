//! One copy: its object, its pod and its log, and how a preset reads and patches them.

use flagship_database::{Observation, Probe, Record, Replication, Settings};
use flagship_types::LogPosition;

use crate::clock::{Nanos, ms};

/// How long a primary still lists a standby that is gone.
const SENDER_TIMEOUT: Nanos = ms(7_000);
/// How long a standby still counts as connected to a primary that is gone.
const RECEIVER_TIMEOUT: Nanos = ms(5_000);

/// A patch on its way to the API server. It arrives whatever becomes of its sender.
pub(super) struct Patch {
    pub arrives: Nanos,
    /// The instance and the write counter, in place of the resource version.
    pub expects: (u64, u64),
    pub change: Edit,
}

pub(super) enum Edit {
    Role(Settings, Option<u64>, Record),
    Founding(bool),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Pod {
    #[default]
    Up,
    /// Deleted, but it serves until then.
    Terminating(Nanos),
    Gone,
    Starting(Nanos),
}

#[derive(Default)]
pub(super) struct Site {
    pub id: u64,
    pub instance: u64,
    pub writes: u64,
    pub object: Settings,
    pub founding: bool,
    /// A token is the last record of a demoted primary.
    pub demotion_token: Option<u64>,
    pub promotion_token: Option<u64>,
    pub patches: Vec<Patch>,
    pub pod: Pod,
    pub running: Settings,
    /// What the operator has read, and when the role and the wait take effect.
    pub loading: Option<(Settings, Nanos, Nanos)>,
    pub demoting_until: Option<Nanos>,
    /// Every promotion is followed by a restart.
    pub restart_at: Option<Nanos>,
    /// Record ids are unique, so logs that agree at one position agree before it. Empty: there is no data.
    pub log: Vec<u64>,
    /// The writer waits for no commit before this position.
    pub answered: usize,
    pub promoted: Nanos,
    /// What the standby last confirmed, and when.
    pub confirmed: Option<(usize, Nanos)>,
    pub diverged_since: Option<Nanos>,
    pub record: Record,
    pub timeline: u64,
    /// Counts failovers within a primary's cluster.
    pub local_failovers: u64,
    /// After a crash, the other copy cannot connect before this.
    pub ready_at: Nanos,
    /// When the database last did not run.
    pub stopped_at: Nanos,
    /// When it last heard from the primary.
    pub received_at: Nanos,
    /// It has lost acknowledged commits through no fault of the daemons.
    pub is_damaged: bool,
}

impl Site {
    pub(super) fn empty(id: u64) -> Self {
        Self { id, instance: id + 1, ..Self::default() }
    }

    pub(super) fn has_pod(&self) -> bool {
        !self.log.is_empty() && matches!(self.pod, Pod::Up | Pod::Terminating(_))
    }

    pub(super) fn awaits_log(&self) -> bool {
        self.promotion_token.is_some_and(|token| !self.log.contains(&token))
    }

    /// Commits that were waiting are never answered.
    pub(super) fn close_connections(&mut self) {
        (self.answered, self.confirmed) = (self.log.len(), None);
    }

    pub(super) fn apply(&mut self, patch: &Patch) {
        match patch.change {
            _ if patch.expects != (self.instance, self.writes) => {}
            Edit::Role(settings, ..) if settings.primary && self.demoting_until.is_some() => {}
            Edit::Role(settings, token, record) => {
                self.record = record;
                self.demotion_token.take_if(|_| settings.primary || self.object.primary);
                self.promotion_token = token.or(self.promotion_token).filter(|_| settings.token);
                self.object = Settings { token: self.promotion_token.is_some(), ..settings };
                self.writes += 1;
            }
            Edit::Founding(founding) => self.founding = founding,
        }
    }

    /// The caller sets `writable`.
    pub(super) fn observe(&self, is_down: bool, now: Nanos) -> Observation {
        let mut seen = Observation::default();
        (seen.id, seen.instance, seen.writes) = (self.id, self.instance, self.writes);
        (seen.fit, seen.adoptable, seen.outdated) = (true, true, self.writes == 0);
        seen.detects_disconnect = true;
        seen.identity = self.log.first().copied().unwrap_or_default();
        seen.settings = self.object;
        seen.token = self.demotion_token.filter(|_| !self.object.primary).map(|token| token.to_string());
        seen.changing = self.demoting_until.is_some();
        seen.founding = self.founding;
        seen.restart_pending = self.restart_at.is_some() && !is_down;
        let written = self.log.len() as u64;
        let stream = self.confirmed.filter(|(_, at)| now < at + SENDER_TIMEOUT).map(|(flushed, _)| {
            Replication { written, flushed: flushed as u64, synchronous: self.running.wait }
        });
        seen.probe = match self.running.primary {
            _ if self.log.is_empty() => Probe::Empty,
            _ if is_down || !self.has_pod() => Probe::Down,
            primary if self.running.halt || seen.changing => Probe::Stopped { primary },
            true => Probe::Primary(stream),
            false => Probe::Standby { position: written },
        };
        let runs = matches!(seen.probe, Probe::Primary(_) | Probe::Standby { .. });
        seen.log = runs.then(|| LogPosition::new(self.timeline, written));
        seen.disconnected = runs && !self.running.primary && now >= self.received_at + RECEIVER_TIMEOUT;
        (seen.record, seen.local_instance) = (self.record, self.local_failovers);
        (seen.unready, seen.fenced) = (now < self.ready_at, self.object.halt);
        seen
    }
}
