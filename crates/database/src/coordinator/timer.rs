//! How long a condition has held without a break.

use std::time::Duration;

use flagship_types::Instant;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Timer(Option<(Instant, Duration)>);

impl Timer {
    pub(super) fn track(&mut self, holds: bool, now: Instant) {
        let since = self.0.map_or(now, |(since, _)| since);
        self.0 = holds.then(|| (since, now.since(since)));
    }

    pub(super) fn exceeds(self, limit: Duration) -> bool {
        self.0.is_some_and(|(_, lasted)| lasted >= limit)
    }

    /// True once for each `period` that the condition holds.
    pub(super) fn fires(&mut self, period: Duration) -> bool {
        self.0.take_if(|(_, lasted)| *lasted >= period).is_some()
    }
}
