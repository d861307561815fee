//! Two replicas act for one member if its Lease is taken from one that has no reason to doubt that it holds it.

use std::time::Duration;

use crate::plan::{Fault, Which};
use crate::world::World;

/// Writes may land this long after a disturbance has ended, and a replica may have given its Lease up by then.
const AFTERMATH: Duration = Duration::from_secs(15);

pub(super) struct OneReplica {
    /// By cluster: the process that held the member's Lease, and when its renewals were last at risk.
    sites: Vec<(Option<u64>, Option<Duration>)>,
}

impl OneReplica {
    pub(super) fn new(clusters: usize) -> Self {
        Self { sites: vec![(None, None); clusters] }
    }

    pub(super) fn observe(&mut self, world: &World) -> Option<String> {
        let mut found = None;
        for (site, (held_by, disturbed_at)) in world.sites.iter().zip(&mut self.sites) {
            if world.striking.iter().any(|one| one.site == site.number && disturbs_renewals(&one.fault)) {
                *disturbed_at = Some(world.now);
            }
            let acting = site.acting().map(|place| &site.replicas[place]);
            let before = std::mem::replace(held_by, acting.map(|replica| replica.id));
            let before = site.replicas.iter().find(|replica| Some(replica.id) == before && replica.runs());
            if let Some((before, now)) = before.zip(acting)
                && before.id != now.id
                && disturbed_at.is_none_or(|at| world.now >= at + AFTERMATH)
            {
                found = Some(format!(
                    "{} takes the Lease at {} while {} acts",
                    now.holder, site.name, before.holder
                ));
            }
        }
        found
    }
}

fn disturbs_renewals(fault: &Fault) -> bool {
    !matches!(
        fault,
        Fault::Rollout
            | Fault::OlderRelease
            | Fault::Drained(_)
            | Fault::Ended(_)
            | Fault::Killed(Which::Waiting)
            | Fault::Cut(_)
            | Fault::Apart(_)
            | Fault::Edited(_)
            | Fault::Switchover
            | Fault::WatchesCut
    )
}
