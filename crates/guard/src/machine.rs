//! When to ask for a permit, and when to start and end the application.

use std::time::Duration;

use crate::Answer;

/// How long a guard waits for its first permit.
pub const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The time between requests while they are unanswered.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const MIN_INTERVAL: Duration = Duration::from_millis(250);
const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// What the caller of a [`Machine`] has to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send a request with a new nonce, and remember the time.
    Ask {
        /// Use a new source port, which the Service may route to another replica.
        new_port: bool,
    },
    /// Start the application.
    Start,
    /// Send SIGTERM. From now on permits are ignored, and the exit code is [`crate::EXIT_NO_PERMIT`].
    Terminate,
    /// The permit has expired: kill all processes and exit.
    Kill,
    /// No permit came within [`START_TIMEOUT`]: exit.
    GiveUp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Waiting { until: Duration },
    Running,
    Terminating,
    Ended,
}

/// The guard of one container. Times are readings of one monotonic clock, with any origin.
#[derive(Clone, Debug)]
pub struct Machine {
    phase: Phase,
    ask_at: Duration,
    terminate_at: Duration,
    deadline: Duration,
    /// Whether an answer came since the last request.
    answered: bool,
    /// A replaced replica may still answer, but no longer extends the permit. From this time, look for another.
    search_at: Duration,
}

impl Machine {
    /// A guard without a permit. Its first request is due at once.
    pub fn new(now: Duration) -> Self {
        Self {
            phase: Phase::Waiting { until: now + START_TIMEOUT },
            ask_at: now,
            terminate_at: now,
            deadline: now,
            answered: false,
            search_at: now,
        }
    }

    /// When [`Self::handle_timeout`] has to be called. `None` after [`Output::Kill`] or [`Output::GiveUp`].
    pub fn next_timeout(&self) -> Option<Duration> {
        match self.phase {
            Phase::Waiting { until } => Some(until.min(self.ask_at)),
            Phase::Running => Some(self.terminate_at.min(self.ask_at)),
            Phase::Terminating => Some(self.deadline),
            Phase::Ended => None,
        }
    }

    /// Returns what is due. It may be called at any time.
    #[must_use]
    pub fn handle_timeout(&mut self, now: Duration) -> Option<Output> {
        let expired = self.expire(now);
        if !self.wants_permits() || now < self.ask_at {
            return expired;
        }
        let new_port = !self.answered || now >= self.search_at;
        self.answered = false;
        self.ask_at = now + RETRY_INTERVAL;
        Some(Output::Ask { new_port })
    }

    /// Takes the verified answer to the request that was sent at `sent`.
    #[must_use]
    pub fn handle_answer(&mut self, now: Duration, sent: Duration, answer: Answer) -> Option<Output> {
        // An answer that was queued during a pause must not revive an expired permit.
        let expired = self.expire(now);
        if !self.wants_permits() {
            return expired;
        }
        self.answered = true;
        self.ask_at = self.ask_at.max(sent + (answer.valid_for / 16).clamp(MIN_INTERVAL, MAX_INTERVAL));

        let terminate_at = sent + answer.valid_for.saturating_sub(answer.notice);
        // A smaller gain is only a change in latency.
        if terminate_at >= self.terminate_at + RETRY_INTERVAL {
            self.search_at = (sent + terminate_at) / 2;
        }
        self.terminate_at = self.terminate_at.max(terminate_at);
        self.deadline = self.deadline.max(sent + answer.valid_for);

        if self.phase == Phase::Running || now >= self.terminate_at {
            return None;
        }
        self.phase = Phase::Running;
        Some(Output::Start)
    }

    /// When the application is killed, while it runs.
    pub fn deadline(&self) -> Option<Duration> {
        matches!(self.phase, Phase::Running | Phase::Terminating).then_some(self.deadline)
    }

    /// Whether the guard is between [`Output::Terminate`] and [`Output::Kill`].
    pub fn is_terminating(&self) -> bool {
        self.phase == Phase::Terminating
    }

    fn wants_permits(&self) -> bool {
        matches!(self.phase, Phase::Waiting { .. } | Phase::Running)
    }

    fn expire(&mut self, now: Duration) -> Option<Output> {
        let (phase, output) = match self.phase {
            Phase::Waiting { until } if now >= until => (Phase::Ended, Output::GiveUp),
            Phase::Running | Phase::Terminating if now >= self.deadline => (Phase::Ended, Output::Kill),
            Phase::Running if now >= self.terminate_at => (Phase::Terminating, Output::Terminate),
            _ => return None,
        };
        self.phase = phase;
        Some(output)
    }
}
