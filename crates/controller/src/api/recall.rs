//! What this daemon has made durable for a member, over all of its sessions. A status is judged by it: an older one was put
//! back by a restore, and is not believed.

use flagship_k8s_api::internal::MultiClusterStatus;
use tokio::sync::watch;

use crate::api::memory;
use crate::daemon::planted::{self, PlantedBug};
use crate::daemon::tasks::amend;

/// Writes that may be under way. One that was not answered may still arrive.
const MAX_UNANSWERED: usize = 16;

/// What became of the memory that was written.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Kept {
    /// The fields that the API server drops, and without which this member would break a promise.
    pub dropped: Vec<String>,
    /// It drops fields at all: the CRD is older than this daemon.
    pub old_crd: bool,
    /// How often an older memory was found in its place and written over.
    pub put_back: u32,
    /// How often an operator had this member forget its record.
    pub forgotten: u32,
}

/// How the memory in a status is to be taken.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Judgement {
    /// As it is.
    Good,
    /// An older one: this is the newest that was written.
    PutBack(Box<MultiClusterStatus>),
    /// Somebody removed the record, so that the member asks the others for theirs.
    Forgotten,
    /// An older one, and the newest was written by another process: what stood there nobody knows any more. The epoch is that
    /// of the newest.
    Lost(i64),
}

#[derive(Debug, Clone, PartialEq, Default)]
struct Known {
    written: Option<MultiClusterStatus>,
    /// The highest epoch that was ever seen in the status, also of another process.
    seen: Option<i64>,
    unanswered: Vec<MultiClusterStatus>,
    kept: Kept,
    outlives_object: bool,
}

/// Cheap to clone; all clones know the same.
#[derive(Clone, Default)]
pub(crate) struct Recall(watch::Sender<Known>);

impl Recall {
    pub(crate) fn kept(&self) -> Kept {
        self.0.borrow().kept.clone()
    }

    pub(crate) fn note(&self, change: impl FnOnce(&mut Kept)) {
        amend(&self.0, |known| change(&mut known.kept));
    }

    /// The member goes on after its object has gone, until it has left in order (E59). No process will ever read that
    /// status again, so what it has to remember from then on only has to last as long as this one.
    pub(crate) fn outlive_object(&self) {
        amend(&self.0, |known| known.outlives_object = true);
    }

    pub(crate) fn outlives_object(&self) -> bool {
        self.0.borrow().outlives_object
    }

    /// Judges the memory of a status that was read. The epoch tells which process wrote it: it grows with each start.
    pub(crate) fn judge(&self, found: &MultiClusterStatus) -> Judgement {
        let found = memory::of(found);
        let known = self.0.borrow();
        let own = known.written.as_ref().and_then(|written| written.epoch);
        if let Some(seen) = known.seen.filter(|seen| Some(*seen) > found.epoch && Some(*seen) > own)
            && !planted::has(PlantedBug::PutBackBelieved)
        {
            return Judgement::Lost(seen);
        }
        let Some(written) = known.written.as_ref().filter(|written| **written != found) else {
            return Judgement::Good;
        };
        let has_no_record =
            |status: &MultiClusterStatus| status.configuration.is_none() && status.term.is_none();
        if found.epoch > written.epoch
            || known.unanswered.contains(&found)
            || planted::has(PlantedBug::PutBackBelieved)
        {
            // Another process served the member since, or a write that was not answered has arrived.
            Judgement::Good
        } else if found.epoch == written.epoch && has_no_record(&found) && !has_no_record(written) {
            Judgement::Forgotten
        } else {
            Judgement::PutBack(Box::new(written.clone()))
        }
    }

    /// A watch showed this status.
    pub(crate) fn saw(&self, status: &MultiClusterStatus) {
        amend(&self.0, |known| known.seen = known.seen.max(status.epoch));
    }

    /// This is about to be written.
    pub(crate) fn sent(&self, memory: MultiClusterStatus) {
        amend(&self.0, |known| {
            if known.unanswered.len() == MAX_UNANSWERED {
                known.unanswered.remove(0);
            }
            known.unanswered.push(memory);
        });
    }

    /// This is what the API server has now, by its own word.
    pub(crate) fn learnt(&self, memory: MultiClusterStatus) {
        amend(&self.0, |known| {
            known.written = Some(memory);
            known.unanswered.clear();
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flagship_k8s_api::ConfigurationStatus;

    fn status(epoch: i64, term: i64) -> MultiClusterStatus {
        let configuration = Some(ConfigurationStatus::default());
        MultiClusterStatus { epoch: Some(epoch), term: Some(term), configuration, ..Default::default() }
    }

    #[test]
    fn an_older_memory_is_put_back_and_a_newer_process_is_believed() {
        let recall = Recall::default();
        assert_eq!(recall.judge(&status(1, 1)), Judgement::Good, "nothing was written yet");
        recall.learnt(status(5, 7));
        assert_eq!(recall.judge(&status(5, 7)), Judgement::Good);
        for older in [status(5, 6), status(4, 9)] {
            assert_eq!(recall.judge(&older), Judgement::PutBack(Box::new(status(5, 7))));
        }
        assert_eq!(recall.judge(&status(6, 1)), Judgement::Good, "another process served the member");
    }

    #[test]
    fn a_write_that_was_not_answered_may_have_arrived() {
        let recall = Recall::default();
        recall.learnt(status(5, 7));
        recall.sent(status(5, 8));
        recall.sent(status(5, 9));
        assert_eq!(recall.judge(&status(5, 8)), Judgement::Good);
        assert_eq!(recall.judge(&status(5, 9)), Judgement::Good, "the second one, too");
        recall.learnt(status(5, 10));
        assert!(
            matches!(recall.judge(&status(5, 9)), Judgement::PutBack(_)),
            "it cannot arrive after a later one"
        );
    }

    #[test]
    fn what_another_process_wrote_last_is_lost_with_a_restore() {
        let recall = Recall::default();
        recall.saw(&status(5, 7));
        assert_eq!(recall.judge(&status(5, 7)), Judgement::Good);
        assert_eq!(recall.judge(&status(4, 3)), Judgement::Lost(5), "this process only waited");
        recall.learnt(status(6, 8));
        recall.saw(&status(9, 9));
        assert_eq!(recall.judge(&status(6, 8)), Judgement::Lost(9), "it served before the other one did");
    }

    #[test]
    fn a_record_that_somebody_removed_is_to_be_forgotten() {
        let recall = Recall::default();
        recall.learnt(status(5, 7));
        let without = |epoch| MultiClusterStatus { epoch: Some(epoch), ..Default::default() };
        assert_eq!(recall.judge(&without(5)), Judgement::Forgotten);
        assert!(matches!(recall.judge(&without(4)), Judgement::PutBack(_)), "from before it had one");
    }
}
