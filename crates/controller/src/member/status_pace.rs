//! How often a member composes its status in a daemon with many members, where that is much of the processor time.

use std::time::Duration;

use tokio::time::Instant;

/// With up to this many other members, the status is composed at every wake.
const FEW_OTHERS: usize = 8;
/// The interval while nothing happens.
const WHEN_IDLE: Duration = Duration::from_secs(2);
/// The interval while only the node has news. When links reconnect, every node has some at each step.
const WHEN_BUSY: Duration = Duration::from_millis(500);

/// What ended a member's wait.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Wake {
    Tick,
    /// An event or a new snapshot of the node.
    Node,
    #[default]
    Other,
}

#[derive(Default)]
pub(crate) struct StatusPace {
    pub woken_by: Wake,
    composed_at: Option<Instant>,
    /// News of the node was skipped, so the next tick must not be.
    is_stale: bool,
}

impl StatusPace {
    /// Whether to compose the status after this wake.
    pub(crate) fn is_due(&mut self, other_members: usize) -> bool {
        let wake = std::mem::take(&mut self.woken_by);
        let interval = match wake {
            Wake::Tick if !self.is_stale => WHEN_IDLE,
            Wake::Node => WHEN_BUSY,
            Wake::Tick | Wake::Other => Duration::ZERO,
        };
        let is_due =
            other_members <= FEW_OTHERS || self.composed_at.is_none_or(|at| at.elapsed() >= interval);
        self.is_stale = !is_due && wake == Wake::Node;
        if is_due {
            self.composed_at = Some(Instant::now());
        }
        is_due
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.is_stale
    }
}

#[cfg(test)]
mod tests {
    use super::Wake::{Node, Other, Tick};
    use super::*;

    fn due<const N: usize>(pace: &mut StatusPace, other_members: usize, wakes: [Wake; N]) -> [bool; N] {
        wakes.map(|wake| {
            pace.woken_by = wake;
            pace.is_due(other_members)
        })
    }

    #[tokio::test(start_paused = true)]
    async fn among_many_members_skipped_news_of_the_node_is_shown_at_the_next_tick() {
        let pace = &mut StatusPace::default();
        assert_eq!(due(pace, 99, [Node, Tick, Node, Node]), [true, false, false, false]);
        assert_eq!(due(pace, 99, [Tick, Tick, Other]), [true, false, true]);
        tokio::time::advance(WHEN_BUSY).await;
        assert_eq!(due(pace, 99, [Tick, Node]), [false, true]);
        tokio::time::advance(WHEN_IDLE).await;
        assert_eq!(due(pace, 99, [Tick]), [true]);
    }

    #[tokio::test(start_paused = true)]
    async fn among_few_members_nothing_is_skipped() {
        assert_eq!(due(&mut StatusPace::default(), FEW_OTHERS, [Node, Node, Tick]), [true; 3]);
    }
}
