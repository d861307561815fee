//! One picture of the nodes for all members of a daemon, and the pods that all of them would bring in a failover.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;

use super::demand::{Demand, Resources};
use crate::client::shared::Coalesced;
use crate::model::owner::Owner;

/// How old a picture may be for a periodic trial.
pub(super) const MAX_AGE: Duration = Duration::from_secs(30);
/// How long a member waits for another one's list.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);

/// One per daemon.
#[derive(Clone, Default)]
pub struct Capacity(Arc<Picture>);

#[derive(Default)]
pub(super) struct Picture {
    pub nodes: Coalesced<Vec<Arc<Value>>>,
    pub pods: Coalesced<Vec<PlacedPod>>,
    /// By standby member: the workloads that it would start.
    arriving: Mutex<BTreeMap<String, Arc<[Demand]>>>,
}

/// A pod that occupies a node.
#[derive(PartialEq)]
pub(super) struct PlacedPod {
    pub node: String,
    pub priority: i64,
    pub requests: Resources,
}

/// One member's part of a [`Capacity`]. Its pods count until it is dropped.
pub struct CapacityShare {
    pub(super) picture: Arc<Picture>,
    member: String,
}

impl Capacity {
    /// For the member with this MultiCluster.
    pub fn share(&self, owner: &Owner) -> CapacityShare {
        CapacityShare { picture: Arc::clone(&self.0), member: owner.label() }
    }
}

impl CapacityShare {
    /// The member's pods are no longer to come: it leads, or it has ended.
    pub fn withdraw(&self) {
        self.arriving().remove(&self.member);
    }

    /// Records the member's workloads. Returns those of the other members.
    pub(super) fn announce(&self, demands: &[Demand]) -> Vec<Arc<[Demand]>> {
        let mut arriving = self.arriving();
        arriving.remove(&self.member);
        let others = arriving.values().cloned().collect();
        arriving.insert(
            self.member.clone(),
            demands.iter().filter(|demand| demand.is_essential()).cloned().collect(),
        );
        others
    }

    fn arriving(&self) -> MutexGuard<'_, BTreeMap<String, Arc<[Demand]>>> {
        self.picture.arriving.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for CapacityShare {
    fn drop(&mut self) {
        self.withdraw();
    }
}
