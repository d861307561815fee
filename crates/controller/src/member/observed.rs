//! Hands an object's conditions to the observer, which has them even while the API server takes no status.

use std::sync::Arc;

use crate::api::status_writer::Condition;
use crate::daemon::context::Identity;
use crate::daemon::ports::{ObservedCondition, Observer};

/// Takes them back when it is dropped: a replica that no longer acts does not speak for the member.
pub(crate) struct Observed {
    pub observer: Arc<dyn Observer>,
    pub identity: Identity,
}

impl Observed {
    pub(crate) fn show(&self, callsign: &str, conditions: &[Condition]) {
        let Identity { namespace, member, uid, .. } = &self.identity;
        let observed = conditions.iter().map(|Condition { which, status, reason, .. }| ObservedCondition {
            callsign,
            member: member.as_str(),
            namespace,
            name: which.as_str(),
            status: *status,
            reason,
        });
        self.observer.conditions(uid, &observed.collect::<Vec<_>>());
    }
}

impl Drop for Observed {
    fn drop(&mut self) {
        self.observer.conditions(&self.identity.uid, &[]);
    }
}
