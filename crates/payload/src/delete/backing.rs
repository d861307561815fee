//! The resource behind another one. It recreates missing dependents until it is deleted itself, and the controller that
//! would delete it may be slow or down.

use crate::delete::deletion::{Deletion, Propagation};
use crate::integrations;
use crate::model::error::DeleteError;
use crate::model::object::ObjectId;

impl Deletion<'_> {
    /// For an object that is being deleted.
    pub(crate) async fn delete_backing_resource(&self, id: &ObjectId) -> Result<(), DeleteError> {
        let Some(entry) = self.tracker.borrow().inventory.get(id).cloned() else { return Ok(()) };
        let Some(live) = self.cluster.whole(id, &entry.version).await? else { return Ok(()) };
        for integration in integrations::all() {
            if let Some(backing) = integration.backing_resource(id, &live)
                && let Some(found) = self.cluster.whole(&backing, &entry.version).await?
                && let Some(uid) = found["metadata"]["uid"].as_str().filter(|_| integration.backs(&found, id))
            {
                self.ask_in(Propagation::Foreground, &backing, uid, None).await?;
            }
        }
        Ok(())
    }
}
