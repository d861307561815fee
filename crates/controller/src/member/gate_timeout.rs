//! A leader whose gates stay closed hands over, if its object asks for that. It is a planned move like any other: the
//! payload stops first, and the lead stays if nobody is fit or the fleet is paused.

use std::time::Duration;

use flagship_node::{Command, ElectionInput, ResignReason, Snapshot};
use flagship_types::{Role, parse_duration};
use kube::ResourceExt;
use tokio::time::Instant;

use crate::api::happenings::Happening;
use crate::member::departure::can_hand_over;
use crate::member::running::Member;
use crate::member::session::Session;

/// How long a gate of the leader may be closed. Without it: for ever.
const GATE_TIMEOUT: &str = "kube-vip.io/gate-timeout";
/// The wait after the node was asked: it may have refused.
const ASK_AGAIN: Duration = Duration::from_secs(30);

/// Counts how long a leader's gates have been closed.
#[derive(Default)]
pub(crate) struct GateTimer {
    closed_since: Option<Instant>,
    asked: Option<Instant>,
    /// The value that was last reported to be no duration.
    refused: Option<String>,
}

impl GateTimer {
    fn is_due(&mut self, is_closed: bool, timeout: Duration) -> bool {
        if !is_closed {
            self.closed_since = None;
            return false;
        }
        self.closed_since.get_or_insert_with(Instant::now).elapsed() >= timeout
            && self.asked.is_none_or(|at| at.elapsed() >= ASK_AGAIN)
    }
}

impl Session {
    pub(crate) async fn time_gates(&mut self, member: &Member, snapshot: &Snapshot, timer: &mut GateTimer) {
        let timeout = self.gate_timeout(timer);
        // As with spec.health.promoteTimeout, 0 is for ever.
        let is_closed =
            !timeout.is_zero() && snapshot.role == Role::Leader && member.gates.borrow().closed().is_some();
        let may_move = snapshot.config.pause.is_none() && !member.settings.suspend;
        if timer.is_due(is_closed, timeout) && may_move && can_hand_over(snapshot) {
            timer.asked = Some(Instant::now());
            let hand_over = ElectionInput::Switchover { to: None, reason: ResignReason::NotCandidate };
            member.node.tell(Command::Election(hand_over)).await;
        }
    }

    fn gate_timeout(&mut self, timer: &mut GateTimer) -> Duration {
        let text = self.object.borrow().annotations().get(GATE_TIMEOUT).cloned();
        let timeout = text.as_deref().map_or(Ok(Duration::ZERO), parse_duration);
        if let Err(error) = &timeout
            && timer.refused != text
        {
            self.history.tell(Happening::warning(
                "CommandRefused",
                format!("annotation {GATE_TIMEOUT} is ignored: {error}"),
            ));
            timer.refused = text;
        }
        timeout.unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_gates_that_stay_closed_move_the_lead() {
        let mut timer = GateTimer::default();
        for (is_closed, is_due) in [(true, false), (false, false), (true, false), (true, false), (true, true)]
        {
            assert_eq!(timer.is_due(is_closed, Duration::from_secs(10)), is_due);
            tokio::time::advance(Duration::from_secs(6)).await;
        }
    }
}
