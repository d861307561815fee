//! The volumes of a running payload: undoes the last stop's protection, and warns of data that the next move would lose.

use std::collections::BTreeSet;
use std::time::Duration;

use flagship_payload::{ObjectId, Severity, VolumeAccess};
use tokio::time::Instant;
use tracing::info;

use crate::api::happenings::Happening;
use crate::payload::promote::Run;
use crate::payload::step::Steps;

/// The pause between two rounds doubles within this range while nothing changes.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
const MAX_PAUSE: Duration = Duration::from_secs(300);

#[derive(Default)]
pub(crate) struct VolumeCare {
    due: Option<Instant>,
    pause: Duration,
    /// The causes that an Event has named.
    warned: BTreeSet<String>,
}

impl VolumeCare {
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// These objects have changed; `None`: any may have. An operator reports in its resource's status that it has made PVCs.
    pub(crate) fn changed(&mut self, ids: Option<&BTreeSet<ObjectId>>) {
        if ids.is_none_or(|ids| ids.iter().any(ObjectId::is_custom_resource)) {
            let soon = Instant::now() + FIRST_PAUSE;
            (self.due, self.pause) = (Some(self.due.map_or(soon, |due| due.min(soon))), FIRST_PAUSE);
        }
    }
}

impl Steps {
    pub(crate) async fn care_for_volumes(&self, care: &mut VolumeCare, run: Run<'_>) {
        let permits = self.write_permits(run.overtaken);
        let restored = self.cluster.restore_volumes(&self.owner, &permits, &self.tracker).await;
        let mut is_pending = restored
            .inspect_err(|error| {
                info!(%error, "cannot check whether the payload's volumes still have the deletion protection \
                     that is added when it stops, or cannot remove that protection; retrying. Their data \
                     is not affected");
            })
            .unwrap_or(true);
        let inventory = self.tracker.borrow().inventory.clone();
        if inventory.iter().any(|(id, _)| id.is_custom_resource()) {
            let found = self.cluster.volumes_at_risk(&self.owner, &inventory, VolumeAccess::DryRun).await;
            is_pending |= found.is_err();
            for obstacle in
                found.into_iter().flatten().filter(|obstacle| obstacle.severity > Severity::Warning)
            {
                if care.warned.insert(obstacle.cause.clone()) {
                    let note =
                        format!("{obstacle}. Until that is fixed, a failover would lose the volume's data");
                    self.happenings.tell(Happening::warning("PayloadWarning", note).event_only());
                }
            }
        }
        care.due = is_pending.then(|| Instant::now() + care.pause);
        care.pause = (care.pause * 2).min(MAX_PAUSE);
    }
}
