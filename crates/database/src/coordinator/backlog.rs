//! How long the oldest part of a log has been waiting for a reader that follows it.

use std::collections::VecDeque;
use std::time::Duration;

use flagship_types::Instant;

/// With one sample a second, this is far more than any limit on the wait.
const MAX_SAMPLES: usize = 128;

/// The ends of the log that the reader has not reached, each with the time at which it was first seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Backlog {
    ends: VecDeque<(u64, Instant)>,
    wait: Duration,
}

impl Backlog {
    /// `reached` is `None` while there is no reader.
    pub(super) fn track(&mut self, end: u64, reached: Option<u64>, now: Instant) {
        // A log gets shorter if a restart loses its end.
        self.ends.iter_mut().for_each(|(earlier, _)| *earlier = end.min(*earlier));
        let is_full = self.ends.len() >= MAX_SAMPLES;
        match self.ends.back_mut() {
            Some((last, _)) if is_full || *last == end => *last = end,
            _ => self.ends.push_back((end, now)),
        }
        self.ends.retain(|(end, _)| Some(*end) > reached);
        self.wait = self.ends.front().map_or(Duration::ZERO, |(_, since)| now.since(*since));
    }

    pub(super) fn wait(&self) -> Duration {
        self.wait
    }
}
