//! Keeps the answer to a command consistent with the election record across a change of process (E91).
//!
//! The answer is stored with the first record that the command changed. For a switchover, `status.lastOrder` and its
//! history entry also tell the next process whom the stop is for.

use flagship_k8s_api::internal::MultiClusterStatus;
use flagship_k8s_api::{HistoryEntry, OrderAnswer, OrderKind};
use flagship_types::MemberName;

/// The history entry of an accepted command. That of a switchover has the term that it ends, and the answer's time.
pub(crate) const ACCEPTED: &str = "OrderAccepted";
const CALLED_OFF: &str = "HandoverFailed";

/// The last answer, and the history that goes with it.
pub(crate) struct Answer {
    answer: Option<OrderAnswer>,
    history: Vec<HistoryEntry>,
}

impl Answer {
    pub(crate) fn of(status: &MultiClusterStatus) -> Self {
        Self { answer: status.last_order.clone(), history: status.history.clone() }
    }

    /// Adds it to a status that does not have it yet, unless that is too early.
    pub(crate) fn add_to(&self, status: &mut MultiClusterStatus) {
        if self.answer.is_some() && self.answer != status.last_order && !self.is_ahead_of(status) {
            status.last_order.clone_from(&self.answer);
            status.history.clone_from(&self.history);
        }
    }

    /// Whether it accepts a switchover whose stop is not stored yet. Another process would continue to lead.
    pub(crate) fn is_ahead_of(&self, stored: &MultiClusterStatus) -> bool {
        self.answer != stored.last_order
            && stored.stopping.is_none()
            && self.switchover().is_some_and(|(term, _)| stored.held_term == Some(term))
    }

    /// The term and the target of the switchover that it accepts, unless that was called off.
    fn switchover(&self) -> Option<(i64, &str)> {
        let answer = self.answer.as_ref().filter(|answer| answer.verb == OrderKind::Switchover.verb())?;
        let entry = self.history.iter().rfind(|entry| entry.kind == ACCEPTED || entry.kind == CALLED_OFF)?;
        let is_its_entry = entry.kind == ACCEPTED && entry.time == answer.time;
        Some((entry.term, answer.target.as_deref().filter(|_| is_its_entry)?))
    }
}

/// The target of the switchover that the stored stop or release belongs to.
pub(crate) fn unfinished_switchover(status: &MultiClusterStatus) -> Option<MemberName> {
    let answer = Answer::of(status);
    let ended = status.stopping.or(status.released_term);
    answer.switchover().filter(|(term, _)| Some(*term) == ended)?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn accepted() -> MultiClusterStatus {
        let time = "2026-01-01T00:00:00Z";
        let answer = json!({"id": "1", "verb": "switchover", "accepted": true, "message": "", "target": "b", "time": time});
        let history = json!([{"time": time, "type": ACCEPTED, "term": 7, "message": ""}]);
        serde_json::from_value(json!({"lastOrder": answer, "history": history, "heldTerm": 7, "stopping": 7}))
            .unwrap()
    }

    #[test]
    fn a_switchover_is_answered_with_its_stop_and_not_before() {
        let mut stored = MultiClusterStatus { held_term: Some(7), ..Default::default() };
        Answer::of(&accepted()).add_to(&mut stored);
        assert_eq!(stored.last_order, None);
        stored.stopping = Some(7);
        Answer::of(&accepted()).add_to(&mut stored);
        assert_eq!(stored, accepted());
    }

    #[test]
    fn another_stop_is_not_taken_for_the_switchover() {
        assert_eq!(unfinished_switchover(&accepted()), "b".parse().ok());
        let others: [fn(&mut MultiClusterStatus); 4] = [
            |status| status.stopping = Some(9),
            |status| {
                status.history.push(HistoryEntry { kind: CALLED_OFF.into(), ..status.history[0].clone() });
            },
            // A later dry run has no history entry.
            |status| status.last_order.as_mut().unwrap().time.0 += jiff::SignedDuration::from_secs(1),
            // An older daemon notes no term.
            |status| status.history[0].term = 0,
        ];
        for change in others {
            let mut status = accepted();
            change(&mut status);
            assert_eq!(unfinished_switchover(&status), None, "{status:?}");
        }
    }
}
