//! Whether the API server keeps what this member has to remember: an old CRD drops fields, and a restore puts an older status
//! in their place.

use crate::api::happenings::Happening;
use crate::conditions::view::Stall;
use crate::member::session::Session;

const OLD_CRD: &str = "OldCRD";
/// With the program of the same version.
const UPGRADE: &str = "flagship crd | kubectl apply --server-side --force-conflicts -f -";

/// What to say of fields that the API server drops.
pub(crate) fn old_crd(dropped: &[String]) -> Stall {
    let message = format!(
        "the MultiCluster CRD is older than the daemon, so the API server drops {}, which this member \
         must persist. It cannot vote or become the leader until you upgrade the CRD: {UPGRADE}",
        dropped.join(", ")
    );
    Stall { reason: OLD_CRD.into(), message }
}

impl Session {
    /// Tells what became of the memory since the last look. Returns whether the member was told to forget it, and has to
    /// start anew.
    pub(crate) fn look_after_memory(&mut self) -> bool {
        let kept = self.recall.kept();
        let told = std::mem::replace(&mut self.told_of_memory, kept.clone());
        if kept.put_back > told.put_back {
            let note = "the MultiCluster status was overwritten with an older copy, for example by a \
                restore. This member wrote its current election state back; no action is needed";
            self.history.tell(Happening::warning("RecordPutBack", note));
        }
        if kept.old_crd && !told.old_crd {
            let note = format!(
                "the MultiCluster CRD is older than this daemon, so some status fields are dropped. \
                 Upgrade the CRD: {UPGRADE}"
            );
            self.history.tell(Happening::warning(OLD_CRD, note));
        }
        match kept.dropped.is_empty() {
            // An edit of the spec takes any stall away, and this one lasts.
            false if self.stall.is_none() => self.goes_on(old_crd(&kept.dropped)),
            true => self.stall = self.stall.take().filter(|stall| stall.reason != OLD_CRD),
            false => {}
        }
        if kept.forgotten > told.forgotten {
            let note = "this member's saved votes were removed from its status; it restarts and fetches \
                the election state from the other members";
            self.history.tell(Happening::warning("RecordForgotten", note));
        }
        kept.forgotten > told.forgotten
    }
}
