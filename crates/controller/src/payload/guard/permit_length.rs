//! Keeps `status.guard.permitSeconds` current (E147).

use std::time::Duration;

use flagship_types::FleetConfig;
use tokio::time::Instant;

use super::state::current_permit;
use crate::daemon::guard_ledger::with_margin;
use crate::payload::step::Steps;

const TICK: Duration = Duration::from_millis(500);

/// Runs for as long as it is polled.
pub(super) async fn run(steps: &Steps) {
    let mut ticks = steps.context.ticks(TICK);
    let (mut in_use, mut since) = (None, Instant::now());
    loop {
        ticks.tick().await;
        let snapshot = steps.node.snapshot();
        let (current, longest) = (current_permit(&snapshot.config), steps.longest_permit(&snapshot.config));
        if in_use != Some(current) {
            (in_use, since) = (Some(current), Instant::now());
        }
        let length = if since.elapsed() >= with_margin(longest) { current } else { longest };
        let seconds = i64::try_from(length.as_secs()).unwrap_or(i64::MAX);
        let stored = steps.progress.borrow().guard.as_ref().map(|report| report.status.permit_seconds);
        if stored != Some(seconds) {
            steps.report_guard(|report| report.status.permit_seconds = seconds);
        }
    }
}

impl Steps {
    /// The longest permit that a pod may hold.
    pub(super) fn longest_permit(&self, config: &FleetConfig) -> Duration {
        let progress = self.progress.borrow();
        progress.guard.as_ref().map_or_else(|| current_permit(config), |report| report.longest_permit(config))
    }
}
